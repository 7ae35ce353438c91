"""The virtual network, the timers and the trace of a simulated run."""

from collections import Counter
from pathlib import Path

import pytest

from bloomish import Program, invariant, periodic, table, variables
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    MessageFault,
    ScheduledFault,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.virtual_network import (
    DELAYED,
    FASTEST,
    LOOPBACK,
    REORDERED,
    SLOWEST,
    VirtualNetwork,
)
from bloomish.runtime.simulation.world.workload import external_collections
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace.trace import EventRecord, RunRecord, TickRecord
from bloomish.targets.program_loading import load

number = variables("number")

TWO_ROWS = pack([MessageKind.ROWS, "a", {"x": [[1], [2]]}])
COUNT = 10_000


def arrivals(
    rates: FaultRates, planned: tuple[ScheduledFault, ...] = ()
) -> tuple[list[MessageFault], list[list[int]]]:
    """Send many messages.  Return their faults, and when each of them arrives."""
    network = VirtualNetwork(1, rates, planned)
    sent = [network.send(0, "a", "b", TWO_ROWS) for _number in range(COUNT)]
    return network.happened, [[time for time, _ in times] for _, times in sent]


@pytest.mark.slow
def test_faults_are_as_frequent_as_asked_and_messages_as_slow_as_usual() -> None:
    rates = FaultRates(loss=0.1, duplicate=0.05, delay=0.15, reorder=0.2, split=0.3)
    happened, _ = arrivals(rates)
    kinds = Counter(
        "reorder" if one.kind == "delay" and one.extra <= REORDERED else one.kind
        for one in happened
    )
    for kind, rate in {"drop": 0.1, "duplicate": 0.05, "delay": 0.1485, "reorder": 0.2015,
                       "split": 0.3}.items():  # fmt: skip
        assert abs(kinds[kind] / COUNT - rate) < 0.02
    extra = [one.extra for one in happened if one.kind in ("delay", "duplicate")]
    assert 0 < min(extra) and 0.95 * DELAYED < max(extra) <= DELAYED
    times = [time for (time,) in arrivals(FaultRates())[1]]
    assert FASTEST <= min(times) < 1.05 * FASTEST
    assert 0.95 * SLOWEST < max(times) <= SLOWEST


def test_a_healed_network_loses_nothing() -> None:
    network = VirtualNetwork(1, FaultRates(loss=1))
    assert network.send(0, "a", "b", TWO_ROWS)[1] == []
    network.healed = True
    assert len(network.send(0, "a", "b", TWO_ROWS)[1]) == 1


@pytest.mark.slow
def test_without_one_fault_all_other_messages_arrive_as_before() -> None:
    rates = FaultRates(loss=0.1, duplicate=0.1, delay=0.1, reorder=0.1, split=0.1)
    happened, times = arrivals(rates)
    assert arrivals(FaultRates(), tuple(happened))[1] == times
    for left_out in happened[:5]:
        others = tuple(one for one in happened if one is not left_out)
        again = zip(arrivals(rates, others)[1], times, strict=True)
        changed = [number for number, (one, other) in enumerate(again, start=1) if one != other]
        assert changed == [left_out.number]


def test_a_split_message_arrives_row_by_row() -> None:
    network = VirtualNetwork(1, FaultRates(split=1.0))
    _, ((first, one), (second, other)) = network.send(0, "a", "b", TWO_ROWS)
    assert (one.rows, other.rows) == ({"x": ((1,),)}, {"x": ((2,),)})
    assert second - first > SLOWEST
    single = pack([MessageKind.ROWS, "a", {"x": [[1]]}])
    assert len(network.send(0, "a", "b", single)[1]) == len(network.happened) == 1
    message, arrivals = network.send(7, "a", "a", TWO_ROWS)
    assert arrivals == [(7 + LOOPBACK, message)]


