"""A node has one queue. Reads wait there in memory, and retries for a dead node do not pile up."""

from collections import Counter
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.load_with_coordination import deployment_and_warnings
from bloomish.analysis.proofs import log_steps
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.report.plan_report import render
from bloomish.analysis.verdicts.verdict_assignment import QUEUED
from bloomish.cli.show import as_source_text
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated

ORDINARY = Path(__file__).parents[2] / "ordinary"


def variant(name, *changes):
    """Return the text of an ordinary program, after some changes `old => new`."""
    text = (ORDINARY / f"{name}.py").read_text()
    for change in changes:
        old, new = change.split(" => ")
        assert old in text
        text = text.replace(old, new)
    return text


@pytest.fixture
def written(tmp_path):
    def write(text):
        path = tmp_path / f"{tmp_path.name}.py"
        path.write_text(text)
        return str(path)

    return write


def cluster_of(text):
    return Case("", text.lstrip("\n"), {}).cluster()


def world_of(made, faults="", status=0):
    # The variants have further channels with retries, about which a plan may ask.
    others = tuple(one for one in made.plan.questions if one.kind != "idempotent")
    assert replace(made, plan=replace(made.plan, questions=others)).status == status
    cluster = simulated(made.deployed)
    return World(cluster, planned=parse_schedule(faults, cluster.nodes))


def wait(world, seconds):
    world.run(world.now + round(seconds * SECOND))


def kept_messages(world, node):
    return len(world.nodes[node].disk.get("-outbox", ()))


# ------------------------------------------------------------------ retries and gossip

AT_EACH_FIRING = (
    "check(_) & pending(id, card, amount, at) & (now() - at > 0.8)\n    Wire"
    " => check(_) & pending(id, card, amount, _)\n    Wire",
    "pending(id, card, amount, now()) <+- (\n"
    "        check(_) & pending(id, card, amount, at) & (now() - at > 0.8)\n    ) => pass",
)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [(), AT_EACH_FIRING], ids=["timeout", "each firing"])
def test_retries_do_not_pile_up_and_first_attempts_are_kept(changes, written):
    made = coordinate(written(variant("timers/top_ups", *changes)))
    world = world_of(made, "restart office-0 0.1-30")
    for number in range(3):
        wait(world, 2)
        world.insert("kiosk-0", "pay", [(number, "blue", 5)])
    wait(world, 4)
    early = kept_messages(world, "kiosk-0")
    wait(world, 19)
    assert kept_messages(world, "kiosk-0") == early <= 6
    wait(world, 8)
    assert world.rows("office-0", "credit") == [("blue", 15)]
    assert world.rows("kiosk-0", "pending") == [] and kept_messages(world, "kiosk-0") == 0


@pytest.mark.slow
def test_retries_go_on_while_the_receiver_is_up(written):
    deaf = "Wire.top_up(_, kiosk, id, _, _)\n\n => Wire.top_up(_, kiosk, id, _, _) & (id < 0)\n\n"
    shown = "    credit <= [ =>     heard = output(id=int)\n"
    shown += "    heard(id) <= Wire.top_up(_, _, id, _, _)\n    credit <= ["
    world = world_of(coordinate(written(variant("timers/top_ups", *AT_EACH_FIRING, deaf, shown))))
    world.insert("kiosk-0", "pay", [(1, "blue", 5)])
    wait(world, 5.2)
    assert len(world.outputs("office-0", "heard")) == 11


@pytest.mark.slow
def test_a_relay_keeps_one_copy_of_a_retry():
    faults = "restart archive-0 0.1-20; restart archive-1 0.1-20"
    world = world_of(coordinate(str(ORDINARY / "fifth/buoys.py")), faults)
    wait(world, 1)
    world.insert("buoy-0", "measure", [(1, 3)])
    wait(world, 18)
    assert kept_messages(world, "satellite-0") == 2
    wait(world, 8)
    assert world.rows("archive-0", "kept") == world.rows("archive-1", "kept") == [("buoy-0", 1, 3)]


