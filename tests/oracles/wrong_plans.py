"""Wrong plans as data, each with the oracle that must object to it.

Remove a case only with a reason in the commit.  If the planner stops making one of these plans,
give the case a `spoil` that makes it again.

The programs have the notation of `tests/analysis/coordination/case_files.py`.
"""

from collections.abc import Callable
from typing import NamedTuple

from bloomish import function
from tests.analysis.audit import programs
from tests.runtime.simulation.coordinated import planted


class WrongPlan(NamedTuple):
    program: str
    oracle: str | None
    """The "audit", the "rehearsal" or the "judge".  It is None if none of them objects yet."""
    objection: str = ""
    """The guarantee of an open need, a law of the rehearsal, or the kind of a violation."""
    spoil: Callable | PlannedAs | None = None
    """Makes a right plan wrong.  Without it, the plan is wrong as `coordinate` makes it."""
    mechanism: str = ""
    inserts: tuple = ()
    """The run: the second, the node, the input and the row of each insert."""
    faults: str = ""
    rates: str = ""
    harm: tuple = ()
    """A node, a collection, and the wrong rows with which the run ends there."""


@function
def is_address(text: str) -> bool:
    return "@" in text


def without_coordination(deployed):
    """Stands for the original program, which the test puts in the place of the plan."""


class PlannedAs(NamedTuple):
    """Stands for the plan of the program with another text, as if the planner had misread it."""

    old: str
    new: str


