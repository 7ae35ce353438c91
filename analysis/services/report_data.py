"""The report on a service as plain data, from which text, JSON, SARIF and pictures are made."""

from dataclasses import dataclass
from itertools import groupby, islice
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.ir.diagnostics import Diagnostic

SHOWN_ROWS = 6
"""How many rows of each table the text of a witness has."""


@dataclass(frozen=True, slots=True)
class ConflictWitness:
    """A legal state and two calls that break a condition.  The `story` is what a replay showed."""

    condition: str
    state: tuple[str, ...]
    calls: tuple[str, str]
    story: str
    refusal: str = ""
    """The reason with which one of the calls is refused in the story, or ""."""

    def __str__(self) -> str:
        tables = groupby(self.state, lambda row: row.partition("(")[0])
        rows = [row for _, row_texts in tables for row in islice(row_texts, SHOWN_ROWS)]
        more = len(self.state) - len(rows)
        state = ", ".join(rows) + f" and {more} more" * bool(more)
        return f"with {state or 'no rows'}: {self.story}"


@dataclass(frozen=True, slots=True)
class OperationExplanation:
    """The class of an operation, and the reason for it.

    `rule` is the rule that needs the time, if that is the reason.  Otherwise, the operation
    conflicts with the `other` one, by some `rules` and `invariants`.  Without a witness, `unknown`
    says what the proof lacks.  Each fix is a change that would make the operation free.
    Without a fix, `advice` says what to do.
    """

    operation: ir.Operation
    word: OneOf["free", "escrow", "ordered", "commit", "query"]
    reason: str
    span: ir.Span
    witness: ConflictWitness | None = None
    rule: ir.Rule | None = None
    fixes: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    other: str = ""
    rules: tuple[ir.Rule, ...] = ()
    invariants: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    advice: str = ""


@dataclass(frozen=True, slots=True)
class Explained:
    """A service with the explanation of each operation.  `lock_file` may have fixed the classes."""

    program: ir.Program
    operations: tuple[OperationExplanation, ...]
    lock_file: str = ""
    warnings: tuple[str, ...] = ()
    costs: tuple[CostNote, ...] = ()
    omissions: tuple[tuple[str, Diagnostic], ...] = ()
    """The notes on refusals that may be missing, each with the name of its operation."""
