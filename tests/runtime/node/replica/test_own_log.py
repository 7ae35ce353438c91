"""A log of one's own declares what the runtime may know."""

import asyncio
from types import SimpleNamespace

from bloomish import Address, Max, Program, _, channel, here, input, notin, table, use, variables
from bloomish.programs.log.status import LogStatus
from bloomish.runtime.node.step import tick_loop
from tests.runtime.node.clients.test_requests import Caller, started
from tests.runtime.node.step.test_ticks import insert
from tests.runtime.node.support import in_virtual_time, now

number, replica = variables("number replica")


class OwnLog(Program):
    """Clients play the other replica."""

    status = use(LogStatus)
    propose = input(number=int)
    decide = input(number=int)
    lose = input(replica=Address)
    ping = channel(to=Address)
    next = table(number=Max(int))
    open = table(number=int)
    lost = table(replica=Address)

    next(number + 1) <= propose(number)
    open(number) <= propose(number)
    open(number) < -(open(number) & decide(number))
    lost(replica) <= lose(replica)

    status.heartbeats <= [("ping",)]
    status.position(1, number) <= next(number)
    status.member(here, False) <= next(_)
    status.member("y-0", False) <= next(_) & notin(lost("y-0"))
    status.member(replica, True) <= lost(replica)
    status.leader(here, True) <= next(_)
    status.voting(True) <= next(_)
    status.next_command(number) <= next(number)
    status.undecided(number) <= open(number)


@in_virtual_time
async def test_status_readiness_and_decided_follow_the_declarations(monkeypatch) -> None:
    monkeypatch.setattr(tick_loop, "time", SimpleNamespace(monotonic=now, time=now))
    node = started(OwnLog)
    assert "no vote" in node.why_not_ready()
    assert node.core.replica.logs.heartbeats == {"OwnLog.ping"}
    await insert(node, "propose", (4,))
    (log,) = node.administration.status()["logs"]
    assert (log["path"], log["behind"], log["leads"], log["quorum"]) == ("status", 4, True, True)
    caller = Caller(node)
    caller.ask(1, "decided")
    await asyncio.sleep(6)
    assert await caller.answers() == [] and "no command of this node" in node.why_not_ready()
    await insert(node, "decide", (4,))
    assert await caller.answers() == [(1, None, None)] and node.why_not_ready() == ""
    await insert(node, "lose", ("y-0",))
    assert node.why_not_ready() == "a majority of the replicas is missing: y-0"
    await node.close()
