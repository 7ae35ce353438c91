"""Finds the row that a call asks to change or delete, and writes the rule that `or_refuse` means.

    stock(item).set(n=n + 1).or_refuse() <+ restock(item) & stock(item, n) & (n < 9)
    restock.refuse("no such row in stock") <= restock(item) & notin(stock(item, _))

Only the call decides which row is wanted.  A join with another table must not hide that the row is
missing, so the refusal leaves such joins out.

If a condition on the call alone fails, the call asks for no row.  A call that names several keys is
refused if any is missing.  One that gives other columns than the key is refused if no row has these
values.  A key that comes from a table is an error.
"""

from collections.abc import Set
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.rule_origins import OR_REFUSE
from bloomish.ir.service_structure import CALLER, ID, REFUSE, part_name
from bloomish.ir.variable_binding import binding_patterns, is_positive
from bloomish.ir.walk import atoms_of, variables_of


class WantedRow(NamedTuple):
    """The literals of a body that read only the call, and the row that these select.

    The row has `_` in each column that the call does not determine.
    """

    call: tuple[ir.Literal, ...]
    row: tuple[ir.Expr, ...]
    key: tuple[ir.Expr, ...]


def default_reason(table: str) -> str:
    """Return the reason for which a call is refused if a table lacks its row."""
    return f"no such row in {table}"


def collections_of_call(program: ir.Program, operation: str) -> set[str]:
    """Return an operation, its id, and the scratches that follow from these and from no state."""
    reads: dict[str, set[str]] = {}
    for rule in program.rules:
        if rule.op == "<=":
            reads.setdefault(rule.head, set()).update(atom.collection for atom in atoms_of(rule))
    found = {operation, part_name(operation, ID)}
    while more := {head for head, read in reads.items() if read and read <= found} - found:
        found |= more
    return found


def wanted_row(rule: ir.Rule, table: ir.Collection, of_call: Set[str]) -> WantedRow | None:
    """Return the row that a `set` or a deletion looks for; None if the call does not name one."""
    size = sum(column.key for column in table.columns) or len(table.columns)
    key = rule.args[:size]
    lookups = [
        atom
        for atom in filter(is_positive, rule.body)
        if atom.collection == rule.head and atom.args[:size] == key
    ]
    call, bound = _literals_of_call(rule, of_call)
    open_key = frozenset().union(*map(variables_of, key)) - bound
    if any(open_key & variables_of(literal) for literal in rule.body if literal not in lookups):
        return None

    def is_given(column: ir.Column, arg: ir.HeadArg) -> bool:
        is_value = not isinstance(arg, (ir.Wild, ir.Aggregate))
        return is_value and variables_of(arg) <= bound and not isinstance(column.type, ir.Lattice)

    patterns = [key if rule.sets else rule.args, *(atom.args for atom in lookups)]
    row: list[ir.Expr] = [ir.Wild() for _ in table.columns]
    for pattern in patterns:
        for place, (column, arg) in enumerate(zip(table.columns, pattern, strict=False)):
            if is_given(column, arg) and row[place] == ir.Wild():
                row[place] = arg  # type: ignore[assignment]  # it is no aggregate
    if all(arg == ir.Wild() for arg in row):
        return None
    return WantedRow(call, tuple(row), tuple(row[:size]))


def _literals_of_call(rule: ir.Rule, of_call: Set[str]) -> tuple[tuple[ir.Literal, ...], set[str]]:
    """Return the literals of a body that can run without any state, and what they bind."""
    stateless = [
        literal
        for literal in rule.body
        if not isinstance(literal, ir.Atom) or literal.collection in of_call
    ]
    bound = {CALLER.name}
    while True:
        ready = tuple(
            literal
            for literal in stateless
            if any(binding.needs <= bound for binding in binding_patterns(literal))
        )
        if (known := bound.union(*map(variables_of, ready))) == bound:
            return ready, bound
        bound = known


def requested_refusal(program: ir.Program, rule: ir.Rule, owner: str) -> ir.Rule:
    """Return the `refuse` rule that the `or_refuse` of a rule asks for."""
    assert rule.if_missing is not None
    table = next(declared for declared in program.collections if declared.name == rule.head)
    wanted = wanted_row(rule, table, collections_of_call(program, owner))
    if wanted is None:
        raise ProgramError(
            rule.span,
            f"`or_refuse` cannot tell which row of `{rule.head}` must exist, because its key does "
            f"not follow from the call of `{owner}` alone",
            "write a `refuse` rule with `notin`, which says what must exist",
            code="SRV26",
        )
    reason, status = rule.if_missing
    return ir.Rule(
        f"{rule.name}_required",
        part_name(owner, REFUSE),
        (ir.Const(reason),),
        "<=",
        (*wanted.call, ir.Atom(rule.head, wanted.row, negated=True, span=rule.span)),
        OR_REFUSE,
        rule.span,
        status=status,
    )
