"""The notes on refusals that a service may lack: of a stranger, and of a missing row.

Both omissions may be meant, and so may a text such as `"None"`.  So they are notes, which change no
exit status.

`open-call` is silent about a call that a guard on `caller()` leaves out by name.  A call whose
guards only refuse certain roles gets the note, because they admit a user without any role.
`missing-row` is silent about timers and tasks, and where the key comes from a table.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import replace
from typing import cast

from bloomish import ir
from bloomish.checks.missing_rows import collections_of_call, wanted_row
from bloomish.ir.column_updates import body_without_lookup
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.expression_rewriting import transform_literal
from bloomish.ir.rule_origins import EVERY_CALL, OR_REFUSE
from bloomish.ir.service_structure import ANSWER, CALLER, REFUSE, Written, part_name
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions


def omission_notes(service: Written) -> tuple[tuple[str, Diagnostic], ...]:
    """Return the notes that no comment answers, each with the name of its operation."""
    found = dict.fromkeys(
        (
            *_open_call_notes(service),
            *_missing_row_notes(service),
            *_quoted_word_notes(service),
            *_any_user_notes(service),
        )
    )
    return tuple((name, note) for name, note in found if not is_ignored(note.code, note.span))


def _open_call_notes(service: Written) -> Iterator[tuple[str, Diagnostic]]:
    guards = {
        name: [
            rule
            for rule in service.operation_rules(name)
            if rule.head == part_name(name, REFUSE) and rule.origin != "set"
            if any(map(_reads_caller, _with_own_scratches(service, name, rule)))
        ]
        for name, operation in service.operations.items()
        if operation.kind in ("operation", "query")
    }
    stated = [rule for rules in guards.values() for rule in rules if rule.origin != OR_REFUSE]
    if not stated:
        return
    named = {name for rule in stated for name in rule.exempt}
    permissions = {
        table
        for name, rules in guards.items()
        for guard in rules
        for rule in _with_own_scratches(service, name, guard)
        for atom in atoms_of(rule)
        if CALLER.name in variables_of(atom)
        for table in service.base_tables(atom.collection)
    }
    for name in guards:
        for table, other in _weakly_guarded_grants(service, name, guards)[:1]:
            yield (
                name,
                Diagnostic(
                    "open-call",
                    service.collections[name].span,
                    f"`{name}` changes the permissions of others in `{table}`, but has only the "
                    "guard of every call",
                    f"add `{name}.refuse(...)`, as `{other}` has",
                ),
            )
    for name, rules in guards.items():
        if name in named and not rules:
            continue
        if not all(_refuses_one_role(rule, name) for rule in rules):
            continue
        if _keeps_to_the_caller(service, name, permissions):
            continue
        what = f"anybody may call `{name}`, although `caller()` guards other calls"
        fix = "guard all calls with `every_call(but=...).refuse(...)`, and name the open ones"
        if rules:
            what = f"`{name}` refuses certain roles, so a user without a role may call it"
            fix = "refuse all but the allowed roles, with `notin`"
        yield name, Diagnostic("open-call", service.collections[name].span, what, fix)


def _refuses_one_role(guard: ir.Rule, operation: str) -> bool:
    """Return whether a guard only finds its caller beside a text: `staff(caller(), "guest")`."""
    match [one for one in guard.body if not (is_positive(one) and one.collection == operation)]:
        case [ir.Atom(args=args, negated=False)] if CALLER in args:
            return any(isinstance(arg, ir.Const) and isinstance(arg.value, str) for arg in args)
    return False


def _weakly_guarded_grants(
    service: Written, operation: str, guards: Mapping[str, Sequence[ir.Rule]]
) -> list[tuple[str, str]]:
    """Return the tables of roles that a call writes, although it has only general guards.

    Each comes with another call for which these guards are too weak, because it also looks its
    caller up in that table.
    """
    general = {rule.span for rule in guards[operation]}
    if not general or any(rule.origin != EVERY_CALL for rule in guards[operation]):
        return []
    written = {
        write[0]
        for rule in service.operation_rules(operation)
        if (write := service.table_write_of_rule(rule)) and not rule.origin
        if CALLER not in rule.args and not _keeps_to_the_caller(service, operation, frozenset())
    }
    return [
        (atom.collection, other)
        for other, rules in guards.items()
        if general <= {rule.span for rule in rules}
        for rule in rules
        for atom in atoms_of(rule)
        if not rule.origin and atom.collection in written and CALLER in atom.args
    ]


def _any_user_notes(service: Written) -> Iterator[tuple[str, Diagnostic]]:
    owners = {
        (rule.head, place)
        for rule in service.program.rules
        for place, arg in enumerate(rule.args)
        if arg == CALLER and rule.head in service.tables
    }
    for name in service.operations:
        for rule in (rule for rule in service.operation_rules(name) if not rule.origin):
            uses = Counter(walk_expressions(rule))
            for atom in filter(is_positive, rule.body):
                for place, arg in enumerate(atom.args):
                    is_lone = isinstance(arg, ir.Var) and arg != CALLER and uses[arg] == 1
                    if is_lone and (atom.collection, place) in owners:
                        what = (
                            f"`{expr_text(arg)}` occurs only once in this rule, so `{name}` reads "
                            f"the `{atom.collection}` of all users"
                        )
                        fix = "write `caller()` for the user who calls, or `_` for any user"
                        yield name, Diagnostic("any-user", rule.span, what, fix)


def _quoted_word_notes(service: Written) -> Iterator[tuple[str, Diagnostic]]:
    words = {"None": "None", "now()": "now()", "caller()": "caller()"}
    if any(operation.has_caller for operation in service.operations.values()):
        words["caller"] = "caller()"
    for name in service.operations:
        for rule in (rule for rule in service.operation_rules(name) if not rule.origin):
            for part in walk_expressions(rule):
                if isinstance(part, ir.Const) and (word := words.get(cast(str, part.value))):
                    what = f'`"{part.value}"` in a rule of `{name}` is a text, and not `{word}`'
                    yield name, Diagnostic("quoted-word", rule.span, what, f"write `{word}`")


def _reads_caller(rule: ir.Rule) -> bool:
    return CALLER.name in variables_of(rule)


def _with_own_scratches(service: Written, operation: str, rule: ir.Rule) -> list[ir.Rule]:
    """Return a rule, and the rules of the call's scratches that it depends on."""
    own = [other for other in service.operation_rules(operation) if other.op == "<="]
    found = [rule]
    for reader in found:  # the list grows while it is read
        read = {atom.collection for atom in atoms_of(reader)}
        found += [other for other in own if other.head in read and other not in found]
    return found


