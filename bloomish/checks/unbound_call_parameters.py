"""Warns of a rule of a service that seems to use a parameter, but does not read its call.

    mine = query(user=str).returns(text=str)
    mine.answer(text) <= notes(user, text)

Here `user` is any user, because `mine(user) &` is missing.
"""

from collections.abc import Iterable, Iterator, Mapping, Set

from bloomish import ir
from bloomish.checks.caller_identity import CALLER
from bloomish.checks.service_validation import operations_by_call_collection
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import ANSWER, REFUSE, SECRET, part_name
from bloomish.ir.walk import atoms_of, variables_of


def unread_call_warnings(
    program: ir.Program, service: ir.Service, rules: Iterable[ir.Rule]
) -> Iterator[Diagnostic]:
    """Yield a warning for each of these rules that answers, refuses or writes in that way."""
    declared = {collection.name: collection for collection in program.collections}
    owners = {
        name: owning[0] for name, owning in operations_by_call_collection(program, service).items()
    }
    for operation in service.operations:
        parts = (part_name(operation.name, name) for name in (ANSWER, REFUSE, SECRET))
        owners |= dict.fromkeys(parts, operation.name)
    with_arguments = _with_arguments(program, service)
    answers_of_queries = {
        part_name(operation.name, ANSWER)
        for operation in service.operations
        if operation.kind == "query"
    }
    for rule in rules:
        read = [atom.collection for atom in atoms_of(rule)]
        is_result = rule.op != "<=" or rule.head.endswith((f".{ANSWER}", f".{REFUSE}"))
        owner = next((owners[name] for name in (rule.head, *read) if name in owners), None)
        joined = (atom.collection for atom in atoms_of(rule) if not atom.negated)
        if owner is None or not is_result or not with_arguments.isdisjoint(joined):
            continue
        names = _variables_by_name(rule, declared, owners.keys(), rule.head in answers_of_queries)
        parameters = [column.name for column in declared[owner].columns]
        if lookalikes := [name for name in parameters if name.rstrip("_") in names]:
            given = ", ".join(f"{name}={names[name.rstrip('_')]}" for name in lookalikes)
            yield Diagnostic(
                "unread-call",
                rule.span,
                f"this rule does not read the call of `{owner}`, so `{lookalikes[0]}` is not the "
                "parameter here, and matches any value",
                f"add `& {owner}({given})`, and use the same variable in the column",
            )


def _with_arguments(program: ir.Program, service: ir.Service) -> set[str]:
    """Return the operations, and the scratches whose rows depend on the arguments of a call."""
    names = {operation.name for operation in service.operations}
    scratches = {
        collection.name for collection in program.collections if collection.kind == "scratch"
    }
    reads = [
        (rule.head, {atom.collection for atom in atoms_of(rule)})
        for rule in program.rules
        if rule.head in scratches
    ]
    while more := {head for head, read in reads if read & names} - names:
        names |= more
    return names


def _variables_by_name(
    rule: ir.Rule, declared: Mapping[str, ir.Collection], of_calls: Set[str], with_blanks: bool
) -> dict[str, str]:
    """Map the names of a rule's variables and columns to the variable that each stands for.

    What the call determines, such as its id or its caller, is left out.  So are the other columns
    of a row whose key the call determines.  A column that holds `_` counts only `with_blanks`.
    """
    atoms = atoms_of(rule)
    determined = {CALLER.name}
    for atom in atoms:
        if atom.collection in of_calls and not atom.negated:
            determined |= variables_of(atom)
    names = {}
    for atom in atoms:
        cells = [*zip(declared[atom.collection].columns, atom.args, strict=True)]
        key = [arg for column, arg in cells if column.key]
        if key and all(arg != ir.Wild() and variables_of(arg) <= determined for arg in key):
            determined |= variables_of(atom)
            continue
        for column, arg in cells:
            if isinstance(arg, ir.Var):
                names[column.name.rstrip("_")] = arg.name
            elif with_blanks and arg == ir.Wild() and not atom.negated:
                names.setdefault(column.name.rstrip("_"), column.name)
    names |= {name.rstrip("_"): name for name in variables_of(rule)}
    return {name: variable for name, variable in names.items() if variable not in determined}
