"""Transfers between two banks, written in several ways:

atomic commit is inserted, and no money is lost.
"""

import asyncio
import random
from pathlib import Path

import pytest

from bloomish import check, coordinate, launch
from bloomish.notation.printer import deployment_text
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.random.fault_rates import draw_faults, parse_rates
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.programs.campaigns import WORLDS

BANKS = WORLDS / "banks.py"
BY_ACCOUNT = {"two_channels", "two_roles", "patient"}
"""Programs in which transfers between different accounts never conflict."""
VARIANTS = (
    "two_channels",
    "two_roles",
    "one_channel",
    "each_bank",
    "answering",
    "patient",
    "careless",
    "branches",
)
FAULTS = parse_rates("default,restart=2,pause=1")
Transfer = tuple[int, str, str, str, str, int]


def banks(variant: str) -> tuple[str, str]:
    return ("bank_a-0", "bank_b-0") if variant == "two_roles" else ("bank-0", "bank-1")


def transfers(variant: str, chance: random.Random, count: int) -> list[Transfer]:
    """Return transfers between any two accounts, sometimes at the same bank."""
    rows = []
    for number in range(count):
        source, target = chance.choice(banks(variant)), chance.choice(banks(variant))
        names = chance.sample(("alice", "bob"), 2)  # never to the same account
        rows.append((number, source, names[0], target, names[1], chance.randint(10, 90)))
    return rows


def tellers(simulated: SimulatedCluster) -> list[str]:
    return [node for node in simulated.nodes if node.startswith("teller")]


def given(
    variant: str, row: Transfer, simulated: SimulatedCluster, chance: random.Random
) -> tuple[str, tuple[object, ...]]:
    """Return a transfer as the client of its bank, or of some teller, inserts it."""
    if variant != "careless":
        return chance.choice(tellers(simulated)), row
    number, bank, *rest = row
    return bank, (number, *rest)


def balances(run: World, variant: str) -> dict[tuple[str, str], int]:
    return {
        (bank, account): amount
        for bank in banks(variant)
        for account, amount in run.rows(bank, "balance")
    }


@pytest.mark.slow
@pytest.mark.sample("each_bank", "two_roles")
@pytest.mark.parametrize("variant", VARIANTS)
def test_the_flag_is_gone(variant: str, tmp_path: Path) -> None:
    made = coordinate(f"{BANKS}:{variant}")
    assert made.before.status == 1
    assert made.after.status == 0
    has_other_channels = variant in ("answering", "branches")
    insertion, *others = made.plan.insertions
    assert insertion.mechanism == "atomic commit"
    assert {one.mechanism for one in others} == ({"delivery"} if has_other_channels else set())
    assert insertion.price.messages == 10
    assert insertion.gate == (("account",) if variant in BY_ACCOUNT else ())
    assert not made.plan.refusals
    printed = tmp_path / "banks.py"
    printed.write_text(deployment_text(made.deployed.deployment))
    assert check(str(printed)).status == 0


@pytest.mark.slow
def test_a_bank_that_debits_and_then_sends_needs_no_commit() -> None:
    made = coordinate(f"{BANKS}:forwarding")
    assert made.after.status == 0
    assert {one.mechanism for one in made.plan.insertions} == {"local order", "delivery"}


