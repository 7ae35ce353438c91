"""`bloomish book`: the systems of "Distributed systems for fun and profit", running."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby
from pathlib import Path

import click

from bloomish.cli.book.system_discovery import (
    CHAPTERS,
    BookSystem,
    cluster_of,
    find_system,
    list_systems,
)
from bloomish.cli.options import EVALUATOR
from bloomish.cli.printing import print_lines, write_page
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import Played, play
from bloomish.runtime.simulation.story.play_on_real_processes import play_on_processes
from bloomish.runtime.simulation.story.story import Story
from bloomish.runtime.simulation.story.transcript import transcript_lines
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.trace.diagram_layout import lay_out_diagram
from bloomish.runtime.trace.html_page import render_page as trace_page

LINES = 40
"""The most lines of a run that are printed."""
Player = Callable[[Story, SimulatedCluster], Played]


@click.command()
@click.argument("system", metavar="[SYSTEM]", required=False)
@click.option(
    "--program",
    metavar="TARGET",
    help="Play the story of SYSTEM with this program, such as your solution of an exercise.",
)
@click.option(
    "--story",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Play the story in this file, such as one from the playground.",
)
@click.option(
    "--page",
    type=click.Path(path_type=Path),
    help="Draw the run as an HTML page in this file, and the broken program's run beside it.",
)
@click.option(
    "--processes",
    is_flag=True,
    help="Play only `story.txt`, on real processes, and skip the faults that only a simulator can "
    "inject.",
)
@EVALUATOR
def book(
    system: str | None,
    program: str | None,
    story: Path | None,
    page: Path | None,
    processes: bool,
    evaluator: str,
) -> int:
    """Run the systems of the book "Distributed systems for fun and profit".

    \b
    Examples:
        bloomish book
        bloomish book synchronous_replication
        bloomish book synchronous_replication --page run.html

    Without SYSTEM, the command lists all systems by chapter, each with what the book claims. With
    SYSTEM, it explains this system, and plays its story in the simulator. Then it changes one rule,
    and shows how the same story fails.

    Exit status: 0 if everything went as the page of the system says, 1 if not.
    """
    if system is None:
        if program or story or page or processes:
            raise click.UsageError("--program, --story, --page and --processes need a SYSTEM.")
        print_lines(_table_of_contents())
        return 0
    found = replace(find_system(system), story=story)
    if processes:
        player = partial(play_on_processes, evaluator=evaluator)
        return 0 if _play_stories(found, program or found.target(), player, page, slice(1)) else 1
    player = partial(play, evaluator=evaluator)
    if program or story:
        return 0 if _play_stories(found, program or found.target(), player, page) else 1
    click.echo(f"{found.introduction}\n")
    as_told = True
    if found.has_file("exercise"):
        _print_exercise(found, player, page)
    if found.has_file("system"):
        as_told &= _play_stories(found, found.target(), player, page)
    if found.has_file("broken"):
        beside = page and page.with_stem(f"{page.stem}-broken")
        as_told &= _play_stories_on_broken(found, player, beside)
    if found.has_file("measure"):
        as_told &= _run_measurement(found)
    click.echo(f"\nRead more: {found.page}")
    return 0 if as_told else 1


def _table_of_contents() -> Iterator[str]:
    every = list_systems()
    wide = max(len(system.name) for system in every)
    for chapter, inside in groupby(every, key=lambda system: system.chapter):
        yield f"{chapter}. {CHAPTERS[chapter]}"
        yield from (f"  {system.name:<{wide}}  {system.page_title}" for system in inside)
        yield ""
    yield "`bloomish book NAME` runs one of them."


def _play_stories(
    system: BookSystem, target: str, player: Player, page: Path | None, which: slice = slice(None)
) -> bool:
    """Play the stories of a system, and print what happens.  Return whether all passed."""
    cluster = cluster_of(target)
    runs = [(story, player(story, cluster)) for story in system.stories(cluster)[which]]
    for story, run in runs:
        click.echo(f"The story: {story.title}")
        lines = list(transcript_lines(run.records, cluster))
        print_lines(lines[:LINES])
        if len(lines) > LINES:
            click.echo(f"          ... and {len(lines) - LINES} more lines")
        for failure in run.failures:
            click.echo(f"NOT AS TOLD: {failure}")
        if not run.failures:
            times = f" in {run.seed + 1} runs" if run.seed else ""
            click.echo(f"Everything went as told{times}.")
    _draw_run(page, [run for _, run in runs])
    return not any(run.failures for _, run in runs)


def _print_exercise(system: BookSystem, player: Player, page: Path | None) -> None:
    """Print an exercise: a faulty program to repair, or a program whose verdicts to predict."""
    target = system.target("exercise")
    if system.has_file("solution"):
        _play_stories(system, target, player, page)
        click.echo(f"\nYour turn: copy {system.folder / 'exercise.py'}, and change it. Then run")
        click.echo(f"  bloomish book {system.name} --program YOUR_FILE.py")
    else:
        click.echo(f"Your turn: read {system.folder / 'exercise.py'}, and predict the verdicts.")
        click.echo(f"Then run\n  bloomish check {target}")


def _play_stories_on_broken(system: BookSystem, player: Player, page: Path | None) -> bool:
    """Play the stories on the changed program until one breaks the expected property.

    Return whether one does.
    """
    broken = system.import_file("broken")
    click.echo(f"\nNow change one rule. {(broken.__doc__ or '').strip()}")
    click.echo(broken.DIFFERENCE.strip("\n"))
    cluster = cluster_of(system.target("broken"))
    runs = []
    for story in system.stories(cluster):
        runs.append(player(story, cluster))
        if any(failure.collection == broken.BREAKS for failure in runs[-1].failures):
            break
    failures = [failure for run in runs for failure in run.failures]
    breaks = [failure for failure in failures if failure.collection == broken.BREAKS]
    unexpected = [failure for failure in failures if failure.line and failure not in breaks]
    for failure in (*unexpected[:2], *breaks[:2]):
        click.echo(f"It breaks: {failure}")
    if not breaks:
        others = ", ".join({failure.collection for failure in failures}) or "nothing"
        click.echo(f"NOT AS TOLD: this should break {broken.BREAKS}, but it breaks {others}")
    _draw_run(page, runs)
    return bool(breaks)


def _draw_run(page: Path | None, runs: Sequence[Played]) -> None:
    """Draw the first run that failed; if none did, the first one."""
    if page is not None and runs:
        run = next((run for run in runs if run.failures), runs[0])
        write_page(page, trace_page(lay_out_diagram(run.records)))
        click.echo(f"{page}: the run as a picture")


def _run_measurement(system: BookSystem) -> bool:
    """Print a measurement, and return whether it shows what the book claims."""
    measured: Measured = system.import_file("measure").measure()
    click.echo("\nMeasured:")
    print_lines(measured.table_lines())
    return all(measured.claims.values())
