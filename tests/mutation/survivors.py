"""Survivors: what they look like, and which of them are equivalent to the product."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

EQUIVALENT = Path(__file__).with_name("equivalent")


@dataclass(frozen=True)
class Mutant:
    """A small change of one file: lines that are gone, and the lines in their place."""

    file: str
    line: int
    was: str
    becomes: str
    rule: str = ""
    """The rule that it changes, or the function whose condition it leaves out."""

    @staticmethod
    def of_diff(file: str, line: int, diff: str) -> Mutant:
        """Read the change from a unified diff."""
        changed = [text for text in diff.splitlines() if not text.startswith(("---", "+++"))]
        was, becomes = (
            "\n".join(text[1:].strip() for text in changed if text.startswith(sign))
            for sign in "-+"
        )
        return Mutant(file, line, was, becomes)

    def __str__(self) -> str:
        function = f" in {self.rule}" if self.rule.isidentifier() else ""
        shown = [f"{self.file}:{self.line}{function}"]
        shown += [f"  - {text}" for text in self.was.splitlines()]
        shown += [f"  + {text}" for text in self.becomes.splitlines()]
        return "\n".join(shown)


Wanted = Callable[[Mutant], bool]
"""Says whether a mutant of the sample shall be tried."""


@dataclass(frozen=True)
class Equivalent:
    """A mutant that no test can notice, and the reason."""

    file: str
    was: str
    why: str
    becomes: str | None = None
    """Without it, no change of these lines can be noticed."""
    rule: str = ""
    """The start of the rule, or of the function's name. If empty, it may be anywhere."""

    def covers(self, one: Mutant) -> bool:
        """Return whether this mutant is meant."""
        same_place = (self.file, self.was) == (one.file, one.was)
        same_rule = one.rule.startswith(self.rule)
        return same_place and same_rule and self.becomes in (None, one.becomes)


def equivalent() -> list[Equivalent]:
    """Return the mutants that the folder `equivalent` lists."""
    files = [tomllib.loads(file.read_text()) for file in sorted(EQUIVALENT.glob("*.toml"))]
    return [Equivalent(**one) for file in files for one in file["mutant"]]


def _without_prose(text: re.Match[str]) -> str:
    return text[1] or "None"


HARMLESS: tuple[tuple[str, str | Callable[[re.Match[str]], str]], ...] = (
    (r",\s*(strict=\w+)?\s*\)", ")"),  # `strict=True` finds mistakes that the code does not have
    (r'(f?"[^" ]*")|(f?"[^"]*"\s*)+', _without_prose),  # a text for people has spaces
    (r"= ?(None|False)\b", "= False"),  # both count as false
)
"""Differences that change nothing, as patterns and what takes their place."""


def _essence(text: str) -> str:
    """Leave out what changes nothing."""
    for pattern, instead in HARMLESS:
        text = re.sub(pattern, instead, text, flags=re.MULTILINE)
    return text


def report(survivors: Sequence[Mutant], tried: int) -> int:
    """Print the survivors that need a test, and the share that was noticed."""
    equal = [one for one in survivors if _essence(one.was) == _essence(one.becomes)]
    missed = sorted(set(survivors) - set(equal), key=lambda one: (one.file, one.line))
    for one in missed:
        print(f"\n{one}")
    judged = tried - len(equal)
    caught = judged - len(missed)
    print(f"\n{caught} of {judged} mutants were noticed ({caught / max(judged, 1):.0%})", end="")
    print(f"; {len(equal)} more are equivalent" if equal else "")
    return int(caught < 0.9 * judged or not judged)
