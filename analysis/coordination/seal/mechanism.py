"""The mechanism by which producers say that they have finished."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.effect_properties import merges, only_shows
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import Price
from bloomish.analysis.coordination.seal.end_warnings import (
    merged_result_warnings,
    unused_end_warnings,
)
from bloomish.analysis.coordination.seal.undeclared_ends import (
    AwaitedEnd,
    ends_of_refused_reads,
    questions_about_ends,
)
from bloomish.analysis.coordination.seal.watermark_advice import end_of_input_warning
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode


@dataclass(frozen=True, kw_only=True)
class Seal(Mechanism):
    """Some rules wait until the streams `entries` have ended, for one value of `gate`."""

    mechanism = "seal"
    option = "seal"
    carries_entries = True
    carried_as = ledger.WAIT

    until: str
    """What the rules wait for, in words."""
    channels: int
    """How many of the streams are channels.  The others are inputs."""
    cycles: int
    """How many of these channels lie on a cycle."""
    pairs: int
    """The number of pairs of a producer and a consumer, over all channels."""
    hops: int
    """The number of channels on the longest path from an input to the rules."""
    beside: tuple[str, ...] = ()
    """The channels, views and tables that other rules go on reading.  The seal has a copy."""
    ends: tuple[AwaitedEnd, ...] = ()
    held: tuple[str, ...] = ()
    """The tables in which events wait."""

    @property
    def what(self) -> str:
        wait = "waits" if len(self.rules) == 1 else "wait"
        return f"{', '.join(self.rules)} {wait} until {self.until}"

    @property
    def ends_all_input(self) -> bool:
        """Whether the streams end as a whole, and so can never go on."""
        return bool(self.entries) and not self.gate

    def own_price(self) -> Price:
        """Each producer sends each consumer a count, and gets an acknowledgement."""
        part = ", ".join(self.gate)
        only = f"that {part} only" if part else "the answer"
        ended = f"has not ended the {part}" if part else "has not ended"
        who = f"producer that is down or {ended}" if self.channels else f"client that {ended}"
        return Price(2.0 * self.pairs, self._formula(), 0.5 * self.hops, f"a {who} blocks {only}")

    def _formula(self) -> str:
        if not self.channels:
            return "nothing: the node's own client says it"
        terms = []
        if self.cycles < self.channels:
            per = [", ".join(self.gate)] if self.gate else []
            if self.channels > 1:
                per.append("channel")
            often = f"per {' and '.join(per)}" if per else "once"
            terms.append(f"2 * producers * consumers {often}")
        if self.cycles:
            terms.append(
                "2 * nodes * (nodes - 1) when all are quiescent, and more whenever one moves again"
            )
        if twice := ", ".join(id for id in self.entries if id in self.beside):
            return "; ".join((*terms, f"each row of {twice} is sent twice, as other rules read it"))
        return "; ".join((*terms, "the rows themselves cost the same as before"))

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        return [self.role, *self.roles_of(system.producers)]

    def repeating_rules(self, attempt: PlanAttempt) -> Iterator[RuleNode]:
        """Yield each rule that repeats the results of a held event, although each copy counts."""
        inference = attempt.result.inference
        effects = attempt.channel_guarantees.effects
        complete = inference.known.contracts.by_complete

        def counts_each_copy(id: str) -> bool:
            if effects.nodes[id].kind != "channel":
                return any(unit.op in ("<-", "<+-") for unit in effects.system.producers[id])
            is_sealed = id in attempt.entries_of(Seal)  # a seal ignores a row that it has had
            return not (is_sealed or merges(effects, id) or only_shows(effects, id))

        for end in () if attempt.request.option else self.ends:  # a forced seal has one batch
            results = (id for id in end.results if id in effects.nodes)
            if end.event and not end.is_final and any(map(counts_each_copy, results)):
                units = inference.system.units_of_rule(self.role, end.rule)
                yield from (one for one in units if any(use.node in complete for use in one.uses))

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Ask about each end that no line declares.  `--with seal` is an answer.

        Warn of a held event that `held_events.py` could not make fire once.
        """
        findings.broken_guarantees += (
            f"{unit.rule.name} keeps its event for a seal, and derives its rows again after a "
            "restart: let the rules that read these rows ignore a row that they have had"
            for seal in attempt.insertions_of(Seal)
            for unit in seal.repeating_rules(attempt)
        )
        if not attempt.request.option:
            ends = [end for seal in attempt.insertions_of(Seal) for end in seal.ends]
            findings.broken_guarantees += merged_result_warnings(attempt, ends)
            findings.broken_guarantees += unused_end_warnings(attempt, ends)
            ends += ends_of_refused_reads(attempt)
            attempt.note(questions_about_ends(attempt.result.inference.system, ends))

    def finalize(self, attempt: PlanAttempt) -> Self:
        """Add a warning if a watermark would improve on the seal."""
        if not (self.ends_all_input and attempt.may_insert_waits) or attempt.has_watermark:
            return self
        deployment = attempt.start.deployed.deployment
        return replace(self, warning=end_of_input_warning(deployment, self.rules))
