"""Finds the blind drops of a service.

A drop is *blind* if it deletes by key, and reads its table only to fetch the rest of the row.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.checks.range_restriction import binds_all_variables, order_body
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_narrowing import check_rule_narrowing
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import Written
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import walk_expressions


def blind_delete_body(service: Written, rule: ir.Rule) -> tuple[ir.Literal, ...] | None:
    """Return the body of a blind drop without its table; None if the drop is not blind."""
    keys = _as_rule_over_keys(service, rule)
    if keys is not None and is_valid_key_only_head(service.program, keys):
        return keys.body
    return None if rule.args[service.key_size(rule.head) :] else rule.body


def filters_its_keys(service: Written, rule: ir.Rule) -> bool:
    """Return whether a drop is not blind only because its table filters out invalid keys."""
    keys = _as_rule_over_keys(service, rule)
    return (
        keys is not None
        and binds_all_variables(keys)
        and not is_valid_key_only_head(service.program, keys)
    )


def _as_rule_over_keys(service: Written, rule: ir.Rule) -> ir.Rule | None:
    """Rewrite a drop as a rule over keys, if it reads its table only to fetch other columns."""
    size = service.key_size(rule.head)
    key = rule.args[:size]
    rest = rule.args[size:]
    for place, literal in enumerate(rule.body):
        if is_positive(literal) and (literal.collection, literal.args) == (rule.head, rule.args):
            keys = replace(rule, args=key, body=rule.body[:place] + rule.body[place + 1 :])
            others = set(walk_expressions(keys))
            fetched = {arg for arg in rest if isinstance(arg, ir.Var) and arg not in others}
            if len(fetched) == len(rest):
                return keys
    return None


def is_valid_key_only_head(program: ir.Program, rule: ir.Rule) -> bool:
    """Return whether a rule with only the key columns in its head is well formed.

    If it is not well formed, the drop needs its table: to bind a variable, or to filter out values
    that the key cannot have.
    """
    table = next(collection for collection in program.collections if collection.name == rule.head)
    keys = ir.Collection("", "scratch", table.columns[: len(rule.args)])
    rule = replace(rule, head=keys.name, op="<=")
    checker = RuleChecker(replace(program, collections=(*program.collections, keys)))
    try:
        order_body(rule)
        checker.check_rule(rule)
        check_rule_narrowing(checker, rule)
    except ProgramError:
        return False
    return True
