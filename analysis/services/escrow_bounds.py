"""The lower bounds of counters, which escrow keeps without the log."""

from collections.abc import Iterable

from bloomish import ir
from bloomish.ir.service_structure import Written


def lower_bounded_table(rule: ir.Rule) -> str:
    """Return the table if a rule's body is only `table(..., n) & (n < 0)`, for all keys; or ""."""
    match rule.body:
        case (ir.Atom(name, args, False), ir.Condition(ir.Binary("<", ir.Var() as n, ir.Const(0)))):
            named = [arg for arg in args if arg != ir.Wild()]
            is_plain = all(isinstance(arg, ir.Var) for arg in (*named, *rule.args))
            if is_plain and len(set(named)) == len(named) and args[-1] == n:
                return name
    return ""


def lower_bound_invariants(service: Written, counters: Iterable[str]) -> dict[str, frozenset[str]]:
    """Return each invariant that only bounds some of these counters, with its counters."""
    found = {
        name: frozenset(map(lower_bounded_table, service.views.get(name, ())))
        for name in service.invariants
    }
    allowed = frozenset(counters)
    return {name: callers for name, callers in found.items() if callers and callers <= allowed}


def escrow_counters(service: Written) -> frozenset[str]:
    """Return the counters that have `escrow=True`, and a lower bound."""
    asked = (name for name, counter in service.counters.items() if counter.escrow)
    return frozenset[str]().union(*lower_bound_invariants(service, asked).values())
