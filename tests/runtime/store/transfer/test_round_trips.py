"""Every value of every column type comes back as it was exported."""

import contextlib
import io
import json
import tempfile
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any, Literal
from uuid import UUID

import pytest
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st

from bloomish import Bool, Lex, MapUnion, Max, Min, Pair, SetUnion, ir
from bloomish.cli.main import run
from bloomish.cli.result_formatting import print_answer
from bloomish.ir.sets import set_of
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.notation.column_types import column_type
from bloomish.readers.text_decoding import file_lines
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.inspect.query.prepared_query import QueryResult
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store


class Level(Enum):
    LOW = "HIGH"
    HIGH = "NA"


@dataclass(frozen=True)
class Part:
    bytes: str
    note: Any
    price: Decimal | None = None


PLAIN = (int, float, str, bytes, bool, Decimal, date, datetime, timedelta, UUID)
TYPES = [
    column_type(written)
    for written in (
        *PLAIN,
        *(one | None for one in PLAIN),
        *(Any, Level, Level | None, Literal[1, 2], Literal["", " a"], Part, Part | None),
        *(list[str], list[Part], (float, bytes), SetUnion(Any), SetUnion(Decimal), Bool),
        *(Max(str), Min(float), Max(Decimal), Lex(Max(int), Max(str)), Pair(Max(int), Bool)),
        *(MapUnion(str, Max(str)), MapUnion(date, SetUnion(float))),
    )
]
AWKWARD = [
    "",
    " ",
    "\\N",
    "\\.",
    "null",
    "1",
    "1.234",
    "+49 30",
    "=1",
    "'",
    '"',
    '""',
    "[1]",
    "a;b",
]
AWKWARD += ["\r", "a\r\nb", "\n\ufeff", "\ufeff", "\0", "\x1a", "\x85", "\u00a0a", "\\x00", "bytes"]
SCALARS = {
    "int": st.integers(-(2**63), 2**63 - 1),
    "float": st.floats(allow_nan=False) | st.sampled_from([1.234, 1798353431.1234567]),
    "str": st.sampled_from(AWKWARD) | st.text(),
    "bytes": st.binary(),
    "bool": st.booleans(),
    "Decimal": st.builds(
        lambda digits, exponent: Decimal(f"{digits}E{exponent}"),
        st.integers(-(10**38) + 1, 10**38 - 1) | st.just(1234),
        st.integers(-100, 60) | st.just(-3),
    ),
    "date": st.dates(),
    "datetime": st.datetimes(timezones=st.just(UTC)),
    "timedelta": st.timedeltas(),
    "UUID": st.uuids(),
}
ANYTHING = st.recursive(
    st.one_of(st.none(), *SCALARS.values()),
    lambda inner: st.lists(inner).map(tuple) | st.lists(inner).map(set_of),
    max_leaves=4,
)


def values_of(type_):
    kind, parts = json_shape(type_)
    inner = [*map(values_of, parts)]
    if kind == "optional":
        return st.none() | inner[0]
    if kind == "tuple":
        return st.tuples(*inner)
    if kind != "plain":
        return st.lists(inner[0] if kind == "list" else st.tuples(*inner), max_size=3)
    if getattr(type_, "choices", ()):
        return st.sampled_from(type_.choices)
    return {**SCALARS, "Any": ANYTHING, "Bool": st.booleans()}[type_.name]


@st.composite
def tables(draw):
    """Draw some columns, and rows for them."""
    types = draw(st.lists(st.sampled_from(TYPES), min_size=1, max_size=4))
    drawn = draw(st.lists(st.tuples(*map(values_of, types)), min_size=1, max_size=3))
    try:
        return types, [tuple(map(Values().conform_value, row, types)) for row in drawn]
    except ValueTypeError:
        assume(False)


def columns_of(types):
    return tuple(ir.Column(f"column{place}", type_) for place, type_ in enumerate(types))


def check_export(types, rows):
    columns = (ir.Column("id", ir.Plain("int"), key=True), *columns_of(types))
    program = ir.Program("p", (ir.Collection("t", "table", columns, durable=True),), ())
    rows = [(number, *row) for number, row in enumerate(rows)]
    with tempfile.TemporaryDirectory() as folder:
        old, new, file = (Path(folder, name) for name in ("a.sqlite", "b.sqlite", "rows.jsonl"))
        replace_store(old, "a", program, Values(), (), {"t": rows}, 0, {})
        file.write_text("\n".join(export_rows(old, ())))
        import_rows(new, program, (), file_lines(file))
        with contextlib.closing(Store(new, "b", program, Values(), ())) as store:
            assert_same(sorted(store.tables()["t"], key=lambda row: row[0]), rows)


