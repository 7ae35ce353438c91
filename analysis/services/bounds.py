"""The lower bounds of counters, which escrow keeps without the log."""

from __future__ import annotations

from collections.abc import Iterable

from bloomish import ir
from bloomish.ir.service import Written


def bounded(rule: ir.Rule) -> str:
    """Return the table if a rule's body is only `table(..., n) & (n < 0)`, for all keys; or ""."""
    match rule.body:
        case (ir.Atom(name, args, False), ir.Condition(ir.Binary("<", ir.Var() as n, ir.Const(0)))):
            named = [one for one in args if one != ir.Wild()]
            is_plain = all(isinstance(one, ir.Var) for one in (*named, *rule.args))
            if is_plain and len(set(named)) == len(named) and args[-1] == n:
                return name
    return ""


def bounds_of(service: Written, counters: Iterable[str]) -> dict[str, frozenset[str]]:
    """Return each invariant that only bounds some of these counters, with its counters."""
    found = {
        name: frozenset(map(bounded, service.views.get(name, ()))) for name in service.invariants
    }
    allowed = frozenset(counters)
    return {name: some for name, some in found.items() if some and some <= allowed}


def asked_for(service: Written) -> frozenset[str]:
    """Return the counters that have `escrow=True`, and a lower bound."""
    asked = (name for name, one in service.counters.items() if one.escrow)
    return frozenset[str]().union(*bounds_of(service, asked).values())
