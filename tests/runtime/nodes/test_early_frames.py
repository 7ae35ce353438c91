"""Which frames of a replica leave before its sync."""

from bloomish import Address, channel, compile, input, variables
from bloomish.programs.log.paxos import Log
from bloomish.runtime.evaluators import make_evaluator
from bloomish.runtime.network.framing import START_OF_DURABLE
from bloomish.runtime.node.core import Core, Sync

node, text = variables("node text")


class Writing(Log):
    """Inherits a log, so all its channels have the log's path."""

    write = input(to=Address, text=str)
    letter = channel(to=Address, text=str, durable=True)

    letter(node, text) <~ write(node, text)  # fmt: skip


def test_a_durable_channel_beside_a_log_waits_for_the_disk() -> None:
    made, nodes, early = compile(Writing), ["a", "b"], []
    evaluator = make_evaluator(made.program, made.externals, node="a", rosters={"replica": nodes})
    core = Core(made.program, evaluator, nodes, "1", has_disk=True, send_early=early.extend)
    for rows in ([], [("b", "hello")]):
        early.clear()
        evaluator.insert("write", rows)
        ready = core.tick(0.0, bool)
        core.writes(syncing=True)
        core.synced()
        frames = core.frames(ready)
    assert ready.sync is Sync.NOW and not early
    assert [body.startswith(START_OF_DURABLE) for _, body in frames if b"hello" in body] == [True]
