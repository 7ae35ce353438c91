"""Warns of tasks whose keys would change if the cluster were restored from a backup.

The key of a task comes from its `due` row.  A timer or a task that runs again after a restore gets
a new id and a new time.  If that id or time is in the `due` row, the task's provider sees a second
key for the same work.
"""

from collections.abc import Iterator

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import DUE, ID, Written, is_timer_or_task, part_name
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import conjuncts, mentions, variables_of, walk_expressions

Causes = dict[tuple[str, int], tuple[str, str]]
"""Maps `(collection, column)` to the unstable value that the column may hold, and to the timer or
task that makes this value."""


def unstable_key_warnings(service: Written, operation: ir.Operation) -> Iterator[Diagnostic]:
    """Yield a warning for each task column that gets the id or the time of a timer or task."""
    if not operation.function:
        return
    causes = _unstable_columns(service)
    due = part_name(operation.name, DUE)
    for place, column in enumerate(service.collections[due].columns):
        if (due, place) in causes:
            what, maker = causes[due, place]
            own = ", ".join(
                due_column.name for due_column in service.collections[part_name(maker, DUE)].columns
            )
            yield Diagnostic(
                "unstable-task-key",
                service.collections[operation.name].span,
                f"`{column.name}` is made of {what} of {maker}, which is another one if {maker} "
                "runs again after a restore. The same work then gets a second key",
                f"make it of the columns of {maker}" + f" ({own})" * bool(own),
            )


def _unstable_columns(service: Written) -> Causes:
    scheduled = [
        name for name, operation in service.operations.items() if is_timer_or_task(operation)
    ]
    owners = {rule.name: name for name in scheduled for rule in service.operation_rules(name)}
    causes: Causes = {(part_name(name, ID), 0): ("the id", name) for name in scheduled}
    size = -1
    while size < len(causes):
        size = len(causes)
        for rule in service.program.rules:
            if rule.op == "<-":
                continue
            head, _ = service.table_write_of_rule(rule) or (rule.head, "")
            owner = owners.get(rule.name, "")
            known = _task_id_or_time_variables(rule, owner, causes)
            for place, arg in enumerate(rule.args):
                if cause := _instability_cause(arg, owner, known):
                    causes.setdefault((head, place), cause)
        for name in scheduled:  # a call has the columns of its `due` row
            for (collection, place), cause in [*causes.items()]:
                if collection == part_name(name, DUE):
                    causes.setdefault((name, place), cause)
    return causes


def _task_id_or_time_variables(
    rule: ir.Rule, owner: str, causes: Causes
) -> dict[str, tuple[str, str]]:
    """Return the variables of a rule that may hold the id or the time of a timer or task."""
    known = {
        name: causes[atom.collection, place]
        for atom in filter(is_positive, rule.body)
        for place, arg in enumerate(atom.args)
        if (atom.collection, place) in causes
        for name in variables_of(arg)
    }
    bound = {
        arg.name
        for atom in filter(is_positive, rule.body)
        for arg in atom.args
        if isinstance(arg, ir.Var)
    }
    steps: list[tuple[str, ir.Expr]] = []
    for literal in rule.body:
        if isinstance(literal, ir.Condition):
            steps += (
                pair for test in conjuncts(literal.test) for pair in possible_assignments(test)
            )
        elif isinstance(literal, ir.Each):
            steps += (
                (name, literal.source) for item in literal.items for name in variables_of(item)
            )
    for _ in steps:  # each round follows one more assignment
        for name, value in steps:
            if name not in bound and (cause := _instability_cause(value, owner, known)):
                known.setdefault(name, cause)
    return known


def _instability_cause(
    value: ir.HeadArg, owner: str, known: dict[str, tuple[str, str]]
) -> tuple[str, str] | None:
    if isinstance(value, ir.Aggregate) and value.kind.counts:
        return None
    if owner and mentions(value, ir.Now):
        return "`now()`", owner
    names = (expr.name for expr in walk_expressions(value) if isinstance(expr, ir.Var))
    return next((known[name] for name in names if name in known), None)
