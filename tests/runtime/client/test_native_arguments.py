"""The engine gives the arguments of a call the form that Python gives them.  Ids depend on it."""

from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from uuid import UUID

import pytest

from bloomish import ir
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.call_encoding import OWN_COLUMNS, Signature

BERLIN = timezone(timedelta(hours=2))
LEAVES = {
    "int": [0, 1, -5, 1 << 62, 1 << 64],
    "float": [1.0, -0.0, 2.5, float("inf"), float("nan"), 3],
    "str": ["", "a", "tea and cake", "é", "\ud800"],
    "bytes": [b"", b"a"],
    "bool": [True, False],
    "Decimal": [*map(Decimal, ["1.50", "1.5", "-0", "1E+3", "NaN", "1E-40", "9" * 40]), 7],
    "date": [date(2030, 1, 31), date.min],
    "datetime": [datetime(2030, 1, 1, tzinfo=one) for one in (UTC, BERLIN, None)],
    "UUID": [UUID(int=1), UUID(int=(1 << 128) - 1)],
}
LATTICES = {"Max": 1, "Min": 1, "SetUnion": 1, "MapUnion": 2}


def some_type(chance, depth=3):
    kind = chance.choice(
        ["plain", "any", "Optional", "List", "tuple", *LATTICES][: 9 if depth else 2]
    )
    plain = ir.Plain(chance.choice([*LEAVES]))
    match kind:
        case "plain" | "any":
            return plain if kind == "plain" else ir.Plain("Any")
        case "Optional" | "List":
            return ir.Plain(kind, of=some_type(chance, depth - 1))
        case "tuple":
            return ir.TupleOf((some_type(chance, depth - 1), plain))
        case "MapUnion":
            return ir.Lattice(kind, (plain, ir.Lattice("Max", (ir.Plain("int"),))))
    return ir.Lattice(kind, (some_type(chance, depth - 1) if kind == "SetUnion" else plain,))


def some_value(chance, type_):
    """Return a value that mostly fits the type."""
    if chance.random() < 0.05 or type_ == ir.Plain("Any"):
        return some_value(chance, some_type(chance, 1)) if chance.random() < 0.9 else None
    if isinstance(type_, ir.TupleOf):
        return chance.choice([tuple, list])(some_value(chance, one) for one in type_.items)
    inner = getattr(type_, "args", None) or (type_.of,)
    if type_.name in LEAVES:
        return chance.choice(LEAVES[type_.name])
    if type_.name in ("Optional", "Max", "Min"):
        return some_value(chance, inner[0]) if chance.random() < 0.8 else None
    whole = ir.TupleOf(inner) if type_.name == "MapUnion" else inner[0]
    items = [some_value(chance, whole) for _ in range(chance.randrange(4))]
    try:
        return chance.choice([list, tuple, set, frozenset, dict])(items)
    except TypeError, ValueError:
        return items


@pytest.mark.slow
def test_both_give_arguments_the_same_form():
    chance, native, valid = Random(1), 0, 0
    own = [ir.Column(f"own{place}", ir.Plain("Any")) for place in range(OWN_COLUMNS)]
    for _ in range(1000):
        type_ = some_type(chance)
        columns = (*own, ir.Column("value", type_))
        signature = Signature("call", {"call": CollectionInfo("input", columns)})
        for value in (some_value(chance, type_) for _ in range(10)):
            try:
                wanted = signature._convert_arguments((value,))
            except RequestFailed, TypeError, ArithmeticError:
                wanted = None
            found = signature._natively.formed((value,))
            assert found is None or repr(found) == repr(wanted), (type_, value)
            native, valid = native + (found is not None), valid + (wanted is not None)
    assert native > 0.95 * valid > 5000
