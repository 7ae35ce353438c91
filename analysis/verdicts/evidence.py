"""The word for a collection, from the facts that are proved about it.

The inference only proposes a word.  That decides which facts are tried first, and so saves
questions to the solver.  It never makes a verdict green.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.convergence.rest import Rest
from bloomish.analysis.graph import System
from bloomish.analysis.logic.clauses import cell_places
from bloomish.analysis.proofs.normal import Place, Promise, atoms, slice_of, upstream
from bloomish.analysis.proofs.prover import Effort, Gap, Proof, Prover, by, every, missing
from bloomish.analysis.result import Assumption, Word, assumption_text

FLAGGED: Word = "needs coordination"
HOPELESS = 150_000
"""The solver's steps for a question about what the inference flags.  Few of these have a proof."""


@dataclass(frozen=True, slots=True)
class Judgement:
    """A word, the facts behind it, and their proof.  A flagged word has a proof with a gap."""

    word: Word
    facts: tuple[str, ...]
    proof: Proof


class Evidence:
    """Finds the best word that can be proved for each collection of a system."""

    def __init__(self, system: System, replicas: Mapping[str, int]) -> None:
        self.system = system
        self.prover = Prover(system.target, replicas)
        self._rest = Rest(system)

    def places(self, id: str) -> list[Place]:
        """Return what a verdict is about: a collection, or all that is sent on a channel."""
        node = self.system.nodes[id]
        if node.kind != "channel":
            return [self.prover.place(node.role, node.collection.name)]
        return self._channels[id]

    @cached_property
    def _channels(self) -> dict[str, list[Place]]:
        found: dict[str, list[Place]] = {}
        for role in self.prover.normal.roles.values():
            for place in role.places.values():
                if place.collection.kind == "channel":
                    found.setdefault(self.id(place), []).append(place)
        return found

    def id(self, place: Place) -> str:
        """Return the collection of the system that a place stands for."""
        return self.system.id(place.role.name, place.name.rstrip("~").partition("@")[0])

    def judge(self, id: str, proposed: Word) -> Judgement:
        """Return the word for a collection."""
        self.prover.effort.rlimit = HOPELESS if proposed == FLAGGED else Effort().rlimit
        gaps = []
        for place in self.places(id):
            if proposed == FLAGGED and any(one.guard for one in upstream(place)):
                return Judgement(FLAGGED, (), missing("ENDS", place))  # its order is a protocol's
            in_order = self.prover.is_ordered(slice_of(place))
            if place.mixes and not in_order and not self.prover.ends_empty(place):
                why = "opaque: a set of `Any` keeps whichever of 1, 1.0 and True came first"
                return Judgement(FLAGGED, (), missing("ENDS", place, why))
        for found in self._attempts(id, proposed):
            if found.proof and self._is_final(id):
                kept = every(map(self.prover.keeps, self.places(id)))
                facts = tuple(dict.fromkeys((*found.facts, "KEEPS")))
                found = Judgement(found.word, facts, every([found.proof, kept]))
            if found.proof:
                return found
            gaps.append(found.proof)
        gap = gaps[0].gap
        assert gap is not None
        place = self.prover.place(gap.place.role.name, gap.place.name)
        return Judgement(FLAGGED, (), missing(gap.fact, place, gap.why))

    def _is_final(self, id: str) -> bool:
        return self.system.nodes[id].collection.final

    def _attempts(self, id: str, proposed: Word) -> Iterator[Judgement]:
        weaker = {"snapshot": self._snapshot, "convergent": self._convergent, "local": self._local}
        if proposed in weaker:
            yield weaker.pop(proposed)(id)
        yield self._one_outcome(id, proposed)
        if proposed == FLAGGED:
            weaker = {"convergent": self._convergent}  # the inference knows the others well
        for attempt in weaker.values():
            yield attempt(id)

    def _one_outcome(self, id: str, proposed: Word) -> Judgement:
        prover, places = self.prover, self.places(id)
        ends = every(map(prover.ends, places))
        if not ends:
            return Judgement(FLAGGED, (), ends)
        if any(
            one.promise and one.name in one.promise.ordered for p in places for one in upstream(p)
        ):
            return Judgement("ordered", ("ACCEPTS", "LOGGED"), ends)
        passing = [place for place in places if place.passing]
        if passing or proposed != "eventual":
            kept = every(map(prover.keeps, places))
            if kept:
                # Rows that share a tick are merged, so each event shows only a part of the end.
                partial = any(cell_places(place.collection) for place in passing)
                facts = ("ACCEPTS", "ENDS", "KEEPS")
                return Judgement("snapshot" if partial else "monotone", facts, every([ends, kept]))
            if not all(place.sudden for place in passing):  # all its rows are known, not the last
                return Judgement(FLAGGED, (), kept)
        return Judgement("eventual", ("ACCEPTS", "ENDS"), ends)

    def _convergent(self, id: str) -> Judgement:
        """Prove that a collection follows from what all nodes share, and from their own inputs."""
        prover, places = self.prover, self.places(id)
        found = every(prover.follows(place, self.shared) for place in places)
        if found and not all(
            prover.keeps(place) or place.sudden for place in places if place.passing
        ):
            found = missing("KEEPS", places[0])
        return Judgement("convergent", ("ACCEPTS",), found)

    def is_replicated(self, id: str) -> bool:
        """Return whether several nodes hold a collection."""
        places = self.places(id)
        if self.system.nodes[id].kind == "channel" and self.system.closed:
            return False  # its verdict is about all that is sent
        return any(self.prover.is_replicated(place.role) for place in places)

    def same(self, id: str) -> Proof:
        """Prove that all nodes of a role end with the same rows in a collection."""
        return every(self.prover.same(place, self.shared) for place in self.places(id))

    @cached_property
    def shared(self) -> frozenset[Place]:
        """The tables and channels whose rows are certain to reach all nodes of their role."""
        prover, rlimit = self.prover, self.prover.effort.rlimit
        prover.effort.rlimit = Effort().rlimit
        found = frozenset(
            place
            for role in prover.normal.roles.values()
            for place in role.places.values()
            if prover.is_replicated(role) and (place.table or self._is_read(place))
            if not (place.guard and place.guard.scope)
            and self._arrives(place)
            and prover.shared(place)
        )
        prover.effort.rlimit = rlimit
        return found

    def _arrives(self, place: Place) -> bool:
        """Return whether nodes can come to rest with a source, and no crash loses a row of it."""
        if place.senders:
            units = self.system.producers[self.id(place)]
            if any(map(self._rest.is_endless, units)):
                return False
            if place.collection.durable:
                return True
            stores = [
                one for one in place.role.places.values() if one.table and place in one.reads()
            ]
            return all(map(self._repeats, place.senders)) and not any(
                map(self._is_forgotten, stores)
            )
        spreads = place.table and self.prover.spreads(place)
        return (
            bool(spreads)
            and self.id(place) not in self._rest.endless
            and not self._is_forgotten(place)
        )

    def _is_forgotten(self, table: Place) -> bool:
        """Return whether a table is in memory, and its senders store that it has their rows."""
        lasting = (one for one in upstream(table) if one.table and one.collection.durable)
        negated = {
            a.collection
            for one in upstream(table)
            for r in one.rules
            for a in atoms(r)
            if a.negated
        }
        return not table.collection.durable and any(
            one.name in negated and any(p.senders for p in one.reads()) for one in lasting
        )

    def _repeats(self, sent: Place) -> bool:
        """Return whether each row is sent again and again, until it is acknowledged."""
        role, places = sent.role, [sent]
        for place in places:
            if place.loses_rows or (place.arrives and place.collection.kind != "periodic"):
                return False
            for rule in () if place.table or place.constant else place.rules:
                answers = [
                    a
                    for a in atoms(rule)
                    if a.negated and sent in upstream(role.places[a.collection])
                ]
                rest = tuple(literal for literal in rule.body if literal not in answers)
                shape = self.prover.cores[role].shape(replace(rule, body=rest))
                if shape is None or shape.joins:
                    return False
                places += (read for read in shape.reads if read not in places)
        return True

    def _is_read(self, place: Place) -> bool:
        return bool(place.senders) and any(
            unit.role == place.role.name for unit in self.system.readers[self.id(place)]
        )

    def _snapshot(self, id: str) -> Judgement:
        places = self.places(id)
        below = every(
            self.prover.below(p, self.shared) if p.passing else missing("BELOW", p) for p in places
        )
        return Judgement("snapshot", ("ACCEPTS", "BELOW"), below)

    def _local(self, id: str) -> Judgement:
        places = [one for place in self.places(id) for one in slice_of(place)]
        if any(
            one.arrives and one.collection.kind not in ("periodic", "table", "scratch")
            for one in places
        ) or any(one.given for one in places):
            return Judgement(FLAGGED, (), missing("ENDS", places[0]))
        return Judgement("local", ("ACCEPTS",), every([by("core"), self.prover.accepts(places)]))


