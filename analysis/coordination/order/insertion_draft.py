"""The logs and queues that are inserted, but that the prover has not judged yet.

A role's log changes what the roles behind it need.  So the prover judges all orders together.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish.analysis.check_result import Report
from bloomish.analysis.coordination.facts.message_paths.path_tracing import Logs
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.replicated_tables import ReplicationAnalysis
from bloomish.analysis.coordination.plan.coordination_plan import (
    Insertion,
    InsertionResult,
    LogKind,
)
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.notation.cluster import CompiledCluster


@dataclass(frozen=True, slots=True)
class LogOptions:
    """What kind of logs are inserted."""

    channel_guarantees: ChannelGuarantees
    logs: Logs
    """The logs that the deployment already has."""
    kind: LogKind = "paxos"
    shards: int = 1
    """The number of logs that share a role's work, if none of its rules combines two keys."""
    racing: Collection[tuple[str, str]] = ()
    """The rules with a known race, by role and name.  Their order needs no proof."""
    waiting: Collection[tuple[str, str]] = ()
    """The rules that a seal or a wait has settled, by role and name.  No order may undo that."""
    calm: Collection[tuple[str, str]] = ()
    """The user's rules that have no point of order, and depend on none."""
    only_logs: bool = False
    """Whether even shards share a log."""
    only_queues: bool = False
    """Whether even replicas get queues, and follow the order of their one sender."""
    queued: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The arrivals that a role's queue takes in any case."""
    queued_with: Callable[[str, Sequence[str], Inference, Report], Sequence[str]] | None = None
    """Returns the arrivals that a role's queue must take if it takes these entries, and so gets
    that inference and that report."""
    is_serial: bool = False
    """Whether only subtraction asks for an order.  That is a queue, and never a log."""

    @property
    def is_forced(self) -> bool:
        return self.only_logs or self.only_queues

    def copies(self, role: str) -> ReplicationAnalysis:
        return self.channel_guarantees.replication_analysis(self.logs, role)

    def wants_log(self, role: str, entries: Collection[str]) -> bool:
        """Return whether these entries of a role need a log, and not only a queue at each node."""
        if self.is_forced or self.is_serial:
            return self.only_logs
        copies = self.copies(role)
        # Whoever asks for several logs takes the nodes for replicas.  But what stays outside the
        # logs that a role already has uses tables that vary.
        may_split = self.shards > 1 and role not in self.logs
        is_split = may_split and copies.role_layout(role, [*entries]).kind == "followers"
        stored = self.channel_guarantees.stored_plan.logs
        is_in_stored_plan = role in stored and role not in self.logs
        return is_in_stored_plan or is_split or not copies.logged(role).isdisjoint(entries)


@dataclass(frozen=True, slots=True)
class OrderedDeployment:
    """A deployment with the orders that were inserted so far."""

    real: InsertionResult
    sketch: CompiledCluster
    """The same with the logs of trials, which the prover judges in a tenth of the time."""


@dataclass(slots=True)
class OrderDraft:
    """The orders that are inserted so far, and what the next ones must know."""

    options: LogOptions
    parts: Collection[str]
    """The channels of transactions."""
    done: OrderedDeployment
    unordered: CompiledCluster
    """The deployment with the new channels, but without any new order."""
    inference: Inference
    """The analysis of `unordered`."""
    cuts: Mapping[str, Sequence[str]]
    """For each role that gets an order: the entries of its minimum cut."""
    planned_logs: Logs
    """The roles that get a log, from the inputs onwards."""
    deduplications: list[Insertion] = field(default_factory=list)
    """The deduplications that came before all logs.  A plan lists them after the logs."""

    def result(self) -> InsertionResult:
        done = self.done.real
        return replace(done, insertions=(*done.insertions, *self.deduplications))
