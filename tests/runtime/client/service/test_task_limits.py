"""A task keeps its time limit, its attempts and its concurrency, and `status` shows its state."""

import subprocess
import sys

import pytest

from benchmarks.embedded import free_ports
from bloomish import (
    Key,
    ProgramError,
    Service,
    _,
    connect,
    join,
    operation,
    partition,
    remember,
    table,
    task,
    timer,
    variables,
)
from bloomish.cli.status import _timer_and_task_lines
from bloomish.runtime.client.service.task_runner import AT_ONCE
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.services.clients import SimulatedClients
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import parse_schedule
from tests.services.programs import payments
from tests.services.simulated import cluster_of, groups_of
from tests.services.test_random_services import judged_runs
from tests.waiting import until

error, k, other = variables("error k other")


@pytest.fixture
def file(tmp_path):
    payments.BEGUN.clear()
    payments.ANSWERS.clear()
    file, (port,) = tmp_path / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{payments.__name__}"\n[nodes]\npayments-0 = "127.0.0.1:{port}"\n')
    yield file
    payments.ANSWERS.set()


@pytest.fixture
def node(file):
    with join(file, name="payments-0", data=file.parent) as joined:
        yield joined


def state(node, name):
    return node.status()["service"]["scheduled"][name]


@pytest.mark.slow
def test_the_service_learns_of_each_row_whose_attempts_are_used_up(node):
    hung = [f"hang {number}" for number in range(AT_ONCE + 1)]
    node.ask("add", "counted", ["raise", "once", "misfit", "unprintable"])
    node.ask("add", "timed", hung)
    node.ask("add", "awaited", ["a", "b"])
    until(lambda: len(node.contents("given_up")) == len(hung) + 5)
    until(lambda: ("counted", "once") not in node.contents("todo"))
    errors = dict(node.contents("given_up"))
    assert "the argument `result`" in errors.pop("misfit")
    late = dict.fromkeys([*hung, "a", "b"], "it has exceeded its time limit of 0.05 s")
    assert errors == {"raise": "ValueError('attempt 2')", "unprintable": "Unprintable", **late}
    until(lambda: set(hung) <= set(payments.BEGUN))
    assert sorted(payments.BEGUN) == sorted(
        hung + ["raise", "once", "misfit", "unprintable", "a", "b"] * 2
    )
    until(lambda: not node.contents("serving.failure_count"))


@pytest.mark.slow
def test_a_thread_keeps_its_place_beyond_its_time_and_status_shows_it(node):
    node.ask("add", "narrow", ["hang 1", "hang 2"])
    until(lambda: len(payments.BEGUN) == state(node, "narrow")["failing"] == 2)
    node.ask("add", "narrow", ["a later one"])
    node.ask("add", "alarm", ["wake"])
    until(lambda: len(node.contents("serving.work")) == 3 and state(node, "alarm")["failing"])
    lines = {line.split()[1]: line for line in _timer_and_task_lines({"n": node.status()})}
    counts, oldest, last = lines["narrow"].split("; ")
    assert counts == "task narrow at n: 3 due, 2 running, 2 failing"
    assert oldest.startswith('the oldest row: narrow("hang 1"), due for ')
    assert last == "the last error: it has exceeded its time limit of 0.05 s"
    assert lines["alarm"].startswith("timer alarm at n: 1 due, ")
    assert lines["alarm"].endswith("the last error: not now")
    assert lines["timed"] == "task timed at n: 0 due, 0 running, 0 failing"
    assert sorted(payments.BEGUN) == ["hang 1", "hang 2"]
    payments.ANSWERS.set()
    until(lambda: state(node, "narrow")["due"] == 0)


@pytest.mark.campaign
def test_sigterm_ends_a_node_whose_task_hangs_in_the_executor(file):
    words = ["node", "payments-0", "--cluster", str(file), "--in-memory"]
    process = subprocess.Popen([sys.executable, "-m", "bloomish", *words])
    try:
        with connect("payments-0", cluster=file, timeout=120) as node:
            node.ask("add", "pooled", ["x"], timeout=60)
            until(lambda: state(node, "pooled")["running"])
        process.terminate()
        assert process.wait(60) == 0
    finally:
        process.kill()


def work(key: str, k: int, other: int) -> int:
    return k


