"""Reads or records a trace for a command, and finds its program."""

import re
from collections.abc import Sequence
from pathlib import Path

from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.notation.elaborate import Compiled
from bloomish.readers.text_decoding import stream_lines
from bloomish.runtime.inspect.why.trace_questions import TracedRun
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import FaultSchedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.trace.trace import Record, RunRecord, read
from bloomish.targets.target_spec import TargetSpec

_SPEC = re.compile(r"(.*?)( --coordinate)?(?: --with (\w+))?(?: --shards (\d+))?", re.DOTALL)
"""Matches the text form of a `TargetSpec`: the target, and then its options."""


def read_trace(file: Path) -> list[Record]:
    """Return the records of a file; raise BloomishError."""
    try:
        with file.open("rb") as stream:
            # A kill can end a record within a character, so a node's own file is read as bytes.
            marked = stream.peek(2)[:1] in (b"\xef", b"\xfe", b"\xff")
            return list(read(stream_lines(stream, str(file)) if marked else stream))
    except OSError as failure:
        raise BloomishError(f"{failure.filename or file}: {failure.strerror}") from None
    except ValueError as failure:
        raise BloomishError(f"{file}: not a trace: {failure}") from None


def is_library_trace(records: Sequence[Record]) -> bool:
    """Return whether a trace's target is in `bloomish.programs`, so it loads no foreign code."""
    first = next((record.target for record in records if isinstance(record, RunRecord)), "")
    text = (_SPEC.fullmatch(first) or ("", ""))[1]
    return bool(re.fullmatch(r"bloomish\.programs(\.(?![pP][yY]\b)\w+)+(:\w+)?", text))


def load_recorded_run(records: Sequence[Record], program: str | None = None) -> TracedRun:
    """Load the program that a trace names, or else `program`; raise BloomishError."""
    first = next((record for record in records if isinstance(record, RunRecord)), None)
    if first is None and program is None:
        raise BloomishError("the trace does not name its program", fix="add `--program TARGET`")
    ticking = (
        record.node for record in records if not isinstance(record, RunRecord) and record.node
    )
    first = first or RunRecord("", tuple(dict.fromkeys(ticking)), "processes")
    written = _SPEC.fullmatch(first.target)
    assert written is not None
    text, coordinate, mechanism, shards = written.groups("")
    try:
        spec = TargetSpec(program or text, bool(coordinate), mechanism, int(shards or 1))
        target = load_target(spec)
    except BloomishError as error:
        raise BloomishError(
            f"cannot load the program of the trace: {error}",
            fix="go to the folder in which it ran, or name it with `--program TARGET`",
        ) from None
    cluster = cluster_of_target(target, () if target.cluster else first.nodes)
    return run_from_records(cluster, records, first.seed)


def record_simulation(
    settings: SimulationSettings, seed: int, schedule: FaultSchedule | None = None
) -> list[Record]:
    """Simulate one run, and return its trace."""
    recorder = TraceRecorder()
    run_seed(settings, seed, schedule, recorder)
    return recorder.records


def simulated_run(target: str, seed: int) -> TracedRun:
    """Return the run that `bloomish sim TARGET --seed SEED` does."""
    cluster = cluster_of_target(load_target(TargetSpec(target)), several=3)
    settings = SimulationSettings(cluster, parse_rates("default"))
    return run_from_records(cluster, record_simulation(settings, seed), seed)


def run_from_records(cluster: SimulatedCluster, records: Sequence[Record], seed: int) -> TracedRun:
    """Return the `TracedRun` that the trace `records` of a cluster describe."""
    programs = {
        member.node: Compiled(member.program, member.externals) for member in cluster.members
    }
    return TracedRun(records, programs, cluster.rosters, seed)
