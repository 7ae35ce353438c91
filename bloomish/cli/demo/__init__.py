"""`bloomish demo`: a shop that pays only where it must, and carts whose replicas disagree.

`replicated_shop_demo.py` and `program_demos.py` have the other stories.  This file has the story of
the carts:

A cart that changes quantities in place runs on six processes, and its replicas disagree. `check`
names the rule to blame, and two schedules of the same two messages show it. With coordination
inserted, the replicas of the same cart agree, at a price. A cart that only adds rows agrees without
coordination.
"""

import asyncio
import json
import sys
import textwrap
from dataclasses import asdict
from functools import partial

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from bloomish.analysis.check_pipeline import check
from bloomish.analysis.coordinate import coordinate
from bloomish.analysis.report import service_report as services
from bloomish.cli.demo import demo_output, replicated_shop_demo
from bloomish.cli.demo.program_demos import play_programs
from bloomish.cli.demo.result_types import CartsDemoResult
from bloomish.cli.demo.shopping_cart_workload import (
    COORDINATED,
    DESTRUCTIVE,
    LATTICE,
    MODULE,
    Action,
    Cart,
    CartRun,
    recorded_actions,
    run_cart,
)
from bloomish.cli.options import EVALUATOR, FORMAT, IntegerType
from bloomish.cli.terminal_escaping import unfiltered_stream
from bloomish.cli.web_options import CONSOLE, web_server
from bloomish.runtime.evaluate.evaluators import choose_evaluator
from bloomish.runtime.simulation.explain.service_role_split import split_target
from bloomish.runtime.simulation.explore.counterexamples import (
    RaceCounterexample,
    find_counterexample,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.workload import Insert

ACTIONS_OF_REFERENCE = 150
"""Default number of actions for the slow reference evaluator."""
MESSAGES = (("replica-0", "ann", 1, "milk", 2), ("replica-0", "ann", 2, "milk", -3))
"""Add two of milk, and remove three, which leaves none. In the other order, two are left."""


@click.command()
@click.argument("story", type=click.Choice(["shop", "programs", "carts"]), required=False)
@click.option(
    "--actions",
    type=IntegerType(1),
    help="Replay only the first N recorded actions of the carts.",
)
@click.option(
    "--web",
    is_flag=False,
    flag_value=CONSOLE,
    metavar="[PORT]",
    help=f"Keep the shop open afterwards, and serve its console; by default on {CONSOLE}.",
)
@EVALUATOR
@FORMAT
def demo(story: str | None, actions: int | None, web: str | None, evaluator: str, form: str) -> int:
    """Show in a minute what needs coordination, and what goes on without it.

    \b
    Examples:
        bloomish demo
        bloomish demo programs
        bloomish demo --web
        bloomish demo carts --actions 500 --format json

    The shop is a service on three processes. The demo shows its plan, cuts the network, and sells
    the last item only once. The programs show a lattice, an inserted log and an inserted commit.
    The carts replay thousands of actions: on replicas that disagree, with coordination inserted,
    and on a lattice. The default is the shop, or the carts with --actions or --format json.
    """
    if story in ("shop", "programs") and actions is not None:
        raise click.UsageError("--actions is for the carts\n  help: write `bloomish demo carts`")
    if web is not None and (
        story in ("carts", "programs") or actions is not None or form != "text"
    ):
        raise click.UsageError(
            "--web is for the shop, as text\n  help: write `bloomish demo --web`"
        )
    if story == "programs":
        return _run_programs_demo(evaluator, form)
    if story == "shop" or (story is None and actions is None and form == "text"):
        return _run_shop_demo(evaluator, form, web)
    return _run_carts_demo(actions, evaluator, form)


def _run_programs_demo(evaluator: str, form: str) -> int:
    scenes = asyncio.run(play_programs(evaluator, click.echo if form == "text" else lambda _: None))
    if form == "json":
        click.echo(json.dumps(asdict(scenes), indent=1))
    return _report_contradictions(scenes.contradictions)


def _report_contradictions(contradictions: list[str]) -> int:
    for line in contradictions:
        click.echo(f"this must not happen: {line}", err=True)
    return 1 if contradictions else 0


def _run_shop_demo(evaluator: str, form: str, web: str | None) -> int:
    say = click.echo if form == "text" else lambda line: None
    then = None
    if web is not None:
        if not web.isdecimal() and web != CONSOLE:
            raise click.UsageError(f"--web {web}: this is no port\n  help: write `--web 8080`")
        server = web_server("--web", web)
        from bloomish.cli.demo.web_demo import serve_until_signalled

        then = partial(serve_until_signalled, server, say)
    say(
        f"1. The shop is written for one machine. "
        f"`bloomish check {replicated_shop_demo.TARGET}` says:\n"
    )
    parts = split_target(replicated_shop_demo.TARGET)
    assert parts is not None
    (explained,) = parts.service_reports()
    say(textwrap.indent(services.render_text(explained), "  ").rstrip())
    story = asyncio.run(replicated_shop_demo.play_shop(evaluator, say, then))
    if form == "json":
        click.echo(json.dumps({"plan": services.as_data(explained), **asdict(story)}, indent=1))
    return _report_contradictions(story.contradictions)


def _run_carts_demo(actions: int | None, evaluator: str, form: str) -> int:
    progress = Console(file=unfiltered_stream(sys.stderr))
    name = choose_evaluator(evaluator)
    if name == "reference":
        actions = actions or ACTIONS_OF_REFERENCE
    terminal = Console(
        file=unfiltered_stream(sys.stdout), highlight=False, soft_wrap=True, quiet=form != "text"
    )
    story = asyncio.run(_play_carts(recorded_actions(actions), evaluator, name, progress, terminal))
    if form == "json":
        click.echo(json.dumps(demo_output.as_data(story), indent=1))
    for line in story.contradictions:
        progress.print(f"[red]this must not happen[/red]: {line}")
    return 1 if story.contradictions else 0


async def _play_carts(
    actions: dict[str, list[Action]],
    evaluator: str,
    name: str,
    progress: Console,
    terminal: Console,
) -> CartsDemoResult:
    """Run the carts, and print every part of the story as soon as it has happened."""
    total = sum(map(len, actions.values()))

    terminal.print(demo_output.introduction_text(total))
    drifting = await _run_cart_with_progress(DESTRUCTIVE, actions, evaluator, progress)
    terminal.print(demo_output.replica_comparison_text(drifting))

    checked = check(DESTRUCTIVE.target)
    shown = _find_diverging_schedules()
    terminal.print(demo_output.blamed_rules_text(checked))
    terminal.print(demo_output.schedules_text(shown))

    plan = coordinate(DESTRUCTIVE.target).plan
    terminal.print(demo_output.insertion_text(plan))
    agreeing = await _run_cart_with_progress(COORDINATED, actions, evaluator, progress)
    terminal.print(demo_output.replica_comparison_text(agreeing))

    terminal.print(demo_output.coordination_free_introduction())
    lattice = await _run_cart_with_progress(LATTICE, actions, evaluator, progress)
    terminal.print(demo_output.replica_comparison_text(lattice))

    story = CartsDemoResult(total, name, (drifting, agreeing, lattice), checked, shown, plan)
    terminal.print(demo_output.message_cost_text(story.outcomes))
    return story


async def _run_cart_with_progress(
    cart: Cart, actions: dict[str, list[Action]], evaluator: str, progress: Console
) -> CartRun:
    """Run one cart, with a progress bar on a terminal."""
    columns = (
        TextColumn("{task.description}"),
        BarColumn(),
        MofNCompleteColumn(),
        TextColumn("actions"),
        TimeElapsedColumn(),
    )
    with Progress(
        *columns, console=progress, disable=not progress.is_terminal, transient=True
    ) as bars:
        bar = bars.add_task(cart.name, total=sum(map(len, actions.values())))
        return await run_cart(cart, actions, evaluator, lambda done: bars.advance(bar, done))


def _find_diverging_schedules() -> RaceCounterexample:
    """Find two schedules of two messages that leave one replica with different carts."""
    cluster = load_cluster(f"{MODULE}:DestructiveCart", ("replica-0",))
    inserts = [Insert(0, "replica-0", "act", (row,)) for row in MESSAGES]
    searched = find_counterexample(cluster, ["cart"], ExplorationLimits(duplicates=0), inserts)
    assert searched.witness is not None, "the order of these two messages matters"
    return searched.witness
