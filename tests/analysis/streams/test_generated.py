"""Generated programs with windows and rounds end as a batch does, unless a mistake is planted."""

from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest

from bloomish import coordinate, ir
from bloomish.analysis.streams.batch_equivalent import without_waits
from bloomish.analysis.streams.watermark_insertion import with_watermarks
from bloomish.runtime.node.recovery.view_remedy import SuspendedViews
from bloomish.runtime.simulation.coordinated.load_with_original import attach_original, verdicts_of
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.workload import random_inserts
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.streams.faulty_waits import FaultyWaitInserter
from tests.analysis.streams.generator import HEAD, Generated, generated
from tests.analysis.streams.test_window_guards import RATE
from tests.analysis.streams.test_windows import written
from tests.analysis.streams.trials import outcome
from tests.programs.worlds import streams
from tests.runtime.simulation.coordinated import planted
from tests.runtime.simulation.coordinated.trials import cluster_in

FEATURES = {
    *(
        "tumbling",
        "hopping",
        "listed hops",
        "dated hops",
        "seconds",
        "interval",
        "distance",
        "join",
    ),
    *("aggregate", "negation", "window after", "or_zero", "lattice", "closure", "rank", "3 stages"),
    *("two roles", "two watermarks", "same role", "shared channel", "passed on", "stored result"),
    *("events", "live view", "near miss", "facts", "sent input", "2 hops", "over all rounds"),
    *("all earlier", "as of", "chain", "fails on a part", "3 strata", "constant rows"),
    *("latest", "first wins", "running total", "other key", "failing row", "timer"),
    "fails on remains",
}


@pytest.mark.slow
def test_generated_programs_are_well_formed_and_have_all_features():
    programs = [generated(seed) for seed in range(100)]
    for one in programs:
        cluster_in(one.text).compile()
    assert FEATURES <= set().union(*(one.features for one in programs))


def assert_no_objection(seeds):
    found = {seed: outcome(seed) for seed in seeds}
    command = ".venv/bin/python -m tests.analysis.streams.trials"
    assert not {f"{command} {s}": one.why for s, one in found.items() if one.kind == "objected"}
    assert any(one.kind == "passed" for one in found.values())


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [(3,), (0, 2, 5, 7, 9, 11, 26)], ids=["rounds", "several"])
def test_a_few_programs_end_as_a_batch_does(seeds):
    assert_no_objection(seeds)


@pytest.mark.slow
def test_no_queue_is_put_between_a_waiting_rule_and_its_head():
    assert "results of a waiting rule" in outcome(148).why
    assert outcome(156).kind == "passed"


@pytest.mark.slow
def test_the_judge_accepts_deleted_results_and_a_standing_rule_before_a_queue():
    assert outcome(299911492).kind == "passed"
    assert outcome(299911525).kind == "idle"


@pytest.mark.campaign
def test_rows_that_lose_their_time_before_a_queue_are_not_final():
    assert outcome(161181201).kind == "passed"


READER = """
class Wire(Program):
    sums = channel(to=Address, time=int, value=int)
class Source(Wire):
    mark = input(time=int); assume("ends", mark, below="time"); readers = roster("reader")
    given = input(key=int, time=int); rows = table(key=int, time=int); rows <= given
    Wire.sums(to, t // 5, count()) <~ rows(_, t) & readers(to)
class Reader(Wire):
    got = table(time=int, value=int); got(t, v) <= Wire.sums(_, t, v)
    some = scratch(n=int); some(count()) <= got(_, _)
    live = output(n=int); live(12 // (n - 2)) <= some(n)
cluster = Cluster(source=Source, reader=Reader)
"""


@pytest.mark.slow
def test_only_a_role_without_waits_may_reject_a_result_for_a_live_view(monkeypatch):
    assert outcome(125).kind == "passed"
    program = Generated(HEAD + READER, frozenset())
    monkeypatch.setattr("tests.analysis.streams.trials.generated", lambda seed: program)
    assert outcome(1).kind == "passed"


@pytest.mark.campaign
def test_new_programs_end_as_a_batch_does(many_seeds):
    assert_no_objection(many_seeds)


def in_conditions(ending, op, wrong):
    """Return a mistake that changes a comparison in the rules of some inserted collections."""

    def changed(one):
        is_meant = isinstance(one, ir.Condition) and getattr(one.test, "op", "") == op
        return replace(one, test=replace(one.test, op=wrong)) if is_meant else one

    return planted.in_rules(
        lambda rule: (
            replace(rule, body=tuple(map(changed, rule.body))) if ending in rule.head else rule
        )
    )


@planted.in_collections
def tables_in_memory(one):
    return replace(one, durable=False) if one.name.startswith("table") else one


