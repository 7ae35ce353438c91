"""The engine reads a table as Python does: the same bytes, lines, notes and errors."""

import io
from decimal import Decimal
from random import Random

import pytest

from bloomish import BloomishError, ir
from bloomish.lattices.values import Values
from bloomish.runtime.input import plain_lines, row_reader
from bloomish.runtime.input.plain_lines import Packing
from bloomish.runtime.input.record_parsing import RecordReader
from bloomish.runtime.input.row_reader import BadRow, RowReader, TableReader
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.framing import pack, unpack_value

pytestmark = pytest.mark.skipif(not plain_lines.ENGINE, reason="the engine was not built here")

# For each type: cells that the engine takes, and cells near them.
CELLS = {
    ir.Plain("int"): (
        ["0", "-7", "300", "70000", "9" * 18, str(2**63 - 1), str(-(2**63)), '"5"'],
        ["-0", "007", "+1", "1_0", "1.0", "1e3", "-", "1x", str(2**63), "null"],
    ),
    ir.Plain("float"): (
        ["0.5", "-12.25", "3", "1.234", "0.1"],
        ["-0.0", "1e5", ".5", "5.", "nan", '"1,5"', "0.12345678901234567"],
    ),
    ir.Plain("Decimal"): (
        ["1.50", "-0.07", "100", "0", "0.00", "0.0000000000001", "123456789012000"],
        ["-0", "1.234", "1E+3", '"1,5"', "(3)", "1" * 50],
    ),
    ir.Plain("bool"): (["true", "f", "1", "FALSE"], ["yes", "tRue", "2"]),
    ir.Plain("str"): (
        ["Ida", "é" * 40, "a b", "summer", '"a, b"', '" a "', '"say ""hi"""', '""""'],
        ["Total", "\u017fumme:", "first", "a\\tb", 'a"b', '"a"b', '"a\nb"', '"a', "a\r", "\xa0a"],
    ),
    ir.Plain("str", choices=("red", "blue")): (["red", "blue"], ["green", "Red"]),
    ir.Plain("date"): (
        ["2030-01-31", "2024-02-29", "0001-01-01", "9999-12-31"],
        ["2023-02-29", "0000-12-31", "2030-13-01", "2030-1-31", "31/01/2030", "20300131"],
    ),
    ir.Plain("datetime"): (
        [
            *("2030-01-31T09:30:00Z", "2030-01-31 23:59:59.25+01", "0001-01-01T00:00:00-00:00"),
            *("1969-12-31T23:59:59.000001-05:30", "9999-12-31T23:59:59.999999+23:59"),
        ],
        [
            *("0001-01-01T00:00:00+01", "9999-12-31T23:59:59-01", "2030-02-30T09:30:00Z"),
            *(f"2030-01-31T{clock}Z" for clock in ("24:00:00", "09:60:00", "09:30:60", "09:30")),
            *(f"2030-01-31T09:30:00{end}" for end in ("", ".Z", ".1234567Z", "+24", "+01:60", "é")),
        ],
    ),
    ir.Plain("UUID"): (
        ["12345678-9abc-def0-1234-56789abcdef0", "80000000-0000-0000-0000-000000000001"],
        ["12345678-9ABC-def0-1234-56789abcdef0", "1" * 32, "1"],
    ),
}
ODD = ["", "\\N", '""', '"\\N"', " 1", "1 ", "a,b"]


def read(text, columns, form, packing):
    """Return all that `load` uses of a text, and how many batches the engine has taken."""
    reader = RowReader("file", "given", columns, Values(), for_table=True, packing=packing)
    seen, notes, native = [], [], 0
    reader.note = lambda *note: notes.append(note)
    try:
        for lines, rows, packed in reader.read_batches(io.StringIO(text, newline="\n"), form):
            whole = map(io.BytesIO(packed.data).read, packed.sizes) if packed else map(pack, rows)
            seen += zip(lines, whole, [hash(row[0]) for row in rows], strict=True)
            native += packed is not None
    except BadRow as fault:
        seen.append(str(fault))
    return (seen, notes), native


def feed(text, columns, form, is_file):
    """Return all that `--feed` uses of a text, and how many batches the engine has taken."""
    reader = RowReader("file", "given", columns, Values())
    seen, notes, native = [], [], 0
    reader.note = lambda *note: notes.append(note)
    try:
        for batch in reader.read_batches(io.StringIO(text, newline="\n"), form, is_file=is_file):
            seen += zip(batch.lines, map(repr, batch.rows), strict=True)
            native += batch.packed is not None
    except BadRow as fault:
        seen.append(str(fault))
    return (seen, notes), native


def source(lines, columns):
    """Return what a source makes of each line, with its notes."""
    notes = []
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RowReader, "note", lambda reader, line, what: notes.append(what))
            reader = RecordReader("file", "given", columns, TimeParser(), lines[0])
            return [repr(reader.rows([line])) for line in lines[1:]], notes
    except BloomishError as fault:
        return str(fault)


