"""The search for proofs: which steps to try for a claim, in which order, and with which hints.

Nothing here is trusted.  The kernel checks each step, so a mistake only loses proofs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cache

from bloomish.analysis.analysis_graph import AnalysisGraph, reachable_from
from bloomish.analysis.logic.values import UnsupportedRule
from bloomish.analysis.proofs import (
    closing,
    facts,
    keys,
    logs,
    obligations,
    replicas,
    rest,
    seals,
    search,
)
from bloomish.analysis.proofs.core import shape, shapes, to_all
from bloomish.analysis.proofs.facts import Sources
from bloomish.analysis.proofs.forms import WithForms
from bloomish.analysis.proofs.kernel import Claim, Fact, Goal, Premises, Theorem, derive, refute
from bloomish.analysis.proofs.normal import Place, Role, slice_of
from bloomish.analysis.proofs.proof import NO_PROOF, Proof, every, first, missing
from bloomish.analysis.proofs.refutations import LATE_CONFLICT, is_refuted, stops_a_log
from bloomish.analysis.proofs.sequences import follows_a_log, is_ordered
from bloomish.analysis.proofs.ticks import bases

NESTING = 50
"""The maximum depth to which the proofs of premises may be nested."""
REASONS = {
    "sat": NO_PROOF,
    "unknown": "limit reached",
    "stuck": "the solver got stuck",
    "no solver": "no solver",
}
REPORTED = {
    Fact.KEEPS: "KEEPS",
    Fact.KEY: "ACCEPTS",
    Fact.REJECTS: "ACCEPTS",
    Fact.GOES_ON: "GOES ON",
    Fact.IN_TIME: "IN TIME",
    Fact.SHARED: "SAME",
    Fact.FOLLOWS: "SAME",
    Fact.SAME: "SAME",
    Fact.BELOW: "BELOW",
}
"""The name under which reports show each unproved fact.  A fact that is not listed is shown as
ENDS."""
Step = Callable[..., Premises]


class _Unproved(Exception):
    """A premise has no proof.  The argument says why."""


class Prover:
    """Proves facts about the collections of a deployment.  `sizes` counts each role's nodes."""

    def __init__(
        self,
        system: AnalysisGraph,
        sizes: Mapping[str, int],
        given: Mapping[str, Collection[str]] = {},
        fifo_logs: bool = False,
    ) -> None:
        self.normal = WithForms(system, sizes, given, fifo_logs)
        self.effort = search.Effort()
        self._known: dict[Claim, Proof] = {}
        self._is_refuted = cache(is_refuted)
        self._nesting = 0
        self._too_long: set[tuple[Step, Place]] = set()
        """The obligations that were too long for the solver.  Each is a step and a place.  That
        step is not tried for any place downstream, because the obligation there would be even
        longer."""

    def place(self, role: str, collection: str) -> Place:
        return self.normal.roles[role].places[collection]

    def is_replicated(self, role: Role) -> bool:
        return role.is_replicated

    def ends(self, place: Place) -> Proof:
        return self.prove(Fact.ENDS(place))

    def function(self, place: Place) -> Proof:
        return self.prove(Fact.FUNCTION(place))

    def keeps(self, place: Place) -> Proof:
        return self.prove(Fact.KEEPS(place))

    def shared(self, place: Place) -> Proof:
        return self.prove(Fact.SHARED(place))

    def same(self, place: Place, shared: Sources) -> Proof:
        return self.prove(Fact.SAME(place, shared))

    def accepts(self, places: Iterable[Place]) -> Proof:
        return every(map(self.prove, keys.accepts(places)))

    def has_no_conflict(self, place: Place) -> Proof:
        keyed = place in keys.conflicts(place.role)[0]
        return self.prove(Fact.REJECTS(place)) if keyed else Proof(frozenset(["core"]))

    def stands(self, place: Place, number: int) -> bool:
        """Return whether rule `number` of a place is proved never to take back a row.

        The rule must not read one-tick rows.
        """
        reads = self._reads(place, number)
        if place.opaque or any(read.passing for read in reads) or not all(map(self.keeps, reads)):
            return False
        return bool(self.prove(Fact.RISES(place, number, reads, False)))

    def unless_vacuous(self, proof: Proof) -> Proof:
        """Return `proof`, unless the solver refutes one of its assumptions: then return a gap."""
        for role in self.normal.roles.values():
            for assumption in role.written.assumptions:
                if assumption not in proof.promises:
                    continue
                if self._is_refuted(place := role.places[assumption.collection], assumption):
                    return missing("ASSUMED", place, "the solver refutes it")
        return proof

    def prove(self, claim: Claim) -> Proof:
        """Return the proof of a claim, or its gap.  A proof that needs itself fails."""
        if (known := self._known.get(claim)) is not None:
            return known
        if self._nesting >= NESTING:
            return _missing(claim, "limit reached")
        self._known[claim] = _missing(claim)
        self._nesting += 1
        self._known[claim] = self._searched(claim)
        self._nesting -= 1
        return self._known[claim]

    def _searched(self, claim: Claim) -> Proof:
        fact, place, _ = claim
        attempts = {
            Fact.FUNCTION: self._function,
            Fact.PACED: self._paced,
            Fact.KEEPS: self._keeps,
            Fact.KEY: self._key,
            Fact.REJECTS: self._rejects,
        }
        if fact in attempts:
            return first(attempts[fact](claim), REPORTED.get(fact, "ENDS"), place)
        match fact:
            case Fact.ENDS:
                return self._by(claim, facts.empty if facts.ends_empty(place) else facts.composed)
            case Fact.RISES:
                found = self._by(claim, facts.positive)
                return found or self._by(claim, obligations.rises, steps=search.steps_to_rise)
            case Fact.GOES_ON:
                return self._goes_on(claim)
            case Fact.IN_TIME:
                return self._by(claim, seals.handed)
            case Fact.SHARED:
                return self._shared(claim)
            case Fact.BELOW:
                return self._below(claim)
            case Fact.FOLLOWS:
                return self._by(claim, facts.composed)
            case Fact.SAME:
                return self._by(claim, replicas.same)
        return self._by(claim, facts.worded)

    def _by(
        self,
        claim: Claim,
        step: Step,
        *hints: object,
        steps: Callable[[Place], int] = lambda place: search.SOME,
    ) -> Proof:
        """Try to prove a claim by one step, which the kernel checks.  `steps` limits the solver."""

        def find(premise: Claim | Goal) -> Theorem:
            if isinstance(premise, Claim):
                if (proof := self.prove(premise)).theorem is None:
                    raise _Unproved(proof)
                return proof.theorem
            why = "limit reached"
            searches = self.effort.searches(premise, steps(claim.place))
            if not searches:
                self._too_long.add((step, claim.place))
            for way, most in searches:
                theorem, answer = refute(premise, most, way)
                self.effort.spend(answer)
                if theorem is not None:
                    return theorem
                if answer.result != "unknown":
                    why = REASONS[answer.result]
                    break
            raise _Unproved(_missing(claim, why))

        try:
            theorem = derive(claim, step, hints, find)
        except _Unproved as unproved:
            return Proof(gap=unproved.args[0].gap)
        except UnsupportedRule as reason:
            opaque = "" if claim.fact is Fact.IN_TIME else "opaque: "
            return _missing(claim, f"{opaque}{reason}" if str(reason) else NO_PROOF)
        except RecursionError:
            return _missing(claim, "limit reached")
        return Proof(theorem.methods, theorem.promises, None, (theorem,))

    def _by_ticks(
        self, claim: Claim, step: Step, *hints: object, steps: int = search.USUAL
    ) -> Proof:
        """Try a proof step that models whole ticks of all the rules that feed the place."""
        too_long = any((step, place) in self._too_long for place in slice_of(claim.place))
        if too_long or search.is_large(claim.place):
            return _missing(claim, "limit reached")
        return self._by(claim, step, *hints, steps=lambda place: steps)

    def _reads(self, place: Place, number: int) -> tuple[Place, ...]:
        """Return the places that a rule reads.

        If one of them may lose rows, replace each view by the places that it reads.
        """
        found = shape(place.role, place.rules[number])
        if found and all(self.keeps(read) for read in found.reads if not read.passing):
            return found.reads
        return _bases(place, number)

    def _rising(self, place: Place, joins: bool = False) -> list[Place] | None:
        """Return the places in which all rules of a place are monotone, or None."""
        found: list[Place] = []
        for i in range(len(place.rules)):
            found += (reads := self._reads(place, i))
            formed = shape(place.role, place.rules[i])
            if (
                any(read.passing for read in reads)
                and not joins
                and not (formed and formed.reads == reads)
            ):
                return None
            if not all(self.keeps(read) for read in reads if not read.passing):
                return None
            if not self.prove(Fact.RISES(place, i, reads, joins)):
                return None
        return None if place.opaque else found

    # -------------------------------------------------------------------- ENDS

    def _function(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        yield self._by(claim, facts.view)
        if place.opaque:
            return
        if search.has_order(place.role) and is_ordered(place):
            yield self._by(claim, logs.logged)
        yield self._calm(claim)
        yield self._by(claim, facts.cursor)
        if search.is_refreshed(place) and (found := self._by(claim, obligations.refresh)):
            yield found
        if place.guard is None or not place.guard.scope:
            sources = self._sources(place) if search.is_unwieldy(place) else None
            if not sources:
                yield self._merge(claim)
                sources = self._sources(place) if search.grows_in_steps(place) else None
            if sources:
                found = self._by(claim, facts.above, sources)
                yield found if found.gap is None else _missing(claim, found.gap.why)
            yield self._by(claim, rest.drains, steps=lambda place: search.USUAL)
            if tables := frozenset(filter(self.function, search.stored_tests(place))):
                yield from filter(None, [self._by(claim, facts.recomputed, tables)])

    def _paced(self, claim: Claim) -> Iterator[Proof]:
        yield self._by(claim, logs.waiting)
        yield (idle := self._by(claim, logs.idle))
        if idle.gap and not idle.gap.has_reason:
            yield self._by_ticks(claim, obligations.pace, False)
            if any(map(logs.busy_of, slice_of(claim.place))):
                yield self._by_ticks(claim, obligations.pace, True)

    def _calm(self, claim: Claim) -> Proof:
        """Try the step `calm`: follow monotone rules backwards from the claim's place.

        Each place at which these rules end needs a proof of its own.
        """
        inner: dict[Place, None] = {}
        places = [claim.place]
        seen = {claim.place}
        for place in places:
            if place.constant or self._known.get(Fact.FUNCTION(place)):
                continue
            if (reads := self._rising(place)) is not None:
                inner[place] = None
                places += (read for read in dict.fromkeys(reads) if read not in seen)
                seen.update(reads)
            elif not (found := self.function(place)):
                return found
        return self._by(claim, facts.calm, inner, self._reads)

    def _sources(self, place: Place) -> Sources:
        """Return the nearest places that feed `place` and that a proof can treat as sources.

        Such a place is proved to be a FUNCTION, and the form of its rules shows that it only grows.
        """

        def is_source(source: Place) -> bool:
            if source is place or source.constant or source.arrives or source.passing:
                return False
            inner, outer = _views(source)
            promised = any(found.promises for view in inner for found in shapes(view) or ())
            kept = not promised and all(
                outer_place.table and not outer_place.loses_rows for outer_place in outer
            )
            return kept and bool(self.function(source))

        near = reachable_from([place], lambda source: () if is_source(source) else source.reads())
        return frozenset(filter(is_source, near))

    def _merge(self, claim: Claim) -> Proof:
        place = claim.place
        totals = search.adds_up(place)
        if totals or search.keeps_the_best(place):
            if found := self._by_ticks(claim, obligations.merge_states, totals, steps=search.MOST):
                return found
        pause = search.delay(place)
        longer = min(pause + search.stages(place) - 1, search.SETTLING)
        found = self._by_ticks(claim, obligations.merge, pause)
        if longer > pause and found.gap and found.gap.why == REASONS["sat"]:
            return self._by_ticks(claim, obligations.merge, longer)
        return found

    # ---------------------------------------------------------- KEEPS, ACCEPTS

    def _keeps(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        yield self._by(claim, facts.stays)
        if place.passing:
            yield self._by(claim, facts.grows, [place], self._reads)
            return
        inner, outer = _views(place)
        if place in inner and not any(source.passing for source in (*inner, *outer)):
            yield self._by(claim, facts.grows, inner, _formed)
        if found := self._by(claim, closing.closed):
            yield found
        if search.shows_a_total(place):
            return
        early = bool(place.role.seals) or search.is_unwieldy(place)
        if early:
            yield from self._view_grows(claim)
        yield (found := self._by_ticks(claim, obligations.keeps, steps=search.SOME))
        if not early and found.gap and found.gap.why == REASONS["unknown"]:
            yield from filter(None, self._view_grows(claim))

    def _view_grows(self, claim: Claim) -> Iterator[Proof]:
        """Try to prove that a view keeps its rows, rule by rule.

        That gives the solver smaller questions than a comparison of two whole ticks.
        """
        place = claim.place
        below = [base for i in range(len(place.rules)) for base in _bases(place, i)]
        if place.is_view and not any(base.passing or base is place for base in below):
            yield every(map(self.keeps, below)) and self._by(claim, facts.grows, [place], _bases)

    def _key(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        if place.is_copy:
            yield self._by(claim, obligations.key_by_origin)
            return
        if not place.table or place.loses_rows:
            yield self._by(claim, keys.grouped, self._reads)
            yield self._by(claim, keys.ranked)
        yield self._by(claim, keys.guarded)
        prompted = any(map(place.role.is_prompted, place.rules))
        if place.table and not (place.arrives or place.loses_rows or prompted):
            reads = self._rising(place)
            if reads is not None and not any(read.passing for read in reads):
                yield self._by(claim, keys.grouped, self._reads)
                yield self._by(claim, obligations.key_by_rules, self._reads)
        if not search.is_overwritten(place):
            yield self._by(claim, obligations.key_by_origin)
        yield self._by_ticks(claim, obligations.key_by_tick, steps=search.SOME)
        if self.normal.fifo_logs:
            yield self._by_ticks(claim, obligations.key_by_sender)
        if not place.table or all(rule.op in ("<-", "<+-") for rule in place.rules):
            if search.is_unwieldy(place) or place.is_view:
                yield self._by(claim, obligations.key_by_rules, self._reads)

    def _goes_on(self, claim: Claim) -> Proof:
        place = claim.place
        if found := self._by(claim, keys.prompted) or self._by(claim, keys.unique):
            return found
        if search.has_steps(place):
            return _missing(claim)
        found = self._by_ticks(claim, obligations.goes_on, 1)
        if proof := found or self._by(claim, keys.unchanged):
            return proof
        if not follows_a_log(place):
            return found
        if stops_a_log(place):
            return _missing(claim, LATE_CONFLICT)
        deeper = (
            self._by_ticks(claim, obligations.goes_on, ticks)
            for ticks in range(2, search.SETTLING + 1)
        )
        return next(filter(None, deeper), found)

    def _rejects(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        if not place.guard and search.has_order(place.role) and follows_a_log(place):
            yield self._by(claim, logs.skipped)
        if place.facts:
            yield self._by(claim, obligations.key_without_facts)
        yield self._by(claim, keys.unique)

    # ------------------------------------------------------------- SAME, BELOW

    def _shared(self, claim: Claim) -> Proof:
        place = claim.place
        if not place.senders:
            worth = self.is_replicated(place.role) and search.is_passed_on(place)
            return self._by(claim, rest.spreads) if worth else _missing(claim)
        for sent in place.senders:
            if not all(to_all(sent.role, rule) == place.role.name for rule in sent.rules):
                near = reachable_from([sent], lambda source: () if source.table else source.reads())
                listed = any(source.collection.role == place.role.name for source in near)
                if not listed or sent.guard or search.is_large(sent):
                    return _missing(claim)
        return self._by(claim, rest.reaches_all)

    def _below(self, claim: Claim) -> Proof:
        """Try to prove the fact BELOW for a collection whose rows may last only one tick.

        Walk backwards from that collection through monotone rules, also to the senders of a
        channel.  Each collection at which the walk stops needs a proof of FOLLOWS or of ENDS.
        """
        (shared,) = claim.about
        places = [claim.place]
        inner: dict[Place, None] = {}
        following = set()
        for place in places:
            reads = self._rising(place, joins=True) if place.passing and not place.given else None
            if reads is not None:
                inner[place] = None
                places += (
                    source
                    for source in dict.fromkeys((*reads, *place.senders))
                    if source not in places
                )
            elif place is claim.place:
                return _missing(claim)
            elif not place.passing and self.prove(Fact.FOLLOWS(place, shared)):
                following.add(place)
            elif not (ends := self.ends(place)):
                return ends
        return self._by(claim, replicas.below, inner, self._reads, following)


def _missing(claim: Claim, why: str = NO_PROOF) -> Proof:
    return missing(REPORTED.get(claim.fact, "ENDS"), claim.place, why)


def _bases(place: Place, number: int) -> tuple[Place, ...]:
    return bases(place.role, place.rules[number])


def _formed(place: Place, number: int) -> tuple[Place, ...]:
    return found.reads if (found := shape(place.role, place.rules[number])) else ()


def _views(place: Place) -> tuple[dict[Place, None], list[Place]]:
    """Return `(inner, outer)` for the places that feed `place`.

    `inner` has the views whose rules are monotone by their form.  `outer` has the other places that
    these views read, and the views with one-tick rows.
    """

    def formed(source: Place) -> list[Place] | None:
        found = None if source.table else shapes(source)
        return (
            None if found is None else [read for rule_shape in found for read in rule_shape.reads]
        )

    places = reachable_from([place], lambda source: formed(source) or ())
    inner = dict.fromkeys(source for source in places if formed(source) is not None)
    return inner, [source for source in places if source not in inner or source.passing]