def assumptions(promises: frozenset[Promise]) -> tuple[Assumption, ...]:
    """Return the promises that a proof uses, in the order of the source."""
    found = {Assumption(_text(promise), promise.span) for promise in promises}
    return tuple(sorted(found, key=lambda one: (one.span.file, one.span.line, one.text)))


def _text(promise: Promise) -> str:
    if isinstance(promise, ir.Assume):
        return assumption_text(promise)
    if isinstance(promise, ir.Collection):
        return f"no set in {promise.name.rstrip('~')} gets two of 1, 1.0 and True"
    if isinstance(promise, ir.FunctionDecl):
        return f"{promise.name} is monotone"
    return f"protocol(by={', '.join(map(repr, promise.by))})".replace("'", '"')


MEANING = {
    "ACCEPTS": "that no key conflict in {} rejects a row",
    "ENDS": "that {} ends the same in every order",
    "KEEPS": "that {} never takes a row back",
    "SAME": "that all replicas get the same rows in {}",
    "BELOW": "that each row of {} is right",
}


def gap_text(gap: Gap) -> str:
    """Return what is not proved, and why."""
    name = gap.place.name.rstrip("~").partition("@")[0]
    what = f"what is sent on {name}" if gap.place.name.endswith("~") else name
    why = "" if gap.why == "no proof" else f" ({gap.why})"
    return f"not proved{why} {MEANING[gap.fact].format(what)}"
