"""One small change takes a program of `edges*.txt` over the edge of an inference rule."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from bloomish.analysis.check_pipeline import analyse, load_for_analysis, make_judge
from bloomish.analysis.check_result import Report
from bloomish.notation.elaborate import Compiled
from tests.analysis.inferred import inferred
from tests.analysis.judgements import is_worded
from tests.analysis.nearmiss.shape import compiled

COMMON = """
class Log(Program):
    decided = channel(to=Key(Address), slot=Key(int), v=int)
    entries = table(slot=int, v=int)
    at = table(one=Key(int), slot=int)
    last = table(one=Key(int), v=int)
    protocol(by="total order", ordered=entries)
    at <= [(0, 0)]
    entries(n, v) <= decided(_, n, v)
    at(0, n + 1) <+- at(0, n) & entries(n, _)
    last(0, v) <+- at(0, n) & entries(n, v)

class Sealing(Program):
    row = channel(to=Address, k=int, n=int, v=int)
    end = channel(to=Address, k=int, n=int)
    rows = table(k=int, n=int, v=int)
    complete = table(k=int, n=int)
    protocol(by="its senders", sealed={rows: complete})
    rows(k, n, v) <= row(_, k, n, v)
    complete(k, n) <= end(_, k, n)

class Near(Program):
    peers = roster("node")
    beat = periodic(1.0)
    fixed = const(k=int, v=int)
    a = channel(to=Address, k=int, v=int)
    b = channel(to=Address, k=int, v=int)
    sent = channel(to=Address, k=int, v=int)
    letter = channel(to=Key(Address), k=Key(int), v=int)
    got_a = table(k=int, v=int)
    got_b = table(k=int, v=int)
    most = table(k=Key(int), v=Max(int))
    pending = scratch(k=int, v=int)
    fixed <= [(1, 1), (1, 2), (2, 2)]
    got_a(k, v) <= a(_, k, v)
    got_b(k, v) <= b(_, k, v)
    most(k, v) <= a(_, k, v)
    pending(k, v) <= got_a(k, v) & notin(got_b(k, v))