@planted.in_rules
def silent_producers_do_not_count(rule):
    return planted.without(rule, ".silent") if rule.head.endswith(".frontier") else rule


@planted.in_rules
def windows_are_due_again(rule):
    is_later = rule.head.endswith(".span") and rule.args[0] == ir.Const(False)
    return replace(rule, args=(ir.Const(True), *rule.args[1:])) if is_later else rule


@planted.in_rules
def rounds_do_not_wait(rule):
    return planted.without(rule, ".holders") if rule.head.endswith(".agreed") else rule


MISTAKES = {
    "a mark overtakes rows": (planted.no_channel_is_fifo, {"new role", "aggregate"}, "a batch"),
    "rows go too early": (in_conditions(".over", "<", "<="), {"aggregate"}, "a batch"),
    "a window closes early": (in_conditions(".due", "<", "<="), {"aggregate"}, "a batch"),
    "a kill loses rows": (tables_in_memory, {"table", "aggregate"}, "a batch"),
    "a producer is ignored": (silent_producers_do_not_count, {"two roles"}, "a batch"),
    "a window comes twice": (windows_are_due_again, {"aggregate"}, "twice"),
    "a timely row is refused": (in_conditions("stream_late.", "<", "<="), {"ints"}, "too early"),
    "a round does not wait": (rounds_do_not_wait, {"facts", "aggregate"}, "a batch"),
}
"""The mistake, the features that a program needs for it, and some words of the objection."""


@pytest.mark.slow
@pytest.mark.sample("a mark overtakes rows", "rows go too early")
@pytest.mark.parametrize("name", MISTAKES)
def test_a_planted_mistake_is_found(name):
    mistake, features, words = MISTAKES[name]
    seeds = (seed for seed in range(2_000) if features <= generated(seed).features)
    found = (seed for seed in islice(seeds, 12) if words in outcome(seed, mistake).why)
    assert outcome(next(found)).kind == "passed"


def as_in_release_0_7(deployed):
    """Replace the waits by those that compute open windows, and delete constant rows."""
    roles = (replace(one, program=without_waits(one.program)) for one in deployed.deployment.roles)
    bare = replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))
    return with_watermarks(bare, True, FaultyWaitInserter).deployed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "words"),
    [(813, "unlike a batch"), (1244, "it never rests")],
    ids=["a half-filled window", "endless ticks"],
)
def test_the_faults_of_release_0_7_are_found(seed, words, monkeypatch):
    assert outcome(seed).kind == "passed"
    monkeypatch.setattr(SuspendedViews, "for_arrivals", lambda self, failure, now: [])
    assert words in outcome(seed, as_in_release_0_7).why


@pytest.mark.slow
def test_a_rule_of_release_0_7_that_fails_on_a_closed_window_is_found():
    assert "fails on remains" in generated(1414).features and outcome(1414).kind == "passed"
    assert "it lacks" in outcome(1414, as_in_release_0_7).why


@planted.in_rules
def the_first_window_is_not_kept(rule):
    is_later = ir.Condition(ir.Binary("!=", rule.args[0], ir.Const(0)))
    return replace(rule, body=(*rule.body, is_later)) if rule.head.endswith(".kept") else rule


@pytest.mark.slow
@pytest.mark.parametrize("last", [20, 1 << 41], ids=["open input", "suspended rule"])
def test_a_missing_row_is_asked_for_only_if_its_window_has_closed(last, tmp_path):
    original = cluster_in(Path(written(tmp_path, RATE)).read_text())
    made = coordinate(original)

    def objections(deployed):
        world = JudgedWorld(
            attach_original(original, deployed, verdicts_of(made), TargetSpec("rate"))
        )
        steps = [(1, 2, 5)], [(10,)], [(2, 0, 25), (3, 4, 35)], [(last,)]
        for number, rows in enumerate(steps):
            input = "watermark" if number % 2 else "given"
            world.at((number + 1) * SECOND // 10, world.insert, "node-0", input, rows)
        world.run(SECOND)
        world.judge_when_quiescent()
        return [one.text for one in world.violations]

    assert objections(made.deployed) == []
    (text,) = objections(the_first_window_is_not_kept(made.deployed))
    assert text.startswith("it lacks result(0, 30), which")


def test_made_up_rows_come_among_rising_watermarks_and_some_are_late():
    inserts = random_inserts(load_cluster(f"{streams.__file__}:hopping"), 1, 3, 1_000_000)
    marks, late = [0], []
    for one in (one for one in inserts if one.node == "source-0"):
        ((*_, time),) = one.rows
        marks.append(time) if one.collection == "watermark" else late.append(time < max(marks))
    assert any(late) and not all(late) and len(set(marks)) > 4 and marks[-1] > 1 << 39
