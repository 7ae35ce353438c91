"""What each channel needs: nothing, once, its sender's order, or one order at all copies.

A coordinated program behaves like the original on a network with five guarantees:

1. A message takes effect once.  Rows that a timer or a standing rule repeats may be lost.
2. Messages take effect one at a time.  A message on a FIFO channel stays whole.
3. An order that a queue or a log has made is kept, also through relays.
4. Copies take their messages in one order, and speak with one voice.
5. A transaction takes effect at all its nodes, or at none.

The prover says which rules depend on an order.  The ways of the rows say which guarantee each
channel then needs.  All answers are about the program as it was before any log or commit.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, combinations, product
from typing import Literal as OneOf

from bloomish.analysis.analysis_graph import AnalysisGraph, RuleNode, reachable_from
from bloomish.analysis.coordination.copies import Copies
from bloomish.analysis.coordination.intent import Stated
from bloomish.analysis.coordination.kept import Kept
from bloomish.analysis.coordination.plan import Insertion
from bloomish.analysis.coordination.splice import label_of
from bloomish.analysis.coordination.voices import (
    Speech,
    among_replicas,
    changes_again,
    from_replicas,
    has_the_same_senders,
    in_unison,
    is_only_shown,
    misses_replicas,
    reasons_by_rule,
    reasons_for_one_voice,
    reply_channels,
    why_once,
)
from bloomish.analysis.coordination.ways.terms import SEVERAL, exclude
from bloomish.analysis.coordination.ways.visits import Visit
from bloomish.analysis.coordination.ways.ways import Logs, Ways
from bloomish.analysis.result import Point

Rung = OneOf["once", "fifo"]


@dataclass(frozen=True, slots=True)
class Need:
    """The guarantee that a channel needs from the role `sender`, and the reason."""

    channel: str
    sender: str
    rung: Rung
    why: str


def logs_of(insertions: Iterable[Insertion]) -> dict[str, frozenset[str]]:
    """Return the arrivals that go through a log, by role."""
    logs: dict[str, frozenset[str]] = {}
    for insertion in insertions:
        if insertion.has_log:
            logs[insertion.role] = logs.get(insertion.role, frozenset()).union(insertion.entries)
    return logs


class Ladder:
    """Says what a deployment needs, given the logs that it already has."""

    def __init__(
        self, system: AnalysisGraph, kept: Kept | None = None, is_explored: bool = False
    ) -> None:
        self.system = system
        self.kept = kept or Kept()
        self._is_explored = is_explored
        self.stated = Stated(system)
        self.carried: dict[str, tuple[str, ...]] = {}
        """For the label of each inserted channel: the user's channels whose rows it carries."""
        self._copies: dict[frozenset[tuple[str, frozenset[str]]], Copies] = {}

    @cached_property
    def ways(self) -> Ways:
        """The ways of the rows without any log."""
        return self.copies({}).ways

    def copies(self, logs: Logs, at: str = "") -> Copies:
        """Return which tables are copies, if the roles other than `at` have these logs."""
        others = {role: frozenset(logs[role]) for role in logs if role != at}
        if (key := frozenset(others.items())) not in self._copies:
            self._copies[key] = Copies(Ways(self.system, others), self.stated, self.kept.own_timers)
        return self._copies[key]

    def meant(self, system: AnalysisGraph, entries: Iterable[str]) -> list[str]:
        """Return some entries of `system`, with the user's channels in place of inserted ones."""
        carried = (self.carried.get(label_of(system.nodes[id].collection), [id]) for id in entries)
        return [*dict.fromkeys(chain.from_iterable(carried))]

    def depth(self, role: str, arrivals: Collection[str]) -> int:
        """Count the messages on the shortest way of an input row to some arrivals."""
        return min((len(visit.way) for visit in self.ways.at(role, arrivals)), default=0)

    # ------------------------------------------------------------------ into a log

    def into_log(self, role: str, entry: str, logs: Logs) -> Rung | None:
        """Return what the senders of a log's entry must guarantee.

        The log takes each command once.  But a relay must not lose the command in a crash, and an
        order that a node has made must be kept.  A client's own order is not kept, because that
        would take a round trip for each of its ticks.
        """
        ways = self.copies(logs, role).ways
        rung: Rung | None = None
        for visit in ways.at(role, [entry]):
            if visit.is_repeated:
                continue
            upstream = [cause for cause in _back(ways, visit) if cause.role != role]
            if any(_makes_an_order(ways, cause) for cause in upstream):
                return "fifo"
            rung = "once" if any(cause.causes for cause in upstream) else rung
        return rung

    # ------------------------------------------------------------------ out of a log

    def voiced(self, role: str, logs: Logs, parts: Collection[str]) -> dict[str, str]:
        """Return the channels on which the replicas of a role must speak as one, with the reasons.

        `logs` has the log of that role, too.  `parts` are the channels of transactions.
        """
        copies = self.copies(logs)
        spoken = [
            visit
            for visit in self._counted(copies.ways, in_unison(copies.ways, role))
            if visit.arrival not in parts and not self._is_read_behind_a_log(copies, visit)
        ]
        return reasons_for_one_voice(copies.ways, spoken)

    def replies(self, role: str, logs: Logs) -> set[str]:
        """Return the channels on which the replicas of a role only reply."""
        return reply_channels(from_replicas(self.copies(logs).ways, role))

    def speeches(self, logs: Logs, parts: Collection[str]) -> Iterator[Speech]:
        """Yield what one of these logs sends to another, and what only some of its replicas send.

        A store that has such rows in its log keeps them as they are.
        """
        copies = self.copies(logs)
        nodes = self.system.nodes
        ways = copies.ways
        for speaker in logs:
            if self.system.sizes[speaker] <= 1:
                continue
            for is_in_unison in (True, False):
                spoken = in_unison(ways, speaker) if is_in_unison else self._by_some(ways, speaker)
                groups: dict[tuple[str, bool], list[Visit]] = {}
                for visit in self._counted(ways, spoken):
                    if visit.arrival in parts:
                        continue
                    is_kept = label_of(nodes[visit.arrival].collection) in self.kept.commands
                    is_to_a_log = ways.is_logged(visit)
                    is_heard = not (is_in_unison or self._is_read_behind_a_log(copies, visit))
                    roles = {other.role for other in ways.visits if other.sender is visit.sender}
                    if len(roles) == 1 and (not is_kept if is_to_a_log else is_heard):
                        groups.setdefault((visit.role, is_to_a_log), []).append(visit)
                for (listener, is_to_a_log), visits in groups.items():
                    if rules := reasons_by_rule(ways, visits):
                        is_reply = all(visit.is_reply for visit in visits)
                        yield Speech(speaker, listener, rules, is_in_unison, is_to_a_log, is_reply)

    def echoed(self, role: str, logs: Logs, channels: Collection[str]) -> list[str]:
        """Return those channels on which several replicas of a role send one row for one command.

        The result is empty if the role also sends on one of the channels beside its log.
        """
        ways = self.copies(logs).ways
        causes = (
            cause for visit in ways.visits if visit.arrival in channels for cause in visit.causes
        )
        own = (cause for cause in causes if cause.role == role)
        if self.system.sizes[role] == 1 or not all(map(ways.is_logged, own)):
            return []
        spoken = (visit for visit in from_replicas(ways, role) if visit.arrival in channels)
        return [
            *dict.fromkeys(
                visit.arrival for visit in spoken if not self._has_one_sender(visit, role)
            )
        ]

    def _counted(self, ways: Ways, spoken: Sequence[Visit]) -> list[Visit]:
        """Return those of the replicas' messages whose copies may matter.

        `explore` and `ldfi` compare sets of rows, so they cannot tell how often a reply is shown.
        One voice for such a reply would only multiply their states.
        """
        if not self._is_explored:
            return [*spoken]
        return [visit for visit in spoken if not (visit.is_reply and is_only_shown(ways, visit))]

    def echoes_without_a_log(self, logs: Logs) -> dict[RuleNode, str]:
        """Return the rules by which stated copies without a log each change another role's table.

        Their own tables may need no order.  But only a log can give them one voice.
        """
        ways = self.copies(logs).ways
        found: dict[RuleNode, str] = {}
        for visit in ways.visits:
            if not visit.sender or visit.is_signed or visit.is_repeated or visit.table:
                continue
            role = visit.sender.role
            tables = {
                access.table
                for cause in visit.causes
                if cause.at.kind == "every"
                for access in cause.touches
            }
            has_copies = any(self.stated.says(table) == "copies" for table in tables)
            if has_copies and role != visit.role and role not in logs:
                if not is_only_shown(ways, visit):
                    found[visit.sender] = f"each copy sends it, and {why_once(ways, visit)}"
        return found

    def _by_some(self, ways: Ways, role: str) -> list[Visit]:
        """Return the messages on channels that are not in unison, if two replicas may send one."""
        unison = in_unison(ways, role)
        spoken = [visit for visit in from_replicas(ways, role) if visit not in unison]
        shared = {visit.role for visit in spoken if not self._has_one_sender(visit, role)}
        return [visit for visit in spoken if visit.role in shared]

    def _has_one_sender(self, visit: Visit, role: str) -> bool:
        """Return whether only one replica of a role gets the command that sends a message."""
        return all(
            misses_replicas(cause) and not self.ways.is_spread(role, cause.arrival)
            for cause in visit.causes
        )

    def _is_read_behind_a_log(self, copies: Copies, visit: Visit) -> bool:
        roles = {unit.role for unit in self.system.readers[visit.arrival]}
        return any(role in self.kept.logs or visit.arrival in copies.logged(role) for role in roles)

    # ------------------------------------------------------------------ all other channels

    def needs(self, insertions: Sequence[Insertion], losses: Sequence[Point]) -> list[Need]:
        """Return the channels that must be durable or FIFO, once all orders are inserted.

        `losses` are the rules whose rows a durable table would miss, if they were lost.
        """
        logs = logs_of(insertions)
        ways = self.copies(logs).ways
        queues = (
            insertion
            for insertion in insertions
            if insertion.mechanism == "local order" and not insertion.has_log
        )
        queued = {(insertion.role, entry) for insertion in queues for entry in insertion.entries}
        replacing = ("atomic commit", "seal", "one voice")
        taken = {
            entry
            for insertion in insertions
            if insertion.mechanism in replacing
            for entry in insertion.entries
        }
        orders = ("local order", "consensus", "atomic commit")
        decided = {
            entry
            for insertion in insertions
            if insertion.mechanism in orders
            for entry in insertion.entries
        }
        voiced = {
            entry
            for insertion in insertions
            if insertion.mechanism == "one voice"
            for entry in insertion.entries
        }
        lossy = {(point.role, point.rule) for point in losses}
        nodes = self.system.nodes
        needs: dict[str, Need] = {}

        def is_queued(visit: Visit) -> bool:
            return (visit.role, visit.arrival) in queued

        def climb(last: Visit, rung: Rung, why: str) -> None:
            if last.is_repeated:
                return
            for hop in (last, *_back(ways, last, taken)):
                is_free = hop.arrival not in taken and not ways.is_logged(hop)
                senders = [
                    cause
                    for cause in hop.causes
                    if hop.is_signed or not _is_at_all_replicas(ways, cause)
                ]
                if is_free and senders and not hop.is_repeated:
                    if hop.arrival not in needs or (rung, needs[hop.arrival].rung) == (
                        "fifo",
                        "once",
                    ):
                        reason = why if hop is last else f"its rows go on as {last.arrival}"
                        needs[hop.arrival] = Need(hop.arrival, senders[0].role, rung, reason)

        for visit in sorted(ways.visits, key=lambda visit: len(visit.way)):
            has_order = any(
                is_queued(cause) or ways.is_logged(cause) for cause in _back(ways, visit, taken)
            )
            if is_queued(visit):
                climb(visit, "fifo", f"the queue at {visit.role} takes each row once, and in order")
                if has_order and _may_go_back(ways, visit):
                    why = f"an old row of {visit.table} must not overtake the row that replaces it"
                    needs[visit.arrival] = Need(visit.arrival, visit.causes[0].role, "fifo", why)
            elif ways.is_logged(visit):
                if rung := self.into_log(visit.role, visit.arrival, logs):
                    climb(visit, rung, "")
            elif visit.shown and any(hop.arrival in voiced for hop in _back(ways, visit, taken)):
                climb(visit, "fifo", f"{min(visit.shown)} shows its rows in the order of a log")
            elif visit.shown and has_order and not visit.is_reply:
                climb(visit, "fifo", f"{min(visit.shown)} shows its rows in the order of a queue")
            elif visit.sender and (visit.sender.role, visit.sender.rule.name) in lossy:
                if tables := [
                    access.table
                    for access in visit.writes()
                    if nodes[access.table].collection.durable
                ]:
                    climb(visit, "once", f"{tables[0]} is durable, and would miss a lost row")
            elif _is_a_stored_result(ways, visit, decided):
                climb(visit, "once", f"{next(visit.writes()).table} would miss a lost row")
        return [*needs.values()]

    def interferes(self, role: str, rule: str) -> bool:
        """Return whether two rows of one tick can both pass a test that lets only the first pass.

        An example is a rule that passes a ballot on unless its voter is known.  That needs a table
        which the row both reads and writes.  A row of an input counts only if it names the key,
        because a client's operation on a CRDT may act on all that its node has seen.
        """
        for visit in self.ways.visits:
            if visit.role != role or rule not in visit.rules:
                continue
            is_message = self.system.nodes[visit.arrival].kind == "channel"
            written = {touch.table for touch in visit.writes()}
            for read in visit.touches:
                if read.how != "answer" or read.table not in written:
                    continue
                is_named = not any(term.has("stored", *SEVERAL) for term in read.key.values())
                if is_message or (read.key and is_named):
                    return True
        return False

    def torn(self, role: str, entries: Collection[str]) -> set[str]:
        """Return the FIFO entries on which one row causes several rows for the same node."""
        nodes = self.system.nodes
        visits = [
            visit for visit in self.ways.at(role, entries) if nodes[visit.arrival].collection.fifo
        ]
        torn = set()
        for visit in visits:
            if not visit.causes or visit.table:
                continue
            spread = {*visit.at.find(*SEVERAL)}
            of_the_row = {subterm for term in visit.row[1:] for subterm in term.find(*SEVERAL)}
            # Two rows may have the same address, unless that address is the only thing that varies.
            if of_the_row - {visit.at} and not (visit.at.kind == "every" and of_the_row == spread):
                torn.add(visit.arrival)
        for first, second in combinations(visits, 2):
            if first.causes and first.causes == second.causes and not (first.table or second.table):
                is_other = (first.arrival, first.row[1:]) != (second.arrival, second.row[1:])
                if is_other and not exclude(first.tests, second.tests):
                    torn |= {first.arrival, second.arrival}
        return torn

    # ------------------------------------------------------------------ what is not guaranteed

    def gaps(self, insertions: Sequence[Insertion]) -> Iterator[str]:
        """Yield a warning for each guarantee that the inserted mechanisms cannot give."""
        logs = logs_of(insertions)
        ways = self.copies(logs).ways
        voiced = {
            entry
            for insertion in insertions
            if insertion.mechanism == "one voice"
            for entry in insertion.entries
        }
        for role in logs:
            if self.system.sizes[role] <= 1:
                continue
            yield from self._echoes(ways, role, voiced)
            yield from self._overtakings(ways, role, voiced)
        by_entry: Mapping[str, str] = {
            entry: insertion.mechanism for insertion in insertions for entry in insertion.entries
        }
        for visit in ways.visits:
            if by_entry.get(visit.arrival) in ("local order", "consensus", "delivery"):
                if relay := _crossing(ways, visit):
                    yield (
                        f"rows of {visit.arrival} come by different nodes of {relay}, so they may "
                        f"overtake each other: let the key of the row choose the node of {relay}"
                    )
        committed = {entry for entry, name in by_entry.items() if name == "atomic commit"}
        yield from _two_routes(ways, committed)

    def _echoes(self, ways: Ways, role: str, voiced: Collection[str]) -> Iterator[str]:
        """Warn of rows that count once for each replica of a role."""
        to_others = self._counted(ways, from_replicas(ways, role))
        for visit in (*to_others, *among_replicas(ways, role, self.ways)):
            matters = changes_again(ways, visit) or (
                (visit.role != role or any(map(misses_replicas, visit.causes)))
                and why_once(ways, visit)
            )
            if matters and visit.arrival not in voiced and not self._has_one_sender(visit, role):
                yield (
                    f"each replica of {role} sends {visit.arrival}, so {visit.role} takes each "
                    f"row up to {self.system.sizes[role]} times, and in any order: give each "
                    "row an id, and ignore the ids that are known"
                )

    def _overtakings(self, ways: Ways, role: str, voiced: Collection[str]) -> Iterator[str]:
        """Warn if ordered writes to one key come from different sets of replicas.

        One voice keeps the order of the log only among the rows of the same replicas.
        """
        spoken = [visit for visit in from_replicas(ways, role) if visit.arrival in voiced]
        by_some = [
            visit
            for visit in spoken
            if any(
                misses_replicas(cause) and _makes_an_order(ways, cause) for cause in visit.causes
            )
        ]
        for visit in by_some:
            for table in dict.fromkeys(touch.table for touch in visit.touches if touch.is_blind):
                if not has_the_same_senders(self.ways, role, table):
                    yield (
                        f"different replicas of {role} send the rows for one key of {table}, so "
                        f"they may overtake each other: give {table} the key that chooses the "
                        f"nodes of {role}"
                    )


