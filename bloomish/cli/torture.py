"""`bloomish torture`: real processes under faults, judged by what their clients saw."""

import asyncio
import json
import shlex
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Any

import click

from bloomish.analysis.load_with_coordination import load_in_default_mode
from bloomish.cli.options import (
    EVALUATOR,
    FORMAT,
    TARGET,
    IntegerType,
    SecondsType,
    coordination_options,
    replay_command_line,
)
from bloomish.cli.printing import print_lines, worst_status
from bloomish.cli.progress import ProgressLine
from bloomish.ir.errors import BloomishError
from bloomish.output_files import make_folder
from bloomish.runtime.simulation.linearizability.report import (
    judgement_as_json,
    report_lines,
    summary_line,
)
from bloomish.runtime.simulation.torture import process_faults
from bloomish.runtime.simulation.torture.lasting_cuts import LASTING
from bloomish.runtime.simulation.torture.ops_file import OperationsSection, read_operations
from bloomish.runtime.simulation.torture.run import (
    TortureResult,
    TortureSettings,
    planned_faults,
    resize_cluster,
    run_torture,
)
from bloomish.runtime.simulation.world.fault_schedule import format_schedule, parse_schedule
from bloomish.targets.roles_and_nodes import Roles, target_roles
from bloomish.targets.target_spec import TargetSpec

KINDS = process_faults.KINDS


@click.command()
@TARGET
@click.option(
    "--operations",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="File that says which row starts a read, a write, ..., and which row answers it. By "
    "default NAME.ops beside the program NAME.py, or in the folder data there.",
)
@click.option(
    "--size",
    "sizes",
    multiple=True,
    metavar="ROLE=N",
    help="Number of nodes of a role, such as replica=5.",
)
@click.option("--runs", type=IntegerType(1), default=1, show_default=True, help="Number of runs.")
@click.option("--seed", type=int, default=0, show_default=True, help="Seed of the first run.")
@click.option(
    "--for",
    "seconds",
    type=SecondsType(1),
    default=10.0,
    show_default=True,
    help="Duration of each run, in seconds.",
)
@click.option(
    "--faults",
    default=",".join(KINDS),
    show_default=True,
    metavar="KINDS",
    help=f"Kinds of faults to inject, separated by commas, or `none`. `{LASTING}` adds cuts in one "
    "direction, during which a majority must answer.",
)
@click.option(
    "--schedule", metavar="FAULTS", help="Inject exactly these faults, as a failed run prints them."
)
@click.option(
    "--clients",
    type=IntegerType(1),
    default=4,
    show_default=True,
    help="Number of clients for each kind of object.",
)
@click.option(
    "--timeout",
    type=SecondsType(0.01),
    default=1.0,
    show_default=True,
    help="Seconds after which an operation without an answer counts as unknown.",
)
@click.option(
    "--recovery",
    type=SecondsType(1),
    default=30.0,
    show_default=True,
    help="Seconds after the last fault within which every client must get an answer.",
)
@click.option(
    "--data",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Folder for durable tables during a run; a folder in memory (/dev/shm) allows more load.",
)
@click.option(
    "--histories",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Keep all histories in this folder; by default only those of failed runs are kept.",
)
@EVALUATOR
@FORMAT
@coordination_options
def torture(
    target: TargetSpec,
    operations: Path | None,
    sizes: Sequence[str],
    runs: int,
    seed: int,
    seconds: float,
    faults: str,
    schedule: str | None,
    clients: int,
    timeout: float,
    recovery: float,
    data: Path | None,
    histories: Path | None,
    evaluator: str,
    form: str,
) -> int:
    """Kill, stop and cut off real processes while clients use them.

    \b
    Examples:
        bloomish torture programs/register.py
        bloomish torture programs/register.py --no-coordinate
        bloomish torture programs/multipaxos.py --size replica=5 --size client=2 --runs 20

    The history of the clients' operations is then checked for linearizability. A service needs no
    file of operations: its calls are invented, and one machine judges their answers.

    Exit status: 0 if every history is linearizable and every client got an answer after the last
    fault, 1 if not, 3 if a check reached its limit first, or if an operation was never answered.
    """
    declared = resize_cluster(
        target_roles(load_in_default_mode(target)), dict(map(_parse_role_size, sizes))
    )
    _check_folders(data, histories)
    wanted = None
    if schedule is not None:
        wanted = parse_schedule(
            schedule, [*dict.fromkeys((*declared.nodes, *declared.process_names))]
        )
        process_faults.check_schedule(wanted)
    run: Callable[[TortureSettings, int], Coroutine[Any, Any, TortureResult]] = run_torture
    sections: tuple[OperationsSection, ...] = ()
    if operations is None and any(role.program.service for role in declared.roles):
        from bloomish.runtime.simulation.services.torture_run import torture_services as run
    else:
        sections = read_operations(operations or _find_operations_file(declared), declared)
    settings = TortureSettings(
        declared,
        sections,
        seconds,
        _parse_fault_kinds(faults),
        wanted,
        clients,
        timeout=timeout,
        recovery=recovery,
        evaluator=evaluator,
        data=data,
        folder=histories,
    )
    statuses = set()
    for run_seed in range(seed, seed + runs):
        if form == "text":
            click.echo(
                f"seed {run_seed}: "
                f"{format_schedule(planned_faults(settings, run_seed)) or 'no faults'}"
            )
        outcome = asyncio.run(_await_with_progress(run(settings, run_seed), run_seed, evaluator))
        again = reproduce_command(run_seed, format_schedule(outcome.schedule))
        if form == "json":
            click.echo(json.dumps(_outcome_data(outcome, again), ensure_ascii=False))
        else:
            print_lines(_outcome_lines(outcome, again), "  ")
        statuses.add(outcome.status)
    return worst_status(statuses)


