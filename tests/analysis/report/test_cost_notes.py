"""`check` names the rules that get slow, and `show` and the metrics lead to the same line."""

import json
import time

import pytest

from bloomish import Program, check, compile, function, input, output, variables
from bloomish.analysis.report.text_formatting import count_screen_lines
from bloomish.analysis.target_loading import load_for_analysis
from bloomish.cli.main import run
from bloomish.runtime.evaluate.cost.cost_warnings import cost_notes, notes_on_program
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.status import http_endpoints
from tests.runtime.evaluate.randomprograms import Features, case
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded as loaded_class
from tests.services.visits import Visits, notes_of

n = variables("n")
SOURCE = """\
from typing import Any
from bloomish import *
from bloomish import _

k, n, t, x = variables("k n t x")

class Desk(Program):
    put = input(id=int, tenant=int, n=int)
    close, ask, limit = (input(id=int) for _ in "123")
    tickets = table(id=Key(int), tenant=int, n=int)
    closed, bound = table(id=int), table(n=int)
    levels = table(level=int)
    h = scratch(one=int, other=int)
    out = output(one=int, other=Any)
    tickets <+ put
    closed <+ close
    bound(n) <+ limit(n)
    bound(n) <- limit(_) & bound(n)
    levels <= [(1,), (2,)]
    {rules}
"""
LINE = SOURCE.count("\n")
SEARCH = "out(k, n) <= ask(t) & tickets(k, t, n) & (n % t == 7)"
NOTED = {
    "search": (SEARCH, "all rows of tickets with one tenant for each row of ask, and tests", True),
    "scan": ("out(k, 0) <= ask(_) & tickets(k, _, _) & notin(closed(k))", "against closed", True),
    "clock": ("out(k, 0) <= tickets(k, _, n) & (n * now() < 9)", "at each tick", True),
    "view": ("out(k, x) <= closed(x) & tickets(k, _, n) & (n * x == 6)", "for each change", True),
    "join": ("out(k, 0) <= ask(t) & tickets(k, t, _) & closed(k)", "closed may match few", False),
    "projection": ("out(n, 0) <= ask(t) & tickets(_, t, n)", "may give the same row", False),
    "through a scratch": (
        "h(k, n) <= ask(t) & tickets(k, t, n); out(k, 0) <= h(k, n) & (n % 7 == 0)",
        "h reads all rows of tickets with one tenant",
        True,
    ),
    "ranks": ("out(k, index(n)) <= tickets(k, _, n)", "renumbers all later rows", True),
    "replaced total": (
        "h(t, count()) <= tickets(_, t, _); out(k, n // 9) <= tickets(k, t, _) & h(t, n)",
        "for each change of h, although the result may stay the same",
        True,
    ),
    "replaced row": (
        "tickets(k).set(n=0) <+ close(k); out(k, x) <= closed(k) & tickets(7, x, n) & (n != k)",
        "although the result may stay the same",
        False,
    ),
    "collect": ("out(t, collect(k)) <= tickets(k, t, _)", "whole tuple", False),
    "copy": ("h(k, k) <= closed(k); h(k, k) <= ask(k)", "each tick copies", True),
}
CHEAP = {
    "a large result": "out(k, n) <= ask(t) & tickets(k, t, n)",
    "steps": "h(t, k) <= ask(t) & tickets(k, t, _); out(t, k) <= ask(t) & h(t, k)",
    "first ranks": "h(k, index(n)) <= tickets(k, _, n); out(k, n) <= ask(_) & h(k, n) & (n < 3)",
    "half-open": "out(k, x) <= ask(x) & tickets(k, _, n) & (x <= n) & (n < x + 5)",
    "by key": "out(k, n) <= tickets(k, 7, n) & ask(k) & (n > 3)",
    "total": "out(t, sum_(n)) <= ask(t) & tickets(_, t, n)",
    "view of totals": "out(n // 60, avg(k)) <= tickets(k, _, n)",
    "kept totals": "h(t, max_(n)) <= tickets(_, t, n); out(t, n) <= ask(t) & h(t, n) & (n > 3)",
    "short range": "out(k, x) <= ask(x) & tickets(k, _, _) & (x <= k) & (k < x + 5)",
    "one bound": "out(k, x) <= ask(x) & tickets(k, _, n) & (x <= n)",
    "the clock": "out(k, 0) <= tickets(k, _, n) & (n < now())",
    "computed": "out(k, n) <= ask(t) & tickets(k, t, n) & (n % 7 == t)",
    "one bound in a view": "out(k, x) <= closed(x) & tickets(k, _, n) & (n > x)",
    "quotient": "out(k, x) <= closed(x) & tickets(k, _, n) & (n // 60 == x)",
    "threshold": "h(t, count()) <= tickets(_, t, _); "
    "out(k, t) <= tickets(k, t, _) & h(t, n) & (n > 9)",
    "a setting": "out(k, 0) <= ask(k) & bound(n) & (k < n)",
    "facts": "out(k, 0) <= ask(k) & levels(n) & (k < n)",
    "a cure": "h(k, t) <= tickets(k, t, _) & notin(closed(k)); out(k, t) <= ask(_) & h(k, t)",
}


