"""The applications with coordination inserted: no flags, no faults, one outcome per log."""

import asyncio
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from itertools import product

import pytest

from bloomish import ir, launch
from bloomish.analysis.coordinate import as_deployment
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults, parse_rates
from bloomish.runtime.simulation.random.final_properties import run_until_quiet
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.programs.application_loads import LOADS
from tests.programs.applications import APPLICATIONS, Application
from tests.programs.plans import coordinated, file_of, plan_of

FAULTS = parse_rates("default,restart=2,pause=1")
TICKS = 20_000
RECOVERY = 6_000

every = pytest.mark.parametrize("application", APPLICATIONS, ids=lambda one: one.name)


@pytest.mark.slow
@pytest.mark.sample("register", "user_names")
@every
def test_the_plan(application: Application) -> None:
    assert plan_of(application.target) == file_of(application.target).read_text()


@pytest.mark.slow
@pytest.mark.sample("register", "user_names", "word_count")
@every
def test_the_flag_is_gone(application: Application) -> None:
    assert coordinated(application.target).after.status == 0


def without_rules(deployed: CompiledCluster) -> set[str]:
    """Return the channels that no rule of any role names."""
    programs = [role.program for role in deployed.deployment.roles]
    wires = {
        (program.name, one.name): one.wire
        for program in programs
        for one in program.collections
        if one.kind == "channel"
    }
    named = {
        (program.name, name)
        for program in programs
        for rule in program.rules
        for name in (rule.head, *(p.collection for p in rule.body if isinstance(p, ir.Atom)))
    }
    return set(wires.values()) - {wire for key, wire in wires.items() if key in named}


@pytest.mark.slow(quick=["bank"])
@pytest.mark.sample("bank", "cart:destructive", "register", "user_names", "word_count", "garbage")
@every
def test_no_channel_is_left_without_rules(application: Application) -> None:
    """Otherwise, the explorer and the simulator would invent rows for it, as for an input."""
    made = coordinated(application.target)
    assert without_rules(made.deployed) <= without_rules(as_deployment(application.target))


def run(
    application: Application, simulated: SimulatedCluster, seed: int, faults: FaultRates = FAULTS
) -> World:
    """Run a campaign: actions under the faults of a seed, and then time to recover."""
    world = World(simulated, seed, faults, draw_faults(faults, simulated.nodes, FAULTY_TIME, seed))
    chance = random.Random(f"load/{seed}")
    load = LOADS[application.name](chance)
    times = sorted(chance.randrange(FAULTY_TIME) for _ in load)
    for time, (node, collection, row) in zip(times, load, strict=True):
        world.at(time, world.insert, node, collection, [row])
    world.run(FAULTY_TIME, TICKS)
    world.heal()
    for node, collection, row in application.ends:
        world.insert(node, collection, [row])
    run_until_quiet(world, RECOVERY)
    return world


def campaign(application: Application, seeds: Sequence[int]) -> None:
    simulated = load_cluster(TargetSpec(application.target, coordinate=True))
    for seed in seeds:
        world = run(application, simulated, seed)
        assert not application.wrong(world), f"seed {seed}: {world.violations[:3]}"
        assert world.rejected_rows == 0, f"seed {seed}"


@pytest.mark.slow
@pytest.mark.sample("bank", "register", "cart:destructive")
@every
def test_no_fault_breaks_it(application: Application) -> None:
    campaign(application, range(2))


@pytest.mark.campaign
@every
def test_no_fault_breaks_it_in_many_seeds(application: Application, many_seeds: range) -> None:
    campaign(application, many_seeds[:40])


def named(name: str) -> Application:
    return next(one for one in APPLICATIONS if one.name == name)


@pytest.mark.slow
def test_a_refusal_that_was_told_is_kept_when_the_coordinator_falls() -> None:
    """A campaign found this:

    after a crash, open transactions got a new ticket and were committed again.
    """
    bank = named("bank")
    world = run(bank, load_cluster(TargetSpec(bank.target, coordinate=True)), 2023)
    assert world.outputs("teller-0", "uncovered") and not world.violations


@pytest.mark.slow
def test_money_is_neither_made_nor_lost() -> None:
    bank = named("bank")
    simulated = load_cluster(TargetSpec(bank.target, coordinate=True))
    moved = 0
    for seed in range(4):
        world = run(bank, simulated, seed)
        drawn, paid = (
            {(row[0], row[2]) for node in ("bank-0", "bank-1") for row in world.rows(node, name)}
            for name in ("drawn", "paid")
        )
        assert drawn == paid, f"seed {seed}"
        moved += len(drawn)
    assert moved > 20


