"""What one row can do at the node that it reaches: write tables, send messages, show outputs.

An *arrival* is an input, a channel or a timer of a role.  An *effect* is a chain of rules from an
arrival, through views, to a table, a channel or an output.  The rules that need no arrival count as
the effects of one more arrival, `STANDING`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.audit.required_guarantees import NotUnderstood
from bloomish.analysis.audit.symbolic_terms import HERE, WILDCARD, Term, Test, condition, term_of
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.ir.variable_binding import as_assignment, evaluation_order
from bloomish.ir.walk import atoms_of, conjuncts, group_by_columns, variables_of

STANDING = "a standing rule"
ARRIVING = ("input", "channel", "periodic")
VIEWS = ("scratch", "output")
MOST_EFFECTS = 2_000


@dataclass(frozen=True, eq=False)
class Effect:
    """A row that a chain of rules derives for the collection `head`, if all `tests` hold."""

    rules: tuple[ir.Rule, ...]
    head: str
    row: tuple[Term, ...]
    tests: tuple[Test, ...]
    reads: frozenset[str] = frozenset()
    """The changing tables on which the row depends, also through views and standing rules."""
    negates: frozenset[str] = frozenset()
    """Those of `reads` in which a new row may prevent the effect, or change an aggregate."""

    @property
    def rule(self) -> ir.Rule:
        return self.rules[-1]

    @property
    def is_instant(self) -> bool:
        """Whether the row is there in the tick of the arrival."""
        return all(rule.op == "<=" for rule in self.rules)

    def has_clock(self) -> bool:
        tested = (term for test in self.tests for term in test.terms)
        return any(term.has("clock") for term in (*self.row, *tested))


@dataclass(eq=False)
class Arrival:
    """A collection whose rows reach the nodes of a role, with all their effects."""

    role: str
    name: str
    kind: str
    writes: list[Effect] = field(default_factory=list)
    sends: list[Effect] = field(default_factory=list)
    shows: list[Effect] = field(default_factory=list)
    derived: dict[str, list[Effect]] = field(default_factory=dict)
    """The rows that it derives for each view."""

    @property
    def effects(self) -> list[Effect]:
        return [*self.writes, *self.sends, *self.shows]

    @cached_property
    def written(self) -> set[str]:
        return {write.head for write in self.writes}

    @cached_property
    def read(self) -> set[str]:
        return {table for effect in self.effects for table in effect.reads}


def reachable(start: Iterable[str], successors: Callable[[str], Iterable[str]]) -> set[str]:
    """Return some names, and all that can be reached from them."""
    found = set(start)
    waiting = list(found)
    while waiting:
        new = set(successors(waiting.pop())) - found
        found |= new
        waiting += new
    return found


class Rules:
    """The rules of all roles.  A channel is named by its wire, and all else as `role.name`.

    The rules of a `protocol(...)` are left out, because their author answers for them.
    """

    def __init__(self, deployment: ir.Deployment) -> None:
        self.roles = {role.name: role for role in deployment.roles}
        self.functions = {one.name for role in deployment.roles for one in role.program.functions}
        self.names: dict[tuple[str, str], str] = {}
        self.declared: dict[str, ir.Collection] = {}
        self.facts: dict[str, list[tuple[object, ...]]] = defaultdict(list)
        self.producers: dict[str, list[tuple[str, ir.Rule]]] = defaultdict(list)
        self.readers: dict[str, list[tuple[str, ir.Rule]]] = defaultdict(list)
        self.from_protocols: set[str] = set()
        for role in deployment.roles:
            self._add_role(role.name, role.program)
        self.events = self._events()
        self.arrivals = [arrival for role in self.roles for arrival in self._arrivals_of(role)]

    def _add_role(self, role: str, program: ir.Program) -> None:
        for collection in program.collections:
            name = collection.wire or f"{role}.{collection.name}"
            self.names[role, collection.name] = name
            self.declared[name] = collection
        for facts in program.facts:
            self.facts[self.names[role, facts.collection]] += facts.rows
        for rule in program.rules:
            if any(covers_rule(guard, rule) for guard in program.guards):
                self.from_protocols.add(self.names[role, rule.head])
                continue
            if any(self._is_empty_roster(name) for name in self.needed_by(role, rule)):
                continue
            if any(atom.at is not None for atom in atoms_of(rule)):
                raise NotUnderstood("a rule that reads an earlier tick", rule.span)
            if self.kind(self.names[role, rule.head]) in ("input", "periodic", "roster"):
                raise NotUnderstood(f"a rule that derives {rule.head}", rule.span)
            self.producers[self.names[role, rule.head]].append((role, rule))
            for name in dict.fromkeys(self.read_by(role, rule)):
                self.readers[name].append((role, rule))

    def _is_empty_roster(self, name: str) -> bool:
        return self.kind(name) == "roster" and self.declared[name].role not in self.roles

    # ------------------------------------------------------------------ the graph of collections

    def kind(self, name: str) -> str:
        return self.declared[name].kind

    def read_by(self, role: str, rule: ir.Rule) -> list[str]:
        return [self.names[role, atom.collection] for atom in atoms_of(rule)]

    def needed_by(self, role: str, rule: ir.Rule) -> set[str]:
        """Return the collections without whose rows a rule cannot fire."""
        return {self.names[role, atom.collection] for atom in atoms_of(rule) if not atom.negated}

    def sources(self, name: str) -> list[str]:
        return [read for producer in self.producers[name] for read in self.read_by(*producer)]

    def behind_views(self, names: Iterable[str]) -> set[str]:
        """Return some collections, and all that they read through views."""
        return reachable(names, lambda name: self.sources(name) if self.kind(name) in VIEWS else ())

    def view_rules(self, names: Iterable[str]) -> list[tuple[str, ir.Rule]]:
        """Return the rules of the views among and behind some collections, with their roles."""
        views = (name for name in self.behind_views(names) if self.kind(name) in VIEWS)
        return [producer for view in views for producer in self.producers[view]]

    def downstream(self, names: Iterable[str]) -> set[str]:
        """Return some collections, and all that depend on them at any node."""
        return reachable(
            names, lambda name: (self.names[role, rule.head] for role, rule in self.readers[name])
        )

    def _events(self) -> set[str]:
        """Return the collections that are empty unless a row arrives."""
        events = {name for name in self.declared if self.kind(name) in (*ARRIVING, *VIEWS)}
        while standing := {
            name
            for name in events
            if self.kind(name) in VIEWS
            if self.facts[name]
            or any(events.isdisjoint(self.needed_by(*maker)) for maker in self.producers[name])
        }:
            events -= standing
        return events

    @cached_property
    def changing(self) -> set[str]:
        """The collections whose rows may differ from one tick to the next."""
        arriving = {name for name in self.declared if self.kind(name) in ARRIVING}
        later = {
            name
            for name, producers in self.producers.items()
            if any(rule.op != "<=" for _, rule in producers)
        }
        return self.downstream(arriving | later | self.from_protocols)

    # ------------------------------------------------------------------ tables

    def key_places(self, name: str) -> list[int]:
        """Return the columns that determine a row of a collection."""
        columns = self.declared[name].columns
        if declared := [place for place, column in enumerate(columns) if column.key]:
            return declared
        if self.kind(name) in VIEWS and len(self.producers[name]) == 1:
            args = self.producers[name][0][1].args
            ranks = [place for place, arg in enumerate(args) if _is_rank(arg)]
            return [*group_by_columns(args), *ranks]
        return [at for at, column in enumerate(columns) if not isinstance(column.type, ir.Lattice)]

    def key_of(self, write: Effect) -> tuple[Term, ...]:
        return tuple(write.row[place] for place in self.key_places(write.head))

    def has_lattice(self, name: str) -> bool:
        return any(isinstance(column.type, ir.Lattice) for column in self.declared[name].columns)

    def loses_rows(self, table: str) -> bool:
        """Return whether a rule deletes or overwrites rows of a table."""
        return any(rule.op in ("<-", "<+-") for _, rule in self.producers[table])

    def writers(self, tables: Set[str]) -> list[Arrival]:
        return [arrival for arrival in self.arrivals if arrival.written & tables]

    def standing(self, role: str) -> Arrival:
        """Return the arrival that has the effects of a role's standing rules."""
        return next(one for one in self.arrivals if (one.role, one.name) == (role, STANDING))

    def standing_writes_after(self, arrival: Arrival) -> list[Effect]:
        """Return the writes of standing rules that depend on what an arrival writes."""
        writes = self.standing(arrival.role).writes
        return [write for write in writes if write.reads & arrival.written]

    # ------------------------------------------------------------------ effects

    def _arrivals_of(self, role: str) -> Iterator[Arrival]:
        standing = Arrival(role, STANDING, "standing")
        for (owner, _), name in self.names.items():
            if owner != role:
                continue
            collection = self.declared[name]
            if collection.kind in ARRIVING:
                row = [Term("column", str(place)) for place in range(len(collection.columns))]
                if collection.kind == "channel":
                    row[0] = HERE
                arrival = Arrival(role, name, collection.kind)
                self._follow(arrival, Effect((), name, tuple(row), ()))
                if arrival.effects:
                    yield arrival
            for sender, rule in self.producers[name]:
                if sender == role and self.events.isdisjoint(self.needed_by(role, rule)):
                    self._record(standing, self._apply(role, rule, None, None))
        yield standing

    def _follow(self, arrival: Arrival, cause: Effect) -> None:
        """Record all that follows at one node from the row of `cause`."""
        for role, rule in self.readers[cause.head]:
            if role != arrival.role or rule in cause.rules:
                continue
            for atom in atoms_of(rule):
                if not atom.negated and self.names[role, atom.collection] == cause.head:
                    effect = self._apply(role, rule, atom, cause)
                    self._record(arrival, effect)
                    if self.kind(effect.head) in VIEWS:
                        arrival.derived.setdefault(effect.head, []).append(effect)
                        self._follow(arrival, effect)

    def _record(self, arrival: Arrival, effect: Effect) -> None:
        lists = {"table": arrival.writes, "channel": arrival.sends, "output": arrival.shows}
        if (found := lists.get(self.kind(effect.head))) is None:
            return
        if len(found) == MOST_EFFECTS:
            raise NotUnderstood(f"all that a row of {arrival.name} does", effect.rule.span)
        own = reachable([arrival.name] if arrival.name in self.declared else [], self._views_of)
        behind = self._behind(own, (test.collection for test in effect.tests))
        negated = [test.collection for test in effect.tests if test.negated]
        for name in behind:
            for role, rule in self._deciding_rules(own, name):
                needed = set() if has_aggregate(rule) else self.needed_by(role, rule)
                negated += set(self.read_by(role, rule)) - needed
        reads = self._changing_tables(behind)
        negates = self._changing_tables(self._behind(own, negated))
        found.append(replace(effect, reads=reads, negates=negates))

    def _changing_tables(self, names: set[str]) -> frozenset[str]:
        return frozenset(name for name in names & self.changing if self.kind(name) == "table")

    def _behind(self, own: Set[str], names: Iterable[str]) -> set[str]:
        """Return some collections, and all that decide them in the tick of the events `own`."""

        def sources(name: str) -> Iterator[str]:
            for role, rule in self._deciding_rules(own, name):
                yield from self.read_by(role, rule)

        return reachable(filter(None, names), sources)

    def _deciding_rules(self, own: Set[str], name: str) -> Iterator[tuple[str, ir.Rule]]:
        """Yield a collection's standing rules.  For a view, add those that `own` events fire."""
        if self.kind(name) == "channel":
            return
        for role, rule in self.producers[name]:
            events = self.needed_by(role, rule) & self.events
            if not events or (self.kind(name) in VIEWS and events & own):
                yield role, rule

    def _views_of(self, name: str) -> Iterator[str]:
        heads = (self.names[role, rule.head] for role, rule in self.readers[name])
        return (head for head in heads if self.kind(head) in VIEWS)

    def _apply(
        self, role: str, rule: ir.Rule, trigger: ir.Atom | None, cause: Effect | None
    ) -> Effect:
        """Return what a rule derives if its atom `trigger` matches the row of `cause`."""
        variables: dict[str, Term] = {}
        tests = list(cause.tests if cause else ())
        if trigger and cause:
            for arg, term in zip(trigger.args, cause.row, strict=True):
                if isinstance(arg, ir.Var):
                    variables.setdefault(arg.name, term)
        # A lookup by a known key finds one row, so such lookups go first.
        order = evaluation_order(
            rule.body,
            lambda place, bound: self._has_known_key(role, rule.body[place], bound),
            bound=variables,
        )
        for literal in (rule.body[place] for place in order):
            if literal is trigger and cause:
                tests += self._match(trigger, cause, variables)
            else:
                tests += self._evaluate(role, literal, variables)
        row = _head_terms(rule, variables)
        rules = (*cause.rules, rule) if cause else (rule,)
        return Effect(rules, self.names[role, rule.head], row, tuple(tests))

    def _match(self, trigger: ir.Atom, cause: Effect, variables: dict[str, Term]) -> Iterator[Test]:
        if cause.rules:
            yield Test(cause.head, cause.row)
        for arg, term in zip(trigger.args, cause.row, strict=True):
            if (wanted := term_of(arg, variables)) not in (WILDCARD, term):
                yield condition(Term("computed", "==", (term, wanted)))

    def _has_known_key(self, role: str, literal: ir.Literal, bound: Set[str]) -> bool:
        if not isinstance(literal, ir.Atom):
            return False
        name = self.names[role, literal.collection]
        return self._determines_row(name, _known_places(literal, bound))

    def _determines_row(self, name: str, places: Sequence[int]) -> bool:
        if self.kind(name) == "const":
            keys = [tuple(row[place] for place in places) for row in self.facts[name]]
            if keys and len(set(keys)) == len(keys):
                return True
        return set(self.key_places(name)) <= set(places)

    def _evaluate(self, role: str, literal: ir.Literal, variables: dict[str, Term]) -> list[Test]:
        """Bind the variables of a literal, and return its tests."""
        if isinstance(literal, ir.Atom):
            return self._look_up(self.names[role, literal.collection], literal, variables)
        if isinstance(literal, ir.Each):
            source = term_of(literal.source, variables)
            for place, item in enumerate(literal.items):
                if isinstance(item, ir.Var):
                    variables.setdefault(item.name, Term("any", f"each {place}", (source,)))
            return []
        if assignment := as_assignment(literal, variables.keys()):
            variables[assignment[0]] = term_of(assignment[1], variables)
            return []
        return [condition(term_of(part, variables)) for part in conjuncts(literal.test)]

    def _look_up(self, name: str, atom: ir.Atom, variables: dict[str, Term]) -> list[Test]:
        places = _known_places(atom, variables.keys())
        known = tuple(term_of(atom.args[place], variables) for place in places)
        is_single = self._determines_row(name, places)
        role = self.roles.get(self.declared[name].role)
        for place, arg in enumerate(atom.args):
            if not isinstance(arg, ir.Var) or arg.name in variables:
                continue
            term = Term("stored" if name in self.changing else "computed", f"{name} {place}", known)
            if role:
                term = Term("all" if role.size > 1 else "constant", role.name)
            elif not is_single:
                term = Term("any", args=(term,))
            variables[arg.name] = term
        if role and not places:
            return []
        return [Test(name, tuple(term_of(arg, variables) for arg in atom.args), atom.negated)]


def _head_terms(rule: ir.Rule, variables: Mapping[str, Term]) -> tuple[Term, ...]:
    """Return the row that a rule derives.  `choose` picks another value for each node's group."""
    row = [term_of(arg, variables) for arg in rule.args]
    for place, arg in enumerate(rule.args):
        if isinstance(arg, ir.Aggregate) and arg.kind.is_random:
            if any(row[column].has("here") for column in group_by_columns(rule.args)):
                row[place] = row[place]._replace(args=(*row[place].args, HERE))
    return tuple(row)


def _known_places(atom: ir.Atom, bound: Set[str]) -> list[int]:
    return [
        place
        for place, arg in enumerate(atom.args)
        if not isinstance(arg, ir.Wild) and variables_of(arg) <= bound
    ]


def has_aggregate(rule: ir.Rule) -> bool:
    return any(isinstance(arg, ir.Aggregate) for arg in rule.args)


def _is_rank(arg: ir.HeadArg) -> bool:
    return isinstance(arg, ir.Aggregate) and arg.kind.ranks
