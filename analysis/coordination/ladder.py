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
from itertools import chain, combinations, permutations
from typing import Literal as OneOf

from bloomish.analysis.coordination.copies import Copies
from bloomish.analysis.coordination.intent import Stated
from bloomish.analysis.coordination.kept import Kept
from bloomish.analysis.coordination.plan import Insertion
from bloomish.analysis.coordination.splice import label_of
from bloomish.analysis.coordination.ways.terms import SEVERAL, exclude
from bloomish.analysis.coordination.ways.visits import Visit
from bloomish.analysis.coordination.ways.ways import Logs, Ways
from bloomish.analysis.graph import System, Unit, reach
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
    for one in (one for one in insertions if one.has_log):
        logs[one.role] = logs.get(one.role, frozenset()).union(one.entries)
    return logs


class Ladder:
    """Says what a deployment needs, given the logs that it already has."""

    def __init__(self, system: System, kept: Kept | None = None) -> None:
        self.system, self.kept = system, kept or Kept()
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
            self._copies[key] = Copies(Ways(self.system, others), self.stated)
        return self._copies[key]

    def meant(self, system: System, entries: Iterable[str]) -> list[str]:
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
        for visit in (one for one in ways.at(role, [entry]) if not one.is_repeated):
            upstream = [one for one in _back(ways, visit) if one.role != role]
            if any(_makes_an_order(ways, one) for one in upstream):
                return "fifo"
            rung = "once" if any(one.causes for one in upstream) else rung
        return rung

    # ------------------------------------------------------------------ out of a log

    def voiced(self, role: str, logs: Logs, parts: Collection[str]) -> dict[str, str]:
        """Return the channels on which the replicas of a role must speak as one, with the reasons.

        `logs` has the log of that role, too.  `parts` are the channels of transactions.
        """
        copies = self.copies(logs)
        spoken = [
            visit
            for visit in _in_unison(copies.ways, role)
            if visit.arrival not in parts and not self._is_read_behind_a_log(copies, visit.arrival)
        ]
        return _reasons_for_one_voice(copies.ways, spoken)

    def gated(self, logs: Logs, parts: Collection[str]) -> Iterator[tuple[str, dict[Unit, str]]]:
        """Yield each role whose log gets rows from another log, with the rules that send them.

        Each rule comes with the reason why its rows must count once.  A store that has these rows
        in its log keeps them as they are.
        """
        ways, sizes = self.copies(logs).ways, self.system.sizes
        for speaker, listener in permutations(logs, 2):
            elsewhere = {visit.sender for visit in ways.visits if visit.role != listener}
            spoken = [
                visit
                for visit in (_in_unison(ways, speaker) if sizes[speaker] > 1 else ())
                if ways.is_logged(visit) and visit.sender not in elsewhere
                if visit.arrival not in parts
                if label_of(self.system.nodes[visit.arrival].collection) not in self.kept.commands
            ]
            if found := _reasons_for_one_voice(ways, spoken):
                rules = ((one.sender, found.get(one.arrival)) for one in spoken)
                yield listener, {rule: why for rule, why in rules if rule and why}

    def _is_read_behind_a_log(self, copies: Copies, channel: str) -> bool:
        roles = {unit.role for unit in self.system.readers[channel]}
        return any(role in self.kept.logs or channel in copies.logged(role) for role in roles)

    # ------------------------------------------------------------------ all other channels

    def needs(self, insertions: Sequence[Insertion], losses: Sequence[Point]) -> list[Need]:
        """Return the channels that must be durable or FIFO, once all orders are inserted.

        `losses` are the rules whose rows a durable table would miss, if they were lost.
        """
        logs = logs_of(insertions)
        ways = self.copies(logs).ways
        queues = (one for one in insertions if one.mechanism == "local order" and not one.has_log)
        queued = {(one.role, entry) for one in queues for entry in one.entries}
        replacing = ("atomic commit", "seal", "one voice")
        taken = {entry for one in insertions if one.mechanism in replacing for entry in one.entries}
        orders = ("local order", "consensus", "atomic commit")
        decided = {entry for one in insertions if one.mechanism in orders for entry in one.entries}
        lossy, nodes = {(one.role, one.rule) for one in losses}, self.system.nodes
        needs: dict[str, Need] = {}

        def is_queued(visit: Visit) -> bool:
            return (visit.role, visit.arrival) in queued

        def climb(last: Visit, rung: Rung, why: str) -> None:
            for hop in (last, *_back(ways, last, taken)) if not last.is_repeated else ():
                is_free = hop.arrival not in taken and not ways.is_logged(hop)
                senders = [
                    cause
                    for cause in hop.causes
                    if hop.is_signed or not ways.is_logged(cause) or _misses_replicas(cause)
                ]
                if is_free and senders and not hop.is_repeated:
                    if hop.arrival not in needs or (rung, needs[hop.arrival].rung) == (
                        "fifo",
                        "once",
                    ):
                        reason = why if hop is last else f"its rows go on as {last.arrival}"
                        needs[hop.arrival] = Need(hop.arrival, senders[0].role, rung, reason)

        for visit in sorted(ways.visits, key=lambda one: len(one.way)):
            has_order = any(map(is_queued, _back(ways, visit, taken)))
            if is_queued(visit):
                climb(visit, "fifo", f"the queue at {visit.role} takes each row once, and in order")
                if has_order and _may_go_back(ways, visit):
                    why = f"an old row of {visit.table} must not overtake the row that replaces it"
                    needs[visit.arrival] = Need(visit.arrival, visit.causes[0].role, "fifo", why)
            elif ways.is_logged(visit):
                if rung := self.into_log(visit.role, visit.arrival, logs):
                    climb(visit, rung, "")
            elif visit.shown and has_order and not visit.is_reply:
                climb(visit, "fifo", f"{min(visit.shown)} shows its rows in the order of a queue")
            elif visit.sender and (visit.sender.role, visit.sender.rule.name) in lossy:
                if tables := [t.table for t in visit.writes() if nodes[t.table].collection.durable]:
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
        for visit in (one for one in self.ways.visits if one.role == role and rule in one.rules):
            is_message = self.system.nodes[visit.arrival].kind == "channel"
            written = {touch.table for touch in visit.writes()}
            for read in (t for t in visit.touches if t.how == "answer" and t.table in written):
                is_named = not any(term.has("stored", *SEVERAL) for term in read.key.values())
                if is_message or (read.key and is_named):
                    return True
        return False

    def torn(self, role: str, entries: Collection[str]) -> set[str]:
        """Return the FIFO entries on which one row causes several rows for the same node."""
        nodes = self.system.nodes
        visits = [v for v in self.ways.at(role, entries) if nodes[v.arrival].collection.fifo]
        torn = set()
        for visit in (one for one in visits if one.causes and not one.table):
            spread = {*visit.at.find(*SEVERAL)}
            of_the_row = {one for term in visit.row[1:] for one in term.find(*SEVERAL)}
            # Two rows may have the same address, unless that address is the only thing that varies.
            if of_the_row - {visit.at} and not (visit.at.kind == "every" and of_the_row == spread):
                torn.add(visit.arrival)
        for first, second in combinations(visits, 2):
            if first.causes and first.causes == second.causes and not (first.table or second.table):
                is_other = (first.arrival, first.row[1:]) != (second.arrival, second.row[1:])
                if is_other and not exclude(first.tests, second.tests):
                    torn |= {first.arrival, second.arrival}
        return torn

    def gaps(self, insertions: Sequence[Insertion]) -> Iterator[str]:
        """Yield a warning for each guarantee that the inserted mechanisms cannot give."""
        ways = self.copies(logs_of(insertions)).ways
        by_entry: Mapping[str, str] = {e: one.mechanism for one in insertions for e in one.entries}
        for role in logs_of(insertions):
            spoken = (*_from_replicas(ways, role), *_among_replicas(ways, role))
            for visit in spoken if self.system.sizes[role] > 1 else ():
                is_voiced = any(
                    one.mechanism == "one voice" and visit.arrival in one.entries
                    for one in insertions
                )
                is_single = all(
                    _misses_replicas(cause) and not self.ways.is_spread(role, cause.arrival)
                    for cause in visit.causes
                )
                matters = any(touch.how == "replace" for touch in visit.touches) or (
                    any(map(_misses_replicas, visit.causes)) and _why_once(ways, visit)
                )
                if matters and not (is_voiced or is_single):
                    yield (
                        f"each replica of {role} sends {visit.arrival}, so {visit.role} takes each "
                        f"row up to {self.system.sizes[role]} times, and in any order: give each "
                        "row an id, and ignore the ids that are known"
                    )
        for visit in ways.visits:
            if by_entry.get(visit.arrival) in ("local order", "consensus", "delivery"):
                if relay := _crossing(ways, visit):
                    yield (
                        f"rows of {visit.arrival} come by different nodes of {relay}, so they may "
                        f"overtake each other: let the key of the row choose the node of {relay}"
                    )


