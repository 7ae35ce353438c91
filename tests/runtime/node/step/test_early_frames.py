"""Which frames of a replica leave before its sync."""

import pytest

from bloomish import Address, Program, channel, compile, input, scratch, table, variables
from bloomish.programs.log.paxos import Log
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import START_OF_DURABLE
from bloomish.runtime.node.step.core import Core, CoreConfig, SyncPolicy

node, text = variables("node text")


class Writing(Log):
    """Inherits a log, so all its channels have the log's path."""

    write = input(to=Address, text=str)
    letter = channel(to=Address, text=str, durable=True)

    letter(node, text) <~ write(node, text)  # fmt: skip


@pytest.mark.slow
def test_a_durable_channel_beside_a_log_waits_for_the_disk() -> None:
    made, nodes, early = compile(Writing), ["a", "b"], []
    evaluator = make_evaluator(made.program, made.externals, node="a", rosters={"replica": nodes})
    config = CoreConfig(nodes, "1", has_disk=True, send_early=early.extend)
    core = Core(made.program, evaluator, config)
    for rows in ([], [("b", "hello")]):
        early.clear()
        evaluator.insert("write", rows)
        ready = core.tick(0.0, bool)
        core.writes(syncing=True)
        core.mark_synced()
        frames = core.frames(ready)
    assert ready.sync is SyncPolicy.NOW and not early
    assert [body.startswith(START_OF_DURABLE) for _, body in frames if b"hello" in body] == [True]


class InSteps(Program):
    write = input(to=Address, text=str)
    letter = channel(to=Address, text=str)
    step = scratch(text=str)
    first = table(text=str, durable=True)
    second = table(text=str, durable=True)

    first(text) <= write(node, text)
    letter(node, text) <~ write(node, text)  # fmt: skip
    step(text) <+ write(node, text)  # fmt: skip
    second(text) <= step(text)


def test_watched_queries_learn_of_the_writes_after_a_tick_that_has_sent_rows() -> None:
    made = compile(InSteps)
    evaluator = make_evaluator(made.program, made.externals, node="a")
    config = CoreConfig(["a", "b"], "1", has_disk=True, send_early=id)
    core = Core(made.program, evaluator, config)
    evaluator.insert("write", [("b", "hello")])
    assert [[*packed] for packed in core.tick(0.0, bool).changes] == [["first"], ["second"]]
