"""Files, `load` and sources take the same rows."""

from datetime import date

import pytest

from bloomish import Cluster, Default, Json, Program, input, output
from bloomish.lattices.values import Values
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord
from bloomish.runtime.input.row_reader import BadRow, RowReader
from bloomish.runtime.input.time_parsing import TimeParser


class Orders(Program):
    order = input(item=str, day=date, note=str | None, extra=Json, units=Default(int, 1))
    seen = output(item=str, day=date, note=str | None, extra=Json, units=int)

    seen <= order


(ROLE,) = Cluster(node=Orders).compile().deployment.roles
COLUMNS = next(one for one in ROLE.program.collections if one.name == "order").columns
DAY = date(2030, 1, 31)


def by_file(lines, for_table=False):
    reader = RowReader("file", "order", COLUMNS, Values(), for_table)
    try:
        return [*reader.rows(f"{line}\n" for line in lines)]
    except BadRow:
        return None


def by_load(lines):
    return by_file(lines, for_table=True)


def by_source(lines):
    header = "" if lines[0].startswith("{") else lines[0]
    rows, _ = RecordReader("file", "order", COLUMNS, TimeParser(), header).rows(
        lines[bool(header) :]
    )
    return None if isinstance(rows[0], UnreadableRecord) else rows


@pytest.mark.parametrize("read", [by_file, by_load, by_source])
@pytest.mark.parametrize(
    ("lines", "units"),
    [
        (['{"item": "tea", "day": "2030-01-31"}'], 1),
        (['{"item": "tea", "day": "2030-01-31T00:00:00", "units": "12"}'], 12),
        (["item,day", "tea,2030-01-31"], 1),
        (["units,extra,day,item", "3,NULL,2030-01-31 00:00:00,tea"], 3),
        (['{"item": "tea", "day": "2030-01-31", "units": "1.5"}'], None),
        (['{"item": "tea", "day": "2030-01-31", "units": "0x1"}'], None),
        (['{"item": "tea", "day": "2030-01-31 00:00:01"}'], None),
        (['{"day": "2030-01-31"}'], None),
    ],
)
def test_each_reader_gives_the_same_row(read, lines, units):
    assert read(lines) == (units and [("tea", DAY, None, None, units)])


def test_a_file_gets_no_default_for_a_name_that_may_be_misspelt():
    assert by_file(['{"item": "tea", "day": "2030-01-31", "notes": "ring"}']) is None
