"""A wrong clock stays out of the log, or does bounded harm, is reported, and has a fix."""

import time
from contextlib import ExitStack

import pytest

from benchmarks.embedded import free_ports
from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    Service,
    _,
    assume,
    channel,
    input,
    join,
    notin,
    now,
    operation,
    partition,
    query,
    roster,
    table,
    timer,
    variables,
)
from bloomish.cli import main
from bloomish.runtime.node.status.clock_status import (
    agreed_time_warnings,
    clock_skew_warnings,
    clock_status,
)
from bloomish.runtime.operate.restored_state import restored_replica_tables
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.random.simulate_decorator import cluster_for_test
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import EPOCH
from tests.runtime.client.service.test_task_limits import run_of
from tests.services.random_services import service
from tests.services.simulated import cluster_of, groups_of
from tests.waiting import until

end, other, seat = variables("end other seat")
HOURS = 8 * 3600


class Holds(Service):
    holds = table(seat=Key(int), end=float)
    hold = operation(seat=int, other=int, ordered=True).returns(now=float)
    release = timer(seat=int)
    present = query(seat=int).returns(now=float)

    holds(seat, now() + 1.0) < +-hold(seat, _)
    holds(other, now() + 1.0) < +-hold(_, other)
    hold.answer(now()) <= hold(_, _)
    release.due(seat) <= holds(seat, end) & (end <= now())
    holds(seat, end) < -release(seat) & holds(seat, end)
    present.answer(now()) <= present(_)


class SplitHolds(Holds):
    partition(by="seat", groups=2)


cluster = Cluster(holds=Holds * 1)


def error_of(run, node, name, *arguments):
    """Return how far the `now()` of a call is ahead of the true time."""
    return run.ask(node, name, *arguments).rows[0].now - EPOCH - run.world.now / SECOND


def poisoned(cluster):
    """Return a run in which all clocks were ahead for one call, and are right again."""
    jumps = (f"jump {node} 1.0 +{HOURS}; jump {node} 4.0 -{HOURS}" for node in cluster.nodes)
    run = run_of(cluster, "; ".join(jumps))
    run.go(3.5)
    assert error_of(run, cluster.nodes[0], "hold", 0, 0) > HOURS - 1
    run.go(1)
    return run


@pytest.mark.slow
@pytest.mark.sample("a-30", f"a-{HOURS}")
@pytest.mark.parametrize("seconds", [7, 30, HOURS, -HOURS])
@pytest.mark.parametrize("node", "ab")
def test_the_leap_of_one_clock_does_not_get_into_the_log(node, seconds):
    run = run_of(cluster_of(Holds, frozenset()), f"jump {node} 1.01 {seconds:+}")
    run.go(0.5)
    run.ask("c", "hold", 1, 1)
    run.world.run(round(1.011 * SECOND))
    assert abs(error_of(run, node, "hold", 2, 2)) < 1
    run.go(1.5)
    assert abs(error_of(run, "c", "hold", 3, 3)) < 1
    assert [one for one, _ in run.rows("c", "holds")] in ([], [3])
    run.check()


@pytest.mark.slow
@pytest.mark.parametrize("skew", [0, 3])
def test_a_call_gets_the_right_time_although_a_reading_was_delayed(skew):
    run = run_of(cluster_of(Holds, frozenset()), f"skew a +{skew}" if skew else "")
    run.go(2.55)
    true_time = EPOCH + run.world.now / SECOND
    for peer in "bc":
        run.world.nodes["a"].evaluator.insert("serving.clock_reading", [("a", peer, true_time - 2)])
    assert abs(error_of(run, "a", "hold", 1, 1)) < 0.5
    assert all(abs(error + skew) < 0.5 for (error,) in run.rows("a", "serving.clock_error"))