@pytest.mark.slow
@pytest.mark.sample("answering", "two_channels", "each_bank")
@pytest.mark.parametrize("variant", VARIANTS)
def test_money_stays_whatever_falls(variant: str) -> None:
    """A transfer takes effect at both banks or at neither, and no account is overdrawn."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:{variant}", coordinate=True))
    moved = 0
    for seed in range(4):
        chance = random.Random(f"banks/{seed}")
        run = World(
            simulated, seed, FAULTS, draw_faults(FAULTS, simulated.nodes, FAULTY_TIME, seed)
        )
        for row in transfers(variant, chance, 12):
            node, values = given(variant, row, simulated, chance)
            run.at(chance.randrange(FAULTY_TIME), run.insert, node, "transfer", [values])
        run.run(FAULTY_TIME, 20_000)
        run.heal()
        run.run(4 * FAULTY_TIME, 20_000)
        found = balances(run, variant)
        assert sum(found.values()) == 400, f"seed {seed}: {found}"
        assert not run.violations and not run.rejected_rows, f"seed {seed}"
        moved += any(amount != 100 for amount in found.values())
    assert moved > 2


ALICE_TO_BOB = ("bank-0", "alice", "bank-1", "bob")
RIVALS = (
    Insert(0, "teller-0", "transfer", ((1, *ALICE_TO_BOB, 60),)),
    Insert(0, "teller-1", "transfer", ((2, *ALICE_TO_BOB, 70),)),
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limits", "states"),
    [
        (ExplorationLimits(duplicates=0), 256),
        (ExplorationLimits(duplicates=1), 2_055),
        (ExplorationLimits(duplicates=0, crashes=1), 4_117),
    ],
    ids=["in any order", "one message twice", "one crash"],
)
def test_a_transfer_in_every_schedule(limits: ExplorationLimits, states: int) -> None:
    """Both banks have booked it when everything is quiet."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:two_channels", coordinate=True))
    space = explore(
        simulated, [Insert(0, "teller-0", "transfer", ((1, *ALICE_TO_BOB, 60),))], limits
    )
    assert not space.violations
    assert len(space.states) == states
    ends = {
        (outcome.rows("bank-0", "balance"), outcome.rows("bank-1", "balance"))
        for outcome in outcomes(space)
    }
    assert ends == {((("alice", 40), ("bob", 100)), (("alice", 100), ("bob", 160)))}


