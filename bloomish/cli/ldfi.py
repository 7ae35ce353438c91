"""`bloomish ldfi`: faults that break a program, or a certificate that there are none.

The search is lineage-driven fault injection (Alvaro et al., SIGMOD 2015).
"""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import click

from bloomish import ir
from bloomish.cli.options import (
    FEEDS,
    FORMAT,
    NODES,
    TARGET,
    IntegerType,
    coordination_options,
    replay_command_line,
    rows_option,
)
from bloomish.cli.printing import print_json, print_lines, print_warning, write_file, write_trace
from bloomish.cli.progress import ProgressLine
from bloomish.ir.errors import BloomishError
from bloomish.readers.dedalus import read_dedalus
from bloomish.runtime.simulation.ldfi import sweep_report
from bloomish.runtime.simulation.ldfi.cluster_to_dedalus import LineageUnsupported, global_program
from bloomish.runtime.simulation.ldfi.exhaustive_search import try_all_fault_sets
from bloomish.runtime.simulation.ldfi.fault_model import CrashMode, FaultBounds
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch, FaultSearchResult
from bloomish.runtime.simulation.ldfi.fault_sweep import sweep_faults
from bloomish.runtime.simulation.ldfi.pre_post_conditions import specification_collections
from bloomish.runtime.simulation.ldfi.report import (
    CERTIFIED,
    COUNTEREXAMPLE,
    as_json,
    lineage_dot,
    report_lines,
    verdict_word,
)
from bloomish.runtime.simulation.ldfi.trace_records import trace_records
from bloomish.runtime.simulation.world.dedalus_node import check_nodes, mentioned_nodes
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import (
    Insert,
    inserts_from_feeds,
    overlapping_inserts,
)
from bloomish.runtime.trace.trace import to_line
from bloomish.targets.target_spec import TargetSpec

STATUS = {CERTIFIED: 0, COUNTEREXAMPLE: 1}
STOPPED = 3
NUMBERED = "one node numbers all"
"""The text by which the guard of a sequencer is recognised."""
SEQUENCER = "a log of several nodes is kept by one of them here, which numbers and repeats"


@click.command()
@TARGET
@click.argument("more", metavar="[FILE.ded]...", nargs=-1)
@NODES
@rows_option(1)
@FEEDS
@click.option("--eot", type=IntegerType(1), required=True, help="Number of the last tick of a run.")
@click.option(
    "--eff",
    type=IntegerType(0),
    default=0,
    show_default=True,
    help="Messages can get lost only in ticks before this one.",
)
@click.option(
    "--crashes",
    type=IntegerType(0),
    default=0,
    show_default=True,
    help="Maximum number of nodes that crash.",
)
@click.option(
    "--crash",
    "mode",
    type=click.Choice(["zombie", "frozen"]),
    default="zombie",
    show_default=True,
    help="zombie: a crashed node sends nothing; frozen: it does nothing at all.",
)
@click.option(
    "--exhaustive", is_flag=True, help="Try every set of faults instead of following the lineage."
)
@click.option(
    "--limit",
    type=IntegerType(1),
    help="Give up after this many states, or steps of the solver, with exit status 3.",
)
@click.option(
    "--trace", type=click.Path(path_type=Path), help="Write a trace of the failed run to this file."
)
@click.option(
    "--lineage",
    type=click.Path(path_type=Path),
    help="Write the lineage of `post` to this file (.dot).",
)
@FORMAT
@coordination_options
def ldfi(
    target: TargetSpec,
    more: tuple[str, ...],
    nodes: tuple[str, ...],
    rows: int,
    feeds: Sequence[str],
    eot: int,
    eff: int,
    crashes: int,
    mode: CrashMode,
    exhaustive: bool,
    limit: int | None,
    trace: Path | None,
    lineage: Path | None,
    form: str,
) -> int:
    """Search for faults that break a program, or certify that there are none.

    \b
    Examples:
        bloomish ldfi programs/dedalus/broadcast_retry.ded --nodes a,b,c --eot 6 --eff 4
        bloomish ldfi two.ded agreement.ded --nodes C,a,b --eot 9 --eff 1 --crashes 1
        bloomish ldfi programs/user_names.py --coordinate --eot 7 --eff 3

    The program says what must hold at the end: `post(X)` wherever `pre(X)` holds. Python programs
    can also use `invariant` and `eventually`. The lineage of each row says which faults take it
    away, and a solver combines them. Programs with lattices, functions or FIFO channels have no
    lineage; for them, all faults are tried. Several .ded files make one program.

    Exit status: 0 if no faults within the bounds break the program, 1 if some do, 3 if --limit was
    reached first, or if nothing put the program to the test.
    """
    targets = (target.text, *more)
    notes: list[str] = []
    program: ir.Program | None
    dedalus = all(text.lower().endswith(".ded") for text in targets)
    if dedalus and not target.coordinate:
        reading = read_dedalus([Path(text) for text in targets])
        program = reading.program
        notes = list(map(str, reading.warnings))
        if not nodes:
            names = ",".join(mentioned_nodes(program)) or "a,b,c"
            raise BloomishError("a .ded program needs nodes", fix=f"write --nodes {names}")
        check_nodes(program, nodes)
    else:
        if more and not dedalus:
            raise BloomishError("only .ded files can be combined into one program")
        cluster = load_cluster(target, nodes, "sequencer")
        inserts = (
            inserts_from_feeds(feeds, 1, cluster) if feeds else overlapping_inserts(cluster, rows)
        )
        nodes = cluster.nodes
        if target.coordinate and _has_sequencer(cluster):
            notes = [SEQUENCER]
        program = cluster.database or _lineage_program(cluster, inserts, eot)
    bounds = FaultBounds(nodes, eot, eff, crashes, mode)
    if program is None:
        if exhaustive or lineage is not None or trace is not None:
            raise BloomishError(
                "--exhaustive, --trace and --lineage need a program with lineage; the faults of "
                "this one are tried tick by tick"
            )
        return _try_all_faults(cluster, inserts, bounds, limit, notes, form)
    with ProgressLine() as progress:
        attack = FaultSearch(program, bounds, limit, progress)
        verdict = try_all_fault_sets(attack) if exhaustive else attack.search()
    warnings = [*notes, *_bound_mismatch_warnings(program, bounds)]
    if form == "json":
        print_json(as_json(verdict, warnings))
    else:
        for warning in (*warnings, *verdict.warnings):
            print_warning(warning)
        print_lines(report_lines(verdict, _replay_command()))
    _write_requested_files(verdict, trace, lineage, " ".join((str(target), *more)))
    return STATUS.get(verdict_word(verdict), STOPPED)


