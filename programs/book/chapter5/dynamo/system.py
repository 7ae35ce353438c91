"""A store without a leader, which takes writes at any time.

Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007).
"""

from bloomish import (
    Address, Cluster, Key, MVRegister, Max, Program, SetUnion, _, channel, each, ghost, here, input,
    invariant, notin, now, output, periodic, roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.ring import Ring

at, key, node, nodes_, rank, request, seen, sender, value, values = variables(
    "at key node nodes_ rank request seen sender value values"
)


class Node(Program):
    nodes = roster("node")
    store = table(key=Key(str), values=MVRegister(str), durable=True)

    # A key belongs to the first three nodes on the ring that seem to be alive.
    ring = use(Ring)
    clock = periodic(0.1)
    ping = channel(to=Address, sender=Address)
    heard = table(node=Key(Address), at=Max(float))
    alive = table(node=Address)
    homes = scratch(key=str, node=Address)
    ping(node, here) <~ clock(_) & nodes(node)
    heard(node, now()) <= ping(_, node)
    alive(node) <+ clock(_) & heard(node, at) & (now() - at < 0.5)
    alive(node) <- clock(_) & heard(node, at) & (now() - at >= 0.5) & alive(node)
    ring.member <= alive
    ring.wanted(key) <= store(key, _)
    homes(key, node) <= ring.home(key, rank, node) & (rank < 3)

    # A node sends each stored key to the key's home nodes. That is how a stand-in hands it back.
    copy = channel(to=Address, key=str, values=MVRegister(str))
    copy(node, key, values) <~ store(key, values) & homes(key, node)
    store(key, values) <= copy(_, key, values)

    # A write is done when two nodes have it. It replaces the versions that this node has seen.
    put = input(request=int, key=str, value=str)
    write = channel(to=Address, sender=Address, request=int, key=str, values=MVRegister(str))
    written = channel(to=Address, node=Address, request=int, durable=True)
    new = table(request=int, key=str, values=MVRegister(str))
    stored = table(request=Key(int), nodes=SetUnion(Address))
    done = output(request=int)
    new(request, key, ({here: 1}, value)) <+ put(request, key, value) & notin(store(key, _))
    new(request, key, (seen.clock().tick(here), value)) <+ (
        put(request, key, value) & store(key, seen)
    )
    store(key, values) <= new(_, key, values)
    write(node, here, request, key, values) <~ new(request, key, values) & homes(key, node)
    store(key, values) <= write(_, _, _, key, values)
    written(sender, here, request) <~ write(_, sender, request, _, _)
    stored(request, {node}) <= written(_, node, request)
    done(request) <= stored(request, nodes_) & (size(nodes_) >= 2)

    # A read asks the homes, too, and returns all versions that no other one replaces.
    get = input(request=int, key=str)
    gets = table(request=int, key=str)
    read = channel(to=Address, sender=Address, request=int, key=str)
    answer = channel(
        to=Address, node=Address, request=int, values=MVRegister(str), durable=True
    )
    answers = table(request=Key(int), nodes=SetUnion(Address), values=MVRegister(str))
    got = output(request=int, value=str)
    gets <= get
    ring.wanted(key) <= gets(_, key)
    read(node, here, request, key) <~ gets(request, key) & homes(key, node)
    answer(sender, here, request, values) <~ read(_, sender, request, key) & store(key, values)
    answers(request, {node}, values) <= answer(_, node, request, values)
    store(key, values) <= answers(request, _, values) & gets(request, key)
    got(request, value) <= (
        answers(request, nodes_, values) & (size(nodes_) >= 2) & each(value, values.values())
    )

    # The claim: each write is confirmed, whichever nodes have died.
    pre = scratch(request=int)
    post = scratch(request=int)
    ghost(pre, post)

    pre(request) <= new(request, _, _)
    post <= done

    # And it is confirmed only when two nodes have it.
    has = table(request=int, node=Address)
    twice = scratch(request=int)
    one_copy = invariant(request=int)
    ghost(has, twice, one_copy)

    has(request, node) <= written(_, node, request)
    twice(request) <= has(request, node) & has(request, sender) & (node < sender)
    one_copy(request) <= done(request) & notin(twice(request))


cluster = Cluster(node=Node * 5).as_written()
