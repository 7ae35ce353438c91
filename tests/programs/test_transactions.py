"""Transactions: all parts or none, exactly once, whatever crashes."""

from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import check
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    NodeFault,
    ScheduledFault,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import FAULTS, WORLDS, Campaign, world
from tests.programs.loads import transfers
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.transactions import BUGS
from tests.programs.worlds.transactions import Voter

KEEPERS = ("keeper-0", "keeper-1", "keeper-2")
START = SECOND // 100
RATES = replace(FAULTS, crash=0)
"""Crashed nodes come back, because the protocol would wait forever for a lost participant."""

Transfer = tuple[int, str, str, str, str, int]
FITS: Transfer = (1, "keeper-0", "a", "keeper-1", "c", 30)
TOO_MUCH: Transfer = (1, "keeper-0", "a", "keeper-1", "c", 130)


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return world("transactions:cluster")


def begun(
    simulated: SimulatedCluster,
    *rows: Transfer,
    faults: tuple[ScheduledFault, ...] = (),
    seed: int = 1,
) -> World:
    run = World(simulated, seed, planned=faults)
    for row in rows:
        run.at(START, run.insert, "teller-0", "transfer", [row])
    return run


def accounts(run: World) -> dict[str, int]:
    return {name: amount for node in KEEPERS for name, amount in run.rows(node, "accounts")}


def changed(run: World) -> dict[str, int]:
    """Return the accounts whose balance has changed."""
    return {name: amount for name, amount in accounts(run).items() if amount != 100}


@pytest.mark.slow
def test_the_verdicts() -> None:
    """The inner rules of the module belong to its protocol. What it delivers has an order."""
    report = check(f"{WORLDS / 'transactions.py'}:cluster")
    assert {one.word for one in report.verdicts} <= {"protocol", "monotone", "ordered", "eventual"}
    assert (report.verdict("moved").word, report.verdict("moved").own) == ("ordered", True)


def test_both_parts(simulated: SimulatedCluster) -> None:
    run = begun(simulated, FITS)
    run.run(SECOND)
    assert changed(run) == {"a": 70, "c": 130}
    assert run.outputs("teller-0", "outcome") == [(("teller-0", 1), True)]
    assert run.rows("keeper-0", "telling") == []  # all know the outcome, so it is forgotten
    assert run.rows("teller-0", "waiting") == []


def test_neither_part(simulated: SimulatedCluster) -> None:
    run = begun(simulated, TOO_MUCH)
    run.run(SECOND)
    assert changed(run) == {}
    assert run.outputs("teller-0", "outcome") == [(("teller-0", 1), False)]
    assert run.rows("keeper-0", "settled") == [((1, 1), False)]


def test_two_parts_for_one_node(simulated: SimulatedCluster) -> None:
    run = begun(simulated, (1, "keeper-0", "a", "keeper-0", "b", 40))
    run.run(SECOND)
    assert changed(run) == {"a": 60, "b": 140}


def test_parts_that_cannot_both_be(simulated: SimulatedCluster) -> None:
    run = begun(simulated, (1, "keeper-0", "a", "keeper-0", "a", 40))
    run.run(SECOND)
    assert changed(run) == {}


def test_a_part_for_nobody(simulated: SimulatedCluster) -> None:
    run = begun(simulated, (1, "keeper-0", "a", "nobody-3", "x", 40))
    run.run(SECOND)
    assert changed(run) == {}
    assert run.outputs("teller-0", "outcome") == [(("teller-0", 1), False)]


def test_rivals_for_what_one_of_them_can_have(simulated: SimulatedCluster) -> None:
    """Both begin in one tick, and the balance covers each one. One of them takes effect."""
    for seed in range(8):
        run = World(simulated, seed)
        for teller in ("teller-0", "teller-1"):
            row = (1, "keeper-0", "a", "keeper-1", "c", 70)
            run.at(START, run.insert, teller, "transfer", [row])
        run.run(SECOND)
        assert changed(run) == {"a": 30, "c": 170}
        ends = [run.outputs(teller, "outcome")[0][1] for teller in ("teller-0", "teller-1")]
        assert sorted(ends) == [False, True]


