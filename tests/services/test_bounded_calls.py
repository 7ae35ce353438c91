"""No call and no row stops a service, and an error tells the truth about the effect."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from benchmarks.embedded import free_ports
from bloomish import Failed, NodeUnavailable, compile, join
from bloomish.analysis.services.compiler.slow_operations import may_take_long
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.service_structure import Written
from bloomish.programs.services.shop import Shop
from bloomish.runtime.client.keepalive import MOVE, monitor_connection
from bloomish.runtime.node.status.health import _node_warnings
from tests.services.programs import slow
from tests.services.visits import notes_of
from tests.waiting import until

TOO_LONG = r"slow.py:\d+: the call takes too long: the limit is 0.5 s\n  help: "


def opened(folder, cluster="limited"):
    file, (port,) = folder / "cluster.toml", free_ports(1)
    file.write_text(
        f'program = "{slow.__name__}:{cluster}"\n[nodes]\nslow-0 = "127.0.0.1:{port}"\n'
    )
    return join(file, name="slow-0", data=folder)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with opened(tmp_path_factory.mktemp("slow")) as joined:
        yield joined


def applied(node):
    return node.ask("compute", 0).token.position


@pytest.mark.slow
@pytest.mark.parametrize("name", ["compute", "note", "steps_of"])
def test_an_endless_function_fails_its_call_and_enters_no_log(node, name):
    node.decided()
    before = applied(node)
    with pytest.raises(Failed, match=TOO_LONG):
        node.ask(name, -1)
    assert applied(node) == before + 1
    assert node.ask("steps_of", 3).rows == [(3,)]


def test_a_huge_join_fails_its_call_even_right_after_the_free_call_that_makes_it_huge(node):
    node.ask("fill", set(range(5_000)))
    with pytest.raises(Failed, match=TOO_LONG):
        node.ask("search", "k")
    assert node.ask("steps_of", 3).rows == [(3,)]


@pytest.mark.slow
def test_the_calls_beside_an_endless_one_succeed(tmp_path):
    async def main():
        async with opened(tmp_path) as node:
            await node.decided()
            calls = [node.ask("compute", n) for n in (3, 4, -1, 5, 6)]
            return await asyncio.gather(*calls, return_exceptions=True)

    assert [isinstance(one, Exception) for one in asyncio.run(main())] == [0, 0, 1, 0, 0]


@pytest.mark.slow
def test_without_a_time_limit_a_call_has_its_time_out(tmp_path):
    with opened(tmp_path, "unlimited") as node, ThreadPoolExecutor() as threads:
        node.decided()
        with pytest.raises((Failed, NodeUnavailable)):
            node.ask("compute", -1, timeout=0.5)
        assert threads.submit(node.ask, "steps_of", 3).result(30).rows == [(3,)]


@pytest.mark.slow
def test_the_reference_evaluator_keeps_the_limit_and_leaves_out_a_bad_row(tmp_path, monkeypatch):
    monkeypatch.setenv("BLOOMISH_EVALUATOR", "reference")
    with opened(tmp_path) as node:
        with pytest.raises(Failed, match=TOO_LONG):
            node.ask("compute", -1, timeout=60)
        test_a_due_rule_that_fails_on_one_row_fires_for_the_others(node)


def test_a_client_does_not_take_its_long_call_to_the_next_replica(monkeypatch):
    class Silent:
        open = has_others = True
        heard = False
        transport = type("Transport", (), {"get_extra_info": lambda self, name: None})()

        def give_up(self, why):
            self.open = False

    async def looks(busy):
        slept = []

        async def sleep(seconds):
            slept.append(seconds)

        with monkeypatch.context() as patched:
            patched.setattr(asyncio, "sleep", sleep)
            await monitor_connection(Silent(), asyncio.Future, lambda: True, lambda: busy)
        return sum(slept)

    assert [asyncio.run(looks(busy)) for busy in (0, 20)] == [MOVE, MOVE + 20]


def test_only_calls_with_a_function_or_an_unbounded_join_pay_for_a_trial():
    def long_calls(cls):
        service = Written(compile(cls).program)
        return [
            name
            for name in service.operations
            if may_take_long(service, ViewProperties(service), name)
        ]

    assert long_calls(slow.Slow) == ["compute", "note", "steps_of", "search"]
    assert "buy" not in long_calls(Shop)


def test_a_due_rule_that_fails_on_one_row_fires_for_the_others(node):
    for row in [("bad", 0.0, 0.0), ("good", 0.0, 1.0), ("never", None, 1.0), ("zero", 0.0, 2.0)]:
        node.ask("issue", *row)
    until(lambda: [row[0] for row in node.contents("passes")] == ["bad", "never"])
    (problem,) = (
        one for one, _ in _node_warnings(node.status(), ()) if "expire.due fails: " in one
    )
    assert 'passes("bad", 0.0, 0.0)' in problem


def test_an_optional_deadline_has_an_index():
    (note,) = (one for one in notes_of(slow.Slow) if "expire" in one.operations)
    assert "reads a range of passes" in note.text  # the rule also tests another column


@pytest.mark.slow
def test_a_call_whose_answer_no_message_can_carry_has_no_effect(node):
    for number in range(19):
        node.ask("send", number, chr(97 + number) * 900_000, timeout=60)
    with pytest.raises(Failed, match="more than 16 MiB"):
        node.ask("fetch", timeout=60)
    assert len(node.contents("mail")) == 19
