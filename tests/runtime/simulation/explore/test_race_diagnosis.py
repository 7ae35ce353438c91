"""What a report says beside some runs is true of these runs."""

import json
import re

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    check,
    count,
    here,
    input,
    invariant,
    max_,
    notin,
    now,
    output,
    periodic,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report import text_report
from bloomish.analysis.report.next_step_hints import CommandHints
from bloomish.analysis.report.text_formatting import count_screen_lines
from bloomish.runtime.simulation.explore.check_with_counterexamples import quick_check
from tests.pages import ROOT
from tests.runtime.simulation.explore.test_anomaly_search import (
    Backup,
    Beating,
    Names,
    Primary,
    Standby,
)

a, b, m, n, node = variables("a b m n node")


def words(said):
    return " ".join(str(said).split())


def point(report, kind):
    (found,) = (one for one in report.points if one.kind == kind)
    return found


# ----------------------------------------------------------------- a difference must last


class Stamps(Program):
    stamp = channel(to=Address, id=int, card=str)
    fresh = scratch(card=Key(str), n=int)
    stamps = table(card=Key(str), n=int, durable=True)
    fresh(a, count(b)) <= stamp(_, b, a)
    stamps(a, n + m) < +-fresh(a, m) & stamps(a, n)
    stamps(a, m) < +fresh(a, m) & notin(stamps(a, _))


class Batches(Program):
    stamp = channel(to=Address, id=int, card=str)
    fresh = scratch(card=Key(str), n=int)
    sizes = table(n=int, durable=True)
    fresh(a, count(b)) <= stamp(_, b, a)
    sizes(n) <= fresh(_, n)


@pytest.mark.slow
@pytest.mark.parametrize("program, kept", [(Batches, "sizes("), (Stamps, "stamps(")])
def test_no_race_ends_in_a_scratch_of_one_tick(program, kept):
    races = [one.counterexample for one in check(program).points if one.counterexample]
    assert races and all(kept in run.end for race in races for run in race.schedules)


def test_a_total_of_one_tick_is_a_race_if_a_table_keeps_it():
    report = check(Batches)
    assert point(report, "partial total").counterexample
    assert "why count() covers only the rows that happen to share a tick" in words(report.why())


# ----------------------------------------------------------------- why


class Auction(Program):
    bid, close = channel(to=Address, lot=str, n=int), channel(to=Address, lot=str)
    bids, sold = table(lot=str, n=int), output(lot=str, n=int)
    bids(a, n) <= bid(_, a, n)
    sold(a, max_(n)) <= close(_, a) & bids(a, n)


@pytest.mark.slow
def test_runs_without_a_shared_tick_are_not_explained_by_one():
    report = check(Auction)
    assert "share a tick" not in words(report)
    assert "in the first run, and after it in the second" in words(report)
    assert "risk max() covers only the rows that happen to share a tick" in words(report.why())


def test_no_row_is_said_to_be_rejected_in_runs_that_reject_none():
    report = check(Cluster(replica=Names * 3))
    assert report.points[0].why.endswith("the other is rejected")
    assert "the first one to arrive wins run 1." in words(report)


class Insisting(Program):
    put, store = channel(to=Address, key=str, n=int), table(key=Key(str), n=int, durable=True)
    store(a, n) <= put(_, a, n)


def test_a_row_is_said_to_be_rejected_in_runs_that_reject_it():
    said = words(check(Insisting))
    assert "and the other is rejected" in said and "a key conflict in store rejects it" in said


class Receipts(Program):
    hook, sent = channel(to=Address, order=str), table(order=Key(str), n=int, durable=True)
    sent(a, 1) < +hook(_, a) & notin(sent(a, _))
    sent(a, n + 1) < +-hook(_, a) & sent(a, n)


def test_a_rule_whose_rows_never_compete_has_no_key_race():
    report = check(Receipts)
    assert point(report, "key race").counterexample is None
    assert point(report, "overwrite").counterexample


class Locks(Program):
    acquire = channel(to=Address, who=str, lock=str)
    release = channel(to=Address, who=str, lock=str)
    held, granted = table(lock=str, who=str), output(lock=str, who=str)
    held(a, b) < +acquire(_, b, a) & notin(held(a, _))
    held(a, b) < -release(_, b, a)
    granted(a, b) <= acquire(_, b, a) & notin(held(a, _))


