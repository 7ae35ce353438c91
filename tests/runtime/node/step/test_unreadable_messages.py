"""No durable row is lost because its receiver cannot read it, or because it makes a tick fail."""

import asyncio

import pytest

from bloomish import Address, Program, _, channel, compile, input, table, tick_number, variables
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.node.recovery import saved_rows
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.step.core import Core, CoreConfig
from tests.runtime.node.clients.test_requests import Caller, started
from tests.runtime.node.step.test_fifo_channels import CORES, step
from tests.runtime.node.step.test_ticks import Queue
from tests.runtime.node.support import in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
(number,) = variables("number")


class Old(Program):
    sold = channel(to=Address, number=int, fifo=True)
    give = input(number=int)
    sales = table(tick=int, share=int, durable=True)

    sales(tick_number(), 60 // number) <= sold(_, number)
    sales(tick_number(), 60 // number) <= give(number)


SOLD = next(one.wire for one in compile(Old).program.collections if one.name == "sold")
UNREADABLE = pytest.mark.parametrize(("wire", "value"), [("Till.refunded", 7), (SOLD, "x" * 2000)])


def message(number, wire, value, first=1):
    return pack([MessageKind.KEPT, "stream", first, number, pack({wire: [("x-0", value)]})])


class Sender(Queue):
    """Notes up to which number the node has acknowledged the messages of y-0."""

    acknowledged = 0

    def __init__(self, node):
        super().__init__(node, "y-0")
        self.node = node

    def send(self, body):
        self.acknowledged = unpack_message(body)[2]

    async def sends(self, *frames):
        for frame in frames:
            self.node.loop.on_rows_arrived("y-0", 1, 1, frame)
            self.node.loop.on_read_finished()
        await asyncio.sleep(1)


async def answer(node, *request):
    caller = Caller(node)
    caller.ask(1, *request)
    await asyncio.sleep(1)
    ((_number, error, result),) = await caller.answers()
    assert error is None
    return result


def problems(node):
    found = assess_health({"x-0": node.administration.status()}).problems
    return [text for text in found if "the disk has only" not in text]


def shares(evaluator):
    return [share for _tick, share in evaluator.contents("sales")]


@CORES
@UNREADABLE
def test_a_core_neither_takes_nor_acknowledges_it(kind, wire, value):
    made = compile(Old)
    evaluator = make_evaluator(made.program, made.externals, node="x-0", which=kind[0])
    config = CoreConfig({"x-0", "y-0"}, "1", has_disk=True, send_early=print, is_lent=kind[1])
    core = Core(made.program, evaluator, config)
    step(core)
    evaluator.insert("give", [(60,)])
    core.receive_durable("y-0", message(1, wire, value))
    core.receive_durable("y-0", message(2, SOLD, 2))
    assert core.unreadable.status() == []  # a lossy message would not come again
    core.receive_durable("y-0", message(1, wire, value))
    assert step(core)[2] == [] and shares(evaluator) == [1]
    assert [(one["channel"], one["rows"]) for one in core.unreadable.status()] == [(wire, 1)]
    core.discard_unreadable()
    acknowledgements = step(core)[2] + step(core)[2]
    assert unpack_message(acknowledgements[-1][1])[2] == 2 and shares(evaluator) == [1, 30]


@UNREADABLE
@in_virtual_time
async def test_status_names_it_until_it_is_discarded_on_disk(tmp_path, wire, value):
    node = started(Old, tmp_path)
    sender = Sender(node)
    frames = message(1, SOLD, 1), message(2, wire, value), message(3, SOLD, 3)
    await sender.sends(*frames, *frames)
    assert sender.acknowledged == 1
    (problem,) = problems(node)
    assert f"cannot read 1 durable row from y-0, beginning with {wire}('x-0', " in problem
    assert "`bloomish rejected --discard x-0`" in problem
    assert len(await answer(node, "discard_unreadable")) == 1
    await sender.sends(*frames, *frames)
    assert sender.acknowledged == 3 and not problems(node)
    assert shares(node.evaluator) == [60, 20]
    await node.close()
    node = started(Old, tmp_path)
    ((_serial, _name, row, _reason, kind, *_place),) = await answer(node, "dropped_rows", 0)
    assert (row, kind) == ((repr(("x-0", value)),), "unreadable")
    await node.close()


@in_virtual_time
async def test_a_rejected_durable_row_outlives_a_restart_unless_it_was_replayed(tmp_path):
    node = started(Old, tmp_path)
    sender = Sender(node)
    await sender.sends(message(1, SOLD, 0), message(2, SOLD, 0))
    await answer(node, "insert", "give", ((0,),))  # its client hears of that
    assert sender.acknowledged == 2
    assert await answer(node, "replay", (1,)) == 1  # it fails again, under a new number
    await node.close()
    node = started(Old, tmp_path)
    listed = await answer(node, "dropped_rows", 0)
    assert [(entry[1], entry[2], entry[4]) for entry in listed] == [
        ("sold", ("x-0", 0), "rejected")
    ] * 2
    warnings = assess_health({"x-0": node.administration.status()}).warnings
    assert any("has dropped 2 rows of sold" in warning for warning in warnings)
    await node.close()


@in_virtual_time
async def test_only_the_latest_rows_are_saved(tmp_path, monkeypatch):
    node = started(Old, tmp_path)
    saved = saved_rows.SavedRows(node.upkeep.store)
    saved.add([(None, (number,)) for number in range(1005)])
    assert saved_rows.SavedRows(node.upkeep.store).rows() == [(n,) for n in range(5, 1005)]
    monkeypatch.setattr(saved_rows, "MOST_BYTES", 100)
    saved.add([(None, ("x" * 200,))])
    assert saved_rows.SavedRows(node.upkeep.store).rows() == [("x" * 200,)]
    await node.close()
