"""The last run of each part, so that `--again` can show whether new tests close its gaps."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from tests.mutation.copies import COPY
from tests.mutation.survivors import Mutant


@dataclass(frozen=True)
class LastRun:
    """Which sample of a part was tried, and how it ended."""

    part: str
    conditions: bool
    first: int
    every: int
    caught: int = 0
    survivors: Sequence[Mutant] = ()

    @staticmethod
    def of(part: str) -> LastRun:
        """Read the last run of a part."""
        if not _file(part).exists():
            raise SystemExit(f"{part} has not been tried yet\nhelp: leave out --again")
        fields = json.loads(_file(part).read_text())
        return LastRun(**fields | {"survivors": [Mutant(**one) for one in fields["survivors"]]})

    def save(self) -> None:
        """Write this run over the last one of its part."""
        _file(self.part).parent.mkdir(exist_ok=True)
        _file(self.part).write_text(json.dumps(asdict(self)))

    def has_survived(self, mutant: Mutant) -> bool:
        """Return whether a mutant is among the survivors, even if its line has moved since."""
        return any(replace(one, line=mutant.line) == mutant for one in self.survivors)


def _file(part: str) -> Path:
    return COPY.with_name("survivors") / f"{part.replace('/', '-')}.json"
