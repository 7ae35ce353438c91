"""For each kind of note on cost: the rule that it names grows, and its help ends that growth."""

import re
from collections import Counter
from typing import NamedTuple

import pytest

from bloomish.runtime.evaluate.cost.cost_warnings import NO_HELP, OTHERS, READS
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

SOURCE = """\
from bloomish import *
from bloomish import _

g, j, k, n, s, x = variables("g j k n s x")

class Rules({base}):
    a = table(id=Key(int), group=int, next=int)
    b = table(id=Key(int), text=str)
    put_a, drop_a = ({write}(id=int, group=int, next=int) for each_name in "12")
    put_b = {write}(id=int, text=str)
    a <+ put_a
    b <+ put_b
    {rules}
"""
DROPS = "a <- drop_a; "
H = "h = scratch(one=int, other=int); "
OUT = "out = scratch(one=int, other=int); "
ASK = f"ask = input(one=int, other=int); {OUT}"
QUERY = "ask = query(one=int, other=int).returns(one=int, other=int)"
FIRST = f"{QUERY}.first(2, by='one'); "
WRONG = "wrong = invariant(one=int, other=int); "
MAX = "out = scratch(one=Key(int), other=Max(int)); "
REPETITIONS = 8
"""The engine builds its state only once that pays, so the last repetition counts."""
CALL = (("ask", (0, 5)),)
WRITE = (("put_a", (-1, 0, -5)), ("drop_a", (-1, 0, -5)))
REWRITE = (("drop_a", (0, 0, 1)), ("put_a", (0, 0, 1)))


class Example(NamedTuple):
    """Rules, in which `[slow|cheap]` marks what the help changes, and the inputs that show it."""

    rules: str
    inputs: tuple = CALL
    repetitions: int = REPETITIONS


