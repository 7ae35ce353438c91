"""Lists all needs of a plan's original rules, each with the mechanism that meets it."""

from bloomish import ir
from bloomish.analysis.audit import (
    atomicity,
    deduplication,
    final_outputs,
    header_and_body,
    ledger_checks,
    replica_ordering,
    whole_commands,
)
from bloomish.analysis.audit.mechanisms import Mechanisms, PlanData
from bloomish.analysis.audit.message_trees import trace_messages
from bloomish.analysis.audit.required_guarantees import Need, NotUnderstood
from bloomish.analysis.audit.row_effects import Rules

QUESTIONS = (
    ledger_checks.needs,
    whole_commands.needs,
    header_and_body.needs,
    replica_ordering.needs,
    deduplication.needs,
    atomicity.needs,
    final_outputs.needs,
)


def audit(plan: PlanData) -> tuple[Need, ...]:
    """Return the needs.  An audit that cannot finish returns that fact as an open need."""
    try:
        return _list_needs(plan)
    except NotUnderstood as error:
        return (error.need,)
    except Exception as error:  # a fault of the audit must neither pass a plan nor stop a node
        return (NotUnderstood(f"these rules ({error!r})", ir.Span()).need,)


def _list_needs(plan: PlanData) -> tuple[Need, ...]:
    """Return each need once.  One that arises on several paths is open if it is open on any."""
    rules = Rules(plan.original)
    messages = trace_messages(rules)
    mechanisms = Mechanisms(rules, plan)
    found: dict[str, Need] = {}
    for question in QUESTIONS:
        for need in question(mechanisms, messages):
            if found.setdefault(need.what, need).met_by and not need.met_by:
                found[need.what] = need
    return tuple(found.values())
