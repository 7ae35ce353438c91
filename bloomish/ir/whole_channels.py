"""Reads from a coordinated program on which channels the rows of one tick travel as one row."""

from bloomish import ir
from bloomish.ir.rule_origins import INFERRED_WHOLE_MESSAGES, WHOLE_MESSAGES
from bloomish.ir.walk import walk_expressions


def whole_channels(program: ir.Program, only_inferred: bool = False) -> frozenset[str]:
    """Return the labels of the channels whose rows a program packs or unpacks."""
    origins = {INFERRED_WHOLE_MESSAGES} | (set() if only_inferred else {WHOLE_MESSAGES})
    rules = (rule for rule in program.rules if rule.origin in origins)
    return frozenset(
        part.value
        for rule in rules
        for part in walk_expressions(rule)
        if isinstance(part, ir.Const) and isinstance(part.value, str)
    )
