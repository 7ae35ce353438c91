"""The changes that would make an ordered operation free.  The prover tries each of them."""

from __future__ import annotations

from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.services.prover import Prover, Question


class Fixes:
    """Finds the fixes of a service whose `free` operations are known."""

    def __init__(self, prover: Prover, free: frozenset[str]) -> None:
        self.prover, self.written, self.free = prover, prover.written, free

    def of(self, operation: ir.Operation) -> Iterator[str]:
        """Yield the fixes of an ordered operation."""
        prover, name = self.prover, operation.name
        steps = ["remove `ordered=True`"] * operation.ordered
        steps += dict.fromkeys(fix for _, _, fix in prover.stamps.faults(name))
        first = next(prover.obstacles(name), None)
        if first is None:
            yield from [", and ".join(steps)] if steps else ()
        elif first.question.condition == "independent":  # so the other conditions hold
            others = [one.question.other for one in prover.obstacles(name)]
            if name not in others:
                yield ", and ".join((*steps, f"remove `late=True` from {', '.join(others)}"))
        elif not operation.late and not any(prover.obstacles(name, late=True)):
            late = "declare it with `late=True`; it may then take effect after its answer"
            questions = (Question("independent", other, name) for other in sorted(self.free))
            lost = ", ".join(one.question.operation for one in prover.unproved(questions))
            yield ", and ".join((*steps, late)) + f", and {lost} would be ordered" * bool(lost)

    def notes(self, name: str) -> tuple[str, ...]:
        """Return what escrow does, or would do, for an ordered operation."""
        counters = [
            t for t in self.prover.footprints.of(name).changes if t in self.written.counters
        ]
        if asked := [one for one in counters if self.written.counters[one].escrow]:
            return (
                f"{', '.join(asked)} has `escrow=True`, but this release has no escrow: "
                f"{name} goes through the log",
            )
        bounds = {one: self._bounds(one) for one in counters}
        without = frozenset[str]().union(*bounds.values())
        if not without or not Prover(self.written, without).is_free(name):
            return ()
        names = ", ".join(one for one in counters if bounds[one])
        return (
            f"only the lower bound of {names} needs the order; `escrow=True` is for this case, but "
            "this release still orders it",
        )

    def _bounds(self, counter: str) -> frozenset[str]:
        """Return the invariants that only say `counter(..., n) & (n < 0)`."""

        def is_bound(rule: ir.Rule) -> bool:
            match rule.body:
                case (ir.Atom(name, args, False), ir.Condition(ir.Binary("<", n, ir.Const(0)))):
                    return name == counter and args[-1] == n
            return False

        rules = self.prover.footprints.rules
        return frozenset(
            name
            for name in self.written.invariants
            if rules[name] and all(map(is_bound, rules[name]))
        )