GATEWAY = (
    "    done = channel =>     order = channel(to=Address, kiosk=Address, id=int, card=str,"
    " amount=int)\n    done = channel",
    """class Kiosk(Wire):
    offices = roster("office") => class Gateway(Wire):
    offices = roster("office")
    Wire.top_up(office, kiosk, id, card, amount) <~ (
        Wire.order(_, kiosk, id, card, amount) & offices(office)
    )


class Kiosk(Wire):
    offices = roster("gateway")""",
    "Wire.top_up(office, here => Wire.order(office, here",
    "office=Office, => office=Office, gateway=Gateway,",
)
QUEUE_AT_GATEWAY = (
    "class Gateway(Wire):\n => class Gateway(Wire):\n    block = input(card=Key(str), yes=bool)\n"
    "    blocked = table(card=Key(str), yes=bool, durable=True)\n    blocked <+- block\n",
    "offices(office)\n    ) => offices(office) & notin(blocked(card, True))\n    )",
)
REPLICAS = (
    "office=Office, => office=Office * 3,",
    "    credit <= [ =>     assume('copies', credit, seen)\n    credit <= [",
)
CLOCK_AND_TIMER = (
    "    credit <= [ =>     sweep = periodic(0.5)\n    used = table(card=Key(str), at=float)\n"
    "    assume('copies', used)\n"
    "    idle = output(card=str)\n    idle(card) <= used(card, at) & (now() - at > 5)\n"
    "    used(card, now()) <+- Wire.top_up(_, _, _, card, _)\n"
    "    credit(card, old % 1000) <+- sweep(_) & credit(card, old)\n    credit <= [",
)


def backlog(world):
    """Count the messages and the commands that the running nodes keep for others."""
    running = [node for node in world.nodes.values() if node.up]
    commands = sum(
        node.evaluator.count(collection.name)
        for node in running
        for collection in node.member.program.collections
        if collection.name.endswith(".outstanding")
    )
    return commands + sum(kept_messages(world, node.name) for node in running)


@pytest.mark.slow
@pytest.mark.sample("relay with a queue", "log")
@pytest.mark.parametrize(
    "changes",
    [
        GATEWAY,
        (*AT_EACH_FIRING, *GATEWAY, *QUEUE_AT_GATEWAY),
        (*AT_EACH_FIRING, *REPLICAS, *CLOCK_AND_TIMER),
        (*AT_EACH_FIRING, *GATEWAY, *REPLICAS),
    ],
    ids=["relay", "relay with a queue", "log", "relay before a log"],
)
def test_the_backlog_of_a_long_outage_is_that_of_a_short_one(changes, written):
    made = coordinate(written(variant("timers/top_ups", *changes)))
    offices = ["office-0", "office-1"] if REPLICAS[0] in changes else ["office-0"]
    world = world_of(made, "; ".join(f"restart {office} 1.3-14" for office in offices))
    wait(world, 1.1)  # the first top-up is answered, but a log does not hear that the answer came
    for number in range(3):
        world.insert("kiosk-0", "pay", [(number, "blue", 5)])
        wait(world, 0.3)
    wait(world, 4)
    short = backlog(world)
    wait(world, 7.5)
    assert 4 <= backlog(world) == short <= 10
    wait(world, 5)
    assert world.rows("office-0", "credit") == [("blue", 15)]
    assert world.rows("kiosk-0", "pending") == []


