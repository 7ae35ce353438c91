"""Transactions that lock rows: two parts with one node and key wait only if their locks conflict.

This refines `transactions.py`, and adds no channel and no durable table. Locks are never sent or
stored: each node derives them from the rows of the parts. So stored transactions have them, too.

A program that embeds this module reads `unlocked`, and derives `lock` and `edition`. A lock has two
values: what it `holds`, and what it `excludes`. Two locks conflict if one holds what the other
excludes, and the program must make that mutual. Writers hold and exclude the same value. Readers
hold one value and exclude another, so they conflict only with locks that have the two reversed.
A part without a lock conflicts with every part that has its node and key.

The coordinator uses the locks only for a participant that has the same `edition` of them. Any other
participant has other rules, or would take a concurrent transaction for a sign that an earlier one
was aborted. There, each part conflicts with all that have its key.

Source: Gray, Lorie, Putzolu, Traiger, "Granularity of Locks and Degrees of Consistency in a Shared
Data Base" (1976).
"""

from bloomish import (
    Address, Any, Program, _, each, field, here, max_, min_, notin, protocol, scratch, size, table,
    variables,
)
from bloomish.programs.protocols.transactions import Coordinator, Ticket, Transactions, Voter

excluded, held, key, node, number, other, part, parts, ticket, values = variables(
    "excluded held key node number other part parts ticket values"
)

SOME_ROWS, ALL_ROWS = 0, 1
"""Each part holds `SOME_ROWS`. A part without a lock holds `ALL_ROWS`, too."""


class RowLocks(Program):
    """The locks of the parts that a node has to do with."""

    unlocked = scratch(part=Any, entry=str, columns=int, row=Any)
    # `changes` says whether the two parts of a conflict may disturb each other's change of a table.
    lock = scratch(part=Any, holds=Any, excludes=Any, changes=bool)
    edition = scratch(number=int)

    present = scratch(part=Any)
    every_lock = scratch(part=Any, holds=Any, excludes=Any, changes=bool)

    protocol(by="one transaction at a time for each lock", extensible=(lock, edition))

    unlocked(part, field(part, 1, str), size(values), values) <= (
        present(part) & (values == field(part, 2, Any))
    )
    every_lock(part, held, excluded, other) <= lock(part, held, excluded, other)
    every_lock(part, SOME_ROWS, ALL_ROWS, True) <= present(part)
    every_lock(part, ALL_ROWS, SOME_ROWS, True) <= present(part) & notin(lock(part, _, _, _))


class RowCoordinator(Coordinator, RowLocks):
    """Also starts a transaction that is behind others, if none of their locks is in its way."""

    protocol(by="one transaction at a time for each lock")

    # The question and its answer are about a ticket that no transaction has, because each life
    # has a positive number. So a participant without these rules ignores the question.
    same_edition = table(node=Address)
    Transactions.decision(node, here, (0, number), False) <~ (
        Coordinator.behind(ticket) & Coordinator.involved(ticket, node) & Coordinator.members(node)
        & notin(same_edition(node)) & RowLocks.edition(number)
    )
    same_edition(node) <= Transactions.ack(_, node, (0, number)) & RowLocks.edition(number)

    open_part = scratch(ticket=Ticket, part=Any)
    claim = scratch(ticket=Ticket, node=Address, key=Any, holds=Any, excludes=Any)
    first_holder = scratch(node=Address, key=Any, holds=Any, ticket=Ticket)
    locked_out = scratch(ticket=Ticket)

    open_part(ticket, part) <= Coordinator.queue(ticket, _, _, _, parts) & each(part, parts)
    open_part(ticket, part) <= Coordinator.telling(ticket, parts) & each(part, parts)
    RowLocks.present(part) <= open_part(_, part)
    claim(ticket, field(part, 0, Address), field(part, 3, Any), held, excluded) <= (
        open_part(ticket, part) & RowLocks.every_lock(part, held, excluded, _)
    )
    claim(ticket, node, key, ALL_ROWS, SOME_ROWS) <= (
        Coordinator.wants(ticket, node, key) & notin(same_edition(node))
    )
    first_holder(node, key, held, min_(ticket)) <= claim(ticket, node, key, held, _)
    locked_out(ticket) <= (
        claim(ticket, node, key, _, excluded) & first_holder(node, key, excluded, other)
        & (other < ticket)
    )
    Coordinator.running(ticket) <= Coordinator.queue(ticket, _, _, _, _) & notin(locked_out(ticket))


class RowParticipant(Voter, RowLocks):
    """A voter at which each part has its locks."""

    protocol(by="one transaction at a time for each lock")

    Transactions.ack(node, here, (0, number)) <~ (
        Transactions.decision(_, node, (0, number), False) & RowLocks.edition(number)
    )

    own_part = scratch(ticket=Ticket, part=Any)
    own_claim = scratch(ticket=Ticket, key=Any, holds=Any, excludes=Any)
    last_holder = scratch(key=Any, holds=Any, ticket=Ticket)

    own_part(ticket, part) <= Voter.asked(ticket, _, parts) & each(part, parts)
    own_part(ticket, part) <= Voter.in_doubt(ticket, _, parts) & each(part, parts)
    RowLocks.present(part) <= own_part(_, part)
    own_claim(ticket, field(part, 3, Any), held, excluded) <= (
        own_part(ticket, part) & RowLocks.every_lock(part, held, excluded, _)
    )
    last_holder(key, held, max_(ticket)) <= own_claim(ticket, key, held, _)
    Voter.overtaken(ticket) <= (
        Voter.asked(ticket, _, _) & own_claim(ticket, key, _, excluded)
        & last_holder(key, excluded, other) & (other > ticket)
    )


class RowKeeper(RowCoordinator, RowParticipant):
    """A keeper that also takes part in transactions."""
