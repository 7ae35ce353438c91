"""Programs that look alike: with one line they need no coordination, with another they do.

The near misses (`tests/analysis/nearmiss`) show by exploration that such verdicts are right.
"""

from dataclasses import dataclass
from string import Template

import pytest

from bloomish.analysis.check_pipeline import check
from bloomish.analysis.check_result import Report
from bloomish.notation.elaborate import Compiled
from tests.analysis.nearmiss.shape import compiled


@dataclass(frozen=True)
class Alike:
    """Rules with `$this` in one place, and what may stand there."""

    rules: str
    safe: tuple[str, ...]
    unsafe: tuple[str, ...]
    unproved: tuple[str, ...] = ()
    """Lines that are safe, too, but have no proof."""


FIRST_CLAIM = Alike(
    """
    claim = channel(to=Address, x=int, n=int)
    taken = scratch(x=int)
    who = table(x=Key(int), s=SetUnion(int))
    top = table(x=Key(int), n=Max(int))
    taken(x) <= who(x, _)
    $this
    """,
    safe=(
        "who(x, {n}) <+ claim(_, x, n)",
        "who(x, {0}) <+ claim(_, x, _) & notin(who(x, _))",
        "who(x, {x}) <+ claim(_, x, _) & notin(taken(x))",
        "who(x, {n}) <+ claim(_, x, n) & notin(who(x, {n}))",
        "who(x, {n}) <+ claim(_, x, n) & notin(who(x, _))",  # only `taken` gets a verdict
    ),
    unsafe=(
        "who(x, {n}) <+ claim(_, x, n) & notin(taken(x))",
        "top(x, n) <+ claim(_, x, n) & notin(top(x, _))",
    ),
)

RETRY = Alike(
    """
    peers = roster("node")
    put = input(k=int, x=int)
    have = table(k=Key(int), s=SetUnion(int))
    sent = channel(to=Address, k=int, s=SetUnion(int))
    copy = table(k=Key(int), s=SetUnion(int))
    acked = table(by=Address, k=int)
    whole = table(by=Address, k=int, s=SetUnion(int))
    ack = channel(to=Address, by=Address, k=int, s=SetUnion(int))
    have(k, {x}) <= put(k, x)
    copy(k, s) <= sent(_, k, s)
    ack(to, here, k, s) <~ sent(_, k, s) & peers(to)
    acked(w, k) <= ack(_, w, k, _)
    whole(w, k, s) <= ack(_, w, k, s)
    $this
    """,
    safe=("sent(to, k, s) <~ have(k, s) & peers(to)",),
    unproved=("sent(to, k, s) <~ have(k, s) & peers(to) & notin(whole(to, k, s))",),
    unsafe=("sent(to, k, s) <~ have(k, s) & peers(to) & notin(acked(to, k))",),
)

MEMORY = Alike(
    """
    peers = roster("node")
    put = input(x=int)
    have = table(x=int, durable=True)
    sent = channel(to=Address, by=Address, x=int)
    ack = channel(to=Address, by=Address, x=int)
    acked = table(by=Address, x=int, durable=True)
    have(x) <= put(x)
    sent(to, here, x) <~ have(x) & peers(to) & notin(acked(to, x))
    ack(w, here, x) <~ sent(_, w, x)
    acked(w, x) <= ack(_, w, x)
    $this
    copy(x) <= sent(_, _, x)
    """,
    safe=("copy = table(x=int, durable=True)",),
    unsafe=("copy = table(x=int)",),
)

LATEST = Alike(
    """
    put = channel(to=Address, t=int, v=int)
    ok = table(v=int)
    cand = scratch(k=int, t=int, v=int)
    reg = table(k=Key(int), t=int, v=int)
    ok(t) <= put(_, t, _)
    cand(k, t, v) <= reg(k, t, v)
    reg(k, max_(t), argmax(v, by=t)) <+- cand(k, t, v)
    $this
    """,
    safe=("cand(0, t, v) <= put(_, t, v)",),
    unsafe=(
        "cand(0, tick_number(), v) <= put(_, _, v)",
        "cand(0, t, v) <= put(_, t, v) & (now() < 2.0)",
        "cand(0, t, v) <= put(_, t, v) & ok(v)",
    ),
)

BATCH = Alike(
    """
    put = channel(to=Address, x=int)
    batch = scratch(one=Key(int), s=SetUnion(int))
    kept = table(one=Key(int), s=SetUnion(int))
    pairs = table(x=int, y=int)
    batch(0, {x}) <= put(_, x)
    kept(0, s) <= batch(0, s)
    $this
    """,
    safe=(
        "pairs(x, 0) <= batch(0, s) & each(x, s)",
        "pairs(x, 0) <= batch(0, s) & each(x, s) & (x > 0)",
        "pairs(x, y) <= kept(0, s) & each(x, s) & each(y, s)",
        "pairs(1, 0) <= batch(0, s) & s.contains(1)",
    ),
    unsafe=(
        "pairs(x, y) <= batch(0, s) & each(x, s) & each(y, s)",
        "pairs(x, y) <= batch(0, s) & batch(0, t) & each(x, s) & each(y, t)",
        "pairs(x, 0) <= batch(0, s) & each(x, s) & (size(s) == 1)",
        "pairs(x, 0) <= batch(0, s) & each(x, s) & s.contains(1)",
    ),
)

