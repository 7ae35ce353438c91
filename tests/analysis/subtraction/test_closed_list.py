"""Each rule of the closed list holds for no near miss, and its plan ends like the full plan."""

import random
from collections import Counter
from itertools import permutations

import pytest

from bloomish import check, coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.facts import channel_rules, queue_rules
from bloomish.analysis.coordination.facts.effects import Effects
from bloomish.analysis.coordination.intent import repeated_channels
from bloomish.analysis.coordination.subtraction import channel_choices, retry_suppression
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.errors import ProgramError
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.sample import simulated
from tests.analysis.subtraction import near_misses

pytestmark = pytest.mark.filterwarnings("ignore::bloomish.ProgramWarning")


def effects_of(program):
    return Effects(AnalysisGraph(as_deployment(program.cluster()).deployment))


def is_confluent(program, system, ids):
    report = check(program.cluster(), explore=False)
    return queue_rules.is_confluent(system, ids, {v.collection: v.word for v in report.verdicts})


def holds(rule, program):
    effects = effects_of(program)
    if rule == "for ever":
        return channel_rules.is_sent_for_ever(effects, "Wire.a", set())
    if rule == "until acknowledged":
        return channel_rules.is_sent_until_acknowledged(effects, "Wire.a") == "Wire.ack"
    if rule == "held":
        return channel_rules.may_be_held(effects, effects.producers["Wire.a"][-1])
    ledger = coordinate(program.cluster()).plan.ledger
    return any((entry.subject, entry.rule) == ("Wire.a", rule) for entry in ledger)


@pytest.mark.slow
@pytest.mark.parametrize("rule", near_misses.AXES)
def test_a_rule_for_channels_holds_unless_an_option_misses_it(rule):
    programs = near_misses.for_channels(rule)
    assert {program.misses for program in programs} == {0, 1}
    assert not [
        program.text for program in programs if holds(rule, program) == bool(program.misses)
    ]


def full_plan(program, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(repeated_channels.RepeatedChannels, "_proved", lambda *_: {})
        patch.setattr(repeated_channels.RepeatedChannels, "_worth_asking", lambda *_: set())
        patch.setattr(channel_choices, "may_arrive_in_any_order", lambda *_: False)
        patch.setattr(retry_suppression, "find_retries", lambda _: [])
        made = coordinate(program.cluster())
    assert {entry.basis for entry in made.plan.ledger if entry.topic == "channel"} == {"full"}
    return made


def tables_at_rest(made, seed, has_faults):
    chance = random.Random(seed)
    rates = (
        FaultRates(loss=0.25, duplicate=0.2, delay=0.2, reorder=0.2) if has_faults else FaultRates()
    )
    faults = [NodeFault("restart", "server-0", SECOND // 2, 3 * SECOND)] * has_faults
    world = World(simulated(made.deployed), seed, rates, faults)
    for _ in range(6):
        world.insert("client-0", "put", [(chance.randint(1, 2), chance.randint(1, 3))])
        world.run(world.now + SECOND // 2)
    world.heal()
    world.run(world.now + 12 * SECOND)
    return {
        (f"{role.name}-{number}", table.name): sorted(
            world.rows(f"{role.name}-{number}", table.name)
        )
        for role in made.deployed.deployment.roles
        for number in range(role.size)
        for table in role.program.collections
        if table.kind == "table" and not table.inserted_by
    }


def assert_ends_like_the_full_plan(rule, programs, monkeypatch):
    for seed, program in enumerate(programs):
        made = coordinate(program.cluster())
        assert any(entry.rule == rule for entry in made.plan.ledger), program.text
        expected = tables_at_rest(full_plan(program, monkeypatch), seed, has_faults=False)
        assert any(rows for (node, _), rows in expected.items() if node == "server-0")
        assert tables_at_rest(made, seed, has_faults=True) == expected, program.text


def meeting(rule):
    return [program for program in near_misses.for_channels(rule) if not program.misses]


@pytest.mark.slow
@pytest.mark.parametrize("rule", near_misses.AXES)
def test_under_faults_a_rule_for_channels_ends_like_the_full_plan(rule, monkeypatch):
    assert_ends_like_the_full_plan(rule, meeting(rule)[::5], monkeypatch)


@pytest.mark.campaign
@pytest.mark.parametrize("rule", near_misses.AXES)
def test_all_programs_of_a_rule_for_channels_end_like_the_full_plan(rule, monkeypatch):
    assert_ends_like_the_full_plan(rule, meeting(rule), monkeypatch)


def outcome(compiled, ticks):
    """Return the tables and the shown rows after some ticks, or None if a tick fails."""
    evaluator = make_evaluator(compiled.program, compiled.externals, which="reference")
    shown = set()
    try:
        for rows in ((), *ticks):
            for input, row in rows:
                evaluator.insert(input, [row])
            for _ in range(4):  # a queue waits until a row has taken its full effect
                shown.update(evaluator.tick().events.get("done", ()))
    except TickFailed:
        return None
    tables = (one.name for one in compiled.program.collections if one.kind == "table")
    return frozenset(shown), *(frozenset(evaluator.contents(name)) for name in tables)


def equals_a_serial_run(compiled, seed):
    """Return whether some bursts each end as one of their orders does, one row at a time."""
    chance = random.Random(seed)
    rows = [(input, (k, v)) for input in ("put", "drop") for k in (1, 2) for v in (1, 2)]
    for burst in (chance.sample(rows, chance.choice((2, 2, 3))) for _ in range(12)):
        together = outcome(compiled, [burst])
        serial = (outcome(compiled, [[row] for row in order]) for order in permutations(burst))
        if together not in serial:
            return False
    return True


def judge_rules_for_queues(seeds, proves):
    seen = Counter()
    for seed in seeds:
        program = near_misses.for_queues(seed)
        try:
            deployed = as_deployment(program.cluster())
        except ProgramError:  # a negation in a cycle
            continue
        (role,) = deployed.deployment.roles
        effects = Effects(AnalysisGraph(deployed.deployment))
        group = [*effects.arrivals.values()]
        is_dropped = proves(program, effects, group)
        compiled = Compiled(role.program, deployed.externals[role.name])
        is_serial = equals_a_serial_run(compiled, seed)
        assert is_serial or not is_dropped, program.text
        seen["dropped"] += is_dropped
        seen["near miss"] += not is_serial
    return seen


def row_by_row(program, effects, group):
    return not any(queue_rules.obstacles_to_row_by_row(effects, group, set(), set()))


def confluent(program, effects, group):
    return is_confluent(program, effects.system, [arrival.id for arrival in group])


@pytest.mark.slow
def test_without_a_queue_a_tick_equals_its_rows_one_at_a_time():
    seen = judge_rules_for_queues(range(80), row_by_row)
    assert min(seen["dropped"], seen["near miss"]) >= 8, seen


@pytest.mark.slow
def test_confluent_rows_end_as_they_would_one_at_a_time():
    def only_adding(seed):
        return "<-" not in (text := near_misses.for_queues(seed).text) and "<+-" not in text

    seen = judge_rules_for_queues(filter(only_adding, range(120)), confluent)
    assert min(seen["dropped"], seen["near miss"]) >= 1, seen


@pytest.mark.campaign
@pytest.mark.parametrize("rule", [row_by_row, confluent])
def test_the_rules_for_queues_hold_for_many_programs(rule, many_seeds):
    assert judge_rules_for_queues(many_seeds, rule)["near miss"]
