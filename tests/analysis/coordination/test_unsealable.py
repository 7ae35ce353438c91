"""Seal insertion refuses what it cannot settle, whatever its caller has checked before."""

from dataclasses import replace

import pytest

from bloomish.analysis.coordinate import as_deployment
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    AnalysedDeployment,
    analyse_deployment,
)
from bloomish.analysis.coordination.seal.seal_insertion import insert_seals
from bloomish.analysis.coordination.seal.stream_producers import StreamAnalysis, Unsealable
from bloomish.analysis.points_of_order import PointKind
from tests.analysis.coordination.case_files import Case


def cluster(question: str, sent: str) -> AnalysedDeployment:
    """Analyse a server with a question, and a client that sends the rows of a body."""
    text = (
        f"  server:\n    seen(k, v) <= a(_, k, v)\n    {question}\n"
        f"  client:\n    a(x, k, v) <~ {sent} & servers(x)\n"
    )
    return analyse_deployment(as_deployment(Case("", text, {}).cluster()))


@pytest.mark.parametrize(
    ("asks", "why"),
    [("ask(k, v) & (now() > 1.0)", "depends on a clock"), ("beat(_) & fixed(k, v)", "timer beat")],
)
def test_no_question_is_sealed_if_time_decides_its_answer(asks: str, why: str) -> None:
    start = cluster(f"noted(k, v) <= {asks} & notin(seen(k, _))", "put(k, v)")
    point = replace(start.report.unguarded[0], kind=PointKind.LATCH.value)
    with pytest.raises(Unsealable, match=why):
        StreamAnalysis(start.inference).waiting_rule_for(point)


def test_no_stream_ends_if_a_clock_decides_what_is_sent() -> None:
    start = cluster("total(k, count()) <= seen(k, _)", "put(k, v) & (now() > 1.0)")
    with pytest.raises(Unsealable, match="`a_1` depends on a clock"):
        StreamAnalysis(start.inference).analyse_stream(
            start.inference.system.collection_id("server", "a")
        )


def test_a_question_that_must_wait_is_refused_if_nothing_else_can_be_sealed() -> None:
    start = cluster("total(k, count()) <= a(_, k, _)", "put(k, v) & drop(k, v)")
    points = [point for point in start.report.unguarded if point.rule == "total_1"]
    step = insert_seals(start.deployed, start.inference, points)
    assert not step.insertions
    assert ["may miss rows" in refusal.why for refusal in step.refusals] == [True]
