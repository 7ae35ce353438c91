"""The mechanism that gives a channel a better type.  `channel_rewrites.py` inserts it."""

from dataclasses import dataclass

from bloomish.analysis.coordination.attempt.mechanism import Mechanism
from bloomish.analysis.coordination.plan.coordination_plan import Price


@dataclass(frozen=True, kw_only=True)
class Rewrite(Mechanism):
    """A change of types in `entries` that keeps the program's meaning."""

    mechanism = "rewrite"

    change: str

    @property
    def what(self) -> str:
        return self.change

    def own_price(self) -> Price:
        return Price(0, "none of its own", 0, "nothing")
