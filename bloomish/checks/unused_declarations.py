"""Warns of declarations that lack their rules, and of parameters that no rule reads.

A subclass may add the missing rules.  So these warnings hold only for a class that is run or
checked itself.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import ANSWER, DUE, REFUSE, Written, is_timer_or_task, part_name
from bloomish.ir.walk import atoms_of, walk_expressions


def unused_in_service(service: Written) -> Iterator[Diagnostic]:
    """Yield the warnings about the operations, queries, timers, tasks and views of a service."""
    derived = {rule.head for rule in service.program.rules}
    for operation in service.operations.values():
        declared = service.collections[operation.name]
        rules = [
            rule for rule in service.operation_rules(operation.name) if rule.origin != "caller"
        ]
        if lack := _describe_missing_rules(service, operation, rules, derived):
            yield Diagnostic("no-rules", declared.span, *lack)
        elif operation.kind == "timer":
            yield from _always_due_timer_warnings(service, operation.name)
        elif operation.kind in ("operation", "query"):  # a timer's columns tell due rows apart
            partition = service.service.partition
            parameters = declared.columns[: len(declared.columns) - operation.has_caller]
            for name in _unread_columns(declared, parameters, rules):
                if partition is None or name != partition.by:
                    yield _unread_column_warning(declared, name, "parameter")
    read = {atom.collection for rule in service.program.rules for atom in atoms_of(rule)}
    for name, declared in service.collections.items():
        is_needed = declared.kind == "invariant" or declared.kind == "scratch" and name in read
        if is_needed and name not in derived and "." not in name:
            yield Diagnostic(
                "no-rules",
                declared.span,
                f"no rule derives the {declared.kind} `{name}`, so it never has a row",
                f"write a rule for it: `{_with_columns(declared)} <= ...`",
            )


def _describe_missing_rules(
    service: Written, operation: ir.Operation, rules: Sequence[ir.Rule], derived: set[str]
) -> tuple[str, str] | None:
    """Return which rules an operation lacks and how to write them, or None."""
    name = operation.name
    subject = f"the {operation.kind} `{name}`"
    call = _with_columns(service.collections[name], operation.has_caller)
    answer = service.collections.get(part_name(name, ANSWER))
    if is_timer_or_task(operation) and part_name(name, DUE) not in derived:
        due = _with_columns(service.collections[part_name(name, DUE)])
        return f"no rule makes {subject} due, so it never runs", f"write `{due} <= ...`"
    if operation.kind == "task":
        return None
    if answer is not None and answer.name not in derived:
        return (
            f"no rule derives `{answer.name}`, so {subject} never returns a row",
            f"write `{_with_columns(answer)} <= {call} & ...`",
        )
    if not rules:
        return (
            f"no rule reads {subject}, so a call does nothing",
            f"say what it does in a rule, and not in a method: `rows(...) <+ {call}`",
        )
    if operation.kind != "query" and all(rule.head == part_name(name, REFUSE) for rule in rules):
        return (
            f"the rules of {subject} only refuse, so a call changes nothing",
            f"say what it does: `rows(...) <+ {call}`; if it only tests, declare it as a `query`",
        )
    return None


def _always_due_timer_warnings(service: Written, timer: str) -> Iterator[Diagnostic]:
    """Yield a warning if a timer writes no table on which its due rows depend.

    A task may do so, because the service does not run the same row of a task again.
    """
    due = part_name(timer, DUE)
    read = service.base_tables(due)
    writes = filter(None, map(service.table_write_of_rule, service.operation_rules(timer)))
    if read.isdisjoint(table for table, _ in writes):
        fix = f"record the work in a table, and add `& notin(...)` of that table to `{due}`"
        if read:
            tables = " or ".join(f"`{table}`" for table in sorted(read))
            fix = f"let the timer delete or change the row of {tables}; or {fix}"
        yield Diagnostic(
            "stays-due",
            service.collections[timer].span,
            f"the timer `{timer}` changes nothing that `{due}` reads, so a row stays due after "
            "its call, and the timer is called for it again and again",
            fix,
        )


def unused_input_warnings(program: ir.Program, own: Iterable[str]) -> Iterator[Diagnostic]:
    """Yield the warnings about the inputs of a program.

    Several roles may share the declarations of a base class.  So only an input that the class
    itself declares must be read: `own` names these.  A feed may have more columns than the program
    needs.  So an unread column gets a warning only if a rule seems to want it.
    """
    promised = {assumption.collection for assumption in program.assumptions}
    own_names = set(own)
    for declared in program.collections:
        name = declared.name
        if declared.kind != "input" or name in promised or not program.rules:
            continue
        rules = [
            rule
            for rule in program.rules
            if any(atom.collection == name for atom in atoms_of(rule))
        ]
        if not rules and name in own_names:
            yield Diagnostic(
                "no-rules",
                declared.span,
                f"no rule reads the input `{name}`, so its rows have no effect",
                f"say what it does in a rule: `rows(...) <= {_with_columns(declared)}`",
            )
        for column in _unread_columns(declared, declared.columns, rules):
            if any(_seems_to_want(program, rule, name, column) for rule in rules):
                yield _unread_column_warning(declared, column, "column")


def _seems_to_want(program: ir.Program, rule: ir.Rule, input_name: str, column: str) -> bool:
    """Return whether a rule names a column of an input, or reads a table that has such a column."""
    if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return False  # an aggregate counts rows that differ only in that column
    declared = {collection.name: collection for collection in program.collections}
    for atom in atoms_of(rule):
        collection = declared[atom.collection]
        cells = dict(zip((own.name for own in collection.columns), atom.args, strict=True))
        if atom.collection == input_name and isinstance(cells[column], ir.Var):
            return True
        if collection.kind == "table" and isinstance(cells.get(column), (ir.Var, ir.Wild)):
            return True
    return False


def _unread_columns(
    declared: ir.Collection, columns: Sequence[ir.Column], rules: Iterable[ir.Rule]
) -> list[str]:
    """Return the columns that hold only `_`, or variables that occur nowhere else in their rule."""
    read = set()
    for rule in rules:
        uses = Counter(node.name for node in walk_expressions(rule) if isinstance(node, ir.Var))
        for atom in atoms_of(rule):
            if atom.collection == declared.name:
                for column, arg in zip(columns, atom.args, strict=False):
                    is_single = isinstance(arg, ir.Var) and uses[arg.name] == 1
                    if not is_single and not isinstance(arg, ir.Wild):
                        read.add(column.name)
    return [column.name for column in columns if column.name not in read]


def _unread_column_warning(declared: ir.Collection, column: str, noun: str) -> Diagnostic:
    return Diagnostic(
        "unread-parameter",
        declared.span,
        f"no rule uses the {noun} `{column}` of `{declared.name}`",
        f"read it with `{declared.name}({column}=x)`, and use `x` in the same rule; or remove it",
    )


def _with_columns(declared: ir.Collection, has_caller: bool = False) -> str:
    columns = declared.columns[: len(declared.columns) - has_caller]
    return f"{declared.name}({', '.join(column.name for column in columns)})"