def _back(ways: Ways, visit: Visit, taken: Collection[str] = ()) -> list[Visit]:
    """Return the visits before one, as far back as a single message links them.

    The way ends at a row that is repeated, at a log, and at the channels `taken`.
    """

    def causes(one: Visit) -> Iterable[Visit]:
        ends = one.is_repeated or one.arrival in taken or (one is not visit and ways.is_logged(one))
        return () if ends and one is not visit else one.causes

    return [one for one in reach([visit], causes)[1:] if not ways.is_logged(one)]


def _is_a_stored_result(ways: Ways, visit: Visit, decided: Collection[str]) -> bool:
    """Return whether a table stores a row that is sent once, after or beside a `decided` row.

    What replicas sign is left out: each of them sends it, and the receiver expects to miss some.
    """
    if not any(visit.writes()) or any(
        one.is_repeated for one in ways.at(visit.role, [visit.arrival])
    ):
        return False
    if any(hop.is_signed and any(map(ways.is_logged, hop.causes)) for hop in visit.way):
        return False
    beside = (one for cause in visit.causes for one in cause.effects)
    return any(one.arrival in decided for one in (*visit.earlier(), *beside))


def _makes_an_order(ways: Ways, visit: Visit) -> bool:
    """Return whether a node overwrites or deletes rows in an order that it chooses."""
    return any(touch.how in ("replace", "delete") for touch in ways.clashes(visit))