def test_a_late_message_arrives_in_one_piece() -> None:
    network = VirtualNetwork(1, FaultRates(delay=1.0))
    message, ((_, arrived),) = network.send(0, "a", "b", TWO_ROWS)
    assert arrived == message


def world(program: str, faults: str = "") -> tuple[World, TraceRecorder]:
    cluster = cluster_of_target(load(program))
    recorder = TraceRecorder()
    return World(
        cluster, planned=parse_schedule(faults, cluster.nodes), recorder=recorder
    ), recorder


PATIENT = f"{Path(__file__).parents[1]}/planted.py:patient"


def test_the_trace_tells_every_fault_and_every_loss() -> None:
    made, recorder = world(
        PATIENT,
        "partition client-0|server-0 0.1-0.3; pause client-0 0.4-0.5; restart client-0 0.6-0.7;"
        "losedisk client-0 0.8-0.9; jump client-0 1 -5; crash server-0 1.1;"
        "oneway server-0>client-0 1.2-9; pause client-0 1.3-9",
    )
    made.run(SECOND // 5)
    made.insert("client-0", "want", [(7,)])
    made.run(2 * SECOND)
    made.heal()
    made.run(3 * SECOND)
    events = [one for one in recorder.records if isinstance(one, EventRecord)]
    assert [(one.what, one.node, one.time, one.text) for one in events if one.what != "lost"] == [
        ("partition", "client-0", 0.1, "client-0|server-0"),
        ("heal", "client-0", 0.3, "client-0|server-0"),
        ("paused", "client-0", 0.4, ""),
        ("resumed", "client-0", 0.5, ""),
        ("crashed", "client-0", 0.6, ""),
        ("restarted", "client-0", 0.7, ""),
        ("crashed", "client-0", 0.8, ""),
        ("restarted", "client-0", 0.9, "with an empty disk"),
        ("jump", "client-0", 1.0, "-5 s"),
        ("crashed", "server-0", 1.1, "for good"),
        ("partition", "server-0", 1.2, "server-0>client-0"),
        ("paused", "client-0", 1.3, ""),
        ("heal", "server-0", 2.0, "server-0>client-0"),
        ("resumed", "client-0", 2.0, ""),
    ]
    ticks = [one for one in recorder.records if isinstance(one, TickRecord)]
    sent = [one.id for tick in ticks for one in tick.sends]
    received = [one.id for tick in ticks for one in tick.receives]
    lost = [name for one in events for name in one.ids]
    assert len(sent) == made.messages and len(lost) == made.lost > 0
    assert sorted(sent) == sorted(received + lost)
    (told,) = (tick for tick in ticks if tick.inserts)
    assert (told.node, told.tick, told.inserts) == ("client-0", 2, {"want": [(7,)]})
    assert told.added["open"] == [(7,)]
    assert not any("open" in tick.added for tick in ticks if told.time < tick.time < 0.6)
    for name in lost:  # a reader of the trace must know a message before it hears of its loss
        about = [one for one in recorder.records if f"'{name}'" in repr(one)]
        assert [type(one) for one in about] == [TickRecord, EventRecord]


def test_a_message_is_repeated_less_and_less_often() -> None:
    made, recorder = world(PATIENT, "crash server-0 0.00001")
    made.insert("client-0", "want", [(7,)])
    made.run(10 * SECOND)
    made.insert("client-0", "want", [(8,)])
    made.run(12 * SECOND)
    repeated = [
        one.time
        for one in recorder.records
        if isinstance(one, TickRecord) and any(send.resend for send in one.sends)
    ]
    new = [one.rows["Wire.ask"] for tick in recorder.records if isinstance(tick, TickRecord)
           for one in tick.sends if not one.resend]  # fmt: skip
    assert new == [(("server-0", "client-0", 7),), (("server-0", "client-0", 8),)]
    assert repeated == [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 5.2, 7.2, 9.2, 11.2, 11.3, 11.5, 11.9]


class Clock(Program):
    """Notes each stroke."""

    stroke = periodic(0.1)
    heard = table(number=int)
    made = table(number=int, durable=True)
    late = invariant(number=int)

    made <= [(7,)]
    late(number) <= stroke(number) & (number > 5)
    heard(number) <= stroke(number)


def test_timers_start_again_with_their_node_and_wait_while_it_is_paused() -> None:
    made, recorder = world(
        f"{__file__}:Clock", "pause clock-0 0.25-0.45; losedisk clock-0 0.75-0.8"
    )
    made.run(SECOND + SECOND // 20)
    strokes = [
        (round(100 * one.time), [number for (number,) in one.inserts["stroke"]])
        for one in recorder.records
        if isinstance(one, TickRecord) and one.inserts
    ]
    before, after = [(10, [1]), (20, [2])], [(45, [3]), (50, [4]), (60, [5]), (70, [6])]
    assert strokes == [*before, *after, (90, [1]), (100, [2])]
    told = [(one.what, one.node) for one in recorder.records if isinstance(one, EventRecord)]
    assert told[-3:] == [(what, "clock-0") for what in ("violated", "crashed", "restarted")]
    assert made.rows("clock-0", "made") == [(7,)]  # a new disk gets the facts of the program


@pytest.mark.slow
def test_a_crash_takes_what_a_replica_can_get_again_and_no_later_commit_brings_it_back() -> None:
    """A replica commits its votes, and its state only together with a later vote."""
    faults = "partition replica-2|replica-0,replica-1 0.7-5; losedisk replica-2 0.7-0.8"
    made, _ = world("bloomish.programs.multipaxos", faults)
    made.run(SECOND // 2)
    made.insert("client-0", "invoke", [(0, 1, "put", "k", "v", "")])
    made.run(SECOND * 7 // 10 - 1)
    replica = made.nodes["replica-2"]
    assert made.rows("replica-2", "store") == [("k", "v")] and not replica.disk.get("store")
    made.run(2 * SECOND)
    assert replica.disk["disk"] and not replica.disk.get("store")


@pytest.mark.slow
def test_replicas_of_a_log_notice_an_empty_disk_and_change_their_version_together() -> None:
    made, recorder = world("bloomish.programs.multipaxos", "losedisk replica-2 1-1.1")
    assert {c.name for _, c in external_collections(made.cluster)} == {"invoke"}
    made.run(2 * SECOND)
    assert [made.rows(f"replica-{number}", "disk") for number in range(3)] == [
        [("",)], [("",)], [("disk of 1100000",)]
    ]  # fmt: skip
    made.insert("replica-0", "add", [("replica-2", "disk of 1100000")])
    for number in range(3):
        made.insert(f"replica-{number}", "offers", [("new",)])
    made.run(5 * SECOND)
    restarts = [(one.node, one.text) for one in recorder.records
                if isinstance(one, EventRecord) and one.what == "restarted"]  # fmt: skip
    begun = recorder.records[0]
    assert isinstance(begun, RunRecord) and begun.nodes == made.cluster.nodes
    assert begun.target == made.cluster.target
    assert restarts[0] == ("replica-2", "with an empty disk")
    assert sorted(restarts[1:]) == [(f"replica-{n}", "with version new") for n in range(3)]
    for number in range(3):
        node = f"replica-{number}"
        assert made.rows(node, "running") == [(0, "new")] and not made.rows(node, "demanded")
        assert made.rows(node, "newest") == [(0, "new")]


@pytest.mark.parametrize(
    ("fault", "cut"), [("partition a|b 0-1", {"ab", "ba"}), ("oneway a>b 0-1", {"ab"})]
)
def test_a_partition_cuts_only_the_links_between_its_groups(fault: str, cut: set[str]) -> None:
    network = VirtualNetwork(1, FaultRates(), parse_schedule(f"{fault};\n", "abc"))
    links = {sender + receiver for sender in "abc" for receiver in "abc"}
    assert {link for link in links if not network.is_link_up(link[0], link[1], 0)} == cut
