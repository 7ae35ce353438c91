"""A register at five nodes.  How many of them must take part in each operation?

Source: Attiya, Bar-Noy, Dolev, "Sharing Memory Robustly in Message-Passing Systems" (JACM 1995).
"""

from bloomish import (
    Address, Cluster, Key, Lex, Max, Program, SetUnion, _, channel, converged, field, ghost, here,
    input, invariant, notin, output, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.fresh import Fresh

asker, enough, last, n, node, nodes, number, value = variables(
    "asker enough last n node nodes number value"
)

Version = Lex(Max((int, Address)), Max(str))
"""A value with its version, which is a number and the node that wrote the value."""


class Node(Program):
    protocol(by="any two quorums have a node in common")

    members = roster("node")
    quorum = scratch(size=int)
    write = input(number=int, value=str)
    read = input(number=int)
    writes = table(number=int, value=str, durable=True)
    store = table(one=Key(int), last=Version, durable=True)
    done = output(number=int, value=str)
    converged(store)

    quorum(size(members) // 2 + 1) <= members(here)
    store <= [(1, ((0, ""), ""))]

    # 1. Ask a quorum for its latest versions.
    wanted = table(number=int, durable=True)
    ask = channel(to=Address, asker=Address, number=int)
    answer = channel(to=Address, node=Address, number=int, last=Version)
    answers = table(number=Key(int), nodes=SetUnion(Address), last=Version)
    known = scratch(number=int, last=Version)
    writes <= write
    wanted(number) <= write(number, _)
    wanted(number) <= read(number)
    ask(node, here, number) <~ wanted(number) & members(node)
    answer(asker, here, number, last) <~ ask(_, asker, number) & store(1, last)
    answers(number, {node}, last) <= answer(_, node, number, last)
    known(number, last) <= answers(number, nodes, last) & quorum(enough) & (size(nodes) >= enough)

    # 2. Copy the new version, or the one that was read, to a quorum.
    version = table(number=Key(int), last=Version, durable=True)
    copy = channel(to=Address, asker=Address, number=int, last=Version)
    copied = channel(to=Address, node=Address, number=int)
    copies = table(number=Key(int), nodes=SetUnion(Address))
    version(number, ((field(last.version(), 0, int) + 1, here), value)) <+ (
        writes(number, value) & known(number, last) & notin(version(number, _))
    )
    version(number, last) <+ (
        known(number, last) & notin(writes(number, _)) & notin(version(number, _))
    )
    copy(node, here, number, last) <~ version(number, last) & members(node)
    store(1, last) <= copy(_, _, _, last)
    copied(asker, here, number) <~ copy(_, asker, number, _)
    copies(number, {node}) <= copied(_, node, number)
    done(number, last.value()) <= (
        version(number, last) & copies(number, nodes) & quorum(enough) & (size(nodes) >= enough)
    )

    # The claim: no operation ends with a version older than one that was done before it began.
    fresh = use(Fresh, reader="node")
    stale_read = invariant(number=int)
    ghost(stale_read)

    fresh.began <= wanted
    fresh.returned(number, field(last.version(), 0, int)) <= done(number, _) & version(number, last)
    fresh.finished(n) <= fresh.returned(_, n)
    stale_read(number) <= fresh.stale(number, _, _)


cluster = Cluster(node=Node * 5).as_written()
