"""Replicated data types, written as different people would write them."""

from bloomish import Address, Key, LWWRegister, Max, MVRegister, Program, SetUnion, VectorClock, _
from bloomish import argmin, channel, count, each, here, input, max_, notin, now, periodic, random
from bloomish import index, roster, scratch, sum_, table, tick_number, variables

after, at, c, i, k, n, peer, s, t, tag, text, to, v, who, x = variables(
    "after at c i k n peer s t tag text to v who x"
)


class ObservedRemove(Program):
    """An OR-set: a removal names the tags that its user has seen. Replicas merge whole states."""

    peers = roster("node")
    add = input(item=str)
    remove = input(item=str)
    added = table(item=str, by=Address, tick=int, durable=True)
    removed = table(item=str, by=Address, tick=int, durable=True)
    share_added = channel(to=Address, item=str, by=Address, tick=int)
    share_removed = channel(to=Address, item=str, by=Address, tick=int)
    items = scratch(item=str)

    added(x, here, tick_number()) <= add(x)
    removed(x, who, t) <= remove(x) & added(x, who, t)
    share_added(to, x, who, t) <~ added(x, who, t) & peers(to)
    share_removed(to, x, who, t) <~ removed(x, who, t) & peers(to)
    added(x, who, t) <= share_added(_, x, who, t)
    removed(x, who, t) <= share_removed(_, x, who, t)
    items(x) <= added(x, who, t) & notin(removed(x, who, t))


class Deltas(Program):
    """An OR-set: each row is sent until it is acknowledged, and not to the node itself."""

    members = roster("replica")
    add = input(item=str, tag=int)
    remove = input(item=str)
    live = table(tag=int, item=str, durable=True)
    dead = table(tag=int, durable=True)
    new = channel(to=Address, origin=Address, item=str, tag=int)
    old = channel(to=Address, tag=int, origin=Address)
    got_new = channel(to=Address, who=Address, tag=int, item=str)
    got_old = channel(to=Address, who=Address, tag=int)
    knows_new = table(who=Address, tag=int, item=str, durable=True)
    knows_old = table(who=Address, tag=int, durable=True)
    shown = scratch(item=str)

    live(tag, x) <= add(x, tag)
    dead(tag) <+ remove(x) & live(tag, x)
    new(to, here, x, tag) <~ (
        live(tag, x) & members(to) & (to != here) & notin(knows_new(to, tag, x))
    )
    old(to, tag, here) <~ dead(tag) & members(to) & (here != to) & notin(knows_old(to, tag))
    live(tag, x) <= new(_, _, x, tag)
    dead(tag) <= old(_, tag, _)
    got_new(who, here, tag, x) <~ new(_, who, x, tag)
    got_old(who, here, tag) <~ old(_, tag, who)
    knows_new(who, tag, x) <= got_new(_, who, tag, x)
    knows_old(who, tag) <= got_old(_, who, tag)
    shown(x) <= live(tag, x) & notin(dead(tag))


class OneWire(Program):
    """A 2P-set: one channel carries both tables, and views stand between them and the channel."""

    everyone = roster("node")
    add = input(x=int)
    remove = input(x=int)
    added = table(x=int)
    removed = table(x=int)
    outgoing = scratch(kind=str, x=int)
    state = channel(to=Address, kind=str, x=int)
    incoming = scratch(kind=str, x=int)
    present = scratch(x=int)

    added(x) <= add(x)
    removed(x) <+ remove(x) & present(x)
    present(x) <= added(x) & notin(removed(x))
    outgoing("add", x) <= added(x)
    outgoing("remove", x) <= removed(x)
    state(to, k, x) <~ outgoing(k, x) & everyone(to)
    incoming(k, x) <= state(_, k, x)
    added(x) <= incoming("add", x)
    removed(x) <= incoming("remove", x)


class PairOfSets(Program):
    """A 2P-set whose state is two lattice values, merged by a timer."""

    beat = periodic(1.0)
    nodes = roster("node")
    add = input(x=int)
    remove = input(x=int)
    added = table(one=Key(int), all=SetUnion(int))
    removed = table(one=Key(int), all=SetUnion(int))
    gossip = channel(to=Key(Address), part=Key(str), all=SetUnion(int))
    present = scratch(x=int)
    gone = scratch(x=int)

    added(0, {x}) <= add(x)
    removed(0, {x}) <+ remove(x) & present(x)
    gossip(to, "added", s) <~ beat(_) & added(0, s) & nodes(to)
    gossip(to, "removed", s) <~ beat(_) & removed(0, s) & nodes(to)
    added(0, s) <= gossip(_, "added", s)
    removed(0, s) <= gossip(_, "removed", s)
    gone(x) <= removed(0, s) & each(x, s)
    present(x) <= added(0, s) & each(x, s) & notin(gone(x))


class Text(Program):
    """A text as an RGA: each letter says after which other one its writer put it."""

    beat = periodic(0.5)
    editors = roster("editor")
    type_ = input(text=str, after=int)
    erase = input(id=int)
    letters = table(id=int, by=Address, text=str, after=int, durable=True)
    erased = table(id=int, by=Address, durable=True)
    edits = channel(to=Address, id=int, by=Address, text=str, after=int)
    erasures = channel(to=Address, id=int, by=Address)
    last = scratch(id=Max(int))
    typed = scratch(rank=int, text=str, after=int)
    visible = scratch(id=int, by=Address, text=str, after=int)

    last(0) <= editors(_)
    last(max_(i)) <= letters(i, _, _, _)
    typed(index((after, text)), text, after) <= type_(text, after)
    letters(i + 1 + n, here, text, after) <+ typed(n, text, after) & last(i)
    erased(i, who) <+ erase(i) & letters(i, who, _, _)
    edits(to, i, who, text, after) <~ beat(_) & letters(i, who, text, after) & editors(to)
    erasures(to, i, who) <~ beat(_) & erased(i, who) & editors(to)
    letters(i, who, text, after) <= edits(_, i, who, text, after)
    erased(i, who) <= erasures(_, i, who)
    visible(i, who, text, after) <= letters(i, who, text, after) & notin(erased(i, who))


