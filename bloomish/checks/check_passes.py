"""The checks of a program, in order."""

from collections.abc import Callable, Iterable
from dataclasses import replace

from bloomish import ir
from bloomish.checks.monotone_recursion import check_monotone_recursion
from bloomish.checks.range_restriction import order_body
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.size_limits import check_rule_size, check_width
from bloomish.checks.stratification import compute_strata
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.errors import ProgramError, pluralize, with_article
from bloomish.ir.text import expr_text
from bloomish.ir.walk import aggregate_kinds
from bloomish.lattices.values import Values

_TABLE_OPERATORS = frozenset({"<=", "<+", "<-", "<+-"})
_VIEW = frozenset({"<=", "<+"})
OPERATORS: dict[ir.Kind, frozenset[str]] = {
    "table": _TABLE_OPERATORS,
    "scratch": _VIEW,
    "output": _VIEW,
    "invariant": _VIEW,
    "eventually": _VIEW,
    "channel": frozenset({"<~"}),
    "input": frozenset(),
    "const": frozenset(),
    "roster": frozenset(),
    "periodic": frozenset(),
}
_FED_BY = {
    "input": "only clients insert rows",
    "const": "it takes only facts",
    "roster": "it is fixed when the cluster starts",
    "periodic": "only the clock gives it rows",
}


def check(
    program: ir.Program, values: Values | None = None, new: Iterable[ir.Rule] | None = None
) -> None:
    """Raise a ProgramError for the first mistake.

    If `new` is given, the passes for single rules check only these rules.  The other rules were
    already checked, as part of a program that this one contains.
    """
    values = values or Values(program.lattices)
    unchecked = program if new is None else replace(program, rules=tuple(new))
    for passes, part in ((RULE_PASSES, unchecked), (PROGRAM_PASSES, program)):
        schema = Schema(part)
        for each_pass in passes:
            each_pass(schema, values)


def check_sizes(schema: Schema, values: Values) -> None:
    """Check that rules and collections are within the limits."""
    for collection in schema.program.collections:
        check_width(collection)
    for rule in schema.program.rules:
        check_rule_size(rule)


def check_heads(schema: Schema, values: Values) -> None:
    """Check that collections exist, have these columns, and take these operators."""
    for rule in schema.program.rules:
        _check_atom(schema, rule.span, rule.head, len(rule.args))
        for literal in rule.body:
            if isinstance(literal, ir.Atom):
                _check_atom(schema, rule.span, literal.collection, len(literal.args))
        head = schema.collections[rule.head]
        if rule.op not in OPERATORS[head.kind]:
            raise _wrong_operator_error(rule, head)
        if rule.op == "<+-" and not any(column.key for column in head.columns):
            raise ProgramError(
                rule.span,
                f"`<+-` replaces the row with the same key, but `{head.name}` has no key",
                f"declare `{head.columns[0].name}=Key(...)`, or add a key column that names the "
                "value, such as `name=Key(str)`",
                code="KEY04",
            )
        if len({kind.ranks for kind in aggregate_kinds(rule)}) > 1:
            raise ProgramError(
                rule.span,
                "`index` keeps every row, but other aggregates make one row of each group",
                "write two rules",
                code="AGG05",
            )


def _check_atom(schema: Schema, span: ir.Span, name: str, count: int) -> None:
    collection = schema.collections.get(name)
    if collection is None:
        raise ProgramError(
            span,
            f"`{name}` is not a collection of this program",
            "declare it in the class body",
            code="DEC01",
        )
    if len(collection.columns) != count:
        raise ProgramError(
            span,
            f"`{name}` has {pluralize(len(collection.columns), 'column')}, but {count} "
            f"{'is' if count == 1 else 'are'} given",
            f"write `{name}({', '.join(column.name for column in collection.columns)})`",
            code="COL01",
        )


def _wrong_operator_error(rule: ir.Rule, head: ir.Collection) -> ProgramError:
    name = head.name
    if head.kind in _FED_BY:
        return ProgramError(
            rule.span,
            f"rules cannot derive into `{name}`: it is {with_article(head.kind)}, "
            f"and {_FED_BY[head.kind]}",
            "derive into a table, scratch, output or channel",
            code="TIM07",
        )
    if head.kind == "channel":
        return ProgramError(
            rule.span,
            f"`{rule.op}` into the channel `{name}`, which takes only `<~`",
            f"write `<~` in place of `{rule.op}`: a message needs time to arrive",
            code="NET02",
        )
    if rule.op == "<~":
        return ProgramError(
            rule.span,
            f"`<~` into the {head.kind} `{name}`: only a channel can send rows",
            "send through a channel, or write `<=` (now) or `<+` (next tick)",
            code="NET03",
        )
    return ProgramError(
        rule.span,
        f"`{rule.op}` into the {head.kind} `{name}`, but only a table keeps rows that can be "
        + ("deleted" if rule.op == "<-" else "replaced"),
        f"make `{name}` a table, or derive its rows with `<=` or `<+`",
        code="TIM06",
    )


def check_safety(schema: Schema, values: Values) -> None:
    """Check that every variable is bound before it is used."""
    for rule in schema.program.rules:
        order_body(rule)


def check_types(schema: Schema, values: Values) -> None:
    """Check the types of expressions and columns."""
    typing = RuleChecker(schema, values)
    for rule in schema.program.rules:
        typing.check_rule(rule)


def check_facts(schema: Schema, values: Values) -> None:
    """Check that only tables and consts have facts, and that no two have the same key."""
    rows: dict[str, dict[tuple[object, ...], tuple[object, ...]]] = {}
    for given in schema.program.facts:
        head = schema.collections.get(given.collection)
        if head is None:
            raise ProgramError(
                given.span,
                f"`{given.collection}` is not a collection of this program",
                "declare it in the class body",
                code="DEC01",
            )
        if given.at is None and head.kind not in ("table", "const"):
            fix = {
                "channel": "put them into a const, and send them with a rule",
                "input": "make it a table or a const; only clients insert rows into an input",
            }.get(head.kind, f"make `{head.name}` a table or a const, or derive it from one")
            raise ProgramError(
                given.span,
                f"the {head.kind} `{head.name}` cannot have facts: only tables and consts can",
                fix,
                code="FAC07",
            )
        keys = [number for number, column in enumerate(head.columns) if column.key]
        merged = any(isinstance(column.type, ir.Lattice) for column in head.columns)
        if not keys or merged or given.at is not None:
            continue
        known = rows.setdefault(head.name, {})
        for row in given.rows:
            key = tuple(row[number] for number in keys)
            other = known.setdefault(key, row)
            if other != row:
                raise ProgramError(
                    given.span,
                    f"two facts of `{head.name}` have the same key {_row_literal_text(key)}, but "
                    f"differ: {_row_literal_text(other)} and {_row_literal_text(row)}",
                    "keep one of them, or make the column that differs part of the key",
                    code="KEY05",
                )


def _row_literal_text(row: tuple[object, ...]) -> str:
    return expr_text(ir.Const(row))


def check_recursion(schema: Schema, values: Values) -> None:
    """Check that no collection depends on its own absence, and that recursive lattices grow."""
    check_monotone_recursion(schema, RuleChecker(schema, values), compute_strata(schema))


Pass = Callable[[Schema, Values], None]
RULE_PASSES: tuple[Pass, ...] = (check_sizes, check_heads, check_safety, check_types)
"""The passes that look at one rule at a time."""
PROGRAM_PASSES: tuple[Pass, ...] = (check_facts, check_recursion)
"""The passes that look at the whole program."""
