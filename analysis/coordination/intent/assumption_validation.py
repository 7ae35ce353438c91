"""Tests a line `assume("together", ...)` before `check` proposes it."""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.commit.torn_transactions import torn_transactions
from bloomish.analysis.coordination.facts.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.errors import ProgramError


def why_together_is_refused(deployment: ir.Deployment, channels: Sequence[str]) -> str:
    """Return why the planner would refuse to make one transaction of some channels, or ""."""
    line = ir.Intent("together", tuple(channels))
    roles = tuple(
        replace(role, program=replace(role.program, intents=(*role.program.intents, line)))
        for role in deployment.roles
    )
    try:
        guarantees = ChannelGuarantees(AnalysisGraph(replace(deployment, roles=roles)))
    except ProgramError as contradiction:
        return contradiction.what
    transactions = TransactionAnalysis(guarantees)
    committed = transactions.transaction_channels.channels
    reasons = (torn.why for torn in torn_transactions(transactions, committed) if torn.is_stated)
    return next(reasons, "")
