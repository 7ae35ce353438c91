"""Python's types at the edges: clients, stores, upgrades, files, JSON, the prover and `sim`."""

import asyncio
import json
import sqlite3
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any, Literal
from uuid import UUID

import jsonschema
import pytest

from bloomish import (
    Default,
    Key,
    MapUnion,
    Max,
    Program,
    Refused,
    RequestFailed,
    Service,
    SetUnion,
    compile,
    invariant,
    launch,
    operation,
    simulate,
    table,
    variables,
)
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.ir import scalars
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type, parse_column
from bloomish.runtime.client.python_codegen import generate_python_client
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.input.cell_parsing import json_to_typed_value, parse_json
from bloomish.runtime.input.json_values import json_schema, json_value
from bloomish.runtime.input.row_reader import BadRow, RowReader
from bloomish.runtime.store.upgrade import UpgradeRefused, open_store
from tests.values.shop import Line, Shop, Status, cluster

x = variables("x")
ONE, TWO = UUID(int=1), UUID(int=2**127)
SUNDAY = date(2999, 1, 6)
LINES = [Line("tea", 3), Line("cup", 1, "red")]
TYPES = [
    *(one.cls for one in scalars.TABLE),
    *(Status, Literal[1, 2], str | None, Decimal | None, Line, list[Line], tuple[date, ...]),
    *(SetUnion(UUID), Max(datetime), MapUnion(str, Max(Decimal)), MapUnion(date, Max(int))),
    (Status | None, timedelta),
]


def examples(written):
    return ElementGenerator(Values()).small_elements(column_type(written))


@pytest.mark.slow
@simulate(cluster, seeds=1)
def test_a_shop_answers_with_python_types(run):
    run.ask("shop-0", "set_price", "tea", Decimal("19.90"))
    run.ask("shop-0", "set_price", "cup", 4)
    with pytest.raises(Refused):
        run.ask("shop-1", "set_price", "cup", Decimal("-0.01"))
    with pytest.raises(RequestFailed, match=r"`price`: 0\.1 \(float\) is not of type Decimal"):
        run.ask("shop-1", "set_price", "cup", 0.1)
    assert run.ask("shop-1", "place", ONE, LINES, "post", SUNDAY, None).rows == [
        (date(2999, 1, 7),)
    ]
    run.ask("shop-2", "place", TWO, LINES[:1], "courier", SUNDAY - timedelta(1), "ring")
    run.ask("shop-2", "pay", ONE)
    assert run.ask("shop-0", "order", ONE).rows == [(Status.PAID, SUNDAY, None, LINES)]
    assert str(run.ask("shop-0", "bill", ONE).rows[0].total) == "64.20"
    assert run.ask("shop-0", "notes").rows == [(TWO, "RING")]
    assert [row.id for row in run.ask("shop-0", "next_deliveries").rows] == [TWO, ONE]
    assert run.ask("shop-0", "revenue", Status.EXPIRED).rows == [(0,)]
    run.go(32)
    assert run.ask("shop-0", "revenue", Status.EXPIRED, latest=True).rows == [(Decimal("64.60"),)]


@pytest.mark.slow
@simulate(cluster, seeds=2)
def test_invented_calls_agree_with_one_machine(run):
    run.invent()
    run.go(3)


@pytest.mark.slow
def test_a_typed_client_calls_a_real_shop_before_and_after_a_restart(tmp_path):
    (tmp_path / "one.py").write_text(
        "from bloomish import Cluster\nfrom tests.values.shop import Shop\n"
        "cluster = Cluster(shop=Shop * 1)\n"
    )
    typed = {"__name__": "typed"}
    exec(generate_python_client(Shop.ir, "shop.py", blocking=False), typed)

    async def main():
        for first in (True, False):
            async with (
                launch(str(tmp_path / "one.py"), data=tmp_path / "data") as running,
                running.connect("shop-0", 60) as node,
            ):
                shop = typed["Shop"](node)
                if first:
                    await shop.set_price("tea", Decimal("0.10"), timeout=60)
                    await shop.place(ONE, [typed["Line"]("tea", 3, None)], "post", SUNDAY, None)
                (order,) = (await shop.order(ONE, latest=True, timeout=60)).rows
                assert isinstance(order.status, typed["Status"]) and order.lines[0].qty == 3
                assert order[1:] == (SUNDAY, None, [("tea", 3, None)])
                assert (await node.ask("order", ONE)).rows[0].lines == LINES[:1]
                assert repr((await shop.bill(ONE)).rows[0].total) == "Decimal('0.55')"

    asyncio.run(main())


