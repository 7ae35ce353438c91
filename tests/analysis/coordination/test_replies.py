"""A reply of replicas takes effect, and is shown, once and in order."""

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.programs import user_names
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import depends_on_own_disk
from bloomish.runtime.node.status.output_dedup_status import output_dedup_status
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault, NodeFault
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated, with_limit
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

FAULTS = "loss=0.1,duplicate=0.2,reorder=0.3"
STORE = """  wire:
    ask = channel(to=Address, x=Address, k=int, v=int)
  server * 3:
    assume("copies", value)
    value(k, v) <+- Wire.ask(_, _, k, v)
    answer(x, k, v) <~ Wire.ask(_, x, k, v)
  client * 2:
    {sending}
    {taking}
"""
TO_ALL = "Wire.ask(x, here, k, v) <~ put(k, v) & servers(x)"
TO_TWO = "; ".join(
    (
        "rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)",
        "Wire.ask(x, here, k, v) <~ put(k, v) & rank(k % 3, x)",
        "Wire.ask(x, here, k, v) <~ put(k, v) & rank((k + 1) % 3, x)",
    )
)
SHOWS = "done(k, v) <= answer(_, k, v)"
COUNTS = "other <= [(0, 0)]; other(0, n + 1) <+- answer(_, _, _) & other(0, n)"
HOLDS = "seen(k, v) <+ answer(_, k, v); seen(k, v) <- drop(k, v)"
STAMPS = "times = table(k=int, at=float, durable=True); times(k, now()) <+ answer(_, k, _)"
LOOKS_UP = "other(k, v) <+- drop(k, v); seen(k, v) <+ answer(_, k, _) & other(k, v)"
MERGES = "seen(k, v) <= answer(_, k, v)"


def cluster(taking, sending=TO_ALL):
    return Case("", STORE.format(sending=sending, taking=taking), {}).cluster()


def mechanisms(made):
    return {insertion.mechanism for insertion in made.plan.insertions}


@pytest.mark.slow
@pytest.mark.parametrize(
    "taking",
    [SHOWS, COUNTS, HOLDS, STAMPS, LOOKS_UP],
    ids=["shown", "counted", "deleted again", "with the time", "with a lookup"],
)
def test_a_reply_gets_one_voice_if_a_copy_would_show(taking):
    made = coordinate(cluster(taking))
    assert "one voice" in mechanisms(made) and not made.plan.breaks_a_guarantee


@pytest.mark.slow
def test_a_reply_that_only_merges_stays_as_it_is():
    assert "one voice" not in mechanisms(coordinate(cluster(MERGES)))


@pytest.mark.slow
def test_commands_with_replies_still_share_a_tick():
    log = coordinate(cluster(SHOWS)).plan.insertions[0]
    assert log.together == ("Wire.ask",)


@pytest.mark.slow
@pytest.mark.parametrize("sending", [TO_ALL, TO_TWO], ids=["all replicas", "two of three"])
def test_each_reply_counts_once(sending):
    @simulate(cluster(COUNTS, sending), coordinate=True, seeds=3, faults=FAULTS)
    def requests(run):
        for value in range(3):
            run.insert("client-0", "put", *((key, value) for key in range(4)))
            run.insert("client-1", "put", (0, value))
            run.go(0.01)
        run.quiet()
        assert run.rows("client-0", "other") == [(0, 12)]
        assert run.rows("client-1", "other") == [(0, 3)]

    requests()


@pytest.mark.slow
def test_stated_copies_get_a_log_only_if_their_reply_changes_a_table():
    def merging(taking):
        text = STORE.format(sending=TO_ALL, taking=taking).replace(
            "value(k, v) <+-", "seen(k, v) <="
        )
        return Case("", text.replace('"copies", value', '"copies", seen'), {}).cluster()

    @simulate(merging(COUNTS), coordinate=True, seeds=2, faults=FAULTS)
    def requests(run):
        run.insert("client-0", "put", (1, 1), (2, 2))
        run.quiet()
        assert run.rows("client-0", "other") == [(0, 2)]

    requests()
    assert "consensus" not in mechanisms(coordinate(merging(SHOWS)))