@pytest.mark.campaign
@pytest.mark.timeout(600)
def test_rivals_in_every_schedule() -> None:
    """The balance covers each of two transfers, but not both.  One of them always takes effect."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:two_channels", coordinate=True))
    space = explore(simulated, RIVALS, ExplorationLimits(states=100_000, duplicates=0))
    assert not space.violations
    assert len(space.states) == 19_544
    ends = {
        (outcome.rows("bank-0", "balance"), outcome.rows("bank-1", "balance"))
        for outcome in outcomes(space)
    }
    assert ends == {
        ((("alice", 40), ("bob", 100)), (("alice", 100), ("bob", 160))),
        ((("alice", 30), ("bob", 100)), (("alice", 100), ("bob", 170))),
    }


@pytest.mark.slow
def test_who_asked_is_answered() -> None:
    """The flagged rules reject the refused transfers, and nothing changes anywhere."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:answering", coordinate=True))
    run = World(simulated, 1)
    run.at(1, run.insert, "teller-0", "transfer", [(1, "bank-0", "alice", "bank-1", "bob", 170)])
    run.at(2, run.insert, "bank-1", "deposit", [("bob", 5)])
    run.at(3, run.insert, "teller-0", "transfer", [(2, "bank-0", "alice", "bank-1", "bob", 70)])
    run.at(FAULTY_TIME // 2, run.insert, "teller-0", "question", [("bank-1", "bob")])
    run.run(FAULTY_TIME)
    assert run.outputs("teller-0", "no") == [(1,)]
    assert run.outputs("teller-0", "yes") == [(2,)]
    assert run.outputs("teller-0", "answer") == [("bob", 175)]
    assert run.rows("bank-0", "refusals") == [(1,)]
    assert balances(run, "answering") == {
        ("bank-0", "alice"): 30,
        ("bank-0", "bob"): 100,
        ("bank-1", "alice"): 100,
        ("bank-1", "bob"): 175,
    }


@pytest.mark.slow
def test_one_row_twice_is_vetoed() -> None:
    """A transfer from an account to itself would overwrite one row twice, so it is refused."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:two_channels", coordinate=True))
    run = World(simulated, 1)
    same = (1, "bank-0", "alice", "bank-0", "alice", 10)
    other = (2, "bank-0", "alice", "bank-0", "bob", 10)
    run.at(1, run.insert, "teller-0", "transfer", [same])
    run.at(2, run.insert, "teller-0", "transfer", [other])
    run.run(FAULTY_TIME)
    assert run.rows("bank-0", "balance") == [("alice", 90), ("bob", 110)]


@pytest.mark.slow
def test_the_register_by_commit() -> None:
    """`--with 2pc` was chosen: a write reaches all replicas, or waits."""
    target = "bloomish.programs.register"
    made = coordinate(target, "2pc")
    assert made.after.status == 0
    assert {one.mechanism for one in made.plan.insertions} == {"atomic commit", "delivery"}
    assert made.plan.insertions[0].price.messages == 14
    simulated = load_cluster(TargetSpec(target, coordinate=True, mechanism="2pc"))
    for seed in range(3):
        run = World(
            simulated, seed, FAULTS, draw_faults(FAULTS, simulated.nodes, FAULTY_TIME, seed)
        )
        for number in range(12):
            client = f"client-{number % 2}"
            row = (number, "x", f"v{number}")
            run.at(FAULTY_TIME * number // 12, run.insert, client, "put", [row])
            run.at(FAULTY_TIME * number // 12 + 5, run.insert, client, "get", [(100 + number, "x")])
        run.run(FAULTY_TIME, 20_000)
        run.heal()
        run.run(4 * FAULTY_TIME, 20_000)
        assert not run.violations and not run.rejected_rows
        held = [run.rows(f"replica-{n}", "register") for n in range(3)]
        assert held[0] == held[1] == held[2] != []


@pytest.mark.slow
def test_who_pays_and_who_is_paid_are_of_different_kinds() -> None:
    """Only one node votes. The other one accepts everything, and still both change together."""
    simulated = load_cluster(TargetSpec(f"{BANKS}:payments", coordinate=True))
    for seed in range(4):
        chance = random.Random(f"payments/{seed}")
        run = World(
            simulated, seed, FAULTS, draw_faults(FAULTS, simulated.nodes, FAULTY_TIME, seed)
        )
        for number in range(12):
            row = (number, "payer-0", chance.choice(("alice", "bob")), "payee-0", "x", 30)
            node = f"teller-{chance.randrange(2)}"
            run.at(chance.randrange(FAULTY_TIME), run.insert, node, "transfer", [row])
        run.run(FAULTY_TIME, 20_000)
        run.heal()
        run.run(4 * FAULTY_TIME, 20_000)
        left = dict(run.rows("payer-0", "balance"))
        assert min(left.values()) >= 0
        assert sum(left.values()) + 30 * len(run.rows("payee-0", "got")) == 200
        assert not run.rejected_rows


def test_what_goes_by_the_clock_is_refused() -> None:
    """A vote that may be wrong by the time of the decision is useless."""
    made = coordinate(f"{BANKS}:by_the_clock")
    assert made.after.status == 1
    assert any("clock" in refusal.why for refusal in made.plan.refusals)


@pytest.mark.campaign
def test_on_processes(tmp_path: Path) -> None:
    """Money moves between processes, one of which is killed now and then. None is lost."""

    async def session() -> None:
        target = f"{BANKS}:two_channels"
        async with (
            launch(target, coordinate=True, data=tmp_path, restart="on-failure") as cluster,
            cluster.connect("teller-0") as teller,
        ):
            outcomes = teller.watch("commit.outcome")
            for number in range(30):
                row = (number, f"bank-{number % 2}", "alice", f"bank-{1 - number % 2}", "bob", 7)
                await teller.insert("transfer", [row])
                if number in (9, 19):
                    cluster.kill(f"bank-{number // 10}")
            ends = dict(await outcomes.take(30))
            assert len(ends) == 30
            assert (
                sum(ends.values()) == 28
            )  # of 15 transfers of 7 at each bank, the balance of 100 covers 14
            held = []
            for bank in ("bank-0", "bank-1"):
                async with cluster.connect(bank) as node:
                    held += [amount for _, amount in await node.contents("balance")]
            assert sum(held) == 400
            assert min(held) == 2

    asyncio.run(asyncio.wait_for(session(), 60))
