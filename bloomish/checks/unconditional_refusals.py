"""Warns of a refusal or an invariant that has lost its condition, and so holds for every row.

withdraw.refuse("not positive") <= withdraw(_, amount)
overdrawn(account) <= balance(account, amount)
"""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.checks.infinite_recursion import sole_unfiltered_atom
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import REFUSE, part_name


def unconditional_refusal_warnings(
    program: ir.Program, rules: Iterable[ir.Rule]
) -> Iterator[Diagnostic]:
    """Yield a warning for each of these rules of a service that refuses whatever it reads."""
    kinds = {collection.name: collection.kind for collection in program.collections}
    for rule in rules:
        if (atom := sole_unfiltered_atom(rule)) is None:
            continue
        if rule.head == part_name(atom.collection, REFUSE):
            what = f"this rule refuses every call of `{atom.collection}`"
        elif kinds[rule.head] == "invariant" and kinds[atom.collection] == "table":
            what = (
                f"every row of `{atom.collection}` violates `{rule.head}`, so no call can add one"
            )
        else:
            continue
        fix = "add what makes it wrong, such as `& (n < 0)` or `& notin(...)`"
        yield Diagnostic("missing-condition", rule.span, what, fix)
