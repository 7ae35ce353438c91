"""Schedules, heartbeats that expire, replies that overwrite each other, and copies in two roles."""

import pytest

from bloomish import Cluster, coordinate
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault, NodeFault
from tests.analysis.coordination.case_files import Case
from tests.analysis.subtraction.test_ledger import entries, planned, played

pytestmark = pytest.mark.slow
STAMPS = "last = table(k=Key(int), t=float, durable=True)"
REMINDING = f"""  server:
    {{server}}
  client:
    {STAMPS}
    last(k, 0.0) <+ put(k, _) & notin(last(k, _))
    a(x, k, 0) <~ beat(_) & last(k, v) & (now() > v + 86400.0) & servers(x)
    last(k, now()) <+- beat(_) & last(k, v) & (now() > v + 86400.0)
    {{client}}
"""
RINGING = "done(k, v) <= a(_, k, v)"


def test_a_schedule_loses_no_row():
    made = planned(REMINDING.format(server=RINGING, client=""))
    drop = MessageFault("drop", "client-0", "server-0", 1)
    world = played(made, [(0.1, "client-0", "put", (1, 0))], [drop])
    assert world.outputs("server-0", "done") == [(1, 0)] and made.strict_status == 0


@pytest.mark.parametrize(
    ("server", "client"),
    [
        (
            f"{RINGING}; b(x, k, v) <~ a(_, k, v) & clients(x)",
            "last(k, v) <- b(_, k, _) & last(k, v)",
        ),
        ("value(k, v) <+- a(_, k, v)", ""),
    ],
    ids=["a retry", "a heartbeat"],
)
def test_a_row_that_a_later_one_makes_up_for_is_no_schedule(server, client):
    made = planned(REMINDING.format(server=server, client=client))
    assert [one.kind for one in made.plan.questions] == ["idempotent"]


HEARTBEAT = f"""  server:
    {STAMPS}
    last(k, now()) <+- a(_, k, _)
    last(k, v) <- beat(_) & last(k, v) & (now() - v > 2.0)
    done(k, 0) <= beat(_) & last(k, v) & (now() - v > 2.0)
  client:
    a(x, 1, 0) <~ beat(_) & servers(x)
"""


def test_a_late_copy_of_a_heartbeat_revives_no_dead_node():
    made = planned(HEARTBEAT)
    assert entries(made, "Wire.a") == [("lossy", "for ever")] and made.strict_status == 0
    crash = NodeFault("crash", "client-0", 3 * SECOND // 2)
    copy = MessageFault("duplicate", "client-0", "server-0", 1, 5 * SECOND)
    assert played(made, [], [crash, copy], seconds=12).outputs("server-0", "done") == [(1, 0)]


REPLYING = """  wire:
    pay = channel(to=Address, who=Address, k=int)
    back = channel(to=Address, who=Address, k=int)
  bank:
    answer(x, k, 1) <~ pay(_, x, k)
  office:
    answer(x, {key}, 2) <~ back(_, x, k)
  client:
    value(k, 0) <+ put(k, _) & notin(value(k, _))
    pay(x, here, k) <~ put(k, _) & banks(x)
    back(x, here, k) <~ {cause} & offices(x)
    {write}
"""
OVERWRITING = "value(k, v) <+- answer(_, k, v)"


def replying(key="k", cause="drop(k, _) & value(k, _)", write=OVERWRITING):
    return planned(REPLYING.format(key=key, cause=cause, write=write))


def test_replies_of_two_roles_that_overwrite_each_other_are_a_question():
    (question,) = replying().plan.questions
    assert question.kind == "two routes" and "client.value" in question.text
    assert replying(write=f'{OVERWRITING}; assume("unordered", answer)').status == 0


@pytest.mark.parametrize(
    "change",
    [
        {"cause": "drop(k, _) & value(k, 1)"},
        {"cause": "answer(_, k, 1)"},
        {"write": f"{OVERWRITING} & value(k, n) & (v > n)"},
    ],
    ids=["after a state", "after the reply", "the greatest wins"],
)
def test_replies_whose_order_cannot_matter_are_no_question(change):
    assert not replying(**change).plan.questions


TWO_ROLES = """  east:
    value(k, v) <+- d(_, k, v)
    assume("copies", value)
  client * 2:
    wests = roster("west")
    d(x, k, v) <~ put(k, v) & easts(x)
    d(x, k, v) <~ {cause}(k, v) & wests(x)
    assume("apart", d)
"""


@pytest.mark.parametrize(("cause", "warnings"), [("put", 1), ("drop", 0)])
def test_copies_that_get_one_row_in_two_roles_get_a_warning(cause, warnings):
    (east, _), (client, _) = Case("", TWO_ROLES.format(cause=cause), {}).roles().values()
    made = coordinate(Cluster(east=east, west=east, client=client * 2))
    assert sum("only within one role" in one for one in made.plan.warnings) == warnings
