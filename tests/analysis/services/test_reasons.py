"""Every `ordered` names its rules and the other operation, and says what to do."""

import pytest

from bloomish import (
    Key,
    Service,
    _,
    compile,
    function,
    invariant,
    operation,
    reference,
    table,
    variables,
)
from bloomish.analysis.check_result import Report
from bloomish.analysis.report.service_report import as_data, render_text, with_verdicts
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.analysis.services.stale_reads import revocation_warnings
from bloomish.analysis.services.timestamp_independence import TimestampColumns
from bloomish.ir.service_structure import Written
from bloomish.runtime.simulation.explain.service_report import (
    UNFINISHED,
    ServiceExplainer,
    explain_service,
)
from bloomish.targets.program_loading import load
from tests.services.composed_services import generated

a, b, i, m, n, p, t = variables("a b i m n p t")


def reported(cls, thorough=False):
    """Return the JSON of each ordered operation, once the text and the page agree with it."""
    found = ServiceExplainer(compile(cls), thorough).full_report()
    printed = " ".join(render_text(found).split())
    page = {one.id: one for one in with_verdicts(Report("", (), (), (), {}), [found]).points}
    ordered = {
        one["name"]: one
        for one in as_data(found)["operations"]
        if (one["kind"], one["class"]) == ("operation", "ordered")
    }
    for name, one in ordered.items():
        shown = " ".join([page[name].why, *(fix.text for fix in page[name].fixes)])
        for sentence in filter(None, (*one["why"], *one["fixes"], one["help"])):
            assert " ".join(sentence.split()) in printed and sentence in shown
    return ordered


@pytest.mark.slow
@pytest.mark.sample("0", "3", "5", "39")
@pytest.mark.parametrize("seed", range(60))
def test_no_ordered_operation_is_left_without_a_reason_and_a_way_on(seed):
    source, cls = generated(seed)
    for name, one in reported(cls).items():
        if one["help"] == UNFINISHED and "ordered=True" in one["reason"] and not one["why"]:
            # No proof has decided this class, so only the search for a fix can find a conflict.
            one = reported(cls, thorough=True)[name]
        assert bool(one["fixes"]) != bool(one["help"]), source
        if not (one["fixes"] and "ordered=True" in one["reason"]):
            assert one["rule"] or one["rules"], source
            assert one["rule"] or one["other"] or "can succeed" in one["help"], source
        refusal = (one["counterexample"] or {}).get("refusal")
        if any(c.kind == "invariant" and c.name == refusal for c in cls.ir.collections):
            assert refusal in one["invariants"], source


# fmt: off
class League(Service):
    teams = table(id=Key(int))
    players = table(id=Key(str), team=int, shirt=int | None)
    matches = table(id=Key(str), home=int, away=int)
    goals = table(match=str, player=str)
    in_team = reference(players, "team", to=teams)
    at_home = reference(matches, "home", to=teams)
    as_guest = reference(matches, "away", to=teams)
    wrong = invariant(match=str)
    sign = operation(team=int, shirt=int | None)
    arrange = operation(home=int, away=int)

    wrong(m) <= matches(m, t, t)
    wrong(m) <= goals(m, p) & matches(m, a, b) & players(p, t, _) & (t != a) & (t != b)
    players(i, t, n) <+ sign(t, n) & sign.id(i)
    matches(i, a, b) <+ arrange(a, b) & arrange.id(i)
# fmt: on


@pytest.mark.slow
def test_a_counterexample_may_need_three_rows_of_a_table():
    for one in reported(League).values():
        rows = one["counterexample"]["state"]
        assert sum(row.startswith("teams") for row in rows) == 3
        assert one["invariants"] == ["wrong"] and len(one["rules"]) == 2
        assert one["help"].endswith("state that as an invariant")
        assert all(row in one["why"][0] for row in rows)


@function
def never(n: int) -> bool:
    return False


# fmt: off
class Opaque(Service):
    seen = table(n=int)
    note = operation(n=int)

    note.refuse("never") <= note(_) & seen(n) & never(n)
    seen(n) <+ note(n)
# fmt: on


@pytest.mark.slow
def test_without_a_proof_the_help_names_the_rule_that_stands_in_the_way():
    one = reported(Opaque)["note"]
    assert one["reason"].startswith("not proved") and "the function `never`" in one["why"][0]
    line = one["rules"][0]["span"]["line"]
    assert one["help"].endswith(f"It would be free without the rule in line {line}")


@pytest.mark.slow
@pytest.mark.parametrize("ordered", [False, True])
def test_no_fix_is_offered_for_an_operation_that_never_succeeds(ordered):
    # fmt: off
    class Closed(Service):
        seen = table(n=int)
        note = operation(n=int, ordered=ordered)

        note.refuse("closed") <= note(_)
        seen(n) <+ note(n)
    # fmt: on

    one = reported(Closed)["note"]
    assert not one["fixes"] and one["rules"]
    assert one["help"].startswith("correct the rules of note so that a call can succeed")


