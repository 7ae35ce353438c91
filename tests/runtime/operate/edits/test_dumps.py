"""What a real PostgreSQL dumps is read without a change."""

import asyncio
import codecs
import io
import json
import random
from collections import Counter
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

import pytest

from benchmarks import postgres
from bloomish import BloomishError, ir
from bloomish.cli.result_formatting import POSTGRESQL, print_answer
from bloomish.ir.scalars import BY_NAME
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type
from bloomish.runtime.input.postgresql_reader import read_dump_batches
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.inspect.query.prepared_query import QueryResult
from bloomish.runtime.inspect.query.sql_select import Select

DURATION = BY_NAME["timedelta"]
PIECES = [*" \t\n\r\b\\\",{}'Né\ufeff\u00a0", "\\N", "\\.", "NULL", "\r\n", "total", "1,234"]


def text(chance):
    return "".join(chance.choices(PIECES, k=chance.randrange(4)))


def duration(chance):
    return timedelta(microseconds=chance.randrange(-(10 ** chance.randrange(15)), 10**12))


def several(item):
    return lambda chance: tuple(item(chance) for _ in range(chance.randrange(3)))


def maybe(value):
    return lambda chance: None if chance.random() < 0.15 else value(chance)


class Box(NamedTuple):
    label: str
    price: Decimal
    wait: timedelta


def box(chance):
    return text(chance), Decimal(chance.randrange(999)) / 100, duration(chance)


COLUMNS = {
    "text": (str, text),
    "bytea": (bytes, lambda chance: chance.randbytes(chance.randrange(3))),
    "bigint": (int, lambda chance: chance.randrange(-(2**63), 2**63)),
    "float8": (float, lambda chance: chance.choice([1.234, -1e300, chance.random(), float("inf")])),
    "numeric": (Decimal, lambda chance: Decimal(chance.randrange(-9999, 9999)) / 1000),
    "bool": (bool, lambda chance: chance.random() < 0.5),
    "date": (date, lambda chance: date.fromordinal(chance.randrange(400_000, 900_000))),
    "timestamptz": (datetime, lambda chance: datetime(2030, 1, 1, tzinfo=UTC) + duration(chance)),
    "interval": (timedelta, duration),
    "uuid": (UUID, lambda chance: UUID(int=chance.getrandbits(128))),
    "text[]": (list[str | None], several(maybe(text))),
    "interval[]": (list[timedelta], several(duration)),
    "bytea[]": (list[bytes], several(lambda chance: chance.randbytes(2))),
    "int[][]": (list[list[int]], several(lambda chance: (chance.randrange(9), -1))),
    "jsonb": (Box, box),
    "jsonb[]": (list[Box], several(box)),
}


def read(data, is_csv, has_header=None, **types):
    columns = [ir.Column(name, column_type(one)) for name, one in types.items()]
    reader = RowReader("dump", "t", columns, Values(), for_table=True)
    batches = read_dump_batches(reader, io.BytesIO(data), is_csv, has_header)
    return [row for batch in batches for row in batch.rows]


def written(answer, capsys):
    print_answer(answer, POSTGRESQL)
    return capsys.readouterr().out.encode()


@pytest.mark.slow
def test_generated_values_go_to_a_real_server_and_come_back(capsys):
    chance = random.Random(0)
    rows = [tuple(maybe(value)(chance) for _, value in COLUMNS.values()) for _ in range(300)]
    rows.append((None,) * len(COLUMNS))
    types = {f"c{n}": kind | None for n, (kind, _) in enumerate(COLUMNS.values())}
    columns = [ir.Column(name, column_type(one)) for name, one in types.items()]
    exported = written(QueryResult.from_rows(columns, rows, tagged=True), capsys)
    assert Counter(read(exported, True, **types)) == Counter(rows)
    select = Select("SELECT * FROM t", {"t": ir.Collection("t", "table", (*columns,))}, Values())
    names, cells = select.columns_and_rows([rows], 60)
    cells = [[{"bytes": one.hex()} if type(one) is bytes else one for one in row] for row in cells]
    by_sql = written(QueryResult(names, cells, types=select.result_types(names)), capsys)
    assert Counter(read(by_sql, True, **types)) == Counter(rows)

    def in_json(value):
        label, price, wait = value
        return json.dumps(
            {"label": label, "price": f"{price:f}", "wait": DURATION.text(wait)},
            ensure_ascii=False,
        )

    def for_driver(row):
        lists = zip((list, in_json), (row[-3], row[-1]), strict=True)
        grid, boxes = (None if items is None else [*map(form, items)] for form, items in lists)
        return *row[:-3], grid, row[-2] and in_json(row[-2]), boxes

    async def story():
        async with postgres.servers(1, standby=False) as (_, (db,)):
            heading = ", ".join(map(" ".join, zip(types, COLUMNS, strict=True)))
            await db.execute(f"CREATE TABLE t ({heading}); CREATE TABLE u ({heading})")
            await db.execute("SET TIME ZONE 'Asia/Kolkata'")
            await db.copy_records_to_table("t", records=map(for_driver, rows))
            await db.copy_to_table("u", source=io.BytesIO(exported), format="csv", header=True)
            assert await db.fetchval("SELECT count(*) FROM u") == len(rows)
            assert not await db.fetch("TABLE t EXCEPT ALL TABLE u")
            for form, header, bytea in (
                *(("text", None, "hex"), ("text", None, "escape")),
                *(("csv", None, "escape"), ("csv", True, "hex")),
            ):
                await db.execute(f"SET bytea_output = {bytea}")
                await db.copy_from_table(
                    "t", output=(dump := io.BytesIO()), format=form, header=header
                )
                saved = codecs.BOM_UTF8 + dump.getvalue() + b"\\.\n\n"
                assert Counter(read(saved, form == "csv", **types)) == Counter(rows)

    asyncio.run(story())