@pytest.mark.parametrize("written", TYPES, ids=str)
def test_json_comes_back_and_fits_its_schema(written):
    type_ = column_type(written)
    schema = jsonschema.Draft202012Validator(json_schema(type_))
    for value in examples(written):
        text = json.dumps(json_value(value, type_), allow_nan=False)
        schema.validate(json.loads(text))
        assert Values().conform_value(json_to_typed_value(parse_json(text), type_), type_) == value


@pytest.mark.parametrize(
    ("written", "text", "value"),
    [
        (Decimal, "0.1", Decimal("0.10")),
        (Decimal, "1234567890.1234567890123", Decimal("1234567890.1234567890123")),
        (float, "1234567890.1234567890123", 1234567890.1234567890123),
        (datetime, '"2030-01-01t02:00:00+02:00"', datetime(2030, 1, 1, tzinfo=UTC)),
        (timedelta, "90", timedelta(seconds=90)),
        (timedelta, '"-P1W2DT0.5S"', -timedelta(days=9, seconds=0.5)),
        (timedelta, '"-1 day, 23:00:00"', timedelta(hours=-1)),
        (Line, '{"qty": 1, "item": "tea"}', ("tea", 1, None)),
        (Any, '{"$date": "2030-01-31"}', date(2030, 1, 31)),
        *(
            (Decimal, text, None)
            for text in ('"NaN"', '"1_0"', "1e999", "true", '"1e9999999999999999999"')
        ),
        *((timedelta, text, None) for text in ('"P"', '"P1M"', '"P99999999999D"', "1e30")),
        (datetime, '"2030-01-01T00:00:00"', None),
        (date, '"2030-02-30"', None),
        (UUID, '"12"', None),
        (Status, '["open"]', None),
        (list[str], '{"a": "b"}', None),
        (Line, '{"item": "tea"}', None),
    ],
)
def test_json_is_read_exactly_or_refused(written, text, value):
    type_ = column_type(written)
    try:
        found = Values().conform_value(json_to_typed_value(parse_json(text), type_), type_)
    except ValueError:
        found = None
    assert repr(found) == repr(value)


def test_a_feed_reads_cells_by_their_types():
    types = {
        "price": Decimal,
        "day": date | None,
        "status": Status,
        "note": str | None,
        "tags": list[UUID],
    }
    reader = RowReader("a.csv", "order", [parse_column(*one) for one in types.items()], Values())
    lines = [
        "price;day;status;note;tags\n",
        f'1.234,50;2030-01-31;paid;NA;"[""{ONE}""]"\n',
        "3;;OPEN;;[]\n",
    ]
    assert list(reader.rows(lines, "csv")) == [
        (Decimal("1234.50"), date(2030, 1, 31), "paid", "NA", (ONE,)),
        (Decimal(3), None, "open", None, ()),
    ]
    with pytest.raises(BadRow, match=r"(?s)a.csv:4: column day: '31.1.' is not a date.*2030-01-31"):
        list(reader.rows([*lines, "3;31.1.;open;;[]\n"], "csv"))


def stored(path, rows=(), gone=(), **columns):
    """Open a store with one table, change it, and return the rows that it had."""

    class Kept(Program):
        kept = table(**columns, durable=True)

    store = open_store(path / "node.sqlite", "node-0", Kept.ir, Values())
    found = (store.tables() or {}).get("kept", [])
    store.apply(pack_changes({"kept": (list(gone), list(rows))}))
    store.commit()
    store.close()
    return list(found)


@pytest.mark.slow(quick=9)
@pytest.mark.parametrize("written", [*TYPES, Any], ids=str)
def test_a_store_keeps_values_as_keys_and_beside_them(tmp_path, written):
    values = examples(Line if written is Any else written)
    if written is Any:
        values += [
            (Decimal("1.00"), date.min),
            Values().conform_value([[1], {1.5}], column_type(Any)),
        ]
    is_lattice = hasattr(written, "__ir_type__")
    columns = {"key": Key(int if is_lattice else written), "value": written}
    rows = [(place if is_lattice else value, value) for place, value in enumerate(values)]
    stored(tmp_path, rows, **columns)
    assert set(stored(tmp_path, gone=rows[:1], **columns)) == set(rows)
    assert set(stored(tmp_path, **columns)) == set(rows[1:])


