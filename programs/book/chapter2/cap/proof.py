"""The claim of the register, without clocks, and the invariants that prove it for any cluster."""

from bloomish import (
    Address, Claims, Key, SetUnion, _, across, each, invariant, notin, roster, scratch, size, table,
    variables,
)
from bloomish.programs.book.chapter2.cap import system
from bloomish.programs.book.chapter2.cap.system import Node

asker, last, node, nodes, number, old, value = variables("asker last node nodes number old value")

Version = ((int, Address), str)
Nodes = SetUnion(Address)


class Freshness(Claims):
    """No operation takes a version older than one that was done before the operation began."""

    members = roster("node")
    wanted = across(Node.wanted)
    store = across(Node.store)
    answers = across(Node.answers)
    version = across(Node.version)
    copies = across(Node.copies)
    done = across(Node.done)
    ask = across(Node.ask)
    answer = across(Node.answer)
    copy = across(Node.copy)
    copied = across(Node.copied)

    # `earlier` remembers the versions that were done when an operation began.
    taken = scratch(asker=Address, number=int, version=Version)
    finished = scratch(version=Version)
    begun = table(asker=Address, number=int)
    earlier = table(asker=Address, number=int, version=Version)
    stale = invariant(asker=Address, number=int)
    wrong_value = invariant(asker=Address, number=int)

    taken(asker, number, (last.version(), last.value())) <= version(asker, number, last)
    finished(old) <= done(asker, number, _) & taken(asker, number, old)
    begun(asker, number) <+ wanted(asker, number)
    earlier(asker, number, old) <+ (
        wanted(asker, number) & notin(begun(asker, number)) & finished(old)
    )
    stale(asker, number) <= (
        earlier(asker, number, old) & version(asker, number, last)
        & ((last.version(), last.value()) < old)
    )
    wrong_value(asker, number) <= done(asker, number, _) & notin(version(asker, number, _))
    wrong_value(asker, number) <= (
        done(asker, number, value) & version(asker, number, last) & (value != last.value())
    )

    # First lemma: every message and row about an operation comes after the operation has begun.
    asked = scratch(asker=Address, number=int)
    answered = scratch(asker=Address, number=int)
    too_early = invariant(asker=Address, number=int)

    asked(asker, number) <= ask(_, asker, number)
    asked(asker, number) <= begun(asker, number)
    answered(asker, number) <= answer(asker, _, number, _)
    answered(asker, number) <= answers(asker, number, _, _)
    answered(asker, number) <= version(asker, number, _)
    answered(asker, number) <= earlier(asker, number, _)
    too_early(asker, number) <= asked(asker, number) & notin(wanted(asker, number))
    too_early(asker, number) <= answered(asker, number) & notin(begun(asker, number))

    # Second: a node that has confirmed a copy keeps that version, or a newer one.
    confirmed = scratch(asker=Address, number=int, node=Address)
    wrong_copy = invariant(asker=Address, number=int)
    copy_lost = invariant(node=Address)

    confirmed(asker, number, node) <= copied(asker, node, number)
    confirmed(asker, number, node) <= copies(asker, number, nodes) & each(node, nodes)
    wrong_copy(asker, number) <= copy(_, asker, number, old) & notin(taken(asker, number, old))
    wrong_copy(asker, number) <= confirmed(asker, number, _) & notin(version(asker, number, _))
    copy_lost(node) <= members(node) & notin(store(node, 1, _))
    copy_lost(node) <= confirmed(_, _, node) & notin(members(node))
    copy_lost(node) <= (
        confirmed(asker, number, node) & version(asker, number, last) & store(node, 1, old)
        & (old < last)
    )

    # Last lemma: no majority lacks a finished version, or tells a later operation an older version.
    lacking = scratch(version=Key(Version), nodes=Nodes)
    misleading = scratch(asker=Key(Address), number=Key(int), version=Key(Version), nodes=Nodes)
    done_too_early = invariant(version=Version)
    missed = invariant(asker=Address, number=int)

    lacking(old, {node}) <= (
        finished(old) & store(node, 1, last) & ((last.version(), last.value()) < old)
    )
    misleading(asker, number, old, {node}) <= (
        earlier(asker, number, old) & store(node, 1, last) & ((last.version(), last.value()) < old)
    )
    misleading(asker, number, old, {node}) <= (
        earlier(asker, number, old) & answer(asker, node, number, last) & (last < old)
    )
    misleading(asker, number, old, {node}) <= (
        earlier(asker, number, old) & answers(asker, number, nodes, last) & each(node, nodes)
        & ((last.version(), last.value()) < old)
    )
    done_too_early(old) <= lacking(old, nodes) & (size(nodes) > size(members) / 2)
    missed(asker, number) <= misleading(asker, number, _, nodes) & (size(nodes) > size(members) / 2)


cluster = system.cluster.claiming(Freshness)
