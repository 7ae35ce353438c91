"""Viewstamped Replication: the nodes take turns as primary, and each begins with the latest log.

Sources: Oki, Liskov, "Viewstamped Replication" (PODC 1988); Liskov, Cowling, "Viewstamped
Replication Revisited" (2012), sections 4.1 and 4.2.
"""

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, SetUnion, _, channel, converged, each, field, ghost,
    here, index, input, invariant, min_, notin, protocol, roster, scratch, size, table, use,
    variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

best, command, entries, entry, last, length, n, node, nodes, old, other, v = variables(
    "best command entries entry last length n node nodes old other v"
)

Log = Max((int, int, Any))
"""The view of the primary that wrote a log, its length, and its numbered commands."""


class Node(Program):
    protocol(by="one primary per view, and majorities meet")

    members = roster("node")
    detector = use(FailureDetector)
    ring = scratch(place=int, node=Address)
    view = table(number=Max(int), durable=True)
    primary = scratch(view=int, node=Address)
    log = table(latest=Log, durable=True)
    has = scratch(view=int, length=int, commands=Any)

    detector.told(node) <= members(node)
    detector.watched(node) <= members(node)
    ring(index(node), node) <= members(node)
    view <= [(0,)]
    primary(v, node) <= view(v) & ring(v % size(members), node)
    log <= [((0, 0, ()),)]
    has(field(last, 0, int), field(last, 1, int), field(last, 2, Any)) <= log(last)

    # The primary adds one request after the other to its log, and sends the log to the backups.
    submit = input(command=str)
    request = channel(to=Address, command=str)
    requests = table(command=str, durable=True)
    logged = scratch(n=int, command=str)
    new = scratch(command=str)
    prepare = channel(to=Address, view=int, log=Log)

    requests <= submit
    requests(command) <= request(_, command)
    request(node, command) <~ requests(command) & primary(_, node)
    logged(field(entry, 0, int), field(entry, 1, str)) <= has(_, _, entries) & each(entry, entries)
    new(min_(command)) <= requests(command) & notin(logged(_, command))
    log((v, n + 1, entries + ((n + 1, command),))) <+ (
        primary(v, here) & has(v, n, entries) & new(command)
    )
    prepare(node, v, last) <~ primary(v, here) & has(v, _, _) & log(last) & members(node)
    log(last) <= prepare(_, v, last) & view(v)

    # What a majority has from the primary of one view is committed.
    prepare_ok = channel(to=Address, view=int, node=Address, length=int)
    copies = table(view=Key(int), n=Key(int), nodes=SetUnion(Address))
    commit = channel(to=Address, view=int, n=int)
    committed = table(view=int, n=int)
    executed = table(n=int, command=str, durable=True)

    prepare_ok(node, v, here, n) <~ primary(v, node) & has(v, n, _)
    copies(v, n, {node}) <= prepare_ok(_, v, node, length) & logged(n, _) & (n <= length)
    commit(node, v, n) <~ copies(v, n, nodes) & (size(nodes) > size(members) / 2) & members(node)
    committed(v, n) <= commit(_, v, n)
    executed(n, command) <= committed(v, n) & has(v, _, _) & logged(n, command)

    # A node that suspects the primary goes to the next view, and the others follow.  The primary
    # of that view begins with the latest log among those of a majority.
    start_view_change = channel(to=Address, view=int)
    do_view_change = channel(to=Address, view=int, node=Address, log=Log)
    offered = table(view=Key(int), nodes=SetUnion(Address), best=Log)

    view(v + 1) <+ primary(v, node) & detector.suspect(node)
    start_view_change(node, v) <~ view(v) & members(node)
    view(v) <= start_view_change(_, v)
    do_view_change(node, v, here, last) <~ primary(v, node) & has(old, _, _) & (old < v) & log(last)
    offered(v, {node}, last) <= do_view_change(_, v, node, last)
    log((v, field(best, 1, int), field(best, 2, Any))) <+ (
        primary(v, here) & has(old, _, _) & (old < v)
        & offered(v, nodes, best) & (size(nodes) > size(members) / 2)
    )

    # The claim: all nodes execute the same commands in the same order.
    two_commands = invariant(n=int, one=str, other=str)
    ghost(two_commands)
    converged(executed)

    two_commands(n, command, other) <= executed(n, command) & logged(n, other) & (command != other)
    two_commands(n, command, command) <= executed(n, command) & logged(last, command) & (last != n)

    # Each command is executed in the end.
    pre = table(command=str)
    post = scratch(command=str)
    ghost(pre, post)

    pre <= submit
    post(command) <= executed(_, command)


cluster = Cluster(node=Node * 3).as_written()
