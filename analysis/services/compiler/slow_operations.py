"""Finds the operations whose calls may take long.  A replica tries those before it logs them.

Once a call is in the log, no replica may give up on it alone.  So a call that takes too long must
fail before it gets there.

A call may be slow if its operation has a function, a recursion, or two joins that are not lookups
by a key.
"""

from bloomish import ir
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.key_determinism import count_unkeyed_joins
from bloomish.ir.service_structure import DUE, Written, part_name
from bloomish.ir.walk import atoms_of, mentions


def may_take_long(service: Written, views: ViewProperties, name: str) -> bool:
    """Return whether a call has a function, a recursion, or a join that no key bounds."""
    operation = service.operations[name]
    rules = service.operation_rules(name)
    if operation.kind == "timer" and not service.service.seconds:
        return False  # the service has no time limit
    read = [atom.collection for rule in rules for atom in atoms_of(rule)]
    read += [part_name(name, DUE)] * (operation.kind == "timer")
    written = {found[0] for found in map(service.table_write_of_rule, rules) if found}
    invariants = (
        invariant for invariant in service.invariants if service.base_tables(invariant) & written
    )

    def is_unbounded(rule: ir.Rule, most: int) -> bool:
        is_recursive = bool(views.recursive_component(rule.head))
        return is_recursive or mentions(rule, ir.Call) or count_unkeyed_joins(service, rule) > most

    # The check of an invariant starts from the written rows, so it may have one more free join.
    return any(
        is_unbounded(rule, 1) for rule in (*rules, *service.transitive_view_rules(read))
    ) or any(is_unbounded(rule, 2) for rule in service.transitive_view_rules(invariants))
