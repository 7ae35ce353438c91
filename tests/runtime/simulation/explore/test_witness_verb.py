"""`bloomish check --witness` proves verdicts with runs."""

import json
from pathlib import Path

import pytest

from bloomish.cli.main import run

SHARED = Path(__file__).parents[1]
PROGRAMS = SHARED.parents[2] / "programs"
MICRO = SHARED / "micro.py"


def test_a_point_of_order_comes_with_two_schedules(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    page = tmp_path / "register.html"
    target = f"{MICRO}:Register"
    assert run(["check", target, "--witness", "--states", "2000", "--page", str(page)]) == 1
    text = capsys.readouterr().out
    assert "P1  witness: the same messages end differently in register" in text
    assert "first:" in text and "second:" in text and "register at register-0: first has" in text
    drawn = page.read_text()
    assert (drawn.count("<svg"), drawn.count('class="mark"')) == (2, 2)


def test_what_needs_none_says_what_was_explored(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["check", f"{MICRO}:Grow", "--witness", "--states", "2000"]) == 0
    text = capsys.readouterr().out
    assert "log: monotone; unreduced, all schedules end alike" in text
    assert "states explored" in text


@pytest.mark.slow
def test_as_data(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["check", str(PROGRAMS / "kvs.py"), "--witness", "--states", "1500"]
    assert run([*arguments, "--format", "json"]) == 1
    point, rest = json.loads(capsys.readouterr().out)
    assert point["point"] == "P1" and point["witness"]["differences"]
    assert point["collections"] == ["store", "answer"]
    assert rest["collections"] == ["done"] and rest["witness"] is None and not rest["refuted"]


def test_dedalus_programs_have_witnesses_too(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    program = tmp_path / "race.ded"
    program.write_text(
        """
        go("a", "s", "red")@1; go("b", "s", "blue")@1;
        ask(S, V)@async :- go(N, S, V);
        held(S) :- first(S, _);
        first(S, V)@next :- ask(S, V), notin held(S);
        first(S, V)@next :- first(S, V);
        """
    )
    assert run(["check", str(program), "--witness", "--states", "2000"]) == 1
    assert "end differently" in capsys.readouterr().out


def witnesses(capsys: pytest.CaptureFixture[str], target: str) -> list[dict[str, object]]:
    run(["check", target, "--witness", "--states", "2000", "--format", "json"])
    return [one["witness"] for one in json.loads(capsys.readouterr().out) if one["witness"]]


@pytest.mark.slow
def test_a_witness_shows_the_fewest_messages_and_two_orders(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Three replicas take part; the ticks of the other two have no effect on the difference."""
    for witness in witnesses(capsys, f"{PROGRAMS / 'cart.py'}:destructive"):
        text = f"{witness['first']} {witness['second']}"
        assert "will arrive again" not in text
        assert len(witness["first"]) == len(witness["second"]) == 4  # type: ignore[arg-type]
        assert len({name for name in ("replica-0", "replica-1", "replica-2") if name in text}) == 1


@pytest.mark.slow
def test_a_row_that_is_sent_once_gets_lost(capsys: pytest.CaptureFixture[str]) -> None:
    target = f"{SHARED / 'agreeing.py'}:once"
    texts = [str(one["second"]) for one in witnesses(capsys, target)]
    assert any("never reaches node-" in text for text in texts)
