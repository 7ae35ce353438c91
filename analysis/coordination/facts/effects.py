"""What one row does at the node that it reaches.

An *arrival* is a channel, an input or a timer of a role.  An *effect* is a rule that writes, sends
or shows, with the views between the arrival and that rule unfolded into its body:

    fits(id, n) <= order(_, id) & stock(n) & (n > 0)
    stock(n - 1) <+- fits(_, n)

The effect is `stock(n - 1) <+- order(_, id) & stock(n) & (n > 0)`.  Its atoms name collections by
their ids in the graph.  Each variable is named after the column that binds it, such as `stock#0`.
So the bodies of two effects can be compared.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import (
    MONITORS,
    SOURCES,
    AnalysisGraph,
    CollectionNode,
    RuleNode,
    reachable_from,
)
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.ir.expression_rewriting import transform_head_arg, transform_literal
from bloomish.ir.walk import variables_of

MOST_VIEWS = 6
"""Through how many views a row is followed.  A view that stays folded meets no rule's condition."""
MOST_EFFECTS = 200
"""Into how many effects one rule is unfolded."""
Column = tuple[str, int]


def column_of(variable: str) -> Column:
    """Return the collection and the place that bind a variable of an effect, or `("", 0)`."""
    collection, mark, place = variable.rstrip("'").rpartition("#")
    return (collection, int(place)) if mark else ("", 0)


def key_places(node: CollectionNode) -> tuple[int, ...]:
    """Return the columns that determine a row."""
    return node.keys or tuple(at for at in range(len(node.columns)) if at not in node.lattices)


@dataclass(frozen=True, eq=False)
class Effect:
    """A row that the rule `unit` derives for `head`."""

    unit: RuleNode
    head: CollectionNode
    args: tuple[ir.HeadArg, ...]
    body: tuple[ir.Literal, ...]
    first: RuleNode
    """The rule that reads the arrival."""
    handed_over: tuple[ir.HeadArg, ...]
    """The row of the last unfolded view, if there is one."""
    events: frozenset[str]
    """The arrivals on which the effect depends.  A standing rule has none."""
    trigger: ir.Atom | None
    """The atom of the arrival, if the effect takes one row at a time and no other event."""
    reads: frozenset[str]
    """The changing tables on which it depends.  A delete does not read the row that it deletes."""

    @property
    def op(self) -> ir.Operator:
        return self.unit.op

    @property
    def is_write(self) -> bool:
        return self.head.persisted

    @property
    def is_send(self) -> bool:
        return self.op == "<~"

    @property
    def adds(self) -> bool:
        return self.op in ("<=", "<+")

    @property
    def key(self) -> tuple[ir.HeadArg, ...]:
        return tuple(self.args[place] for place in key_places(self.head))

    @cached_property
    def atoms(self) -> list[ir.Atom]:
        return [literal for literal in self.body if isinstance(literal, ir.Atom)]


@dataclass(eq=False)
class Arrival:
    """A collection whose rows reach the nodes of a role."""

    role: str
    node: CollectionNode
    effects: list[Effect] = field(default_factory=list)
    followers: list[Effect] = field(default_factory=list)
    """The effects of standing rules that depend on what the arrival writes."""

    @property
    def id(self) -> str:
        return self.node.id

    @property
    def writes(self) -> list[Effect]:
        return [effect for effect in self.effects if effect.is_write]

    @property
    def sends(self) -> list[Effect]:
        return [effect for effect in self.effects if effect.is_send]

    @cached_property
    def written(self) -> frozenset[str]:
        """The tables that a row may change, also by standing rules."""
        effects = (*self.effects, *self.followers)
        return frozenset(effect.head.id for effect in effects if effect.is_write)

    @cached_property
    def read(self) -> frozenset[str]:
        return frozenset(table for effect in self.effects for table in effect.reads)


class _Clause(NamedTuple):
    """A rule while it is unfolded."""

    args: tuple[ir.HeadArg, ...]
    body: tuple[ir.Literal, ...]
    first: RuleNode
    handed_over: tuple[ir.HeadArg, ...] = ()

    def with_values(self, values: Mapping[str, ir.Expr]) -> _Clause:
        def value(expr: ir.Expr) -> ir.Expr | None:
            return values.get(expr.name) if isinstance(expr, ir.Var) else None

        return _Clause(
            tuple(transform_head_arg(arg, value) for arg in self.args),
            tuple(transform_literal(literal, value) for literal in self.body),
            self.first,
            tuple(transform_head_arg(arg, value) for arg in self.handed_over),
        )


