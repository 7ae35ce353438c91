"""The exact form of the rules with which a snapshot of a log replaces a table.

    part(("items", k, v)) <= copying(_) & items(k, v)
    items(k, v) <- installed(_, _) & items(k, v)
    items(field(row, 1), field(row, 2)) <+ (
        installed(_, parts) & each(row, parts) & (field(row, 0) == "items")
    )

Afterwards the table has the rows that it had at the replica which made the snapshot.  The deletion
may be missing if the commands that the snapshot replaces cannot have removed a row.
"""

from collections.abc import Sequence

from bloomish import ir
from bloomish.analysis.proofs.log_determined_collections import shards_of
from bloomish.analysis.proofs.normal_form import Place
from bloomish.analysis.proofs.pattern_rewrites import are_distinct_variables
from bloomish.analysis.proofs.protocol_promises import COPYING, INSTALLED, SAVED, embedded_name
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import atoms_of

Tests = frozenset[ir.Expr]
"""The conditions of a rule, in which each variable is replaced by the index of its column."""


def is_restored_by_snapshot(table: Place, log: Place) -> bool:
    """Return whether the snapshots of a shipped log carry a table whole, and replace it."""
    guard = log.promise
    rules = table.role.written.rules
    assert guard is not None
    installed = embedded_name(guard, INSTALLED)
    copying = embedded_name(guard, COPYING)
    own = [rule for rule in rules if rule.head == table.name]
    restoring = [
        rule for rule in own if any(atom.collection == installed for atom in atoms_of(rule))
    ]
    adding = [rule for rule in restoring if rule.op != "<-"]
    if len(adding) != 1 or (label := _loaded_label(adding[0], installed)) is None:
        return False
    parts = [rule for rule in rules if rule.head == embedded_name(guard, SAVED)]
    saving = [rule for rule in parts if _saved_label(rule) in (label, None)]
    if len(saving) != 1 or not (found := _match_table_scan(saving[0], copying, table)):
        return False
    row, tests = found
    if not _round_trips_columns(saving[0], adding[0], row) or not _selects_own_shard(tests, log):
        return False
    deleting = [rule for rule in restoring if rule.op == "<-"]
    if not deleting:
        removing = {rule.op for rule in own if rule is not adding[0]} & {"<-", "<+-"}
        return removing <= {adding[0].op}
    gone = [(rule, _match_table_scan(rule, installed, table)) for rule in deleting]
    return all(found == (rule.args, tests) for rule, found in gone)


def _loaded_label(rule: ir.Rule, installed: str) -> str | None:
    """Return the label of the snapshot parts that a rule loads, if it loads all of them."""
    match sorted(rule.body, key=lambda literal: type(literal).__name__):
        case [
            ir.Atom(name, (ir.Wild(), ir.Var() as parts), False, None),
            ir.Condition(ir.Binary("==", ir.Field(named, 0), ir.Const(str(label)))),
            ir.Each((ir.Var() as row,), source),
        ] if (name, source, named) == (installed, parts, row) and row != parts:
            fields = all(isinstance(arg, ir.Field) and arg.of == row for arg in rule.args)
            return label if fields and rule.op != "<=" else None
    return None


def _saved_label(rule: ir.Rule) -> object:
    """Return the label with which a rule's snapshot parts begin, or None if it is not known."""
    match rule.args:
        case (ir.TupleExpr((ir.Const(label), *_)),):
            return label
    return None


def _match_table_scan(
    rule: ir.Rule, signal: str, table: Place
) -> tuple[Sequence[ir.Expr], Tests] | None:
    """Return the variables and conditions of a rule that reads a table when `signal` has a row.

    Return None if the rule has any other form.
    """
    atoms = sorted(atoms_of(rule), key=lambda atom: atom.collection != signal)
    if [atom.collection for atom in atoms] != [signal, table.name]:
        return None
    when, rows = atoms
    tests = [literal.test for literal in rule.body if isinstance(literal, ir.Condition)]
    is_plain = len(tests) + 2 == len(rule.body) and not any(
        atom.negated or atom.at for atom in atoms
    )
    if not is_plain or not are_distinct_variables(rows.args) or {*when.args} != {ir.Wild()}:
        return None
    columns: dict[ir.Expr, ir.Expr] = {arg: ir.Var(str(i)) for i, arg in enumerate(rows.args)}
    return rows.args, frozenset(
        expression_rewriting.transform_expr(test, columns.get) for test in tests
    )


def _round_trips_columns(saving: ir.Rule, adding: ir.Rule, row: Sequence[ir.Expr]) -> bool:
    """Return whether each column is loaded from the field into which it was saved."""
    match saving.args:
        case (ir.TupleExpr(items),) if saving.op == "<=" and _saved_label(saving) is not None:
            places = (arg.place for arg in adding.args if isinstance(arg, ir.Field))
            return [items[place : place + 1] for place in places] == [(expr,) for expr in row]
    return False


def _selects_own_shard(tests: Tests, log: Place) -> bool:
    """Return whether `tests` exclude no rows, or only the rows of the log's other shards."""
    match [*tests]:
        case [ir.Binary("==", ir.Call("shard_of"), ir.Const(shard))]:
            return shards_of(log) == {shard}
    return not tests
