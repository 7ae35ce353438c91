"""`bloomish ldfi` finds the known bugs of the `.ded` programs, and certifies the others."""

import json
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.readers.dedalus import read_dedalus_text
from bloomish.runtime.simulation.ldfi.compiled_program import compile_program
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.explanation import MissedGoalExplanation
from bloomish.runtime.simulation.ldfi.fault_model import Crash, FaultBounds, Omission
from bloomish.runtime.simulation.ldfi.formatting import message_diagram, message_list
from bloomish.runtime.simulation.ldfi.lineage import DerivedFact
from bloomish.runtime.simulation.ldfi.report import bounds_text
from bloomish.runtime.trace import trace

DEDALUS = Path(__file__).parents[4] / "programs" / "dedalus"
COMMIT = ("C,a,b,d", 10)
LOG = ("a,b,c,C,Z", 8)
SPREAD = ("a,b,c", 6)

VERDICTS = [
    ("broadcast_naive", SPREAD, 4, 0, "counterexample"),
    ("broadcast_retry", SPREAD, 4, 0, "certified"),
    ("broadcast_retry", SPREAD, 4, 1, "counterexample"),
    ("broadcast_redundant", SPREAD, 4, 1, "certified"),
    ("broadcast_acknowledged", SPREAD, 4, 1, "certified"),
    ("two_phase_commit commit_agreement", COMMIT, 4, 1, "certified"),
    ("two_phase_commit commit_termination", COMMIT, 4, 0, "certified"),
    ("two_phase_commit commit_termination", COMMIT, 1, 1, "counterexample"),
    ("three_phase_commit commit_agreement", COMMIT, 4, 0, "certified"),
    ("three_phase_commit commit_agreement", COMMIT, 4, 1, "counterexample"),
    ("replicated_log", LOG, 5, 0, "certified"),
    ("replicated_log", LOG, 5, 1, "counterexample"),
    ("replicated_log_quorum", LOG, 5, 1, "certified"),
    ("paxos", ("a,b,c", 9), 3, 0, "certified"),
    ("paxos", ("a,b,c", 9), 8, 2, "certified"),
    ("bully_election", ("a,b,c", 10), 9, 1, "certified"),
    ("raft_election", ("a,b,c", 8), 5, 0, "certified"),
]


def command(names: str, nodes: str, eot: int, eff: int, crashes: int, *more: str) -> list[str]:
    files = [str(DEDALUS / f"{name}.ded") for name in names.split()]
    bounds = ["--nodes", nodes, "--eot", str(eot), "--eff", str(eff), "--crashes", str(crashes)]
    return ["ldfi", *files, *bounds, *more]


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize(
    ("names", "scope", "eff", "crashes", "expected"),
    VERDICTS,
    ids=[f"{names.replace(' ', '+')}-{eff}-{crashes}" for names, _, eff, crashes, _ in VERDICTS],
)
def test_verdicts(
    names: str,
    scope: tuple[str, int],
    eff: int,
    crashes: int,
    expected: str,
    capsys: pytest.CaptureFixture[str],
) -> None:
    status = run(command(names, *scope, eff, crashes, "--format", "json"))
    data = json.loads(capsys.readouterr().out)
    assert data["verdict"] == expected
    assert status == (expected == "counterexample")
    assert data["warnings"] == []
    assert bool(data["faults"]) == bool(data["missed"]) == (expected == "counterexample")