DELETION = Alike(
    """
    add = channel(to=Address, x=int)
    other = channel(to=Address, n=int)
    level = table(one=Key(int), n=Max(int))
    gone = table(x=int)
    have = table(x=int)
    have(x) <= add(_, x)
    level(0, n) <= other(_, n)
    gone(n) <= other(_, n)
    $this
    """,
    safe=(
        "have(x) <- have(x) & level(0, n) & (n >= 2)",
        "have(x) <- have(x) & gone(x) & (x < 2)",
    ),
    unsafe=(
        "have(x) <- have(x) & level(0, n) & (n < 2)",
        "have(x) <- have(x) & gone(x) & (tick_number() < 4)",
    ),
)

TOLD_BY_A_TIMER = Alike(
    """
    peers = roster("node")
    beat = periodic(1.0)
    other = periodic(2.0)
    said = channel(to=Address, n=int)
    heard = table(n=int)
    counter = table(one=Key(int), n=int)
    steps = table(one=Key(int), n=int)
    seen = table(n=int)
    counter <= [(0, 0)]
    steps <= [(0, 0)]
    counter(0, n + 1) <+- counter(0, n) & (n < 3)
    steps(0, n + 1) <+- steps(0, n) & other(_) & (n < 3)
    seen(n) <= counter(0, n)
    heard(n) <= said(_, n)
    $this
    """,
    safe=("said(to, 1) <~ beat(_) & peers(to)",),
    unproved=(
        "said(to, n) <~ beat(_) & seen(n) & peers(to)",
        "said(to, n) <~ counter(0, n) & peers(to)",
    ),
    unsafe=(
        "said(to, n) <~ beat(_) & counter(0, n) & peers(to)",
        "said(to, n) <~ beat(_) & steps(0, n) & peers(to)",
        "said(to, n) <~ beat(n) & peers(to)",
        "said(to, tick_number()) <~ beat(_) & peers(to)",
    ),
)

NOBODY_MISSING = Alike(
    """
    group = const(m=int)
    ask = channel(to=Address, x=int)
    agree = channel(to=Address, m=int, x=int)
    asked = table(x=int)
    agreed = table(m=int, x=int)
    missing = scratch(x=int)
    done = table(x=int)
    group <= [(0,), (1,)]
    asked(x) <= ask(_, x)
    agreed(m, x) <= agree(_, m, x)
    done(x) <= asked(x) & notin(missing(x))
    $this
    """,
    safe=("missing(x) <= asked(x) & group(m) & notin(agreed(m, x))",),
    unsafe=(
        "missing(x) <= asked(x) & group(m) & notin(agreed(m, x)) & (now() < 2.0)",
        "missing(x) <= asked(x) & group(m) & notin(agreed(m, x)) & (tick_number() < 4)",
    ),
)

MANIFEST = Alike(
    """
    peers = roster("node")
    source = const(b=int, x=int, y=int)
    item = channel(to=Address, b=int, x=int, y=int)
    manifest = channel(to=Address, b=int, n=int)
    rows = table(b=int, x=int, y=int)
    expected = table(b=int, n=int)
    arrived = scratch(b=Key(int), n=int)
    lack = table(b=int)
    source <= [(0, 1, 1), (0, 1, 2)]
    item(to, b, x, y) <~ source(b, x, y) & peers(to)
    rows(b, x, y) <= item(_, b, x, y)
    expected(b, n) <= manifest(_, b, n)
    lack(b) <= expected(b, n) & arrived(b, n) & notin(rows(b, 1, 2))
    $this
    """,
    safe=(
        "manifest(to, b, count(y)) <~ source(b, _, y) & peers(to)\n"
        "arrived(b, count(y)) <= rows(b, _, y)",
    ),
    unsafe=(
        "manifest(to, b, count(x)) <~ source(b, x, _) & peers(to)\n"
        "arrived(b, count(x)) <= rows(b, x, _)",
    ),
)

LEFT_OVER = Alike(
    """
    add = channel(to=Address, x=int)
    rm = channel(to=Address, x=int)
    added = table(x=int)
    gone = table(x=int)
    left = scratch(x=int)
    added(x) <= add(_, x)
    left(x) <= added(x) & notin(gone(x))
    $this
    """,
    safe=("gone(x) <+ rm(_, x)", "gone(x) <+ added(x)"),
    unsafe=("gone(x) <+ rm(_, x) & added(x)",),
)

ALIKE = {
    "first claim": FIRST_CLAIM,
    "retry": RETRY,
    "memory": MEMORY,
    "latest": LATEST,
    "batch": BATCH,
    "deletion": DELETION,
    "told by a timer": TOLD_BY_A_TIMER,
    "nobody missing": NOBODY_MISSING,
    "manifest": MANIFEST,
    "left over": LEFT_OVER,
}
CASES = [
    pytest.param(one.rules, line, status, id=f"{name}: {line}")
    for name, one in ALIKE.items()
    for status, lines in enumerate((one.safe, one.unsafe + one.unproved))
    for line in lines
]


def judged(rules: str, line: str) -> Report:
    """Return the report on a program whose rules contain this line."""
    indented = line.replace("\n", "\n    ")
    made = compiled("class Near(Program):" + Template(rules).substitute(this=indented))
    assert isinstance(made, Compiled)
    return check(made.program)


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize(("rules", "line", "status"), CASES)
def test_one_line_decides(rules: str, line: str, status: int) -> None:
    report = judged(rules, line)
    assert report.status == status, report.verdicts


def test_a_table_that_forgets_should_be_durable() -> None:
    (point,) = judged(MEMORY.rules, MEMORY.unsafe[0]).points
    assert point.kind == "forgotten"
    assert [fix.text for fix in point.fixes] == ["declare copy with `durable=True`"]
