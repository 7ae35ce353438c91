"""Writes a run in the trace format that `bloomish trace` draws."""

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.ir.text import row_text
from bloomish.runtime.simulation.ldfi.execution import RecordedRun
from bloomish.runtime.simulation.ldfi.fault_model import FaultBounds, crash_times
from bloomish.runtime.simulation.ldfi.formatting import is_down, messages_between_nodes
from bloomish.runtime.simulation.ldfi.rule_compiler import Row
from bloomish.runtime.simulation.world.property_collections import POST
from bloomish.runtime.trace.trace import EventRecord, Receive, Record, RunRecord, Send, TickRecord


def trace_records(
    run: RecordedRun, bounds: FaultBounds, target: str, missed: Sequence[Row] = ()
) -> Iterator[Record]:
    """Yield one record per node and tick, and one for each crash and lost message.

    `missed` are the rows that the run should have led to.
    """
    yield RunRecord(target, bounds.nodes, "simulator")
    sent = messages_between_nodes(run)
    numbered = {
        key: f"{key[1]}>{key[2]}#{number}" for number, key in enumerate(sorted(sent), start=1)
    }
    crashed = crash_times(run.faults)
    for time in range(1, bounds.eot + 1):
        for node in bounds.nodes:
            if crashed.get(node) == time:
                yield EventRecord("crashed", node, float(time), tick=time)
            if bounds.mode == "frozen" and is_down(run, node, time):
                continue
            out = {key: rows for key, rows in sent.items() if key[:2] == (time, node)}
            came = {
                key: rows
                for key, rows in sent.items()
                if (key[0], key[2]) == (time - 1, node) and run.arrives(key[1], node, time - 1)
            }
            held, before = (_node_rows(run, node, at) for at in (time, time - 1))
            yield TickRecord(
                node,
                time,
                float(time),
                receives=[
                    Receive(numbered[key], key[1], _group_by_collection(rows))
                    for key, rows in sorted(came.items())
                ],
                sends=[
                    Send(numbered[key], key[2], _group_by_collection(rows))
                    for key, rows in sorted(out.items())
                ],
                added=_group_by_collection([row for row in held if row not in before]),
                removed=_group_by_collection([row for row in before if row not in held]),
            )
            lost = [numbered[key] for key in sorted(out) if not run.arrives(node, key[2], time)]
            if lost:
                yield EventRecord("lost", node, float(time), ids=lost, tick=time)
    for row in missed:
        text = f"{row_text(POST, row)} does not hold at the end"
        yield EventRecord("violated", "", float(bounds.eot), text, tick=bounds.eot)


def _node_rows(run: RecordedRun, node: str, time: int) -> dict[tuple[str, Row], None]:
    """Return the rows of a node, each with its collection.

    The first column of each row is the node.
    """
    return {
        (name, row[1:]): None
        for name, rows in run.ticks[time].content.items()
        if "@" not in name and name != ir.CLOCK
        for row in rows
        if len(row) > 1 and row[0] == node
    }


def _group_by_collection(
    rows: list[tuple[str, tuple[object, ...]]],
) -> dict[str, list[tuple[object, ...]]]:
    found: dict[str, list[tuple[object, ...]]] = {}
    for collection, row in sorted(rows, key=str):
        found.setdefault(collection, []).append(row)
    return found
