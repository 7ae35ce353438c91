"""`bloomish history`: checks a recorded history for linearizability."""

import json
from pathlib import Path
from typing import Any

import click

from bloomish.cli.options import FORMAT, IntegerType, SecondsType
from bloomish.cli.printing import print_lines
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.linearizability.history import read_history
from bloomish.runtime.simulation.linearizability.linearizable import SECONDS, STATES, linearizable
from bloomish.runtime.simulation.linearizability.models import (
    MODELS,
    InvalidOperation,
    find_model,
    infer_model,
)
from bloomish.runtime.simulation.linearizability.report import (
    judgement_as_json,
    report_lines,
    summary_line,
)
from bloomish.runtime.simulation.linearizability.sequential_consistency import (
    check_sequential_consistency,
)

PROPERTIES = {"linearizable": "linearizable", "sequential": "sequentially consistent"}
STATUS = {"yes": 0, "no": 1, "unknown": 3}


@click.command()
@click.argument("file", metavar="FILE", type=click.Path(path_type=Path))
@click.option(
    "--model",
    type=click.Choice([*MODELS]),
    help="Kind of object behind each key; by default what the file says, or what fits its "
    "operations.",
)
@click.option(
    "--initial",
    metavar="JSON",
    help="First value of each object; by default what the file says.",
)
@click.option(
    "--consistency",
    type=click.Choice(list(PROPERTIES)),
    default="linearizable",
    show_default=True,
    help="Property to check.",
)
@click.option(
    "--states",
    type=IntegerType(1),
    default=STATES,
    show_default=True,
    help="Give up after this many states.",
)
@click.option(
    "--timeout",
    "seconds",
    type=SecondsType(),
    default=SECONDS,
    show_default=True,
    help="Give up after this many seconds.",
)
@FORMAT
def history(
    file: Path,
    model: str | None,
    initial: str | None,
    consistency: str,
    states: int,
    seconds: float,
    form: str,
) -> int:
    """Check whether a recorded history of operations is linearizable.

    \b
    Examples:
        bloomish history run.jsonl
        bloomish history - --model lock --format json < run.jsonl

    A history is linearizable if each operation could have taken effect at one moment between its
    call and its answer. If it is not, the command prints the operation that no order explains.

    Exit status: 0 if the history passes, 1 if it does not, 3 if a limit was reached first, or if
    no operation was answered.
    """
    recorded = read_history(file)
    kind = model or recorded.header.model or infer_model(recorded.operations)
    if kind not in MODELS:
        raise BloomishError(f"{recorded.name}:1: no model {kind!r}; there are {', '.join(MODELS)}")
    first = recorded.header.initial if initial is None else _parse_initial_value(initial)
    judge = linearizable if consistency == "linearizable" else check_sequential_consistency
    try:
        judgement = judge(recorded, find_model(kind), first, states=states, seconds=seconds)
    except InvalidOperation as fault:
        raise BloomishError(f"{recorded.name}: {fault}") from None
    except ValueError:
        value = json.dumps(first, ensure_ascii=False)
        raise BloomishError(f"{recorded.name}: a {kind} cannot start as {value}") from None
    except RecursionError:
        raise BloomishError(f"{recorded.name}: a value is nested too deeply") from None
    if judgement.verdict == "yes" and all(
        operation.outcome != "ok" for operation in recorded.operations
    ):
        why = f"{recorded.name}: nothing was tested, because no operation was answered"
        data = judgement_as_json(judgement, consistency, kind) | {"verdict": "unknown", "why": why}
        click.echo(json.dumps(data, ensure_ascii=False) if form == "json" else why)
        return STATUS["unknown"]
    if form == "json":
        click.echo(json.dumps(judgement_as_json(judgement, consistency, kind), ensure_ascii=False))
    else:
        click.echo(summary_line(judgement, judgement.verdict, PROPERTIES[consistency], kind))
        print_lines(report_lines(judgement))
    return STATUS[judgement.verdict]


def _parse_initial_value(initial: str) -> Any:
    try:
        return json.loads(initial)
    except (ValueError, RecursionError) as fault:
        raise BloomishError(f"--initial {initial}: not JSON: {fault}") from None
