"""A program that never comes to rest: `sim` and `explore` name the rules that keep it busy."""

from pathlib import Path

import pytest

from bloomish.cli.main import run

HEAD = """
from bloomish import *
from bloomish import _

n, node, x = variables("n node x")


class Busy(Program):
"""

CIRCLE = """
    start = input(x=int)
    on = table(x=int)
    off = table(x=int)
    seen = table(x=int)
    on(x) <= start(x)
    on(x) <- on(x)
    off(x) <+ on(x)
    off(x) <- off(x)
    on(x) <+ off(x)
    seen(x) <= on(x)
"""
COUNTER = """
    beat = periodic(1.0)
    total = table(one=Key(int), n=int)
    shown = output(n=int)
    total <= [(0, 0)]
    total(0, n + 1) <+- total(0, n) & beat(_)
    shown(n) <= total(0, n)
"""
TIMER = """
    nodes = roster("busy")
    beat = periodic(1.0)
    said = channel(to=Address, n=int)
    heard = table(n=int)
    said(node, n) <~ beat(n) & nodes(node)
    heard(n) <= said(_, n)
"""
QUIET = """
    start = input(x=int)
    seen = table(x=int)
    seen(x) <= start(x)
"""


def busy(command: str, body: str, folder: Path, capsys: pytest.CaptureFixture[str]) -> set[str]:
    """Return the rules that the report of a command names."""
    (folder / "busy.py").write_text(HEAD + body)
    run([*command.split(), str(folder / "busy.py")])
    lines = capsys.readouterr().out.splitlines()
    return {line.split(": ", 1)[-1] for line in lines if "kept busy by" in line}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "command", ["sim --seeds 2 --faults none --no-coordinate", "explore --states 200"]
)
@pytest.mark.parametrize(
    ("body", "rules"),
    [
        (CIRCLE, {"off(x) <+ on(x)", "on(x) <+ off(x)", "on(x) <- on(x)", "off(x) <- off(x)"}),
        (COUNTER, {"total(0, n + 1) <+- total(0, n) & beat(_)"}),
        (QUIET, set()),
    ],
    ids=["circle", "counter", "quiet"],
)
def test_the_rules_of_a_circle_are_named(
    command: str, body: str, rules: set[str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert busy(command, body, tmp_path, capsys) == rules


@pytest.mark.slow
def test_without_a_circle_the_timer_is_named(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    found = busy("sim --seeds 1 --faults none --no-coordinate", TIMER, tmp_path, capsys)
    assert found == {"said(node, n) <~ beat(n) & nodes(node)"}


@pytest.mark.slow
def test_heartbeats_of_embedded_protocols_are_not_blamed_rule_by_rule(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    embedding = str(tmp_path / "names_in_order.py")
    run(["coordinate", "bloomish.programs.user_names", "-o", embedding])
    run(["sim", "--no-coordinate", embedding, "--seeds", "1", "--faults", "none"])
    lines = [line for line in capsys.readouterr().out.splitlines() if "kept busy by" in line]
    assert lines and all(line.endswith(".py") for line in lines)


REPEATED = """
    nodes = roster("busy")
    beat = periodic(1.0)
    rows = table(n=int)
    said = channel(to=Address, n=int)
    heard = table(n=int)
    rows <= [(i,) for i in range(40)]
    said(node, n) <~ rows(n) & nodes(node)
    heard(n) <= said(_, n)
"""


def test_repeated_messages_do_not_keep_a_program_busy(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert busy("sim --seeds 10 --faults none --no-coordinate", REPEATED, tmp_path, capsys) == set()


PLAYING = """
    nodes = roster("busy")
    start = input(x=int)
    ball = channel(to=Address, n=int)
    negative = invariant(n=int)
    negative(n) <= ball(_, n) & (n < 0)
"""
SERVE = "    ball(here, 0) <~ start(_)\n"
BEAT = "    beat = periodic(0.1)\n    ball(here, 0) <~ beat(_)\n"
RETURN = "    ball(here, n + 1) <~ ball(_, n) & (n < {})\n"
COUNT = """
    total = table(n=Max(int))
    total <= [(0,)]
    total(n + 1) <+ total(n) & ball(_, _)
"""
STANDING = "    ball(node, 0) <~ nodes(node)\n"
ENDLESS = RETURN.format(10**9)


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    ("rules", "ticks", "status"),
    [
        (SERVE + ENDLESS, 50, 3),
        (SERVE + ENDLESS + BEAT, 50, 3),
        (SERVE + RETURN.format(150), 50, 3),
        (SERVE + RETURN.format(150), 2_000, 0),
        (BEAT + RETURN.format(150) + COUNT, 50, 0),
        (STANDING + RETURN.format(5) + COUNT, 50, 0),
    ],
    ids=["a cycle", "beside a timer", "too few ticks", "enough", "heartbeats", "a standing rule"],
)
def test_sim_ends_with_3_if_its_limit_stops_messages_that_no_timer_caused(
    rules: str, ticks: int, status: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "busy.py"
    path.write_text(HEAD + PLAYING + rules)
    assert (
        run(
            [
                "sim",
                "--no-coordinate",
                str(path),
                "--seeds=2",
                "--faults=none",
                "--rows=1",
                f"--for={ticks}",
            ]
        )
        == status
    )
    report = capsys.readouterr().out
    assert ("CUT SHORT" in report) == (status == 3)
    assert ("2 runs not quiescent" in report) == (ticks == 50)
