"""Why a collection takes rows back, or depends on when or in which order rows arrive.

The inference says how each rule uses what it reads. From there, this module goes back to the
clauses of SQL that the collections stand for.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.inference_rules.rule_context import ProvedProperties, RuleContext
from bloomish.analysis.mode_read_tracking import ReadTrackingModes
from bloomish.analysis.monotonicity_inference import apply_inference_rules, infer_modes
from bloomish.analysis.monotonicity_modes import CONST, GROW, Mode
from bloomish.analysis.sql.combined_program import JudgedStatement, SqlProject
from bloomish.analysis.sql.write_statements import WriteAnalysis
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence
from bloomish.ir.walk import variables_of
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.scalar_evaluation import sql_value

_ORDER = "the order in which rows arrive"
TAKES_BACK = {
    "negation": "A row disappears when a matching row arrives elsewhere.",
    "outer join": "A row without a partner disappears when its partner arrives.",
    "aggregate": "An aggregate's value changes as rows arrive.",
    "subquery": "The value of a subquery changes as rows arrive.",
    "threshold": "A condition on an aggregate can turn false again.",
    "window": "A window function's value changes as rows arrive.",
    "top-n": "A row disappears when a better one arrives.",
    "merge": "A greater value replaces the row of its key.",
    "changing table": "A table is declared `changing`, so it can lose rows.",
}
"""Clauses that retract rows, but end with the same rows in any order of arrival."""
DEPENDS = {
    "late": (
        "when it runs: late rows are lost",
        "A statement only looks at new rows, so rows that arrive late are lost.",
    ),
    "partial": (
        "when it runs: stored rows are deleted",
        "A run replaces whole groups of rows, but its query leaves out some of their rows.",
    ),
    "latch": ("when it runs", "A table keeps rows that its query takes back later."),
    "moment": ("when it runs", "A statement only sees the rows that are there when it runs."),
    "clock": ("when it runs", "A value depends on when the query runs."),
    "repeat": ("how often it runs", "Rows that are read twice count twice."),
    "overwrite": (_ORDER, "Of several rows with one key, the last to arrive stays."),
    "key race": (_ORDER, "Of several rows with one key, the first to arrive stays."),
    "tie": ("chance", "Rows that are equal in an order are picked by chance."),
    "chance": ("chance", "A value is random."),
}
"""Maps each kind of clause whose result depends on more than the rows to two texts: what it depends
on, and why.  The worst kinds come first."""
FIXES = {
    "outer join": "use JOIN, if you do not need the rows without a partner",
    "threshold": "use a condition that stays true, such as COUNT(*) >= n",
    "latch": "make it a view, which follows its query, or replace all rows in each run",
}
"""The advice for each kind of clause, unless the clause has advice of its own."""
_REPLACING = {
    "replace": {"late": "read older rows again, too: rows with the same key are replaced"},
    "refresh": {"late": "select all rows that the statement replaces, and not only the new ones"},
}
"""Like `FIXES`, for statements in which a test for missing rows would not help."""


class ClauseBlame:
    """The clauses to blame for each item of a project."""

    def __init__(self, project: SqlProject) -> None:
        self.project = project
        builder = self.builder = project.builder
        parts = (tuple(builder.collections), tuple(builder.rules))
        self.system = AnalysisGraph(ir.Program("Views", *parts, functions=(sql_value._decl,)))
        proved = self._proved_double_negations()
        self.inference = infer_modes(self.system, prove=proved.get, doubted=proved)
        self._ids = {node.collection.name: id for id, node in self.system.nodes.items()}
        self._cases: dict[int, RuleContext] = {}
        self._fillers: dict[str, list[JudgedStatement]] = {}
        """Maps the collection of a table to the statements that fill it."""
        for item in project.items:
            if item.target and item.collection:
                self._fillers.setdefault(item.target, []).append(item)
        self.found: dict[int, tuple[BlamedClause, ...]] = {}
        """Maps the `id()` of an item to the clauses to blame for it, the worst first."""
        before = None
        while self.found != before:  # a table may depend on itself
            before = dict(self.found)
            for item in project.items:
                self.found[id(item)] = self._blamed_clauses(item)

    def _proved_double_negations(self) -> dict[str, ProvedProperties]:
        """Return the views with a double negation that are proved to keep their rows."""
        system = self.system
        denying = system.downstream_collections(
            rule_node.head for rule_node in system.units if rule_node.negatives
        )
        fixed = (id for id in system.nodes if id not in system.asynchronous_collections)
        of_constants = system.downstream_collections(fixed)
        asked = dict.fromkeys(
            rule_node.head
            for rule_node in system.units
            if any(
                body_atom.node in denying and body_atom.node in of_constants
                for body_atom in rule_node.negatives
            )
        )
        evidence = VerdictEvidence(system, system.sizes) if asked else None
        found = {id: evidence.proved_mode(id) for id in asked if evidence}
        return {id: proof for id, proof in found.items() if proof and proof.mode is GROW}

    def collection_mode(self, collection: str) -> Mode:
        """Return the mode of a collection."""
        return self.inference.modes[self._ids[collection]] if collection else CONST

    def undeclared_source_tables(self, collection: str) -> tuple[str, ...]:
        """Return the undeclared tables from which a collection gets its rows."""
        found = set[str]()
        pending = [collection] if collection else []
        while pending:
            name = pending.pop()
            if name not in found:
                found.add(name)
                pending += self._collections_read_for(name)
                pending += [filler.collection for filler in self._fillers.get(name, ())]
        made = self.project.collections
        return tuple(name for name in self.project.assumed if made.get(name) in found)

    def _blamed_clauses(self, item: JudgedStatement) -> tuple[BlamedClause, ...]:
        """Return the clauses to blame for an item, given what is known of the others."""
        found = (
            self._why_collection_changes(item.collection, item.target) if item.collection else []
        )
        if item.write is not None:
            found = self._write_reasons(item, item.write, found)
        order = [*DEPENDS, *TAKES_BACK]
        worst: dict[tuple[ir.Span, str], BlamedClause] = {}
        for clause in sorted(found, key=lambda clause: order.index(clause.kind)):
            worst.setdefault((clause.span, clause.kind if clause.span == item.span else ""), clause)
        return tuple(worst.values())

    def _write_reasons(
        self, item: JudgedStatement, write: WriteAnalysis, found: list[BlamedClause]
    ) -> list[BlamedClause]:
        """Return the reasons of a statement that stores the rows of its query."""
        kinds = {clause.kind for clause in found}
        taken = kinds & TAKES_BACK.keys() - {"merge"}
        if write.how == "replace":
            if not kinds & {"late", "clock"}:  # the next run replaces each row that has a key
                lost = self._why_collection_changes(write.keys, item.target) if write.keys else []
                taken = {clause.kind for clause in lost} & TAKES_BACK.keys() - write.keeps_keys
            else:  # only rows that arrive late change the aggregates
                taken -= {"aggregate"}
        if write.how == "once" and self.collection_mode(item.collection) is not CONST:
            what = "CREATE TABLE ... AS keeps the rows that exist when it runs"
            fix = "make it a view, which follows its query"
            found.append(BlamedClause("moment", what, item.span, fix))
        elif taken and write.how != "refresh":
            if write.how != "replace" or "repeat" not in [clause.kind for clause in write.clauses]:
                what = f"{item.name} keeps rows that the query would not give any more"
                found.append(BlamedClause("latch", what, item.span))
        found += write.clauses
        if write.otherwise is not None and not any(clause.kind in DEPENDS for clause in found):
            found.append(write.otherwise)
        fixes = {**_REPLACING.get(write.how, {}), **write.fixes}
        for place, clause in enumerate(found):
            own = clause.span.file == item.span.file and clause.span.text in item.span.text
            if own and clause.kind in fixes and clause not in write.clauses:
                found[place] = replace(clause, fix=fixes[clause.kind])
        return found

    # ------------------------------------------------------------------- rules

    def _why_collection_changes(self, collection: str, target: str) -> list[BlamedClause]:
        """Return why a collection changes; `target` is the table that the statement fills.

        If a clause only counts or negates the rows of an inner clause, the inner clause matters
        only if it depends on time, order or chance.
        """
        found: list[BlamedClause] = []
        seen: set[tuple[str, bool]] = set()
        pending = [(collection, True)]
        while pending:
            name, is_unfiltered = pending.pop(0)
            if (name, is_unfiltered) in seen or (name, True) in seen:
                continue
            seen.add((name, is_unfiltered))
            for rule_node in self.system.producers[self._ids[name]]:
                found += self.builder.notes.get(rule_node.rule.name, ())
                for body_atom in rule_node.uses:
                    own = self.builder.clauses.get(body_atom.atom.collection)
                    moves = self._retracts_on_change(rule_node, body_atom)
                    if own is not None and moves:
                        own = self._clause_to_blame(own, rule_node, body_atom, target)
                        found += [own] if own and (is_unfiltered or own.kind in DEPENDS) else []
                    further = is_unfiltered and moves and own is None and not body_atom.atom.negated
                    pending.append((body_atom.atom.collection, further))
            if name != target:
                for item in self._fillers.get(name, ()):
                    known = self.found.get(id(item), ())
                    found += [clause for clause in known if is_unfiltered or clause.kind in DEPENDS]
        return found

    def _retracts_on_change(self, rule_node: RuleNode, body_atom: BodyAtom) -> bool:
        """Return whether a rule takes rows back when the collection that it reads changes."""
        if rule_node.id not in self._cases:
            modes = ReadTrackingModes(self.inference.modes)
            self._cases[rule_node.id] = apply_inference_rules(
                self.inference.known, rule_node, modes, False
            )
        case = self._cases[rule_node.id]
        if body_atom.atom.negated:
            excused = (
                case.is_excused(("negation", body_atom.index))
                or rule_node.head in self.inference.known.proved
            )
            return not excused and self.inference.modes[body_atom.node] is not CONST
        return case.effective[body_atom.index] not in (CONST, GROW)

    def _clause_to_blame(
        self, clause: BlamedClause, rule_node: RuleNode, body_atom: BodyAtom, target: str
    ) -> BlamedClause | None:
        """Return the clause to blame: `clause`, or a condition that tests the value of `clause`.

        Return None if the real cause is a table that loses the tested rows.
        """
        result = variables_of(body_atom.atom.args[-1])
        tests = [
            condition for condition in rule_node.conditions if variables_of(condition) & result
        ]
        shows = any(variables_of(arg) & result for arg in rule_node.rule.args)
        if clause.kind not in ("aggregate", "subquery") or not tests or shows:
            return clause
        span = tests[0].span
        if target and target in self._collections_read_for(body_atom.atom.collection):
            what = f"only rows with {span.text} are added, so rows that arrive late are lost"
            return BlamedClause("late", what, span, self._anti_join_advice(rule_node, target))
        below = (
            self.builder.clauses.get(source)
            for source in self._collections_read_for(body_atom.atom.collection)
        )
        if any(
            lower_clause is not None and lower_clause.kind == "changing table"
            for lower_clause in below
        ):
            return None
        return BlamedClause("threshold", f"{span.text} can turn false again", span)

    def _anti_join_advice(self, rule_node: RuleNode, target: str) -> str:
        """Return the advice to select the missing rows, instead of only the new ones."""
        key = ["id"]
        for body_atom in rule_node.positives:
            columns = self.system.nodes[body_atom.node].columns
            for places in self.builder.keys.get(body_atom.atom.collection, ())[:1]:
                key = [columns[place].name for place in places] or key
        names = ", ".join(key)
        tested = f"({names})" if len(key) > 1 else names
        test = f"{tested} NOT IN (SELECT {names} FROM {target})"
        return f"add the rows that are missing: WHERE {test}"

    def _collections_read_for(self, collection: str) -> set[str]:
        """Return the collections that the rules for `collection` read."""
        units = self.system.producers[self._ids[collection]]
        return {body_atom.atom.collection for rule_node in units for body_atom in rule_node.uses}
