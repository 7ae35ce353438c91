"""A run that has tried nothing does not pass."""

import json
from pathlib import Path

import pytest

from bloomish.cli.main import run

UNTRIED = Path(__file__).parent / "untried.py"
DEDALUS = Path(__file__).parents[3] / "programs" / "dedalus"


def simulated(
    capsys: pytest.CaptureFixture[str], name: str, *options: str, evaluator: str = "engine"
) -> dict[str, object]:
    arguments = [
        "sim",
        "--no-coordinate",
        f"{UNTRIED}:{name}",
        "--seeds",
        "3",
        "--format",
        "json",
        *options,
    ]
    status = run([*arguments, "--evaluator", evaluator])
    report = json.loads(capsys.readouterr().out)
    assert report["status"] == status
    return dict(report)


@pytest.mark.parametrize("evaluator", ["engine", "reference"])
@pytest.mark.parametrize(
    ("name", "untested"),
    [
        ("NoPremise", {"lost": "`paid` never had a row"}),
        ("NoMatch", {"unpaid": "the rows that it reads never matched"}),
        ("NoMeeting", {"wrong": "the rows that it reads never matched"}),
        ("Tested", {}),
        ("TestedByView", {}),
    ],
)
def test_a_property_must_be_put_to_the_test(
    capsys: pytest.CaptureFixture[str], name: str, untested: dict[str, str], evaluator: str
) -> None:
    report = simulated(capsys, name, evaluator=evaluator)
    assert report["untested"] == [{"property": p, "why": why} for p, why in untested.items()]
    assert report["status"] == (3 if untested else 0)


def test_a_program_without_properties_does_not_pass(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["sim", "--no-coordinate", f"{UNTRIED}:NoProperty", "--seeds", "3"]) == 3
    text = capsys.readouterr().out
    assert "NOTHING WAS TESTED" in text and "no property was violated" not in text


def test_a_rule_that_never_fired_is_a_note(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["sim", "--no-coordinate", f"{UNTRIED}:RareRule", "--seeds", "3"]) == 0
    text = capsys.readouterr().out
    assert "2 rules never fired" in text and "untried.py:77: sold\n" in text
    assert "invoice" not in text  # it only waits for the other rule
    assert "no property was violated" in text


@pytest.mark.parametrize(
    ("name", "options", "said"),
    [
        ("NoPremise", [], "NOT TESTED: lost, because `paid` never had a row"),
        ("NoProperty", ["--rows", "0"], "NOTHING WAS TESTED: no schedule has left a row anywhere"),
        ("NoProperty", [], ""),
        ("Tested", [], ""),
    ],
)
def test_exploring_proves_only_what_it_has_tried(
    name: str, options: list[str], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """Without properties, it still tests that all schedules end alike."""
    assert run(["explore", f"{UNTRIED}:{name}", *options]) == (3 if said else 0)
    text = capsys.readouterr().out
    assert said in text and ("TESTED" in text) == bool(said)


def test_an_invariant_without_a_rule_says_what_to_write(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run(["sim", "--no-coordinate", f"{UNTRIED}:NoRule", "--seeds", "3"]) == 3
    text = capsys.readouterr().out
    assert "NOT TESTED: lost, because no rule derives it" in text
    assert "help: write the rule that says when lost is violated" in text and "--rows" not in text


def test_without_rows_nothing_is_tested(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["sim", "--no-coordinate", f"{UNTRIED}:Tested", "--seeds", "3", "--rows", "0"]) == 3
    text = capsys.readouterr().out
    assert "NOT TESTED: strange" in text and "no property was violated" not in text


@pytest.mark.parametrize(
    ("program", "status"), [("broadcast_naive", 1), ("broadcast_acknowledged", 0)]
)
def test_pre_and_post_are_judged(
    capsys: pytest.CaptureFixture[str], program: str, status: int
) -> None:
    """They compare the rows of several nodes, which no node could do alone."""
    target = str(DEDALUS / f"{program}.ded")
    arguments = [target, "--nodes", "a,b,c", "--faults", "loss=0.3", "--seeds", "10"]
    assert run(["sim", "--no-coordinate", *arguments, "--for", "60"]) == status
    assert ("broken promise: post(" in capsys.readouterr().out) == bool(status)


def test_nodes_that_only_receive_are_found(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Only `a` holds facts, but it sends to `b` and `c`, and `post` asks for `d`."""
    program = tmp_path / "spread.ded"
    program.write_text(
        'peer("a", "b")@1; peer("a", "c")@1; say("a", "hi")@1;\n'
        "log(Y, P)@async :- say(X, P), peer(X, Y);\nlog(X, P)@next :- log(X, P);\n"
        'pre(P) :- log("b", P);\npost(P) :- log("c", P), notin log("d", P);\n'
    )
    assert run(["sim", "--no-coordinate", str(program), "--seeds", "3", "--faults", "none"]) == 0
    assert "4 nodes" in capsys.readouterr().out
    assert run(["ldfi", str(program), "--eot", "4"]) == 2
    assert "help: write --nodes a,b,c,d" in capsys.readouterr().err


def test_a_post_that_never_held_is_not_tested(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    program = tmp_path / "empty.ded"
    program.write_text(
        'p("a", 1)@1;\np(N, X)@next :- p(N, X);\npre(X) :- p(_, X);\npost(X) :- p(_, X), X > 1;\n'
    )
    assert (
        run(
            [
                "sim",
                "--no-coordinate",
                str(program),
                "--seeds",
                "2",
                "--for",
                "20",
                "--format",
                "json",
            ]
        )
        == 1
    )
    program.write_text(
        'p("a", 1)@1;\np(N, X)@next :- p(N, X);\npre(X) :- p(_, X), X > 1;\npost(X) :- p(_, X);\n'
    )
    capsys.readouterr()
    assert run(["sim", "--no-coordinate", str(program), "--seeds", "2", "--for", "20"]) == 3
    assert "NOT TESTED: post, because it never had a row that `pre` had" in capsys.readouterr().out
