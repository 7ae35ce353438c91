"""The micro-programs M1 to M41 get the verdicts in `expected.py`."""

import pytest

from bloomish import (
    Address,
    Program,
    ProgramError,
    _,
    channel,
    check,
    notin,
    scratch,
    table,
    variables,
)
from tests.programs.micro import racing, unsettled
from tests.programs.micro.expected import EXPECTED, FLAGGED, Expected

x, y = variables("x y")


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("expected", EXPECTED, ids=lambda expected: expected.name)
def test_verdict(expected: Expected) -> None:
    report = check(expected.program)
    verdict = report.verdict(expected.collection)
    assert verdict.word == expected.word
    assert report.status == (expected.word == FLAGGED)
    if expected.word != FLAGGED:
        assert not report.points
        return
    (point,) = verdict.points
    assert point.kind == expected.kind
    assert point.gate == expected.gate
    costs = [fix.cost for fix in point.fixes]
    assert [cost for cost in costs if cost in expected.fixes] == list(expected.fixes)


def test_every_number_has_its_program() -> None:
    """M33 is missing here because it is not a valid program (see below)."""
    numbers = {int("".join(c for c in e.name[1:] if c.isdigit())) for e in EXPECTED}
    assert numbers == set(range(1, 42)) - {33}


@pytest.mark.slow
def test_m10_m37_a_log_helps_only_if_one_side_of_a_join_stays() -> None:
    for program, costs in ((racing.M10, ["persist"]), (unsettled.M37, ["consensus", "persist"])):
        (verdict,) = check(program).verdicts
        (point,) = verdict.points
        assert [fix.cost for fix in point.fixes] == costs


@pytest.mark.slow
def test_m21_replicas_diverge_for_good() -> None:
    (verdict,) = check(unsettled.M21, replicas=2).verdicts
    assert verdict.label == "Diverge"


def test_m22_is_confluent_and_its_invariant_is_not() -> None:
    report = check(racing.M22)
    assert not report.needs_coordination
    (invariance,) = report.invariants
    assert not invariance.confluent
    assert [fix.cost for fix in invariance.fixes] == ["rewrite", "consensus"]


@pytest.mark.slow
def test_m25_recursion_over_messages_asks_for_termination_detection() -> None:
    (verdict,) = check(unsettled.M25).verdicts
    (seal,) = [fix for fix in verdict.points[0].fixes if fix.cost == "seal"]
    assert "termination" in seal.text


def test_m33_negation_of_itself_is_an_error_within_a_tick_and_fine_across_ticks() -> None:
    with pytest.raises(ProgramError):

        class Liar(Program):
            msg = channel(to=Address, id=int)
            p = scratch(id=int)
            p(x) <= msg(_, x) & notin(p(x))

        check(Liar)

    class Later(Program):
        msg = channel(to=Address, id=int)
        p = table(id=int)
        p(x) <+ msg(_, x) & notin(p(x))  # fmt: skip

    check(Later)


def test_the_blame_path_leads_from_the_channel_to_the_output() -> None:
    (verdict,) = check(unsettled.M26).verdicts
    (flag,) = verdict.flags
    assert [hop.collection for hop in flag.path] == [
        "remove",
        "removed",
        "live",
        "report",
        "reports",
    ]
    assert [hop.rule for hop in flag.path] == [
        "", "removed_1", "live_1", "report_1", "reports_1",
    ]  # fmt: skip
    assert flag.point.span.line > 0
    assert "report(peer, x)" in flag.point.text