RELAYED = """
  client:
    seen(k, v) <+ put(k, v)
    a(x, k, v) <~ put(k, v) & relays(x)
    a(x, k, v) <~ beat(_) & seen(k, v) & (k == 9) & relays(x)
  relay:
    assume("idempotent", a, b)
    b(x, k, v) <~ a(_, k, v) & servers(x){test}
  server:
    value(k, v) <+- b(_, k, v)
    done(k, v) <= b(_, k, v)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "test", ["", " & notin(value(k, 0))\n    value(k, v) <+- put(k, v)"], ids=["plain", "queue"]
)
def test_a_relay_passes_on_equal_first_attempts_among_the_retries_that_it_holds(test):
    world = world_of(coordinate(cluster_of(RELAYED.format(test=test))), "restart server-0 0.1-12")
    wait(world, 0.2)
    for row in [(9, 9), (1, 1), (1, 2), (1, 1), (1, 2), (1, 1)]:
        world.insert("client-0", "put", [row])
        wait(world, 1.5)
    assert kept_messages(world, "relay-0") <= 8
    wait(world, 7)
    shown = world.outputs("server-0", "done")
    assert [value for key, value in shown if key == 1] == [1, 2, 1, 2, 1]
    assert shown.count((9, 9)) > 3  # the retries go on


@pytest.mark.slow
@pytest.mark.sample("each copy counts")
@pytest.mark.parametrize(
    "change",
    [
        "card=str, amount=int)\n    done => card=str, amount=int, fifo=True)\n    done",
        " & notin(seen(kiosk, id)) & credit =>  & credit",
    ],
    ids=["declared", "each copy counts"],
)
def test_rows_that_are_no_retries_are_all_kept(change, written):
    made = coordinate(written(variant("timers/top_ups", change)))
    # One declared message may have two rows for one card, so its plan has a question.
    world = world_of(made, "restart office-0 0.1-30", status=int("fifo" in change))
    wait(world, 0.6)
    world.insert("kiosk-0", "pay", [(1, "blue", 5)])
    wait(world, 10)
    assert kept_messages(world, "kiosk-0") == 11


@pytest.mark.slow
def test_a_row_that_its_receiver_adds_up_each_time_is_never_held_back(written):
    salary = "notin(seen(kiosk, id)) & credit => credit"
    made = coordinate(written(variant("timers/top_ups", *AT_EACH_FIRING, salary)))
    world = world_of(made, "restart office-0 0.1-30")
    wait(world, 0.6)
    world.insert("kiosk-0", "pay", [(1, "blue", 5)])
    wait(world, 5)
    assert kept_messages(world, "kiosk-0") == 11


@pytest.mark.slow
def test_gossip_is_not_kept_for_a_dead_peer():
    world = world_of(coordinate(str(ORDINARY / "timers/drones.py")), "crash drone-2 0.1")
    world.insert("drone-0", "measure", [(80,)])
    wait(world, 5)
    assert [row[2] for row in world.rows("drone-1", "swarm")] == [80]
    assert kept_messages(world, "drone-0") == kept_messages(world, "drone-1") == 0


GOSSIP = """
  sender:
    value(0, {new}) <+- beat(n) & value(0, v)
    a(x, k, v) <~ beat(_) & value(k, v) & peers(x)
  peer:
    {rule}
"""
GREATER = "other(k, v) <+- a(_, k, v) & other(k, n) & (v > n)"


@pytest.mark.parametrize(
    ("new", "rule", "may_be_lost"),
    [
        ("n", GREATER, True),
        ("v + 1", GREATER, True),
        ("v + 1", "other(k, v) <+- a(_, k, v) & other(k, n) & (n <= v)", True),
        ("v + 1", "other(k, 1) <+- a(_, k, _)", True),
        ("0", GREATER, False),
        ("v - 1", GREATER, False),
        ("v + 1", "other(k, v) <+- a(_, k, v)", False),
        ("v + 1", "other(k, v) <+- a(_, k, v) & other(k, n) & (v < n)", False),
        ("v + 1", "other(k, n + v) <+- a(_, k, v) & other(k, n) & (v > n)", False),
        ("v + 1", "seen(k, v) <= a(_, k, v)", False),
        ("v + 1", "other(v, k) <+ a(_, k, v) & notin(other(v, _))", False),
        ("v + 1", "done(k, v) <= a(_, k, v)", False),
    ],
)
def test_an_overwritten_row_may_be_lost_only_if_the_next_makes_up_for_it(new, rule, may_be_lost):
    deployed = as_deployment(cluster_of(GOSSIP.format(new=new, rule=rule)))
    visits = MessagePaths(AnalysisGraph(deployed.deployment)).visits
    assert {visit.is_repeated for visit in visits if visit.role == "peer"} == {may_be_lost}


# ------------------------------------------------------------------ reads

STORE = """
  server:
    value(k, v) <+- put(k, v)
    value(k, v) <+- a(_, k, v)
    done(n, v) <= ask(k, n) & value(k, v)
    answer(x, n, v) <~ b(_, k, n) & value(k, v) & clients(x)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, n) <~ ask(k, n) & servers(x)
    done(n, v) <= answer(_, n, v)
