"""Options that several commands share, and commands printed back as text."""

import functools
import math
import shlex
from collections.abc import Callable
from typing import Any

import click

from bloomish.cli.printing import remember_format
from bloomish.targets.target_spec import TargetSpec


class IntegerType(click.ParamType[int]):
    """An option that takes an integer with a given minimum."""

    name = "n"

    def __init__(self, minimum: int) -> None:
        self._minimum = minimum

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Return the number."""
        number: int = click.INT.convert(value, param, ctx)
        if number < self._minimum:
            self.fail(f"{value} is too small; the minimum is {self._minimum}.", param, ctx)
        return number


class SecondsType(click.ParamType[float]):
    """An option that takes a duration in seconds, with a lower limit."""

    name = "seconds"

    def __init__(self, minimum: float = 0) -> None:
        self._minimum = minimum

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the number of seconds."""
        seconds: float = click.FLOAT.convert(value, param, ctx)
        if math.isnan(seconds):
            self.fail(f"{value} is not a number of seconds.", param, ctx)
        if seconds < self._minimum:
            self.fail(f"{value} is too short; the minimum is {self._minimum:g}.", param, ctx)
        return seconds


class NameListType(click.ParamType[tuple[str, ...]]):
    """Names separated by commas, as a tuple without repetitions."""

    name = "names"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the names."""
        names = value.split(",") if isinstance(value, str) else value
        return tuple(dict.fromkeys(name.strip() for name in names if name.strip()))


Decorator = Callable[[Callable[..., Any]], Callable[..., Any]]

TARGET = click.argument("target", metavar="TARGET")
CLUSTER_FILE = click.option(
    "--cluster", "cluster_file", required=True, metavar="FILE", help="The cluster file."
)


def _note_slow_evaluator(context: click.Context, _: click.Parameter, which: str) -> str:
    """Say so if a command falls back on the slow evaluator.  A node says that in its log."""
    from bloomish.runtime.evaluate.evaluators import why_engine_is_unused

    if context.command.name != "node" and (why := why_engine_is_unused(which)):
        click.echo(f"NOTE: {why} (--evaluator reference hides this note)", err=True)
    return which


EVALUATOR = click.option(
    "--evaluator",
    type=click.Choice(["auto", "engine", "reference"]),
    default="auto",
    show_default=True,
    callback=_note_slow_evaluator,
    help="Evaluator that runs the rules; `auto` takes the engine if it is built.",
)
DRY_RUN = click.option("--dry-run", is_flag=True, help="Say what would happen, and change nothing.")
REPORT_FORMAT = click.option(
    "--format",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    expose_value=False,
    callback=remember_format,
    help="Output format. With json, each line is an object.",
)
FORMAT = click.option(
    "--format",
    "form",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Output format.",
)
FEEDS = click.option(
    "--feed",
    "feeds",
    multiple=True,
    metavar="[WHO:]INPUT=FILE",
    help="Insert the rows of a CSV or JSON lines file into an input. WHO is a node, a role (its "
    "nodes take turns) or ROLE-* (each node gets every row).",
)
NODES = click.option(
    "--nodes",
    type=NameListType(),
    default="",
    metavar="N|A,B,C",
    help="Number or names of the nodes, for a program without a cluster. A program with a roster "
    "gets several by default.",
)
CONVERGED = click.option(
    "--converged",
    type=NameListType(),
    default="",
    metavar="TABLE,...",
    help="Test that all nodes of a role hold the same rows of these collections at quiescence.",
)
SEED = click.option(
    "--seed",
    type=int,
    default=0,
    show_default=True,
    help="Seed of choose() and random().",
)
MECHANISM = click.option(
    "--with",
    "mechanism",
    type=click.Choice(["paxos", "2pc", "seal", "fifo"]),
    help="Insert only this mechanism: a log, two-phase commit, seals, or FIFO channels for "
    "replicas with one sender.",
)
ONE_GROUP = click.option(
    "--group",
    default="",
    metavar="ROLE",
    help="Change only this group of a partitioned service, such as shop3. No other group is "
    "contacted.",
)
SHARDS = click.option(
    "--shards",
    type=IntegerType(1),
    default=1,
    show_default=True,
    help="Split the inserted log into N logs by key, if every rule stays within one key.",
)


def rows_option(default: int) -> Decorator:
    """Return the option `--rows`: how many rows to generate for each input."""
    return click.option(
        "--rows",
        type=IntegerType(0),
        default=default,
        show_default=True,
        help="Number of made-up rows for each input of each node; --feed replaces them.",
    )


def coordination_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--coordinate`, `--with` and `--shards`, and pass the target on as a TargetSpec."""

    @functools.wraps(command)
    def with_spec(
        target: str, coordinate: bool | None, mechanism: str | None, shards: int, **options: Any
    ) -> Any:
        return command(TargetSpec(target, coordinate, mechanism or "", shards), **options)

    insert = click.option(
        "--coordinate/--no-coordinate",
        default=None,
        help="First insert the coordination that TARGET needs, or take it as written. Commands "
        "that run a program coordinate it by default; check, explore and ldfi do not.",
    )
    return insert(MECHANISM(SHARDS(with_spec)))


def replay_command_line(**changes: Any) -> str:
    """Return the running command as text, with some options changed.

    An option that is changed to None is left out, as is one that has its default value.
    """
    context = click.get_current_context()
    values = context.params | changes
    words = context.command_path.split()
    for parameter in context.command.params:
        value = values[parameter.name or ""]
        if isinstance(parameter, click.Argument):
            words += [value] if isinstance(value, str) else value
        elif value in (None, ()) or value == parameter.get_default(context):
            continue
        elif isinstance(parameter, click.Option) and parameter.is_flag:
            words.append((parameter.opts if value else parameter.secondary_opts)[0])
        elif parameter.multiple:
            words += [word for item in value for word in (parameter.opts[0], str(item))]
        else:
            text = ",".join(value) if isinstance(value, tuple) else str(value)
            words += [parameter.opts[0], text]
    return shlex.join(words)
