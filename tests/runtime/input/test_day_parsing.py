"""Days as people write them give the same dates in tables and in JSON, or are refused."""

import json
from datetime import UTC, date, datetime, timedelta

import pytest

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord
from bloomish.runtime.input.row_reader import BadRow, RowReader
from bloomish.runtime.input.time_parsing import TimeParser
from tests.runtime.input.test_tables import read

FORMS = ["csv", "jsonl", "json"]


def as_file(form, **columns):
    rows = [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]
    if form == "csv":
        return "\n".join([";".join(columns), *(";".join(row.values()) for row in rows)]) + "\n"
    return json.dumps(rows, indent=1) if form == "json" else "\n".join(map(json.dumps, rows))


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    "pattern",
    [
        *("%d %b %Y", "%d %B %Y", "%d-%b-%Y", "%b %d, %Y", "%A, %B %d, %Y", "%a, %d %b %Y"),
        *("%d/%m/%Y", "%m/%d/%Y", "%d-%m-%Y", "%d.%m.%Y", "%Y/%m/%d", "%d. %b. %Y"),
    ],
)
def test_each_day_of_a_year_is_read_as_strftime_wrote_it(form, pattern):
    days = [date(2026, 1, 2) + timedelta(number) for number in range(0, 365, 5)]
    cells = [day.strftime(pattern) for day in days]
    text = as_file(form, day=cells, at=[f"{cell} 1:30 PM +01:00" for cell in cells])
    expected = [(day, datetime(day.year, day.month, day.day, 12, 30, tzinfo=UTC)) for day in days]
    assert read(text, "day:date at:datetime", form) == expected


@pytest.mark.parametrize("form", FORMS)
def test_each_column_shows_its_own_order(form):
    text = as_file(form, due=["01/02/2030", "01/31/2030"], paid=["01/02/2030", "31/01/2030"])
    assert read(text, "paid:date due:date", form)[0] == (date(2030, 2, 1), date(2030, 1, 2))
    text = as_file(form, due=["01/02/2030"], paid=["31/01/2030"])
    with pytest.raises(BadRow, match="column due: '01/02/2030' is ambiguous"):
        read(text, "paid:date due:date", form)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("distance", [0, 300])
def test_a_column_with_both_orders_has_no_ambiguous_cell(form, distance):
    def days(*cells):
        first, *others, last = cells
        column = [first, *others, *["2030-01-01"] * distance, last]
        return read(as_file(form, day=column, n=["x"] * len(column)), "day:date n:str", form)

    assert days("31/01/2030", "01/30/2030")[-1] == (date(2030, 1, 30), "x")
    with pytest.raises(BadRow, match="ambiguous|was read with the day first"):
        days("31/01/2030", "01/02/2030", "01/30/2030")
    with pytest.raises(BadRow, match="ambiguous"):
        days("31/01/2030", "01/30/2030", "01/02/2030")


def test_a_load_remembers_the_order_from_batch_to_batch():
    columns = [ir.Column("day", ir.Plain("date")), ir.Column("n", ir.Plain("int"))]
    lines = ["day,n\n", "31/01/2030,0\n", *(f"01/02/2030,{n}\n" for n in range(2_500))]
    rows = [*RowReader("file", "due", columns, Values(), for_table=True).rows(lines, "csv")]
    assert rows[-1] == (date(2030, 2, 1), 2_499)


def test_a_source_reads_each_record_by_itself():
    reader = RecordReader("topic", "due", [ir.Column("day", ir.Plain("date"))], TimeParser())
    cells = ["31/01/2030", "01/02/2030", "14 Mar 2026"]
    (first, second, third), _ = reader.rows([json.dumps({"day": cell}) for cell in cells])
    assert (first, third) == ((date(2030, 1, 31),), (date(2026, 3, 14),))
    assert isinstance(second, UnreadableRecord)
    assert "ambiguous" in second.reason


@pytest.mark.parametrize("cell", ["31 Feb 2030", "14 Mar 26", "14 Marzo 2026", "13/14/2030"])
def test_what_is_no_day_is_refused(cell):
    with pytest.raises(BadRow, match="is not a date"):
        read(f"day\n{cell}\n", "day:date")
