"""Every system of the book is explained, runs as its story says, and breaks as its page says.

The tests find the folders below `programs/book` themselves.
"""

import io
import json
import re
import shlex
import tokenize
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish.cli.book.system_discovery import BookSystem, cluster_of, find_system, list_systems
from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.story.play import play
from tests.pages import blocks, matches

SYSTEMS = list_systems()
STORIES = sorted(Path(__file__).with_name("stories").glob("*/*.txt"))
LINES = 80
"""The most lines of code of a system, without imports."""
LONGER = {"raft": 135, "zab": 103}
SYNCHRONOUS = {"three_phase_commit"}
"""The systems that take a node which pauses for dead."""
OF_THE_STORE = {"catching_up", "membership_change"}
"""Their clients reject a second command under the same number, which the simulator may make up."""
ON_PROCESSES = (
    "partitioning",
    "crash_recovery",
    "lww_register",
    "sequencer",
    "synchronous_replication",
)
"""The systems that every run of the tests starts as real processes: one of each chapter."""

named = pytest.mark.parametrize("system", SYSTEMS, ids=lambda system: system.name)
runnable = pytest.mark.parametrize(
    "system", [one for one in SYSTEMS if one.has_file("system")], ids=lambda system: system.name
)


@pytest.mark.slow
@pytest.mark.sample(
    "exercise_dead_replica",
    "linearizability",
    "clock_skew",
    "failure_detector",
    "snapshot",
    "two_phase_commit",
    "sessions",
    "or_set",
    "map_reduce",
)
@named
def test_the_page_shows_what_happens(
    system: BookSystem, capsys: pytest.CaptureFixture[str]
) -> None:
    """Run the commands of the page. `bloomish book` fails if the broken program does not break."""
    shown = "".join(block.text for block in blocks(system.page) if block.language == "console")
    commands = dict(part.split("\n", 1) for part in shown.split("$ ")[1:])
    for command, wanted in commands.items():
        _, *arguments = shlex.split(command)
        if arguments[0] == "sim":
            continue  # it has a test of its own
        status = run(arguments)
        printed = capsys.readouterr().out
        assert status == 0 or arguments[0] == "check", f"{command}\n{printed}"
        assert not wanted.strip() or matches(wanted, printed), f"{command}\n{printed}"
    for part, name in (("system", "check"), ("measure", "book"), ("exercise", "book")):
        assert not system.has_file(part) or any(f"bloomish {name}" in one for one in commands)


@named
def test_the_page_has_all_parts(system: BookSystem) -> None:
    lines = system.page.read_text().splitlines()
    sections = [line.removeprefix("## ") for line in lines if line.startswith("## ")]
    wanted = ["Run it", "What you will see", "The verdict", "The claim", "Change one rule"]
    if system.has_file("system"):
        assert (
            sections == wanted and system.has_file("broken") and list(system.folder.glob("*.txt"))
        )
    assert system.introduction.count("\n\n") >= 1, "say in a paragraph what the book claims"
    assert any("http://book.mixu.net/distsys/" in line for line in lines), "name the chapter"


