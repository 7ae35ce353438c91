"""Every collection keeps the promise of its mode, in all schedules that are tried.

Random programs and mutants of the micro-programs run on the reference evaluator, under many
schedules of the same arrivals. A `Grow` collection must never shrink and must end the same, an
`Event` collection must have the same rows in total, and so on. Verdicts follow from modes, so they
hold, too.
"""

import random
from collections.abc import Sequence

import pytest
from hypothesis import event, given, settings
from hypothesis import strategies as st

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Inference, infer_modes
from bloomish.analysis.monotonicity_modes import NONDET, SEQ
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Row
from tests.analysis.alarms import CEILING, ROSTERS, SAMPLE, false_alarms
from tests.analysis.mutants import MORE_CHANGES, NODES, Change, arrivals, mutant
from tests.analysis.schedules import NODE, Judge, Run, disturbed, partitions, run
from tests.runtime.evaluate.randomprograms import Features, cases

SCHEDULES = 8


def verify(
    program: ir.Program,
    rows: Sequence[tuple[str, Row]],
    seed: int = 0,
    externals: Externals | None = None,
    rosters: dict[str, tuple[str, ...]] | None = None,
    schedules: int = SCHEDULES,
    nodes: Sequence[str] = (NODE,),
) -> str:
    """Fail if a schedule breaks a promise.  Return "kept", or that a tick fails, as flagged."""
    inference = infer_modes(AnalysisGraph(program))
    externals, rosters = externals or Externals(), rosters or ROSTERS
    rng = random.Random(seed)
    ordered = list(partitions(rows))
    rng.shuffle(ordered)
    runs: list[Run] = []
    for schedule in ordered[:schedules]:
        for one in (schedule, disturbed(schedule, rng)):
            done = run(program, externals, one, rng, rosters, nodes=nodes)
            if done.failed is not None:
                assert _is_known_to_fail(inference, done), done.failed
                return "a tick fails, as flagged"
            runs.append(done)
    if len({done.quiet for done in runs}) > 1:
        flagged = NONDET in inference.modes.values()
        assert flagged or _goes_around(inference.system), (
            "whether this comes to rest depends on the schedule"
        )
    full = run(program, externals, [list(rows)] * 4, rng, rosters, True, nodes)
    broken = Judge(inference, program, externals).broken(runs, full)
    assert not broken, broken
    return "kept"


def _goes_around(system: AnalysisGraph) -> bool:
    """Return whether a row may go from tick to tick for ever, or meet itself and stand still."""
    return any(
        unit.op == "<+"
        and not system.nodes[unit.head].persisted
        and system.is_recursive_use(unit, use)
        for unit in system.judged_rules
        for use in unit.positives
    )


def _is_known_to_fail(inference: Inference, done: Run) -> bool:
    """Return whether a key conflict is expected.

    A conflict rejects rows. Either the program is flagged, or the conflict does not come from
    messages, or it comes from a log, and then at the same command in every replica.
    """
    assert done.failed is not None
    if not done.failed.rows:
        return True  # a rule derives rows without end, in whatever order the messages come
    system, logs = inference.system, inference.known.lineage.decided_logs
    where = {name for name, _ in done.failed.rows}
    if any(inference.modes[name] is SEQ for name in where):
        return True
    if (
        not done.contents
        or any(name not in system.asynchronous_collections for name in where)
        or where & logs
    ):
        return True
    facts = {(id, tuple(r)) for id in where for one in system.facts.get(id, ()) for r in one.rows}
    if facts & {(name, tuple(row)) for name, row in done.failed.rows}:
        return True  # the fact was there first, in every schedule
    kinds = {f.kind.value for c in inference.conclusions for f in c.findings}
    return bool(kinds & {"key race", "overwrite"})


def from_outside(program: ir.Program, given: list[tuple[str, Row]]) -> list[tuple[str, Row]]:
    """Return up to three rows that clients may send, at most one per key."""
    external = AnalysisGraph(program).external_collections
    declared = {c.name: c for c in program.collections}
    found: dict[tuple[str, Row], tuple[str, Row]] = {}
    for name, row in given:
        if name in external:
            keys = tuple(v for v, c in zip(row, declared[name].columns, strict=True) if c.key)
            found.setdefault((name, keys or row), (name, row))
    return list(found.values())[:3]


COMMON = settings(max_examples=15, derandomize=True)


def mutant_keeps_its_promises(
    seed: int, nodes: Sequence[str], kinds: Sequence[Change] = ()
) -> None:
    program = mutant(seed, kinds)
    rows = arrivals(
        program, AnalysisGraph(program).external_collections, random.Random(seed), nodes
    )
    event(verify(program, rows, seed, schedules=SCHEDULES // len(nodes), nodes=nodes))


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [(NODE,), NODES], ids=["one node", "two nodes"])
@COMMON
@given(seed=st.integers(0, 1 << 40))
def test_mutants_of_the_micro_programs_keep_their_promises(nodes: Sequence[str], seed: int) -> None:
    mutant_keeps_its_promises(seed, nodes)


@pytest.mark.parametrize(("seed", "kinds"), [(17367346, ()), (339, MORE_CHANGES)])
def test_no_two_rules_of_a_mutant_have_one_name(seed: int, kinds: Sequence[Change]) -> None:
    """These seeds add a rule, drop another, and add one again."""
    names = [rule.name for rule in mutant(seed, kinds).rules]
    assert len(names) == len(set(names))


@pytest.mark.campaign
@pytest.mark.parametrize("nodes", [(NODE,), NODES], ids=["one node", "two nodes"])
@pytest.mark.parametrize("part", range(10))
@settings(max_examples=30)
@given(seed=st.integers(0, 1 << 36))
def test_many_mutants_keep_their_promises(nodes: Sequence[str], part: int, seed: int) -> None:
    """A campaign can stop only between cases, so each case is short."""
    mutant_keeps_its_promises(10 * seed + part, nodes, MORE_CHANGES)


@pytest.mark.slow
@COMMON
@given(cases(Features(failures=False, durable=False, chance=False)), st.integers(0, 1 << 20))
def test_random_programs_keep_their_promises(case: object, seed: int) -> None:
    from tests.runtime.evaluate.randomprograms import Case

    assert isinstance(case, Case)
    given_rows = [(name, row) for step in case.steps for name, rows in step.rows for row in rows]
    rows = from_outside(case.program, given_rows)
    event(verify(case.program, rows, seed, case.externals, dict(case.rosters), 5))


@pytest.mark.sample(*map(str, range(0, 40, 4)))
@pytest.mark.parametrize("seed", range(40))
def test_the_micro_programs_themselves(seed: int) -> None:
    from tests.programs.micro.expected import EXPECTED

    program = EXPECTED[seed % len(EXPECTED)].program.ir
    rows = arrivals(program, AnalysisGraph(program).external_collections, random.Random(seed))
    verify(program, rows, seed)


@pytest.mark.slow
@pytest.mark.parametrize(
    "programs", [20, pytest.param(SAMPLE, marks=[pytest.mark.campaign, pytest.mark.timeout(1200)])]
)
def test_false_alarms_do_not_rise(programs: int) -> None:
    found = false_alarms(programs)
    assert found.confluent > programs / 4
    assert found.share <= CEILING
