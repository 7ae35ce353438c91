"""`caller()`: who makes the current call of a service.

The IR has no node for `caller()`.  An operation that reads the caller gets a last parameter, which
only a client's connection fills.  A first rule refuses the call if that parameter is "".  So the
prover, the compiler and the model treat the caller as they treat any argument.

Until this rewrite, `caller()` is a variable that an input binds, so that all other checks know its
type.
"""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.checks.service_validation import operations_by_call_collection
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import ANSWER, DUE, ID, REFUSE, part_name
from bloomish.ir.service_structure import CALLER as CALLER
from bloomish.ir.walk import atoms_of, walk_expressions

NO_CALLER = "no caller"
"""The reason for which a call without a caller is refused."""
CALLERS = ir.Collection(CALLER.name, "input", (ir.Column("caller", ir.Plain("str")),))
READS_CALLER = ir.Atom(CALLER.name, (CALLER,))


def tie_caller_rules_to_calls(program: ir.Program, service: ir.Service) -> ir.Program:
    """Return a program in which each rule that depends on the caller reads an operation.

    A scratch that depends on the caller gets a copy of its rules for each operation that reads it.
    """
    if all(collection.name != CALLER.name for collection in program.collections):
        return program
    collections = {
        collection.name: collection
        for collection in program.collections
        if collection.name != CALLER.name
    }
    names = [operation.name for operation in service.operations]
    direct = {
        collection_name: name
        for name in names
        for collection_name in (name, *(part_name(name, suffix) for suffix in (ID, REFUSE, ANSWER)))
    }
    of_calls = operations_by_call_collection(program, service)
    personal = _caller_dependent_collections(program, {*direct, *of_calls})
    readers: dict[str, set[str]] = {name: set(of_calls.get(name, ())) for name in collections}

    def operations(rule: ir.Rule) -> set[str]:
        read = [atom.collection for atom in atoms_of(rule)]
        named = {direct[name] for name in (rule.head, *read) if name in direct}
        return (
            named
            or {
                operation_name
                for read_name in read
                for operation_name in of_calls.get(read_name, ())
            }
            or readers[rule.head]
        )

    for _ in personal:  # each round goes one scratch further down
        for rule in program.rules:
            for name in personal.intersection(atom.collection for atom in atoms_of(rule)):
                readers.setdefault(name, set()).update(operations(rule))

    def tied(rule: ir.Rule) -> Iterator[ir.Rule]:
        read = {atom.collection for atom in atoms_of(rule)}
        if personal.isdisjoint({rule.head, *read}):
            yield rule
            return
        if collections[rule.head].kind == "invariant" or rule.head.endswith(f".{DUE}"):
            what = f"`{rule.head}` describes the state, so it cannot depend on `caller()`"
            fix = "store the caller in a column, or test it in a `refuse` rule"
            raise ProgramError(rule.span, what, fix, code="SRV18")
        body = tuple(literal for literal in rule.body if literal != READS_CALLER)
        owners = sorted(operations(rule))
        if not direct.keys().isdisjoint({rule.head, *read}) or (
            not owners and rule.head not in personal
        ):
            yield replace(rule, body=body)
            return
        for owner in owners:
            call = ir.Atom(owner, tuple(ir.Wild() for _ in collections[owner].columns))
            name = f"{rule.name}_for_{owner}" if owners[1:] else rule.name
            yield replace(rule, name=name, body=(call, *body))

    rules = tuple(copy for rule in program.rules for copy in tied(rule))
    return replace(program, collections=tuple(collections.values()), rules=rules)


def _caller_dependent_collections(program: ir.Program, of_calls: set[str]) -> set[str]:
    """Return the caller's input, and the scratches that depend on it but on no operation."""
    scratches = {
        collection.name for collection in program.collections if collection.kind == "scratch"
    }
    scratches = {name for name in scratches - of_calls if "." not in name}
    found = [CALLER.name]
    for name in found:
        reading = (
            rule
            for rule in program.rules
            if any(atom.collection == name for atom in atoms_of(rule))
        )
        found += sorted({rule.head for rule in reading}.intersection(scratches).difference(found))
    return set(found)


def with_caller_parameters(program: ir.Program) -> ir.Program:
    """Return a checked service in which the caller is a parameter of the calls that read it."""
    assert program.service is not None
    for operation in program.service.operations:
        own = (rule for rule in program.rules if rule.name in operation.rules)
        if reader := next((rule for rule in own if CALLER in walk_expressions(rule)), None):
            if operation.kind in ("timer", "task"):
                what = f"the service calls `{operation.name}` itself, so it has no `caller()`"
                fix = "store the user in the row that becomes due"
                raise ProgramError(reader.span, what, fix, code="SRV18")
            program = _with_parameter(program, operation, reader.span)
    return program


def _with_parameter(program: ir.Program, operation: ir.Operation, span: ir.Span) -> ir.Program:
    assert program.service is not None
    name = operation.name
    (declared,) = (collection for collection in program.collections if collection.name == name)
    column = CALLERS.columns[0]
    while any(other.name == column.name for other in declared.columns):
        column = replace(column, name=f"{column.name}_")

    def widen_rule(rule: ir.Rule) -> ir.Rule:
        last = CALLER if CALLER in walk_expressions(rule) else ir.Wild()
        body = (
            replace(literal, args=(*literal.args, last))
            if isinstance(literal, ir.Atom) and literal.collection == name
            else literal
            for literal in rule.body
        )
        return replace(rule, body=tuple(body))

    nobody = ir.Atom(name, (*(ir.Wild() for _ in declared.columns), ir.Const("")))
    reason = (ir.Const(NO_CALLER),)
    refusal = ir.Rule(
        f"{name}.caller", part_name(name, REFUSE), reason, "<=", (nobody,), "caller", span
    )
    changed = replace(operation, rules=(refusal.name, *operation.rules), has_caller=True)
    operations = tuple(
        changed if other.name == name else other for other in program.service.operations
    )
    return replace(
        program,
        collections=tuple(
            replace(collection, columns=(*collection.columns, column))
            if collection is declared
            else collection
            for collection in program.collections
        ),
        rules=(refusal, *map(widen_rule, program.rules)),
        service=replace(program.service, operations=operations),
    )