async def _await_with_progress(
    running: Coroutine[Any, Any, TortureResult], seed: int, evaluator: str
) -> TortureResult:
    """Return the result of a run, and show meanwhile for how long it has been running."""
    began = time.monotonic()
    with ProgressLine(evaluator) as line:
        showing = asyncio.create_task(
            line.refresh_until_cancelled(
                lambda: f"seed {seed} has run for {time.monotonic() - began:.0f} s"
            )
        )
        try:
            return await running
        finally:
            showing.cancel()


def reproduce_command(seed: int, schedule: str) -> str:
    """Return a command for the same faults and load; processes may still behave differently."""
    return replay_command_line(
        seed=seed, schedule=schedule, faults=None, runs=None, histories=None, form=None
    )


def _check_folders(data: Path | None, histories: Path | None) -> None:
    if data is not None and not data.is_dir():
        raise BloomishError(f"--data {data}: there is no such folder")
    if histories is not None:
        try:
            make_folder(histories)
        except OSError as fault:
            raise BloomishError(f"--histories {histories}: {fault.strerror}") from None


def _find_operations_file(declared: Roles) -> Path:
    """Find the file of operations that belongs to a program."""
    missing: dict[str, None] = {}
    for role in declared.roles:
        program = Path(role.program.span.file)
        for file in (program.with_suffix(".ops"), program.parent / "data" / f"{program.stem}.ops"):
            if file.is_file():
                return file
            missing[str(file)] = None
    raise BloomishError(f"--operations FILE is needed: there is none of {', '.join(missing)}")


def _parse_role_size(text: str) -> tuple[str, int]:
    role, equals, number = text.partition("=")
    if not equals or not number.isdecimal() or not int(number):
        raise BloomishError(f"--size {text}: write ROLE=N, such as replica=5")
    return role, int(number)


def _parse_fault_kinds(text: str) -> tuple[str, ...]:
    kinds = tuple(word.strip() for word in text.split(",") if word.strip() not in ("", "none"))
    for kind in kinds:
        if kind not in (known := (*KINDS, LASTING)):
            raise BloomishError(f"--faults {text}: there are {', '.join(known)}; or `none`")
    return kinds


# -------------------------------------------------------------------- the report


def _outcome_lines(outcome: TortureResult, again: str) -> Iterator[str]:
    counts = outcome.counts
    recovered = ""
    if outcome.recovered is not None:
        recovered = f"; all answered {outcome.recovered:.1f} s after the last fault"
    yield (
        f"{counts.get('ok', 0):,} answered, {counts.get('info', 0):,} of unknown outcome, "
        f"{counts.get('fail', 0):,} not done{recovered}"
    )
    for name, judgement in outcome.judgements.items():
        yield summary_line(judgement, judgement.verdict, "linearizable", name)
        yield from report_lines(judgement)
    for operation in outcome.untested:
        why = "no client got an answer to one" if outcome.judgements else "no call of it succeeded"
        yield f"NOT TESTED: {operation}, because {why}"
    yield from (f"NOT DECIDED: {why}" for why in outcome.undecided)
    if not outcome.judgements and not outcome.problems and not outcome.undecided:
        yield "one machine gives the same answers and the same tables"
    yield from outcome.problems
    if outcome.status:
        for path in outcome.histories.values():
            yield f"bloomish history {shlex.quote(str(path))}"
        yield f"again: {again}"


def _outcome_data(outcome: TortureResult, again: str) -> dict[str, Any]:
    return {
        "seed": outcome.seed,
        "status": outcome.status,
        "faults": [str(fault) for fault in outcome.schedule],
        "operations": outcome.counts,
        "seconds": round(outcome.seconds, 3),
        "recovered": None if outcome.recovered is None else round(outcome.recovered, 3),
        "histories": [
            judgement_as_json(judgement, "linearizable", name)
            for name, judgement in outcome.judgements.items()
        ],
        "files": {name: str(path) for name, path in outcome.histories.items()},
        "untested": outcome.untested,
        "undecided": outcome.undecided,
        "problems": outcome.problems,
        "again": again,
    }
