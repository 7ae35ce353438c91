"""One step of a cluster as formulas: the state before it, the state after it, and the claims."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, permutations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.induction.cluster_model import ClusterModel, ProgramModel
from bloomish.analysis.induction.function_contracts import ContractedFunctions
from bloomish.analysis.induction.proof_result import StepKind, TranslationGap
from bloomish.analysis.induction.quantifiers import existential_formula, universal_formula
from bloomish.analysis.induction.rule_translation import arbitrary_rows
from bloomish.analysis.induction.sort_inference import NODE, Layout, Untranslatable, flatten_sorts
from bloomish.analysis.induction.step_axioms import StepTheory, TupleSet, negative_use, positive_use
from bloomish.analysis.induction.symbolic_relations import (
    Cell,
    RelationFactory,
    RuleRows,
    SymbolicRows,
    hidden_column_value,
)
from bloomish.analysis.induction.tick_translation import RowSource, TickTranslator
from bloomish.analysis.induction.value_translation import (
    SymbolicSet,
    UntranslatedValue,
    Value,
    flatten_terms,
    nest_terms,
)
from bloomish.analysis.logic.smt_formulas import (
    TRUE,
    Function,
    Sort,
    Term,
    and_,
    equal,
    forall,
    if_,
    implies,
    not_,
    or_,
)
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.checks.recoverable_tables import regained_tables
from bloomish.notation.claims import ObservedCollection


class InvariantGoal(NamedTuple):
    """The formula that one rule of an invariant derives a row after the step."""

    invariant: str
    rule: ir.Span
    violated: Term
    rows: RuleRows


def step_kinds(system: ClusterModel) -> list[StepKind]:
    """Return all kinds of steps, the simple ones first."""
    return [
        StepKind("start"),
        *(StepKind("crash", role) for role in system.roles),
        *(StepKind("wipe", role) for role in system.roles if system.claims.covers_disk_loss(role)),
        *(StepKind("tick", role) for role in system.roles),
    ]


def infer_sorts(system: ClusterModel) -> list[TranslationGap]:
    """Translate all rules repeatedly, until the inferred sorts no longer change.

    Return the parts of rules that have no translation.
    """
    while True:
        version = system.sorts.version
        try:
            transitions = [
                Transition(system, step, observes_all=True) for step in step_kinds(system)
            ]
        except Untranslatable:  # a column was hidden after its layout was already in use
            if version == system.sorts.version:
                raise
            continue
        if version == system.sorts.version:
            return list(
                dict.fromkeys(
                    gap for transition in transitions for gap in transition.theory.gaps.values()
                )
            )


class Transition:
    """The formulas of a step.

    With `whole`, it also translates the rules on which no claim depends.
    """

    def __init__(
        self,
        system: ClusterModel,
        step: StepKind,
        bounds: Mapping[Sort, int] | None = None,
        observes_all: bool = False,
    ) -> None:
        self.system = system
        self.step = step
        self.theory = StepTheory(system.sorts, bounds)
        self.relations = RelationFactory(self.theory)
        self.calls = ContractedFunctions(self.relations, system.claims.guidance.calls)
        self.here = self.theory.constant(NODE)
        self.local: dict[str, SymbolicRows] = {}
        """The tables of the node `here` that the claims do not mention."""
        self.arrivals: dict[str, SymbolicRows] = {}
        self.scratches: dict[str, SymbolicRows] = {}
        """The scratches of the node `here` on which the step depends."""
        self.before = {
            observed.name: self._arbitrary_state(observed) for observed in system.claims.observed
        }
        """The state before the step: the collections that the claims observe, and the claims' own
        tables."""
        judge = system.judge
        tables = [
            name for name, collection in judge.collections.items() if collection.kind == "table"
        ]
        self.before |= {
            name: self.relations.arbitrary_relation(judge.column_layout(name)) for name in tables
        }
        called = self.calls.relations
        earlier = self._tick_translator(
            judge, lambda collection: (called | self.before).get(collection.name), None
        )
        later = self._tick_translator(
            judge, lambda collection: (called | self.after).get(collection.name), None
        )
        self.after = self.before | dict(self._observed_collections_after_step(observes_all))
        for name in tables:
            self.after[name] = (
                earlier.initial_rows(name) if step.kind == "start" else earlier.next_tick_rows(name)
            )
        changed = {name for name in self.before if self.before[name] is not self.after[name]}
        same = [
            name
            for name in judge.collections
            if changed.isdisjoint(judge.same_tick_dependencies([name]))
        ]
        later.reuse_translations(earlier, same)

        self.violations = {
            name: list(earlier.derived_rows(name)) for name in system.claims.statements
        }
        """For each invariant and assumption: the rows that its rules derive before the step."""
        self.holds = {name: _no_rows_formula(rules) for name, rules in self.violations.items()}
        """For each invariant and assumption: the formula that it has no row before the step."""
        self.given = [
            *self._role_axioms(),
            *_invariant_formulas(later, system.claims.assumptions).values(),
        ]
        """The formulas that hold of the step even if no invariant is assumed."""
        for name, holds in _invariant_formulas(earlier, system.claims.guidance.contracts).items():
            for called_name in called:
                if called_name in judge.same_tick_dependencies([name]):
                    self.theory.add_axiom(
                        holds, positive_use(called[called_name].has)
                    )  # only for questions with a call
        lemmas = system.claims.guidance.lemmas.values()
        used = dict.fromkeys(
            name for lemma in lemmas if not lemma.is_implied for name in lemma.after
        )
        self.holds_after = _invariant_formulas(later, used)
        """For each invariant that lemmas use after the step: the formula that it has no row
        then."""
        if step.kind != "start":
            self.given += [self.holds[name] for name in system.claims.assumptions]
        self.goals = [
            InvariantGoal(name, rule, existential_formula(rows.variables, rows.test), rows)
            for name in system.claims.invariants
            if name not in same or step.kind == "start"
            for rule, rows in later.derived_rows(name)
        ]
        self.relations.sizes.add_axioms()
        self.relations.values.add_axioms()

    def _tick_translator(
        self, part: ProgramModel, given: RowSource, here: Term | None
    ) -> TickTranslator:
        return TickTranslator(self.relations, self.calls, part, given, here)

    def premises(self, invariants: Sequence[str]) -> list[Term]:
        """Return the formulas that hold of the step if `invariants` held before it."""
        held = () if self.step.kind == "start" else invariants
        return [*self.given, *(self.holds[name] for name in held)]

    def _role_axioms(self) -> Iterator[Term]:
        """Yield the formulas that each role has a node, and that no node has two roles."""
        theory = self.theory
        node = self.theory.new_variable(NODE)
        for role in self.system.roles:
            yield theory.role_predicate(role)(
                self.here if role == self.step.role else theory.constant(NODE)
            )
        for is_first_role, is_second_role in combinations(
            map(theory.role_predicate, self.system.roles), 2
        ):
            yield universal_formula([node], not_(and_(is_first_role(node), is_second_role(node))))

    # ------------------------------------------------------------ before the step

    def _arbitrary_state(self, observed: ObservedCollection) -> SymbolicRows:
        relations = self.relations
        role, name = next(iter(observed.sources.items()))
        part = self.system.roles[role]
        if observed.kind == "channel":
            return relations.arbitrary_relation(part.event_layout(name))
        if observed.kind != "table":
            return relations.arbitrary_relation_at_nodes(
                part.event_layout(name), list(observed.sources)
            )
        return self._with_key_axiom(
            relations.arbitrary_relation_at_nodes(part.column_layout(name), list(observed.sources))
        )

    def _with_key_axiom(self, relation: SymbolicRows) -> SymbolicRows:
        self.theory.add_axiom(self.relations.one_row_per_key(relation), positive_use(relation.has))
        return relation

    def _rows_at_tick_start(self, collection: ir.Collection) -> SymbolicRows | None:
        """Return the rows of a collection when the tick begins: stored rows, or arrivals."""
        part = self.system.roles[self.step.role]
        name = collection.name
        observed = part.observed.get(name)
        if collection.kind == "table" or part.exposes_staged_rows(name):
            if observed is not None:
                return self.before[observed.name].rows_at_node(self.here)
            self.local[name] = self._with_key_axiom(
                self.relations.arbitrary_relation(part.column_layout(name))
            )
            return self.local[name]
        if collection.kind not in ("channel", "input", "periodic"):
            return None
        batch = self.arrivals[name] = self.relations.arbitrary_relation(part.event_layout(name))
        if collection.kind == "channel":
            key = self.relations.fresh_key_variables(batch.layout)
            possible = [equal(key[0], self.here)]
            if observed is not None and not self.system.is_input(part, name):
                possible.append(self.before[observed.name].has(*key))
            self.theory.add_axiom(
                universal_formula(key, implies(batch.has(*key), and_(*possible))),
                positive_use(batch.has),
            )
        if _has_container(part, name):
            return self.relations.union(
                part.column_layout(name), [self.relations.as_rule_rows(batch)]
            )
        return self._with_key_axiom(batch)

    # ------------------------------------------------------------- after the step

    def _observed_collections_after_step(
        self, observes_all: bool
    ) -> Iterator[tuple[str, SymbolicRows]]:
        """Yield the observed collections that the step may change."""
        if self.step.kind == "start":
            yield from (
                (observed.name, self._initial_rows(observed))
                for observed in self.system.claims.observed
            )
            return
        part = self.system.roles[self.step.role]
        tick = self._tick_translator(part, self._rows_at_tick_start, self.here)
        for observed in self.system.claims.observed:
            name = observed.sources.get(self.step.role)
            if name is None:
                continue
            if observed.kind == "table":
                rows = self._table_after(tick, observed, name)
                if rows is not None:
                    yield observed.name, self._with_local_update(self.before[observed.name], rows)
            elif events := self._added_history_rows(tick, observed, name):
                old = self.before[observed.name]
                parts = [self.relations.as_rule_rows(old), *events]
                yield observed.name, self.relations.union(old.layout, parts)
        self.scratches = tick.translated_scratches()
        if not observes_all or self.step.kind != "tick":
            return
        for name, collection in part.collections.items():
            tick.current_rows(name)
            self._sent_rows(tick, name)
            if collection.kind == "table":
                tick.next_tick_rows(name)
                tick.initial_rows(name)

    def _initial_rows(self, observed: ObservedCollection) -> SymbolicRows:
        parts = []
        if observed.kind == "table":
            for role, name in observed.sources.items():
                node = self.theory.new_variable(NODE)
                moment = self._tick_translator(self.system.roles[role], lambda _: None, node)
                rows = self.relations.as_rule_rows(moment.initial_rows(name))
                test = and_(self.theory.role_predicate(role)(node), rows.test)
                parts.append(RuleRows([node, *rows.variables], test, [node, *rows.values]))
        return self.relations.union(self.before[observed.name].layout, parts)

    def _table_after(
        self, tick: TickTranslator, observed: ObservedCollection, name: str
    ) -> SymbolicRows | None:
        """Return a table of the node `here` after the step, or None if it stays as it is."""
        part = self.system.roles[self.step.role]
        collection = part.collections[name]
        if self.step.kind == "wipe":
            return tick.initial_rows(name)
        if observed.view == "synced":
            return self._table_on_disk(tick, observed, name) if self.step.kind == "tick" else None
        if self.step.kind == "tick":
            return (
                tick.next_tick_rows(name)
                if part.can_change_in_tick(name) or part.exposes_staged_rows(name)
                else None
            )
        if (synced := self.system.claims.other_view(observed, "synced")) is not None:
            return self.before[synced.name].rows_at_node(self.here)
        if name in regained_tables(part.source.program):
            gap = TranslationGap(name, collection.span, "a table that a crash may cut short")
            rows = arbitrary_rows(self.relations, part.column_layout(name), gap)
            return self.relations.union(part.column_layout(name), [rows])
        return None if collection.durable else tick.initial_rows(name)

    def _table_on_disk(
        self, tick: TickTranslator, observed: ObservedCollection, name: str
    ) -> SymbolicRows:
        """Return a regained table as it is on disk after the tick.

        Any tick may end with a sync.  A tick must sync if it changes a durable table that is not
        regained.
        """
        part = self.system.roles[self.step.role]
        relations = self.relations
        syncs = self.theory.declare_function((), "Bool", key="syncs")
        if self.theory.is_first_use("syncs"):
            regained = regained_tables(part.source.program)
            for table, shown in part.observed.items():
                if (
                    shown.kind == "table"
                    and part.collections[table].durable
                    and table not in regained
                ):
                    both = (
                        self.before[shown.name].rows_at_node(self.here),
                        tick.next_tick_rows(table),
                    )
                    for relation, other in permutations(both):
                        self.theory.add_axiom(
                            or_(syncs(), self._subset_formula(relation, other)), negative_use(syncs)
                        )
        new, old = map(
            relations.as_rule_rows,
            (tick.next_tick_rows(name), self.before[observed.name].rows_at_node(self.here)),
        )
        parts = [
            replace(new, test=and_(syncs(), new.test)),
            replace(old, test=and_(not_(syncs()), old.test)),
        ]
        return relations.union(part.column_layout(name), parts)

    def _subset_formula(self, relation: SymbolicRows, other: SymbolicRows) -> Term:
        """Return the formula that each row of `relation` is in `other`, ignoring hidden columns."""
        key = self.relations.fresh_key_variables(relation.layout)
        values = self.relations.values
        same = (
            TRUE
            if relation.layout[at].form == "hidden"
            else values.equality_formula(cell(key), other.cells[at](key))
            for at, cell in relation.cells.items()
        )
        return universal_formula(key, implies(relation.has(*key), and_(other.has(*key), *same)))

    def _with_local_update(self, old: SymbolicRows, new: SymbolicRows) -> SymbolicRows:
        """Return the table of all nodes, in which the node `here` has new rows."""

        own = self.relations.fresh_key_variables(new.layout)
        others = self.relations.fresh_key_variables(old.layout)
        parts = [
            TupleSet(own, new.has(*own), [self.here, *own]),
            TupleSet(others, and_(old.has(*others), not_(equal(others[0], self.here))), others),
        ]
        has = self.theory.define_predicate(
            self.relations.fresh_key_variables(old.layout), parts, remote=False
        )

        def cell(place: int) -> Cell:
            return lambda key: self._conditional_value(
                equal(key[0], self.here), new.cells[place - 1](key[1:]), old.cells[place](key)
            )

        cells = {
            place: self._define_cell_symbols(old.layout, has, place, cell(place))
            for place in old.cells
        }
        return SymbolicRows(old.layout, has, cells)

    def _define_cell_symbols(self, layout: Layout, has: Function, place: int, cell: Cell) -> Cell:
        """Return a lattice column as new function symbols that are defined to equal `cell`.

        The laws of opaque values need such symbols as their triggers.
        """
        column = layout[place]
        theory = self.theory
        if column.form not in ("chain", "container") or not theory.sorts.opaque_types:
            return cell
        key = self.relations.fresh_key_variables(layout)
        symbols = [theory.new_function_symbol(key, sort) for sort in flatten_sorts(column.shape)]
        for symbol, term in zip(symbols, flatten_terms(cell(key)), strict=True):
            triggers = (symbol, has) if column.form == "container" else (symbol,)
            for trigger in triggers:
                theory.add_axiom(
                    forall(key, equal(symbol(*key), term), [trigger(*key)]), positive_use(symbol)
                )
        return lambda terms: nest_terms(column.shape, (symbol(*terms) for symbol in symbols))

    def _conditional_value(self, test: Term, new: Value, old: Value) -> Value:
        if isinstance(new, UntranslatedValue) or isinstance(old, UntranslatedValue):
            return new if isinstance(new, UntranslatedValue) else old
        if not (isinstance(new, SymbolicSet) and isinstance(old, SymbolicSet)):
            return self.relations.values.if_then_else(test, new, old)
        new_size, old_size = new.size, old.size
        assert new_size is not None and old_size is not None
        return SymbolicSet(
            old.shape,
            lambda key: or_(and_(test, new.has(key)), and_(not_(test), old.has(key))),
            lambda: if_(test, new_size(), old_size()),
        )

    def _added_history_rows(
        self, tick: TickTranslator, observed: ObservedCollection, name: str
    ) -> list[RuleRows]:
        """Return the rows that the step adds to a history."""
        part = self.system.roles[self.step.role]
        layout = self.before[observed.name].layout
        if self.step.kind != ("wipe" if observed.view == "lost" else "tick"):
            return []
        if observed.view == "lost":
            rows = self.relations.as_rule_rows(
                self.before[part.observed[name].name].rows_at_node(self.here)
            )
            return [_as_events(replace(rows, values=[self.here, *rows.values]), layout)]
        if observed.kind == "channel" and not self.system.is_input(part, name):
            return [_as_events(rows, layout) for rows in self._sent_rows(tick, name)]
        rows = self.relations.as_rule_rows(tick.current_rows(name))
        if observed.kind != "channel":
            rows = replace(rows, values=[self.here, *rows.values])
        rows = _as_events(rows, layout)
        if observed.view == "repeated":
            earlier = self.before[part.observed[name].name]
            if any(column.form == "hidden" for column in layout):
                gap = TranslationGap(
                    name, part.collections[name].span, "a repeated row with a lattice"
                )
                return [arbitrary_rows(self.relations, layout, gap)]
            rows = replace(rows, test=and_(rows.test, earlier.has(*rows.key(layout))))
        return [rows]

    def _sent_rows(self, tick: TickTranslator, name: str) -> list[RuleRows]:
        """Return the rows that the tick sends on a channel."""
        part = self.system.roles[self.step.role]
        rules = part.rules(name, "<~")
        program = part.source.program
        layout: Layout = part.event_layout(name)
        if rule := next((other for other in rules if other.name in part.flattening), None):
            gap = TranslationGap(
                name, rule.span, "a set in a column of `Any`, which arrives as a tuple"
            )
            return [arbitrary_rows(self.relations, layout, gap)]
        has_container = _has_container(part, name)
        parts = [
            tick.rows_derived_by(rule, part.column_layout(name) if has_container else layout)
            for rule in rules
        ]
        if not rules or not any(
            column.form == "plain" and merged.form in ("chain", "container")
            for column, merged in zip(layout, part.column_layout(name), strict=True)
        ):
            return parts
        # Rows with the same key merge before they are sent, but events and standing sends merge
        # separately.
        merged_rows = [
            self.relations.as_rule_rows(self.relations.union(part.column_layout(name), parts))
        ]
        ephemeral = ephemeral_collections(program)
        if len({is_ephemeral(program, rule, ephemeral) for rule in rules}) == 1:
            return merged_rows
        for rule, rows in zip(rules, parts, strict=True):
            gap = TranslationGap(name, rule.span, "events and standing sends that merge")
            if has_container:
                return [arbitrary_rows(self.relations, layout, gap)]
            leaves = self.theory.uninterpreted_term(rows.variables, "Bool", gap)
            merged_rows.append(replace(rows, test=and_(rows.test, leaves)))
        return merged_rows


def _has_container(part: ProgramModel, name: str) -> bool:
    """Return whether the only lattice of a collection is a container."""
    return [column.form for column in part.column_layout(name) if column.form != "plain"] == [
        "container"
    ]


def _as_events(rows: RuleRows, layout: Layout) -> RuleRows:
    pairs = zip(rows.values, layout, strict=True)
    return replace(
        rows,
        values=[
            hidden_column_value(column) if column.form == "hidden" else cell_value
            for cell_value, column in pairs
        ],
    )


def _no_rows_formula(rules: Iterable[tuple[ir.Span, RuleRows]]) -> Term:
    """Return the formula that some rules derive no row."""
    return and_(*(universal_formula(rows.variables, not_(rows.test)) for _, rows in rules))


def _invariant_formulas(moment: TickTranslator, names: Iterable[str]) -> dict[str, Term]:
    """Return for each of these invariants the formula that it has no row."""
    return {name: _no_rows_formula(moment.derived_rows(name)) for name in names}
