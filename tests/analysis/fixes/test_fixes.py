"""Fixes that `check` has tried settle their point of order, and keep the meaning."""

from typing import cast

import pytest

from bloomish import (
    Address,
    Key,
    LWWRegister,
    Program,
    _,
    channel,
    check,
    here,
    ir,
    notin,
    scratch,
    table,
    variables,
)
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.check_result import Fix
from bloomish.analysis.fixes.assumption_fixes import ONLY_A_PROMISE
from bloomish.analysis.fixes.edit_application import apply_edits
from bloomish.ir.python_references import Externals
from bloomish.notation.elaborate import Compiled
from bloomish.programs import first_come_lock, promotion
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert, overlapping_inserts
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.fixes import fixable
from tests.programs.micro import racing, unsettled
from tests.programs.micro.expected import EXPECTED

k, t, v, who = variables("k t v who")
NODES = ("a", "b")
MODULE = fixable.__name__


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "texts"),
    [
        (fixable.HighScore, ["declare `n=Max(int)` in best and `n=Max(int)` in tell"]),
        (
            fixable.Counted,
            ["declare `n=Max(int)` in tally and `n=Max(int)` in shown and `n=Max(int)` in tell"],
        ),
        (fixable.Cheapest, ["declare `n=Min(int)` in known"]),
        (
            fixable.Announced,
            [
                "read best instead of scored, and declare `x=Max(int)` in tell: a rule that reads "
                "only durable tables repeats its rows, also after a crash",
                "declare tell with `durable=True`: each row is then kept until its receiver has "
                "committed it",
            ],
        ),
        (
            fixable.HalfAcknowledged,
            [
                "acknowledge the whole row: add `x` to acked and ack",
                'write `assume("fd", put, key="k", value="x")`, if no two different rows have the '
                "same k, at any node",
            ],
        ),
        (
            fixable.Claimed,
            [
                "merge with `<=`, without `notin(owners(k, _))`: who of owners then merges all "
                "rows, in any order"
            ],
        ),
        (fixable.Highest, ["merge with `<=`: n of best then merges all rows, in any order"]),
        (
            fixable.HandledOnce,
            ["declare `id=Key(int)` in request, if no two different rows have the same id"],
        ),
        (
            fixable.Retried,
            ["declare `id=Key(int)` in ask, if no two different rows have the same id"],
        ),
        (
            fixable.HeardOnce,
            [
                'write `assume("fd", publish, key="id", value="x")`, if no two different rows have '
                "the same id, at any node"
            ],
        ),
        (
            fixable.TakenInOrder,
            ["declare `n=Key(int)` in letter, if no two different rows have the same n"],
        ),
        (
            fixable.Second,
            [
                "write `n >= 2` instead of `==`, if more is fine, too: once this is true, it stays "
                "true"
            ],
        ),
        (
            fixable.Spender,
            [
                "add `& (x >= 0)` to the rule of spent, if x is never negative: the sum then only "
                "grows, but a negative row is lost"
            ],
        ),
        (fixable.Sized, ["declare `n=Max(int)` in number"]),
        (
            fixable.Removed,
            [
                "keep deletions in a table, `items_gone(k) <= remove(_, k)`, and write "
                "`items(k, x) <- items(k, x) & items_gone(k)`; give each row a fresh id if a "
                "deleted row may come back"
            ],
        ),
        (
            fixable.Depending,
            [
                'write `assume("fd", post, key="id", value="after")`, if no two different rows '
                "have the same id, at any node"
            ],
        ),
        (
            fixable.Computed,
            [
                'write `assume("fd", counts, key="id word", value="n")`, if no two different rows '
                "have the same id and word, at any node"
            ],
        ),
    ],
)
def test_the_cheapest_fix_that_keeps_the_meaning_stands_first(
    program: type[Program], texts: list[str]
) -> None:
    for point in check(program, explore=False).unguarded:
        fixes = [fix for fix in point.fixes if fix.edits and "drop" not in fix.text]
        assert [fix.text.removesuffix(f"; {ONLY_A_PROMISE}") for fix in fixes] == texts
        assert all(fix.text.endswith((ONLY_A_PROMISE, "is lost")) for fix in fixes if fix.promises)
        assert [*point.fixes][: len(texts)] == fixes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "costs"),
    [
        (racing.M13, ["rewrite", "consensus"]),
        (racing.M38, ["rewrite", "consensus", "rewrite", "rewrite"]),
        (first_come_lock.Replica, ["consensus"]),  # whoever holds the lock must release it first
        (promotion.Replica, ["consensus"]),
        (unsettled.M31b, ["seal", "consensus", "nothing"]),  # no threshold helps here
    ],
)
def test_only_advice_that_fits_the_program_is_given(
    program: type[Program], costs: list[str]
) -> None:
    for point in check(program, explore=False).unguarded:
        assert [fix.cost for fix in point.fixes] == costs
        changes = [fix.changes for fix in point.fixes]
        assert changes == sorted(changes)
        assert all("changes the program" in fix.text for fix in point.fixes if fix.changes)


