"""The verdicts that the modes and points of order of a program suggest.

The search for coordination works with these.  What a user is told comes from `proved.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.convergence.cut import infer_from_told
from bloomish.analysis.convergence.own import own
from bloomish.analysis.convergence.told import Told, find_told
from bloomish.analysis.findings import Finding, PointKind
from bloomish.analysis.graph import Node, System, Unit
from bloomish.analysis.inference import Inference
from bloomish.analysis.modes import CONST, DET, EVENT, FLUX, GROW, NONDET, PART, SEQ, Mode
from bloomish.analysis.progress import counted
from bloomish.analysis.properties.contracts import within
from bloomish.analysis.result import (
    Derivation,
    Flag,
    Invariance,
    Point,
    Report,
    Verdict,
    Word,
)
from bloomish.analysis.verdicts.blame import Blame
from bloomish.analysis.verdicts.deliveries import Deliveries, Loss
from bloomish.analysis.verdicts.fixes import fixes
from bloomish.analysis.verdicts.guards import guards
from bloomish.analysis.verdicts.invariants import invariances
from bloomish.analysis.verdicts.labels import labels
from bloomish.ir.text import rule_text

ADVICE: dict[Word, str] = {
    "monotone": "only grows, and ends the same in every order of arrival",
    "snapshot": "right, but may be incomplete; store the request to get the rest, coordinate to "
    "get the latest",
    "eventual": "may change, but ends the same in every order; do not act on it irreversibly",
    "convergent": "ends the same at all replicas; the result depends on what each had seen when it "
    "acted",
    "ordered": "depends only on the decided log: replicas with equal logs are equal",
    "local": "depends only on this node's own ticks",
    "protocol": "depends on an order that the protocol itself guards",
    "needs coordination": "depends on the order of arrival",
}
LIVE = "live: rows may be taken back; ends the same in every order"
"""The advice on an eventual output, whose readers see each change."""
LOSSY = "depends on rows that a crash can lose"
REJECTED = "misses the messages that a key conflict rejects"


MAY_BE_OWN: tuple[Word, ...] = ("monotone", "eventual", "convergent")
"""Verdicts that say how a collection ends, so that replicas may be compared."""


def conclude(inference: Inference, replicas: dict[str, int]) -> Report:
    """Return the report on a system whose modes are known.  Nothing in it is proved."""
    return Judge(inference, replicas).report()


@dataclass(frozen=True, slots=True)
class Answer:
    """What one run of the inference says about a collection."""

    word: Word
    findings: tuple[Finding, ...]
    blame: Blame
    rejected: bool = False
    """Whether all that is wrong is that a key conflict may reject rows behind the collection."""


class Judge:
    """Gives each collection the word that its mode suggests."""

    def __init__(self, inference: Inference, replicas: dict[str, int]) -> None:
        self.inference = inference
        self.system: System = inference.system
        self.blame = Blame(inference)
        self.deliveries = Deliveries(inference)
        self.replicas = replicas
        self.points: dict[Finding, Point] = {}
        self.after_logs = self._depending_on(inference.known.lineage.logs)
        """Collections that depend on a decided log."""
        self.split = self._depending_on(self._rules_for_some_nodes())
        """Collections that depend on log entries for some of the replicas only."""

    @cached_property
    def told(self) -> Told:
        """What all nodes of a role are told."""
        return find_told(self.inference.known, self.inference.modes, self.replicas)

    @cached_property
    def own(self) -> frozenset[str]:
        """Collections that also depend on the inputs of the node that holds them."""
        return own(self.system, self.told.all | self.told.broadcasts, self.replicas)

    @cached_property
    def after_telling(self) -> Blame | None:
        """The second inference, which asks whether replicas agree; None if nothing is told."""
        if not self.told.all:
            return None
        return Blame(infer_from_told(self.inference, self.told))

    @cached_property
    def labelled_after_telling(self) -> dict[str, str]:
        """The labels of all judged collections if what is told counts as an input."""
        if self.after_telling is None or not any(count > 1 for count in self.replicas.values()):
            return {}
        found = labels(self.after_telling.inference, self.replicas)
        return dict.fromkeys(self.told.all, "Run") | found

    def report(self) -> Report:
        labelled = labels(self.inference, self.replicas)
        verdicts = tuple(
            self._verdict(id, labelled) for id in counted("judging", self.system.sinks)
        )
        return Report(
            self.system.name,
            tuple(self.system.roles),
            verdicts,
            tuple(self.points.values()),
            {id: mode.word for id, mode in self.inference.modes.items()},
            tuple(map(self._kept_by_a_log, invariances(self.inference))),
            self._derivations(),
            tuple(self._final_anyway()),
            self.replicas,
            self._agreed(),
            notes=tuple(self._notes()),
        )

    def _agreed(self) -> frozenset[str]:
        """Return the collections on which replicas agree although the outcome is open."""
        if self.after_telling is None:
            return frozenset()
        second = self.after_telling.inference.modes
        return frozenset(
            id
            for id, mode in self.inference.modes.items()
            if mode is NONDET and second[id] in (CONST, GROW, EVENT, FLUX)
        )

    def _kept_by_a_log(self, invariance: Invariance) -> Invariance:
        """Accept an invariant over a decided log: replicas of a log never merge their states."""
        if invariance.confluent or invariance.collection not in self.after_logs - self.split:
            return invariance
        why = "it depends on a decided log, so replicas never merge different states"
        return replace(invariance, confluent=True, why=why, fixes=())

    # ------------------------------------------------------------- verdicts

    def _verdict(self, id: str, labelled: dict[str, str]) -> Verdict:
        return self._worded(id, *self._proposed(id, labelled))

    def _proposed(self, id: str, labelled: dict[str, str]) -> tuple[Answer, str]:
        """Return what the inference says about a collection, and its label."""
        answer = self._answer(id, self.blame)
        if answer.word == "needs coordination" and self.after_telling is not None:
            answer = self._answer(id, self.after_telling)
            labelled = self.labelled_after_telling
            if answer.word in ("monotone", "eventual"):
                answer = replace(answer, word="convergent")
        return answer, labelled.get(id, "")

    def _worded(self, id: str, answer: Answer, label: str) -> Verdict:
        node = self.system.nodes[id]
        is_live = answer.word == "eventual" and node.kind == "output"
        advice = LIVE if is_live else ADVICE[answer.word]
        if answer.rejected:
            advice = REJECTED
            label = "Diverge" if label else ""
        lost = tuple(map(self._lost, self.deliveries.behind(id)))
        if lost:
            advice = advice if answer.word == "needs coordination" else LOSSY
            label = "Diverge" if label else ""
            findings = (*answer.findings, *lost)
            answer = replace(answer, word="needs coordination", findings=findings)
        word = answer.word
        flags = tuple(
            Flag(self._point(finding, answer.blame), answer.blame.path(finding, id))
            for finding in answer.findings
        )
        return Verdict(
            id,
            node.role,
            node.kind,
            word,
            self.inference.modes[id].word,
            node.collection.span,
            advice,
            flags,
            label if id in self.split else _once_agreed(word, label),
            word in MAY_BE_OWN and id in self.own,
        )

    def _answer(self, id: str, blame: Blame) -> Answer:
        node = self.system.nodes[id]
        mode = blame.inference.modes[id]
        findings: tuple[Finding, ...] = ()
        if mode is NONDET:
            findings = blame.findings(id)
        elif mode is PART and node.persisted:
            findings = (self._stored_part(id),)
        rejections = () if findings else blame.rejections.get(id, ())
        findings = findings or rejections
        return Answer(self._word(id, node, mode, findings), findings, blame, bool(rejections))

    def _word(self, id: str, node: Node, mode: Mode, findings: tuple[Finding, ...]) -> Word:
        if findings:
            units = (self.system.units[finding.unit] for finding in findings)
            guarded = all(guards(self.inference, unit) for unit in units)
            return "protocol" if guarded else "needs coordination"
        if mode is EVENT and any(isinstance(c.type, ir.Lattice) for c in node.collection.columns):
            return "snapshot"  # rows that share a tick are merged into one value
        if mode is SEQ and self._keeps_a_log(node):
            return "protocol"
        if mode in (CONST, GROW, EVENT):
            return "ordered" if id in self.after_logs else "monotone"
        words: dict[Mode, Word] = {
            PART: "snapshot",
            FLUX: "eventual",
            DET: "local",
            SEQ: "ordered",
            NONDET: "needs coordination",
        }
        return words[mode]

    def _keeps_a_log(self, node: Node) -> bool:
        """Return whether a collection belongs to an embedded module that keeps a log."""
        return any(
            guard.ordered and guard.scope and within(node.collection.name, guard.scope)
            for guard in self.system.program(node.role).guards
        )

    def _stored_part(self, id: str) -> Finding:
        """Return the finding for a stored lattice value that misses rows of a join."""
        unit = self.system.producers[id][-1]
        why = "rows that arrive in different ticks miss each other, and only the others are merged"
        return Finding(unit.id, PointKind.UNGUARDED_JOIN, "T5", why)

    def _lost(self, loss: Loss) -> Finding:
        """Return the finding for a rule that sends once what a durable table needs."""
        table = self.system.nodes[loss.table].collection.name
        if loss.forgotten:
            memory = self.system.nodes[loss.forgotten].collection.name
            why = (
                f"{memory} is in memory; if this node dies before {table} has the row, nobody "
                "sends it again, and other nodes have it"
            )
            return Finding(loss.unit.id, PointKind.FORGOTTEN, "", why, through=loss.forgotten)
        effect = f"{table} never gets it"
        if loss.differs and loss.kept:
            kept = self.system.nodes[loss.kept].collection.name
            there = "others" if loss.kept == loss.table else table
            effect = f"{kept} has it at this node, and {there} never get{'s' * (there == table)} it"
        elif loss.differs:
            effect = "some nodes get it, and others never do"
        sent = "each row is sent once"
        if loss.emptied:
            outbox = self.system.nodes[loss.emptied].collection.name
            sent = f"a row may leave {outbox} before all receivers have it, and is not sent again"
        why = f"{sent}; if this node dies, or the network is cut, before the row arrives, {effect}"
        return Finding(loss.unit.id, PointKind.SENT_ONCE, "", why)

    def _notes(self) -> Iterator[Point]:
        """Yield the rules that may lose a row although no nodes differ afterwards."""
        harmless = (loss for loss in self.deliveries.losses.values() if not loss.differs)
        for number, loss in enumerate(harmless, 1):
            yield self._described(f"N{number}", self._lost(loss), self.blame)

    def _rules_for_some_nodes(self) -> list[str]:
        """Return the heads of rules that apply a log entry at some replicas only.

        Such a rule contains a test like `node == here`, and no other rule applies the entry at the
        remaining replicas. Replicas with equal logs may then differ.
        """
        logs = self.inference.known.lineage.logs
        heads: list[str] = []
        for name, role in self.system.roles.items():
            reading = [
                unit
                for unit in self.system.units
                if unit.role == name and any(use.node in logs for use in unit.positives)
            ]
            everywhere = {
                _other_tests(u) for u in reading if not any(map(_asks_where, u.conditions))
            }
            heads += (
                unit.head
                for unit in reading
                if role.size > 1
                and any(map(_asks_where, unit.conditions))
                and _other_tests(unit) not in everywhere
            )
        return heads

    def _depending_on(self, collections: Iterable[str]) -> frozenset[str]:
        """Return these collections and all that depend on them."""
        queue = list(collections)
        reached = set(queue)
        while queue:
            for unit in self.system.readers[queue.pop()]:
                if unit.head not in reached:
                    reached.add(unit.head)
                    queue.append(unit.head)
        return frozenset(reached)

    # --------------------------------------------------------------- points

    def _point(self, finding: Finding, blame: Blame) -> Point:
        if finding not in self.points:
            self.points[finding] = self._described(f"P{len(self.points) + 1}", finding, blame)
        return self.points[finding]

    def _described(self, id: str, finding: Finding, blame: Blame) -> Point:
        unit = self.system.units[finding.unit]
        origin = blame.origin(finding)
        return Point(
            id,
            finding.kind.value,
            unit.role,
            unit.rule.name,
            unit.rule.span.text or rule_text(unit.rule),
            unit.rule.span,
            finding.why,
            finding.rule,
            finding.gate or (origin.gate if origin else ()),
            finding.through,
            blame.entry(finding),
            fixes(self.system, finding, origin),
            guards(self.inference, unit),
        )

    def _final_anyway(self) -> Iterator[str]:
        """Yield a warning for each output of events that is declared final."""
        for id, node in self.system.nodes.items():
            if node.collection.final and id not in self.system.views:
                yield f"`final=True` has no effect on {id}: it hands over events, which are final"

    def _derivations(self) -> tuple[Derivation, ...]:
        return tuple(
            Derivation(
                c.unit.role,
                c.unit.rule.name,
                c.unit.head,
                c.mode.word,
                c.unit.rule.span.text or rule_text(c.unit.rule),
                c.unit.rule.span,
                c.steps,
            )
            for c in self.inference.conclusions
            if c.steps
        )


def _once_agreed(word: Word, label: str) -> str:
    """Return the label of a collection.

    With one decided log, and with choices that all nodes are told, only runs differ, not replicas.
    """
    agreed = word == "convergent" or (word == "ordered" and label in ("Inst", "Diverge"))
    return "Run" if label and agreed else label


def _asks_where(condition: ir.Condition) -> bool:
    """Return whether a condition compares a node with `here`."""
    test = condition.test
    return isinstance(test, ir.Binary) and ir.Here() in (test.left, test.right)


def _other_tests(unit: Unit) -> tuple[ir.Expr, ...]:
    """Return the tests of a rule that are the same at all replicas."""
    return tuple(condition.test for condition in unit.conditions if not _asks_where(condition))