def test_only_the_exact_names_are_a_header_unless_an_option_says_otherwise(caplog):
    def words(data, has_header=None):
        caplog.clear()
        return read(data, False, has_header, name=str, city=str)

    assert words(b"city\tname\nOslo\tada\n") == [("ada", "Oslo")] and "--no-header" in caplog.text
    assert words(b"name\tcity\n", False) == [("name", "city")] and not caplog.text
    assert words(b"Name\tCity\n") == [("Name", "City")] and "add `--header`" in caplog.text
    assert words(b"City\tid\tName\nOslo\t1\tada\n", True) == [("ada", "Oslo")]
    with pytest.raises(BloomishError, match="help: if it is a header, add `--header`"):
        words(b"name\tid\tcity\n")
    assert words(b"ada\tOslo\n\\.\nCOMMIT;\n") == [("ada", "Oslo")] and "ends the" in caplog.text


def test_what_comes_back_unchanged_is_read():
    assert read(b"0.10000000000000001\n1e+300\n2.50\n", False, a=float) == [
        (0.1,),
        (1e300,),
        (2.5,),
    ]
    assert read(b'[1, 2.5, "x", null]\n{"$date": "2030-01-31"}\n', False, a=Any) == [
        ((1, 2.5, "x", None),),
        (date(2030, 1, 31),),
    ]
    assert read(b'"a\n\\.\nb"\n', True, a=str) == [("a\n\\.\nb",)]


def test_arrays_may_be_nested_and_json_is_read():
    assert read(b"{{1,2},{3,4}}\n[[5]]\n{}\n", False, a=list[list[int]]) == [
        (((1, 2), (3, 4)),),
        (((5,),),),
        ((),),
    ]


@pytest.mark.parametrize(
    ("data", "kind", "said"),
    [
        (b"1 mon", timedelta, "no fixed length"),
        (b"\\N", str, "column a"),
        (b"{1,2", list[int], "not an array"),
        (b"{{1}}", list[int], "too many dimensions"),
        (b"x\ty", str, "2 cells for 1 column"),
        (b"\xff", str, "not UTF-8"),
        (b"NaN", float, "column a"),
        (b"1,234", int, "not an int"),
        (b"31.01.2030", date, "not a date"),
        (b"ja", bool, "not true or false"),
        (b"a\\\\b", bytes, "not a bytea"),
        (b"plain", Any, "cannot be read as JSON"),
        (b"[{}]", Any, "list of pairs"),
        (b"2.5", int, "does not fit"),
        (b"9007199254740993", float, "does not fit"),
        (b"1e400", float, "does not fit"),
        (b"[0.12345678901234567890]", list[float], "does not fit"),
        (b"[1e-400]", Any, "does not fit"),
        (b"12345678901234567890", Any, "does not fit"),
    ],
)
def test_what_has_no_value_here_is_refused_with_its_line(data, kind, said):
    with pytest.raises(BloomishError, match=f"dump:1: .*{said}"):
        read(data, False, a=kind)


@pytest.mark.parametrize(
    ("data", "kind", "advised", "better", "value"),
    [
        (b'{"a": 1}', Any, "declare `str`", str, '{"a": 1}'),
        (b"9007199254740993", float, "declare a `Decimal`", Decimal, Decimal(2**53 + 1)),
    ],
)
def test_a_refusal_names_a_column_type_that_keeps_the_value(data, kind, advised, better, value):
    with pytest.raises(BloomishError, match=f"help: {advised}"):
        read(data, False, a=kind)
    assert read(data, False, a=better) == [(value,)]