def _keeps_to_the_caller(service: Written, operation: str, permissions: Set[str]) -> bool:
    """Return whether a call shows or changes only rows that it selects by its caller.

    A new row in a table of `permissions` does not count: callers could give themselves a role.
    """

    def selects_by_caller(rule: ir.Rule) -> bool:
        return any(
            CALLER.name in variables_of(literal)
            for part in _with_own_scratches(service, operation, rule)
            for literal in part.body
            if not (isinstance(literal, ir.Atom) and literal.collection == operation)
        )

    def is_personal(rule: ir.Rule) -> bool:
        if (write := service.table_write_of_rule(rule)) is None:
            shows_state = any(
                service.base_tables(atom.collection)
                for part in _with_own_scratches(service, operation, rule)
                for atom in atoms_of(part)
            )
            return not shows_state or selects_by_caller(rule)
        table, kind = write
        if CALLER in rule.args[: service.key_size(table)]:
            return kind == "drop" or table not in permissions
        return selects_by_caller(rule)

    return service.operations[operation].has_caller and all(
        is_personal(rule)
        for rule in service.operation_rules(operation)
        if rule.origin != "cascade"
        if service.table_write_of_rule(rule) or rule.head == part_name(operation, ANSWER)
    )


def _missing_row_notes(service: Written) -> Iterator[tuple[str, Diagnostic]]:
    for name, operation in service.operations.items():
        for rule in service.operation_rules(name) if operation.kind == "operation" else ():
            if rule.origin or not (rule.op == "<-" or _looks_up_its_row(service, name, rule)):
                continue
            if (finder := _unguarded_finder(service, name, rule)) is None:
                continue
            verb = "changes" if rule.sets else "deletes"
            what = f"`{name}` succeeds even if `{rule.head}` lacks the row that it {verb}"
            fix = "to refuse such a call, write `.or_refuse()` after the head of this rule"
            if finder is not rule:
                fix = f"to refuse such a call, write `{name}.refuse(...)` with `notin`"
            yield name, Diagnostic("missing-row", rule.span, what, fix)