def notes(rules):
    return notes_of(loaded_class(SOURCE.format(rules=rules), "Desk"))


@pytest.mark.parametrize(("rules", "text", "is_likely"), NOTED.values(), ids=NOTED)
def test_a_note_says_what_a_rule_of_a_program_reads(rules, text, is_likely):
    (note,) = notes(rules)
    assert text in note.text and (note.span.line, note.is_likely) == (LINE, is_likely)


@pytest.mark.parametrize("rules", CHEAP.values(), ids=CHEAP)
def test_a_cheap_rule_has_no_note(rules):
    assert not notes(rules)


SERVICE = """\
from bloomish import *
from bloomish import _

d, t, u, x = variables("d t u x")

class Meters(Service):
    readings = table(device=Key(int), at=Key(int), value=int)
    put = operation(device=int, at=int, value=int)
    total = scratch(device=int, day=int, value=int)
    over = invariant(device=int)
    ask = query(device=int, at=int).returns({columns}){first}
    readings <+- put
    {rules}
"""
USED = "total(d, 0, sum_(x)) <= readings(d, _, x); ask.answer(x) <= ask(d, _) & total(d, _, x); "
BEFORE = "ask(d, t) & readings(d, u, x) & (u <= t)"


def service(rules, columns="value=int", first=""):
    return loaded_class(SERVICE.format(rules=rules, columns=columns, first=first), "Meters")


