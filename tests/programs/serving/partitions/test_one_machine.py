"""A partitioned service answers as one machine does."""

import random

import pytest

from bloomish import Failed, Ok, Refused, compile, partition
from bloomish.analysis.compile_target_services import with_compiled_services
from bloomish.cli.show import as_source_text
from bloomish.programs.services.tpcc import Wholesale
from bloomish.runtime.simulation.services.reference_machine import Machine, MachineCall
from bloomish.targets.program_loading import load
from tests.programs.serving.partitions import library
from tests.programs.serving.partitions.library import Library
from tests.programs.serving.partitions.simulated import Run, keys_in

(A, A2), (B, B2) = keys_in(0, 2, 2), keys_in(1, 2, 2)
KINDS = {Ok: "ok", Refused: "refused", Failed: "failed"}


def compared(service, calls, tables):
    """Make calls one by one, also on one machine.  Return the operations with their outcomes."""
    run, source = Run(service), compile(service)
    machine = Machine(source.program, source.externals)
    state, seen = machine.first, set()
    for name, *values in calls:
        call = run.call(name, *values)
        (got,) = run.finish(call)
        types = machine.schemas[name]
        wanted = machine.run(
            state, MachineCall(name, types.row(call.attempts.arguments), call.attempts.id)
        )
        assert KINDS[type(got)] == wanted.kind, (name, values, got)
        if isinstance(got, Failed):
            assert "division by zero" in wanted.reason and "division by zero" in got.message
        elif isinstance(got, Refused):
            assert got.reason == wanted.reason
        else:
            assert [tuple(row) for row in got.rows] == list(wanted.rows)
        state = wanted.state
        seen.add((name, wanted.reason if wanted.kind == "refused" else wanted.kind))
    run.go(0.1)
    for table in tables:
        rows = map(machine.schemas[table].row, run.rows(table))
        assert list(rows) == machine.view(state, table)
    return seen


def library_calls(chance):
    def shelf():
        return chance.choice((A, A2, B, B2))

    def book():
        return chance.choice((0, 1, 2, 3, 9))

    for _ in range(25):
        yield "shelve", shelf(), book(), chance.choice("xy"), 1
        yield "send", shelf(), [(book(), shelf()) for _ in range(chance.randint(0, 4))]
        yield "compare", shelf(), chance.choice((None, shelf(), shelf())), chance.randint(0, 3)
        yield "share", shelf(), shelf(), chance.choice("abcdefgh")
        yield chance.choice([("both", shelf(), shelf()), ("listed", shelf())])
    yield from (("ban", book) for book in range(4))
    yield from (("send", one, [(book, B) for book in range(4)]) for one in (A, B2))


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.campaign) for seed in range(1, 30))]
)
def test_each_kind_of_key_and_write(seed):
    tables = ("books", "labels", "visits", "receipts", "banned", "moved")
    seen = compared(Library, library_calls(random.Random(seed)), tables)
    assert seed or seen >= {("send", why) for why in ("ok", "banned", "books", "crowded")}
    assert seed or seen >= {("compare", "ok"), ("compare", "failed")}


@pytest.mark.slow
def test_a_commit_that_would_carry_too_much_fails_and_unlocks():
    run = Run(Library)
    run.ask("shelve", A, 5, "x", 1 << 20)
    run.ask("shelve", B, 6, "x", 1 << 20)
    for call in (("both", B, A), ("send", B, [(6, A2)])):  # rows for the call; its writes
        with pytest.raises(Failed, match="may carry 1 MiB"):
            run.ask(*call)
    run.ask("compare", A, B, 1)  # the long rows stay where they are
    run.go(0.1)
    assert not run.rows("serving.locks")
    assert [row[:2] for row in run.rows("books") if row[1] > 4] == sorted([(A, 5), (B, 6)])


class ByWarehouse(Wholesale):
    partition(by="warehouse", groups=2)


@pytest.mark.campaign
def test_tpcc_by_warehouse():
    calls = [("add_item", item, 10 * item) for item in (1, 2)]
    for warehouse in (1, 4):  # groups 1 and 0
        calls += [("add_stock", warehouse, item, 20) for item in (1, 2, 3)]
        calls += [("add_customer", warehouse, 1, 1)]
    for home in (1, 4, 4, 1):
        calls += [
            ("new_order", home, 1, 1, {(1, 1): 4, (2, 4): 3, (2, 1): 1}),
            ("new_order", home, 1, 1, {(3, 5 - home): 1}),
            ("payment", home, 1, 1, 5),
            ("order_status", home, 1, 1),
            ("stock_level", home, 1, 15),
            ("delivery", home, 7),
        ]
    seen = compared(ByWarehouse, calls, ("stock", "order_lines", "balance", "history"))
    assert seen >= {("new_order", "ok"), ("new_order", "no such item"), ("delivery", "ok")}


@pytest.mark.slow
def test_the_printed_groups_are_programs(tmp_path):
    cluster = with_compiled_services(load(library.__file__)).cluster.deployment
    (tmp_path / "printed.py").write_text(as_source_text(cluster))
    again = load(str(tmp_path / "printed.py")).cluster.deployment
    assert [(one.name, len(one.program.rules)) for one in again.roles] == [
        (one.name, len(one.program.rules)) for one in cluster.roles
    ]