EXAMPLES = {
    "test": Example(ASK + "out(k, x) <= ask(g, x) & [a(k, g, n) & (n * x == 25)|a(k, g, x)]"),
    "inequality": Example(ASK + "out(k, x) <= ask(x, _) & [a(k, g, _) & (g != x)|a(k, 1 - x, _)]"),
    "comparison": Example(
        ASK + "out(k, x) <= ask(g, x) & a(k, g, n) & [(n * x < 25)|(x - 5 <= n) & (n < x)]"
    ),
    "range": Example(
        f"{QUERY}; ask.answer(k, x) <= ask(g, x) & a(k, g, n) & "
        "[either(n < x, k * x < 25)|(x - 5 <= k) & (k < x)]"
    ),
    "status": Example(
        f"{QUERY}; ask.answer(k, x) <= ask(_, x) & b(k, s) & "
        "[(s != 'same')|one_of(s, ('new', 'old'))]"
    ),
    "overlap": Example(
        f"{DROPS}{WRONG}wrong(k, j) <= a(k, g, n) & a(j, g, x) & (k != j) & (k < x) & (j < n)"
        "[| & (k - 3 <= j) & (j - 3 <= k)]",
        (("drop_a", (69, 0, 70)), ("put_a", (69, 0, 70))),
    ),
    "two bounds": Example(
        f"{QUERY}; ask.answer(k, x) <= ask(g, x) & a(k, g, n) & (g <= k) & (k <= x) & (n * k < 9)",
        (("ask", (0, 999)),),
    ),
    "latest": Example(
        f"{QUERY}; [{H}h(k, g) <= a(k, g, n) & a(_, g, j) & (j > n); |]"
        "ask.answer([k|argmax(k, by=n)], g) <= ask(g, _) & a(k, g, n)[ & notin(h(k, g))|]"
    ),
    "negation": Example(
        f"{QUERY}; ask.answer(k, x) <= ask(g, x) & [a(k, g, _) & notin(b(k, _))|a(k, g, 0)]"
    ),
    "join": Example(
        f"{QUERY}; ask.answer(k, x) <= ask(g, x) & [a(k, g, n) & b(0 - n, 'same')|a(k, g, 0)]"
    ),
    "ties": Example(
        f"{QUERY}.first(2, by=['one'|('one', 'other')]); {H}h(k, sum_(g)) <= a(k, g, _); "
        "ask.answer(n, [k + 1|k]) <= ask(_, _) & h(k, n)"
    ),
    "extreme": Example(
        f"{QUERY}; [ask.answer(0, max_(g)) <= ask(_, _) & a(_, g, _)|"
        f"{H}h(0, max_(g)) <= a(_, g, _); ask.answer(x, g) <= ask(x, _) & h(x, g)]"
    ),
    "excuse": Example(
        f"{DROPS}{H}{WRONG}h(k, count()) <= a(k, _, _) & a(j, _, _) & (k <= j) & (j < k + 3); "
        "wrong(0, [0|k]) <= h(k, 3)",
        WRITE,
    ),
    "bound": Example(
        "ask = query(text=str).returns(id=int); "
        "ask.answer(k) <= ask(x) & b(k, s) & [(s > x)|(s >= x + ' ')]",
        (("ask", ("same",)),),
    ),
    "aggregate": Example(
        ASK + "[out(g, sum_(n * x)) <= ask(g, x) & a(_, g, n)|"
        f"{H}h(g, sum_(n)) <= a(_, g, n); out(g, n * x) <= ask(g, x) & h(g, n)]"
    ),
    "aggregate in a call": Example(
        f"{QUERY}; [|total = counter(one=int); total.add(g, n) <+ put_a(_, g, n); ]"
        "ask.answer(g, [sum_(n * x)|n * x]) <= ask(g, x) & [a(_, g, n)|total(g, n)]",
        (*WRITE[:1], *CALL),
    ),
    "invariant": Example(
        f"{DROPS}{OUT}{WRONG}wrong(g, n) <= out(g, n) & (n < 0); "
        f"[{H}h(k, g) <= a(k, g, _); h(k, 1) <= b(k, '') ; out(g, sum_(k)) <= h(k, g)|"
        "out(g, sum_(k)) <= a(k, g, _)]",
        WRITE,
    ),
    "nearest": Example(
        f"[{QUERY}; ask.answer(0, argmin(n * 2, by=k))|{FIRST}ask.answer(k, n * 2)]"
        " <= ask(g, x) & a(k, g, n) & (k >= x)"
    ),
    "repeats": Example(
        ASK + "[|groups = table(g=int); groups(g) <+ put_a(_, g, _); ]"
        "out(g, x) <= ask(_, x) & [a(_, g, _)|groups(g)]"
    ),
    "unchanged": Example(
        f"{DROPS}{H}{OUT}h(g, count()) <= a(_, g, _); [out(k, n // 999) <= h(g, n)|"
        "level = scratch(g=int, n=int); level(g, n // 999) <= h(g, n); out(k, n) <= level(g, n)]"
        " & a(k, g, _)",
        WRITE,
    ),
    "unused": Example(
        f"{ASK}{H}h(k, n) <= ask(g, x) & a(k, g, n)[| & (n == x)]; "
        "out(k, x) <= [ask(_, x) & |]h(k, x)"
    ),
    "first": Example(FIRST + "ask.answer([k * j|k], n) <= ask(g, _) & a(k, g, n) & a(g, _, j)"),
    "first of a join": Example(
        FIRST + "ask.answer(k, j) <= ask(g, _) & [a(k, g, _) & a(j, g, _)|a(k, g, j)]"
    ),
    "first by argument": Example(
        FIRST + "ask.answer([k - x, n|k, k - x]) <= ask(g, x) & a(k, g, n) & (k >= x)[ & (n != 3)|]"
    ),
    "unstopped": Example(
        f"{FIRST}[{H}h(k, n + 1) <= a(k, _, n); h(k, 0) <= b(k, ''); |]"
        "ask.answer(k, n) <= ask(g, _) & [a(k, g, _) & h(k, n) & (n > 0)|a(k, g, j) & (n == j + 1)]"
    ),
    "unstopped by notin": Example(
        f"{FIRST}{H}[h(k, 0) <= a(k, _, n) & b(n + 1, 'open'); |]"
        "ask.answer(k, n) <= ask(g, _) & a(k, g, n)[ & notin(h(k, _))| & (n == 1)]"
    ),
    "ordered test": Example(
        FIRST + "ask.answer([k, n // 40|n // 40, k]) <= ask(g, _) & a(k, g, n) & (n // 40 > 5)"
    ),
    "search": Example(
        f"{DROPS}{OUT}[out(0, k * j)|h = scratch(k=int, j=int, g=int); "
        "out(0, k * j) <= h(k, j, _); h(k, j, g)] <= a(k, g, _) & a(j, g, _)",
        (("put_a", (999, 7, 0)), ("drop_a", (999, 7, 0))),
        repetitions=1,  # afterwards, the engine counts the matches
    ),
    "recursion": Example(
        f"{DROPS}out = [scratch|table](id=int); out(k) <= b(k, '');"
        " out(n) <= a(0, _, n); out(n) <= out(k) & a(k, _, n)",
        REWRITE,
    ),
    "traversal": Example(f"{ASK}out(x, x) <= ask(_, x); out(x, n) <= out(x, k) & a(k, _, n)"),
    "closure": Example(
        f"{DROPS}{H}{WRONG}h(k, g) <= a(k, g, _)[| & (k != 0)]; "
        "h(k, g) <= h(k, j) & a(j, g, _) & (j != 0); wrong(k, k) <= h(k, k)",
        WRITE,
    ),
    "rebuild": Example(
        f"[{DROPS}|]{MAX}out(k, k) <= b(k, _); out(n, x) <= out(k, x) & a(k, _, n)", WRITE
    ),
    "lattice": Example(f"{DROPS}[{MAX}out(g, n)|{OUT}out(g, max_(n))] <= a(_, g, n)", WRITE),
    "ranks": Example(
        f"{DROPS}{H}{OUT}h(k, index(n)) <= a(k, _, n); out(k, n) <= h(k, n)[| & (n < 3)]", WRITE
    ),
    "collect": Example(
        f"{DROPS}out = scratch(g=int, k=Any); out(g, [collect(k)|k]) <= a(k, g, _)", WRITE
    ),
    "nothing": Example(
        ASK + "out(g, count()) <= ask(g, x) & [a(_, g, n) & (n * n == 2)|a(_, g, x)]"
    ),
    "copy": Example(f"{ASK}[out|{H}h](k, n) <= a(k, _, n); out(g, x) <= ask(g, x)"),
}