"""


def paragraphs(pattern: str) -> dict[str, str]:
    return dict(
        paragraph.split("\n", 1)
        for file in sorted(Path(__file__).parent.glob(pattern))
        for paragraph in file.read_text().split("\n\n")[1:]
    )


PARAGRAPHS, VERDICTS = paragraphs("edges*.txt"), paragraphs("verdicts.txt")


def programs(paragraph: str) -> Iterator[tuple[str, str]]:
    """Yield the rules of each program of a paragraph, and what the analyzer must say about it."""
    lines = paragraph.splitlines()
    rules = "".join(f"{line}\n" for line in lines if line.startswith(" "))
    mode, *changes = (line for line in lines if not line.startswith(" "))
    yield rules, mode
    for line in changes:
        mode, change = line.split(": ", 1)
        if change.startswith("+ "):
            yield f"{rules}    {change[2:]}\n", mode
        else:
            old, new = change.split(" => ")
            assert rules.count(old) == 1, line
            yield rules.replace(old, new), mode


def said(report: Report, wanted: str) -> str:
    """Return the mode of `left`, and the details that `wanted` has, too."""
    text = report.modes["left"]
    if " by " in wanted:
        rules = (one for one in report.derivations if one.head == "left" or "<~" in one.text)
        labels = {step.rule for one in rules for step in one.steps}
        refinements = sorted(int(label[1:]) for label in labels if re.fullmatch(r"R\d+", label))
        text += " by " + (" ".join(f"R{number}" for number in refinements) or "nothing")
    if "(" in wanted:
        text += f" ({', '.join(sorted(point.kind for point in report.points))})"
    return text


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("title", PARAGRAPHS)
def test_both_sides_of_an_edge(title: str) -> None:
    for rules, wanted in programs(PARAGRAPHS[title]):
        made = compiled(COMMON + rules)
        assert isinstance(made, Compiled)
        report = inferred(made.program)
        assert said(report, wanted) == wanted and is_worded(report), rules


@pytest.mark.slow
@pytest.mark.sample("0", "3", "11", "27")
@pytest.mark.parametrize("number", range(len(VERDICTS)))
def test_both_sides_of_what_is_proved(number: int) -> None:
    for rules, wanted in programs([*VERDICTS.values()][number]):
        made = compiled(COMMON + rules)
        assert isinstance(made, Compiled)
        word = make_judge(load_for_analysis(made.program)).judge_collection("left").word
        assert word.replace("needs coordination", "flagged") == wanted, rules


@pytest.mark.parametrize(
    ("rules", "kind", "source", "why"),
    [
        ("out(k, v) <= fixed(k, _) & pending(k, v)", "final output", "pending", "pending may"),
        ("kept(k, v) <= got_a(k, v) & notin(got_b(k, v))", "latch", "got_b", "got_b may still"),
        ("kept(k, v) <= b(_, k, _) & pending(k, v)", "latch", "pending", "pending is read when"),
        ("kept(k, v) <= beat(_) & pending(k, v)", "clock", "pending", "pending is read when a t"),
        ("kept(k, v) <= a(_, k, v) & notin(got_b(k, v))", "latch", "got_b", "notin(got_b) is ev"),
        ("kept(k, v) <= a(_, k, v) & notin(pending(k, v))", "latch", "pending", "notin(pending)"),
        ("kept(k, v) <= got_a(k, v) & notin(b(_, k, v))", "latch", "b", "b gains and loses rows"),
        ("kept(k, v) <= a(_, k, v) & got_b(k, v)", "unguarded join", "a", "rows that arrive in"),
        (
            "view(k, v) <= a(_, k, v) & got_b(k, v); kept(k, v) <= fixed(k, _) & view(k, v)",
            "unguarded join", "view", "view may lack rows",
        ),
        (
            "kept(k, count(v)) <= fixed(k, _) & a(_, k, v)",
            "partial total", "a", "count() covers only",
        ),
        (
            "view(k, count(v)) <= fixed(k, _) & kept(k, v); kept(k, v) <+ view(k, v);"
            "kept(k, v) <= a(_, k, v)",
            "latch", "kept", "the result of count() decides which rows",
        ),
        (
            "view(k, choose(v)) <= fixed(k, _) & kept(k, v); kept(k, v + 1) <+ view(k, v);"
            "kept(k, v) <= a(_, k, v)",
            "choice", "kept", "choose() picks from the rows",
        ),
        (
            "view(k, v) <= kept(k, v); kept(k, v) <+ a(_, k, v) & notin(view(k, _))",
            "key race", "view", "notin(view) depends on what this rule",
        ),
        (
            "view(k, v) <= kept(k, v); view(k, v) <= got_b(k, v);"
            "kept(k, v) <+ a(_, k, v) & notin(view(k, _))",
            "latch", "view", "notin(view) depends on what this rule",
        ),
        (
            "kept(k, v) <= a(_, k, v); kept(k, v) <- kept(k, v) & b(_, k, _)",
            "delete race", "b", "the deletion may come before",
        ),
        (
            "kept(k, v) <= a(_, k, v); kept(k, v) <= kept(v, k);"
            "kept(k, v) <- kept(k, v) & b(_, k, _)",
            "delete race", "b", "the deletion may come before",
        ),
        (
            "kept(k, v) <= a(_, k, v); kept(k, v) <- kept(k, v) & a(_, k, _)",
            "overwrite", "a", "a may come before",
        ),
        (
            "kept(k, v) <= a(_, k, v); kept(k, v) <- kept(k, v) & pending(k, v)",
            "delete race", "pending", "the reason for the deletion may be taken back",
        ),
    ],
)  # fmt: skip
def test_what_is_blamed(rules: str, kind: str, source: str, why: str) -> None:
    declared = "kept, view, out = table(k=int, v=int), scratch(k=int, v=int), "
    made = compiled(f"{COMMON}    {declared}output(k=int, v=int, final=True); {rules}")
    assert isinstance(made, Compiled)
    (point,) = inferred(made.program).points
    assert (point.kind, point.source, point.why[: len(why)]) == (kind, source, why)


@pytest.mark.parametrize(
    ("body", "label"),
    [
        ("free(k, n, v)", "Async"),
        ("pending(k, v)", "Inst"),
        ("pending(k, v) & free(k, n, v)", "Inst"),
    ],
)
def test_a_seal_makes_replicas_agree_only_on_its_own_rows(body: str, label: str) -> None:
    made = compiled(
        f"""{COMMON}
    seal, free, left = use(Sealing), scratch(k=int, n=int, v=int), scratch(k=int, v=int)
    free(k, n, v) <= seal.rows(k, n, v) & notin(seal.rows(k, n, 0))
    left(k, v) <= seal.complete(k, n) & {body}
"""
    )
    assert isinstance(made, Compiled)
    assert analyse(made.program, replicas=2)[1].verdict("left").label == label
