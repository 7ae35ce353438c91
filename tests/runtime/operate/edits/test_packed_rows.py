"""The engine unpacks the rows of an edit as the function of the rules does."""

from datetime import date
from decimal import Decimal
from random import Random

import msgpack

from bloomish import Any, Program, input, scratch, variables
from bloomish.ir.value_order import order_key
from bloomish.notation.program import compile
from bloomish.programs.serving.functions import edited_rows
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import pack

(x,) = variables("x")
USUAL = [None, True, -1, 2**40, 0.5, -0.0, "", "é" * 40, b"a", Decimal("1.50"), date(2030, 1, 31)]
ODD = [2**63, float("nan"), msgpack.ExtType(99, b""), {"a": 1}]


class Unpacking(Program):
    given = input(packed=Any)
    made = scratch(rows=Any)

    made(edited_rows(x)) <= given(x)


MADE = compile(Unpacking)


def outcome(which, value):
    node = make_evaluator(MADE.program, MADE.externals, which=which)
    node.insert("given", [(value,)])
    try:
        node.tick()
    except TickFailed as fault:
        return str(fault)
    return order_key(tuple(node.contents("made")))


def test_both_evaluators_unpack_the_same_rows_or_fail_alike():
    chance = Random(0)
    values = ["text", *(b"\x91" * depth + b"\x01" for depth in (64, 65)), *map(pack, ODD)]
    for _ in range(40):
        whole = pack([chance.choices([*USUAL, USUAL], k=3) for _ in range(chance.randrange(20))])
        at = chance.randrange(len(whole))
        values += [whole, whole[:at] + chance.randbytes(chance.randrange(3)) + whole[at + 1 :]]
    for value in values:
        assert outcome("engine", value) == outcome("reference", value), value
