"""What the editor shows about a saved file.  Lines count from 0.

The term that a message quotes is underlined, or the whole statement if it has that term twice.  An
error in an imported file is shown at the import, and a warning at the `class` line of the class
that has those rules.  A hover has no trials of fixes, and no notes on cost.
"""

from dataclasses import dataclass, field
from typing import Literal

Columns = dict[str, str]
"""The type of each column of a collection, in the order of the columns."""
Schema = dict[str, dict[str, Columns]]
"""The collections of each class, by the name of the class."""


@dataclass(frozen=True, slots=True)
class QuickFix:
    """An answer to a question: a line for the class `program`, or an option of some `channels`."""

    text: str
    program: str
    channels: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class EditorProblem:
    """An error, a warning or a note about the statement that has these `lines`."""

    severity: Literal["error", "warning", "note"]
    message: str
    lines: range = range(1)
    code: str = ""
    fixes: tuple[QuickFix, ...] = ()


@dataclass(frozen=True, slots=True)
class HoverExplanation:
    """What `check` says about a statement.  A declaration also has a `name` and a `verdict`."""

    lines: range
    text: str
    name: str = ""
    verdict: str = ""


@dataclass(frozen=True, slots=True)
class Findings:
    """All that is known so far.  `imported_files` has the files on which it depends."""

    problems: tuple[EditorProblem, ...] = ()
    explanations: tuple[HoverExplanation, ...] = ()
    schema: Schema = field(default_factory=dict)
    imported_files: frozenset[str] = frozenset()

    @property
    def has_errors(self) -> bool:
        return any(problem.severity == "error" for problem in self.problems)