def _unguarded_finder(service: Written, operation: str, rule: ir.Rule) -> ir.Rule | None:
    """Return the rule in which the call names the row of a write, unless it handles its absence."""
    of_call = collections_of_call(service.program, operation)
    for finder in (rule, *_with_body_of_scratch(service, operation, rule)):
        wanted = wanted_row(finder, service.collections[rule.head], of_call)
        if wanted is not None and ir.Wild() not in wanted.key:
            key = _by_parameter(finder, wanted.key, of_call)
            is_handled = any(
                _handles_absence(service, operation, other, rule.head, key, of_call)
                for other in service.operation_rules(operation)
                if other is not rule and other.origin != "cascade"
            )
            return None if is_handled else finder
    return None


def _with_body_of_scratch(service: Written, operation: str, rule: ir.Rule) -> Iterator[ir.Rule]:
    """Yield a write with the body of each rule that gives it its key through a scratch."""
    key = rule.args[: service.key_size(rule.head)]
    rest = tuple(ir.Wild() for _ in rule.args[len(key) :])
    for atom in filter(is_positive, rule.body):
        for source in service.operation_rules(operation):
            if source.head == atom.collection and source.op == "<=" and {*key} <= {*atom.args}:
                args = (source.args[atom.args.index(arg)] for arg in key)
                yield replace(rule, args=(*args, *rest), body=source.body)


def _looks_up_its_row(service: Written, operation: str, rule: ir.Rule) -> bool:
    """Return whether a `set` reads its own row, directly or through a view or a scratch."""
    if not rule.sets:
        return False
    key = rule.args[: service.key_size(rule.head)]
    return any(
        atom.args[: len(key)] == key
        if atom.collection == rule.head
        else {*key} <= {*atom.args} and _depends_on(service, operation, atom.collection, rule.head)
        for atom in filter(is_positive, body_without_lookup(rule))
    )


def _depends_on(service: Written, operation: str, scratch: str, table: str) -> bool:
    rules = (rule for rule in service.operation_rules(operation) if rule.head == scratch)
    read = (
        atom.collection
        for rule in rules
        if rule.op == "<="
        for part in _with_own_scratches(service, operation, rule)
        for atom in atoms_of(part)
    )
    return any(table in service.base_tables(name) for name in (scratch, *read))


def _handles_absence(
    service: Written,
    operation: str,
    rule: ir.Rule,
    table: str,
    key: tuple[ir.Expr, ...],
    of_call: Set[str],
) -> bool:
    """Return whether a rule shows that its author has thought of a missing row.

    It tests for the row's absence, tells the caller of the row, or inserts the row anew.
    """
    if rule.head == table and rule.op != "<-" and not rule.sets:
        if _by_parameter(rule, rule.args[: len(key)], of_call) == key:
            return True
    if rule.origin == "set":
        (stated,) = (
            other
            for other in service.operation_rules(operation)
            if f"{other.name}_missing" == rule.name
        )
        if _looks_up_its_row(service, operation, stated):
            return False  # then this refusal never matches
    is_answer = rule.head == part_name(operation, ANSWER)
    for atom in atoms_of(rule):
        if not (atom.negated or is_answer):
            continue
        args = _by_parameter(rule, atom.args, of_call)
        if atom.collection == table:
            if args[: len(key)] == key:
                return True
        elif _depends_on(service, operation, atom.collection, table):
            if atom.collection not in service.views or {*key} <= {*args}:
                return True
    return False


def _by_parameter(
    rule: ir.Rule, args: Sequence[ir.HeadArg], of_call: Set[str]
) -> tuple[ir.Expr, ...]:
    """Return some arguments in terms of the call, so that those of two rules can be compared."""
    meanings: dict[ir.Expr, ir.Expr] = {}

    def rewritten(exprs: Sequence[ir.HeadArg]) -> tuple[ir.Expr, ...]:
        values = tuple(ir.Wild() if isinstance(expr, ir.Aggregate) else expr for expr in exprs)
        atom = transform_literal(ir.Atom("", values), meanings.get)
        assert isinstance(atom, ir.Atom)
        return atom.args

    for atom in filter(is_positive, rule.body):
        for place, arg in enumerate(atom.args if atom.collection in of_call else ()):
            if isinstance(arg, ir.Var):
                meanings.setdefault(arg, ir.Var(f"{atom.collection}[{place}]"))
    for literal in rule.body:
        if isinstance(literal, ir.Each):
            (source,) = rewritten([literal.source])
            for place, item in enumerate(literal.items):
                if isinstance(item, ir.Var):
                    meanings.setdefault(item, ir.TupleExpr((source, ir.Const(place))))
    return rewritten(args)