class Effects:
    """The effects of all roles.  Those of a `protocol(...)` are left out."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self.nodes = system.nodes
        self._below: dict[str, frozenset[str]] = {}
        self.of_protocols = {
            unit
            for unit in system.units
            if any(covers_rule(guard, unit.rule) for guard in system.program(unit.role).guards)
        }
        self.changing = frozenset(
            id for id, node in self.nodes.items() if node.persisted and system.producers[id]
        )
        self.all = [
            effect
            for unit in system.units
            if unit not in self.of_protocols and self._has_effect(unit)
            for effect in self.effects_of(unit)
        ]
        self.producers: dict[str, list[Effect]] = defaultdict(list)
        for effect in self.all:
            self.producers[effect.head.id].append(effect)
        self.arrivals = {
            (unit.role, id): Arrival(unit.role, node)
            for id, node in self.nodes.items()
            if node.kind in SOURCES
            for unit in system.readers[id]
        }
        self.receivers: dict[str, list[Arrival]] = defaultdict(list)
        for arrival in self.arrivals.values():
            self.receivers[arrival.id].append(arrival)
        for effect in self.all:
            for arrival in self.causes(effect):
                arrival.effects.append(effect)
        for arrival in self.arrivals.values():
            arrival.followers = self._followers(arrival)

    def causes(self, effect: Effect) -> list[Arrival]:
        """Return the arrivals on which an effect depends."""
        return [self.arrivals[effect.unit.role, id] for id in sorted(effect.events)]

    def reached_by(self, channel: str) -> list[Arrival]:
        """Return the arrivals of a channel, and those of all messages that these cause."""
        return reachable_from(
            self.receivers[channel],
            lambda arrival: (to for send in arrival.sends for to in self.receivers[send.head.id]),
        )

    def written_by(self, channel: str) -> set[str]:
        """Return the tables that the rows of a channel may change, at any node."""
        return {table for arrival in self.reached_by(channel) for table in arrival.written}

    def invariants_of(self, ids: Set[str]) -> set[str]:
        """Return the invariants that read one of these collections."""
        rules = (unit for unit in self.system.units if self.nodes[unit.head].kind == "invariant")
        return {unit.head for unit in rules for use in unit.uses if self.below(use.node) & ids}

    def displays(self, arrival: Arrival) -> set[str]:
        """Return the outputs that show an arrival's rows, and the invariants that test them."""
        outputs = {one.head.id for one in arrival.effects if one.head.kind == "output"}
        return outputs | self.invariants_of({arrival.id, *arrival.written})

    def below(self, id: str) -> frozenset[str]:
        """Return a collection, and all that it reads if it is a view."""
        if id not in self._below:
            self._below[id] = frozenset(self.system.upstream_collections([id], self.is_view))
        return self._below[id]

    def view_rules(self, ids: Iterable[str]) -> list[RuleNode]:
        """Return the rules of the views among and below some collections."""
        views = sorted({view for id in ids for view in self.below(id) if self.is_view(view)})
        return [unit for view in views for unit in self.system.producers[view]]

    def is_view(self, id: str) -> bool:
        return self.nodes[id].kind in ("scratch", "output") and not self.nodes[id].persisted

    def events_below(self, id: str) -> set[str]:
        return {source for source in self.below(id) if self.nodes[source].kind in SOURCES}

    def is_handed_out(self, effect: Effect) -> bool:
        """Return whether an effect takes the rows that a protocol derives."""
        rules = self.view_rules(atom.collection for atom in effect.atoms)
        return bool(effect.events) and not self.of_protocols.isdisjoint(rules)

    def is_of_a_protocol(self, id: str) -> bool:
        """Return whether a protocol sends or reads the rows of a channel, or decides them."""
        rules = (*self.system.producers[id], *self.system.readers[id])
        return not self.of_protocols.isdisjoint(rules) or any(
            map(self.is_handed_out, self.producers[id])
        )

    def _followers(self, arrival: Arrival) -> list[Effect]:
        own = (one for one in self.all if one.unit.role == arrival.role and not one.events)
        # `asked(x) <- asked(x)` only makes a table last for one tick.
        standing = [one for one in own if one.op != "<-" or one.reads or len(one.body) > 1]

        def readers(write: Effect) -> Iterator[Effect]:
            return (one for one in standing if write.head.id in self._tables_of(one.atoms))

        return [one for one in reachable_from(arrival.writes, readers) if not one.events]

    def _tables_of(self, atoms: Iterable[ir.Atom]) -> frozenset[str]:
        return self.changing & {id for atom in atoms for id in self.below(atom.collection)}

    # ------------------------------------------------------------------ unfolding

    def _has_effect(self, unit: RuleNode) -> bool:
        head = self.nodes[unit.head]
        return head.persisted or head.kind not in ("scratch", *MONITORS)

    def effects_of(self, unit: RuleNode) -> Iterator[Effect]:
        """Yield the unfolded forms of a rule.  Its head may be a view, too."""
        clauses = [self._clause_of(unit)]
        for depth in range(MOST_VIEWS):
            deeper = [new for old in clauses for new in self._unfold_one_view(old, depth)]
            if deeper == clauses or len(deeper) > MOST_EFFECTS:
                break
            clauses = deeper
        return (self._as_effect(unit, self._with_column_names(clause)) for clause in clauses)

    def _clause_of(self, unit: RuleNode) -> _Clause:
        ids = {use.index: use.node for use in unit.uses}
        body = tuple(
            replace(literal, collection=ids[index]) if isinstance(literal, ir.Atom) else literal
            for index, literal in enumerate(unit.body)
        )
        return _Clause(unit.rule.args, body, unit)

    def _is_row_wise_view(self, id: str) -> bool:
        """Return whether a view gets its rows from events, each from one match in the same tick."""
        rules = self.system.producers[id]
        return (
            self.is_view(id)
            and bool(self.events_below(id))
            and id not in self.system.facts
            and self.of_protocols.isdisjoint(rules)
            and all(unit.op == "<=" and not unit.aggregates for unit in rules)
            and all(id not in self.below(use.node) for unit in rules for use in unit.uses)
        )

    def _unfold_one_view(self, outer: _Clause, depth: int) -> Iterator[_Clause]:
        atoms = (part for part in outer.body if isinstance(part, ir.Atom) and not part.negated)
        view = next((atom for atom in atoms if self._is_row_wise_view(atom.collection)), None)
        if view is None:
            yield outer
            return
        for unit in self.system.producers[view.collection]:
            inner = self._clause_of(unit)
            inner = inner.with_values(
                {name: ir.Var(f"{name}/{depth}") for name in variables_of(unit.rule)}
            )
            values: dict[str, ir.Expr] = {}
            body = [literal for literal in outer.body if literal is not view]
            for asked, given in zip(view.args, inner.args, strict=True):
                assert not isinstance(given, ir.Aggregate)
                if isinstance(asked, ir.Var) and asked.name not in values:
                    values[asked.name] = given
                elif isinstance(asked, ir.Const) and isinstance(given, ir.Const):
                    if asked != given:
                        break
                elif not isinstance(asked, ir.Wild):
                    body.append(ir.Condition(ir.Binary("==", asked, given)))
            else:
                row = outer.handed_over or inner.args
                yield _Clause(outer.args, (*inner.body, *body), unit, row).with_values(values)

    def _with_column_names(self, clause: _Clause) -> _Clause:
        """Name each variable after the column that binds it.  Put computed ones in their place."""
        names: dict[str, ir.Expr] = {}
        seen = Counter[str]()
        body = sorted(clause.body, key=self._is_no_event)
        for index, atom in enumerate(body):
            if not isinstance(atom, ir.Atom) or atom.negated:
                continue
            args = [*atom.args]
            for place, arg in enumerate(args):
                named = ir.Var(f"{atom.collection}#{place}" + "'" * seen[atom.collection])
                if isinstance(arg, ir.Var):
                    names.setdefault(arg.name, named)
                elif isinstance(arg, ir.Wild):
                    args[place] = named
            seen[atom.collection] += 1
            body[index] = replace(atom, args=tuple(args))
        return _without_assignments(clause._replace(body=tuple(body)).with_values(names))

    def _is_no_event(self, literal: ir.Literal) -> bool:
        return not (isinstance(literal, ir.Atom) and self.events_below(literal.collection))

    def _as_effect(self, unit: RuleNode, clause: _Clause) -> Effect:
        atoms = [literal for literal in clause.body if isinstance(literal, ir.Atom)]
        of_events = [atom for atom in atoms if self.events_below(atom.collection)]
        trigger = None
        if len(of_events) == 1 and not any(isinstance(arg, ir.Aggregate) for arg in clause.args):
            is_arrival = self.nodes[of_events[0].collection].kind in SOURCES
            trigger = of_events[0] if is_arrival and not of_events[0].negated else None
        if unit.op == "<-":
            atoms = [atom for atom in atoms if not _only_names_the_row(atom, unit.head, clause)]
        return Effect(
            unit,
            self.nodes[unit.head],
            clause.args,
            clause.body,
            clause.first,
            clause.handed_over,
            frozenset(id for atom in of_events for id in self.events_below(atom.collection)),
            trigger,
            self._tables_of(atoms),
        )


def _without_assignments(clause: _Clause) -> _Clause:
    for literal in clause.body:
        match literal:
            case ir.Condition(ir.Binary("==", ir.Var(name), value)) if "#" not in name:
                is_element = any(
                    isinstance(other, ir.Each) and ir.Var(name) in other.items
                    for other in clause.body
                )
                if not is_element and name not in variables_of(value):
                    rest = tuple(other for other in clause.body if other is not literal)
                    shorter = clause._replace(body=rest).with_values({name: value})
                    return _without_assignments(shorter)
    return clause


def _only_names_the_row(atom: ir.Atom, table: str, delete: _Clause) -> bool:
    return not atom.negated and (atom.collection, atom.args) == (table, delete.args)
