"""Finds what the calls of an old client would mean to a new version of a service.

If an upgrade renames, widens or adds a parameter, or replaces one by `caller()`, the id of a call
changes.  The client then first asks its replica for the call's ids in earlier versions, for as long
as `remember` keeps these.
"""

from collections.abc import Iterator
from itertools import product

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.operation_signatures import Parameters
from bloomish.ir.service_structure import ANSWER, DUE, Written, part_name, source_services
from bloomish.ir.text import type_text, value_text
from bloomish.ir.type_compatibility import (
    Columns,
    converts_ints_differently,
    former_names,
    is_widening,
    reinterpretation_errors,
    reordered_name_errors,
)


def answer_columns(service: Written, name: str) -> Columns:
    """Return the columns of the answer of an operation or a query."""
    answer = service.collections.get(part_name(name, ANSWER))
    return answer.columns if answer else ()


def call_incompatibilities(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield how the arguments or the answer of an old client would change their meaning."""
    if (services := source_services(old, new)) is None:
        return
    before, after = services
    yield from _renamed_tasks(before, after)
    for name, operation in after.operations.items():
        if name not in before.operations or operation.kind == "timer":
            continue
        earlier = Parameters.of(before, name)
        present = Parameters.of(after, name)
        if operation.kind == "task":
            yield from _task_incompatibilities(name, earlier.columns[:-1], present.columns[:-1])
            continue
        passed = [
            column
            for column in earlier.columns
            if column.name != present.parameter_replaced_by_caller(earlier)
        ]
        yield from _compare_by_position(passed, present.columns, "parameter", name)
        if len(passed) < len(earlier.columns):
            yield from _shifted_argument_errors(name, earlier.columns, present.columns)
        for column, other in zip(passed, present.columns, strict=False):
            if column.default and other.default and column.default != other.default:
                yield Message(
                    f"the parameter `{other.name}` of {name} has another default",
                    f"keep {value_text(column.default[0])}, or take the default away",
                )
        answers = answer_columns(before, name), answer_columns(after, name)
        yield from _compare_by_position(*answers, "answer column", name)
        yield from _answer_incompatibilities(operation, *answers)


def state_incompatibilities(old: ir.Program, new: ir.Program, has_keys: bool) -> Iterator[str]:
    """Yield how an upgrade would change the meaning of due rows, or of remembered answers."""
    if (services := source_services(old, new)) is None:
        return
    yield from _renamed_tasks(*services)
    for name in services[1].operations:
        if name not in services[0].operations:
            continue
        operation = services[1].operations[name]
        if operation.kind == "task":
            yield from _task_incompatibilities(
                name, *(Parameters.of(service, name).columns[:-1] for service in services)
            )
        elif operation.kind == "operation" and has_keys:
            before, after = (answer_columns(service, name) for service in services)
            names = [column.name for column in before], former_names(before, after)
            yield from reordered_name_errors(*names, "answer column", name)
            for column, other in zip(before, after, strict=False):
                yield from reinterpretation_errors(column.type, other.type)
            yield from _answer_incompatibilities(operation, before, after)


def _shifted_argument_errors(name: str, old: Columns, new: Columns) -> Iterator[str]:
    """Yield a refusal if an old client's user argument would be taken for the next parameter.

    That can happen when a new version replaces the user parameter by `caller()`.
    """
    old_names = former_names(old, new)
    user = next(place for place, column in enumerate(old) if column.name not in old_names)
    for count in range(user + 1, min(len(old), len(new)) + 1):
        pairs = zip(old[:count], new, strict=False)
        may_end = all(column.default for column in (*old[count:], *new[count:]))
        if may_end and all(
            is_widening(a.type, b.type) or is_widening(b.type, a.type) for a, b in pairs
        ):
            yield Message(
                f"an old client would pass `{old[user].name}` as the `{new[user].name}` of {name}",
                f"keep `{old[user].name}`, or declare {name} under another name",
            )
            return


def _compare_by_position(old: Columns, new: Columns, kind: str, owner: str) -> Iterator[str]:
    """Compare old and new columns by position, and yield each change of a name or a meaning."""
    names = former_names(old, new)
    if problems := [*reordered_name_errors([column.name for column in old], names, kind, owner)]:
        yield from problems
        return
    for column, other, name in zip(old, new, names, strict=False):
        if name == column.name:
            yield from reinterpretation_errors(column.type, other.type)
        else:
            yield Message(
                f"the {kind} `{other.name}` of {owner} is in the place of `{column.name}`",
                f"if it means the same, write `{other.name}=Renamed("
                f"{type_text(other.type)}, "
                f'"{column.name}")`. If not, keep `{column.name}`; a new {kind} '
                "comes last",
            )


def _answer_incompatibilities(operation: ir.Operation, old: Columns, new: Columns) -> Iterator[str]:
    """Yield the changes to an answer that would break old clients, or remembered answers."""
    name = operation.name
    is_remembered = operation.kind == "operation"
    fix = f"  help: keep it, and add a new column last; or declare {name} under another name"
    for column, other in zip(old, new, strict=False):
        if not (
            is_widening(column.type, other.type)
            or (is_widening(other.type, column.type) and not is_remembered)
        ):
            yield (
                f"the answer column `{other.name}` of {name} was {type_text(column.type)}, and is "
                f"{type_text(other.type)}\n{fix}"
            )
    if is_remembered:
        for column in old[len(new) :]:
            yield (
                f"the answer column `{column.name}` of {name} is gone, and repeated calls get "
                f"it\n{fix}"
            )


def _renamed_tasks(before: Written, after: Written) -> Iterator[str]:
    """Yield the tasks that seem renamed: they are gone, and a new task has their `due` rule."""

    def own_tasks(service: Written, other: Written) -> list[tuple[str, object]]:
        return [
            (name, rule.body)
            for name, operation in service.operations.items()
            if operation.kind == "task" and name not in other.operations
            for rule in service.program.rules
            if rule.head == part_name(name, DUE)
        ]

    for (old, was), (new, body) in product(own_tasks(before, after), own_tasks(after, before)):
        if was == body:
            yield Message(
                f"the task {old} is now {new}, so work that is due would get another `key`",
                f"keep the name {old}; or keep it for the rows that are due, and let "
                f"{new} take only new rows",
            )


def _task_incompatibilities(name: str, old: Columns, new: Columns) -> Iterator[str]:
    yield from reordered_name_errors(
        [column.name for column in old], former_names(old, new), "parameter", name
    )
    pairs = list(zip(old, new, strict=False))
    for column, other in pairs:
        yield from reinterpretation_errors(column.type, other.type)
    if len(old) != len(new) or any(
        converts_ints_differently(a.type, b.type)
        or not (is_widening(a.type, b.type) or is_widening(b.type, a.type))
        for a, b in pairs
    ):
        yield Message(
            f"the task {name} has other columns, so work that is due would get another `key`",
            f"keep {name} for the rows that are due, and declare a task for new rows",
        )
