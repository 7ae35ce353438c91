"""Applications that do not coordinate: each is flagged at its point of order, and goes wrong."""

import os
import subprocess
import sys

import pytest

from bloomish import check
from bloomish.cli import main
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from tests.programs.applications import APPLICATIONS, FLAGGED, Application

every = pytest.mark.parametrize("application", APPLICATIONS, ids=lambda one: one.name)


@pytest.mark.slow
@pytest.mark.sample("promotion")
@every
def test_the_verdicts(application: Application) -> None:
    report = check(application.target)
    assert {one.collection: one.word for one in report.verdicts} == application.words
    points = {one.rule: one.kind for one in report.points if not one.guards}
    assert points == application.points


@pytest.mark.slow
@pytest.mark.sample("bank", "register")
@every
def test_the_command_says_so(application: Application, capsys: pytest.CaptureFixture[str]) -> None:
    assert main.run(["check", application.target]) == 1
    flagged = sum(word == FLAGGED for word in application.words.values())
    assert f"{flagged} need" in capsys.readouterr().out.splitlines()[0]


@every
def test_it_goes_wrong(application: Application) -> None:
    world = application.played(application.cluster())
    assert application.wrong(world) == application.goes_wrong
    assert world.rejected_rows == 0


@pytest.mark.slow(quick=2)
@every
def test_exploration_finds_it(application: Application) -> None:
    """Two schedules of the same actions end differently, or violate an invariant."""
    simulated = application.cluster()
    stop = any(simulated.collections("invariant"))
    space = explore(
        simulated,
        application.inserts(),
        ExplorationLimits(states=20_000, duplicates=0, stop_at_violation=stop),
    )
    if application.faults:
        assert not space.violations
    elif stop:
        assert {one.collection for one in space.violations} <= application.goes_wrong
        assert space.violations
    else:
        assert len(outcomes(space)) > 1


@pytest.mark.campaign
def test_the_points_are_the_same_with_every_hash_seed() -> None:
    def said(seed: str) -> str:
        command = [sys.executable, "-m", "bloomish", "check", "bloomish.programs.first_come_lock"]
        environment = {**os.environ, "PYTHONHASHSEED": seed}
        return subprocess.run(command, capture_output=True, text=True, env=environment).stdout

    assert len({said(str(seed)) for seed in range(2)}) == 1
