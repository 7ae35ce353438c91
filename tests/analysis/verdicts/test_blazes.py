"""The examples of the Blazes paper (ICDE 2014, section VI): word count and the ad report."""

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    check,
    count,
    input,
    output,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.verdicts import blazes_labels
from bloomish.analysis.verdicts.blazes_labels import (
    ASYNC,
    Annotation,
    Component,
    ComponentPath,
    Dataflow,
    StreamLabel,
    seal_label,
)

n, q, to, who, x = variables("n q to who x")

CR = Annotation(confluent=True, writes=False)
CW = Annotation(confluent=True, writes=True)


def order_read(*gate: str) -> Annotation:
    return Annotation(False, False, frozenset(gate))


def order_write(*gate: str) -> Annotation:
    return Annotation(False, True, frozenset(gate))


def word_count(tweets: StreamLabel) -> dict[str, StreamLabel]:
    """Return the word count: Splitter CR, Count OW(word, batch), Commit CW."""
    return blazes_labels.label_streams(
        Dataflow(
            (
                Component("Splitter", (ComponentPath("tweets", "words", CR),)),
                Component(
                    "Count", (ComponentPath("words", "counts", order_write("word", "batch")),)
                ),
                Component("Commit", (ComponentPath("counts", "store", CW),)),
            ),
            {"tweets": tweets},
        )
    )


def test_word_count_without_seals_differs_from_run_to_run() -> None:
    assert str(word_count(ASYNC)["store"]) == "Run"


def test_word_count_sealed_by_batch_is_asynchronous_at_worst() -> None:
    assert str(word_count(seal_label("batch"))["store"]) == "Async"


def ad_report(query: Annotation, clicks: StreamLabel) -> dict[str, StreamLabel]:
    """Return a replicated report of clicks behind a replicated cache."""
    return blazes_labels.label_streams(
        Dataflow(
            (
                Component(
                    "Report",
                    (
                        ComponentPath("click", "response", CW),
                        ComponentPath("query", "response", query),
                    ),
                    replicated=True,
                ),
                Component(
                    "Cache",
                    (
                        ComponentPath("response", "cached", CW),
                        ComponentPath("request", "cached", CR),
                        ComponentPath("request", "query", CR),
                    ),
                    replicated=True,
                ),
            ),
            {"click": clicks},
        )
    )


@pytest.mark.parametrize(
    "name, query, clicks, report, cache",
    [
        ("THRESH", CR, ASYNC, "Async", "Async"),
        ("POOR", order_read("id"), ASYNC, "Inst", "Diverge"),
        ("CAMPAIGN", order_read("id", "campaign"), seal_label("campaign"), "Async", "Async"),
        ("WINDOW", order_read("id", "window"), seal_label("window"), "Async", "Async"),
        (
            "CAMPAIGN by window",
            order_read("id", "campaign"),
            seal_label("window"),
            "Inst",
            "Diverge",
        ),
    ],
)
def test_ad_report(
    name: str, query: Annotation, clicks: StreamLabel, report: str, cache: str
) -> None:
    labels = ad_report(query, clicks)
    assert str(labels["response"]) == report
    assert str(labels["cached"]) == cache


def test_an_unknown_gate_is_compatible_with_no_seal() -> None:
    unknown = Annotation(False, False, None)
    assert str(ad_report(unknown, seal_label("campaign"))["response"]) == "Inst"


def test_an_injective_function_carries_a_seal_to_the_gate() -> None:
    flow = Dataflow(
        (Component("Count", (ComponentPath("words", "counts", order_write("day")),), True),),
        {"words": seal_label("batch")},
        frozenset({("batch", "day")}),
    )
    assert str(blazes_labels.label_streams(flow)["counts"]) == "Async"


def test_a_cycle_has_the_worst_label_in_it() -> None:
    flow = Dataflow(
        (
            Component("A", (ComponentPath("in", "x", CW), ComponentPath("y", "x", CW)), True),
            Component("B", (ComponentPath("x", "y", order_write("k")),), True),
        )
    )
    labels = blazes_labels.label_streams(flow)
    assert str(labels["x"]) == str(labels["y"]) == "Diverge"


class Report(Program):
    """A program whose paths are found in its rules: a count that is read at one moment."""

    click = channel(to=Address, id=int)
    query = channel(to=Address, question=int, who=Address)
    response = channel(to=Address, question=int, n=int)
    clicks = table(id=int)
    total = scratch(n=int)

    clicks(x) <= click(_, x)
    total(count(x)) <= clicks(x)
    response(who, q, n) <~ query(_, q, who) & total(n)  # fmt: skip


class Client(Report):
    asked = input(question=int)
    reports = roster("report")
    cache = table(question=int, n=int)
    shown = output(question=int, n=int)

    cache(q, n) <= Report.response(_, q, n)
    shown(q, n) <= cache(q, n)


@pytest.mark.slow
def test_labels_from_rules() -> None:
    """Replicas give different answers for a while; cached answers differ for good."""
    alone = check(Report, replicas=3)
    assert alone.verdict("response").label == "Inst"
    both = check(Cluster(report=Report * 3, client=Client * 2))
    assert both.verdict("client.shown").label == "Diverge"
    one = check(Cluster(report=Report, client=Client))
    assert one.verdict("client.shown").label == ""