@pytest.mark.parametrize(("name", "status"), [("broadcast_naive", 1), ("broadcast_retry", 0)])
def test_printed_programs_get_the_same_verdict(
    name: str, status: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run(["show", str(DEDALUS / f"{name}.ded")])
    (tmp_path / "printed.py").write_text(capsys.readouterr().out)
    bounds = ["--nodes", SPREAD[0], "--eot", str(SPREAD[1]), "--eff", "4"]
    assert run(["ldfi", str(tmp_path / "printed.py"), *bounds]) == status


@pytest.mark.parametrize(
    ("name", "right", "wrong", "bounds"),
    [
        (
            "bully_election",
            "heard(Node) :- leading(Node, Other), higher(Node, Other);",
            "",
            ("a,b,c", 10, 9, 1),
        ),
        ("raft_election", ", notin voted(Node, _, Term);", ";", ("a,b,c", 8, 5, 0)),
    ],
    ids=["a leader ignores higher nodes", "a node votes twice"],
)
def test_mistakes_in_elections_are_found(
    name: str,
    right: str,
    wrong: str,
    bounds: tuple[str, int, int, int],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    text = (DEDALUS / f"{name}.ded").read_text()
    assert text.count(right) == 1
    (tmp_path / "wrong.ded").write_text(text.replace(right, wrong))
    assert run(command(str(tmp_path / "wrong"), *bounds)) == 1
    assert "missing in post" in capsys.readouterr().out


def test_the_text_explains_a_counterexample(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    files = ["--trace", str(tmp_path / "run.jsonl"), "--lineage", str(tmp_path / "post.dot")]
    assert run(command("broadcast_naive", *SPREAD, 4, 0, *files)) == 1
    text = capsys.readouterr().out
    assert "loss from a to b at 1" in text or "loss from a to c at 1" in text
    assert "no log(" in text and "broadcast_naive.ded:9" in text and "lost: a to" in text
    assert "LOST" in text and "replay: bloomish ldfi" in text
    dot = (tmp_path / "post.dot").read_text()
    assert dot.startswith("digraph") and 'color="red"' in dot
    with (tmp_path / "run.jsonl").open() as lines:
        records = list(trace.read(lines))
    assert isinstance(records[0], trace.RunRecord)
    lost = [r for r in records if isinstance(r, trace.EventRecord) and r.what == "lost"]
    assert len(lost) == 1 and lost[0].node == "a"
    ticks = [record for record in records if isinstance(record, trace.TickRecord)]
    assert not {message.id for tick in ticks for message in tick.receives} & set(lost[0].ids)
    (violated,) = (one for one in records if getattr(one, "what", "") == "violated")
    assert (violated.tick, violated.time) == (SPREAD[1], SPREAD[1])
    assert violated.text.startswith("post(") and violated.text.endswith(" does not hold at the end")
    logs = {
        r.node for r in records if isinstance(r, trace.TickRecord) and "log" in r.added and r.node
    }
    assert logs in ({"a", "b"}, {"a", "c"})  # the message to the other node was lost


def test_a_run_is_drawn_with_its_messages_losses_and_crashes() -> None:
    program = read_dedalus_text(
        'go("a", "a")@1; go("a", "b")@1; go("a", "c")@1; go(X, Y)@next :- go(X, Y);'
        "got(Y, X)@async :- go(X, Y); pre(X) :- got(X, _); post(X) :- got(X, _);"
    ).program
    bounds = FaultBounds(("a", "b", "c"), 3, 2, 1, "zombie")
    faults = frozenset((Omission("a", "b", 1), Crash("c", 2)))
    played = run_all_ticks(compile_program(program), bounds, faults)
    assert message_diagram(played, bounds) == [
        "   a       b  c",
        "1  →b✗ →c  |  |",
        "2  →b →c   |  silent",
        "3  →b →c   |  silent",
    ]
    messages = ['  1  a → b  got("b", "a")  LOST', '  1  a → c  got("c", "a")']
    assert message_list(played)[:2] == messages
    assert bounds_text(bounds) == (
        "nodes a, b, c; ticks 1 to 3; losses before tick 2; at most 1 crash, zombie"
    )
    assert "; no losses; at most 2 crashes, frozen" in bounds_text(
        FaultBounds(("a",), 3, 1, 2, "frozen")
    )


def test_an_explanation_leads_from_what_is_missing_to_the_loss() -> None:
    program = read_dedalus_text(
        """go("a", "b")@1; goal("b")@1; goal(X)@next :- goal(X);
        got(Y, X)@async :- go(X, Y);
        got(Y, X)@next :- got(Y, X);
        late(X) :- goal(X), notin got(X, _);
        pre(X) :- goal(X);
        post(X) :- goal(X), notin late(X);"""
    ).program
    code, bounds = compile_program(program), FaultBounds(("a", "b"), 3, 2, 0)
    bad = run_all_ticks(code, bounds, frozenset((Omission("a", "b", 1),)))
    explanation = MissedGoalExplanation(run_all_ticks(code, bounds), bad)
    explanation.explain_missing(DerivedFact("post", ("b",), 3))
    assert [(line.depth, line.text) for line in explanation.lines] == [
        (0, 'no post("b")@3'),
        (1, "needed by <program>:6: post(X) :- goal(X), notin late(X);"),
        (1, 'but late("b")@3'),
        (2, "derived by <program>:4: late(X) :- goal(X), notin got(X, _);"),
        (2, 'no got("b", "a")@3'),
        (3, "needed by <program>:3: got(Y, X)@next :- got(Y, X);"),
        (3, 'no got("b", "a")@2'),
        (4, "needed by <program>:2: got(Y, X)@async :- go(X, Y);"),
        (4, "lost: a to b at 1"),
    ]


@pytest.mark.slow
def test_output_does_not_depend_on_the_hash_seed() -> None:
    import os
    import subprocess
    import sys

    outputs = {
        subprocess.run(
            [sys.executable, "-m", "bloomish", *command("replicated_log", *LOG, 5, 1)],
            env={**os.environ, "PYTHONHASHSEED": seed},
            capture_output=True,
            check=False,
        ).stdout
        for seed in ("1", "2")
    }
    assert len(outputs) == 1


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["none.ded", "--nodes", "a", "--eot", "3"], "cannot read none.ded"),
        ([str(DEDALUS / "paxos.ded"), "--eot", "3"], "a .ded program needs nodes"),
        ([str(DEDALUS / "timeouts.ded"), "--nodes", "a", "--eot", "3"], "has no `pre`"),
    ],
)
def test_wrong_input_is_status_2(
    arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["ldfi", *arguments]) == 2
    assert message in capsys.readouterr().err


