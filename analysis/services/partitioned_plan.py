"""The plan of a partitioned service.  It follows from the keys of each call, and needs no proof.

A commit locks its keys in ascending order of groups, and then one group *decides* it, by running
it.

If the call may read any number of rows under one key, the group of that key decides.  Otherwise
group 0 decides if the call locks the shared tables, and the last group decides any other call.
After five seconds, a commit's lock ends in its deciding group, and a query's lock in its first
group.  A call that needs a key with any other lock of that age leaves the queues, and frees its
other keys.

A cross-group commit carries its time along, but moves a group's time at most five seconds ahead of
that group's own clocks.
"""

from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.services.plan_lock_file import Decision
from bloomish.analysis.services.report_data import Explained, OperationExplanation
from bloomish.checks.call_footprints import ARGUMENTS, CALL, CallValue, table_accesses
from bloomish.checks.partition_locality import UNSPLIT
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.service_structure import Written
from bloomish.ir.text import expr_text


def classify_operations(service: Written) -> dict[str, Decision]:
    """Return the class of each operation, timer and task."""
    keys = Partitioning(service)
    calls = (operation for operation in service.operations.values() if operation.kind != "query")
    return {
        operation.name: _classify_operation(service, keys, operation.name) for operation in calls
    }


def explain_operations(service: Written) -> Explained:
    """Return the class of each operation and query, with what makes it slow."""
    keys = Partitioning(service)
    found = []
    for name, operation in service.operations.items():
        word, reason = _classify_operation(service, keys, name)
        notes = tuple(_partition_warnings(service, keys, name))
        span = service.collections[name].span
        if operation.kind == "query":
            found.append(OperationExplanation(operation, "query", reason, span, notes=notes))
        else:
            found.append(OperationExplanation(operation, word, reason, span, notes=notes))
    return Explained(service.program, tuple(found))


def _classify_operation(service: Written, keys: Partitioning, name: str) -> Decision:
    reach = keys.reach[name]
    texts = [_key_text(service, name, key) for key in reach.keys]
    if reach.has_several_keys:
        return Decision(
            "commit", f"locks its keys if they are in several groups: {', '.join(texts)}"
        )
    if reach.keys in ((), (UNSPLIT,)):
        return Decision("ordered", "passes the log of group 0")
    copies = f", and reads its copy of {', '.join(reach.copies)}" if reach.copies else ""
    return Decision("ordered", f"passes the log of the group of {texts[0]}{copies}")


def _partition_warnings(service: Written, keys: Partitioning, name: str) -> Iterator[str]:
    reach = keys.reach[name]
    if UNSPLIT in reach.keys:
        tables = {access.table for access in table_accesses(service, name)}.difference(keys.split)
        yield (
            f"the tables that are not split by `{keys.by}` share one key in group 0, which each "
            f"call takes for {', '.join(sorted(tables))}; such calls run one after the other"
        )
    carried = (
        rows for rows in reach.rows if not rows.bounded and rows.key != reach.coordinator_key
    )
    for table, key in dict.fromkeys(
        (rows.table, rows.key) for rows in carried if reach.has_several_keys
    ):
        yield (
            f"a commit may carry all rows of {table} under {_key_text(service, name, key)} to "
            "another group, and fails if that is more than 1 MiB"
        )


def _key_text(service: Written, name: str, key: CallValue) -> str:
    """Return a key in the words of the declaration, such as `each(lines)[1]`."""
    parameters = service.collections[name].columns
    sources = {range_.items[0]: range_.source for range_ in key.ranging}

    def text(value: ir.Expr) -> str:
        match value:
            case ir.Field(container, place, _) if container == ARGUMENTS:
                return parameters[place].name
            case ir.Field(container, place, _):
                return f"{text(container)}[{place}]"
            case ir.TupleExpr(items):
                return f"({', '.join(map(text, items))})"
        if value in sources:
            return f"each({text(sources[value])})"
        return f"{name}.id" if value == CALL else expr_text(value)

    return "the tables that are not split" if key == UNSPLIT else f"`{text(key.value)}`"
