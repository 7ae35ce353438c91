"""Commands that wait for their log do not slow each other down, even if there are a million."""

import time
from collections.abc import Sequence
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from bloomish import Address, Program, input, table, use, variables
from bloomish.notation.program import compile
from bloomish.programs.log.ordering import FOLLOWS, WINDOW, Windowed
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.replica.log_state import LogStateReader

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
replica, word = variables("replica word")


class Speaker(Program):
    order = use(Windowed)
    say = input(word=str)
    leader = table(replica=Address)

    leader <= [("replica-0",)]
    order.target(replica) <= leader(replica)
    order.submit(word) <= say(word)


PROGRAM = compile(Speaker)


def speaker(waiting: int) -> Evaluator:
    """Return a node with this many commands in its outbox."""
    node = make_evaluator(PROGRAM.program, PROGRAM.externals, node="speaker-0", which="engine")
    node.tick()
    node.insert("say", [(f"word {number}",) for number in range(waiting)])
    accept(node, 0, 0)
    return node


def accept(node: Evaluator, first: int, end: int) -> None:
    """Let the log accept the commands with these numbers."""
    node.set_arrivals(
        [*node.arrivals(), *(("order.accepted", ("speaker-0", n)) for n in range(first, end))]
    )
    node.tick()
    node.tick()
    node.frames()


@pytest.mark.slow
def test_an_accepted_command_costs_the_same_however_many_wait() -> None:
    def seconds(waiting: int) -> float:
        node = speaker(waiting)
        started = time.process_time()
        for first in range(0, 4 * WINDOW, 100):
            accept(node, first, first + 100)
        return time.process_time() - started

    assert min(seconds(50_000) for _ in range(2)) < 4 * min(seconds(5_000) for _ in range(3))


def test_who_waits_for_a_decision_does_not_read_all_that_waits() -> None:
    node = speaker(5 * WINDOW)
    read = []

    def contents(collection: str) -> Sequence[Row]:
        rows = node.contents(collection)
        read.append(len(rows))
        return rows

    watched = SimpleNamespace(name="engine", program=PROGRAM.program, contents=contents)
    replica = Mock(logs=LogStateReader(PROGRAM.program, watched))
    host = Mock(core=Mock(evaluator=watched, replica=replica), stopped=None)
    host.core.delivery.sends = False
    host.core.delivery.unacknowledged.return_value = {}
    others = {name: Mock() for name in ("values", "loop", "commits", "traffic")}
    others["commits"].is_paused_by_backup = False
    clients = ClientRequests(PROGRAM.program, node=host, observer=Mock(outputs=[]), **others)
    client = Mock()
    clients.on_connect(client)
    clients.request(client, (7, 1, "decided", ()))
    node.insert("say", [("later",)])
    for first in range(0, 5 * WINDOW, 100):
        clients.after_ticks([], [])()
        assert not client.send.called, f"{first} of {5 * WINDOW} commands are in the log"
        accept(node, first, first + 100)
    clients.after_ticks([], [])()
    assert client.send.called and max(read) <= 1
    assert node.contents("order.outstanding") == [(5 * WINDOW, FOLLOWS, "later")]
