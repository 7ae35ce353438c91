"""A replica keeps only views that no row can make fail: such a failure would stop it."""

from contextlib import suppress
from functools import reduce
from itertools import product

import pytest

from bloomish import Cluster, Failed, ProgramError, compile, simulate
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.service_structure import Written
from bloomish.lattices.values import DEPTH, ValueTypeError
from tests.services.random_services import loaded, machine_of

SERVICE = """\
from bloomish import *

k, ks, x, y = variables("k ks x y")


class Picky(Lattice):
    carrier = int
    bottom = 0

    def merge(a, b):
        assert a + b != 7777
        return max(a, b)


class Typed(Service):
    rows = table(k=Key(int), x={source}, ks=list[int])
    ints = table(x=int)
    view = scratch(x={head})
    put = operation(k=int, x={source})
    rows(k, x, (1,)) <+- put(k, x)
    {rule}
    read = query().returns(k=int)
    read.answer(1) <= read() & view(_)
"""
SOURCES = ["int", "Any", "list[Any]", "tuple[int, Any]", "SetUnion(str)", "SetUnion(Any)"]
SOURCES += ["bool | None", "list[int] | None"]
HEADS = ["int", "Any", "list[int]", "list[Any]", "SetUnion(Any)", "Picky"]
RULES = [
    "view(x) <= @",
    "view(x) <= @ & notin(ints(x))",
    "view(y) <= @ & (y == x)",
    "view(y) <= @ & each(y, x)",
    "view(size(x)) <= @",
    "view((k, x)) <= @",
    "view({x}) <= @",
    "view(collect(x)) <= @",
    "view(max_(x)) <= @",
    "view(k) <= @ & not_(x)",
    "view(k) <= @ & (when(k > 0, x, ks) == ks)",
]
DEEP = reduce(lambda inner, _: (inner,), range(DEPTH - 1), 1)
VALUES = [None, 7000, 777, "a", ("a",), (1, "a"), frozenset("a"), (DEEP,), frozenset({DEEP})]


def service(source, head, rule):
    text = SERVICE.format(source=source, head=head, rule=rule.replace("@", "rows(k, x, ks)"))
    return loaded(text, "Typed")


def can_fail(cls):
    machine = machine_of(cls)
    rows = []
    for k, value in enumerate(VALUES, 1):
        with suppress(ValueTypeError):
            rows.append(machine.schemas["rows"].row((k, value, (1,))))
    outcome = machine.run(machine.state({"rows": rows}), machine.decode_call("read", (), "id", 0.0))
    return outcome.kind == "failed" or outcome.may_fail


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("rule", RULES)
def test_no_view_that_can_fail_on_one_machine_is_kept(rule):
    safe = {}
    for source, head in product(SOURCES, HEADS):
        with suppress(ProgramError):
            cls = service(source, head, rule)
            safe[source, head] = ViewProperties(Written(compile(cls).program)).view_never_fails(
                "view"
            )
            assert not (safe[source, head] and can_fail(cls)), (source, head)
    assert safe


@pytest.mark.slow
@simulate(Cluster(s=service("Any", "list[int]", RULES[0]) * 1), seeds=1, faults="none")
def test_a_row_that_does_not_fit_a_view_fails_only_the_calls_that_read_it(run):
    run.ask("s-0", "put", 1, 5)
    with pytest.raises(Failed, match=r"5 \(int\) is not of type list\[int\]"):
        run.ask("s-0", "read")
    run.ask("s-0", "put", 1, (5,))
    assert run.ask("s-0", "read").rows == [(1,)]