class Jobs(Service):
    remember(ids=2)

    todo = table(k=int, other=int)
    given_up = table(k=Key(int), error=str)
    add = operation(k=int, other=int, ordered=True)
    cancel = operation(k=int, other=int, ordered=True)
    job = task(work, k=int, other=int).limits(attempts=5)

    todo(k, other) < +add(k, other)
    todo(k, other) < -cancel(k, other)
    job.due(k, other) <= todo(k, other)
    todo(k, other) < -job(k, other, _)
    todo(k, other) < -job.failed(k, other, _)
    given_up(other, error) < +-job.failed(_, other, error)


class SplitJobs(Jobs):
    partition(by="k", groups=2)


@pytest.fixture
def attempts(monkeypatch):
    """Let each attempt in a simulation fail, and return the nodes that have made them."""
    made, worked = [], SimulatedClients._simulate_task_attempt

    def failing(self, node, key, name, row):
        if name != "job":
            return worked(self, node, key, name, row)
        made.append(node)
        self._world.insert(node, "serving.failed_attempt", [(key, f"attempt {len(made)}")])

    monkeypatch.setattr(SimulatedClients, "_simulate_task_attempt", failing)
    return made


def run_of(cluster, faults=""):
    schedule = parse_schedule(faults, cluster.nodes)
    return SimulatedRun(ServiceWorld(cluster, 0, planned=schedule), 10**6)


@pytest.mark.slow
def test_a_new_leader_goes_on_with_the_count_of_attempts(attempts):
    run = run_of(cluster_of(Jobs, frozenset()), "crash a 2.0")
    run.ask("b", "add", 1, 7)
    run.go(5)
    assert len(attempts) == 5 and len(set(attempts)) == 2
    assert run.rows("c", "given_up") == [(7, "attempt 5")]
    assert not run.rows("c", "serving.failure_count")
    run.check()


@pytest.mark.slow
def test_the_count_ends_when_the_row_is_due_no_more(attempts):
    run = run_of(cluster_of(Jobs, frozenset()))
    run.ask("b", "add", 1, 7)
    run.go(1)
    assert run.rows("c", "serving.failure_count")
    run.ask("b", "cancel", 1, 7)
    run.go(0.5)
    assert not run.rows("c", "serving.failure_count") and not run.rows("c", "given_up")


@pytest.mark.slow
def test_a_row_counts_as_failing_only_if_it_is_still_due_after_an_attempt(request):
    run = run_of(cluster_of(Jobs, frozenset()))

    def watched(k):
        """Return, whenever the row has a pause, how many rows `status` calls failing."""
        run.call("b", "add", k, 7)
        leader, counts = run.world.nodes["a"].evaluator, set()
        for _look in range(400):
            run.go(0.002)
            if leader.contents("serving.row_pause"):
                counts.add(service_status(leader)["scheduled"]["job"]["failing"])
        return counts

    run.go(1)
    assert watched(1) == {0} and not run.rows("a", "todo")
    request.getfixturevalue("attempts")
    assert watched(2) == {0, 1}


@pytest.mark.slow
def test_a_failure_that_is_a_commit_comes_once_and_uses_up_no_key_of_a_client(attempts):
    run = run_of(groups_of(SplitJobs))
    for number in range(6):
        run.ask("g0-0", "add", number, number + 1)
    run.go(5)
    assert len(attempts) == 6 * 5
    leaders = ("g0-0", "g1-0")
    assert sorted(k for one in leaders for k, _ in run.rows(one, "given_up")) == [*range(1, 7)]
    assert not any(run.rows(one, "serving.given_count") for one in leaders)
    run.check()


@pytest.mark.campaign
@pytest.mark.parametrize("kind", ["", "groups"])
def test_generated_services_get_results_and_failures_under_all_faults(kind):
    runs = [run for number in range(3, 40, 4) for run in judged_runs(number, 3, kind)]
    assert {"job", "job.failed"} <= {name for run in runs for name in run.services[0].succeeded}


@pytest.mark.parametrize(
    "declare",
    [
        lambda: task(work, k=int, other=int).limits(seconds=float("nan")),
        lambda: task(work, k=int, other=int).limits(attempts=1.5),
        lambda: task(work, k=int, other=int).limits(concurrency=True),
        lambda: task(work, k=int, other=int).limits(seconds=1).limits(concurrency=1),
        lambda: timer(k=int).limits(attempts=1),
    ],
)
def test_wrong_limits_are_refused(declare):
    with pytest.raises(ProgramError) as raised:
        declare()
    assert raised.value.code == "SRV05"


def test_columns_may_have_the_names_of_limits():
    declared = task(lambda key, attempts, error: 0, attempts=int, error=str).limits(attempts=2)
    assert [one.name for one in declared.failed.columns] == ["attempts", "error", "error_"]
