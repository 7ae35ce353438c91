"""Tries two calls in both orders, to see whether a replica may answer the first one at once."""

from dataclasses import replace
from functools import cache, partial

from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    Machine,
    MachineCall,
    MachineState,
)


class CallPairTester:
    """Runs pairs of calls to find evidence that an operation is not free."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.run = cache(machine.run)

    def find_refutation(self, state: MachineState, free: MachineCall, other: MachineCall) -> str:
        """Return what goes wrong if `free` is answered while `other` is under way; or ""."""
        operations = self._machine.operations
        run = partial(self._run_call, state)
        first, second = run(state, free), run(state, other)
        if second.kind != "ok":
            return ""
        after = run(second.state, free)
        if first.kind != "ok":
            enabled = after.kind == "ok" and operations[other.operation].late
            return f"{free} succeeds only after the late call {other}" if enabled else ""
        later = run(state, replace(free, time=free.time + 1000))
        if (later.kind, later.rows) != (first.kind, first.rows):
            return f"the answer of {free} depends on the time"
        if not self._outcome_still_holds(first, state, second.state, free):
            return f"{other} changes the outcome of {free}"
        if operations[free.operation].late:
            return ""
        if not self._outcome_still_holds(second, state, first.state, other):
            return f"{free} changes the outcome of {other}"
        commute = run(first.state, other).state == after.state
        return "" if commute else f"the order of {free} and {other} changes the tables"

    def _run_call(self, start: MachineState, state: MachineState, call: MachineCall) -> CallOutcome:
        """Run a call in `state`, but let it read its stale tables in the state `start`."""
        reads_stale = start != state and self._machine.stale_tables(call.operation)
        return self.run(state, call, start) if reads_stale else self.run(state, call)

    def _outcome_still_holds(
        self, alone: CallOutcome, start: MachineState, state: MachineState, call: MachineCall
    ) -> bool:
        """Return whether the answer and the writes of a call are still right in another state."""
        then = self._run_call(start, state, call)
        written = self._machine.apply_writes(state, alone.writes)
        return then.kind == "ok" and then.rows == alone.rows and written == (then.state, ())
