"""The mechanism by which messages take effect at all nodes or at none."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.commit.torn_transactions import (
    diverging_copies,
    find_uncommitted_transactions,
    torn_transactions,
)
from bloomish.analysis.coordination.facts.message_cost_estimates import count_rows_per_operation
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import Detail, InsertionRefusal, Price
from bloomish.analysis.coordination.questions.broken_lines import (
    split_transaction_refusals,
    voting_copy_warnings,
)
from bloomish.analysis.coordination.questions.transaction_questions import (
    about_firings,
    about_lines,
    about_votes,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph


@dataclass(frozen=True, kw_only=True)
class AtomicCommit(Mechanism):
    """Two-phase commit, which the first node of `role` coordinates.

    `gate` has the column that each part locks, if all tables of each role share a key.
    """

    mechanism = "atomic commit"
    option = "2pc"
    carries_entries = True
    carried_as = ledger.COMMIT
    summary_labels = ("wide", "warning")

    parts: tuple[str, ...]
    """The entries, by the names that the program gives them."""
    other_participants: tuple[str, ...]
    """The roles that vote, besides `role`."""
    nodes: int
    """The greatest number of nodes in one transaction."""
    row_locks: tuple[str, ...] = ()
    """For each entry: the values by which it locks rows."""
    wide_locks: tuple[str, ...] = ()
    """Each lock of a node, a whole collection or a fixed row, with its rule and its fix."""

    @property
    def what(self) -> str:
        others = f" with {' and '.join(self.other_participants)}" if self.other_participants else ""
        locks = f", one at a time for each {' or '.join(self.gate)}" if self.gate else ""
        if self.row_locks or not self.gate:
            locks = ", with locks on rows" if self.row_locks else ", one at a time at each node"
        return (
            f"two-phase commit{others} for {', '.join(self.parts)}, coordinated by the first node "
            f"of {self.role}{locks}"
        )

    def details(self) -> Iterator[Detail]:
        yield from super().details()
        if self.row_locks:
            yield "locks", "; ".join(self.row_locks)
        for number, lock in enumerate(self.wide_locks):
            yield "locks" if number else "wide", lock  # the short plan has room for one

    @property
    def taking_roles(self) -> list[str]:
        return [self.role, *self.other_participants]

    def finalize(self, attempt: PlanAttempt) -> Self:
        """Count only the parts that one row can cause together."""
        parts = count_rows_per_operation(attempt.message_paths, self.entries)
        return replace(self, nodes=min(self.nodes, parts))

    def own_price(self) -> Price:
        formula = (
            "4n + 2 for n nodes: submission and answer; request, vote, decision and "
            "acknowledgement for each node"
        )
        stops = (
            "everything, while the coordinator is down; while another node is down, all "
            "transactions with a part for it, and those that wait for them"
        )
        return Price(4 * self.nodes + 2, formula, 2, stops)

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        return [self.role, *self.roles_of(system.readers)]

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Ask what no line says about transactions, and say which ones the plan would tear."""
        transactions = attempt.transactions
        committed = attempt.entries_of(cls)
        if option := attempt.request.option:
            ordered = attempt.entries_of(Order)
            findings.refusals += split_transaction_refusals(transactions, ordered, option)
        attempt.questions = [
            *attempt.questions,
            *(() if option else about_lines(transactions)),
            *about_firings(transactions, committed),
            *(about_votes(transactions) if option in ("", cls.option) else ()),
        ]
        torn_parts = [*torn_transactions(transactions, committed)]
        if not findings.refusals:
            torn_parts += find_uncommitted_transactions(transactions, committed)
        for torn in torn_parts:
            if torn.is_stated:
                refusal = InsertionRefusal("", torn.rule.name, torn.rule.span, torn.why)
                findings.refusals.append(refusal)
            else:
                findings.broken_guarantees.append(torn.why)
        findings.broken_guarantees += diverging_copies(transactions, committed)
        for commit in attempt.insertions_of(cls):
            findings.warnings += voting_copy_warnings(transactions, commit.entries)
