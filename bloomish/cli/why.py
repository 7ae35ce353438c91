"""`bloomish why`: how a row was derived.  `bloomish why-not` shares its options."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from typing import Any

import click

from bloomish.cli.options import FORMAT, IntegerType
from bloomish.cli.printing import print_json
from bloomish.cli.row_source_options import ReadTarget, read_target_options
from bloomish.ir.errors import BloomishError
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import LINES, render_lines
from bloomish.runtime.inspect.why.live_state import read_live_state
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.question_parsing import WhyAnswer, answer_question, parse_question

_OPTIONS = (
    click.argument("row", metavar="ROW"),
    read_target_options,
    click.option(
        "--trace",
        type=click.Path(path_type=Path),
        help="Ask about a run that `sim`, `run` or `ldfi` has recorded in this file.",
    ),
    click.option("--sim", metavar="TARGET", help="Ask about a run that is simulated now."),
    click.option("--seed", type=int, help="The seed of that run, as for `sim`; by default 0."),
    click.option("--tick", type=IntegerType(1), help="In a run, ask about this tick of the node."),
    click.option(
        "--limit",
        type=IntegerType(1),
        default=LINES,
        show_default=True,
        help="Stop expanding the derivation after about this many lines.",
    ),
    FORMAT,
)


def why_options(command: Callable[..., int]) -> Callable[..., int]:
    """Add the argument and the options of `why` and `why-not`."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


@click.command()
@why_options
def why(**options: Any) -> int:
    """Show how a row was derived, down to the stored rows.

    \b
    Examples:
        bloomish why 'free("gig", "A1")' --cluster cluster.toml
        bloomish why 'buy("ada", "gig")' --cluster cluster.toml
        bloomish why 'shared(_, _, _, _)' --trace run.jsonl

    `_` in ROW stands for any value. In a trace, the derivation goes on across ticks and messages,
    back to the inputs.

    If ROW is a call of a service, the command says what would refuse it now, or what it would
    answer and write. The call is not made.

    Exit status: 0 if the row is there, or is a call. 1 if it is missing; the command then says why.
    """
    return explain_row(True, **options)


def explain_row(
    wanted: bool,
    row: str,
    place: ReadTarget,
    trace: Path | None,
    sim: str | None,
    seed: int | None,
    tick: int | None,
    limit: int,
    form: str,
) -> int:
    """Print why a row is there or missing, and return the exit status.

    `wanted` is true for `why`, and false for `why-not`.  The status is 1 if `why` finds the row
    missing, or if `why-not` finds it present.
    """
    is_run = trace is not None or sim is not None
    is_node = bool(place.cluster_file or place.store) if is_run else place.names_node_or_store
    if is_node + (trace is not None) + (sim is not None) != 1:
        raise BloomishError(
            "name one place to ask",
            fix="give one of `--cluster FILE`, `--node HOST:PORT`, "
            "`--store FILE`, `--trace FILE` and `--sim TARGET`",
        )
    if is_node and tick is not None:
        raise BloomishError("only a recorded run has earlier ticks", fix="leave out `--tick`")
    if sim is None and seed is not None:
        raise BloomishError("a seed names a simulated run", fix="add `--sim TARGET`")
    if is_node:
        with _open_node_or_store(place) as state:
            found = answer_question(parse_question(row, state.rules), [state], RowExplainer())
            _print_explanation(found, limit, form)
    else:
        # Imported late, so that a question to a node need not load the simulator.
        from bloomish.runtime.simulation import trace_loading

        if trace is not None:
            run = trace_loading.load_recorded_run(trace_loading.read_trace(trace), place.program)
        else:
            run = trace_loading.simulated_run(str(sim), seed or 0)
        found = (run.why if wanted else run.why_not)(row, place.node, tick)
        _print_explanation(found, limit, form)
    if found.holds in (wanted, None):
        return 0
    click.echo("the row is missing" if wanted else "the row is there", err=True)
    return 1


def _print_explanation(found: WhyAnswer, limit: int, form: str) -> None:
    tree = render_lines(found.steps, limit)
    if form == "json":
        data = {"holds": found.holds, "steps": [line.as_json() for line in tree]}
        print_json(data)
    else:
        click.echo("\n".join(map(str, tree)))


@contextmanager
def _open_node_or_store(place: ReadTarget) -> Iterator[DerivableState]:
    """Open a node or a store.  The event loop runs only while rows are fetched."""
    with asyncio.Runner() as runner:
        stack = AsyncExitStack()
        source = runner.run(stack.enter_async_context(place.open()))
        try:
            yield read_live_state(source, runner.run)
        finally:
            runner.run(stack.aclose())