def test_a_store_keeps_one_beside_its_equals(tmp_path):
    both = Values().conform_value([1.0, 1, True], column_type(SetUnion(Any)))
    stored(tmp_path, [(both,)], all=SetUnion(Any))
    assert repr([*stored(tmp_path, all=SetUnion(Any))[0][0]]) == "[True, 1, 1.0]"


def test_an_upgrade_widens_types_and_never_narrows_them(tmp_path):
    more = Enum("Status", {"NEW": "new"} | {one.name: one.value for one in Status})
    stored(tmp_path, [(3, "ring", "paid", (1,))], price=int, note=str, status=Status, sizes=Any)
    wider = {"price": Decimal, "note": str | None, "status": more, "sizes": tuple[float, ...]}
    wider |= {"day": Default(date | None, None), "way": Default(Status, Status.OPEN)}
    assert repr(stored(tmp_path, **wider)) == repr(
        [(Decimal("3.00"), "ring", "paid", (1.0,), None, "open")]
    )
    with closing(sqlite3.connect(tmp_path / "node.sqlite")) as db:
        assert db.execute("SELECT price, status FROM kept").fetchall() == [("3.00", "paid")]
    for narrower in ({"note": str}, {"status": Status}, {"price": float}, {"sizes": list[str]}):
        with pytest.raises(UpgradeRefused, match=f"the column `{next(iter(narrower))}`"):
            stored(tmp_path, **wider | narrower)


def test_a_row_with_other_items_keeps_its_any_column(tmp_path):
    stored(tmp_path, [((1, "a"),)], sizes=Any)
    with pytest.raises(UpgradeRefused, match=r"'a' \(str\) is not of type int\n.*as `Any`"):
        stored(tmp_path, sizes=tuple[int, ...])
    assert stored(tmp_path, sizes=Any) == [((1, "a"),)]


TAGS = """
from typing import Any
from bloomish import *
k, x = variables("k x")

@function
def longer(tags: TYPE) -> TYPE:
    return (*tags, "new")

class Tags(Service):
    tags = table(key=Key(str), tags=TYPE)
    put = operation(key=str, tags=TYPE)
    get = query().returns(key=str, tags=TYPE)
    tags(k, longer(x)) <+- put(k, x)
    get.answer(k, x) <= tags(k, x)

cluster = Cluster(tags=Tags * 1)
"""


@pytest.mark.slow
def test_a_log_goes_on_when_any_becomes_a_tuple_of_texts(tmp_path):
    """Earlier releases read `tuple[str, ...]` as `Any`, and have stored their programs so."""

    async def put(written):
        (tmp_path / "tags.py").write_text(TAGS.replace("TYPE", written))
        async with (
            launch(str(tmp_path / "tags.py"), data=tmp_path / "data") as running,
            running.connect("tags-0", 60) as node,
        ):
            await node.ask("put", written, ("a",), timeout=60)
            return (await node.ask("get", latest=True, timeout=60)).rows

    asyncio.run(put("Any"))
    both = [(written, ("a", "new")) for written in ("Any", "tuple[str, ...]")]
    assert asyncio.run(put("tuple[str, ...]")) == both


class Limits(Service):
    days = table(day=date)
    prices = table(price=Decimal)
    notes = table(note=str | None)
    early = invariant(day=date)
    two = invariant(price=Decimal)
    mixed = invariant(note=str | None)
    add_day = operation(day=date)
    add_price = operation(price=Decimal)
    add_note = operation(note=str | None)

    early(x) <= days(x) & (x < date(2030, 1, 1))
    two(x) <= prices(x) & prices(x * 2)
    mixed(x) <= notes(x) & notes(None) & (x != None)  # noqa: E711
    days(x) < +add_day(x)
    prices(x) < +add_price(x)
    notes(x) < +add_note(x)


def test_the_prover_frees_only_what_cannot_break_an_invariant():
    assert free_operations(compile(Limits)) == {"add_day"}
