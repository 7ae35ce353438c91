"""Raft: a leader copies its log to the others, and commits the entries of its own term.

Source: Ongaro, Ousterhout, "In Search of an Understandable Consensus Algorithm" (ATC 2014).
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, SetUnion, _, channel, ghost, here, index, input, invariant,
    max_, min_, notin, output, periodic, protocol, random, roster, scratch, size, table, variables,
)

at, beats, before, candidate, i, j, leader, limit, mine, n = variables(
    "at beats before candidate i j leader limit mine n"
)
node, nodes, old, other, rank, t, text, voter, voters, yours = variables(
    "node nodes old other rank t text voter voters yours"
)


class Audit(Program):
    """What nodes tell an auditor, so that it can check the five promises of Raft (figure 3)."""

    auditors = roster("auditor")
    held = channel(to=Address, i=int, before=int, t=int, text=str)
    led = channel(to=Address, n=int, node=Address, i=int, text=str)
    decided = channel(to=Address, n=int, i=int, text=str)


class Node(Audit):
    protocol(by="one vote per term, majorities meet, and the log of the leader wins")

    members = roster("node")
    term = table(n=Max(int), durable=True)
    log = table(i=Key(int), t=int, text=str, durable=True)
    last = scratch(at=(int, int))                   # term and index of the last entry
    commit = table(i=Max(int))                      # entries up to this one are decided
    leads = table(n=int)                            # this node has won the election of these terms
    leading = scratch(n=int)
    alive = channel(to=Address, n=int, leader=Address, last=(int, int), commit=int)
    newer = channel(to=Address, n=int)

    term <= [(0,)]
    log <= [(0, 0, "")]
    commit <= [(0,)]
    last(max_((t, i))) <= log(i, t, _)
    leading(n) <= leads(n) & term(n)

    # Leader election.  A node that hears of no leader for a random time runs for the next term.
    beat = periodic(0.05)
    stand = input(number=int)                       # run now, as an operator may ask a node to do
    silence = table(one=Key(int), beats=int, limit=float)
    heard = scratch(n=int)
    runs = scratch(n=int)
    ask = channel(to=Address, n=int, candidate=Address, last=(int, int))
    silence <= [(1, 0, 20.0)]
    heard(n) <= alive(_, n, _, _, _) & term(n)
    runs(n + 1) <= beat(_) & silence(1, beats, limit) & (beats > limit) & term(n) & notin(leads(n))
    runs(n + 1) <= stand(_) & term(n) & notin(leads(n))
    silence(1, beats + 1, limit) <+- (
        beat(_) & silence(1, beats, limit) & notin(heard(_)) & notin(runs(_))
    )
    silence(1, 0, 20 + 20 * random()) <+- heard(_)
    silence(1, 0, 20 + 20 * random()) <+- runs(_) & notin(heard(_))
    ask(node, n, here, at) <~ runs(n) & last(at) & members(node)

    # A leader that hears of a greater term steps down.  Tell those who are behind.
    term(n) <= ask(_, n, _, _)
    term(n) <= alive(_, n, _, _, _)
    term(n) <= newer(_, n)
    newer(node, n) <~ alive(_, t, node, _, _) & term(n) & (t < n)
    newer(node, n) <~ ask(_, t, node, _) & term(n) & (t < n)

    # Vote once per term, and only for a candidate whose log is at least as recent as this node's.
    first = scratch(n=int, candidate=Address)
    voted = table(n=Key(int), candidate=Address, durable=True)
    vote = channel(to=Address, n=int, voter=Address)
    votes = table(n=Key(int), voters=SetUnion(Address))
    first(n, min_(candidate)) <= (
        ask(_, n, candidate, yours) & term(n) & notin(voted(n, _)) & last(mine) & (yours >= mine)
    )
    voted(n, candidate) <+ first(n, candidate)
    vote(candidate, n, here) <~ first(n, candidate)
    votes(n, {voter}) <= vote(_, n, voter)
    leads(n) <= votes(n, voters) & (size(voters) > size(members) / 2)

    # The leader appends what users want, and repeats its entries as long as it leads.
    propose = input(text=str)
    wish = channel(to=Address, text=str)
    wishes = table(text=str, durable=True)
    new = scratch(rank=int, text=str)
    idle = periodic(1.0)                            # without commands, a leader adds an empty entry
    append = channel(to=Address, n=int, leader=Address, i=int, before=int, t=int, text=str)
    stored = channel(to=Address, n=int, node=Address, i=int)
    copies = table(n=Key(int), i=Key(int), nodes=SetUnion(Address))
    wishes <= propose
    wishes(text) <= wish(_, text)
    wish(node, text) <~ wishes(text) & members(node)
    new(index(text), text) <= leading(_) & wishes(text) & notin(log(_, _, text))
    log(i + rank + 1, n, text) <+ leading(n) & last((_, i)) & new(rank, text)
    log(i + 1, n, "") <+ idle(_) & leading(n) & last((t, i)) & (t < n) & notin(new(_, _))
    alive(node, n, here, at, i) <~ beat(_) & leading(n) & last(at) & commit(i) & members(node)
    append(node, n, here, i, before, t, text) <~ (
        leading(n) & log(i, t, text) & log(i - 1, before, _) & members(node)
    )

    # A follower accepts an entry if it has the previous one, and deletes conflicting entries.
    fits = scratch(i=int, t=int, text=str)
    term(n) <= append(_, n, _, _, _, _, _)
    fits(i, t, text) <= append(_, n, _, i, before, t, text) & term(n) & log(i - 1, before, _)
    fits(i, t, text) <= append(_, n, _, i, before, t, text) & term(n) & fits(i - 1, before, _)
    log(i, t, text) <+- fits(i, t, text)
    log(j, old, text) <- (
        fits(i, t, _) & log(i, before, _) & (t != before) & log(j, old, text) & (j > i)
    )
    stored(leader, n, here, i) <~ append(_, n, leader, i, _, t, text) & fits(i, t, text) & term(n)
    copies(n, i, {node}) <= stored(_, n, node, i)

    # An entry of the leader's own term is decided once a majority has it.
    done = table(i=int, text=str, durable=True)
    applied = output(i=int, text=str)
    commit(i) <= (
        copies(n, i, nodes) & (size(nodes) > size(members) / 2) & leading(n) & log(i, n, _)
    )
    commit(i) <= alive(_, n, _, (t, j), i) & term(n) & log(j, t, _)
    done(i, text) <= commit(j) & log(i, _, text) & (i <= j) & (i > 0)
    applied(i, text) <= done(i, text) & (text != "")

    append_only = invariant(i=int)
    append_only(i) <= leading(_) & fits(i, t, _) & log(i, old, _) & (t != old)
    forgotten = invariant(i=int, text=str)          # an applied entry has left the log
    forgotten(i, text) <= done(i, text) & notin(log(i, _, text))
    Audit.held(node, i, before, t, text) <~ (
        log(i, t, text) & log(i - 1, before, _) & Audit.auditors(node)
    )
    Audit.led(node, n, here, i, text) <~ leading(n) & log(i, _, text) & Audit.auditors(node)
    Audit.decided(node, n, i, text) <~ term(n) & done(i, text) & Audit.auditors(node)

    # Each command is applied in the end.
    pre = table(text=str)
    post = scratch(text=str)
    ghost(pre, post)

    pre(text) <= propose(text) & (text != "")
    post(text) <= applied(_, text)


class Auditor(Audit):
    entries = table(i=int, t=int, entry=(int, str))
    leaders = table(n=int, node=Address, i=int, text=str)
    decisions = table(n=int, i=int, text=str)
    election_safety = invariant(n=int, one=Address, other=Address)
    log_matching = invariant(i=int, t=int)
    leader_completeness = invariant(i=int, decided=str, text=str)
    state_machine_safety = invariant(i=int, one=str, other=str)

    entries(i, t, (before, text)) <= Audit.held(_, i, before, t, text)
    leaders(n, node, i, text) <= Audit.led(_, n, node, i, text)
    decisions(n, i, text) <= Audit.decided(_, n, i, text)
    election_safety(n, node, leader) <= (
        leaders(n, node, _, _) & leaders(n, leader, _, _) & (node < leader)
    )
    log_matching(i, t) <= entries(i, t, mine) & entries(i, t, yours) & (mine < yours)
    leader_completeness(i, text, other) <= (
        decisions(n, i, text) & leaders(t, _, i, other) & (t > n) & (text != other)
    )
    state_machine_safety(i, text, other) <= (
        decisions(_, i, text) & decisions(_, i, other) & (text < other)
    )


cluster = Cluster(node=Node * 3, auditor=Auditor).as_written()
