"""What happened in a recorded run, as lines that people can read."""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.ir.text import row_text
from bloomish.lattices.row_growth_detection import retracted_rows
from bloomish.lattices.values import Values
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from bloomish.runtime.trace.trace import Record, Rows, RunRecord, TickRecord

_QUIET = ("lost", "start", "stop", "unrecorded", "violated")
"""Events that say nothing about the story, or nothing new."""


def transcript_lines(records: Iterable[Record], cluster: SimulatedCluster) -> Iterator[str]:
    """Yield a line for each row that a user inserts or is shown, and for each fault."""
    wide = max(map(len, cluster.nodes))
    began = 0.0
    shown: set[tuple[str, str]] = set()
    for record in records:
        if isinstance(record, RunRecord):
            began = record.time
            continue
        if isinstance(record, TickRecord):
            texts = list(_tick_lines(record, cluster.member(record.node)))
            shown |= {(record.node, text) for text in texts}
        else:
            text = f"{record.what} {record.text}".strip()
            # A row that the story asks to see may already have been shown above, when it arrived.
            is_known = record.what in _QUIET or (record.node, text) in shown
            texts = [] if is_known else [text]
        yield from (f"{record.time - began:8.3f}  {record.node:<{wide}}  {text}" for text in texts)


def _tick_lines(record: TickRecord, member: ClusterMember) -> Iterator[str]:
    declared = {collection.name: collection for collection in member.program.collections}
    values = Values(member.program.lattices, member.externals.lattices)

    def some(rows: Rows, *wanted: ir.Kind) -> Iterator[str]:
        for name, held in rows.items():
            if name in declared and declared[name].kind in wanted:
                yield from (row_text(name, tuple(row)) for row in held)

    yield from some(record.inserts, "input", "channel")
    for rows in (record.events, record.added):
        yield from (f"VIOLATES {row}" for row in some(rows, "invariant"))
        yield from (f"shows {row}" for row in some(rows, "output"))
    retracted = {
        name: retracted_rows(declared[name], values, removed, record.added.get(name, ()))
        for name, removed in record.removed.items()
        if name in declared and declared[name].kind == "output"
    }
    yield from (f"no longer shows {row}" for row in some(retracted, "output"))
