"""The ledger of a plan: what each channel, arrival and vote has got, and why it has no more."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal as OneOf

from bloomish import ir
from bloomish.ir.errors import location_text

Topic = OneOf["channel", "arrival", "vote", "table"]
Basis = OneOf["full", "proved", "inferred", "stated", "asked", "exception"]
"""Why an entry has less than the full plan.  It is "full" if nothing is dropped, and "asked" while
a question is open."""
DropRule = OneOf[
    "", "row by row", "confluent", "for ever", "until acknowledged", "any order", "held"
]
"""The rules of the closed list."""
Exemption = OneOf[
    "",
    "read",
    "signed",
    "each copy",
    "lattice",
    "beside",
    "one tick",
    "turns",
    "added once",
    "protocol",
    "outside",
]
"""The exceptions to the guarantees: see `docs/reference/guarantees.md`."""

# The mechanisms of a channel.
FIFO = "FIFO"
IN_MEMORY = "FIFO in memory"
DURABLE = "durable"
ONCE_IN_MEMORY = "once in memory"
LOSSY = "lossy"
PLAIN = "plain"
DEDUPLICATED = "deduplicated"
# The mechanisms of an arrival.  The last three also carry the rows of a channel.
QUEUE = "queue"
NO_QUEUE = "no queue"
LOG = "log"
COMMIT = "commit"
WAIT = "wait"


@dataclass(frozen=True, slots=True)
class LedgerEntry:
    """One thing that a plan says about a subject.  A subject has an entry for each drop."""

    topic: Topic
    subject: str
    """The collection, by its name in the analyser's graph."""
    mechanism: str
    basis: Basis = "full"
    reason: str = ""
    """What the author can rely on, or what may happen, in words."""
    role: str = ""
    """The role that takes an arrival, that votes, or whose class would have the line."""
    rule: DropRule = ""
    """The rule that has proved the drop."""
    exception: Exemption = ""
    line: str = ""
    """The `assume` line that is stated, inferred or asked for."""
    otherwise: str = ""
    """What the author writes to get the full guarantee, if anything does that."""

    def assumes(self, kind: str) -> bool:
        """Return whether the entry rests on a line of this kind, such as "lossy"."""
        return self.line.startswith(f'assume("{kind}"')


def subjects_with(entries: Iterable[LedgerEntry], *mechanisms: str) -> set[str]:
    """Return the subjects that have got one of some mechanisms."""
    return {entry.subject for entry in entries if entry.mechanism in mechanisms}


@dataclass(frozen=True, slots=True)
class Answer:
    """What the author can write, and what that means and costs."""

    line: str
    meaning: str


QuestionKind = OneOf[
    "copies",
    "lossy",
    "idempotent",
    "unordered",
    "end",
    "two routes",
    "restart",
    "vote",
    "transaction",
    "standing rule",
    "one tick",
    "lost update",
]


@dataclass(frozen=True, slots=True)
class Question:
    """Something that only the author can answer.  It gives a plan the status 1."""

    kind: QuestionKind
    text: str
    span: ir.Span
    fix: str
    """How to change the rules, so that the question does not arise; or where an answer goes."""
    lines: tuple[str, ...] = ()
    """Each of these `assume` lines answers the question."""
    role: str = ""
    """The role whose class can have these lines."""
    answers: tuple[Answer, ...] = ()
    """The answers between which the author must choose.  Until then, the plan shows the first."""

    @classmethod
    def between(
        cls,
        kind: QuestionKind,
        text: str,
        span: ir.Span,
        role: str,
        program: ir.Program,
        *answers: Answer,
    ) -> Question:
        """Return a question whose lines go into the `program` of a role."""
        lines = tuple(answer.line for answer in answers if answer.line.startswith("assume("))
        return cls(kind, text, span, f"choose one, in class {program.name}:", lines, role, answers)

    def __str__(self) -> str:
        place = location_text(self.span)
        choices = [f"\n    `{answer.line}`: {answer.meaning}" for answer in self.answers]
        accepting = [f". If that is fine, write `{line}`" for line in self.lines]
        more = "".join(choices or accepting)
        return f"{place}{': ' * bool(place)}{self.text}\n  help: {self.fix}{more}"
