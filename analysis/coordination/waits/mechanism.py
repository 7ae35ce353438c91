"""The mechanisms for streams and batches.  `stream_wait_selection.py` inserts them."""

from collections.abc import Iterator
from dataclasses import dataclass

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import Detail, Price
from bloomish.analysis.coordination.waits.final_output_lookups import impatient_lookups
from bloomish.analysis.dependency_graph_queries import AnalysisGraph

PER_MARK = "2 * producers * consumers, for each channel; the rows themselves are acknowledged"


@dataclass(frozen=True, kw_only=True)
class ProgressTracking(Mechanism):
    """Nodes tell each other how far their rows have come."""

    carried_as = ledger.WAIT
    summary_labels = ("scope", "windows", "reclaims", "partial", "grows", "keys", "warning")

    pairs: int
    """The number of pairs of a node that reports its progress and a node that waits for it."""
    growing: tuple[str, ...] = ()
    """The tables and final outputs of the stream that never lose the rows of closed windows."""

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        return [*self.roles, *self.roles_of(system.producers)]

    def details(self) -> Iterator[Detail]:
        yield from super().details()
        if self.growing:
            yield "grows", ", ".join(self.growing)


@dataclass(frozen=True, kw_only=True)
class TimeOrder(ProgressTracking):
    """A queue that delivers the rows of a stream in event-time order."""

    mechanism = "time order"
    priced_per = "mark"

    times: tuple[str, ...]
    """For each entry: the column with its time."""
    ties: str
    """How the rows of one entry and one time are ordered."""

    @property
    def what(self) -> str:
        times = ", then ".join(self.times)
        delivery = f"each row waits for the watermark, and is delivered by its time: {times}"
        return f"{delivery}. Ties: {self.ties}"

    @property
    def is_for_races(self) -> bool:
        """Without points, it serves a lookup.  A lookup that misses a row is no race."""
        return bool(self.points) and super().is_for_races

    def own_price(self) -> Price:
        stops = "all later rows, while a producer is down or inserts no watermark"
        return Price(2.0 * self.pairs, PER_MARK, 0.5 * bool(self.pairs), stops)

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Warn of final outputs that look up a table without waiting for it."""
        roles = {queue.role for queue in attempt.insertions_of(cls)}
        findings.broken_guarantees += impatient_lookups(attempt, roles)


@dataclass(frozen=True, kw_only=True)
class Wait(ProgressTracking):
    """Some rules fire only when all the rows that they read have come."""

    default_reason = "the result is final only when all its rows have come"

    ends: tuple[str, ...]
    """The inputs with which clients say how far their rows have come, as `role:input`."""
    reclaimed: tuple[str, ...] = ()
    """The tables that lose the rows of closed windows."""
    checked_keys: tuple[str, ...] = ()
    """The collections whose `Key` has become an invariant."""

    @property
    def _rules_wait(self) -> str:
        return f"{', '.join(self.rules)} {'waits' if len(self.rules) == 1 else 'wait'}"

    def details(self) -> Iterator[Detail]:
        if self.reclaimed:
            yield "reclaims", ", ".join(self.reclaimed)
        yield from super().details()
        if self.checked_keys:
            names = ", ".join(self.checked_keys)
            yield "keys", f"{names}: two rows with one key now break an invariant"


@dataclass(frozen=True, kw_only=True)
class Watermark(Wait):
    """Rules wait until their window is behind the watermark."""

    mechanism = "watermark"
    priced_per = "mark"

    windows: tuple[str, ...] = ()
    """Each rule that waits, with the value that is its window."""
    unread: tuple[tuple[str, str], ...] = ()
    """Each table that no client reads, with why it keeps its rows, or "" for partial results."""

    @property
    def what(self) -> str:
        ends = " and ".join(self.ends)
        return f"{self._rules_wait} until each window is behind {ends} at all nodes"

    def own_price(self) -> Price:
        stops = "all later windows, while a producer is down or inserts no watermark"
        return Price(2.0 * self.pairs, PER_MARK, 0.5 * bool(self.pairs), stops)

    def details(self) -> Iterator[Detail]:
        if self.windows:
            yield "windows", "; ".join(self.windows)
        for table, why in self.unread:
            outcome = f"keeps its rows: {why}" if why else "keeps partial results instead of rows"
            yield "partial", f"{table} {outcome}"
        yield from super().details()


@dataclass(frozen=True, kw_only=True)
class Rounds(Wait):
    """Rules wait at a barrier between rounds."""

    mechanism = "rounds"
    priced_per = "round"

    @property
    def what(self) -> str:
        what = f"{self._rules_wait} until all nodes have finished the round before"
        if self.ends:
            what += f"; the first round waits until a client inserts {' and '.join(self.ends)}"
        return what

    def own_price(self) -> Price:
        formula = "2 * nodes * nodes; the rows themselves are acknowledged"
        return Price(2.0 * self.pairs, formula, 0.5, "all rounds, while one node is down")


@dataclass(frozen=True, kw_only=True)
class Quiescence(Wait):
    """Rules wait until all work of the cluster is done."""

    mechanism = "rest"
    priced_per = "wave of reports"

    @property
    def title(self) -> str:
        return "quiescence"

    @property
    def what(self) -> str:
        what = f"{self._rules_wait} until no node has work and no row is on its way"
        if self.ends:
            what += f"; first, a client must insert {' and '.join(self.ends)}"
        return what

    def own_price(self) -> Price:
        formula = "2 * nodes * nodes; waves go on until one finds all nodes idle"
        return Price(2.0 * self.pairs, formula, 0.5, "the result, while one node is down")
