"""Warns of a rule that looks up the row which its own event stores only at the next tick.

    orders(id, item) <+ placed(id, item)
    ship(id, item) <= placed(id, _) & orders(id, item)

A rule that only tests whether the row exists is right: it finds the events that come again.
"""

from collections.abc import Iterable, Iterator
from itertools import permutations

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive


def early_read_warnings(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each of these rules that reads a row before it is inserted."""
    declared = {collection.name: collection for collection in program.collections}
    for rule in rules:
        for event, stored in permutations(filter(is_positive, rule.body), 2):
            table = declared[stored.collection]
            if event.collection not in ephemeral_collections(program) or rule.head == table.name:
                continue
            if _reads_own_row(program, event, stored, table):
                yield Diagnostic(
                    "same-tick",
                    rule.span,
                    f"`<+` puts the row of `{event.collection}` into `{table.name}` only at the "
                    "next tick, so this rule does not find it",
                    f"take the values from `{event.collection}`, or fill `{table.name}` with `<=`",
                )
                break


def _reads_own_row(
    program: ir.Program, event: ir.Atom, stored: ir.Atom, table: ir.Collection
) -> bool:
    """Return whether an event looks up its own key, for values that it has itself."""
    if any(facts.collection == table.name for facts in program.facts):
        return False
    match [rule for rule in program.rules if rule.head == table.name and rule.op != "<-"]:
        case [ir.Rule(op="<+", args=written, body=(ir.Atom(source, given),))] if (
            source == event.collection and all(arg in given for arg in written)
        ):
            pairs = [
                (column.key, event.args[given.index(arg)], read)
                for column, arg, read in zip(table.columns, written, stored.args, strict=True)
            ]
            keys = [isinstance(own, ir.Var) and own == read for key, own, read in pairs if key]
            values = [(own, read) for key, own, read in pairs if not key]
            is_ignored = all(isinstance(own, ir.Wild) for own, _ in values)
            is_read = any(isinstance(read, ir.Var) for _, read in values)
            return bool(keys) and all(keys) and is_ignored and is_read
    return False