def test_exhaustion_refuses_what_would_never_end(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(command("paxos", "a,b,c", 9, 5, 1, "--exhaustive")) == 2
    assert "too many" in capsys.readouterr().err


def test_a_limit_is_neither_a_certificate_nor_a_counterexample(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run(command("paxos", "a,b,c", 9, 5, 1, "--limit", "5")) == 3
    captured = capsys.readouterr()
    assert captured.out.startswith("stopped")
    assert captured.err.count("after 5 steps") == 1, "no further row is tried"


@pytest.mark.parametrize("verb", [("ldfi", "--eot", "3"), ("sim",)])
def test_a_mistyped_node_is_refused(
    verb: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    target = str(DEDALUS / "broadcast_naive.ded")
    assert run([*verb, target, "--nodes", "a,b,x"]) == 2
    expected = "--nodes: the program never mentions x\n  help: its facts are located at a, b, c"
    assert expected in capsys.readouterr().err


def test_a_certificate_names_the_rules_that_it_says_nothing_about(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """With few losses, no proposer of Paxos meets a value that was accepted before."""
    assert run(command("paxos", "a,b,c", 9, 3, 0)) == 0
    out = capsys.readouterr().out
    assert out.startswith("certified") and "2 rules never fired" in out
    assert "paxos.ded:38: chosen\n" in out
    assert run(command("broadcast_acknowledged", "a,b,c", 6, 4, 1)) == 0
    assert "never fired" not in capsys.readouterr().out


def test_a_specification_that_never_applies_certifies_nothing(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Without the third node, no message reaches all nodes, so `post` promises nothing."""
    assert run(command("broadcast_retry", "a,b", 6, 4, 0)) == 3
    captured = capsys.readouterr()
    assert captured.out.startswith("untested:") and "`post` is empty" in captured.out
