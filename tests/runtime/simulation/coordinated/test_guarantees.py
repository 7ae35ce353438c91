"""The judge objects to plans that break a guarantee, and not to ours."""

import re
from pathlib import Path

import pytest

from bloomish import coordinate
from bloomish.analysis.coordination.facts import queue_rules
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.programs import backups
from bloomish.runtime.simulation.coordinated import judge
from bloomish.runtime.simulation.coordinated.liveness_checks import needless_waits
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.random import multi_seed_report
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.multi_seed_report import run_seeds
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.runtime.simulation.coordinated import planted, trials
from tests.runtime.simulation.coordinated.programs import generated

pytestmark = pytest.mark.slow
TALLY = """  server:
    value <= [(0, 0), (1, 0)]
    value(k, n + v) <+- a(_, k, v) & value(k, n)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
RELAYED = """  server:
    value(k, v) <+- a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & gateways(x)
  gateway:
    c(x, k, v) <~ b(_, k, v) & caches(x)
  cache * 2:
    value(k, v) <+- c(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
LAST_ITEM = """  server:
    gone(k, 0) <+ a(_, k, _)
    done(k, v) <= a(_, k, v) & notin(gone(k, _))
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
NOTES = """  server:
    seen(k, v) <= a(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
BOARDS = """  server * 3:
    {}
    value(k, v) <+- a(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
FIRST_WINS = """  server * 3:
    assume("varies", value)
    value(k, v) <+- a(_, k, v)
  gateway:
    done(k, v) <= b(_, k, v)
  client:
    {}
    place = scratch(k=Key(int), node=Address)
    place(index(x), x) <= servers(x)
    other(k, v) <+ put(k, v) & notin(other(k, _))
    a(x, k, v) <~ put(k, v) & place(v % 3, x)
"""
BROKERS = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & workers(x)
  worker:
    other <= [(0, 0)]
    other(0, n + 1) <+- b(_, _, _) & other(0, n)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


@pytest.fixture(autouse=True)
def no_shrinking(monkeypatch):
    """Report the first failing run as it is.  Shrinking its faults would repeat it many times."""
    monkeypatch.setattr(
        multi_seed_report, "_shrink_schedule", lambda settings, failed: (failed.schedule, failed)
    )


def summary(
    target,
    mechanism="",
    spoil=lambda deployed: deployed,
    row=lambda n: (n % 2, n + 1),
    faults="duplicate=0.2,reorder=0.5",
    pause=900,
    seeds=4,
    ticks=20_000,
):
    target = Case("", target, {}).cluster() if isinstance(target, str) else target
    made = coordinate(target, mechanism)
    spec = TargetSpec("judged", coordinate=True, mechanism=mechanism)
    deployed = spoil(made.deployed)
    cluster = attach_original(
        target, deployed, verdicts_of(made), spec, unwritten=made.plan.unwritten_lines
    )
    inserts = [
        Insert(SECOND // 2 + n * pause, f"client-{n // 2 % 2}", "put", (row(n),)) for n in range(12)
    ]
    rates = parse_rates(faults)
    return run_seeds(SimulationSettings(cluster, rates, ticks, inserts=inserts), range(seeds), None)


def report(*arguments, **options):
    return summary(*arguments, **options).report


def objection(*arguments, **options):
    return "".join(report(*arguments, **options)["violations"][:1])


def test_an_effect_must_not_be_counted_twice():
    assert not objection(TALLY)
    assert objection(TALLY, spoil=planted.all_channels_are_plain).startswith("counted twice: value")


def test_what_copies_send_must_not_be_counted_twice(monkeypatch):
    assert not objection(BROKERS)
    monkeypatch.setattr(ChannelGuarantees, "deduplicated_channels", lambda *arguments: {})
    assert objection(BROKERS).startswith("counted twice: other")


def without_coordination(text):
    return lambda deployed: Case("", text, {}).cluster().compile()


def test_messages_must_take_effect_one_at_a_time():
    assert not objection(LAST_ITEM)
    found = objection(LAST_ITEM, spoil=without_coordination(LAST_ITEM), faults="none", pause=0)
    assert found.startswith("not one at a time:")


FORGETFUL_RELAY = """  relay:
    b(x, 0, 1) <~ a(_, _, _) & servers(x)
  server:
    value <= [(0, 0)]
    value(k, n + v) <+- b(_, k, v) & value(k, n)
  client * 2:
    a(x, k, v) <~ put(k, v) & relays(x)
"""


def test_equal_rows_of_one_tick_must_not_become_one_if_a_table_counts_them(monkeypatch):
    assert not objection(FORGETFUL_RELAY, faults="none", pause=0)
    monkeypatch.setattr(queue_rules, "_why_rows_merge", lambda *arguments: "")
    assert "two messages became one" in objection(FORGETFUL_RELAY, faults="none", pause=0)


def test_a_message_for_a_durable_table_must_arrive():
    assert not objection(NOTES, faults="loss=0.3")
    assert objection(NOTES, spoil=without_coordination(NOTES), faults="loss=0.3").startswith(
        "lost:"
    )


def test_a_row_on_an_inserted_durable_channel_tests_the_coordination():
    assert summary(NOTES, seeds=1).last.was_compared
    assert not summary(NOTES, spoil=without_coordination(NOTES), seeds=1).last.was_compared


def test_a_row_that_is_only_added_may_arrive_twice():
    assert not objection(NOTES, spoil=without_coordination(NOTES), faults="duplicate=0.5")


SIGNED = """  wire:
    signed = channel(to=Address, node=Address, v=int)
  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    signed(x, here, v) <~ a(_, _, v) & sinks(x)
  sink:
    other <= [(0, 0)]
    other(0, n + v) <+- signed(_, x, v) & other(0, n) & servers(x)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
LOOKUP = """  server:
    other <= [(0, 0)]
    other(0, n + 1) <+- a(_, _, _) & other(0, n)
    seen(v, k) <= a(_, k, v)
    result(v, k) <= a(_, _, v) & seen(v + 1, k)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
RELAYED_LOOKUP = LOOKUP.replace(
    "result(v, k) <= a(_, _, v) & seen(v + 1, k)",
    "b(x, v, k) <~ a(_, _, v) & seen(v + 1, k) & sinks(x)\n  sink:\n    result(k, v) <= b(_, k, v)",
)
TIMED_COUNT = """  server:
    seen(k, v) <= a(_, k, v)
    total(0, count()) <= beat(_) & seen(_, _)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
OPEN_NEEDS = {
    "each signer is counted": (
        SIGNED,
        "counted twice: other",
        ("servers(x)\n  c", '(x == "server-0")\n  c'),
    ),
    "a lookup does not wait": (LOOKUP, "lost: result(", ("seen(v + 1, k)", "seen(v, k)")),
    "nor does one for a reply": (RELAYED_LOOKUP, "lost: Wire.b(", ("seen(v + 1, k)", "seen(v, k)")),
    "a timer reads a count": (TIMED_COUNT, "not final: total(", ("total(", "done(")),
}
"""A program whose plan breaks a guarantee, the objection, and a change that removes the fault."""


@pytest.mark.parametrize("name", OPEN_NEEDS)
def test_the_judge_sees_in_a_run_what_the_audit_leaves_open(name):
    text, words, repair = OPEN_NEEDS[name]
    options = {"faults": "none", "pause": SECOND // 10, "seeds": 1, "ticks": 1_000}
    assert objection(text, **options).startswith(words)
    assert not objection(text.replace(*repair), **options)


OWN_PART = """  bank:
    value <= [(0, 5)]
    value(0, n - v) <+- b(_, _, v) & value(0, n) & (n >= v)
  client * 2:
    value <= [(0, 0)]
    value(0, n + v) <+- put(_, v) & value(0, n)
    b(x, k, v) <~ put(k, v) & banks(x)
    assume("together", put, b)
"""


def test_a_row_is_not_lost_if_its_own_transaction_aborts():
    assert not objection(OWN_PART, faults="none", seeds=1)


def test_the_judge_says_what_it_cannot_judge():
    lots = "lots = table(k=Key(int), lot=float); lots(k, random()) <+- a(_, k, _)"
    assert report(BOARDS.format("pass"))["not_judged"] == []
    (text,) = report(BOARDS.format(lots))["not_judged"]
    assert text.startswith("the single rows of lots at server")


def test_copies_may_differ_where_each_names_itself():
    signed = "signed = table(k=Key(int), by=Address); signed(k, here) <+- a(_, k, _)"
    assert not objection(BOARDS.format(signed))


def test_the_judge_shares_no_code_with_the_planner():
    for path in Path(judge.__file__).parent.glob("*.py"):
        imported = re.findall(r"(?m)^\s*from (bloomish\.\S+)", path.read_text())
        foreign = [name for name in imported if not name.startswith(judge.__name__)]
        assert not [name for name in foreign if re.search("analysis|simulation|programs", name)]


def test_an_order_must_be_kept_through_a_relay():
    assert not objection(RELAYED)
    one_cache = RELAYED.replace("cache * 2", "cache")
    assert objection(one_cache, spoil=planted.no_channel_is_fifo).startswith("overtaken: value")


def test_a_row_that_expires_in_the_next_tick_records_no_swap():
    """Rows for two keys pass two relays.  The question about them stays open for the judge."""
    assert trials.outcome(1329, spoil=lambda deployed: deployed).kind == "passed"


ONE_SENDER = "  server:\n    {}\n  client * 2:\n    {}\n"
ONLOOKERS = {
    "a timer": (
        "often = periodic(0.01); noted(k, v) <+ often(_) & seen(k, v) & (v > 1) "
        "& notin(seen(_, v - 1))",
        "noted",
    ),
    "a view": ("done(k, v) <= seen(k, v) & (v % 2 == 0) & notin(seen(_, v - 1))", "done"),
    "an output": ("done(k, v) <= a(_, k, v)", "done"),
}


@pytest.mark.parametrize("name", ONLOOKERS)
def test_an_order_must_be_kept_if_only_a_third_rule_sees_it(name):
    rule, collection = ONLOOKERS[name]
    text = ONE_SENDER.format(
        f"seen(k, v) <+ a(_, k, v); {rule}", "a(x, k, v) <~ put(k, v) & servers(x)"
    )
    options = {"faults": "reorder=0.5", "seeds": 1, "ticks": 300, "pause": SECOND // 200}
    assert not objection(text, **options)
    found = objection(text, spoil=without_coordination(text), **options)
    assert found.startswith(f"overtaken: {collection}")


TRACES = {
    "a history of time stamps": (
        "last = table(k=Key(int), at=float); times = table(k=int, at=float); "
        "last(k, now()) <+- a(_, k, _); times(k, v) <= last(k, v)",
        "times",
    ),
    "a buffer that a timer empties": (
        "often = periodic(0.01); value <= [(0, 0)]; seen(k, v) <+ a(_, k, v); "
        "seen(k, v) <- often(_) & seen(k, v); "
        "value(k, n + v) <+- often(_) & seen(k, v) & value(k, n)",
        "value",
    ),
    "a last stage": (
        "value <= [(0, 0)]; value(k, n + 1) <+- a(_, k, _) & value(k, n) & (n < 2)",
        "value",
    ),
}


@pytest.mark.parametrize("name", TRACES)
def test_a_copy_of_a_timers_row_is_no_further_firing(name):
    server, table = TRACES[name]
    client = "seen(k, v) <+ put(k, v); a(x, 0, 1) <~ beat(_) & seen(_, 1) & servers(x)"
    text = ONE_SENDER.format(server, client)
    options = {"faults": "duplicate=1,reorder=1", "seeds": 1, "ticks": 300}
    assert not objection(text, **options)
    found = objection(text, spoil=without_coordination(text), **options)
    assert found.startswith(f"counted twice: {table}")


FLUSHED = """  server:
    value(k, v) <+- b(_, k, v)
    value(k, v) <+- c(_, k, v)
  gateway:
    b(x, k, v) <~ a(_, k, v) & servers(x)
  client * 2:
    flush = periodic(0.004)
    a(x, k, v) <~ put(k, v) & gateways(x)
    seen(k, v) <+ put(k, v)
    seen(k, v) <- flush(_) & seen(k, v)
    c(x, k, v + 100) <~ flush(_) & seen(k, v) & servers(x)
"""


def test_a_program_with_a_question_fails_only_if_a_run_goes_wrong():
    assert coordinate(Case("", FLUSHED, {}).cluster()).status == 1
    assert not objection(FLUSHED.replace("0.004", "0.1"), seeds=1, faults="none", pause=SECOND // 4)
    assert objection(FLUSHED, seeds=1).startswith("overtaken: value")
    stated = FLUSHED.replace("  gateway:", '    assume("unordered", b, c)\n  gateway:')
    assert not objection(stated, seeds=1)


def test_a_log_must_not_swap_the_rows_of_a_sender(monkeypatch):
    def row(number):
        return number, "ab"[number % 2], str(number)

    assert not objection(backups.cluster, row=row)
    monkeypatch.setattr(ChannelGuarantees, "log_entry_guarantee", lambda *arguments: None)
    assert not objection(backups.cluster, row=row)
    found = objection(backups.cluster, row=row, spoil=planted.no_command_follows_another)
    assert found.startswith("overtaken: store")


def test_stated_and_inferred_copies_must_be_equal(monkeypatch):
    stated = BOARDS.format('assume("copies", value)')
    assert not objection(stated)
    monkeypatch.setattr(
        "bloomish.analysis.coordination.intent.replicated_tables.TableReplication.needs_log", False
    )
    assert objection(stated).startswith("copies differ: value")
    assert objection(BOARDS.format("pass")).startswith("copies differ: value")
    assert not report(BOARDS.format('assume("varies", value)'))["warnings"]


def test_a_wait_is_needless_only_if_the_author_says_so():
    assert objection(BOARDS.format('assume("varies", value)'), "paxos").startswith("needless wait:")
    unstated = report(BOARDS.format("pass"), "paxos")
    assert not unstated["violations"] and '`assume("varies", value)`' in unstated["warnings"][0]
    assert not report(BOARDS.format("pass"))["warnings"]


@pytest.mark.parametrize(
    ("apart", "is_open"), [("a, b", True), ("a", False), ("put, a", False), ("put, a, b", False)]
)
def test_a_wait_for_an_unstated_transaction_is_needless_only_if_a_line_separates_it(apart, is_open):
    def cluster(line):
        return Case("", FIRST_WINS.format(line), {}).cluster()

    made = coordinate(cluster("pass"))
    stated = cluster(f'assume("apart", {apart})')
    spec = TargetSpec("judged", coordinate=True)
    judged = attach_original(stated, made.deployed, [], spec, unwritten=made.plan.unwritten_lines)
    assert [lines for _, lines in needless_waits(judged)] == [""] * (not is_open)
    unexplained = attach_original(stated, made.deployed, [], spec)
    assert [lines for _, lines in needless_waits(unexplained)] == [""]


def test_a_plan_says_that_the_rows_of_a_replica_may_change_places_before_another_log():
    """A timer at one forced log sends `say6`, and the first row of a key wins at another."""
    made = coordinate(trials.cluster_in(generated(1797).text), "paxos")
    assert "Wire.say6" in {one.subject for one in made.plan.ledger if one.assumes("unordered")}