def _may_go_back(ways: Ways, visit: Visit) -> bool:
    """Return whether a standing rule sends rows that its node overwrites."""
    return bool(visit.table) and any(t.how == "replace" for _, t in ways.touches[visit.table])


def _from_replicas(ways: Ways, role: str) -> list[Visit]:
    """Return the unsigned messages that each replica behind a log sends once to another role."""
    return [visit for visit, _ in _sent_behind_a_log(ways, role) if visit.role != role]


def _in_unison(ways: Ways, role: str) -> list[Visit]:
    """Return those of `_from_replicas` on whose channels all replicas send the same rows.

    One voice numbers the rows at each replica.  If only some sent a row, the numbers would differ.
    """
    spoken = _from_replicas(ways, role)
    apart = {visit.arrival for visit in spoken if any(map(_misses_replicas, visit.causes))}
    return [visit for visit in spoken if visit.arrival not in apart]


def _misses_replicas(command: Visit) -> bool:
    """Return whether some replicas never get a command, neither directly nor forwarded."""
    is_forwarded = any(one.role == command.role and one.is_for_all for one in command.effects)
    return command.is_for_some and not is_forwarded


def _among_replicas(ways: Ways, role: str) -> list[Visit]:
    """Return the unsigned messages that all replicas send to their own role for one command."""
    sent = _sent_behind_a_log(ways, role)
    return [v for v, causes in sent if v.role == role and any(one.is_for_all for one in causes)]


def _sent_behind_a_log(ways: Ways, role: str) -> Iterator[tuple[Visit, list[Visit]]]:
    """Yield each unsigned message that is sent once, with the role's commands that cause it."""
    for visit in ways.visits:
        causes = [cause for cause in visit.causes if cause.role == role and ways.is_logged(cause)]
        if causes and not (visit.is_signed or visit.is_repeated or visit.table):
            yield visit, causes


def _reasons_for_one_voice(ways: Ways, spoken: Sequence[Visit]) -> dict[str, str]:
    """Return the channels of these visits whose rows must arrive once, each with the reason."""
    found: dict[str, str] = {}
    for visit in spoken:
        if why := _why_once(ways, visit):
            found.setdefault(visit.arrival, why)
    written = {t.table for one in spoken if one.arrival in found for t in one.writes()}
    for visit in spoken:
        for touch in (t for t in ways.clashes(visit) if t.table in written):
            found.setdefault(visit.arrival, f"it must not overtake other rows for {touch.table}")
    return found


def _why_once(ways: Ways, first: Visit) -> str:
    """Return what goes wrong if a row arrives twice, or late; or "" if nothing does."""
    for visit in reach([first], lambda one: [v for v in one.effects if not v.is_repeated]):
        for touch in ways.clashes(visit):
            # A client that waits for a reply takes the first one, and ignores the others.
            if touch.how == "replace" or (touch.writes and not first.is_reply):
                return f"{touch.unit.rule.name} writes {touch.table} in the order of arrival"
        if visit.shown and not visit.is_reply:
            return f"{min(visit.shown)} shows each row that arrives"
    return ""


def _crossing(ways: Ways, visit: Visit) -> str:
    """Return a role through whose nodes ordered writes to one key reach `visit` on several ways."""
    way = visit.way
    for write in (touch for touch in visit.touches if touch.how == "replace"):
        for place, maker in enumerate(way[:-2]):
            keys = [t.key for t in maker.touches if t.how == "replace"]
            if write.key in keys and not any(one.is_repeated for one in way[place + 1 :]):
                for relay in (one for one in way[place + 1 : -1] if one.role != visit.role):
                    if relay.at.by_key(write.key).has("column", "stored", *SEVERAL):
                        return relay.role
    return ""
