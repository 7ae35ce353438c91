"""Ordering: all replicas deliver the same sequence, and every command once."""

from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import check
from bloomish.programs.log.ordering import BLOCK, WINDOW
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import FAULTS, WORLDS, Campaign, world
from tests.programs.ordering_loads import words, words_and_usurpers
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.ordering import REPLICATED, SEQUENCED

MODULE = "bloomish.programs.log.ordering"
REPLICAS = ("replica-0", "replica-1", "replica-2")
# One node numbers all commands. If it never comes back, nothing more is delivered.
COMES_BACK = replace(FAULTS, crash=0)
RATES = replace(FAULTS, restart=14, loss=0.2)


def campaign(cluster: str, path: Path | None = None, bug: Bug | None = None) -> Campaign:
    name = f"ordering:{cluster}"
    simulated = world(name) if bug is None or path is None else planted(bug, name, path)
    if cluster == "sequenced":
        return Campaign(simulated, words, COMES_BACK)
    return Campaign(simulated, words_and_usurpers, RATES, ticks=5_000)


def started(cluster: str, faults: str = "") -> World:
    """Return whether a leader really leads."""
    simulated = world(f"ordered:{cluster}")
    run = World(simulated, 1, planned=parse_schedule(faults, simulated.nodes))
    run.run(SECOND // 5)
    return run


def say(run: World, *words: str) -> None:
    say_at(run, "speaker-0", *words)


def say_at(run: World, node: str, *words: str) -> None:
    run.insert(node, "say", [(word,) for word in words])


def registers(run: World) -> list[str]:
    """Return the registers of all replicas that are up."""
    return [
        str(run.rows(node, "register")[0][0])
        for node in run.cluster.nodes
        if node.startswith("replica") and run.nodes[node].up
    ]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    "name",
    ["Outbox", "Sequenced", "SequencedPeer", "DetectingOutbox", "Replicated", "ReplicatedPeer"],
)
def test_the_verdicts(name: str) -> None:
    found = {one.collection: one.word for one in check(f"{MODULE}:{name}").verdicts}
    assert found.pop("kept", "local") == "local"
    assert {*found.values()} <= {"protocol", "ordered", "monotone"}


@pytest.mark.slow
def test_what_is_made_of_delivered_commands_is_ordered() -> None:
    for cluster in ("three", "replicated"):
        verdicts = check(f"{WORLDS / 'ordered.py'}:{cluster}").verdicts
        words = {one.collection: one.word for one in verdicts}
        assert words["replica.register"] == words["replica.heard"] == "ordered"


