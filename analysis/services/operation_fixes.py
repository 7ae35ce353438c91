"""The changes that would make an ordered operation free.  The prover tries each of them."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.coordination_freedom_prover import Prover
from bloomish.analysis.services.escrow_bounds import escrow_counters, lower_bound_invariants
from bloomish.analysis.services.operation_classes import classify_operation
from bloomish.analysis.services.report_data import OperationExplanation
from bloomish.analysis.services.stale_reads import (
    stale_reads,
    stale_writes,
    unbounded_permissions,
    writes_table,
)
from bloomish.checks.service_validation import missing_row_refusal
from bloomish.ir.column_updates import updated_row_key
from bloomish.ir.service_structure import Written
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import walk_expressions

SECONDS = 10.0
"""The bound that a fix proposes for a stale table."""
COST = "if a replica dies, nobody can spend its share until it is back or removed"
FORGOTTEN = "a refusal is not remembered: a repeated idempotency key may then succeed"
"""The drawbacks of escrow, as the text of a fix states them."""


class OperationFixes:
    """Finds the fixes of a service.  `early` names the operations of the class free or escrow."""

    def __init__(self, prover: Prover, early: frozenset[str]) -> None:
        self.prover = prover
        self.written = prover.written
        self.early = early

    def cheapest_fix(self, operation: ir.Operation) -> Iterator[str]:
        """Yield the cheapest fix of an ordered operation."""
        name = operation.name
        if stale_writes(self.written, name):
            return
        for changes, prover in self._service_variants(name):
            if (marks := self._late_marks(prover, operation)) is not None:
                if prover.never_succeeds(name):  # it stays ordered even without an obstacle
                    continue
                steps = ["remove `ordered=True`"] * operation.ordered
                steps += dict.fromkeys(fix for _, _, fix in prover.stamps.faults(name))
                steps += (*changes, *_late_text(name, marks))
                has_clauses = any(";" in step for step in steps[:-1])
                cost = self._side_effect_text(prover.with_late(marks)) if changes or marks else ""
                cost += self._delayed_permission_warning(name) * (name in marks)
                if steps:
                    yield (". Also " if has_clauses else ", and ").join(steps) + cost
                return

    def _delayed_permission_warning(self, name: str) -> str:
        """Return the sentences that warn of `late=True` if an operation changes permissions."""
        granting = unbounded_permissions(self.written)
        tables = ", ".join(
            granter for granter in granting if writes_table(self.written, name, granter)
        )
        return (
            f". `late=True` also delays a revocation, because {tables} grants access. If you "
            f"declare {tables} stale, this operation stays ordered"
        ) * bool(tables)

    def _side_effect_text(self, changed: Prover) -> str:
        """Return the end of a sentence that names the operations which a fix would make ordered."""
        prover = Prover(changed.written) if changed.without else changed
        lost = (
            early_name
            for early_name in sorted(self.early)
            if classify_operation(prover, early_name).word == "ordered"
        )
        names = ", ".join(lost)
        return f", and {names} would be ordered" if names else ""

    def _service_variants(self, name: str) -> Iterator[tuple[list[str], Prover]]:
        """Yield the service as it is, and then changed, with the mildest changes first."""
        program = self.written.program
        setting = with_column_updates(self.written, name)
        # Skip the unchanged service if the operation reads a time stamp.  Setting single columns
        # avoids that read.
        if setting is None or not any(self.prover.stamps.faults(name)):
            yield [], self.prover
        if setting is not None:
            program, change = setting
            yield [change], Prover(Written(program), self.prover.without)
        if (stale := self._with_stale(program, name)) is not None:
            changes = [stale[1]] if setting is None else [setting[1], stale[1]]
            yield changes, Prover(Written(stale[0]), self.prover.without)

    def _with_stale(self, program: ir.Program, name: str) -> tuple[ir.Program, str] | None:
        """Return the service with some tables declared stale, and the text of this fix; or None.

        The tables are those that the operation reads only to decide whether to refuse a call.
        """
        footprints = self.prover.footprints
        service = self.written.service
        tables = {*footprints.of(name).reads} - {*footprints.of(name).changes, *dict(service.stale)}

        def declared(names: Iterable[str]) -> ir.Program:
            stale = (*service.stale, *((table, SECONDS) for table in sorted(names)))
            return replace(program, service=replace(program.service or service, stale=stale))

        tables.intersection_update(stale_reads(Written(declared(tables)), name))
        writers = [
            call for call in self.prover.calls if tables & footprints.of(call).changes.keys()
        ]
        others = (writer for writer in writers if any(self.prover.obstacles(name, among=[writer])))
        tables &= {table for other in others for table in footprints.of(other).changes}
        if not tables:
            return None
        change = (
            f"declare {', '.join(sorted(tables))} with `.stale(seconds={SECONDS:g})`; a call may "
            "then succeed for that long after a change that would refuse it"
        )
        return declared(tables), change

    def _late_marks(self, prover: Prover, operation: ir.Operation) -> dict[str, bool] | None:
        """Return the `late` marks that would make an operation free, or None if no marks do.

        The result maps each operation whose mark must change to its new mark.
        """
        name = operation.name
        first = next(prover.obstacles(name), None)
        if first is None:
            return {}
        # "independent" is checked last.  So if it is the first obstacle, the other conditions hold.
        if first.question.condition == "independent":
            others = [obstacle.question.other for obstacle in prover.obstacles(name)]
            return None if name in others else dict.fromkeys(others, False)
        return None if operation.late or any(prover.obstacles(name, late=True)) else {name: True}

    def escrow_fixes(self, operation: ir.Operation) -> Iterator[str]:
        """Yield the fix `escrow=True`, if that would let an ordered operation be answered early."""
        written = self.written
        name = operation.name
        dropped = {rule.head for rule in written.program.rules if rule.op == "<-"}
        bounded = frozenset[str]().union(
            *lower_bound_invariants(written, written.counters.keys() - dropped).values()
        )
        more = self.prover.lowered_counters(name, bounded - escrow_counters(written))
        if not more or self.prover.never_succeeds(name):
            return
        if self.prover.with_escrow(more).is_free(name):
            yield "remove `ordered=True`, and " * operation.ordered + (
                f"declare {', '.join(more)} with `escrow=True`; each replica then spends a share "
                f"of its own, but {COST}, and {FORGOTTEN}"
            )

    def ordered_operation_advice(self, explanation: OperationExplanation) -> str:
        """Return what to do about an ordered operation that has no fix."""
        if tables := ", ".join(stale_writes(self.written, explanation.operation.name)):
            return f"keep it ordered; the log must see each change of {tables} to bound its age"
        involved = (explanation.operation.name, explanation.other or explanation.operation.name)
        for name in filter(self.prover.never_succeeds, involved):
            return f"correct the rules of {name} so that a call can succeed, or remove it"
        advice = "keep it ordered; `late=True`, a stale table and escrow do not free it"
        if explanation.witness:
            impossible = ". If these rows cannot occur, state that as an invariant"
            return advice + impossible * bool(explanation.witness.state)
        if not explanation.operation.ordered:
            for part, prover in self._provers_without_one_cause(explanation):
                if prover.is_free(explanation.operation.name):
                    return f"{advice}. It would be free without {part}"
        return advice

    def _provers_without_one_cause(
        self, explanation: OperationExplanation
    ) -> Iterator[tuple[str, Prover]]:
        """Yield each invariant and rule of a conflict, with a prover for the service without it."""
        written = self.written
        without = self.prover.without
        name = explanation.operation.name
        for invariant in explanation.invariants:
            yield f"the invariant {invariant}", Prover(written, without | {invariant})
        own = written.operation_rules(name)
        for gone in explanation.rules:
            if gone.name not in explanation.operation.rules:
                continue
            retained = [rule for rule in own if rule.span != gone.span]
            # Without writes, making the operation free gains nothing.
            if any(map(written.table_write_of_rule, retained)):
                program = _with_rules(written, name, retained)
                yield f"the rule in line {gone.span.line}", Prover(Written(program), without)

    def escrow_notes(self, name: str) -> Iterator[str]:
        """Yield why `escrow=True` has no effect on a counter that an operation lowers."""
        asked = {counter.name for counter in self.written.counters.values() if counter.escrow}
        for lowered in self.prover.lowered_counters(name, asked - escrow_counters(self.written)):
            columns = "_, " * self.written.key_size(lowered)
            yield (
                f"`escrow=True` has no effect on {lowered}: it needs an invariant that only says "
                f"`{lowered}({columns}n) & (n < 0)`"
            )


def _late_text(name: str, marks: dict[str, bool]) -> list[str]:
    if name in marks:
        return ["declare it with `late=True`; it may then take effect after its answer"]
    return [f"remove `late=True` from {', '.join(marks)}"] if marks else []


def _with_rules(service: Written, name: str, rules: list[ir.Rule]) -> ir.Program:
    """Return a service in which an operation has other rules."""
    old = service.operations[name]
    new = {rule.name: rule for rule in rules}
    retained = {
        rule.name: rule
        for rule in service.program.rules
        if rule.name in new or rule.name not in old.rules
    }
    operations = service.operations | {name: replace(old, rules=tuple(new))}
    return replace(
        service.program,
        rules=tuple((retained | new).values()),
        service=replace(service.service, operations=tuple(operations.values())),
    )


def with_column_updates(service: Written, name: str) -> tuple[ir.Program, str] | None:
    """Rewrite an operation to `set` single columns instead of replacing whole rows.

    Return the new service and the text of this fix, or None.
    """
    rules = {
        rule.name: other
        for rule in service.operation_rules(name)
        if (other := _as_column_update(service, rule))
    }
    if not rules:
        return None
    refusals = [missing_row_refusal(rule, name) for rule in rules.values()]
    own = [rules.get(rule.name, rule) for rule in service.operation_rules(name)]
    program = _with_rules(service, name, [*own, *refusals])
    heads = (f"`{_head_text(rule)}` in line {rule.span.line}" for rule in rules.values())
    return program, f"write {' and '.join(heads)}, which refuses a missing row"


def _head_text(rule: ir.Rule) -> str:
    key = updated_row_key(rule)
    values = zip(rule.sets, rule.args[len(key) :], strict=True)
    cells = (f"{name}={expr_text(value)}" for name, value in values if name)
    return f"{rule.head}({', '.join(map(expr_text, key))}).set({', '.join(cells)})"


def _as_column_update(service: Written, rule: ir.Rule) -> ir.Rule | None:
    """Return a `<+-` as a `set`, if it reads the old row only to copy some of its columns."""
    if rule.op != "<+-" or rule.sets or service.has_lattice_columns(rule.head):
        return None
    size = service.key_size(rule.head)
    uses = Counter(walk_expressions(rule))
    for atom in filter(is_positive, rule.body):
        if atom.collection == rule.head and atom.args[:size] == rule.args[:size]:
            columns = service.collections[rule.head].columns
            cells = [*zip(atom.args, rule.args, columns, strict=True)][size:]
            sets = tuple(column.name if old == ir.Wild() else "" for old, _, column in cells)
            bound_cells = [(old, new) for old, new, _ in cells if old != ir.Wild()]
            only_copies = all(
                isinstance(a, ir.Var) and a == b and uses[a] == 2 for a, b in bound_cells
            )
            if bound_cells and only_copies and any(sets):
                return replace(rule, sets=sets)
    return None
