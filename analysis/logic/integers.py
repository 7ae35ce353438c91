"""Rules over the integers, for services and plans.  No verdict depends on this file."""

from __future__ import annotations

from bloomish.analysis.logic.clauses import Encoder


class IntegerEncoder(Encoder):
    """Translates rules with exact arithmetic on ints."""

    def __init__(self) -> None:
        super().__init__(integers=True)