@pytest.mark.slow
def test_totals_are_exact() -> None:
    application = named("word_count")
    simulated = load_cluster(TargetSpec(application.target, coordinate=True))
    for seed in range(4):
        world = run(application, simulated, seed, parse_rates("network,pause=1"))
        words: Counter[tuple[str, str]] = Counter()
        for _, _, (job, _, text) in LOADS["word_count"](random.Random(f"load/{seed}")):
            words.update((job, word) for word in str(text).split())
        totals = [row for node in simulated.nodes[2:] for row in world.outputs(node, "total")]
        assert {(job, word): times for job, word, times in totals} == words, f"seed {seed}"
        assert len(totals) == len(words)


@pytest.mark.slow
def test_what_is_collected_is_what_no_root_reaches() -> None:
    application = named("garbage")
    simulated = load_cluster(TargetSpec(application.target, coordinate=True))
    swept = 0
    for seed in range(4):
        world = run(application, simulated, seed, parse_rates("network,pause=1"))
        acts = LOADS["garbage"](random.Random(f"load/{seed}"))
        alive = {row[0] for _, collection, row in acts if collection == "pin"}
        for _ in acts:
            alive |= {r[2] for _, name, r in acts if name == "refer" and r[0] in alive}
        garbage = {row[0] for _, name, row in acts if name == "make"} - alive
        collected = {row[0] for node in simulated.nodes for row in world.rows(node, "collected")}
        assert collected == garbage, f"seed {seed}"
        swept += len(collected)
    assert swept > 4


@pytest.mark.slow(quick=["bank", "register"])
@pytest.mark.sample("register", "bank", "cart:destructive", "user_names", "word_count", "garbage")
@every
def test_nothing_goes_wrong_in_the_story(application: Application) -> None:
    """Run the story in which the program alone went wrong, in the same world and in others."""
    simulated = load_cluster(TargetSpec(application.target, coordinate=True))
    for seed in range(application.seed, application.seed + 2):
        world = application.played(simulated, seed, application.ends)
        assert not application.wrong(world), f"seed {seed}"
        assert application.answered(world), f"seed {seed}"


@pytest.mark.slow
@pytest.mark.sample("promotion")
@every
def test_exploration(application: Application) -> None:
    """In every schedule, replicas agree, and equal logs have equal outcomes.

    After a seal, there is one outcome. Some explorations reach their bounds (transactions, and
    timers that fire forever). For these, the test covers all schedules seen so far.
    """
    simulated = load_cluster(TargetSpec(application.target, coordinate=True), log="contract")
    acts = application.small or application.acts[: application.explored]
    inserts = application.inserts([*acts, *application.explored_ends(acts)])
    space = explore(simulated, inserts, ExplorationLimits(states=25_000, duplicates=0))
    assert not space.violations
    found = outcomes(space)
    assert len(found) == application.outcomes
    assert all(len(group) == 1 for group in group_by_decided_log(space, found).values())
    replicas = [node for node in simulated.nodes if node.rpartition("-")[0] == application.role]
    for outcome in found:
        for name in application.agree:
            assert len({outcome.rows(node, name) for node in replicas}) == 1


@pytest.mark.slow
@pytest.mark.sample("word_count")
@pytest.mark.parametrize("name", ["bank", "concatenation", "garbage", "promotion", "word_count"])
def test_replicas_agree_on_processes(name: str) -> None:
    """The demo and the tests of `bloomish torture` run the other applications on processes."""
    application = named(name)

    async def run() -> None:
        async with (
            launch(application.target, coordinate=True) as cluster,
            AsyncExitStack() as all,
        ):
            clients = {
                node: await all.enter_async_context(cluster.connect(node))
                for node in cluster.members
            }
            watches = [
                (name, client.watch(name))
                for client, name in product(clients.values(), application.answers)
                if name in client.collections
            ]
            for node, collection, row in (*application.acts, *application.ends):
                await clients[node].insert(collection, [row])
            unanswered = set(application.answers)
            late = application.acts[len(application.acts) - application.late :]
            while unanswered := unanswered - {name for name, watch in watches if watch.ready()}:
                for node, collection, row in late:  # these are lost if they come too early
                    await clients[node].insert(collection, [row])
                await asyncio.sleep(0.02)
            role = f"{application.role}-"
            replicas = [client for node, client in clients.items() if node.startswith(role)]
            for table in application.agree:
                while len({repr(await one.contents(table)) for one in replicas}) > 1:
                    await asyncio.sleep(0.02)

    asyncio.run(asyncio.wait_for(run(), 60))


def ldfi(target: str, *options: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "bloomish", "ldfi", target, "--eot", "8", *options]
    return subprocess.run(command, capture_output=True, text=True)


@pytest.mark.slow
def test_faults_chosen_by_lineage_find_two_owners_and_with_a_log_none() -> None:
    names = "bloomish.programs.user_names"
    broken = ldfi(names, "--eff", "3")
    assert broken.returncode == 1 and "two_owners" in broken.stdout
    certified = ldfi(names, "--coordinate", "--eff", "2", "--crashes", "1")
    assert certified.returncode == 0 and "certified" in certified.stdout, certified.stdout