def test_messages_of_a_transaction(simulated: SimulatedCluster) -> None:
    """A transaction costs 4n + 2 messages.

    There are a request and an answer. Each participant is asked, says yes, hears the outcome, and
    confirms it. Nobody confirms a refusal. A participant that said no is not told the outcome.
    """
    quiet = World(simulated, 1)
    quiet.run(SECOND // 20)
    told = 3  # to the auditor: two transfers and an end
    run = begun(simulated, FITS)
    run.run(SECOND // 20)
    assert run.messages - quiet.messages == 4 * 2 + 2 + told
    refused = begun(simulated, TOO_MUCH)
    refused.run(SECOND // 20)
    # The auditor gets one report, because no money has moved.
    assert refused.messages - quiet.messages == 4 * 2 - 1 + 1
    after = []
    for time in (SECOND, 4 * SECOND):
        quiet.run(time)
        run.run(time)
        after.append(run.messages - quiet.messages)
    assert after == [4 * 2 + 2 + told] * 2  # the auditor needs no repetitions


def moments(simulated: SimulatedCluster, row: Transfer) -> list[int]:
    """Return the ticks in which something happens during one transaction."""
    run = begun(simulated, row)
    times = set()
    end = START + SECOND // 60
    while run.now < end:
        run.run(end, ticks=1)
        times.add(run.now)
    return sorted(time for time in times if time >= START - 1)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("row", [FITS, TOO_MUCH], ids=["fits", "too much"])
def test_a_fall_at_every_step(simulated: SimulatedCluster, row: Transfer) -> None:
    """Every node crashes just after every such tick, and comes back."""
    steps = moments(simulated, row)
    assert len(steps) > 10
    for number, time in enumerate(steps):
        for node in {(*KEEPERS[:2], "teller-0")[number % 3], KEEPERS[0]}:
            fall = NodeFault("restart", node, time + 1, time + SECOND // 4)
            run = begun(simulated, row, faults=(fall,))
            run.run(SECOND)
            if row == FITS and (node != "teller-0" or time > START):
                assert changed(run) == {"a": 70, "c": 130}, str(fall)
            else:
                assert changed(run) in ({}, {"a": 70, "c": 130}), str(fall)
            assert not run.violations and not run.rejected_rows
            assert not any(run.rows(keeper, "in_doubt") for keeper in KEEPERS), str(fall)


def test_a_submission_that_arrives_during_a_restart_is_new(simulated: SimulatedCluster) -> None:
    """The coordinator must not give it a ticket of its earlier life, which is decided already."""
    run = begun(simulated, FITS)
    run.run(SECOND)
    coordinator = run.nodes["keeper-0"]
    coordinator.crash()
    run.insert("teller-0", "transfer", [(2, "keeper-0", "a", "keeper-1", "c", 10)])
    run.run(run.now + SECOND // 10)
    ((number, low, _, parts),) = run.rows("teller-0", "waiting")
    row = ("keeper-0", "teller-0", number, low, parts)
    run._restart(coordinator, disk_lost=False)
    coordinator.receive(
        "teller-0", pack([MessageKind.ROWS, "teller-0", {"Transactions.begin": [row]}])
    )
    run.run(run.now + 3 * SECOND)
    assert changed(run) == {"a": 60, "c": 140}


def test_a_late_repetition_has_no_effect(simulated: SimulatedCluster) -> None:
    """The coordinator and a participant have forgotten the outcome, and also fall.

    Still, they know that there was one.
    """
    faults = "restart keeper-0 0.5-0.6; restart keeper-1 0.5-0.6"
    run = begun(simulated, FITS, faults=parse_schedule(faults, KEEPERS))
    run.run(START)
    while not run.rows("teller-0", "waiting"):
        run.run(ticks=1)
    ((number, low, _, parts),) = run.rows("teller-0", "waiting")
    begin = ("keeper-0", "teller-0", number, low, parts)
    prepare = ("keeper-1", "keeper-0", (1, 1), (1, 1), parts[1:])
    run.at(SECOND // 4, run.insert, "teller-0", "transfer", [(2, *FITS[1:5], 10)])
    for time in (SECOND // 2 - 1, SECOND):
        run.run(time)
        run.insert("keeper-0", "begin", [begin])
        run.insert("keeper-1", "prepare", [prepare])
    run.run(2 * SECOND)
    assert changed(run) == {"a": 60, "c": 140}
    assert run.rows("keeper-1", "settled") == [((1, 2), True)]


def test_who_has_declined_can_rely_on_it(simulated: SimulatedCluster) -> None:
    """The coordinator falls before it hears of that. Then enough money comes before it asks."""
    faults = "oneway keeper-1>keeper-0 0-0.3; restart keeper-0 0.2-0.3"
    faults += "; partition teller-0|keeper-0 0.2-1"
    run = begun(
        simulated,
        (1, "keeper-1", "c", "keeper-2", "e", 130),
        faults=parse_schedule(faults, simulated.nodes),
    )
    run.at(
        SECOND // 4, run.insert, "teller-1", "transfer", [(1, "keeper-0", "a", "keeper-1", "c", 50)]
    )
    run.run(3 * SECOND)
    assert changed(run) == {"a": 50, "c": 150}
    assert run.outputs("teller-0", "outcome") == [(("teller-0", 1), False)]


def test_a_participant_does_not_change_its_mind() -> None:
    """It gives no other answer than the first, and none at all when all have settled the ticket."""
    made = compile(Voter)
    rosters = {"keeper": KEEPERS}
    voter = make_evaluator(made.program, made.externals, node="keeper-1", rosters=rosters)
    told = []
    a, b = (("keeper-1", "entry", (), key) for key in "ab")

    def votes(ticket: int, low: int = 1, **mood: Row) -> set[Row]:
        """Ask for a vote, and return what the participant says from now on."""
        voter.insert("prepare", [("keeper-1", "keeper-0", (1, ticket), (1, low), (a, b))])
        for name, row in mood.items():
            voter.insert(name, [row])
        told.extend(voter.tick().events.get("sorry", ()))
        while voter.tick().again:
            pass
        voter.resend()
        return {row[2:] for _, wire, row in voter.sends() if wire.endswith("vote")}

    yes, no = ((1, 1), True), ((1, 2), False)
    assert votes(1) == {yes}
    assert votes(1, refuse=(a,)) == votes(1, vetoed=((1, 1),)) == {yes}
    assert votes(2, refuse=(a,)) == votes(2, refuse=(b,)) == votes(2) == {yes, no}
    assert told == [((1, 2), a)]
    assert votes(4, low=3) == {((1, 4), True)} == votes(1)


def test_only_what_needs_the_same_waits(simulated: SimulatedCluster) -> None:
    """The first transfer waits for a bank that is down, and the second one for the first."""
    run = begun(simulated, FITS, faults=parse_schedule("restart keeper-1 0-1.2", KEEPERS))
    for number, (source, target) in enumerate(("ae", "bf"), 2):
        row = (number, "keeper-0", source, "keeper-2", target, 10)
        run.at(number * START, run.insert, f"teller-{number - 2}", "transfer", [row])
    run.run(SECOND)
    assert changed(run) == {"b": 90, "f": 110}
    run.insert("teller-1", "transfer", [(4, "keeper-0", "b", "keeper-2", "c", 10)])
    run.run(SECOND * 11 // 10)
    assert (("teller-1", 4), False) in run.outputs("teller-1", "outcome")  # it has no such account
    run.run(3 * SECOND)
    assert changed(run) == {"a": 60, "b": 90, "c": 130, "e": 110, "f": 110}


def test_nothing_is_remembered_for_ever(simulated: SimulatedCluster) -> None:
    run = World(simulated, 1)
    for number in range(10):
        row = (number, "keeper-0", "ab"[number % 2], "keeper-1", "c", 40)
        run.at((number + 1) * START, run.insert, "teller-0", "transfer", [row])
    run.run(2 * SECOND)
    assert changed(run) == {"a": 20, "b": 20, "c": 260}
    for table in ("queue", "telling", "yes", "acked", "answered", "prepared", "settled"):
        for keeper in KEEPERS:  # the last transaction may be asked for again
            assert len(run.rows(keeper, table)) <= 1, f"{keeper} keeps {table}"


def test_what_a_submitter_has_begun_outlives_its_crash(simulated: SimulatedCluster) -> None:
    """A kept transaction takes effect once, until its tag is withdrawn and derived again."""
    faults = "partition teller-0|keeper-0 0-0.5; restart teller-0 0.2-0.3"
    run = begun(simulated, FITS, faults=parse_schedule(faults, simulated.nodes))
    run.at(START, run.insert, "teller-0", "standing", [(1,)])
    run.run(2 * SECOND)
    assert changed(run) == {"a": 69, "c": 131}
    run.insert("teller-0", "standing", [(1,)])
    run.run(3 * SECOND)
    assert changed(run) == {"a": 68, "c": 132}


def test_it_blocks_and_says_so() -> None:
    """The coordinator crashes after a participant has said yes.

    The participant is in doubt. It waits, and reports which node it waits for.
    """
    simulated = world("transactions:watched")
    run = begun(simulated, FITS)
    run.run(SECOND)
    assert run.outputs("keeper-1", "blocked") == []
    for time in range(START, 4 * START, START // 10):
        run = begun(
            simulated, FITS, faults=parse_schedule(f"restart keeper-0 {time / SECOND}-3", KEEPERS)
        )
        run.run(2 * SECOND)
        if not run.rows("keeper-1", "in_doubt"):
            continue
        (blocked,) = run.rows("keeper-1", "blocked")
        assert blocked[1] == "keeper-0"
        assert run.rows("keeper-1", "accounts") == [("c", 100), ("d", 100)]
        run.run(6 * SECOND)
        assert not run.rows("keeper-1", "blocked")
        assert changed(run) == {"a": 70, "c": 130}
        return
    raise AssertionError("no run in which a participant was in doubt")


@pytest.mark.slow
def test_all_faults() -> None:
    Campaign(world("transactions:cluster"), transfers, RATES).holds(
        [*telling_seeds(*BUGS), *range(6), *range(100, 103)]
    )


@pytest.mark.slow
def test_loss_alone_delays_and_nothing_else() -> None:
    Campaign(world("transactions:cluster"), transfers, FaultRates(loss=0.4)).holds(range(3))


@pytest.mark.campaign
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    campaign = Campaign(planted(bug, "transactions:cluster", tmp_path), transfers, RATES)
    assert found(campaign, bug) is not None


@pytest.mark.campaign
def test_many_seeds(many_seeds: range) -> None:
    Campaign(world("transactions:cluster"), transfers, RATES).holds(many_seeds)