def compare(lines, columns, form="csv"):
    """Assert that both readers agree.  Return how many batches the engine has taken."""
    lines = [*lines]
    text = "\n".join(lines)
    found, native = read(text, columns, form, Packing(pack, unpack_value, {0}))
    assert found == read(text, columns, form, None)[0], text
    fed, fed_natively = feed(text, columns, form, is_file=True)
    assert fed == feed(text, columns, form, is_file=False)[0], text
    assert fed_natively >= native
    streamed = source(lines, columns)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plain_lines, "ENGINE", False)
        assert streamed == source(lines, columns), text
    return native


@pytest.fixture(autouse=True)
def short_batches(monkeypatch):
    monkeypatch.setattr(row_reader, "BATCH", 1)
    monkeypatch.setattr(row_reader, "HEAD_LINES", 2)


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("type_", CELLS, ids=lambda type_: type_.name)
def test_plain_cells_are_taken_and_other_cells_mean_what_they_mean_in_python(type_):
    plain, odd = CELLS[type_]
    for declared, empty in ((type_, []), (ir.Plain("Optional", of=type_), ["", "\\N"])):
        columns = [ir.Column("first", declared), ir.Column("second", ir.Plain("str"))]
        lines = ["first,second", *(f"{cell},x" for cell in plain + empty)]
        assert compare(lines, columns) == len(lines) - 1
        for cell in odd + ODD:
            compare([*lines[:2], f"{cell},x", *lines[1:]], columns)


@pytest.mark.parametrize(
    ("lines", "native"),
    [
        (["name,amount", "a,1.50", "b,2", "Total,3.50"], 2),
        (["name,amount", "a,1.50", "amount,name", "2,3"], 2),
        (["name;amount", "a;1,50", "b;1.234"], 0),
        (["name,amount", "a,1.234", "b,1.50"], 0),
        (["amount,name,note,more", "1.50,a,b,c", ",,,", "", "2,b,c,d"], 2),
    ],
)
def test_totals_headers_defaults_and_decimal_marks_count_across_batches(lines, native):
    columns = [
        ir.Column("name", ir.Plain("str")),
        ir.Column("amount", ir.Plain("Decimal")),
        ir.Column("note", ir.Plain("str"), default=("none",)),
    ]
    assert compare(lines, columns) == native


def test_the_engine_reads_the_decimals_of_a_source(monkeypatch):
    monkeypatch.setattr(TableReader, "parse_by_columns", None)
    monkeypatch.setattr(TableReader, "parse_record", None)
    columns = [ir.Column("item", ir.Plain("str")), ir.Column("price", ir.Plain("Decimal"))]
    reader = RecordReader("file", "given", columns, TimeParser(), "item,price", None, "1.25")
    assert reader.rows(['"tea, green",1.25']) == ([("tea, green", Decimal("1.25"))], True)


@pytest.mark.parametrize("has_engine", [True, False])
def test_a_file_for_a_feed_has_no_row_that_exceeds_a_message(has_engine, tmp_path, monkeypatch):
    monkeypatch.setattr(plain_lines, "ENGINE", has_engine)
    monkeypatch.setattr(row_reader, "BATCH", 10)
    monkeypatch.setattr(row_reader, "FRAME_MAXIMUM", 200)
    (file := tmp_path / "notes.csv").write_text(f"id,text\n1,{'a' * 100}\n2,{'b' * 200}\n")
    columns = [ir.Column("id", ir.Plain("int")), ir.Column("text", ir.Plain("str"))]
    batches = RowReader("notes.csv", "given", columns, Values()).file_batches(str(file))
    assert next(batches).rows == [(1, "a" * 100)]
    with pytest.raises(BadRow, match="notes.csv:3: the row has 204 bytes"):
        next(batches)


def test_random_tables_are_read_alike(monkeypatch):
    monkeypatch.setattr(row_reader, "BATCH", 2)
    chance, native = Random(0), 0
    for _ in range(150):
        types = chance.choices([*CELLS, ir.Plain("str")], k=chance.randint(1, 3))
        columns = [*map(ir.Column, ("first", "second", "third"), types)]
        order = chance.sample(columns, len(columns))
        header = [column.name for column in order]
        rows = [[chance.choice(CELLS[column.type][0]) for column in order] for _row in range(8)]
        chance.choice(rows)[0] = chance.choice(CELLS[order[0].type][1] + ODD)
        rows.insert(chance.randrange(2, 9), chance.choice([header, [""], *rows]))
        lines = map(chance.choice(",;\t|").join, [header, *rows])
        native += compare(lines, columns, chance.choice(["csv", "tsv"]))
    assert native > 100
