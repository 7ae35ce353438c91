"""From the name of a rule in a plan to its place in the source, for metrics and printed plans.

A statement of a service becomes several rules with the same place.  The engine times one in 127
quick runs of a rule, and each run once the rule has been slow.  That time covers joins, conditions
and the user's functions, but not storing the derived rows.
"""

import os

from bloomish import ir
from bloomish.runtime.evaluate.plan.join_splitting import PART_OF
from bloomish.runtime.evaluate.plan.maintained_totals import TOTALS_OF


def source_rule_names(name: str) -> list[str]:
    """Return the rules of the program that a rule of its plan comes from.  A copy has several."""
    return name.removeprefix(PART_OF).removeprefix(TOTALS_OF).split(", ")


def source_location(span: ir.Span) -> str:
    """Return a place such as `shop.py:24`, which is the same on each machine; or ""."""
    return f"{os.path.basename(span.file)}:{span.line}" if span.line else ""