def test_a_register_as_advised_needs_no_coordination() -> None:
    (point,) = check(racing.M13, explore=False).unguarded
    advice = "merge `((time, address), value)` with `<=` into a column of type `LWWRegister(str)`"
    assert advice in point.fixes[0].text

    class Advised(Program):
        put = channel(to=Address, key=str, value=str, time=float, address=Address)
        register = table(key=Key(str), value=LWWRegister(str))
        register(k, ((t, who), v)) <= put(_, k, v, t, who)

    assert check(Advised).verdict("register").word == "monotone"


def test_a_channel_that_only_passes_on_its_own_rows_is_no_endless_search() -> None:
    class Typo(Program):
        told = channel(to=Address, sender=Address, k=str)
        ack = channel(to=Address, sender=Address, k=str)
        acked = scratch(who=Key(Address), k=str)
        waiting = table(who=Address, k=str)
        told(who, here, k) < ~waiting(who, k) & notin(acked(who, k))
        ack(who, here, k) < ~ack(_, who, k)  # it should answer `told`
        acked(who, k) <= ack(_, who, k)

    assert check(Typo, explore=False).modes


def programs() -> list[type[Program]]:
    own = [one for one in vars(fixable).values() if getattr(one, "__module__", "") == MODULE]
    return [*dict.fromkeys([*own, *(expected.program for expected in EXPECTED)])]


@pytest.mark.slow
@pytest.mark.sample(
    "HighScore", "Claimed", "HandledOnce", "Retried", "Second", "Removed", "M13", "Cheapest"
)
@pytest.mark.parametrize("program", programs(), ids=lambda program: program.__name__)
def test_each_point_has_a_fix_and_a_fixed_program_ends_as_the_original_can(
    program: type[Program],
) -> None:
    points = check(program, explore=False).unguarded
    for point in points:
        assert point.fixes
        for fix in point.fixes:
            if fix.edits:
                _try(program, fix, [(one.rule, one.kind) for one in points if one.id in fix.leaves])


def _try(program: type[Program], fix: Fix, left: list[tuple[str, str]]) -> None:
    before = cast(ir.Program, load_for_analysis(program).data)
    after = cast(ir.Program, apply_edits(before, fix.edits))
    old = {collection.name: len(collection.columns) for collection in before.collections}
    same = {one.name for one in after.collections if old.get(one.name) == len(one.columns)}
    unique = len(after.assumptions) > len(before.assumptions)
    made_up = overlapping_inserts(cluster_of(after), 2, all_numbers=unique)
    inserts = [one for one in made_up if one.node == "a"]
    possible, fixed = endings(before, inserts, same), endings(after, inserts, same)
    assert [(point.rule, point.kind) for point in check(after).unguarded] == left
    assert fixed
    assert fix.changes or (fixed <= possible and len(fixed) == 1)


def cluster_of(program: ir.Program) -> SimulatedCluster:
    target = Target(TargetSpec(program.name), (Compiled(program, Externals()),))
    return cluster_of_target(target, NODES)


def endings(program: ir.Program, inserts: list[Insert], compared: set[str]) -> set[str]:
    """Return how two nodes can end."""
    space = explore(cluster_of(program), inserts, ExplorationLimits(states=20_000, duplicates=0))
    assert not space.bounded
    return {
        repr([part for part in outcome.content if part[1] in compared])
        for outcome in outcomes(space)
    }
