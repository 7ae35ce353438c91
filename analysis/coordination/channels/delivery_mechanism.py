"""The mechanism that makes a channel durable or FIFO.  `reliable_delivery.py` inserts it."""

from dataclasses import dataclass, replace
from typing import Self

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.mechanism import Mechanism
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.message_cost_estimates import count_rows_per_operation
from bloomish.analysis.coordination.plan.coordination_plan import Price
from bloomish.analysis.dependency_graph_queries import AnalysisGraph


@dataclass(frozen=True, kw_only=True)
class Delivery(Mechanism):
    """One channel on which `role` keeps each row until the receiver has committed it."""

    mechanism = "delivery"
    default_reason = "each row is sent once, so a crash or a cut network can lose it"

    is_fifo: bool
    is_in_memory: bool = False
    rows: int = 1
    """How many rows the channel carries for one operation."""
    holds_retries: bool = False
    """Whether retries are held back while the receiver is down."""

    @property
    def channel(self) -> str:
        return self.entries[0]

    @property
    def what(self) -> str:
        if self.is_fifo:
            return f"{self.channel} becomes FIFO: each row arrives once, in the order of its sender"
        done = "taken" if self.is_in_memory else "committed"
        return f"{self.channel} keeps each row until its receiver has {done} it"

    @property
    def auxiliary_name(self) -> str:
        if self.is_in_memory:
            return "FIFO delivery in memory" if self.is_fifo else "delivery in memory"
        return "FIFO delivery" if self.is_fifo else "durable delivery"

    def explain_point(self, point: Point) -> str:
        return self.default_reason

    def finalize(self, attempt: PlanAttempt) -> Self:
        return replace(self, rows=count_rows_per_operation(attempt.message_paths, self.entries))

    def own_price(self) -> Price:
        stops = "nothing; rows for a node that is down wait for it"
        stops += ", but its retries do not pile up" * self.holds_retries
        return Price(2 * self.rows, "each row, and its acknowledgement", 0.5, stops)

    def is_obsolete_in(self, system: AnalysisGraph) -> bool:
        return not any(unit.role == self.role for unit in system.producers.get(self.channel, ()))
