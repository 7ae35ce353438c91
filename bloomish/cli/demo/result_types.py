"""The results that `bloomish demo` reports."""

from dataclasses import dataclass

from bloomish.analysis.check_result import Report
from bloomish.analysis.coordination.plan.coordination_plan import CoordinationPlan
from bloomish.cli.demo.shopping_cart_workload import CartRun
from bloomish.runtime.simulation.explore.counterexamples import RaceCounterexample


@dataclass(frozen=True)
class CartsDemoResult:
    """All results of one demo."""

    actions: int
    evaluator: str
    outcomes: tuple[CartRun, ...]
    checked: Report
    witness: RaceCounterexample
    plan: CoordinationPlan

    @property
    def contradictions(self) -> list[str]:
        """Carts and receipts on which replicas differ, although the analysis rules it out."""
        return [
            f"{outcome.cart.name}: {what} of {', '.join(outcome.diverged_sessions(what))}"
            for outcome in self.outcomes
            for what in ("carts", "receipts")
            if outcome.cart.must_agree and outcome.diverged_sessions(what)
        ]