def _back(ways: Ways, visit: Visit, taken: Collection[str] = ()) -> list[Visit]:
    """Return the visits before one, as far back as a single message links them.

    The way ends at a row that is repeated, at a log, and at the channels `taken`.
    """

    def causes(effect: Visit) -> Iterable[Visit]:
        ends = (
            effect.is_repeated
            or effect.arrival in taken
            or (effect is not visit and ways.is_logged(effect))
        )
        return () if ends and effect is not visit else effect.causes

    return [
        cause
        for cause in reachable_from([visit], causes)[1:]
        if not _is_at_all_replicas(ways, cause)
    ]


def _is_at_all_replicas(ways: Ways, visit: Visit) -> bool:
    """Return whether a log gives a row to all its nodes, and has several.

    Otherwise each node that gets the row sends for itself, like a node with a queue.
    """
    has_replicas = ways.is_logged(visit) and ways.system.sizes[visit.role] > 1
    return has_replicas and not misses_replicas(visit)


def _is_a_stored_result(ways: Ways, visit: Visit, decided: Collection[str]) -> bool:
    """Return whether a table stores a row that is sent once, after or beside a `decided` row.

    What replicas sign is left out: each of them sends it, and the receiver expects to miss some.
    """
    if not any(visit.writes()) or any(
        other.is_repeated for other in ways.at(visit.role, [visit.arrival])
    ):
        return False
    if any(hop.is_signed and any(map(ways.is_logged, hop.causes)) for hop in visit.way):
        return False
    beside = (effect for cause in visit.causes for effect in cause.effects)
    return any(other.arrival in decided for other in (*visit.earlier(), *beside))