"""


@cache
def store():
    return coordinate(cluster_of(STORE))


@pytest.fixture
def writes(monkeypatch):
    """Count the writes to each table, on all disks."""
    counted = Counter()
    write = SimulatedDisk.write

    def counting(disk, changes):
        counted.update(name for change in changes for name in change)
        write(disk, changes)

    monkeypatch.setattr(SimulatedDisk, "write", counting)
    return counted


@pytest.mark.slow
def test_a_read_of_an_input_writes_nothing(writes):
    world = world_of(store())
    world.insert("server-0", "put", [(1, 7)])
    wait(world, 1)
    assert writes["turn_a.queue"] == 2
    writes.clear()
    for number in range(0, 20, 2):
        world.insert("server-0", "ask", [(1, number), (1, number + 1)])
        wait(world, 0.1)
    assert sorted(world.outputs("server-0", "done")) == [(number, 7) for number in range(20)]
    assert not writes


def test_a_read_from_another_node_keeps_its_place_and_writes_nothing(writes):
    world = world_of(store(), "restart server-0 0.1-2")
    wait(world, 0.2)
    for number in range(10):  # these rows wait at the client, and then arrive back to back
        world.insert("client-0", "put", [(1, number)])
        wait(world, 0.05)
        world.insert("client-0", "ask", [(1, number)])
        wait(world, 0.05)
    wait(world, 6)
    assert sorted(world.outputs("client-0", "done")) == [(number, number) for number in range(10)]
    writes.clear()
    world.insert("client-0", "ask", [(1, 10)])
    wait(world, 1)
    assert (10, 9) in world.outputs("client-0", "done")
    assert not writes


GATEWAY_STORE = """
  wire:
    look = channel(to=Address, k=int, v=int)
  server:
    value(k, v) <+- a(_, k, v)
    answer(x, n, v) <~ b(_, k, n) & value(k, v) & clients(x)
  relay:
    a(x, k, v) <~ c(_, k, v) & servers(x)
    b(x, k, n) <~ look(_, k, n) & servers(x)
  client:
    c(x, k, v) <~ put(k, v) & relays(x)
    look(x, k, n) <~ ask(k, n) & relays(x)
    done(n, v) <= answer(_, n, v)
