"""No task ends a node, holds up another task, runs without need, or uses up the clients' keys."""

import threading

import pytest

from benchmarks.embedded import free_ports
from bloomish import join
from bloomish.runtime.client.service.task_runner import AT_ONCE
from bloomish.runtime.node.status.health import _node_warnings
from tests.services.programs import chores
from tests.waiting import until


@pytest.fixture
def node(tmp_path):
    chores.BEGUN.clear()
    chores.ANSWERS.clear()
    file, (port,) = tmp_path / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{chores.__name__}"\n[nodes]\nchores-0 = "127.0.0.1:{port}"\n')
    with join(file, name="chores-0", data=tmp_path) as joined:
        yield joined
    chores.ANSWERS.set()


@pytest.mark.slow
@pytest.mark.parametrize(("operation", "table"), [("add", "todo"), ("add_awaited", "awaited")])
def test_whatever_a_function_raises_its_row_is_tried_again(node, operation, table):
    jobs = ["exit!", "stop!", "cancel!", "key!"]
    node.ask(operation, [*jobs, "always"])
    until(lambda: node.contents(table) == [("always",)])
    assert [chores.BEGUN.count(job) for job in jobs] == [2] * 4
    until(
        lambda: "SystemExit('cannot read it')" in "".join(dict(_node_warnings(node.status(), ())))
    )
    node.ask("cancel", idempotency_key="more results than `remember` allows have not used it up")


@pytest.mark.slow
def test_hung_work_holds_up_no_other_task_and_cancelled_work_does_not_begin(node):
    node.ask("add", [f"hang {number}" for number in range(3 * AT_ONCE)])
    until(lambda: len(chores.BEGUN) == AT_ONCE)
    assert all(one.daemon for one in threading.enumerate() if one.name == "bloomish task")
    node.ask("add_awaited", ["mail"])
    until(lambda: not node.contents("awaited"))
    node.ask("cancel")
    until(lambda: not node.contents("serving.work"))
    node.ask("add", ["last"])
    chores.ANSWERS.set()
    until(lambda: not node.contents("todo"))
    assert chores.BEGUN[AT_ONCE:] == ["mail", "last"]