def variant(example, side):
    rules = re.sub(r"\[(.*?)\|(.*?)\]", rf"\{side}", example.rules).replace("; ", "\n    ")
    is_service = "query(" in rules or "invariant(" in rules
    base, write = ("Service", "operation") if is_service else ("Program", "input")
    return loaded(SOURCE.format(base=base, write=write, rules=rules), "Rules")


def growing_lines(cls, inputs, repetitions=REPETITIONS):
    """Return the lines whose rules visit more rows in larger tables."""
    visits = Visits(cls)
    costs = []
    for size in (70, 140):
        node = visits.start(
            {"a": [(n, 0, n + 1) for n in range(size)], "b": [(n, "same") for n in range(size)]}
        )
        for _ in range(repetitions):
            work = Counter()
            for name, args in inputs:
                work += node.run(
                    visits.inputs([(name, args)]) if visits.service else {name: [args]}
                )
        if "out" in visits.names and not visits.service:  # the engine counts no collected values
            values = (row[-1] for row in node.evaluator.contents("out"))
            work["out_1"] += sum(len(value) for value in values if isinstance(value, tuple))
        costs.append(work)
    grown = (names for names, rows in (costs[1] - costs[0]).items() if rows > 20)
    return {visits.rules[name].span.line for names in grown for name in names.split(", ")}


def is_of_kind(note, kind):
    text, fix = (re.sub(r"\\{\w+\\}", ".+", re.escape(part)) for part in (READS | OTHERS)[kind])
    return re.search(f"{text}$", note.text) and re.fullmatch(fix, note.fix)


@needs_engine
@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("kind", READS | OTHERS)
def test_a_note_names_a_rule_that_grows_and_its_help_ends_the_growth(kind):
    example = EXAMPLES[kind]
    slow = variant(example, 1)
    notes = [note for note in notes_of(slow) if is_of_kind(note, kind)]
    assert notes, [(note.text, note.fix) for note in notes_of(slow)]
    assert notes[0].span.line in growing_lines(slow, example.inputs, example.repetitions)
    if notes[0].fix != NO_HELP:
        cheap = variant(example, 2)
        assert not growing_lines(cheap, example.inputs)
        assert not [note.text for note in notes_of(cheap) if note.fix != NO_HELP]


@needs_engine
@pytest.mark.slow
def test_a_refused_overlap_has_a_note_beside_that_on_its_range():
    example = Example(
        f"{WRONG}wrong([g, g|k, j]) <= a(k, g, n) & a(j, g, x) & (k != j) & (k < x) & (j < n)",
        (("put_a", (-1, 0, 1)),),
    )
    for side, is_slow in ((1, True), (2, False)):
        service = variant(example, side)
        assert bool(growing_lines(service, example.inputs)) == is_slow
        assert any(is_of_kind(note, "excuse") for note in notes_of(service)) == is_slow


@needs_engine
@pytest.mark.slow
def test_a_test_of_stored_rows_alone_is_cheap_in_a_scratch():
    example = Example(
        f"{ASK}[|{H}h(k, g) <= a(k, g, n) & (n * n == 25); ]"
        "out(k, x) <= ask(g, x) & [a(k, g, n) & (n * n == 25)|h(k, g)]"
    )
    slow, cheap = variant(example, 1), variant(example, 2)
    (note,) = notes_of(slow)
    assert (note.table, note.fix) == ("a", "select the rows in a scratch that reads no event")
    assert note.span.line in growing_lines(slow, example.inputs)
    assert not growing_lines(cheap, example.inputs) and not notes_of(cheap)
