"""The changes that would make an ordered operation free.  The prover tries each of them."""

from __future__ import annotations

from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.services.bounds import asked_for, bounds_of
from bloomish.analysis.services.prover import Prover, Question

COST = "if a replica dies, nobody can spend its share until it is back or removed"
"""What escrow costs."""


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

    def escrow(self, operation: ir.Operation) -> Iterator[str]:
        """Yield the fix `escrow=True`, if that would let an ordered operation be answered early."""
        written, name = self.written, operation.name
        dropped = {rule.head for rule in written.program.rules if rule.op == "<-"}
        bounded = frozenset[str]().union(
            *bounds_of(written, written.counters.keys() - dropped).values()
        )
        more = self.prover.lowers(name, bounded - asked_for(written))
        if more and not operation.ordered and self.prover.with_escrow(more).is_free(name):
            yield (
                f"declare {', '.join(more)} with `escrow=True`; each replica then spends a share "
                f"of its own, but {COST}"
            )

    def notes(self, name: str) -> Iterator[str]:
        """Yield why `escrow=True` has no effect on a counter that an operation lowers."""
        asked = {one.name for one in self.written.counters.values() if one.escrow}
        for one in self.prover.lowers(name, asked - asked_for(self.written)):
            columns = "_, " * self.written.key_size(one)
            yield (
                f"`escrow=True` has no effect on {one}: it needs an invariant that only says "
                f"`{one}({columns}n) & (n < 0)`"
            )
