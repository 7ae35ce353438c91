"""NamedTuple classes as column types."""

from typing import Any, NamedTuple

import pytest

from bloomish import (
    Key,
    Lattice,
    MapUnion,
    Max,
    Program,
    ProgramError,
    SetUnion,
    _,
    as_record,
    compile,
    each,
    field,
    function,
    input,
    output,
    table,
    variables,
)
from bloomish.ir.json import from_json, to_json
from bloomish.notation.printer import program_text
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.evaluate.evaluators import make_evaluator

i, n, x, y = variables("i n x y")


class Line(NamedTuple):
    item: str
    qty: int

    def doubled(self):
        return 2 * self.qty


class Order(NamedTuple):
    first: Line
    urgent: bool


class Note(NamedTuple):
    kind: str
    text: str


class Count(NamedTuple):
    kind: str
    count: int


class Largest(Lattice):
    carrier = Line
    bottom = Line("", 0)

    def merge(a, b):
        return max(a, b, key=lambda line: (line.qty, line.item))


@function
def total(lines: frozenset[Line]) -> int:
    return sum(line.doubled() for line in lines)


@function
def more(order: Order) -> Line:
    return order.first._replace(qty=order.first.qty + 1)


class Shop(Program):
    wanted = input(item=str, qty=int)
    command = input(value=Any)
    commands = table(value=Any)
    orders = table(order=Order)
    cart = table(user=Key(str), lines=SetUnion(Line))
    largest = table(line=Largest)
    out = output(rule=str, value=Any)

    orders(Order(Line(item=i, qty=n), True)) <= wanted(i, n)
    cart("ada", {x.first}) <= orders(x) & x.urgent
    largest(x.first) <= orders(x)
    commands <= command
    out("nested", x.first.qty + 1) <= orders(x) & (x.first.item == "tea")
    out("match", i) <= orders(Order(first=Line(item=i, qty=2), urgent=_))
    out("each", n) <= cart(_, x) & each(Line(item="tea", qty=n), x)
    out("element", y.item) <= cart(_, x) & each(y, x)
    out("equal", n) <= orders(x) & (x.first == Line(item=_, qty=n))
    out("built", y.qty) <= orders(Order(Line(i, n), _)) & (y == Line(i, n * 10))
    out("set", total(x)) <= cart(_, x)
    out("result", more(x).qty) <= orders(x)
    out("note", x) <= commands(Note(kind="note", text=x))
    out("count", n + 1) <= commands(Count(kind="count", count=n))
    out("cast", y.count) <= commands(x) & (as_record(x, Note).kind == "count") & (
        y == as_record(x, Count)
    )
    out("field", field(x, 1, Line).qty) <= commands(x) & (field(x, 0, str) == "line")


@pytest.mark.parametrize("which", ["reference", "auto"])
def test_rules_and_functions_use_fields_by_name(which):
    compiled = compile(Shop)
    node = make_evaluator(compiled.program, compiled.externals, which=which)
    node.insert("wanted", [("tea", 2), ("jam", 5)])
    node.insert("command", [(Note("note", "hi"),), (("count", 7),), (("line", Line("a", 3)),)])
    node.tick(0.0)
    assert sorted(node.contents("out")) == [
        ("built", 20), ("built", 50), ("cast", 7), ("count", 8), ("each", 2), ("element", "jam"),
        ("element", "tea"), ("equal", 2), ("equal", 5), ("field", 3), ("match", "tea"),
        ("nested", 3), ("note", "hi"), ("result", 3), ("result", 6), ("set", 14),
    ]  # fmt: skip
    assert node.contents("largest") == [(("jam", 5),)]


def test_a_field_by_name_is_the_field_by_place():
    class Named(Program):
        command = input(value=Any)
        out = output(qty=int)
        out(as_record(x, Line).qty) <= command(x)

    class Placed(Program):
        command = input(value=Any)
        out = output(qty=int)
        out(field(x, 1, int)) <= command(x)

    assert to_json(Named.ir.rules, spans=False) == to_json(Placed.ir.rules, spans=False)


def test_only_records_have_names_in_json():
    assert from_json(to_json(Shop.ir)).collections[3].columns[0].type.fields == Order._fields

    class Pairs(Program):
        pairs = table(pair=(str, int))

    assert to_json(Pairs.ir.collections[0].columns[0].type) == (
        '{"bloomish_ir": 1, "is": "TupleOf", "items": '
        '[{"is": "Plain", "name": "str"}, {"is": "Plain", "name": "int"}]}'
    )


def test_a_printed_program_loads_again():
    text = program_text(Shop.ir)
    assert "class Line(NamedTuple):\n    item: str\n    qty: int" in text
    loaded = {"__name__": "printed"}
    exec(text, loaded)
    assert loaded["Shop"].ir == Shop.ir
    assert loaded["Shop"].ir.collections[3].columns[0].type.fields == Order._fields


def test_a_client_gets_named_tuples_without_the_class():
    part = ("record", "Part", "name size", "str", "int")
    known = CollectionInfo.of("output", [("parts", ("MapUnion", "str", ("Max", part)), False)])
    ((parts,),) = known.convert_received_rows([((("a", ("bolt", 3)),),)])
    assert dict(parts)["a"].size == 3


def test_mistakes_are_named():
    with pytest.raises(ProgramError, match="Line has no field `price`"):

        class Unknown(Program):
            lines = table(line=Line, counts=MapUnion(str, Max(int)))
            out = output(price=int)
            out(x.price) <= lines(x, _)

    with pytest.raises(ProgramError, match=r"as_record\(x, Record\).qty"):

        class Untyped(Program):
            command = input(value=Any)
            out = output(qty=int)
            out(x.qty) <= command(x)

    with pytest.raises(ProgramError, match="is Line, not Note"):

        class Other(Program):
            lines = table(line=Line)
            out = output(text=str)
            out(x) <= lines(Note(_, x))
