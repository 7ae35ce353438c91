"""The mechanism by which what all replicas send counts once.  `message_bundling.py` inserts it."""

from dataclasses import dataclass

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.plan.coordination_plan import Price
from bloomish.analysis.coordination.questions.broken_lines import undeduplicated_copy_warnings

ROWS_WAIT = "nothing; rows for a node that is down wait at the replicas"
STAMPED = "one from each replica that has the command, and its acknowledgement"


@dataclass(frozen=True, kw_only=True)
class OutputDeduplication(Mechanism):
    """The replicas of `role` number what they send, and the receivers take each number once."""

    mechanism = "one voice"
    priced_per = "row"
    carries_entries = True
    deduplicates_entries = True

    replicas: int

    @property
    def title(self) -> str:
        return "output deduplication"

    @property
    def auxiliary_name(self) -> str:
        return self.title

    @property
    def what(self) -> str:
        return f"what the {self.replicas} replicas send arrives once, in the order of their log"

    def own_price(self) -> Price:
        formula = (
            "one from each replica; each receiver adds at most two commands a second to the log"
        )
        return Price(self.replicas, formula, 0.5, f"{ROWS_WAIT}, up to a limit")

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Warn of rows that replicas still send several times, or out of order."""
        findings.broken_guarantees += undeduplicated_copy_warnings(attempt.deduplication_points)
        findings.broken_guarantees += attempt.channel_guarantees.replica_output_warnings(
            logged_arrivals_by_role(attempt.insertions), attempt.entries_of(cls)
        )


@dataclass(frozen=True, kw_only=True)
class SendDeduplication(OutputDeduplication):
    """The form for rows that go into another role's log, or that only some replicas send."""

    receiver: str
    is_from_all_replicas: bool
    is_to_a_log: bool

    @property
    def what(self) -> str:
        to = f"the log of {self.receiver}" if self.is_to_a_log else self.receiver
        replicas = f"the {self.replicas} replicas"
        if self.is_from_all_replicas:
            return f"what {replicas} send to {to} counts once, and keeps its order"
        return f"what some of {replicas} send to {to} counts once"

    def own_price(self) -> Price:
        if not self.is_to_a_log:
            return Price(2 * self.replicas, STAMPED, 0.5, f"{ROWS_WAIT}, up to a limit")
        formula = "a command from each replica; the next tick's rows wait until the log has these"
        stops = f"nothing; while the log of {self.receiver} is down, the rows wait at the replicas"
        return Price(self.replicas, formula, 1, stops)


@dataclass(frozen=True, kw_only=True)
class TransactionDeduplication(OutputDeduplication):
    """The form for transactions that replicas start.  The coordinator submits the first copy."""

    @property
    def what(self) -> str:
        return f"a transaction that the {self.replicas} replicas start counts once"

    def own_price(self) -> Price:
        return Price(2 * self.replicas, STAMPED, 0.5, ROWS_WAIT)
