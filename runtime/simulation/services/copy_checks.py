"""Judges the copies that the calls of a partitioned service have read.

- A copy is a state that the copied tables have had in group 0.
- That state was the newest one until recently: within the bound of each table that is read.
- After a session has changed a copied table, its operations read no copy from before that change.
"""

from collections.abc import Callable, Iterator
from math import inf

from bloomish.runtime.simulation.services.call_history import ServiceHistory, ServiceViolation
from bloomish.runtime.simulation.services.reference_machine import Machine, MachineState

CLOCK_SLACK = 5.0
"""The seconds by which the time of a group may differ from the true time, with right clocks."""


def check_copies(
    machine: Machine,
    history: ServiceHistory,
    state_after_write: Callable[[str], MachineState | None],
) -> Iterator[ServiceViolation]:
    """Yield the violations.  `state_after_write` gives the copied tables after a call."""
    states = [state for state, _ in history.shared_states]
    ends = [*(moment for _, moment in history.shared_states[1:]), inf]
    last_place = {state: place for place, state in enumerate(states)}
    for call in history.copy_reads:
        if call.copies not in last_place:
            yield ServiceViolation("a copy was torn", f"{call} read {call.copies}")
            continue
        tables = machine.tables_read(call.operation) & machine.copied.keys()
        bound = min((machine.copied[table] for table in tables), default=inf)
        age = call.time - ends[last_place[call.copies]]
        if age > bound + CLOCK_SLACK and not history.has_wrong_clock:
            yield ServiceViolation("a copy was too old", f"{call} read a copy of {age:.0f} s ago")

    copies_by_id = {call.id: call.copies for call in history.copy_reads}
    written: dict[str, int] = {}
    """For each session: the earliest place in `states` that has its last change."""
    for exchange in history.exchanges:
        if exchange.answer is None or exchange.lost_session:
            continue
        seen = copies_by_id.get(exchange.call.id)
        first_attempt = next(
            other for other in history.exchanges if other.call.id == exchange.call.id
        )
        if seen in last_place and first_attempt is exchange:
            if last_place[seen] < written.get(exchange.session, 0):
                yield ServiceViolation("a session went back", f"{exchange} read {seen}")
        if (
            exchange.answer.kind == "ok"
            and (state := state_after_write(exchange.call.id)) in states
        ):
            written[exchange.session] = max(written.get(exchange.session, 0), states.index(state))
