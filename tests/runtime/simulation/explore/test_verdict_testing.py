"""`check` tries a few schedules, and reports each verdict that they refute."""
# fmt: off

import json
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    check,
    count,
    function,
    here,
    input,
    notin,
    now,
    protocol,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.check_pipeline import check as infer
from bloomish.analysis.check_result import Report, Word
from bloomish.analysis.report.text_report import render
from bloomish.cli.main import run
from bloomish.notation.program import compile
from bloomish.runtime.simulation.explore import check_with_counterexamples
from bloomish.runtime.simulation.explore.check_with_counterexamples import drop_refuted_verdicts
from tests.programs.micro.expected import EXPECTED, FLAGGED, Expected
from tests.runtime.evaluate.randomprograms import Highest

SHARED = Path(__file__).parents[1]
k, v = variables("k v")

MISSED = {
    "M25": "the first tick, which takes nothing, finds all but the root unreachable",
}


def claimed(program: object, collection: str = "", word: Word = "monotone") -> Report:
    """Return the report as if the analyzer had given the collections this verdict."""
    report = infer(program)
    verdicts = (one for one in report.verdicts if not collection or one.collection == collection)
    return replace(
        report,
        verdicts=tuple(replace(one, word=word, flags=(), own=False) for one in verdicts),
        points=(),
    )


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize(
    "expected", [e for e in EXPECTED if e.word != "snapshot"], ids=lambda expected: expected.name
)
def test_a_wrong_verdict_is_refuted_and_a_right_one_is_not(expected: Expected) -> None:
    (verdict,) = drop_refuted_verdicts(
        claimed(expected.program, expected.collection), expected.program
    ).verdicts
    wrong = expected.word == FLAGGED and expected.name not in MISSED
    assert (verdict.counterexample is not None) == wrong
    assert verdict.word == (FLAGGED if wrong else "monotone")


class Register(Program):
    put = channel(to=Address, k=int, v=int)
    register = table(k=Key(int), v=int)
    register(k, v) <= put(_, k, v)


@pytest.mark.parametrize(("name", "agree"), [("merged", True), ("secret", False)])
def test_replicas_that_differ_refute_convergence(name: str, agree: bool) -> None:
    target = f"{SHARED / 'agreeing.py'}:{name}"
    (verdict,) = drop_refuted_verdicts(claimed(target, "gone", "convergent"), target).verdicts
    assert (verdict.counterexample is None) == agree
    if verdict.counterexample is not None:
        (schedule,) = verdict.counterexample.schedules
        assert schedule.end.startswith("only node-")
        assert verdict.advice == "replicas can end with different rows"


class Own(Program):
    """Keeps what its own client says."""

    put = input(v=int)
    kept = table(v=int)
    kept(v) <= put(v)


class OwnAmongPeers(Own):
    peers = roster("node")
    Own.kept(v) <= Own.put(v) & peers(_)


@pytest.mark.parametrize(
    ("program", "word", "own", "refuted"),
    [
        (OwnAmongPeers, "monotone", False, True),
        (OwnAmongPeers, "monotone", True, False),
        (OwnAmongPeers, "ordered", False, False),
        (Own, "monotone", False, False),
    ],
)
def test_replicas_must_be_equal_only_where_the_verdict_promises_it(
    program: type[Program], word: Word, own: bool, refuted: bool
) -> None:
    target = Cluster(node=program * 2)
    report = claimed(target, word=word)
    report = replace(report, verdicts=tuple(replace(one, own=own) for one in report.verdicts))
    (verdict,) = drop_refuted_verdicts(report, target).verdicts
    assert (verdict.counterexample is not None) == refuted


class Repeated(Program):
    """Tells everybody until they have answered, and hands over what it hears."""

    peers = roster("node")
    say = input(text=str)
    wanted = table(text=str)
    msg = channel(to=Address, sender=Address, text=str)
    ack = channel(to=Address, by=Address, text=str)
    acked = table(by=Address, text=str)
    log = scratch(text=str)

    wanted(v) <= say(v)
    msg(k, here, v) <~ wanted(v) & peers(k) & notin(acked(k, v))
    ack(k, here, v) <~ msg(_, k, v)
    acked(k, v) <= ack(_, k, v)
    log(v) <= msg(_, _, v)


def test_replicas_that_hear_the_same_events_agree() -> None:
    """The last ticks differ, but in total both have heard the same."""
    (verdict,) = drop_refuted_verdicts(claimed(Repeated, "log"), Repeated).verdicts
    assert verdict.counterexample is None


