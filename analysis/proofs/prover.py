"""The facts about a collection, put together from the core and from obligations.

Each method returns a proof, or the gap that it could not close.  No step undoes another one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property, wraps
from itertools import chain
from typing import Any, TypeVar

from bloomish import ir
from bloomish.analysis.logic.clauses import cell_places, plain_places
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.values import Unsupported
from bloomish.analysis.proofs import obligations, rest, search
from bloomish.analysis.proofs.core import Core, is_ignored, to_all
from bloomish.analysis.proofs.forms import EVER, are_names
from bloomish.analysis.proofs.normal import (
    REMOVING,
    Normal,
    Place,
    Role,
    in_one_tick,
    reach,
    slice_of,
    upstream,
)
from bloomish.analysis.proofs.proof import Proof, by, every, first, missing
from bloomish.analysis.proofs.ticks import Question
from bloomish.checks.ephemeral import is_ephemeral, is_volatile
from bloomish.checks.waking import waiting_rules
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import atoms_of, mentions

NESTING = 50
"""The most proofs that wait for each other."""
REASONS = {"sat": "no proof", "unknown": "limit reached", "no solver": "no solver"}


Method = TypeVar("Method", bound=Callable[..., Proof])


def _once(fact: str) -> Callable[[Method], Method]:
    """Remember the result of a method.  A proof that needs itself fails."""

    def decorate(method: Any) -> Any:
        @wraps(method)
        def remembered(self: Prover, place: Place, *more: Any) -> Proof:
            key = (method, place, *map(id, more))
            if key not in self.known:
                if self.nesting >= NESTING:
                    return missing(fact, place, "limit reached")
                self.known[key] = missing(fact, place)
                self.nesting += 1
                self.known[key] = method(self, place, *more)
                self.nesting -= 1
            return self.known[key]

        return remembered

    return decorate


class Prover:
    """Proves facts about the collections of a deployment.  `sizes` has the nodes of each role."""

    def __init__(
        self,
        target: ir.Program | ir.Deployment,
        sizes: Mapping[str, int],
        given: Mapping[str, frozenset[str]] = {},
    ) -> None:
        self.target, self.sizes, self.given = target, sizes, given
        self.normal = Normal(target, sizes, given)
        self.cores = {role: Core(role) for role in self.normal.roles.values()}
        self.known: dict[tuple[object, ...], Proof] = {}
        self.nesting = 0
        self.effort = search.Effort()
        self._cuts: dict[frozenset[Place], Prover] = {}

    def place(self, role: str, collection: str) -> Place:
        return self.normal.roles[role].places[collection]

    def _solve(
        self, fact: str, place: Place, obligation: Any, *args: object, long: bool = False
    ) -> Proof:
        """Return a proof if no way in which an obligation could fail can be satisfied."""
        question = Question(self.normal)
        try:
            for failure in obligation(question, *(args or [place])):
                for way, steps in self.effort.searches(long):
                    answer = solve(question.theory, failure, steps, way)
                    self.effort.spend(answer)
                    if answer.result != "unknown":
                        break
                if answer.result != "unsat":
                    return missing(fact, place, REASONS[answer.result])
        except Unsupported as reason:
            return missing(fact, place, f"opaque: {reason}")
        except RecursionError:
            return missing(fact, place, "limit reached")
        return by(obligation.__name__.replace("_", " "), *question.promises)

    def _ticks(
        self, fact: str, place: Place, obligation: Any, *args: object, long: bool = False
    ) -> Proof:
        """Return the proof of an obligation about whole ticks of the slice."""
        if search.is_large(place):
            return missing(fact, place, "limit reached")
        return self._solve(fact, place, obligation, *args, long=long)

    # -------------------------------------------------------------------- ENDS

    @_once("ENDS")
    def ends(self, place: Place) -> Proof:
        """Prove that a place ends the same in all runs with the same inputs and logs.

        Each node computes a monotone function from its arrivals to its sends.  At rest the messages
        are the least fixed point of these functions (Kahn, 1974).
        """

        if self.ends_empty(place):
            return every([by("core"), self.accepts([place])])
        found = self.functions(place)
        return found and every([found, self.accepts(upstream(place))])

    def functions(self, place: Place) -> Proof:
        """Prove that a place, and all that is sent for it, are functions of arrivals."""

        def steps() -> Iterator[Proof]:
            places = upstream(place)
            yield from (
                missing("ENDS", one, f"opaque: {one.opaque}") for one in places if one.opaque
            )
            yield self.function(place)
            for one in places:
                yield by("core", one.promise, one.collection if one.mixes else None)
                yield from map(self.function, (*([] if one.given else one.senders), *one.needs))
                yield from (self.keeps(other) for other in one.needs if not other.passing)

        return every(steps())

    def ends_empty(self, place: Place, depth: int = 3) -> bool:
        """Return whether a place needs a row of a table that each tick empties, as a request is."""
        role, rules = place.role, place.rules
        if place.arrives or place.opaque or not rules or not depth:
            return False
        if place.is_view and not place.facts:
            return all(any(self.ends_empty(p, depth - 1) for p in role.positives(r)) for r in rules)
        own = [r for r in rules if r.op == "<-" and r.body == (ir.Atom(place.name, r.args),)]  # type: ignore[arg-type]
        emptied = any(are_names(rule.args) for rule in own)
        timed = any(one.collection.kind == "periodic" for one in in_one_tick(place.reads()))
        return emptied and not timed and all(r.op == "<-" or role.is_prompted(r) for r in rules)

    @_once("ENDS")
    def function(self, place: Place) -> Proof:
        """Prove that the end of a place is a function of the set of arrivals at its node."""

        def attempts() -> Iterator[Proof]:
            if place.constant or not place.rules:
                yield by("core")
            if place.is_view:
                views = reach([place], lambda one: one.reads() if one.is_view else ())
                if not any(one.passing for one in views):
                    yield every([by("core"), *(self.function(p) for p in views if not p.is_view)])
            sources = [one for one in slice_of(place) if one.arrives]
            if any(one.sequence for one in sources):
                yield self.logged(place)
            yield self._calm(place)
            if self._is_cursor(place):
                yield by("cursor")
            if place.guard is None or not place.guard.scope:
                yield (self._merge_rest if search.is_unwieldy(place) else self._merge)(place)
                yield self._drains(place)

        if place.opaque:
            return missing("ENDS", place, f"opaque: {place.opaque}")
        return first(attempts(), "ENDS", place)

    def _calm(self, place: Place) -> Proof:
        """Prove it by CALM: positive rules lead to the place, from places that have proofs."""
        proofs, places = [by("core")], [place]
        seen = {place}
        for one in places:
            found = [self.monotone(one, rule) for rule in one.rules] if not one.constant else []
            if one.opaque or not all(proof for proof, _, _ in found) or any(j for _, _, j in found):
                kept = one is not place and (one.passing or self.keeps(one))
                proofs.append(self.function(one) if kept else missing("ENDS", place))
                if not proofs[-1]:
                    break
                continue
            for proof, reads, _ in found:
                proofs.append(proof)
                places += (read for read in dict.fromkeys(reads) if read not in seen)
                seen.update(reads)
        return every(proofs)

    def monotone(self, place: Place, rule: ir.Rule) -> tuple[Proof, Iterable[Place], bool]:
        """Prove that a rule rises with some places, each of which is passing or keeps its rows.

        Return these places, too, and whether the rule joins passing rows.
        """
        shape = self.cores[place.role].shape(rule)
        if shape is not None:
            kept = every(self.keeps(read) for read in shape.reads if not read.passing)
            if kept:
                return every([kept, by("core", *shape.promises)]), shape.reads, shape.joins
        reads = obligations.bases(place.role, rule)
        passing = any(read.passing for read in reads)
        return self._rises(place, rule) if not passing else missing("ENDS", place), reads, passing

    @_once("ENDS")
    def _rises(self, place: Place, rule: ir.Rule) -> Proof:
        reads = obligations.bases(place.role, rule)
        if rule.op in REMOVING or is_volatile(rule) or any(one.opaque for one in (place, *reads)):
            return missing("ENDS", place)
        if any(one.collection.kind == "periodic" for one in reads):
            return missing("ENDS", place)
        kept = every(self.keeps(read) for read in reads if not read.passing)
        if not kept:
            return kept
        long = search.has_manifest(place)
        rising = self._solve("ENDS", place, obligations.rises, place.role, rule, long=long)
        return every([kept, rising])

    def _merge(self, place: Place) -> Proof:
        """Prove it by Merge, which assumes that a node rests only if an empty tick does nothing."""
        places = slice_of(place)
        rules = {rule.name for one in places for rule in one.rules}
        if not rules.isdisjoint(self._sleepless[place.role]):
            return missing("ENDS", place, "opaque: a protocol waits for a tick without a message")
        if any(map(_is_raised_until_idle, places)):
            return missing("ENDS", place, "opaque: an overwrite waits for a tick without a message")
        totals = search.adds_up(place)
        if (totals or search.keeps_the_best(place)) and not (_is_timed(places) or place.passing):
            states = obligations.merge_totals if totals else obligations.merge_states
            if found := self._ticks("ENDS", place, states, long=True):
                return found
        found, more = self._ticks("ENDS", place, obligations.merge), search.stages(place) - 1
        if more > 0 and found.gap and found.gap.why == REASONS["sat"]:
            return self._ticks("ENDS", place, obligations.merge, place, more)
        return found

    def _merge_rest(self, place: Place) -> Proof:
        """Prove it by Merge, for any rows in the places below that have ENDS and KEEPS."""

        def is_source(one: Place) -> bool:
            lasts = one is not place and one in self.cores[place.role].lasting
            return lasts and not one.constant and not one.arrives and bool(self.function(one))

        near = reach([place], lambda one: () if is_source(one) else one.reads())
        sources = [*filter(is_source, near)]
        cut = self._cut(frozenset(sources))
        merged = cut._merge(cut.place(place.role.name, place.name))
        if merged.gap is not None:
            return missing("ENDS", place, merged.gap.why)
        return every([merged, *map(self.function, sources)])

    @cached_property
    def _sleepless(self) -> dict[Role, set[str]]:
        """The rules that need an empty tick which their node does not take for them."""
        return {
            role: {name for name, events in waiting_rules(role.written).items() if events is None}
            for role in self.cores
        }

    def _is_cursor(self, place: Place) -> bool:
        return any(read.name.endswith(f"@{place.name}") for read in place.reads("<+-"))

    def _drains(self, place: Place) -> Proof:
        """Prove that a table ends as an outbox does: with the rows that can get no answer."""
        role, adding = place.role, [rule for rule in place.rules if rule.op != "<-"]
        sources = {one for one in in_one_tick(place.reads("<=", "<+")) if one.arrives}
        answers = {
            one for one in in_one_tick(p for p in place.reads("<-") if p.passing) if one.senders
        }
        if not place.table or place.arrives or cell_places(place.collection) or not answers:
            return missing("ENDS", place)
        if sources & answers or not all(r.op != "<+-" and role.is_prompted(r) for r in adding):
            return missing("ENDS", place)
        shapes = [self.cores[role].shape(rule) for rule in adding]
        given = all(
            s and not s.joins and not s.promises and not any(p.rules for p in s.reads)
            for s in shapes
        )
        return self._solve("ENDS", place, rest.drains, place, given)

    # ------------------------------------------------------------------- KEEPS

    @_once("KEEPS")
    def keeps(self, place: Place) -> Proof:
        """Prove that a place never loses a row, and that none of its cells falls."""
        core = self.cores[place.role]
        if place in core.lasting:
            return by("core", place.promise)
        if place.passing:
            return self._hands_over(place)

        def attempts() -> Iterator[Proof]:
            views = reach(
                [place],
                lambda p: [] if p.table else [r for s in core.shapes(p) or () for r in s.reads],
            )
            if core.shapes(place) is not None and not any(one.passing for one in views):
                shapes = {one: None if one.table else core.shapes(one) for one in views}
                promises = (p for found in shapes.values() for s in found or () for p in s.promises)
                kept = (self.keeps(one) for one in views if shapes[one] is None)
                yield every([by("core", *promises), *kept])
            below = (one for rule in place.rules for one in obligations.bases(place.role, rule))
            if search.shows_a_total(place):
                return
            if place.is_view and not any(p.passing or p is place for p in below):
                if place.role.seals or search.is_unwieldy(place):
                    yield every(self._rises(place, rule) for rule in place.rules)
            yield self._ticks("KEEPS", place, obligations.keeps)

        return first(attempts(), "KEEPS", place)

    def _hands_over(self, place: Place) -> Proof:
        """Prove that each rule of a passing place derives events, or rows that stay."""
        role = place.role
        written = {rule.name: rule for rule in role.written.rules}

        def is_event(rule: ir.Rule) -> bool:
            passes = is_volatile(rule) or any(read.passing for read in role.positives(rule))
            return passes and is_ephemeral(role.written, written[rule.name], role.events)

        standing = (self.monotone(place, rule) for rule in place.rules if not is_event(rule))
        if place.name.endswith("~"):
            return by("core")
        found = every(
            missing("KEEPS", place) if any(r.passing for r in reads) else proof
            for proof, reads, _ in standing
        )
        return first([found], "KEEPS", place)

    # ----------------------------------------------------------------- ACCEPTS

    def accepts(self, places: Iterable[Place]) -> Proof:
        """Prove that no key conflict rejects a row for these places, or stops their nodes."""
        wanted = dict.fromkeys(places)
        keyed = dict.fromkeys(one for place in wanted for one in self._rejecting.get(place, ()))
        keyed |= dict.fromkeys(place for place in wanted if place.name.endswith(EVER))
        firsts = {place.role: next(iter(place.role.places.values())) for place in wanted}
        return every(chain(map(self._key, keyed), map(self._never_stops, firsts.values())))

    def has_no_conflict(self, place: Place) -> Proof:
        return self._key(place) if place in self._keyed[place.role] else by("core")

    @_once("ACCEPTS")
    def _never_stops(self, place: Place) -> Proof:
        """Prove that no conflict stops a node of the role that has this place."""
        return every(map(self._goes_on, self._keyed[place.role]))

    @cached_property
    def _rejecting(self) -> dict[Place, list[Place]]:
        """For each place, those in which a conflict would reject its rows."""
        found: dict[Place, list[Place]] = {}
        for role, keyed in self._keyed.items():
            for place in keyed:
                read = (
                    one
                    for rule in place.rules
                    for atom, one in zip(atoms_of(rule), role.read(rule), strict=True)
                    if not _only_deletes(rule, atom, one)
                )
                causes = in_one_tick([place, *read])
                for cause in (one for one in causes if one.arrives or one is place):
                    found.setdefault(cause, []).append(place)
        return found

    @cached_property
    def _keyed(self) -> dict[Role, list[Place]]:
        """The places in which two rows could have one key."""
        return {
            role: [
                place
                for place in role.places.values()
                if (place.rules or (place.senders and not place.given))
                and not self._is_cursor(place)
                and not place.name.endswith(EVER)  # no node has it, so it rejects nothing
                if not place.constant  # a conflict there stops the first tick of every run
                if not set(plain_places(place.collection)) <= set(place.key)
            ]
            for role in self.cores
        }

    @_once("ACCEPTS")
    def _key(self, place: Place) -> Proof:
        if place.name.endswith(EVER):
            return self._solve("ACCEPTS", place, obligations.key_by_origin)

        def attempts() -> Iterator[Proof]:
            grouped = _is_grouped(place)
            if grouped and (not place.table or place.rules[0].op == "<+-"):
                yield by("core")
            guards = (
                [place.guard] if place.guard or place.rules else [s.guard for s in place.senders]
            )
            if all(guards):
                yield by("promise", *guards)
            if self.is_ordered(slice_of(place), by_log=True):  # all replicas skip the same command
                yield by("log")
            if place.table and not place.arrives and not place.loses_rows:
                # If no rule takes a row back, the table holds what they derive at one moment.
                found = [
                    self.monotone(place, rule)
                    for rule in place.rules
                    if not place.role.is_prompted(rule)
                ]
                stays = len(found) == len(place.rules) and not any(
                    p.passing for _, reads, _ in found for p in reads
                )
                if stays and (rising := every(proof for proof, _, _ in found)):
                    alone = (
                        by("core")
                        if grouped
                        else self._solve("ACCEPTS", place, obligations.key_by_rules)
                    )
                    yield every([rising, alone])
            if place.facts and _stores_arrivals(place):
                # A row that contradicts a fact is rejected in every run, as if it never came.
                yield self._solve("ACCEPTS", place, obligations.key_without_facts)
            yield self._solve("ACCEPTS", place, obligations.key_by_origin)
            numbered = (rows for one in slice_of(place) if one.is_step for rows in one.needs)
            yield every(
                [
                    self._ticks("ACCEPTS", place, obligations.key_by_tick),
                    *(self._key(rows) for rows in numbered if rows.name.endswith(EVER)),
                ]
            )

        return first(attempts(), "ACCEPTS", place)

    @_once("ACCEPTS")
    def _goes_on(self, place: Place) -> Proof:
        """Prove that a conflict in a place only rejects arrivals, and never stops the node."""
        if any(one.needs and not one.promise for one in in_one_tick([place, *place.reads()])):
            return self._key(place)  # nothing can reject the step of a cursor
        adding = (rule for rule in place.rules if rule.op != "<-")
        if (
            all(map(place.role.is_prompted, adding))
            and (place.table or not place.facts)
            and (place.table or all(rule.op == "<=" for rule in place.rules))
        ):
            return by("core")
        return self._key(place) or self._ticks("ACCEPTS", place, obligations.goes_on)

    # ------------------------------------------------------------------ LOGGED

    def is_ordered(self, places: Iterable[Place], by_log: bool = False) -> bool:
        """Return whether places follow from one log or cursor and from constants alone."""
        places = [*places]
        sources = [place for place in places if place.arrives]
        return (
            len({place.sequence for place in sources}) == 1
            and all(place.sequence for place in sources)
            and not (by_log and not all(p.promise or p.needs[0].promise for p in sources))
            and not any(place.opaque or any(map(is_volatile, place.rules)) for place in places)
        )

    @_once("ENDS")
    def logged(self, place: Place) -> Proof:
        """Prove that a place follows from the commands of a log, however many ticks lie between."""
        places, role = slice_of(place), place.role
        if not self.is_ordered(places):
            return missing("ENDS", place)
        guards = [one.promise for one in places if one.promise]
        busy = [role.places.get(f"{guard.scope}.busy") for guard in guards]
        if busy and all(one and one.rules for one in busy):
            return by("a log that waits", *guards)
        return self._needs_no_wait(place)

    def _needs_no_wait(self, place: Place) -> Proof:
        """Prove that an empty tick between two commands changes nothing for a place."""
        role = place.role

        def rules_of(places: Iterable[Place]) -> list[tuple[Place, ir.Rule]]:
            pairs = ((one, rule) for one in places for rule in one.rules)
            return [pair for pair in pairs if not any(p.restores for p in role.positives(pair[1]))]

        def is_idle(head: Place, rule: ir.Rule) -> bool:
            if role.is_prompted(rule):
                return head.table or rule.op == "<="
            kept = head.table or (head is place and place.passing)
            if not kept or not any(one.arrives for one in in_one_tick(role.read(rule))):
                return rule.op == "<="
            # An empty tick repeats the last one if nothing is staged, and the first has no match.
            return any(map(_starts_empty, role.positives(rule))) and all(
                other.op == "<="
                and (role.is_prompted(other) or not any(p.passing for p in role.read(other)))
                for _, other in rules_of(slice_of(head))
            )

        rules = rules_of(slice_of(place))
        idle = (atom for _, rule in rules if not role.is_prompted(rule) for atom in atoms_of(rule))
        if any(atom.negated and role.places[atom.collection].passing for atom in idle):
            return missing("ENDS", place, "opaque: a rule waits for a tick without a command")
        if all(is_idle(one, rule) for one, rule in rules):
            return by("core")
        return self._ticks("ENDS", place, obligations.pace)

    # ------------------------------------------------------------- SAME, BELOW

    def is_replicated(self, role: Role) -> bool:
        listed = any(place.collection.kind == "roster" for place in role.places.values())
        return self.sizes.get(role.name, 1) > 1 or (listed and not self.normal.nodes)

    def shared(self, place: Place) -> Proof:
        """Prove that all nodes of a role get the same rows for a table or a channel."""
        return self.spreads(place) if place.table and not place.senders else self.is_heard(place)

    def _cut(self, sources: frozenset[Place]) -> Prover:
        """Return the prover for which these places are sources: nobody asks what fills them."""
        if sources and sources not in self._cuts:
            given = {
                role.name: frozenset(one.name for one in sources if one.role is role).union(
                    self.given.get(role.name, ())
                )
                for role in self.cores
            }
            self._cuts[sources] = Prover(self.target, self.sizes, given)
            self._cuts[sources].effort = self.effort
        return self._cuts.get(sources, self)

    def follows(self, place: Place, sources: frozenset[Place]) -> Proof:
        """Prove that a place ends as a function of the inputs, and of sources that are `shared`."""
        cut = self._cut(sources)
        own = cut.place(place.role.name, place.name)
        places = [self.place(one.role.name, one.name) for one in upstream(own)]
        used = [one for one in places if one in sources]
        found = (
            every([*map(self.shared, used), cut.functions(own)]) if used else missing("SAME", place)
        )
        return found and every([found, self.accepts(places)])

    def same(self, place: Place, sources: frozenset[Place]) -> Proof:
        """Prove that a place ends the same at all nodes of its role.

        It must be a function of shared sources, and of channels that all nodes hear alike.
        """
        role, cut = place.role, self._cut(sources)

        def steps() -> Iterator[Proof]:
            own = cut.place(role.name, place.name)
            places = reach([own], lambda one: [] if one.promise else one.reads() + one.needs)
            for one in places:
                if one.opaque or any(
                    mentions(r, ir.Here) or _reads_address(one.role, r) for r in one.rules
                ):
                    yield missing("SAME", role.places[one.name])
            for one in places:
                if (
                    one.arrives
                    and one.collection.kind != "periodic"
                    and (one.promise or not one.needs)
                ):
                    yield self.shared(role.places[one.name])
                yield by("core", one.collection if one.mixes else None)
            yield cut.function(own)
            for needed in (other for one in places for other in one.needs):
                yield every([cut.function(needed), cut.keeps(needed)])
            yield self.accepts(role.places[one.name] for one in places)

        return self.ends(place) if self.ends_empty(place) else every(steps())

    @_once("SAME")
    def spreads(self, table: Place) -> Proof:
        if not table.table or table.loses_rows or table.given or not self.is_replicated(table.role):
            return missing("SAME", table)
        channels = (one for one in reach(table.reads(), lambda p: p.reads() if p.passing else ()))
        sends = [sent for one in channels for sent in one.senders if sent.role is table.role]
        if not any(
            table in reach(sent.reads(), lambda p: () if p.table else p.reads()) for sent in sends
        ):
            return missing("SAME", table)
        places = [one for one in upstream(table) if one.role is table.role]
        if opaque := next(
            (one.opaque for one in places if one.opaque and one in (table, *sends)), ""
        ):
            return missing("SAME", table, f"opaque: {opaque}")
        spread = self._solve("SAME", table, rest.spreads)
        return spread and every(
            [
                spread,
                self.accepts(
                    p
                    for p in places
                    if p.senders
                    or p.name.endswith("~")
                    or p is table
                    or p.collection.kind == "periodic"
                ),
            ]
        )

    @_once("SAME")
    def is_heard(self, channel: Place) -> Proof:
        """Prove that all nodes of a role get the same messages on a channel."""
        if channel.given or not channel.senders or channel.rules or channel.opaque:
            return missing("SAME", channel)
        for sent in channel.senders:
            near = reach([sent], lambda one: () if one.table else one.reads())
            listed = any(one.collection.role == channel.role.name for one in near)
            if not listed or (sent.guard and not all(to_all(sent.role, r) for r in sent.rules)):
                return missing("SAME", channel)
        return every(
            by("core")
            if all(to_all(sent.role, rule) == channel.role.name for rule in sent.rules)
            else first(
                [self._ticks("SAME", sent, rest.reaches_all, sent, channel.role)], "SAME", channel
            )
            for sent in channel.senders
        )

    @_once("BELOW")
    def below(self, place: Place, sources: frozenset[Place]) -> Proof:
        """Prove that a passing place shows only what it would show if every message were kept."""
        proofs, places = [], [place]
        for one in places:
            if not one.passing:
                proofs.append(self.follows(one, sources) or self.ends(one))
                continue
            found = [self.monotone(one, rule) for rule in one.rules]
            rising = [
                proof or self._rises(one, rule)
                for (proof, _, _), rule in zip(found, one.rules, strict=True)
            ]
            if one.given or one.opaque or not all(rising):
                proofs.append(self.ends(one) if one is not place else missing("BELOW", one))
            else:
                proofs += rising
                reads = (*(read for _, reads, _ in found for read in reads), *one.senders)
                places += (read for read in dict.fromkeys(reads) if read not in places)
            if not all(proofs):
                break
        return every(proofs) and every([*proofs, self.accepts(p for p in places if p.passing)])


def _is_timed(places: Iterable[Place]) -> bool:
    return any(p.collection.kind == "periodic" or any(map(is_volatile, p.rules)) for p in places)


def _only_deletes(rule: ir.Rule, atom: ir.Atom, read: Place) -> bool:
    """Return whether one more arrival can only make a rule delete more, which is no conflict."""
    alone = not (atom.negated or read.rules or cell_places(read.collection))
    return rule.op == "<-" and read.arrives and alone and not mentions(rule, ir.Aggregate)


def _is_raised_until_idle(table: Place) -> bool:
    """Return whether events raise a cell that a rule resets in the next tick without an event.

    If an event leaves the cell as it was, the node sleeps before that tick.
    """
    role, staged = table.role, [rule for rule in table.rules if rule.op in ("<+", "<+-")]
    return (
        bool(cell_places(table.collection))
        and any(rule.op == "<+-" and not role.is_prompted(rule) for rule in staged)
        and any(read.passing for rule in staged for read in role.positives(rule))
    )


def _stores_arrivals(table: Place) -> bool:
    """Return whether a table loses nothing, and each of its rules copies one row from outside."""

    def is_outside(one: Place) -> bool:
        plain = not (one.rules or one.facts or one.senders or one.given or one.opaque)
        return (
            plain
            and one.collection.kind in ("input", "channel")
            and not cell_places(one.collection)
        )

    return (
        table.table
        and not (table.arrives or table.opaque)
        and all(map(is_outside, table.reads()))
        and all(
            rule.op == "<="
            and len(rule.body) == 1
            and is_positive(rule.body[0])
            and not (is_volatile(rule) or mentions(rule, ir.Aggregate, ir.Here))
            for rule in table.rules
        )
    )


def _is_grouped(place: Place) -> bool:
    """Return whether the only rule of a place derives one row for each key in a tick."""
    rules = [rule for rule in place.rules if rule.op != "<-"]
    if (
        len(rules) != 1
        or rules[0] is not place.rules[0]
        or place.arrives
        or cell_places(place.collection)
    ):
        return False
    (rule,), named = rules, {rules[0].args[i] for i in place.key}
    return (rule.op == "<+-" or not place.facts) and all(
        isinstance(arg, ir.Aggregate) != (i in place.key)
        and not (
            isinstance(arg, ir.Aggregate)
            and arg.name == "index"
            and not {arg.value, arg.by or arg.value} <= named
        )
        for i, arg in enumerate(rule.args)
    )


def _reads_address(role: Role, rule: ir.Rule) -> bool:
    """Return whether a rule looks at the address of a message, which is that of its node."""
    heard = (a for a in atoms_of(rule) if role.places[a.collection].collection.kind == "channel")
    return not all(is_ignored(rule, atom.args[0]) for atom in heard)


def _starts_empty(place: Place, depth: int = 6) -> bool:
    """Return whether a place has no rows in a first tick in which nothing arrives."""
    if place.facts or place.collection.kind == "roster" or not depth:
        return False
    early = (rule for rule in place.rules if rule.op == "<=")
    return all(any(_starts_empty(p, depth - 1) for p in place.role.positives(r)) for r in early)
