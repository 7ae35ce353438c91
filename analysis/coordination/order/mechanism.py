"""The mechanisms that deliver rows one at a time: queues and logs."""

from collections.abc import Iterator
from dataclasses import dataclass

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.order.command_submission import FOR_SOME
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import Detail, Price
from bloomish.analysis.coordination.questions.broken_lines import (
    copies_in_two_roles,
    copies_that_miss_commands,
    copies_without_rows,
    same_tick_warnings,
    split_decisions,
    varying_table_refusals,
)
from bloomish.analysis.coordination.questions.copy_questions import about_copies, unproved_copies
from bloomish.analysis.coordination.questions.whole_messages import piling_message_warnings
from bloomish.analysis.dependency_graph_queries import AnalysisGraph

FOR_SOME_NODES = (
    "rows for some of the nodes change only these; send them to all nodes if all have to hold "
    "the same"
)


@dataclass(frozen=True, kw_only=True)
class Order(Mechanism):
    """The rules of a role take the rows of `entries` in turn, as commands."""

    summary_labels = ("shards", "warning")

    layout: str
    """What the role's nodes are: see `RoleLayout`."""
    why_layout: str
    together: tuple[str, ...] = ()
    """Kinds of commands that share a tick with others if they touch different keys."""
    apart: tuple[str, ...] = ()
    """The entries whose rows change only some nodes of the role."""
    why_whole: str = ""
    """Why the order is not sharded although shards were asked for."""
    agreed: tuple[str, ...] = ()
    """The rules in which `now()` and `random()` get agreed values."""
    waits: bool = False
    """Whether a command is delivered only after a tick in which nothing changed."""
    bundled: tuple[str, ...] = ()
    """The FIFO channels whose rows of one tick are one command."""

    @property
    def whole(self) -> bool:
        """Whether the order is not sharded although shards were asked for."""
        return bool(self.why_whole)

    def details(self) -> Iterator[Detail]:
        if self.why_layout:
            yield "nodes", f"{self.layout}: {self.why_layout}"
        if self.bundled:
            names = ", ".join(self.bundled)
            yield "whole", f"{names}: the rows of one message take effect in one tick"
        yield from super().details()
        if self.whole:
            yield "shards", f"none: {self.why_whole}"
        if self.agreed:
            names = ", ".join(self.agreed)
            yield "agreed", f"{names}: now() and random() come from the log's commands"
        if self.waits:
            yield "waits", "after each command, until a tick changes nothing"
        if self.together:
            names = ", ".join(dict.fromkeys(kind.removesuffix(FOR_SOME) for kind in self.together))
            yield "ticks", f"one for all waiting commands with different keys, for {names}"
        if self.apart:
            yield "warning", f"{', '.join(self.apart)}: {FOR_SOME_NODES}"