def _makes_an_order(ways: Ways, visit: Visit) -> bool:
    """Return whether a node overwrites or deletes rows in an order that it chooses."""
    return any(touch.how in ("replace", "delete") for touch in ways.clashes(visit))


def _may_go_back(ways: Ways, visit: Visit) -> bool:
    """Return whether a standing rule sends rows that its node overwrites."""
    return bool(visit.table) and any(
        access.how == "replace" for _, access in ways.touches[visit.table]
    )


def _crossing(ways: Ways, visit: Visit) -> str:
    """Return a role through whose nodes ordered writes to one key reach `visit` on several ways."""
    way = visit.way
    for write in visit.touches:
        if write.how != "replace":
            continue
        for place, maker in enumerate(way[:-2]):
            keys = [access.key for access in maker.touches if access.how == "replace"]
            if write.key in keys and not any(
                later_visit.is_repeated for later_visit in way[place + 1 :]
            ):
                for relay in way[place + 1 : -1]:
                    if relay.role == visit.role:
                        continue
                    if relay.at.by_key(write.key).has("column", "stored", *SEVERAL):
                        return relay.role
    return ""


def _two_routes(ways: Ways, committed: Collection[str]) -> Iterator[str]:
    """Warn if writes that one node has ordered reach a table through different relays.

    FIFO channels keep the order of one route.  They cannot order two routes.
    """
    for table, touches in ways.touches.items():
        writes = [
            (visit, touch)
            for visit, touch in touches
            if touch.writes and not visit.is_repeated and visit.arrival not in committed
        ]
        for (first, write), (second, other) in combinations(writes, 2):
            is_blind = any(access.is_blind or access.how == "delete" for access in (write, other))
            if is_blind and write.clashes(other) and (orderer := _fork(first, second)):
                yield (
                    f"{first.arrival} and {second.arrival} come from {orderer} on different "
                    f"routes, so they may overtake each other in {table}: send both through the "
                    "same nodes"
                )


def _fork(first: Visit, second: Visit) -> str:
    """Return a role that orders two rows and then sends them through different roles, or ""."""
    for mine, theirs in product(first.way[:-1], second.way[:-1]):
        is_shared = mine.role == theirs.role != first.role
        is_ordered = any(
            touch.writes and other.writes and touch.clashes(other)
            for touch, other in product(mine.touches, theirs.touches)
        )
        if is_shared and is_ordered and _relays(mine, first) != _relays(theirs, second):
            return mine.role
    return ""


def _relays(start: Visit, end: Visit) -> set[str]:
    """Return the other roles that a row passes between two visits of its way."""
    way = end.way
    return {hop.role for hop in way[way.index(start) :]} - {start.role, end.role}