@pytest.mark.slow
@pytest.mark.sample("0.75-0.4", "0.5-0.9", f"{HOURS}-0.4")
@pytest.mark.parametrize("delay", [0.3, 0.4, 0.9])
@pytest.mark.parametrize("skew", [-3, -0.75, 0, 0.5, 0.75, 1.3, 3, HOURS])
def test_a_restarted_replica_on_a_slow_link_takes_calls(skew, delay):
    slow = (
        f"delay {link}#{number} +{delay}"
        for link in ("a>c", "b>c", "c>a", "c>b")
        for number in range(1, 300)
    )
    run = run_of(cluster_of(Holds, frozenset()), f"skew c {skew:+};restart c 1-2;{';'.join(slow)}")
    run.go(6)
    call, start = run.call("c", "hold", 1, 1), EPOCH + run.world.now / SECOND
    run.go(0.2)
    assert run.rows("c", "serving.submitted_call")
    assert abs(call.result().rows[0].now - start) <= 1 + delay
    if 0 <= skew < 1 - delay / 2 and skew - delay <= 0.5:  # its clock is as good as any
        assert run.rows("c", "serving.clock_error") == [(0.0,)]


@pytest.mark.slow
def test_an_answer_from_before_a_leap_of_the_clock_counts_for_nothing():
    run = run_of(cluster_of(Holds, frozenset()), f"partition c|a,b 0-9; jump c 0.15 +{HOURS}")
    run.go(0.2)
    for peer in "ab":
        run.world.nodes["c"].evaluator.insert("serving.clock_answer", [("c", peer, EPOCH, EPOCH)])
    run.go(0.1)
    assert not run.rows("c", "serving.trusted_clock")


@pytest.mark.slow
@pytest.mark.sample("replicas")
@pytest.mark.parametrize("kind", ["replicas", "groups"])
def test_a_time_that_is_ahead_goes_on_at_half_speed_until_it_is_set_back(kind):
    cluster = cluster_of(Holds, frozenset()) if kind == "replicas" else groups_of(SplitHolds)
    run, node = poisoned(cluster), cluster.nodes[0]
    before, start = error_of(run, node, "hold", 1, 1), run.world.now
    while run.world.now < start + 3 * SECOND:
        after = error_of(run, node, "hold", 2, 3)  # with groups, a commit
        run.go(0.1)
    assert 1 < before - after < 2
    assert not any(row[0] == 1 for one in cluster.nodes for row in run.rows(one, "holds"))
    for one in cluster.nodes[::3]:
        run.insert(one, "serving.set_time_back", (after,))
    run.go(0.5)
    assert abs(error_of(run, node, "hold", 2, 3)) < 1
    assert abs(error_of(run, cluster.nodes[-1], "present", 2)) < 1
    run.go(1.5)
    assert not any(
        run.rows(one, "holds") + run.rows(one, "serving.last_pace") for one in cluster.nodes
    )


@pytest.mark.slow
@pytest.mark.parametrize("fast_group", [1, 0])
@pytest.mark.parametrize("seconds", [30 * 86400, 3])
def test_a_commit_moves_the_time_of_another_group_by_five_seconds_at_most(fast_group, seconds):
    cluster = groups_of(SplitHolds)
    fast_nodes = cluster.nodes[3:] if fast_group else cluster.nodes[:3]
    right_node = cluster.nodes[0 if fast_group else 3]
    right_seat, fast_seat = (4, 0) if fast_group else (0, 4)
    run = run_of(cluster, "; ".join(f"skew {node} +{seconds}" for node in fast_nodes))
    run.go(1)
    run.ask(fast_nodes[0], "hold", fast_seat, fast_seat)
    for _commit in range(3):  # the leads of several commits do not add up
        run.ask(right_node, "hold", right_seat, fast_seat)
        run.go(0.1)
        lead = error_of(run, right_node, "hold", right_seat, right_seat)
        assert min(seconds, 4) - 0.5 < lead <= 5
    assert error_of(run, fast_nodes[0], "hold", fast_seat, fast_seat) > seconds - 1
    run.check()