@pytest.mark.slow
@pytest.mark.sample(
    "crash_recovery-4",
    "fencing-4",
    "eventual_consistency-4",
    "lamport_clock-4",
    "accrual_detector-4",
    "partial_answers-4",
    "leader_election-4",
    "debits_and_credits-4",
    "sloppy_quorum-4",
    "lww_set-4",
    "bloom-4",
    "escrow-4",
)
@pytest.mark.parametrize("seeds", [4, pytest.param(60, marks=pytest.mark.campaign)])
@runnable
def test_the_claim_holds_under_the_faults_of_its_page(
    system: BookSystem,
    seeds: int,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """`sim` ends with 3 if a system states no property, or if no run has put one to the test."""
    section = system.page.read_text().partition("## The claim")[2].partition("\n## ")[0]
    (command,) = re.findall(r"(?m)^\$ bloomish (sim .*)$", section)
    assert system.target() in command.split()
    assert "pause=" in command or system.name in SYNCHRONOUS, "pauses let rows share a tick"
    assert "not survive" in " ".join(section.split()), "say which faults are too much"
    assert f"--story {system.name}" in command, "the stories catch what random runs seldom reach"
    if seeds < 60:  # the test of the page has played the stories
        monkeypatch.setattr("bloomish.cli.sim._story_failures", lambda *_: ())
    status = run([*command.split(), "--seeds", str(seeds), "--format", "json"])
    report = json.loads(capsys.readouterr().out)
    assert status == 0, report
    assert not report["rejected"] or system.name in OF_THE_STORE, report["why_rejected"]


def expects_what_breaks(system: BookSystem) -> bool:
    """Return whether a story says what the collection must show that `broken.py` breaks."""
    (name,) = re.findall(r'(?m)^BREAKS = "(.*)"$', (system.folder / "broken.py").read_text())
    return any(re.search(rf"\b{name}\s*\(", path.read_text()) for path in system.story_files)


@pytest.mark.slow
@pytest.mark.sample(4)
@pytest.mark.parametrize(
    "system",
    [one for one in SYSTEMS if one.has_file("system") and expects_what_breaks(one)],
    ids=lambda system: system.name,
)
def test_the_broken_program_violates_the_claim(system: BookSystem) -> None:
    """Play the stories without what they expect, so that only the program's properties judge.

    For the other systems, `bloomish book` has shown this: only a property can fail there.
    """
    cluster = cluster_of(system.target("broken"))
    failures = (
        failure.collection
        for story in system.stories(cluster)
        for steps in [tuple(step for step in story.steps if not step.verb)]
        for failure in play(replace(story, steps=steps), cluster).failures
    )
    assert system.import_file("broken").BREAKS in failures


@pytest.mark.parametrize("path", STORIES, ids=lambda path: f"{path.parent.name}-{path.stem}")
def test_a_story_that_once_went_wrong_goes_as_told(path: Path) -> None:
    system = replace(find_system(path.parent.name), story=path)
    cluster = cluster_of(system.target())
    (story,) = system.stories(cluster)
    played = play(story, cluster)
    assert not played.failures and played.world and not played.world.rejected_rows


def test_the_systems_stand_in_the_order_in_which_they_are_taught() -> None:
    order = (SYSTEMS[0].folder.parents[1] / "order.txt").read_text().partition("\n")[2]
    assert order.split() == [system.name for system in SYSTEMS], "add the system to order.txt"


@runnable
def test_a_system_is_short(system: BookSystem) -> None:
    lines = lines_of_code(system.folder / "system.py")
    assert lines <= LONGER.get(system.name, LINES)


def lines_of_code(path: Path) -> int:
    """Count the lines of a program that are neither empty nor import, comment or docstring."""
    found = set()
    logical: list[tokenize.TokenInfo] = []
    skipped = (tokenize.COMMENT, tokenize.NL, tokenize.INDENT, tokenize.DEDENT)
    for token in tokenize.generate_tokens(io.StringIO(path.read_text()).readline):
        if token.type == tokenize.NEWLINE:
            is_code = logical[0].type != tokenize.STRING and logical[0].string not in (
                "from",
                "import",
            )
            if is_code:
                found |= {n for one in logical for n in range(one.start[0], one.end[0] + 1)}
            logical = []
        elif token.type not in skipped:
            logical.append(token)
    return len(found)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "system",
    [
        pytest.param(one, marks=() if one.name in ON_PROCESSES else pytest.mark.campaign)
        for one in SYSTEMS
        if one.has_file("system")
    ],
    ids=lambda system: system.name,
)
def test_a_system_runs_on_real_processes(
    system: BookSystem, capsys: pytest.CaptureFixture[str]
) -> None:
    status = run(["book", system.name, "--processes", "--program", system.target()])
    assert status == 0, capsys.readouterr().out


@pytest.mark.campaign
@pytest.mark.parametrize(
    "system",
    [
        one
        for one in SYSTEMS
        if any("random " in path.read_text() for path in one.folder.glob("*.txt"))
        and one.name != "flp"  # it shows that some runs never end
    ],
    ids=lambda system: system.name,
)
def test_a_system_survives_random_faults(system: BookSystem) -> None:
    """Play the stories with random faults 200 times."""
    cluster = cluster_of(system.target())
    for story in system.stories(cluster):
        if story.seeds > 1:
            assert not play(replace(story, seeds=200), cluster).failures


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("system", [one for one in SYSTEMS if one.has_file("solution")], ids=str)
def test_a_solution_solves_its_exercise(
    system: BookSystem, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["book", system.name, "--program", system.target("exercise")]) == 1
    status = run(["book", system.name, "--program", system.target("solution")])
    assert status == 0, capsys.readouterr().out


def test_each_chapter_has_a_system_that_runs_on_real_processes() -> None:
    assert {find_system(name).chapter for name in ON_PROCESSES} == {one.chapter for one in SYSTEMS}


def test_the_contents_name_every_system(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["book"]) == 0
    printed = capsys.readouterr().out
    assert all(system.name in printed and system.page_title in printed for system in SYSTEMS)


def test_a_wrong_name_is_corrected() -> None:
    with pytest.raises(BloomishError, match="did you mean synchronous_replication?"):
        find_system("syncronous_replication")
    with pytest.raises(BloomishError, match="did you mean leader_election"):
        find_system("a suspicion")  # words of its claim