WIKI = """
from bloomish import *

n, p, t, u = variables("n p t u")

class Wiki(Service, offline=True):
    writers = table(user=str)
    pages = table(page=Key(str), text=str, locked=bool)
    tagged = table(page=str)
    seats = counter()
    full = invariant(n=int)
    revoke = operation(user=str)
    write = operation(page=str, text=str, late=True)
    tag = operation(page=str)
    lock = operation(page=str)
    enter = operation(ordered=True)

    full(n) <= seats(n) & (n < 0)
    writers(u) <- revoke(u)
    tag.refuse("forbidden") <= notin(writers(caller()))
    tagged(p) <+ tag(p)
    pages(p).set(text=t) <+ write(p, t)
    pages(p, t, True) <+- lock(p) & pages(p, t, _)
    seats.add(-1) <+ enter()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "says", "changes"),
    [
        (
            "tag",
            "declare writers with `.stale(seconds=10)`; a call may then succeed for that long",
            {"table(user=str)": "table(user=str).stale(seconds=10)"},
        ),
        (
            "lock",
            "write `pages(p).set(locked=True)` in line 23, which refuses a missing row",
            {"(p, t, True) <+- lock(p) & pages(p, t, _)": "(p).set(locked=True) <+ lock(p)"},
        ),
        (
            "enter",
            "remove `ordered=True`, and declare seats with `escrow=True`",
            {"ordered=True": "", "counter()": "counter(escrow=True)"},
        ),
    ],
)
def test_a_fix_does_what_it_says(name, says, changes):
    def loaded(source):
        names = {"__name__": "wiki"}
        exec(source, names)
        return names["Wiki"]

    source = WIKI
    assert reported(loaded(source))[name]["fixes"][-1].startswith(says)
    for old, new in changes.items():
        source = source.replace(old, new)
    assert name not in reported(loaded(source))


EXPENSES = """
from bloomish import *

at, group, id_, n, user = variables("at group id_ n user")

class Expenses(Service, offline=True):
    members = table(group=str, user=str)
    expenses = table(id=Key(str), group=str, at=float)
    joined = table(user=Key(str), at=float)
    visits = table(user=str, at=float)
    visible = scratch(id=str, user=str, at=float)
    leave = operation(group=str)
    add = operation(group=str)
    enter = operation(user=str)
    visit = operation(user=str).returns(n=int)
    flag = operation(id=str)
    delay = operation(id=str).returns(at=float)
    show = query(id=str).returns(group=str)

    members(group, caller()) <- leave(group)
    expenses(id_, group, now()) <+ add(group) & add.id(id_)
    joined(user, now()) <+ enter(user)
    visits(user, now()) <+ visit(user)
    visit.answer(count()) <= visit(user) & visits(user, _)
    visible(id_, user, at) <= expenses(id_, group, at) & members(group, user)
    for op in (show, flag):
        op.refuse("unknown") <= op(id_) & notin(visible(id_, caller(), _))
    delay.answer(at) <= delay(id_) & visible(id_, _, at)
    show.answer(group) <= show(id_) & expenses(id_, group, _)
"""


def expenses(folder, name, old="", new=""):
    (folder / f"{name}.py").write_text(EXPENSES.replace(old, new))
    return Written(load(str(folder / f"{name}.py")).programs[0].program)


def test_only_a_table_that_grants_access_should_be_stale_and_the_price_is_named(tmp_path):
    fresh = expenses(tmp_path, "fresh_expenses")
    (warning,) = revocation_warnings(fresh, {"leave", "add", "show"})
    assert (
        "`members = table(...).stale(seconds=10)`. A replica that is cut off then stops" in warning
    )
    assert warning.endswith("all calls of leave are then ordered")
    assert "ordered" not in next(revocation_warnings(fresh, {"add", "show"}))
    bound = ("user=str)\n    expenses", "user=str).stale(seconds=10)\n    expenses")
    assert not [*revocation_warnings(expenses(tmp_path, "stale_expenses", *bound), {"show"})]
    compared = ("notin(visible(id_, caller(), _))", "visits(user, _) & (user != caller())")
    (warning,) = revocation_warnings(expenses(tmp_path, "compared_expenses", *compared), {"show"})
    assert "the table visits" in warning


@pytest.mark.filterwarnings("ignore::bloomish.ProgramWarning")
def test_a_table_that_only_grows_is_told_why_and_a_comment_at_the_rule_answers(tmp_path):
    (warning,) = revocation_warnings(expenses(tmp_path, "shrinking_expenses"), {"show"})
    assert "No rule deletes" not in warning
    lookup = "notin(visible(id_, caller(), _))"
    growing = "notin(visits(caller(), _))"
    (warning,) = revocation_warnings(expenses(tmp_path, "growing", lookup, growing), {"show"})
    assert "No rule deletes from visits, but `bloomish exec` or a migration" in warning
    answered = f"{growing}  # bloomish: ignore[unbounded-revocation]"
    assert not [*revocation_warnings(expenses(tmp_path, "answered", lookup, answered), {"show"})]


def test_a_reason_names_a_stamp_only_if_the_operation_reads_it(tmp_path):
    stamps = TimestampColumns(Footprints(expenses(tmp_path, "stamped_expenses")))
    reasons = {
        "enter": "it compares whole rows of joined, and each has a stamp",
        "visit": "it counts rows of visits, which may differ only in a stamp",
        "flag": "it reads visible, whose rows copy a stamp",
        "delay": "its outcome depends on expenses.at, a stamp",
    }
    for name, reason in reasons.items():
        ((_, why, _),) = stamps.faults(name)
        assert why.startswith(reason)


@pytest.mark.slow
def test_the_advice_of_late_says_that_it_delays_a_revocation(tmp_path):
    expenses(tmp_path, "late_expenses")
    found = explain_service(load(str(tmp_path / "late_expenses.py")).programs[0])
    (leave,) = (one for one in found.operations if one.operation.name == "leave")
    assert "`late=True`" in leave.fixes[0] and "delays a revocation" in leave.fixes[0]
    assert "members" in found.warnings[0] and "leave" not in found.warnings[0]
