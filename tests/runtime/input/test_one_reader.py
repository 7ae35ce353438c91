"""Files, `load` and sources take the same rows."""

from datetime import date

import pytest

from bloomish import BloomishError, Cluster, Default, Json, Program, input, ir, output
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


def rows_by(way, lines, types):
    """Return the rows of some lines.  An error stands for the line that has caused it."""
    columns = [ir.Column(name, type_) for name, type_ in types.items()]
    if way == "source":
        rows, _ = RecordReader("file", "t", columns, TimeParser(), lines[0]).rows(lines[1:])
        return ["refused" if isinstance(row, UnreadableRecord) else row for row in rows if row]
    rows = []
    reader = RowReader("file", "t", columns, Values(), way == "load")
    rows.extend(reader.rows((f"{line}\n" for line in lines), "", lambda _: rows.append("refused")))
    return rows


TEXT, NUMBER = ir.Plain("str"), ir.Plain("int")
MAYBE = next(column.type for column in COLUMNS if column.name == "note")
CONTACT = {"email": TEXT, "name": MAYBE, "phone": MAYBE}
WAYS = "feed", "load", "source"


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("mark", ["", "\ufeff"])
def test_a_repeated_header_is_no_row(way, mark, caplog):
    lines = ["item,units", "tea,1", f"{mark}item,units", ",", "jam,2,", "Item,Units"]
    assert rows_by(way, lines, {"item": TEXT, "units": NUMBER}) == [("tea", 1), ("jam", 2)]
    assert len(caplog.messages) == 1 and "repeats the header" in caplog.text
    lines = ["item,shop", "tea,a", f"{mark}item,shop", "jam,b"]
    found = rows_by(way, lines, {"item": TEXT, "shop": TEXT})
    assert found == [("tea", "a"), "refused", ("jam", "b")]


def test_the_engine_takes_no_header_of_a_source_for_a_row():
    columns = [ir.Column("item", TEXT), ir.Column("shop", TEXT)]
    reader = RecordReader("file", "t", columns, TimeParser(), "item,shop")
    assert reader.native_reader(columns, None) is None


def test_a_source_stops_at_a_header_with_another_order():
    with pytest.raises(BloomishError, match="names the columns in another order"):
        rows_by("source", ["low,high", "1,2", "high,low", "4,3"], {"low": NUMBER, "high": NUMBER})


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("header", ["email,phone_number,full_name", "email,phoen,nme"])
def test_a_header_with_misspelt_names_is_refused(way, header):
    with pytest.raises(BloomishError, match="in the header, missing: name, phone; no such column"):
        rows_by(way, [header, "ada@example.org,555 0100,Ada"], CONTACT)


@pytest.mark.parametrize("way", WAYS[:2])
@pytest.mark.parametrize(
    ("first", "is_guess"),
    [
        ("mail_address,full_name,phone_number", True),
        ("email,tel,who", True),
        ("ada@email.org,Ada,none", False),
        ("email,Ada,555 0100", False),
    ],
)
def test_a_first_line_that_may_be_a_header_gets_a_note(way, first, is_guess, caplog):
    assert rows_by(way, [first], CONTACT) == [tuple(first.split(","))]
    assert ("file:1: read as a row" in caplog.text) == is_guess


@pytest.mark.parametrize("way", WAYS)
def test_each_reader_names_the_columns_that_it_ignores(way, caplog):
    assert rows_by(way, ["email,created,name,phone", "a,x,b,c"], CONTACT) == [("a", "b", "c")]
    assert len(caplog.messages) == 1 and "columns are ignored: created" in caplog.text


def test_a_further_column_stops_no_source_that_lacks_an_optional_one(caplog):
    assert rows_by("source", ["email,name,created", "a,b,x"], CONTACT) == [("a", "b", None)]
    assert "ignored: created" in caplog.text and "the header lacks phone" in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize("line", ["b,{}", '["b", "{}"]'])
def test_the_size_of_a_row_counts_its_bytes(line):
    columns = [ir.Column("item", TEXT), ir.Column("note", TEXT)]
    lines = [line.format("\u20ac" * length) + "\n" for length in (5_500_000, 5_600_000)]
    rows = RowReader("file", "t", columns, Values()).rows(lines)
    assert len(next(rows)[1]) == 5_500_000
    with pytest.raises(BadRow, match=r"file:2: the row has 16,800,0\d\d bytes"):
        next(rows)