def test_a_delete_race_has_a_deletion_in_its_runs():
    race = point(check(Locks), "delete race").counterexample
    assert all(any("release(" in tick for tick in run.ticks) for run in race.schedules)


def test_copies_that_differ_for_good_have_got_all_their_messages():
    (run,) = check(Cluster(primary=Primary, backup=Backup)).harms[0].counterexample.schedules
    assert [tick.split()[2].partition("(")[0] for tick in run.ticks] == ["put"] * 2 + ["copy"] * 2


@pytest.mark.slow
def test_copies_that_differ_after_a_loss_have_that_loss_in_their_run():
    report, _ = quick_check(ROOT / "tests/ordinary/fifth/greenhouse.py", 1, explain=False)
    (found,) = (one for one in report.harms if one.kind == "lost message")
    assert "never reaches follower-" in found.counterexample.schedules[0].ticks[-1]


class Stamping(Program):
    note, notes = channel(to=Address, text=str), table(text=str, at=float, durable=True)
    notes(a, now()) <= note(_, a)


def test_a_time_in_a_row_is_no_timeout():
    said = words(check(Stamping))
    assert "why now() flows into data" in said and "timeout" not in said
    assert "the times in the rows still differ from run to run" in said


@pytest.mark.slow
def test_a_timeout_is_named_as_one():
    report = check(Cluster(primary=Beating, standby=Standby))
    assert "a timeout may expire" in words(report)
    assert "leaves a timeout may still expire" in words(report.why("P1"))


# ----------------------------------------------------------------- what coordination leaves


@pytest.mark.slow
def test_coordination_says_that_either_row_may_be_first():
    assert "a log still lets either of bid and close come first" in words(check(Auction))


class Lists(Program):
    add, drop = channel(to=Address, who=str), channel(to=Address, who=str)


class Lister(Lists):
    members, listed = table(who=str), output(who=str)
    members(a) < +Lists.add(_, a)
    members(a) < -Lists.drop(_, a)
    listed <= members


class Web(Lists):
    listers, join, leave = roster("lister"), input(who=str), input(who=str)
    Lists.add(node, a) < ~join(a) & listers(node)
    Lists.drop(node, a) < ~leave(a) & listers(node)


def test_coordination_says_that_a_row_may_overtake_one_of_its_own_sender():
    report = check(Cluster(lister=Lister, web=Web))
    for said in (report, report.why()):
        assert "come first (`fifo=True` keeps their sender's order)" in words(said)


class DurableLister(Lists):
    members = table(who=str, durable=True)
    members(a) < +Lists.add(_, a)
    members(a) < -Lists.drop(_, a)


def test_coordination_names_the_points_that_an_order_does_not_settle():
    report = check(Cluster(lister=DurableLister * 2, web=Web))
    lossy = [one.id for one in report.points if one.kind == "sent once"]
    for said in (report, report.why()):
        assert lossy and f"an order here leaves {', '.join(lossy)}" in words(said)


class Bridge(Program):
    ends, car, green = roster("end"), input(plate=str), channel(to=Address, end=Address)
    lit, go = table(end=Address), scratch(end=Address)
    board, crash = output(end=Address), invariant(one=Address, other=Address)
    go(here) <= car(_) & notin(lit(_))
    lit(b) < +go(b)
    lit(b) < +green(_, b)
    green(node, b) < ~go(b) & ends(node)
    board <= lit
    crash(a, b) <= lit(a) & lit(b) & (a != b)


def test_coordination_says_that_a_queue_leaves_a_harm_of_two_nodes():
    assert "a mere queue at each node still allows this run" in words(
        check(Cluster(end=Bridge * 2))
    )


# ----------------------------------------------------------------- convergent


class Quiz(Program):
    answer, accepted = channel(to=Address, team=str), channel(to=Address, team=str)


class Host(Quiz):
    tablets, bell = roster("tablet"), periodic(5)
    over, sheet = table(one=int), table(team=str)
    over(1) <= bell(_)
    sheet(a) <= Quiz.answer(_, a) & notin(over(1))
    Quiz.accepted(node, a) < ~sheet(a) & tablets(node)


