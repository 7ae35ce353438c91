"""Finds the operations whose calls may take long.  A replica tries those before it logs them.

No replica may give up a command of the log by itself.  So a call must fail before it gets there.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.services.compiler.views import Views
from bloomish.analysis.services.keys import free_joins
from bloomish.ir.service import DUE, Written, part
from bloomish.ir.walk import atoms_of, mentions


def is_tried_first(service: Written, views: Views, name: str) -> bool:
    """Return whether an operation has a function, a recursion, or a join that no key bounds."""
    operation, rules = service.operations[name], service.rules_of(name)
    if operation.kind == "query" or (operation.kind == "timer" and not service.service.seconds):
        return False
    read = [one.collection for rule in rules for one in atoms_of(rule)]
    read += [part(name, DUE)] * (operation.kind == "timer")
    written = {found[0] for found in map(service.write_of, rules) if found}
    invariants = (one for one in service.invariants if service.tables_below(one) & written)

    def may_take_long(rule: ir.Rule, most: int) -> bool:
        is_recursive = bool(views.cycle(rule.head))
        return is_recursive or mentions(rule, ir.Call) or free_joins(service, rule) > most

    # An invariant begins at the written rows, which bounds one of its joins.
    return any(may_take_long(rule, 1) for rule in (*rules, *_rules_below(service, read))) or any(
        may_take_long(rule, 2) for rule in _rules_below(service, invariants)
    )


def _rules_below(service: Written, views: Iterable[str]) -> Iterator[ir.Rule]:
    """Yield the rules of some views, and of the views that these read."""
    names = list(dict.fromkeys(views))
    for name in names:
        for rule in service.views.get(name, ()):
            yield rule
            read = dict.fromkeys(one.collection for one in atoms_of(rule))
            names += [one for one in read if one not in names]