class Siblings(Program):
    """An MV register: concurrent writes are kept, and a write replaces those it has seen."""

    nodes = roster("node")
    write = input(value=str)
    versions = table(value=str, by=Address, tick=int)
    replaced = table(value=str, by=Address, tick=int)
    tell = channel(to=Address, value=str, by=Address, tick=int)
    drop = channel(to=Address, value=str, by=Address, tick=int)
    current = scratch(value=str)

    versions(x, here, tick_number()) <+ write(x)
    replaced(x, who, t) <+ write(_) & versions(x, who, t)
    tell(to, x, who, t) <~ versions(x, who, t) & nodes(to)
    drop(to, x, who, t) <~ replaced(x, who, t) & nodes(to)
    versions(x, who, t) <= tell(_, x, who, t)
    replaced(x, who, t) <= drop(_, x, who, t)
    current(x) <= versions(x, who, t) & notin(replaced(x, who, t))


class SiblingsInALattice(Program):
    """An MV register as one lattice value."""

    nodes = roster("node")
    write = input(value=str)
    clock = table(one=Key(int), seen=VectorClock())
    register = table(one=Key(int), held=MVRegister(str))
    clocks = channel(to=Key(Address), seen=VectorClock())
    values = channel(to=Key(Address), held=MVRegister(str))

    clock(0, {here: 0}) <= nodes(_)
    clock(0, c.tick(here)) <+ write(_) & clock(0, c)
    register(0, (c.tick(here), x)) <+ write(x) & clock(0, c)
    clocks(to, c) <~ clock(0, c) & nodes(to)
    values(to, v) <~ register(0, v) & nodes(to)
    clock(0, c) <= clocks(_, c)
    register(0, v) <= values(_, v)


class Gossip(Program):
    """Each second, a node sends all it knows to one other node, picked at random."""

    beat = periodic(1.0)
    peers = roster("node")
    hear = input(rumour=str)
    chosen = scratch(to=Address)
    known = table(rumour=str, first=Address)
    passed = channel(to=Address, rumour=str, first=Address)

    known(x, here) <+ hear(x) & notin(known(x, _))
    chosen(argmin(to, by=random())) <= beat(_) & peers(to) & (to != here)
    passed(to, x, who) <~ chosen(to) & known(x, who)
    known(x, who) <= passed(_, x, who)


class GossipByChance(Program):
    """Each second, a node sends all it knows to each other node with a probability of 0.3."""

    beat = periodic(1.0)
    peers = roster("node")
    hear = input(rumour=str)
    known = table(rumour=str, first=Address)
    passed = channel(to=Address, rumour=str, first=Address)

    known(x, here) <+ hear(x) & notin(known(x, _))
    passed(to, x, who) <~ beat(_) & peers(to) & known(x, who) & (random() < 0.3)
    known(x, who) <= passed(_, x, who)


class Pull(Program):
    """Anti-entropy: every node asks the others for all that they know."""

    beat = periodic(1.0)
    peers = roster("node")
    hear = input(rumour=str)
    known = table(rumour=str, first=Address)
    question = channel(to=Address, who=Address)
    answer = channel(to=Address, rumour=str, first=Address)

    known(x, here) <+ hear(x) & notin(known(x, _))
    question(to, here) <~ beat(_) & peers(to)
    answer(who, x, v) <~ question(_, who) & known(x, v)
    known(x, v) <= answer(_, x, v)


class LastWriter(Program):
    """The last writer by the writer's own clock wins."""

    nodes = roster("node")
    write = input(key=str, value=str)
    register = table(key=Key(str), held=LWWRegister(str), durable=True)
    copies = channel(to=Key(Address), key=Key(str), held=LWWRegister(str))

    register(k, ((now(), here), x)) <= write(k, x)
    copies(to, k, v) <~ register(k, v) & nodes(to)
    register(k, v) <= copies(_, k, v)


class Counter(Program):
    """A PN-counter: each node counts its own increments and decrements."""

    nodes = roster("node")
    up = input(id=int)
    down = input(id=int)
    ups = table(by=Address, id=int)
    downs = table(by=Address, id=int)
    more = channel(to=Address, by=Address, id=int)
    less = channel(to=Address, by=Address, id=int)
    plus = scratch(n=int)
    minus = scratch(n=int)
    total = scratch(n=int)

    ups(here, i) <= up(i)
    downs(here, i) <= down(i)
    more(to, who, i) <~ ups(who, i) & nodes(to)
    less(to, who, i) <~ downs(who, i) & nodes(to)
    ups(who, i) <= more(_, who, i)
    downs(who, i) <= less(_, who, i)
    plus(count()) <= ups(_, _)
    minus(count()) <= downs(_, _)
    total(n - k) <= plus(n) & minus(k)


class CounterByRegister(Program):
    """A PN-counter whose node adds one to what it has counted so far."""

    nodes = roster("node")
    up = input(id=int)
    ups = table(by=Key(Address), n=Max(int))
    more = channel(to=Key(Address), by=Key(Address), n=Max(int))
    total = scratch(n=int)

    ups(here, 0) <= nodes(_)
    ups(here, n + 1) <+ up(_) & ups(here, n)
    more(to, who, n) <~ ups(who, n) & nodes(to)
    ups(who, n) <= more(_, who, n)
    total(sum_(n)) <= ups(_, n)