def _replay_command() -> str:
    return replay_command_line(limit=None, trace=None, lineage=None, form=None)


def _has_sequencer(cluster: SimulatedCluster) -> bool:
    """Return whether a log with several nodes is run by a single one of them, a sequencer."""
    holder_counts = Counter(
        (member.program.name, guard.scope)
        for member in cluster.members
        for guard in member.program.guards
        if NUMBERED in guard.by
    )
    return any(count > 1 for count in holder_counts.values())


def _lineage_program(
    cluster: SimulatedCluster, inserts: Sequence[Insert], eot: int
) -> ir.Program | None:
    """Return all nodes as one program, whose lineage tells which faults to try.

    Return None if lineage cannot be followed.  That is so for programs with lattices or functions,
    and for the properties `invariant` and `eventually`.
    """
    if not specification_collections(cluster):
        raise BloomishError(
            f"{cluster.target}: the program does not say what must hold at the end of a run",
            fix="declare an `invariant`, an `eventually`, or `pre` and `post`",
        )
    if any(cluster.collections("invariant", "eventually")):
        return None
    try:
        return global_program(cluster, inserts, eot)
    except LineageUnsupported:
        return None


def _try_all_faults(
    cluster: SimulatedCluster,
    inserts: Sequence[Insert],
    bounds: FaultBounds,
    limit: int | None,
    notes: list[str],
    form: str,
) -> int:
    """Try all faults, tick by tick."""
    with ProgressLine() as progress:
        swept = sweep_faults(cluster, inserts, bounds, limit, progress=progress)
    if form == "json":
        print_json(sweep_report.as_json(swept, notes))
    else:
        for note in notes:
            click.echo(f"note: {note}", err=True)
        print_lines(sweep_report.report_lines(swept, _replay_command()))
    return STATUS.get(sweep_report.verdict_word(swept), STOPPED)


def _bound_mismatch_warnings(program: ir.Program, bounds: FaultBounds) -> list[str]:
    """Return warnings about bounds that do not fit the facts of the program."""
    late = sorted({facts.at for facts in program.facts if facts.at and facts.at > bounds.eot})
    if not late:
        return []
    return [f"facts at {', '.join(map(str, late))} come after the end, {bounds.eot}"]


def _write_requested_files(
    verdict: FaultSearchResult, trace: Path | None, lineage: Path | None, title: str
) -> None:
    """Write the files that were asked for, about the failed run or the run without faults."""
    found = verdict.counterexample
    run, missed = (found.run, found.missed) if found else (verdict.good, ())
    if trace is not None:
        write_trace(trace, map(to_line, trace_records(run, verdict.bounds, title, missed)))
    if lineage is not None:
        graph = "\n".join(lineage_dot(verdict)) + "\n"
        write_file(lineage, graph, "graph of a lineage", b"digraph lineage")