@pytest.mark.slow
def test_status_reports_the_time_and_names_the_command_that_cures_it(tmp_path, monkeypatch, capsys):
    def command(*words):
        return main.run([*words, "--cluster", str(file)]), capsys.readouterr().out

    file, (port,), clock = tmp_path / "cluster.toml", free_ports(1), time.time
    file.write_text(f'program = "{__name__}"\n[nodes]\nholds-0 = "127.0.0.1:{port}"\n')
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 60)
    monkeypatch.setattr("bloomish.runtime.node.status.clock_status.NOTICED", 600)
    with ExitStack() as stack:
        with monkeypatch.context() as patch:
            patch.setattr(time, "time", lambda: clock() + HOURS)
            node = stack.enter_context(join(file, name="holds-0", data=tmp_path))
            node.ask("hold", 1, 1, timeout=60)
        until(lambda: not node.contents("holds"))
        status, said = command("status")
        assert status == 1 and "the agreed time of holds is 7:5" in said.replace("8:00", "7:59")
        assert "`bloomish admin reset-time --cluster" in said
        status, said = command("admin", "reset-time")
        assert status == 0 and said.startswith("holds: the agreed time went back by ")
        assert node.ask("hold", 2, 2, timeout=60).rows[0].now < clock() + 60
        assert "agreed time" not in command("status")[1]


@pytest.mark.campaign
@pytest.mark.parametrize("kind", ["", "escrow", "groups"])
def test_generated_services_keep_their_promises_under_wrong_clocks(kind):
    for number in range(4):
        nodes = (groups_of if kind == "groups" else cluster_of)(service(number, kind))
        settings = SimulationSettings(nodes, parse_rates("default,wrong_clock=2"))
        for seed in range(5 * number, 5 * number + 5):
            result = run_seed(settings, seed)
            assert not result.violations and result.services[0].decided, (number, seed)


class Leases(Program):
    servers = roster("server")
    want = input(seat=int)
    acquire = channel(to=Address, seat=int)
    lease = table(seat=Key(int), end=float)
    assume("copies", lease)

    acquire(other, seat) < ~want(seat) & servers(other)
    lease(seat, now() + 30) < +acquire(_, seat) & notin(lease(seat, _))


@pytest.mark.slow
def test_the_time_of_an_inserted_log_is_reported_and_a_restore_sets_it_back():
    nodes = cluster_for_test(Cluster(server=Leases * 3), True, "", 1)
    run, program = run_of(nodes, f"skew server-1 +{HOURS}"), nodes.members[0].program
    run.insert("server-1", "want", (1,))
    run.go(1.5)
    node = run.world.nodes["server-0"]
    status = {"clock": clock_status(program, node.evaluator, EPOCH)}
    ((is_problem, _, fix),) = agreed_time_warnings({"server-0": status})
    assert is_problem and "restore" in fix
    tables = {name: run.rows("server-0", name) for name in node.disk}
    ((_, new),) = restored_replica_tables(
        program, "v", "server-0", tables, {"server-0": "d"}, "i", EPOCH
    )
    assert "agreed_clock" in node.disk and new["agreed_clock"] == [(EPOCH,)]


def test_one_clock_that_is_behind_is_named_and_no_agreed_time_is_blamed():
    def status(time):
        return {"clock": {"time": time, "agreed": 9000.0, "ahead_of_client": time - 9000.0}}

    statuses = {"r-0": status(9000.0), "r-1": status(9001.0), "r-2": status(1800.0), "r-3": {}}
    assert [*clock_skew_warnings(statuses)] == [
        ("r-2", "its clock is 2:00:00 behind the clock of this machine")
    ]
    assert [*agreed_time_warnings(statuses)] == []
    assert [problem for problem, *_ in agreed_time_warnings({"r-0": status(8990.0)})] == [False]