@dataclass(frozen=True, kw_only=True)
class Queue(Order):
    """Each node orders its own arrivals, in a durable queue."""

    mechanism = "local order"
    option = "fifo"
    has_queue = True

    follows_one_sender: bool = False
    """Whether all nodes of the role take the order in which one node sends."""
    siblings: tuple[str, ...] = ()
    """The entries whose rows of one tick are taken in this order: see `sibling_order.py`."""
    unflagged: tuple[tuple[str, str], ...] = ()
    """The rules that `check` has not flagged, each with the reason for its queue."""

    def explain_rule(self, rule: str) -> str:
        return dict(self.unflagged).get(rule, self.default_reason)

    @property
    def what(self) -> str:
        if self.follows_one_sender:
            return "a queue at each node, which follows the order of one sender"
        return "a queue at each node"

    def details(self) -> Iterator[Detail]:
        yield from super().details()
        if self.siblings:
            yield "first", f"{', then '.join(self.siblings)}, if their rows arrive together"

    def own_price(self) -> Price:
        stops = "only what a node that is down does itself"
        if self.follows_one_sender:
            stops = (
                "all writes, while the sender is down: there is no failover. A node that has lost "
                "its disk cannot be repaired, because no log has the earlier rows"
            )
        return Price(0, "the order needs none", 0, stops)

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        return [self.role]

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Warn of rules that lack their order, and of messages that pile up."""
        findings.broken_guarantees += same_tick_warnings(
            attempt.interfering_points, attempt.request.option
        )
        guarantees = attempt.channel_guarantees
        findings.warnings += piling_message_warnings(guarantees, attempt.request.kept.whole)


@dataclass(frozen=True, kw_only=True)
class Log(Order):
    """Senders submit their rows to a log, which all nodes of the role apply."""

    has_log = True
    carried_as = ledger.LOG

    protocol: str
    """How the nodes keep the log, in words."""
    nodes: int
    shards: int = 1
    only_sender: str = ""
    """If FIFO channels could replace this log: the single-node role that sends all writes."""
    unordered: tuple[str, ...] = ()
    """The entries on which a later row of one sender may overtake an earlier one."""
    unkept: tuple[str, ...] = ()
    """The entries whose senders have their rows only in memory, until the log has them."""
    timers: tuple[str, ...] = ()
    """The entries that are timers, and fire once for all replicas."""

    @property
    def what(self) -> str:
        return self.protocol

    @property
    def scope(self) -> str:
        return super().scope + (f", in {self.shards} shards" if self.shards > 1 else "")

    def details(self) -> Iterator[Detail]:
        yield from super().details()
        if self.timers:
            names = ", ".join(self.timers)
            yield "timers", f"{names}: one firing for all replicas, while a majority is up"
        if self.only_sender:
            gain = "lets each node follow its order" if self.apart else "keeps the replicas equal"
            advice = (
                f"{self.only_sender} sends all writes, so `--with fifo` {gain} without a log. "
                "Then there is no failover, and no recovery from a lost disk"
            )
            yield "cheaper", advice


@dataclass(frozen=True, kw_only=True)
class SingleNodeLog(Log):
    """The log of a role with one node, which needs no consensus."""

    mechanism = Queue.mechanism

    def own_price(self) -> Price:
        stops = "everything, while the one node is down"
        return Price(2, "2: submission and acknowledgement", 1, stops)

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        return [self.role]


@dataclass(frozen=True, kw_only=True)
class Consensus(Log):
    """The log on which several replicas agree."""

    mechanism = "consensus"
    option = "paxos"

    def own_price(self) -> Price:
        nodes = self.nodes
        affected = "everything that reads or writes this state"
        majority = nodes // 2 + 1
        stops = f"nothing, as long as {majority} of {nodes} nodes are up; with fewer, {affected}"
        if majority == nodes:
            stops = f"{affected}, as soon as one of the {nodes} nodes is down; a third node helps"
        formula = (
            "2 + 3(n - 1) for n nodes: submission and acknowledgement; accept, vote and decision "
            "for each other node"
        )
        return Price(2 + 3 * (nodes - 1), formula, 2, stops)

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Ask which tables are copies, and say where copies may still differ."""
        guarantees = attempt.channel_guarantees
        orders = attempt.insertions_of(Order)
        if not attempt.request.option:
            attempt.note(about_copies(guarantees, orders))
        findings.refusals += varying_table_refusals(guarantees, orders)
        findings.broken_guarantees += copies_without_rows(guarantees, orders)
        for log in attempt.insertions_of(Consensus):
            findings.broken_guarantees += copies_that_miss_commands(guarantees, log.role, log.apart)
        logs = attempt.insertions_of(Consensus)
        findings.broken_guarantees += unproved_copies(attempt, logs)
        findings.broken_guarantees += split_decisions(guarantees, orders)
        findings.broken_guarantees += copies_in_two_roles(guarantees, orders)


@dataclass(frozen=True, kw_only=True)
class SoftReads(Mechanism):
    """The `rules` of a role with a log also read the `tables`, which stay outside that log."""

    mechanism = "soft state"
    default_reason = "reads both copies and soft state"

    tables: tuple[str, ...]

    @property
    def what(self) -> str:
        return f"the log leaves out {', '.join(self.tables)}, and a reply has one replica's view"

    @property
    def is_for_races(self) -> bool:
        return False

    def own_price(self) -> Price:
        return Price(0, "none beside those of the log", 0, "nothing")