class Failing(Program):
    """Divides by zero if two messages share a tick, so that one of them is rejected."""

    put = channel(to=Address, k=int, v=int)
    seen = table(k=int, v=int)
    several = scratch(n=int)
    part = scratch(n=int)

    seen(k, v) <= put(_, k, v)
    several(count(v)) <= put(_, _, v)
    part(1 // (v - 2)) <= several(v)


@pytest.mark.slow
def test_a_rule_that_fails_refutes_nothing() -> None:
    (verdict,) = drop_refuted_verdicts(claimed(Failing, "seen"), Failing).verdicts
    assert verdict.counterexample is None


def test_a_key_conflict_refutes() -> None:
    (verdict,) = drop_refuted_verdicts(claimed(Register), Register).verdicts
    assert verdict.counterexample is not None


class Overwritten(Program):
    put = channel(to=Address, k=int, v=int)
    register = table(k=Key(int), v=int)
    register(k, v) <+- put(_, k, v)


class AlsoKept(Program):
    put = channel(to=Address, k=int, v=int)
    kept = table(k=int, v=int)
    sizes = table(k=int, n=int)
    kept(k, v) <= put(_, k, v)
    sizes(k, count(v)) <= put(_, k, v)


@pytest.mark.slow
@pytest.mark.parametrize("target", [AlsoKept, Cluster(one=AlsoKept, other=Failing)])
def test_only_the_collection_that_differs_loses_its_verdict(target: type[Program]) -> None:
    verdicts = drop_refuted_verdicts(claimed(target), target).verdicts
    refuted = [one.collection.removeprefix("one.") for one in verdicts if one.counterexample]
    assert refuted == ["sizes"]


class TwoRegisters(Overwritten):
    another = table(k=Key(int), v=int)
    another(k, v) <+- Overwritten.put(_, k, v)


def test_each_counterexample_shows_the_rows_of_its_own_collection() -> None:
    """The program is given as data, because it calls no Python."""
    program = compile(TwoRegisters).program
    for verdict in drop_refuted_verdicts(claimed(program), program).verdicts:
        assert verdict.counterexample is not None
        for schedule in verdict.counterexample.schedules:
            assert f" has {verdict.collection}(" in schedule.end


class WithLattice(Overwritten):
    most = table(k=Key(int), v=Highest)
    most(k, v) <= Overwritten.put(_, k, v)


def test_what_cannot_run_is_not_explored(tmp_path: Path) -> None:
    without_its_python = compile(WithLattice).program
    report = claimed(without_its_python)
    assert drop_refuted_verdicts(report, without_its_python).verdicts == report.verdicts
    (tmp_path / "no_nodes.ded").write_text("q(X)@next :- q(X); q(X) :- p(X); r(X) :- q(X);")
    assert check(str(tmp_path / "no_nodes.ded")).verdicts


@function
def rounded(n: int) -> int:
    return n // 10 * 10


class OverwrittenByFunction(Program):
    put = channel(to=Address, k=int, v=int)
    register = table(k=Key(int), v=int)
    register(rounded(k), v) <+- put(_, k, v)


class OnePerKey(Overwritten):
    assume("fd", Overwritten.put, key="k", value="v")


class OneRowPerKey(Register):
    assume("fd", Register.put, key="k", value="v")


class Batches(Overwritten):
    assume("sealed", Overwritten.put, key="k")


class Guarded(Overwritten):
    protocol(by="whoever sends the messages")


class KeyedInput(Program):
    put = input(k=Key(int), v=int)
    register = table(k=Key(int), v=int)
    register(k, v) <+- put(k, v)


@pytest.mark.slow
def test_rows_that_break_a_promise_refute_nothing() -> None:
    for program in (Overwritten, OverwrittenByFunction):
        assert drop_refuted_verdicts(claimed(program), program).verdicts[0].counterexample
    without_its_python = compile(OverwrittenByFunction).program
    report = claimed(without_its_python)
    assert drop_refuted_verdicts(report, without_its_python).verdicts == report.verdicts
    for program in (OnePerKey, OneRowPerKey, Batches, Guarded, KeyedInput):
        report = claimed(program, "register")
        assert drop_refuted_verdicts(report, program).verdicts[0].counterexample is None, program


class Ticking(Program):
    clock = table(one=Key(int), time=float)
    clock(0, now()) <+- clock(0, _)
    clock <= [(0, 0.0)]


def test_a_program_that_never_rests_refutes_nothing() -> None:
    assert drop_refuted_verdicts(claimed(Ticking), Ticking).verdicts[0].counterexample is None


def test_a_large_program_is_not_explored(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(check_with_counterexamples, "RULES", 1)
    assert drop_refuted_verdicts(claimed(Overwritten), Overwritten).verdicts[0].counterexample
    monkeypatch.setattr(check_with_counterexamples, "RULES", 0)
    report = drop_refuted_verdicts(claimed(Overwritten), Overwritten)
    assert report.verdicts[0].counterexample is None
    assert report.too_large == ("register",)
    assert "no schedules were tried for 1 of the verdicts" in render(report)
    assert not check(Overwritten).too_large  # its verdict promises nothing


def test_the_search_ends_when_its_states_are_used_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(check_with_counterexamples, "STATES", 1)
    assert (
        drop_refuted_verdicts(claimed(Overwritten), Overwritten).verdicts[0].counterexample is None
    )


# ------------------------------------------------------------------------ reports


@pytest.fixture
def wrong_inference(monkeypatch: pytest.MonkeyPatch) -> str:
    """Let the analyzer call an overwritten register monotone."""
    monkeypatch.setattr(check_with_counterexamples, "infer", lambda target, *_: claimed(target))
    return f"{SHARED / 'micro.py'}:Register"


def test_the_public_function(wrong_inference: str) -> None:
    assert check(wrong_inference).needs_coordination
    assert not check(wrong_inference, explore=False).needs_coordination


@pytest.mark.slow
def test_the_report_shows_both_schedules(
    wrong_inference: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["check", wrong_inference]) == 1
    text = capsys.readouterr().out
    assert "needs coordination  race: two schedules of the same messages end differently" in text
    assert "first    1. register-0 receives" in text and "then register-0 has" in text
    assert run(["check", wrong_inference, "--no-explore"]) == 0
    capsys.readouterr()

    assert run(["check", wrong_inference, "--format", "json"]) == 1
    (verdict,) = json.loads(capsys.readouterr().out)["verdicts"]
    assert [len(one["ticks"]) for one in verdict["counterexample"]["schedules"]] == [3, 3]

    assert run(["check", wrong_inference, "--format", "sarif"]) == 1
    (result,) = json.loads(capsys.readouterr().out)["runs"][0]["results"]
    assert (
        result["ruleId"] == "counterexample" and "then register-0 has" in result["message"]["text"]
    )