# ------------------------------------------------------------------ one order


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("cluster", ["alone", "three", "replicated"])
def test_commands_are_delivered_once_in_one_order(cluster: str) -> None:
    run = started(cluster)
    say(run, "a", "b")
    say(run, "c")
    run.run(SECOND)
    assert set(registers(run)) == {"abc"}
    assert run.outputs("replica-0", "heard") == [("a",), ("b",), ("c",)]


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["three", "replicated"])
def test_the_commands_of_a_new_disk_are_no_repetitions(cluster: str) -> None:
    run = started(cluster, "losedisk speaker-0 0.5-0.6")
    say(run, "a", "b")
    run.run(SECOND)
    say(run, "c")
    run.run(2 * SECOND)
    assert registers(run) == ["abc"] * 3
    assert run.rows("speaker-0", "order.outstanding") == []


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("cluster", ["alone", "three", "replicated"])
def test_equal_commands_of_two_ticks_are_two(cluster: str) -> None:
    """Each delivery is an event, even if two equal ones follow each other directly."""
    replicas = "replica-0" if cluster == "alone" else ",".join(REPLICAS)
    run = started(cluster, f"partition speaker-0|{replicas} 0.2-0.5")
    for number in (1, 2, 3):
        run.at(run.now + number * SECOND // 50, say, run, "a")
    run.run(SECOND // 2)
    assert set(registers(run)) == {""}
    run.run(2 * SECOND)
    assert set(registers(run)) == {"aaa"}
    assert run.outputs("replica-0", "heard") == [("a",)] * 3


def test_what_is_kept_is_delivered_once_while_it_is_wanted() -> None:
    """This also holds if the node was down in between."""
    run = started("wishers", "restart wisher-0 0.5-1")
    say_at(run, "wisher-0", "a")
    run.run(2 * SECOND)
    assert registers(run) == ["a"] * 2
    assert run.rows("wisher-0", "order.outstanding") == []  # so it is not sent any more
    run.insert("wisher-0", "unsay", [("a",)])
    run.run(3 * SECOND)
    assert registers(run) == ["a"] * 2 and run.rows("wisher-0", "order.kept") == []
    say_at(run, "wisher-0", "a")
    run.run(4 * SECOND)
    assert registers(run) == ["aa"] * 2


def test_what_is_wanted_is_delivered_though_the_node_fell_before_it_could_say_so() -> None:
    run = started("wishers", "partition wisher-0|replica-0,replica-1 0.2-1; restart wisher-0 0.5-1")
    run.at(SECOND // 4, say_at, run, "wisher-0", "a")
    run.run(SECOND)
    assert registers(run) == [""] * 2
    run.run(3 * SECOND)
    assert registers(run) == ["a"] * 2


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["alone", "replicated"])
def test_a_command_may_come_in_the_first_tick(cluster: str) -> None:
    run = World(world(f"ordered:{cluster}"))
    say(run, "a")
    run.run(3 * SECOND)
    assert set(registers(run)) == {"a"}


def test_only_the_first_replica_numbers_commands() -> None:
    run = started("three")
    run.insert("replica-1", "order.submission", [("replica-1", "speaker-0", 0, 0, ("append", "a"))])
    run.run(SECOND)
    assert registers(run) == [""] * 3


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["resting", "replicated_resting"])
def test_commands_wait_for_a_busy_replica(cluster: str) -> None:
    run = started(cluster)
    say(run, "a")
    run.run(run.now + SECOND)
    assert registers(run) == [""]
    run.insert("replica-0", "wake", [(True,)])
    run.run(run.now + SECOND)
    assert registers(run) == ["a"]


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["three", "replicated"])
def test_a_late_repetition_is_not_delivered_even_after_a_crash(cluster: str) -> None:
    """The replicas remember only the lowest number that may still come."""
    run = started(cluster, "; ".join(f"restart {node} 1-1.1" for node in REPLICAS))
    for number in range(20):
        run.at(run.now + number * SECOND // 100, say, run, "a")
    late = [("replica-0", "speaker-0", number, 0, ("append", "late")) for number in (0, 7)]
    for time in (SECOND - 1, 3 * SECOND):
        run.run(time)
        run.insert("replica-0", "order.submission", late)
    run.run(4 * SECOND)
    assert registers(run) == ["a" * 20] * 3
    applied = "order.applied" if cluster == "three" else "order.log.applied"
    assert run.rows("replica-0", applied) == [(21,)]  # they take no room in the log


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["three", "replicated"])
def test_a_sender_hears_again_that_its_command_was_accepted(cluster: str) -> None:
    run = started(cluster, f"oneway {','.join(REPLICAS)}>speaker-0 0.2-0.5")
    say(run, "a")
    run.run(SECOND // 2)
    assert registers(run) == ["a"] * 3 and run.rows("speaker-0", "order.outstanding") != []
    run.run(2 * SECOND)
    assert registers(run) == ["a"] * 3 and run.rows("speaker-0", "order.outstanding") == []


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["three", "replicated"])
def test_a_command_that_was_overtaken_is_delivered(cluster: str) -> None:
    """The other command has already told that all below 8 is settled."""
    run = started(cluster)
    for number in (9, 8):
        submission = ("replica-0", "speaker-0", number, 8, ("append", f"{number} "))
        run.insert("replica-0", "order.submission", [submission])
        run.run(run.now + SECOND // 10)
    assert registers(run) == ["9 8 "] * 3


@pytest.mark.slow
def test_a_command_that_is_in_the_log_twice_is_delivered_once() -> None:
    """Below 9, all numbers are settled or seen. So they are not remembered one by one."""
    run = started("replicated")
    numbers = [(0, 0), (9, 8), (8, 8), (0, 0), (8, 8)]
    commands = [("s", number, low, ("append", f"{number} ")) for number, low in numbers]
    batch = (len(commands), tuple((turn, (one,)) for turn, one in enumerate(commands)))
    run.insert("replica-2", "order.log.entry", [("replica-2", 1, batch)])
    run.run(run.now + SECOND // 10)
    assert run.rows("replica-2", "register") == [("0 9 8 ",)]
    assert run.rows("replica-2", "order.seen") == [("s", 9)]


@pytest.mark.slow
def test_a_repetition_takes_no_room_in_the_log() -> None:
    """The leader hears no votes, and then it has a command that others have delivered."""
    run = started("replicated", "oneway replica-1,replica-2>replica-0 0.2-0.8")
    say(run, "a")
    run.run(2 * SECOND)
    assert registers(run) == ["a"] * 3
    submission = ("replica-0", "speaker-0", 0, 0, ("append", "a"))
    run.insert("replica-0", "order.submission", [submission])
    run.run(3 * SECOND)
    assert run.rows("replica-0", "order.log.applied") == [(2,)]


@pytest.mark.slow
def test_who_does_not_lead_passes_commands_on() -> None:
    run = started("replicated", "partition speaker-0|replica-0 0.2-9")
    run.run(2 * SECOND)
    say(run, "a")
    run.run(3 * SECOND)
    assert registers(run) == ["a"] * 3


def test_replicas_may_submit_too() -> None:
    run = started("peers")
    say_at(run, "replica-0", "a")
    say_at(run, "replica-1", "b")
    run.run(SECOND)
    assert registers(run) in (["ab"] * 2, ["ba"] * 2)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("cluster", ["race_alone", "race", "replicated_race"])
def test_a_command_that_cannot_be_carried_out_is_passed_over_everywhere(cluster: str) -> None:
    """No node stops, and the command does not come again."""
    run = started(cluster)
    for number, claim in enumerate([("x", "a"), ("x", "b"), ("y", "b"), ("x", "c"), ("z", "c")]):
        run.at(run.now + number * SECOND // 50, run.insert, "claimer-0", "claim", [claim])
    run.run(2 * SECOND)
    for node in run.cluster.nodes:
        if node.startswith("replica"):
            assert run.rows(node, "owners") == [("x", "a"), ("y", "b"), ("z", "c")]
            assert run.nodes[node].rejected_rows.total == 0
    assert run.rows("claimer-0", "order.outstanding") == [] and run.violations == []


@pytest.mark.slow
def test_commands_that_fail_together_are_passed_over_one_by_one() -> None:
    for cluster in ("race", "replicated_race"):
        run = started(cluster, "partition claimer-0|replica-0,replica-1 0.2-0.4")
        for number in range(10):
            claims = [(name, str(number)) for name in "xyz"]
            run.at(run.now + number * SECOND // 100, run.insert, "claimer-0", "claim", claims)
        run.run(3 * SECOND)
        owners = [run.rows(node, "owners") for node in run.cluster.nodes if node[:7] == "replica"]
        assert [len(rows) for rows in owners] == [3] * len(owners)
        assert all(rows == owners[0] for rows in owners)


# ------------------------------------------------------------------ prices


@pytest.mark.slow
@pytest.mark.parametrize(("cluster", "per_command"), [("alone", 2), ("three", 6)])
def test_messages_per_command_with_a_sequencer(cluster: str, per_command: int) -> None:
    """Submission and acceptance, and an entry and a receipt for every other replica: 2n."""
    run = started(cluster)
    before = run.messages
    for number in range(50):
        run.at(run.now + number * SECOND // 20, say, run, "a")
    run.run(5 * SECOND)
    assert run.messages - before == 50 * per_command


@pytest.mark.slow
def test_messages_of_a_batch_with_consensus() -> None:
    """Each slot costs accept, vote and decision for every other replica.

    What a tick sends to one node is one message. So 50 submissions are one message. Their
    acceptances come one per tick, so they are 50.
    """
    quiet = started("replicated")
    quiet.run(SECOND // 4)
    run = started("replicated")
    say(run, *(f"{number} " for number in range(50)))
    run.run(SECOND // 4)
    assert len(registers(run)[0].split()) == 50
    assert run.messages - quiet.messages == 1 + 3 * 2 + 50


@pytest.mark.slow
def test_who_led_only_in_its_own_eyes_sends_its_commands_to_the_leader() -> None:
    faults = "partition replica-1|replica-0,replica-2 0-2"
    simulated = world("ordering:replicated")
    run = World(simulated, planned=parse_schedule(faults, REPLICAS))
    run.run(SECOND * 19 // 10)
    run.insert("replica-1", "say", [("w1",)])
    run.run(2 * SECOND)
    assert run.rows("replica-1", "order.log.detector.leader") == [("replica-1",)]
    assert run.rows("replica-1", "order.outstanding") != []
    run.run(5 * SECOND)
    assert [run.rows(node, "register") for node in REPLICAS] == [[("r", "w1 ")]] * 3


@pytest.mark.slow
def test_a_leader_takes_its_own_commands_without_a_message() -> None:
    simulated = world("ordering:replicated")
    run, quiet = World(simulated), World(simulated)
    run.run(SECOND // 5)
    run.insert("replica-0", "say", [("w1",)])
    run.run(SECOND // 4)
    quiet.run(SECOND // 4)
    told = 1  # to the auditor
    assert run.messages - quiet.messages == 3 * 2 + told


@pytest.mark.slow
def test_nothing_is_remembered_for_ever() -> None:
    for cluster in ("three", "replicated"):
        run = started(cluster)
        for number in range(300):
            run.at(run.now + number * SECOND // 200, say, run, "a")
        run.run(3 * SECOND)
        if cluster == "three":  # a late repetition
            run.insert("replica-1", "order.filled", [("replica-1", 1, ())])
        run.run(4 * SECOND)
        assert set(registers(run)) == {"a" * 300}
        kept = {"seen": 5, "lows": 1, "log": 64, "unstored": 0, "waiting": 0, "proposed": 0}
        kept |= {"log.log": 0}
        for node in REPLICAS:
            for one in run.cluster.member(node).program.collections:
                most = kept.get(one.name.removeprefix("order."))
                if most is not None:
                    rows = run.rows(node, one.name)
                    assert len(rows) <= most, f"{node} keeps {one.name}: {rows}"
        assert run.rows("speaker-0", "order.outstanding") == []
        assert run.rows("speaker-0", "order.reserved") == [(1 + BLOCK,)]  # written to disk once


@pytest.mark.slow
def test_what_is_under_way_at_once_is_bounded() -> None:
    """So commands that gather without a leader do not come in one large frame."""
    run = started("replicated", f"partition speaker-0|{','.join(REPLICAS)} 0.2-0.4")
    run.at(SECOND // 4, say, run, *(f"{number} " for number in range(2_500)))
    waited = set()
    for time in range(40, 120):
        run.run(time * SECOND // 100)
        waited.add(len(run.rows("replica-0", "order.waiting")))
    assert WINDOW < max(waited) <= 2 * WINDOW
    run.run(4 * SECOND)
    assert sorted(registers(run)[0].split(), key=int) == [str(number) for number in range(2_500)]
    assert len(set(registers(run))) == 1


@pytest.mark.slow
def test_commands_that_do_not_fit_into_a_batch_come_in_the_next() -> None:
    run = started("alone", "pause replica-0 0.2-0.35")
    for number in (0, 1):
        say_at(run, f"speaker-{number}", f"{number}" * 600_000)
    run.run(2 * SECOND)
    assert [registers(run)[0].count(word) for word in "01"] == [600_000] * 2


# ------------------------------------------------------------------ crashes


def test_nothing_goes_on_without_the_sequencer_and_all_goes_on_with_it() -> None:
    run = started("three", "restart replica-0 0.3-2")
    run.run(SECOND // 2)
    say(run, "a")
    run.run(2 * SECOND)
    assert run.rows("replica-1", "register") == [("",)]
    run.run(5 * SECOND)
    assert registers(run) == ["a"] * 3


@pytest.mark.slow
def test_another_replica_leads_when_the_leader_has_fallen() -> None:
    run = started("replicated", "crash replica-0 0.5")
    text = ""
    for number in range(30):
        run.at(run.now + number * SECOND // 20, say, run, f"{number} ")
        text += f"{number} "
    run.run(6 * SECOND)
    assert [sorted(one.split()) for one in registers(run)] == [sorted(text.split())] * 2
    assert len(set(registers(run))) == 1


@pytest.mark.slow
def test_who_was_away_gets_an_image_with_what_was_seen() -> None:
    run = started("replicated", "restart replica-2 0.25-3")
    for number in range(30):
        run.at(run.now + number * SECOND // 40, say, run, "a")
    run.run(29 * SECOND // 10)
    assert run.rows("replica-0", "order.log.log") == []
    run.run(6 * SECOND)
    assert registers(run) == ["a" * 30] * 3
    for remembered in ("order.seen", "order.lows"):
        assert run.rows("replica-2", remembered) == run.rows("replica-0", remembered)


@pytest.mark.slow
def test_who_has_lost_its_disk_waits_until_it_is_added_as_a_new_replica() -> None:
    run = started("replicated", "losedisk replica-2 0.5-1")
    for number in range(30):
        run.at(run.now + number * SECOND // 20, say, run, "a")
    run.run(2 * SECOND)
    assert run.rows("replica-2", "order.log.voting") == []
    run.insert("replica-1", "order.log.add", [("replica-2", f"disk of {SECOND}")])
    run.run(4 * SECOND)
    assert run.rows("replica-2", "order.log.voting") != []
    assert registers(run) == ["a" * 30] * 3


# ------------------------------------------------------------------ every schedule


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("cluster", "crashes", "states"),
    [("alone", 0, 341), ("alone", 1, 1_925), ("speakers", 0, 13_967)],
)
def test_schedules_with_equal_logs_end_equally(cluster: str, crashes: int, states: int) -> None:
    """Two senders submit one word each at the same time. This test tries every schedule."""
    simulated = world(f"ordered:{cluster}")
    who = simulated.nodes[-2:]
    inserts = [Insert(0, node, "say", ((word,),)) for node, word in zip(who, "xy", strict=True)]
    space = explore(simulated, inserts, ExplorationLimits(duplicates=0, crashes=crashes))
    ends = outcomes(space)
    assert not space.bounded and not space.violations
    assert all(len(group) == 1 for group in group_by_decided_log(space, ends).values())
    assert len(space.states) <= states
    texts = {
        tuple(one.rows(node, "register") for node in simulated.nodes if node.startswith("replica"))
        for one in ends
    }
    assert all(len(set(registers)) == 1 for registers in texts)
    if not crashes:
        assert {registers[0] for registers in texts} == {(("xy",),), (("yx",),)}


# ------------------------------------------------------------------ campaigns


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["sequenced", "replicated"])
def test_all_faults(cluster: str) -> None:
    bugs = SEQUENCED if cluster == "sequenced" else REPLICATED
    campaign(cluster).holds([*telling_seeds(*bugs), 0, 10_015])


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["sequenced", "replicated"])
def test_loss_alone_delays_and_nothing_else(cluster: str) -> None:
    Campaign(world(f"ordering:{cluster}"), words, FaultRates(loss=0.4), 5_000).holds([0])


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("bug", SEQUENCED, ids=lambda bug: bug.name)
def test_a_bug_planted_in_the_sequencer_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(campaign("sequenced", tmp_path, bug), bug) is not None


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("bug", REPLICATED, ids=lambda bug: bug.name)
def test_a_bug_planted_in_the_replicas_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(campaign("replicated", tmp_path, bug), bug) is not None


@pytest.mark.campaign
@pytest.mark.parametrize("cluster", ["sequenced", "replicated"])
def test_many_seeds(cluster: str, many_seeds: range) -> None:
    campaign(cluster).holds(many_seeds)
