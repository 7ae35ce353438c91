"""`now()` and `random()` behind a log: equal at all replicas, proved, and still useful."""

from functools import cache

import pytest

from bloomish import coordinate
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.report.plan_report import render
from bloomish.cli.show import as_source_text
from bloomish.programs.protocols.draws import agreed_draw
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import load
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated

CLIENT = """  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
LEASES = """  server * 3:
    lease = table(k=Key(int), v=int, until=float)
    assume("copies", lease)
    lease(k, min_(v), now() + 2) <+ a(_, k, v) & notin(lease(k, _, _))
    lease(k, v, n) <- lease(k, v, n) & (n < now())
"""
TIMED_LEASES = LEASES.replace("(n < now())", "(n < now()) & beat(_)")
STAMPS = """  server * 3:
    made = table(k=int, v=int, at=float)
    assume("copies", made)
    made(k, v, now()) <= a(_, k, v)
"""
DRAWS = """  server * 3:
    made = table(k=int, v=int, at=float)
    assume("copies", made)
    made(k, v, random()) <= a(_, k, _) & fixed(v, _)
"""
LOTTERY = """  server * 3:
    assume("copies", value)
    seen(k, v) <= a(_, k, v) & (k > 0)
    view(0, argmin(v, by=random())) <= seen(_, v)
    value(n, v) <+- a(_, 0, n) & view(_, v)
"""
STANDING = """  client * 2:
    seen(k, v) <= put(k, v)
    a(x, k, v) <~ seen(k, v) & servers(x)
"""
SERVERS = ("server-0", "server-1", "server-2")


@cache
def made(text: str, log: str = "sequencer", shards: int = 1) -> Coordinated:
    found = coordinate(Case("", text, {}).cluster(), log=log, shards=shards)
    assert not found.after.status, render(found)
    return found


def started(found: Coordinated, seed: int = 1) -> World:
    return World(simulated(found.deployed), seed, FaultRates())


def agreed(world: World, table: str, *rows: tuple[int, int], seconds: float = 1) -> list:
    """Put rows in, wait, and return what all servers hold."""
    for number, row in enumerate(rows):
        world.insert(f"client-{number % 2}", "put", [row])
    world.run(world.now + int(seconds * SECOND), 20_000)
    first, *others = (sorted(world.rows(node, table)) for node in SERVERS)
    assert others == [first, first] and not world.rejected_rows
    return first


@pytest.mark.slow
@pytest.mark.parametrize(("text", "log"), [(LEASES, "sequencer"), (TIMED_LEASES, "paxos")])
def test_a_lease_is_granted_once_and_expires_without_a_message(text: str, log: str) -> None:
    found = made(text + CLIENT, log)
    assert found.after.verdict("lease").facts == ("ACCEPTS", "LOGGED", "SAME")
    assert found.plan.insertions[0].agreed == ("lease_1", "lease_2")
    world = started(found)
    agreed(world, "lease", seconds=2.2)
    ((_, holder, _),) = agreed(world, "lease", (1, 7), (1, 8), seconds=0.5)
    assert holder in (7, 8)
    assert not agreed(world, "lease", seconds=3)
    assert [row[:2] for row in agreed(world, "lease", (1, 9), seconds=0.5)] == [(1, 9)]


@pytest.mark.slow
@pytest.mark.parametrize("client", [CLIENT, STANDING], ids=["once", "standing"])
def test_a_row_gets_the_time_at_which_it_was_sent(client: str) -> None:
    world = started(made(STAMPS + client))
    agreed(world, "made", (1, 1), seconds=3)
    first, second = agreed(world, "made", (2, 2), seconds=3)
    assert second[2] - first[2] == pytest.approx(3, abs=0.2)


@pytest.mark.slow
@pytest.mark.parametrize("text", [STAMPS, DRAWS], ids=["time", "chance"])
def test_a_command_that_fails_at_its_only_replica_leaves_the_agreed_values_equal(text: str) -> None:
    own = '    assume("copies", other)\n'
    own += "    other(k, 12 // v) <+- put(k, v)\n    other(k, v) <+- a(_, k, v)\n"
    found = made(text + own + CLIENT, "paxos")
    (name,) = (one.collection for one in found.after.verdicts if ".agreed_" in one.collection)
    world = started(found)
    assert agreed(world, "made", (1, 1))
    world.insert("server-1", "put", [(2, 0)])
    world.run(world.now + SECOND, 20_000)
    first, *others = (world.rows(node, name.removeprefix("server.")) for node in SERVERS)
    assert first and others == [first, first] and "server.put" in found.plan.insertions[0].entries


@pytest.mark.slow
def test_only_rules_that_act_by_themselves_need_a_timer() -> None:
    def timers(text: str) -> list[str]:
        program = made(text + CLIENT).deployed.deployment.roles[0].program
        return [c.name for c in program.collections if c.kind == "periodic"]

    assert (timers(LEASES), timers(STAMPS)) == (["agreed_beat"], [])


@pytest.mark.slow
def test_each_match_of_each_command_draws_a_number_of_its_own() -> None:
    numbers = set()
    for seed in (1, 2):
        rows = agreed(started(made(DRAWS + CLIENT), seed), "made", (1, 1), (1, 1), (1, 2))
        numbers |= {number for _, _, number in rows}
    assert len(numbers) == 12 and all(0 <= number < 1 for number in numbers)


@pytest.mark.slow
def test_a_view_draws_anew_for_each_command() -> None:
    world = started(made(LOTTERY + CLIENT))
    agreed(world, "seen", (1, 1), (1, 2), (1, 3))
    winners = agreed(world, "value", *((0, n) for n in range(20)))
    assert len(winners) == 20 and {winner for _, winner in winners} == {1, 2, 3}


def test_stored_commands_draw_the_same_numbers_in_every_release() -> None:
    draw = agreed_draw.__wrapped__
    assert draw(0.5, ("rule_1", 1, frozenset({"a", "b", "c"}))) == 0.5351305783264692


@pytest.mark.slow
def test_one_log_gives_the_time_for_all_keys() -> None:
    (log,) = made(LEASES + CLIENT, shards=2).plan.insertions
    assert log.shards == 1 and log.why_whole.startswith("lease_1 needs an agreed time")


@pytest.mark.slow
def test_the_printed_program_is_the_same(tmp_path) -> None:
    deployment = made(LOTTERY + "    other(k, 1) <+- a(_, k, v) & (v < now())\n" + STANDING)
    path = tmp_path / "lottery.py"
    path.write_text(as_source_text(deployment.deployed.deployment))
    again = coordinate(load(str(path)))
    assert not again.plan.insertions and not again.after.status
    assert again.after.verdict("value").word == "ordered"
