"""What the prover finds out, as data."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from bloomish import ir
from bloomish.ir.errors import location_text

Row = tuple[Any, ...]
Tables = Mapping[str, Sequence[Row]]
Word = Literal["proved", "broken", "unknown"]
SENT = "sent so far"
REMEMBERED = "tables of the claims"


@dataclass(frozen=True)
class TranslationGap:
    """A part of a rule for `head` that has no translation."""

    head: str
    span: ir.Span
    feature: str

    def __str__(self) -> str:
        return f"{location_text(self.span)}: a rule for `{self.head}` has {self.feature}"


@dataclass(frozen=True)
class StepKind:
    """A kind of step: the start of the cluster, or a tick or a crash of some node of a role.

    A wipe is a crash in which the node loses its disk.
    """

    kind: Literal["start", "crash", "wipe", "tick"]
    role: str = ""

    def __str__(self) -> str:
        article = "an" if self.role.startswith(tuple("aeio")) else "a"
        kind = "lost disk" if self.kind == "wipe" else self.kind
        return f"a {kind} of {article} {self.role}" if self.role else "the start"

    def describe_at_node(self, node: str) -> str:
        """Return the step as a sentence about one node."""
        verbs = {"crash": "crashes", "wipe": "loses its disk", "tick": "takes a tick"}
        return "the cluster starts" if self.kind == "start" else f"{node} {verbs[self.kind]}"


@dataclass(frozen=True)
class CounterexampleCandidate:
    """A state and a step that the solver has found."""

    step: StepKind
    rosters: Mapping[str, Sequence[str]]
    node: str
    """The node that takes the step."""
    state: Tables
    """What the claims observe before the step, and the claims' own tables, under the names that the
    claims use."""
    local: Tables
    """The other tables of the node."""
    arrivals: Tables


@dataclass(frozen=True)
class ReplayResult:
    """The result of running a candidate's step on the reference evaluator."""

    state: Tables
    """The state after the step."""
    local: Tables
    violated_before: Tables
    violated: Tables
    """The rows of invariants and assumptions after the step."""


@dataclass(frozen=True)
class CounterexampleScene:
    """A counterexample or a sketch as lines of text: for the report, and for the picture."""

    node: str
    """The node that takes the step; "" at the start."""
    step: str
    roles: Mapping[str, Sequence[str]]
    before: Mapping[str, Sequence[str]]
    """The rows of each node.  Rows that belong to no node are under `SENT` and `REMEMBERED`."""
    arrives: Sequence[str]
    removed: Mapping[str, Sequence[str]]
    added: Mapping[str, Sequence[str]]
    violated: Sequence[str]
    """The rows of the invariant; in a sketch, the values of its rule's variables."""


@dataclass(frozen=True)
class InvariantResult:
    """The answer for one invariant.  If it is not proved, `step` and `rule` say where it fails."""

    invariant: str
    word: Word
    step: StepKind | None = None
    rule: ir.Span = field(default_factory=ir.Span)
    counterexample: tuple[CounterexampleCandidate, ReplayResult] | None = None
    gaps: Sequence[TranslationGap] = ()
    needs: Sequence[str] = ()
    """The other invariants without which this one could not be proved."""
    writers: Sequence[ir.Span] = ()
    """The nodes' rules that change a collection which the invariant's failing rule reads."""
    sketch: CounterexampleScene | None = None
    """For an unknown answer: the step that the solver could not exclude."""


@dataclass(frozen=True)
class InductionResult:
    """The answers for all invariants of a cluster."""

    answers: Sequence[InvariantResult]
    gaps: Sequence[TranslationGap]
    """All parts of rules that have no translation.  The proofs hold whatever these parts do."""

    @property
    def status(self) -> int:
        """The exit status: 0 if all is proved, 1 if something is broken, else 3."""
        words = {answer.word for answer in self.answers}
        return 1 if "broken" in words else 0 if words == {"proved"} else 3