def assert_same(found, rows):
    """Compare also the kinds of values: for Python, 1, 1.0 and True are equal."""

    def spelled(value):
        if isinstance(value, frozenset):
            return "set", sorted(map(repr, map(spelled, value)))
        return [*map(spelled, value)] if isinstance(value, (tuple, list)) else repr(value)

    assert spelled(found) == spelled(rows)


def printed(types, rows, form, exact=True):
    with contextlib.redirect_stdout(io.StringIO(newline="")) as out:
        print_answer(QueryResult.from_rows(columns_of(types), rows, tagged=exact), form, exact)
    return out.getvalue()


def fed(types, text, form):
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, f"rows.{form}")).write_bytes(text.encode())
        reader = RowReader("file", "t", columns_of(types), Values())
        return list(reader.rows(file_lines(file), form))


def check_query(types, rows):
    for form in ("csv", "json"):
        assert_same(fed(types, printed(types, rows, form), form), rows)


TEXT = column_type(str | None)


@pytest.mark.slow
@settings(max_examples=25, derandomize=True)
@given(tables())
@example(([column_type(float), column_type(Any)], [(1798353431.1234567, (0.1 + 0.2,))]))
def test_an_export_of_a_store_is_imported_unchanged(table):
    check_export(*table)


@pytest.mark.slow
@settings(max_examples=50, derandomize=True)
@given(tables())
@example(([TEXT], [(text,) for text in (None, *AWKWARD)]))
@example(([TEXT, TEXT], [(None, None), ("", ""), (None, ""), ("", None)]))
@example(([column_type(Decimal)], [(Decimal("1.234"),)]))
def test_an_exact_answer_is_fed_unchanged(table):
    check_query(*table)


@pytest.mark.campaign
@settings(max_examples=500)
@given(tables())
def test_many_tables_come_back_unchanged(table):
    check_export(*table)
    check_query(*table)


def test_exact_csv_is_that_of_postgresql():
    types = [TEXT, TEXT, TEXT, TEXT, column_type(bytes)]
    _, line = printed(types, [(None, "", "+49 30", "\\.", b"\0\xff")], "csv").splitlines()
    assert line == ',"",+49 30,"\\.",\\x00ff'


def test_csv_for_spreadsheets_says_that_it_has_changed_a_text(capsys):
    assert printed([TEXT] * 3, [(None, "", "+49")], "csv", exact=False).endswith('\n,"",\'+49\n')
    assert "--exact" in capsys.readouterr().err


def test_bytes_in_the_csv_of_earlier_releases_are_read():
    assert fed([column_type(bytes)], 'column0\n"{""bytes"": ""00ff""}"\n', "csv") == [(b"\0\xff",)]


def test_a_file_that_quotes_every_cell_has_no_empty_text():
    text = '"column0","column1"\n"a",""\n"",""\n'
    assert fed([TEXT, TEXT], text, "csv") == [("a", None)]


GUESTS = """from bloomish import Key, Program, input, table, variables
name = variables("name")
class Guests(Program):
    leave = input(name=str)
    guests = table(name=Key(str), durable=True)
    rooms = table(number=Key(int), durable=True)
    guests <= [("ida",)]
    guests(name) <- leave(name)
    rooms <= [(1,)]
    notes = table(text=Key(str), durable=True)
"""


def test_a_new_table_gets_its_facts_and_an_emptied_one_does_not(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    Path("guests.py").write_text(GUESTS)
    Path("cluster.toml").write_text('program = "guests.py"\n[nodes]\nguests-0 = "127.0.0.1:1"\n')
    note = {"table": "notes", "row": {"text": "é ☃ \U0001f600"}}
    for dry in (["--dry-run"], []):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(json.dumps(note).encode())))
        assert run(["data", "import", "guests-0.sqlite", "--cluster", "cluster.toml", *dry]) == 0
        assert Path("guests-0.sqlite").exists() != bool(dry)
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(written := io.BytesIO(), "latin-1"))
    assert run(["data", "export", "guests-0.sqlite"]) == 0
    found = [*map(json.loads, written.getvalue().splitlines())]
    assert found == [{"table": "rooms", "row": {"number": 1}}, note]