"""


@pytest.mark.slow
def test_a_read_through_a_relay_writes_nothing(writes):
    world = world_of(coordinate(cluster_of(GATEWAY_STORE)))
    world.insert("client-0", "put", [(1, 7)])
    wait(world, 1)
    writes.clear()
    world.insert("client-0", "ask", [(1, 0)])
    wait(world, 1)
    assert world.outputs("client-0", "done") == [(0, 7)] and not writes


def test_a_printed_plan_says_which_channels_are_for_reads(written):
    printed = written(as_source_text(store().deployed.deployment))
    for deployed in (store().deployed, load(printed).cluster):
        for role in deployed.deployment.roles:
            assert [one.name for one in role.program.collections if one.for_reads] == [
                "b",
                "answer",
            ]


@pytest.mark.slow
def test_a_read_whose_answer_is_kept_waits_on_the_disk(writes):
    keeping = STORE.replace("done(n, v) <= answer", "seen(n, v) <= answer")
    world = world_of(coordinate(cluster_of(keeping)))
    world.insert("server-0", "put", [(1, 7)])
    wait(world, 1)
    writes.clear()
    world.insert("client-0", "ask", [(1, 0)])
    wait(world, 1)
    assert world.rows("client-0", "seen") == [(0, 7)] and writes["turn_a.queue"] == 2


# ------------------------------------------------------------------ one queue, and its label


@pytest.mark.slow
def test_a_request_and_its_reply_share_one_queue_and_get_the_label():
    made = coordinate(str(ORDINARY / "timers/hat_shop.py"))
    (queue,) = (one for one in made.plan.insertions if one.has_queue and one.role == "till")
    assert sorted(queue.entries) == ["Wire.taken", "till.buy"] and made.status == 0
    assert {verdict.advice for verdict in made.written_verdicts} == {QUEUED}
    assert QUEUED in " ".join(render(made).split())


@pytest.mark.slow
def test_a_refused_rule_gets_no_label_so_no_hat_is_sold_twice(written):
    by_ticks = "stock(hat, left) & (left > 0) => stock(hat, left) & (left > tick_number() % 1)"
    made = coordinate(
        written(variant("timers/hat_shop", by_ticks, "Address, C => tick_number, Address, C"))
    )
    (stock,) = (verdict for verdict in made.after.verdicts if verdict.collection == "room.stock")
    assert made.status == 1 and not made.runs and stock.advice != QUEUED
    assert "refused" in render(made) and "and alone" not in render(made)


@pytest.mark.slow
def test_a_missing_proof_is_no_refusal_and_the_queue_stays(monkeypatch, written):
    monkeypatch.setattr(log_steps, "_gains_by_arrivals", lambda role, rule: False)
    made = coordinate(written(variant("timers/departures")))
    assert made.status == 1 and made.runs
    assert "not proved" in render(made) and "refused" not in render(made)
    assert [gap.collection for gap in made.not_proved] == ["board.heard", "board.shown"]
    assert [one.role for one in made.plan.insertions if one.has_queue] == ["station"]
    _, warnings = deployment_and_warnings(made, TargetSpec("departures"))
    assert any("not proved: board.heard, board.shown" in warning for warning in warnings)


JOIN = """
  server:
    value(k, v) <+- a(_, k, v)
    seen(k, v) <= b(_, k, v)
    {rules}
  client:
    noted(k, v) <= c(_, k, v)
"""


@pytest.mark.parametrize(
    ("rules", "gains"),
    [
        ("c(x, k, v) <~ seen(k, _) & value(k, v) & clients(x)", True),
        ("c(x, k, v) <~ seen(k, v) & notin(value(k, _)) & clients(x)", True),
        ("view <= seen; c(x, k, v) <~ view(k, _) & value(k, v) & clients(x)", True),
        ("c(x, k, v) <~ notin(seen(k, _)) & value(k, v) & clients(x)", False),
        ("c(x, k, count(n)) <~ seen(k, n) & value(k, _) & clients(x)", False),
        (
            "view(k, v) <= value(k, v) & notin(seen(k, _)); c(x, k, v) <~ view(k, v) & clients(x)",
            False,
        ),
        ("view(k, max_(v)) <= seen(k, v); c(x, k, v) <~ view(k, v) & clients(x)", False),
    ],
)
def test_a_standing_rule_sends_the_same_at_every_pace_only_if_it_joins(rules, gains):
    system = AnalysisGraph(as_deployment(cluster_of(JOIN.format(rules=rules))).deployment)
    sent = Prover(system, system.sizes).place("server", "c~")
    assert log_steps._gains_by_arrivals(sent.role, *sent.rules) == gains
