"""Small programs on the border between replicas that agree and replicas that do not."""

from bloomish import Address, Key, Program, _, argmin, channel, here, input, notin, now, random
from bloomish import Max, min_, roster, scratch, table, variables

to, v, who, x = variables("to v who x")


class Start(Program):
    """Replicas that collect rows and tell each other."""

    peers = roster("node")
    put = input(x=int)
    rm = input(x=int)
    have = table(x=int, durable=True)
    gone = table(x=int, durable=True)
    st = channel(to=Address, x=int)
    bye = channel(to=Address, x=int)
    one = scratch(v=float)
    r = channel(to=Address, v=float)
    got = table(v=float, durable=True)

    have(x) <= put(x)
    have(x) <= st(_, x)
    st(to, x) <~ have(x) & peers(to)


class StoredAndTold(Start):
    """A choice is stored, and the table is told."""

    Start.gone(x) <+ Start.rm(x) & Start.have(x)
    Start.gone(x) <= Start.bye(_, x)
    Start.bye(to, x) <~ Start.gone(x) & Start.peers(to)


class ChoiceOfChoices(Start):
    """A choice depends on the choices of other nodes, in a cycle through a channel."""

    Start.have(x + 1) <+ Start.rm(x) & Start.have(x)


class DrawnOnce(Start):
    """A random number is drawn once, then sent."""

    Start.one(random()) <= Start.rm(_)
    Start.r(to, v) <~ Start.one(v) & Start.peers(to)
    Start.got(v) <= Start.r(_, v)


class ToldOnce(Start):
    """A partition loses the operation for one node."""

    Start.gone(x) <= Start.bye(_, x)
    Start.bye(to, x) <~ Start.rm(x) & Start.have(x) & Start.peers(to)


class ToldToOthers(Start):
    """The origin forgets its own choice."""

    Start.gone(x) <= Start.bye(_, x)
    Start.bye(to, x) <~ Start.rm(x) & Start.have(x) & Start.peers(to) & (to != here)


class NeverTold(Start):
    """A choice is used at home."""

    Start.gone(x) <+ Start.rm(x) & Start.have(x)


class ToldToOne(Start):
    """A choice is told to one random peer."""

    pick = scratch(to=Address)

    pick(argmin(to, by=random())) <= Start.rm(_) & Start.peers(to)
    Start.bye(to, x) <~ Start.rm(x) & pick(to)
    Start.gone(x) <= Start.bye(_, x)


class DrawnForEach(Start):
    """Each receiver hears another number."""

    Start.r(to, random()) <~ Start.rm(_) & Start.peers(to)
    Start.got(v) <= Start.r(_, v)


class AlwaysNow(Start):
    """A new row at every tick."""

    Start.r(to, now()) <~ Start.have(_) & Start.peers(to)
    Start.got(v) <= Start.r(_, v)


class DeletionRaces(Start):
    """A deletion races with an insert."""

    add = channel(to=Address, x=int)

    add(to, x) <~ Start.put(x) & Start.peers(to)
    Start.gone(x) <= add(_, x)
    Start.bye(to, x) <~ Start.rm(x) & Start.peers(to)
    Start.gone(x) <- Start.bye(_, x)


class FirstValue(Start):
    """Each node keeps what came first."""

    reg = table(k=Key(int), x=int)

    reg(0, min_(x)) <+ Start.have(x) & notin(reg(0, _))


class Numbered(Start):
    """Each node numbers its rows with a counter, and declares that number a key."""

    rows = table(id=Key(int), by=Key(Address), x=int, durable=True)
    tell = channel(to=Address, id=int, by=Address, x=int)
    last = scratch(id=Max(int))

    last(0) <= Start.peers(_)
    last(v) <= rows(v, _, _)
    rows(v + 1, here, x) <+ Start.put(x) & last(v)
    tell(to, v, who, x) <~ rows(v, who, x) & Start.peers(to)
    rows(v, who, x) <= tell(_, v, who, x)


class OnlyForMe(Start):
    """Each node shows what its own users gave it."""

    mine = table(x=int)

    mine(x) <= Start.put(x)


class Addressed(Start):
    """Each node shows its own address beside what all nodes are told."""

    mine = table(node=Address, x=int)

    mine(to, x) <= Start.st(to, x)