@pytest.mark.slow
def test_a_late_copy_of_a_grant_does_not_bring_it_back():
    @simulate(cluster(HOLDS), coordinate=True, seeds=3, faults="none")
    def release_at_once(run):
        run.go(3)
        for key in range(3):
            run.insert("client-0", "put", (key, 1))
            while not run.rows("client-0", "seen"):
                run.go(0.001)
            run.insert("client-0", "drop", (key, 1))
            run.go(1)
            assert not run.rows("client-0", "seen")

    release_at_once()


@pytest.mark.slow
def test_a_relay_passes_a_reply_on_in_order():
    text = """  server * 3:
    assume("copies", value)
    value(k, v) <+- b(_, k, v)
    c(x, k, v) <~ b(_, k, v) & gateways(x)
  gateway:
    b(x, k, v) <~ a(_, k, v) & servers(x)
    answer(x, k, v) <~ c(_, k, v) & clients(x)
  client:
    a(x, k, v) <~ put(k, v) & gateways(x)
    done(k, v) <= answer(_, k, v)
"""
    made = coordinate(Case("", text, {}).cluster())
    declared = role_of(made.deployed, "gateway").program.collections
    assert not made.status and {"c", "answer"} <= {c.name for c in declared if c.fifo}


@pytest.mark.slow
@pytest.mark.parametrize("sending", [TO_ALL, TO_TWO], ids=["all replicas", "two of three"])
def test_a_client_that_only_shows_replies_does_not_need_its_disk(sending):
    made = coordinate(cluster(SHOWS, sending))
    assert "one voice" in mechanisms(made)
    assert not depends_on_own_disk(role_of(made.deployed, "client").program)


@pytest.mark.slow
def test_a_client_that_returns_empty_misses_nothing():
    deployed = coordinate(cluster(f"{SHOWS}; {MERGES}")).deployed
    loss = NodeFault("losedisk", "client-0", 4 * SECOND, 5 * SECOND)
    world = World(simulated(deployed), 1, parse_rates(FAULTS), [loss])
    for key, moment in enumerate((SECOND // 2, SECOND, 6 * SECOND, 7 * SECOND)):
        world.run(moment)
        world.insert("client-0", "put", [(key, 1)])
    world.run(12 * SECOND)
    client = world.nodes["client-0"]
    assert world.rows("client-0", "seen") == [(2, 1), (3, 1)]
    assert output_dedup_status(client.member.program, client.evaluator)["missed"] == 0


@pytest.mark.slow
def test_no_reply_is_dropped_however_many_wait():
    deployed = with_limit(coordinate(cluster(COUNTS)).deployed, "server", 4)
    servers = ("server-0", "server-1", "server-2")
    deaf = LinkFault("oneway", servers, ("client-0",), SECOND, 4 * SECOND)
    world = World(simulated(deployed), 1, planned=[deaf])
    world.run(SECOND)
    for value in range(10):
        world.insert("client-0", "put", [(0, value)])
        world.run(world.now + SECOND // 20)
    world.run(3 * SECOND)
    assert len(world.rows("server-0", "voice_server.outbox")) > 4
    world.run(12 * SECOND)
    assert world.rows("client-0", "other") == [(0, 10)]


@pytest.mark.slow
def test_a_forced_log_gets_one_voice_and_shards_name_what_stays_open():
    assert "one voice" in mechanisms(coordinate(cluster(SHOWS), "paxos"))
    sharded = coordinate(cluster(SHOWS), shards=2)
    assert sharded.runs and sharded.status == 1
    assert "client takes each row up to 3 times" in sharded.plan.warnings[0]


@pytest.mark.slow
def test_a_real_client_leaves_and_returns_empty_without_an_operator(tmp_path):
    names = ("registry-0", "registry-1", "registry-2", "client-0", "client-1")
    with site_of(tmp_path, user_names.__file__, *names, settings="coordinate = true") as site:
        site.nodes["client-0"].insert("want", [("ada", "first")])
        until(lambda: site.rows("voice_registry.oldest", "registry-0") == [("client-0", 1)])
        site.stop("client-0")
        (tmp_path / "client-0").rename(tmp_path / "lost")
        site.start("client-0")
        site.nodes["client-0"].insert("want", [("bo", "second")])
        until(lambda: ("bo", "second") in site.rows("told", "client-0"))
        assert "has missed" not in site.run("status")[1]
