"""The search for proofs: which steps to try for a claim, in which order, and with which hints.

Nothing here is trusted.  The kernel checks each step, so a mistake only loses proofs.

These are examples of patterns that have a proof, each with what must hold.  A key means a declared
one.

- Handle each message once: `notin(seen(x))`.  `seen` names the whole message, or its key.
- Ask until there is an answer.  The question goes to one node, or to all of a role.
- An outbox that acknowledgements empty.  The acknowledgement names the whole row, or its key.
- A queue whose rows are deleted once they are read, all at once or one per tick.  No reader waits
  for anything else.
- Wait until all are there: `size(done) == size(workers)`.  The rule counts only members of
  `workers`, because other nodes may send such messages, too.
- Take numbered messages in order.  Each number has one row, so declare the number as a `Key`.  A
  *cursor* table holds the next number to take, and its rule reads only that table and the numbered
  rows.  Rows that the cursor has reached may be deleted.
- The same, with one cursor for each sender.  No rule brings the rows of two senders together; a
  cursor starts from facts, from a roster, or with its sender's first row.
- Record in a table that a count has reached the total which the sender has announced.  The count
  only rises, and never exceeds that total.
- A rank as a `Key`: `ranks(index(name), name)`.  The ranked value determines the other columns.
- A table that sums up another one.  The other table keeps its rows.
- Keep the best: overwrite if the new value is greater.  Each rule first takes the `max_` of the
  values that arrive in one tick.
- Delete old versions.  A row goes only if a newer one is there.
- Add new rows to a running total.  A table of the rows seen so far keeps repetitions out; the
  numbers are ints.
- Join two messages, whichever comes second.  Both are stored, and there is one rule for each order
  of arrival.
- Route each message: `argmin` over constants.  Each aggregate group belongs to one message.
- Delete what has a tombstone, at once or by a timer.  The tombstone stays.
- Deliver a message after those that it depends on.  The message itself lists them.

These have no proof, beside the cases that `docs/explanation/proofs.md` lists:

- Rules and facts that name a fixed tick, as in `at(3, crash(x))`.
- A property that holds only because nothing arrives in the first tick of a node.  Proofs let rows
  arrive in any tick.
- A property that needs the solver, if its rules are too complex.  That is the case if they are
  recursive within a tick, if there are more than 40 of them, or if they take more than three ticks
  to settle.  These limits do not count the rules that fill a collection which only grows.
- That a key is unique because its values come from a counter.
- A property that depends on a relation between two tables which no single rule shows.  An example
  is that two rows always arrive in the same tick.
- The verdict of a collection that holds a map with keys of type `Any`, unless a log orders its
  writes.  Of the keys `1`, `1.0` and `True`, a map keeps the one that came first.  The verdicts of
  the collections that read such a map assume that it never gets two of these keys.  The verdicts on
  `intersect` and `difference` make the same assumption about their values.
- That gossip makes the replicas equal in a column of type `Any`, if the column may hold a set or a
  client fills it.  The reason is that a set arrives as a tuple.  Give the column a type.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache

from bloomish.analysis.dependency_graph_queries import AnalysisGraph, reachable_from
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.proofs import (
    closed_group_steps,
    key_conflict_steps,
    log_steps,
    quiescence_steps,
    replica_agreement_steps,
    seal_steps,
    search_heuristics,
    single_node_steps,
    verdict_steps,
)
from bloomish.analysis.proofs.counterexample_search import LATE_CONFLICT, can_stall_log, is_refuted
from bloomish.analysis.proofs.kernel import (
    Claim,
    Fact,
    Premises,
    SolverGoal,
    Theorem,
    derive,
    refute,
)
from bloomish.analysis.proofs.log_determined_collections import follows_a_log, is_ordered
from bloomish.analysis.proofs.normal_form import NormalRole, Place, slice_of
from bloomish.analysis.proofs.pattern_rewrites import RewrittenNormalForm
from bloomish.analysis.proofs.proof_result import (
    NO_PROOF,
    Proof,
    combine_proofs,
    first_proof,
    missing_proof,
)
from bloomish.analysis.proofs.syntactic_monotonicity import (
    as_monotone_rule,
    broadcast_target_role,
    monotone_rules_of,
)
from bloomish.analysis.proofs.tick_encoding import base_places
from bloomish.analysis.proofs.verdict_steps import Sources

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
ProofRule = Callable[..., Premises]


class _UnprovedPremise(Exception):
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
        self.normal = RewrittenNormalForm(system, sizes, given, fifo_logs)
        self.effort = search_heuristics.ProofBudget()
        self._known: dict[Claim, Proof] = {}
        self._is_refuted = cache(is_refuted)
        self._nesting = 0
        self._too_long: set[tuple[ProofRule, Place]] = set()
        """The obligations that were too long for the solver.  Each is a step and a place.  That
        step is not tried for any place downstream, because the obligation there would be even
        longer."""

    def place(self, role: str, collection: str) -> Place:
        return self.normal.roles[role].places[collection]

    def is_replicated(self, role: NormalRole) -> bool:
        return role.is_replicated

    def prove_unique_end(self, place: Place) -> Proof:
        return self.prove(Fact.ENDS(place))

    def prove_function(self, place: Place) -> Proof:
        return self.prove(Fact.FUNCTION(place))

    def prove_no_retraction(self, place: Place) -> Proof:
        return self.prove(Fact.KEEPS(place))

    def prove_shared(self, place: Place) -> Proof:
        return self.prove(Fact.SHARED(place))

    def prove_replicas_agree(self, place: Place, shared: Sources) -> Proof:
        return self.prove(Fact.SAME(place, shared))

    def prove_no_conflict(self, place: Place) -> Proof:
        keyed = place in key_conflict_steps.possible_key_conflicts(place.role)[0]
        return self.prove(Fact.REJECTS(place)) if keyed else Proof(frozenset(["core"]))

    def never_retracts(self, place: Place, number: int) -> bool:
        """Return whether rule `number` of a place is proved never to take back a row.

        The rule must not read one-tick rows.
        """
        reads = self._places_read(place, number)
        if (
            place.opaque
            or any(read.passing for read in reads)
            or not all(map(self.prove_no_retraction, reads))
        ):
            return False
        return bool(self.prove(Fact.RISES(place, number, reads, False)))

    def reject_if_vacuous(self, proof: Proof) -> Proof:
        """Return `proof`, unless the solver refutes one of its assumptions: then return a gap."""
        for role in self.normal.roles.values():
            for assumption in role.written.assumptions:
                if assumption not in proof.promises:
                    continue
                if self._is_refuted(place := role.places[assumption.collection], assumption):
                    return missing_proof("ASSUMED", place, "the solver refutes it")
        return proof

    def prove(self, claim: Claim) -> Proof:
        """Return the proof of a claim, or its gap.  A proof that needs itself fails."""
        if (known := self._known.get(claim)) is not None:
            return known
        if self._nesting >= NESTING:
            return _gap_for_claim(claim, "limit reached")
        self._known[claim] = _gap_for_claim(claim)
        self._nesting += 1
        self._known[claim] = self._search_proof(claim)
        self._nesting -= 1
        return self._known[claim]

    def _search_proof(self, claim: Claim) -> Proof:
        fact, place, _ = claim
        attempts = {
            Fact.FUNCTION: self._function_attempts,
            Fact.PACED: self._paced_attempts,
            Fact.KEEPS: self._no_retraction_attempts,
            Fact.KEY: self._key_attempts,
            Fact.REJECTS: self._rejection_attempts,
        }
        if fact in attempts:
            return first_proof(attempts[fact](claim), REPORTED.get(fact, "ENDS"), place)
        match fact:
            case Fact.ENDS:
                return self._try_step(
                    claim,
                    verdict_steps.empty
                    if verdict_steps.ends_empty(place)
                    else verdict_steps.composed,
                )
            case Fact.RISES:
                found = self._try_step(claim, verdict_steps.positive)
                return found or self._try_step(
                    claim, single_node_steps.rises, steps=search_heuristics.monotonicity_step_limit
                )
            case Fact.GOES_ON:
                return self._try_progress(claim)
            case Fact.IN_TIME:
                return self._try_step(claim, seal_steps.handed)
            case Fact.SHARED:
                return self._try_shared(claim)
            case Fact.BELOW:
                return self._try_below(claim)
            case Fact.FOLLOWS:
                return self._try_step(claim, verdict_steps.composed)
            case Fact.SAME:
                return self._try_step(claim, replica_agreement_steps.same)
        return self._try_step(claim, verdict_steps.worded)

    def _try_step(
        self,
        claim: Claim,
        step: ProofRule,
        *hints: object,
        steps: Callable[[Place], int] = lambda place: search_heuristics.SOME,
    ) -> Proof:
        """Try to prove a claim by one step, which the kernel checks.  `steps` limits the solver."""

        def find(premise: Claim | SolverGoal) -> Theorem:
            if isinstance(premise, Claim):
                if (proof := self.prove(premise)).theorem is None:
                    raise _UnprovedPremise(proof)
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
            raise _UnprovedPremise(_gap_for_claim(claim, why))

        try:
            theorem = derive(claim, step, hints, find)
        except _UnprovedPremise as unproved:
            return Proof(gap=unproved.args[0].gap)
        except UnsupportedRule as reason:
            opaque = "" if claim.fact is Fact.IN_TIME else "opaque: "
            return _gap_for_claim(claim, f"{opaque}{reason}" if str(reason) else NO_PROOF)
        except RecursionError:
            return _gap_for_claim(claim, "limit reached")
        return Proof(theorem.methods, theorem.promises, None, (theorem,))

    def _try_tick_step(
        self, claim: Claim, step: ProofRule, *hints: object, steps: int = search_heuristics.USUAL
    ) -> Proof:
        """Try a proof step that models whole ticks of all the rules that feed the place."""
        too_long = any((step, place) in self._too_long for place in slice_of(claim.place))
        if too_long or search_heuristics.is_large(claim.place):
            return _gap_for_claim(claim, "limit reached")
        return self._try_step(claim, step, *hints, steps=lambda place: steps)

    def _places_read(self, place: Place, number: int) -> tuple[Place, ...]:
        """Return the places that a rule reads.

        If one of them may lose rows, replace each view by the places that it reads.
        """
        found = as_monotone_rule(place.role, place.rules[number])
        if found and all(
            self.prove_no_retraction(read) for read in found.reads if not read.passing
        ):
            return found.reads
        return _base_places_of_rule(place, number)

    def _monotone_inputs(self, place: Place, joins: bool = False) -> list[Place] | None:
        """Return the places in which all rules of a place are monotone, or None."""
        found: list[Place] = []
        for i in range(len(place.rules)):
            found += (reads := self._places_read(place, i))
            formed = as_monotone_rule(place.role, place.rules[i])
            if (
                any(read.passing for read in reads)
                and not joins
                and not (formed and formed.reads == reads)
            ):
                return None
            if not all(self.prove_no_retraction(read) for read in reads if not read.passing):
                return None
            if not self.prove(Fact.RISES(place, i, reads, joins)):
                return None
        return None if place.opaque else found

    # -------------------------------------------------------------------- ENDS

    def _function_attempts(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        yield self._try_step(claim, verdict_steps.view)
        if place.opaque:
            return
        if search_heuristics.has_log_or_cursor(place.role) and is_ordered(place):
            yield self._try_step(claim, log_steps.logged)
        yield self._try_calm(claim)
        yield self._try_step(claim, verdict_steps.cursor)
        if search_heuristics.is_refreshed(place) and (
            found := self._try_step(claim, single_node_steps.refresh)
        ):
            yield found
        if place.guard is None or not place.guard.scope:
            sources = (
                self._nearest_sources(place)
                if search_heuristics.is_recursive_or_large(place)
                else None
            )
            if not sources:
                yield self._try_merge(claim)
                sources = (
                    self._nearest_sources(place)
                    if search_heuristics.grows_in_steps(place)
                    else None
                )
            if sources:
                found = self._try_step(claim, verdict_steps.above, sources)
                yield found if found.gap is None else _gap_for_claim(claim, found.gap.why)
            yield self._try_step(
                claim, quiescence_steps.drains, steps=lambda place: search_heuristics.USUAL
            )
            if tables := frozenset(
                filter(self.prove_function, search_heuristics.threshold_tables(place))
            ):
                yield from filter(None, [self._try_step(claim, verdict_steps.recomputed, tables)])

    def _paced_attempts(self, claim: Claim) -> Iterator[Proof]:
        yield self._try_step(claim, log_steps.waiting)
        yield (idle := self._try_step(claim, log_steps.idle))
        if idle.gap and not idle.gap.has_reason:
            yield self._try_tick_step(claim, single_node_steps.pace, False)
            if any(map(log_steps.busy_place, slice_of(claim.place))):
                yield self._try_tick_step(claim, single_node_steps.pace, True)

    def _try_calm(self, claim: Claim) -> Proof:
        """Try the step `calm`: follow monotone rules backwards from the claim's place.

        Each place at which these rules end needs a proof of its own.
        """
        inner: dict[Place, None] = {}
        places = [claim.place]
        seen = {claim.place}
        for place in places:
            if place.constant or self._known.get(Fact.FUNCTION(place)):
                continue
            if (reads := self._monotone_inputs(place)) is not None:
                inner[place] = None
                places += (read for read in dict.fromkeys(reads) if read not in seen)
                seen.update(reads)
            elif not (found := self.prove_function(place)):
                return found
        return self._try_step(claim, verdict_steps.calm, inner, self._places_read)

    def _nearest_sources(self, place: Place) -> Sources:
        """Return the nearest places that feed `place` and that a proof can treat as sources.

        Such a place is proved to be a FUNCTION, and the form of its rules shows that it only grows.
        """

        def is_source(source: Place) -> bool:
            if source is place or source.constant or source.arrives or source.passing:
                return False
            inner, outer = _split_feeding_places(source)
            promised = any(
                found.promises for view in inner for found in monotone_rules_of(view) or ()
            )
            is_preserved = not promised and all(
                outer_place.table and not outer_place.loses_rows for outer_place in outer
            )
            return is_preserved and bool(self.prove_function(source))

        near = reachable_from([place], lambda source: () if is_source(source) else source.reads())
        return frozenset(filter(is_source, near))

    def _try_merge(self, claim: Claim) -> Proof:
        place = claim.place
        totals = search_heuristics.has_running_total(place)
        if totals or search_heuristics.has_running_extremum(place):
            if found := self._try_tick_step(
                claim, single_node_steps.merge_states, totals, steps=search_heuristics.MOST
            ):
                return found
        pause = search_heuristics.longest_staged_chain(place)
        longer = min(
            pause + search_heuristics.count_staged_rules(place) - 1, search_heuristics.SETTLING
        )
        found = self._try_tick_step(claim, single_node_steps.merge, pause)
        if longer > pause and found.gap and found.gap.why == REASONS["sat"]:
            return self._try_tick_step(claim, single_node_steps.merge, longer)
        return found

    # ---------------------------------------------------------- KEEPS, ACCEPTS

    def _no_retraction_attempts(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        yield self._try_step(claim, verdict_steps.stays)
        if place.passing:
            yield self._try_step(claim, verdict_steps.grows, [place], self._places_read)
            return
        inner, outer = _split_feeding_places(place)
        if place in inner and not any(source.passing for source in (*inner, *outer)):
            yield self._try_step(claim, verdict_steps.grows, inner, _syntactically_monotone_reads)
        if found := self._try_step(claim, closed_group_steps.closed):
            yield found
        if search_heuristics.shows_a_total(place):
            return
        early = bool(place.role.seals) or search_heuristics.is_recursive_or_large(place)
        if early:
            yield from self._view_growth_attempts(claim)
        yield (
            found := self._try_tick_step(
                claim, single_node_steps.keeps, steps=search_heuristics.SOME
            )
        )
        if not early and found.gap and found.gap.why == REASONS["unknown"]:
            yield from filter(None, self._view_growth_attempts(claim))

    def _view_growth_attempts(self, claim: Claim) -> Iterator[Proof]:
        """Try to prove that a view keeps its rows, rule by rule.

        That gives the solver smaller questions than a comparison of two whole ticks.
        """
        place = claim.place
        below = [base for i in range(len(place.rules)) for base in _base_places_of_rule(place, i)]
        if place.is_view and not any(base.passing or base is place for base in below):
            yield combine_proofs(map(self.prove_no_retraction, below)) and self._try_step(
                claim, verdict_steps.grows, [place], _base_places_of_rule
            )

    def _key_attempts(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        if place.is_copy:
            yield self._try_step(claim, single_node_steps.key_by_origin)
            return
        if not place.table or place.loses_rows:
            yield self._try_step(claim, key_conflict_steps.grouped, self._places_read)
            yield self._try_step(claim, key_conflict_steps.ranked)
        yield self._try_step(claim, key_conflict_steps.guarded)
        prompted = any(map(place.role.is_arrival_triggered, place.rules))
        if place.table and not (place.arrives or place.loses_rows or prompted):
            reads = self._monotone_inputs(place)
            if reads is not None and not any(read.passing for read in reads):
                yield self._try_step(claim, key_conflict_steps.grouped, self._places_read)
                yield self._try_step(claim, single_node_steps.key_by_rules, self._places_read)
        if not search_heuristics.is_overwritten(place):
            yield self._try_step(claim, single_node_steps.key_by_origin)
        yield self._try_tick_step(
            claim, single_node_steps.key_by_tick, steps=search_heuristics.key_step_limit(place)
        )
        if self.normal.fifo_logs:
            yield self._try_tick_step(claim, single_node_steps.key_by_sender)
        if not place.table or all(rule.op in ("<-", "<+-") for rule in place.rules):
            if search_heuristics.is_recursive_or_large(place) or place.is_view:
                yield self._try_step(claim, single_node_steps.key_by_rules, self._places_read)

    def _try_progress(self, claim: Claim) -> Proof:
        place = claim.place
        if found := self._try_step(claim, key_conflict_steps.prompted) or self._try_step(
            claim, key_conflict_steps.unique
        ):
            return found
        if search_heuristics.is_fed_by_cursor_or_queue(place):
            return _gap_for_claim(claim)
        found = self._try_tick_step(claim, single_node_steps.goes_on, 1)
        if proof := found or self._try_step(claim, key_conflict_steps.unchanged):
            return proof
        if not follows_a_log(place):
            return found
        if can_stall_log(place):
            return _gap_for_claim(claim, LATE_CONFLICT)
        deeper = (
            self._try_tick_step(claim, single_node_steps.goes_on, ticks)
            for ticks in range(2, search_heuristics.SETTLING + 1)
        )
        return next(filter(None, deeper), found)

    def _rejection_attempts(self, claim: Claim) -> Iterator[Proof]:
        place = claim.place
        if (
            not place.guard
            and search_heuristics.has_log_or_cursor(place.role)
            and follows_a_log(place)
        ):
            yield self._try_step(claim, log_steps.skipped)
        if place.facts:
            yield self._try_step(claim, single_node_steps.key_without_facts)
        yield self._try_step(claim, key_conflict_steps.unique)

    # ------------------------------------------------------------- SAME, BELOW

    def _try_shared(self, claim: Claim) -> Proof:
        place = claim.place
        if not place.senders:
            worth = self.is_replicated(place.role) and search_heuristics.is_gossiped(place)
            return (
                self._try_step(claim, quiescence_steps.spreads) if worth else _gap_for_claim(claim)
            )
        for sent in place.senders:
            if not all(
                broadcast_target_role(sent.role, rule) == place.role.name for rule in sent.rules
            ):
                near = reachable_from([sent], lambda source: () if source.table else source.reads())
                listed = any(source.collection.role == place.role.name for source in near)
                if not listed or sent.guard or search_heuristics.is_large(sent):
                    return _gap_for_claim(claim)
        return self._try_step(claim, quiescence_steps.reaches_all)

    def _try_below(self, claim: Claim) -> Proof:
        """Try to prove the fact BELOW for a collection whose rows may last only one tick.

        Walk backwards from that collection through monotone rules, also to the senders of a
        channel.  Each collection at which the walk stops needs a proof of FOLLOWS or of ENDS.
        """
        (shared,) = claim.about
        places = [claim.place]
        inner: dict[Place, None] = {}
        following = set()
        for place in places:
            reads = (
                self._monotone_inputs(place, joins=True)
                if place.passing and not place.given
                else None
            )
            if reads is not None:
                inner[place] = None
                places += (
                    source
                    for source in dict.fromkeys((*reads, *place.senders))
                    if source not in places
                )
            elif place is claim.place:
                return _gap_for_claim(claim)
            elif not place.passing and self.prove(Fact.FOLLOWS(place, shared)):
                following.add(place)
            elif not (ends := self.prove_unique_end(place)):
                return ends
        return self._try_step(
            claim, replica_agreement_steps.below, inner, self._places_read, following
        )


def _gap_for_claim(claim: Claim, why: str = NO_PROOF) -> Proof:
    return missing_proof(REPORTED.get(claim.fact, "ENDS"), claim.place, why)


def _base_places_of_rule(place: Place, number: int) -> tuple[Place, ...]:
    return base_places(place.role, place.rules[number])


def _syntactically_monotone_reads(place: Place, number: int) -> tuple[Place, ...]:
    return found.reads if (found := as_monotone_rule(place.role, place.rules[number])) else ()


def _split_feeding_places(place: Place) -> tuple[dict[Place, None], list[Place]]:
    """Return `(inner, outer)` for the places that feed `place`.

    `inner` has the views whose rules are monotone by their form.  `outer` has the other places that
    these views read, and the views with one-tick rows.
    """

    def formed(source: Place) -> list[Place] | None:
        found = None if source.table else monotone_rules_of(source)
        return (
            None if found is None else [read for rule_shape in found for read in rule_shape.reads]
        )

    places = reachable_from([place], lambda source: formed(source) or ())
    inner = dict.fromkeys(source for source in places if formed(source) is not None)
    return inner, [source for source in places if source not in inner or source.passing]