def work_of(cls, name):
    """Return the rows that a call reads at last, with few and with many readings."""
    visits, found = Visits(cls), []
    for size in (200, 2000):
        node = visits.start({"readings": [(n % 2, n, 1) for n in range(size)]})
        calls = [(1, size + n, 1) if name == "put" else (1, size // 30) for n in range(0, 240, 2)]
        found.append([node.run(visits.inputs([(name, args)])).total() for args in calls][-1])
    return found


@pytest.mark.slow
@needs_engine
def test_an_invariant_on_a_total_of_two_rules_gets_a_note_whose_cure_works():
    limit = "over(d) <= total(d, _, x) & (x > 10**6)"
    both = "both = scratch(d=int, at=int, x=int); both(d, t, x) <= readings(d, t, x); "
    both += "both(d, t, 0) <= readings(d, t, 7); total(d, 0, sum_(x)) <= both(d, _, x); "
    note, *_ = notes_of(service(f"{both}ask.answer(0) <= ask(_, _); {limit}"))
    assert note.is_likely and "for an invariant" in note.text and "readings itself" in note.fix
    assert "with one device" in note.text
    cured = service(USED + limit)
    small, large = work_of(cured, "put")
    assert large <= small and not notes_of(cured)


@needs_engine
def test_an_invariant_on_a_total_reads_only_the_groups_that_a_call_changes():
    rules = f"{USED.replace('(d, _, x);', '(_, d, x);', 1)}over(d) <= total(d, _, x) & (x > 9)"
    small, large = work_of(service(rules), "put")
    assert large <= small


@needs_engine
def test_a_search_for_the_last_row_before_a_time_gets_a_note_whose_cure_works():
    (note,) = notes_of(service(f"ask.answer(argmax(x * 2, by=u)) <= {BEFORE}"))
    assert note.is_likely and ".first(1" in note.fix
    cured = service(f"ask.answer(u, x) <= {BEFORE}", "at=int, value=int", ".first(1, by='-at')")
    small, large = work_of(cured, "ask")
    assert large <= small and not notes_of(cured)


@needs_engine
def test_a_call_reads_one_computed_group_of_a_scratch():
    rules = "total(d, t // 24, sum_(x)) <= readings(d, t, x); "
    cls = service(f"{rules}ask.answer(x) <= ask(d, t) & total(d, t, x)")
    small, large = work_of(cls, "ask")
    assert large <= small and not notes_of(cls)
    node = (visits := Visits(cls)).start({"readings": [(1, n, n) for n in range(-30, 30)]})
    node.run(visits.inputs([("ask", (1, -1))]), [answer := f"{visits.path('ask')}answer"])
    assert node.seen[1][answer] == [("id 0", sum(range(-24, 0)))]


@pytest.fixture
def said(tmp_path, monkeypatch, capsys):
    """Return a function that runs a command on a program with some rules."""
    monkeypatch.chdir(tmp_path)

    def command(rules, verb, *options):
        (tmp_path / (file := f"desk{len([*tmp_path.glob('*.py')])}.py")).write_text(
            SOURCE.format(rules=rules)
        )
        status = run([verb, file, *options, *["--no-explore"] * (verb == "check")])
        printed = capsys.readouterr()
        return status, printed.out + printed.err

    return command


@pytest.mark.slow
def test_each_format_has_the_note_and_the_status_stays(said):
    status, text = said(SEARCH, "check")
    assert f"note  desk0.py:{LINE}: out reads all rows of tickets" in text and "help: " in text
    assert status == said(CHEAP["a large result"], "check")[0]
    (note,) = json.loads(said(SEARCH, "check", "--format", "json")[1])["costs"]
    assert (note["head"], note["table"], note["span"]["line"]) == ("out", "tickets", LINE)
    (log,) = json.loads(said(SEARCH, "check", "--format", "sarif")[1])["runs"]
    (result,) = (one for one in log["results"] if one["ruleId"] == "growing-cost")
    assert log["tool"]["driver"]["rules"][result["ruleIndex"]]["id"] == "growing-cost"


@pytest.mark.slow
def test_the_short_report_has_only_likely_notes_and_fits_the_screen(said):
    rare = NOTED["join"][0]
    assert "closed may match" not in said(rare, "check")[1]
    for name in ("cost", "out", str(LINE), "all"):
        assert "closed may match" in " ".join(said(rare, "check", "--why", name)[1].split())
    assert "no note on cost" in said(CHEAP["total"], "check", "--why", "cost")[1]
    text = said("\n    ".join(SEARCH.replace("7", str(n)) for n in range(2, 40)), "check")[1]
    assert count_screen_lines(text.splitlines()) <= 40 and "notes on cost: see --why cost" in text


def test_show_prints_the_plan_of_one_line_with_its_note(said):
    for name in (str(LINE), "out", "out_1"):
        status, text = said(SEARCH, "show", "--format", "plan", "--rule", name)
        assert not status and f".py:{LINE}: {SEARCH}\n    note: out reads" in text
        assert "find tickets(k, t, n) by column 2" in text and "closed" not in text
    status, text = said(SEARCH, "show", "--format", "plan", "--rule", f"other.py:{LINE}")
    assert status == 2 and "has no rule" in text
    assert said(SEARCH, "show", "--rule", "out")[0] == 2


@function
def dawdling(n: int) -> int:
    time.sleep(0.01)
    return n


class Dawdling(Program):
    put = input(n=int)
    quick, slow = output(n=int), output(n=int)
    quick(n + 1) <= put(n)
    slow(dawdling(n)) <= put(n)


@needs_engine
def test_the_metric_names_the_line_whose_function_takes_the_time():
    made = compile(Dawdling)
    node = make_evaluator(made.program, made.externals, which="engine")
    for number in range(5):
        node.insert("put", [(number,)])
        node.tick()
    reading = http_endpoints._MetricsSample(
        {}, made.program, node.visited(), node.seconds(), {}, None
    )
    seconds, rows = (
        {tuple(s.labels.values()): s.value for s in one.samples}
        for one in http_endpoints._rule_metrics(reading)
    )
    labels = ("slow_1", f"test_cost_notes.py:{made.program.rules[1].span.line}")
    assert seconds[labels] >= 0.05 and rows.keys() <= seconds.keys()  # it sleeps at least so long


@pytest.mark.slow
def test_a_long_chain_of_views_does_not_overflow_the_stack():
    views = (
        f"v{at + 1} = scratch(k=int); v{at + 1}(k) <= v{at}(k) & (k > {at})" for at in range(300)
    )
    search = "out(k, 0) <= ask(t) & v300(k) & (k % t == 7)"
    rules = "; ".join(["v0 = scratch(k=int); v0(k) <= closed(k)", *views, search])
    made = compile(loaded_class(SOURCE.format(rules=rules), "Desk"))
    assert "all rows of v300" in str(notes_on_program(made.program, made.externals))


@pytest.mark.slow
def test_rules_of_the_library_get_no_note():
    assert not cost_notes(load_for_analysis("bloomish.programs.multipaxos"))
    text = "from bloomish.programs.garbage import *\nclass Mine(Node): pass"
    assert not check(loaded_class(text, "Mine"), explore=False).costs


@pytest.mark.slow
def test_any_program_can_be_judged():
    programs = [case(seed, Features(views=seed % 2 > 0)) for seed in range(60)]
    assert sum(len(notes_on_program(one.program, one.externals)) for one in programs) > 0