class Deadline(Quiz):
    tablets, start = roster("tablet"), input(one=int)
    started, sheet = table(at=float), table(team=str)
    started(now()) <= start(_)
    sheet(a) <= Quiz.answer(_, a) & started(n) & (now() - n < 10)
    Quiz.accepted(node, a) < ~sheet(a) & tablets(node)


class Master(Quiz):
    """Rings the bell by hand.  Its timer only sends the rows again."""

    tablets, bell, again = roster("tablet"), input(one=int), periodic(5)
    over, sheet = table(one=int), table(team=str)
    over(1) <= bell(_)
    sheet(a) <= Quiz.answer(_, a) & notin(over(1))
    Quiz.accepted(node, a) < ~again(_) & sheet(a) & tablets(node)


class Tablet(Quiz):
    hosts, guess, counted = roster("host"), input(team=str), output(team=str)
    Quiz.answer(node, a) < ~guess(a) & hosts(node)
    counted(a) <= Quiz.accepted(_, a)


@pytest.mark.slow
def test_a_timer_that_decides_a_convergent_collection_is_shown_and_changes_no_verdict():
    cluster = Cluster(host=Host, tablet=Tablet * 2)
    report = check(cluster)
    assert str(report).startswith("1 verdict, none needs coordination, but 1 race shown\n")
    for said in (words(report), words(report.why("counted"))):
        assert "the timer bell" in said and "has counted(" in said and "lacks counted(" in said
    assert report.status == 0 and report.verdict("counted").word == "convergent"
    assert json_report.render(report) == json_report.render(check(cluster, explore=False))


@pytest.mark.slow
def test_a_deadline_that_decides_a_convergent_collection_is_shown():
    (race,) = check(Cluster(host=Deadline, tablet=Tablet * 2)).convergent_races
    assert [run.end.split()[1] for run in race.schedules] == ["has", "lacks"]
    assert all("start(" in "".join(run.ticks).partition("answer(")[0] for run in race.schedules)


@pytest.mark.slow
def test_a_timer_that_only_sends_rows_again_is_no_race():
    report = check(Cluster(host=Master, tablet=Tablet * 2))
    assert report.verdict("counted").word == "convergent" and not report.convergent_races


@pytest.mark.slow
@pytest.mark.parametrize("name", ["or_set", "lww_register"])
def test_a_time_that_only_orders_writes_is_no_race(name):
    report = check(f"bloomish.programs.book.chapter5.{name}.system")
    assert report.verdicts[0].word == "convergent" and not report.convergent_races


@pytest.mark.slow
def test_json_has_no_key_for_the_text_beside_the_runs():
    (found,) = json.loads(json_report.render(check(Auction)))["points"]
    assert [*found["counterexample"]] == ["schedules", "collection", "inputs", "shares_an_id"]


# ----------------------------------------------------------------- ordinary programs

ORDINARY = sorted((ROOT / "tests" / "ordinary").glob("*/*.py"))
SIGNS = {
    "the other is rejected": r"a key conflict in",
    "share a tick$|shares a tick": r"receives \w+\(.*\), \w+\(",
    "timeout": r" at [\d.]+ s|receives (.*, )?\w+\(\d+\)",
    "sent once": r"never reaches|crashes",
}
"""What a reason may say, and what some step must then look like."""


@pytest.mark.slow
@pytest.mark.sample("trip", "enrolment", "lab_samples", "sim_activation", "drones", "top_ups")
@pytest.mark.parametrize("file", ORDINARY, ids=lambda file: file.stem)
def test_a_report_fits_a_screen_and_its_steps_bear_out_each_reason(file, monkeypatch):
    monkeypatch.chdir(file.parent)
    report, _ = quick_check(file.name, 1, explain=False)
    assert (
        count_screen_lines(text_report.render(report, CommandHints(file.name)).splitlines()) <= 40
    )
    for found in filter(None, (one.counterexample for one in (*report.points, *report.harms))):
        steps = [tick for run in found.schedules for tick in run.ticks]
        for said, sign in SIGNS.items():
            if re.search(said, found.reading.why):
                assert any(re.search(sign, step) for step in steps), (found.reading.why, steps)
