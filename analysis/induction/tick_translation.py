"""The collections of one program in one tick, and its tables after that tick."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.induction.cluster_model import ProgramModel
from bloomish.analysis.induction.function_contracts import ContractedFunctions
from bloomish.analysis.induction.proof_result import TranslationGap
from bloomish.analysis.induction.rule_translation import (
    RuleTranslator,
    arbitrary_relation,
    arbitrary_rows,
)
from bloomish.analysis.induction.sort_inference import Layout
from bloomish.analysis.induction.step_axioms import positive_use
from bloomish.analysis.induction.symbolic_relations import RelationFactory, RuleRows, SymbolicRows
from bloomish.analysis.logic.smt_formulas import TRUE, Term, and_, not_

RowSource = Callable[[ir.Collection], SymbolicRows | None]
"""Returns the rows that a collection has before any rule runs, if there can be any."""


class TickTranslator:
    """Translates collections when they are asked for.  `here` is None for the claims."""

    def __init__(
        self,
        relations: RelationFactory,
        calls: ContractedFunctions,
        part: ProgramModel,
        given: RowSource,
        here: Term | None,
    ) -> None:
        self._relations = relations
        self._calls = calls
        self._part = part
        self._given = given
        self._here = here
        self._now: dict[str, SymbolicRows] = {}
        self._next: dict[str, SymbolicRows] = {}

    def reuse_translations(self, other: TickTranslator, names: list[str]) -> None:
        """Reuse the translations of the collections `names` from another moment."""
        self._now |= {name: other.current_rows(name) for name in names}

    def translated_scratches(self) -> dict[str, SymbolicRows]:
        """Return the scratches that were translated so far."""
        collections = self._part.collections
        return {
            name: relation
            for name, relation in self._now.items()
            if collections[name].kind == "scratch"
        }

    def current_rows(self, name: str) -> SymbolicRows:
        """Return the rows of a collection when the `<=` rules are done."""
        if name not in self._now:
            self._now[name] = self._translate_collection(self._part.collections[name])
        return self._now[name]

    def _translate_collection(self, collection: ir.Collection) -> SymbolicRows:
        name = collection.name
        relations = self._relations
        if collection.kind == "roster":
            return SymbolicRows(
                self._part.column_layout(name), relations.theory.role_predicate(collection.role), {}
            )
        if name in self._part.arbitrary:
            return arbitrary_relation(relations, self._part.column_layout(name))
        given = self._given(collection)
        parts = [rows for _, rows in self.derived_rows(name)]
        if given is None:
            return self._union_rows(name, parts)
        return self._union_rows(name, [relations.as_rule_rows(given), *parts]) if parts else given

    def derived_rows(self, name: str) -> Iterator[tuple[ir.Span, RuleRows]]:
        """Yield the rows that rules and facts add to a collection in this tick."""
        part = self._part
        layout = self._part.column_layout(name)
        is_table = part.collections[name].kind == "table"
        for rule in part.rules(name, "<="):
            if rule.name in part.recursive:
                yield rule.span, self._arbitrary_rows(name, rule.span, "recursion")
            else:
                yield rule.span, self.rows_derived_by(rule, layout)
        if not is_table and not part.exposes_staged_rows(name):
            for rule in part.rules(name, "<+"):
                yield (
                    rule.span,
                    self._arbitrary_rows(
                        name, rule.span, "`<+` into a collection that is no table"
                    ),
                )
        for facts in part.source.program.facts:
            if facts.collection == name and facts.at is not None:
                yield facts.span, self._arbitrary_rows(name, facts.span, "facts with `at`")
        if not is_table:
            yield from self._fact_rows(name)

    def _arbitrary_rows(self, name: str, span: ir.Span, feature: str) -> RuleRows:
        return arbitrary_rows(
            self._relations, self._part.column_layout(name), TranslationGap(name, span, feature)
        )

    def _fact_rows(self, name: str) -> Iterator[tuple[ir.Span, RuleRows]]:
        for facts in self._part.source.program.facts:
            if facts.collection == name and facts.at is None:
                for row in facts.rows:
                    rule = ir.Rule("", name, tuple(map(ir.Const, row)), "<=", (), span=facts.span)
                    yield facts.span, self.rows_derived_by(rule, self._part.column_layout(name))

    def rows_derived_by(self, rule: ir.Rule, layout: Layout, *also: ir.Literal) -> RuleRows:
        """Return the rows that a rule derives.  `also` are further literals of its body."""
        matches = RuleTranslator(
            self._relations, self._calls, self._part.source, rule, self.current_rows, self._here
        )
        return matches.head_rows(layout, also)

    def initial_rows(self, name: str) -> SymbolicRows:
        """Return the rows with which a table begins.  No rows are staged at first."""
        parts = (
            []
            if self._part.exposes_staged_rows(name)
            else [rows for _, rows in self._fact_rows(name)]
        )
        return self._relations.union(self._part.column_layout(name), parts)

    def next_tick_rows(self, name: str) -> SymbolicRows:
        """Return the rows with which a table, or a scratch, begins the next tick."""
        if name not in self._next:
            self._next[name] = self._rows_after_updates(name)
        return self._next[name]

    def _rows_after_updates(self, name: str) -> SymbolicRows:
        part = self._part
        relations = self._relations
        layout = self._part.column_layout(name)
        inserted = [self.rows_derived_by(rule, layout) for rule in part.rules(name, "<+")]
        if part.exposes_staged_rows(name):
            return self._union_rows(name, inserted)
        replacing = [self.rows_derived_by(rule, layout) for rule in part.rules(name, "<+-")]
        deleted = [self._deleted_rows(rule) for rule in part.rules(name, "<-")]
        if not (inserted or replacing or deleted):
            return self.current_rows(name)
        previous_rows = relations.as_rule_rows(self.current_rows(name))
        for leaving, is_key in ((deleted, False), (replacing, True)):
            if leaving:
                columns = tuple(
                    column if column.declared.key or not is_key else replace(column, form="hidden")
                    for column in layout
                )
                keys = [rows.plain_column_case(columns) for rows in leaving]
                gone = relations.theory.define_predicate(
                    relations.fresh_key_variables(columns), keys, remote=False
                )
                previous_rows = replace(
                    previous_rows,
                    test=and_(previous_rows.test, not_(gone(*previous_rows.key(columns)))),
                )
        return self._union_rows(name, [previous_rows, *inserted, *replacing])

    def _deleted_rows(self, rule: ir.Rule) -> RuleRows:
        """Return the rows that `<-` deletes.  All columns must match, including lattice columns."""
        layout = self._part.column_layout(rule.head)
        keys = tuple(
            column if column.form == "plain" else replace(column, form="hidden")
            for column in layout
        )
        if all(column.form == "plain" for column in layout):
            return self.rows_derived_by(rule, layout)
        args = tuple(arg for arg in rule.args if not isinstance(arg, ir.Aggregate))
        if len(args) < len(rule.args):
            return arbitrary_rows(
                self._relations, keys, TranslationGap(rule.head, rule.span, "this aggregate")
            )
        return self.rows_derived_by(rule, keys, ir.Atom(rule.head, args))

    def _union_rows(self, name: str, parts: list[RuleRows]) -> SymbolicRows:
        relations = self._relations
        remote = name in self._part.remote
        relation = relations.union(self._part.column_layout(name), parts, remote)
        # A tick with a key conflict fails, so it is no step.
        if self._here is not None and (unique := relations.one_row_per_key(relation)) != TRUE:
            relations.theory.add_axiom(unique, positive_use(relation.has), remote=remote)
            relations.theory.add_axiom(unique, remote=True)
        return relation