BURST = tuple((0.5 + n / 1000, "client-0", "put", (0, n + 1)) for n in range(24))
REGISTER = """  server{}:
    {}
    value(k, v) <+- {channel}(_, k, v)
  client:
    {channel}(x, k, v) <~ put(k, v) & servers(x)
"""
ONE_SERVER = REGISTER.format("", "pass", channel="a")
COPIES = REGISTER.format(" * 3", 'assume("copies", value)', channel="a")
TALLY = f"""  server:
    {programs.adding("a")}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
TWO_CHANNELS = """  server:
    value(k, v) <+- a(_, k, v)
    value(k, v) <- b(_, k, _) & value(k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
"""
RENTAL = """  dock:
    gone(k, 0) <+ drop(k, _)
    done(k, v) <= a(_, k, v) & notin(gone(k, _))
    assume("decides", done)
  bank:
    value <= [(0, 100)]
    value(0, n - v) <+- b(_, _, v) & value(0, n) & (n >= v)
    assume("decides", value)
  client:
    a(x, k, v) <~ put(k, v) & docks(x)
    b(x, k, v) <~ put(k, v) & banks(x)
    assume("together", a, b)
"""

PLANTED = {
    "a row for a durable table may be lost": WrongPlan(
        TALLY.replace(programs.adding("a"), "seen(k, v) <= a(_, k, v)"),
        "audit",
        "once",
        without_coordination,
    ),
    "two rows may share a tick": WrongPlan(
        programs.MUTUAL, "audit", "one at a time", without_coordination
    ),
    "a delete may overtake a write": WrongPlan(
        TWO_CHANNELS, "audit", "order", without_coordination
    ),
    "copies have no log": WrongPlan(COPIES, "audit", "copies", without_coordination),
    "a transfer has no commit": WrongPlan(
        programs.bank(), "audit", "transaction", without_coordination
    ),
    "a final lookup does not wait": WrongPlan(
        programs.LOOKUP, "audit", "final", without_coordination
    ),
    "a row is sent only once": WrongPlan(
        ONE_SERVER, "rehearsal", "lost once", planted.all_channels_are_plain
    ),
    "a log lets an old write of one client win": WrongPlan(
        COPIES,
        "judge",
        "overtaken:",
        planted.no_command_follows_another,
        inserts=BURST,
        rates="reorder=0.5",
    ),
    "a FIFO channel swaps rows": WrongPlan(
        REGISTER.format("", "pass", channel="d"),
        "judge",
        "out of order:",
        planted.no_channel_is_fifo,
        inserts=BURST,
        rates="reorder=0.5",
    ),
    "tables that vary wait for a log": WrongPlan(
        REGISTER.format(" * 3", 'assume("varies", value)', channel="a"),
        "judge",
        "needless wait:",
        mechanism="paxos",
        inserts=BURST[:1],
    ),
    "a counter hides a refusal": WrongPlan(
        programs.transaction(f'assume("decides", value); {programs.TAKING} & (n > 9)'),
        "judge",
        "torn transaction:",
        PlannedAs('"decides", value);', '"decides", other);'),
        inserts=((1, "client-0", "put", (0, 1)), (2, "client-0", "put", (0, 2))),
    ),
    "a table changes for ever": WrongPlan(
        TALLY, "judge", "no rest:", planted.a_table_spins, inserts=BURST[:1]
    ),
}
"""A fault for each kind of objection that the tables of the oracles' own tests lack."""

FOUND = {
    "stated copies take their own edits first": WrongPlan(
        """  server * 2:
    assume("copies", value)
    view(k, v) <= put(k, v) & notin(value(k, _))
    value(k, v) <+- view(k, v)
    a(x, k, v) <~ view(k, v) & servers(x) & (x != here)
    value(k, v) <+ a(_, k, v) & notin(value(k, _))
""",
        "judge",
        "copies differ:",
        inserts=((1, "server-0", "put", (0, 1)), (1, "server-1", "put", (0, 2))),
    ),
    "the accounts of branches are called copies": WrongPlan(
        """  branch * 3:
    assume("copies", value)
    value <= [(0, 100)]
    value(0, n - v) <+- move(x, _, _, v) & value(0, n) & (n >= v)
    a(x, 0, v) <~ move(x, _, _, v) & value(0, n) & (n >= v)
    value(0, n + v) <+- a(_, _, v) & value(0, n)
    view(0, 0) <= ask(_, _) & notin(other(0, _))
    view(0, 0) <= b(_, _, _) & notin(other(0, _))
    other(0, n) <+ view(0, 0) & value(0, n)
    b(x, 0, 0) <~ view(0, 0) & branchs(x) & (x != here)
""",
        "judge",
        "copies differ:",
        inserts=((1, "branch-0", "move", ("branch-1", "branch-1", 0, 5)),),
    ),
    "a relay takes a list apart": WrongPlan(
        """  wire:
    listed = channel(to=Address, k=int, member=str)
    passed = channel(to=Address, k=int, member=str)
  server:
    members = table(k=int, member=str, durable=True)
    members(k, v) <- passed(_, k, _) & members(k, v)
    members(k, v) <+ passed(_, k, v)
  relay:
    value(0, k) <+- listed(_, k, _)
    passed(x, k, v) <~ listed(_, k, v) & servers(x)
  client:
    from tests.oracles.wrong_plans import is_address
    choose = input(k=int, members=SetUnion(str))
    listed(x, k, v) <~ choose(k, n) & each(v, n) & is_address(v) & relays(x)
""",
        "rehearsal",
        "calm",
        mechanism="fifo",
        inserts=((1, "client-0", "choose", (0, frozenset({"a@x", "b@x"}))),),
        harm=("server-0", "members", [(0, "b@x")]),
    ),
    "a part that only shows votes yes, so a locked bike is paid": WrongPlan(
        RENTAL,
        "judge",
        "torn transaction:",
        planted.each_vote_is_yes,
        inserts=((1, "dock-0", "drop", (7, 0)), (2, "client-0", "put", (7, 10))),
        harm=("bank-0", "value", [(0, 90)]),
    ),
    "a checkout after the declared end pays for half a cart": WrongPlan(
        """  shop:
    seen(k, v) <= a(_, k, v)
    view(k, sum_(v)) <= ask(k, _) & seen(k, v)
    noted(k, v) <+ view(k, v) & notin(noted(k, _))
  client:
    finished = input(k=int)
    assume("ends", finished, key="k")
    a(x, k, v) <~ put(k, v) & shops(x)
""",
        None,
        inserts=(
            (0.5, "client-0", "put", (1, 10)),
            (1.2, "client-0", "put", (1, 5)),
            (1.3, "client-0", "finished", (1,)),
            (1.4, "shop-0", "ask", (1, 0)),
        ),
        faults="oneway client-0>shop-0 1-2",
        harm=("shop-0", "noted", [(1, 10)]),
    ),
    "a payment to the account of the fees vanishes": WrongPlan(
        """  server:
    value <= [(0, 0), (1, 100)]
    a.refuse("too little") <= a(_, k, v) & value(k, n) & (n < v)
    a.refuse("no account") <= a(_, k, _) & notin(value(k, _))
    value(k, n - v) <+- a(_, k, v) & value(k, n)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    value(k, n + v) <+- c(_, k, v) & value(k, n)
    assume("decides", value)
  client:
    a(x, 1, v + 1) <~ put(_, v) & servers(x)
    b(x, k, v) <~ put(k, v) & servers(x)
    c(x, 0, 1) <~ put(_, _) & servers(x)
    assume("together", a, b, c)
""",
        "judge",
        "lost:",
        planted.no_parts_take_turns,
        inserts=((1, "client-0", "put", (0, 10)),),
        harm=("server-0", "value", [(0, 0), (1, 100)]),
    ),
    "the second order of a customer vanishes": WrongPlan(
        """  depot:
    value <= [(0, 5)]
    a.refuse("sold out") <= a(_, _, _) & value(0, n) & (n < 1)
    value(0, n - 1) <+- a(_, _, _) & value(0, n)
  club:
    other(k, v) <+ b(_, k, v) & notin(other(k, _))
    assume("optional", other)
  client:
    a(x, k, v) <~ put(k, v) & depots(x)
    b(x, k, v) <~ put(k, v) & clubs(x)
    assume("together", a, b)
""",
        "judge",
        "torn transaction:",
        PlannedAs('"optional", other', '"decides", other'),
        inserts=((1, "client-0", "put", (7, 1)), (2, "client-0", "put", (7, 2))),
        harm=("depot-0", "value", [(0, 4)]),
    ),
    "one full mailbox stops the mail of all": WrongPlan(
        """  host * 2:
    gone(k, 0) <+ drop(k, _)
    a.refuse("full") <= a(_, k, _) & gone(k, _)
    seen(k, v) <+ a(_, k, v)
  client:
    send = input(v=int, users=SetUnion(int))
    home = scratch(k=Key(int), node=Address)
    home(index(x), x) <= hosts(x)
    a(x, k, v) <~ send(v, n) & each(k, n) & home(k % 2, x)
    assume("apart", a)
""",
        "judge",
        "lost:",
        PlannedAs('"apart"', '"together"'),
        inserts=((1, "host-0", "drop", (2, 0)), (2, "client-0", "send", (7, frozenset({1, 2})))),
        harm=("host-1", "seen", []),
    ),
    "one read of two shards sees half a transfer": WrongPlan(
        """  wire:
    counted = channel(to=Address, node=Address, k=int, v=int)
  server * 2:
    assume("varies", value); assume("decides", value)
    value <= [(0, 1000)]
    value(0, n - v) <+- a(_, _, v) & value(0, n) & (n >= v)
    value(0, n + v) <+- b(_, _, v) & value(0, n)
    counted(x, here, k, n) <~ c(_, k, _) & value(0, n) & readers(x)
  client:
    a(x, k, v) <~ move(x, _, k, v)
    b(y, k, v) <~ move(_, y, k, v)
    assume("together", a, b)
  reader:
    counts = table(node=Address, k=int, v=int)
    c(x, k, 0) <~ ask(k, _) & servers(x)
    counts(x, k, n) <= counted(_, x, k, n)
    torn = table(v=int)
    torn(1) <= counts(x, k, n) & counts(y, k, m) & (x != y) & (n + m != 2000)
    assume("together", c)
""",
        "audit",
        "transaction",
        PlannedAs('"together", c', '"apart", c'),
        inserts=tuple(
            (1 + n / 50, *insert)
            for n in range(100)
            for insert in (
                ("reader-0", "ask", (n, 0)),
                ("client-0", "move", ("server-0", "server-1", n, 1)),
            )
        ),
        rates="loss=0.1,reorder=0.5,split=0.5",
        harm=("reader-0", "torn", [(1,)]),
    ),
    "two clients draw the same number": WrongPlan(
        """  wire:
    get = channel(to=Address, client=Address, k=int)
  server:
    value <= [(0, 0)]
    answer(x, k, n) <~ get(_, x, k) & value(0, n)
    value(0, v) <+- a(_, _, v)
  client * 2:
    get(x, here, k) <~ ask(k, _) & servers(x)
    a(x, k, n + 1) <~ answer(_, k, n) & servers(x)
""",
        None,
        inserts=((1, "client-0", "ask", (1, 0)), (1, "client-1", "ask", (2, 0))),
        harm=("server-0", "value", [(0, 1)]),
    ),
}
"""Plans that `coordinate` has made for programs of users."""
