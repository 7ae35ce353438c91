"""A flagged verdict of `check` is a race, which two runs show, or a missing proof."""
# fmt: off

import json
from dataclasses import replace
from datetime import date
from itertools import pairwise

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    channel,
    check,
    count,
    function,
    here,
    input,
    notin,
    now,
    or_zero,
    output,
    periodic,
    roster,
    scratch,
    sum_,
    table,
    variables,
)
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.fixes.edit_application import apply_edits
from bloomish.analysis.report.text_report import render
from bloomish.cli.main import run
from bloomish.runtime.simulation.explore import race_search
from bloomish.runtime.simulation.explore.check_with_counterexamples import add_races
from bloomish.runtime.simulation.explore.node_states import explored_nodes
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.proofs import shown_races

k, t, to, v, w = variables("k t to v w")


def words(program, **options):
    return " ".join(render(check(program, **options)).split())


class Register(Program):
    put = channel(to=Address, k=str, v=int)
    store = table(k=Key(str), v=int)
    store(k, v) <+- put(_, k, v)


def test_a_race_shows_two_orders_of_the_fewest_rows():
    verdict = check(Register).verdict("store")
    first, second = verdict.counterexample.schedules
    arrivals = [[tick.partition(" receives ")[2] for tick in one.ticks] for one in (first, second)]
    assert len(arrivals[0]) == 2 and arrivals[0] == arrivals[1][::-1]
    for schedule, rows in zip((first, second), arrivals, strict=True):
        assert schedule.end == "register-0 has store(" + rows[-1].partition(", ")[2]
    said = words(Register)
    assert "needs coordination race: " in said and f"first 1. {first.ticks[0]}" in said
    assert "not proved" not in said and said == words(Register)


class FailsAtOnce(Register):
    sizes = table(v=int)
    shares = table(v=int)
    sizes <= [(0,)]
    shares(1 // v) <= sizes(v)


@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_a_node_that_stops_in_its_first_tick_has_no_rows(evaluator):
    (node,), _ = explored_nodes(load_cluster(TargetSpec(f"{__file__}:FailsAtOnce")), 0, evaluator)
    state = node.run_first_tick().state
    assert node.states[state].stopped
    assert node.rows(state, "store") == [] and not node.filled_collections(state)


def test_runs_that_end_otherwise_when_they_are_replayed_are_no_race(monkeypatch):
    replay = race_search.replay_schedule

    def backwards(known, inserts, schedule):
        return replay(known, inserts, replace(schedule, ticks=schedule.ticks[::-1]))

    monkeypatch.setattr(race_search, "replay_schedule", backwards)
    assert check(Register).verdict("store").evidence == "not proved"


@function
def always_one(v: int) -> int:
    return 1


class Harmless(Program):
    """The values of a key never differ, which only the function knows."""

    put = channel(to=Address, k=str, v=int)
    store = table(k=Key(str), v=int)
    store(k, always_one(v)) <= put(_, k, v)


def test_a_missing_proof_names_the_rule_and_the_fact_and_claims_no_race():
    said = words(Harmless)
    assert "store needs coordination not proved that " in said
    assert "key race (not proved) store(k, always_one(v)) <= put(_, k, v)" in said
    assert "why not proved that all rows for store with the same key are equal" in said
    assert "a short search found no race, but there may be one" in said
    assert not any(text in said for text in ("wins", "consensus", "depends on", "not tried"))
    assert "no runs were tried" in words(Register, explore=False)


def test_dropping_a_key_is_tried_and_marked_as_a_change():
    (point,) = check(Harmless).points
    (fix,) = [fix for fix in point.fixes if fix.text.startswith("drop `Key` from store")]
    assert fix.confirmed and fix.changes and "this changes the program" in fix.text
    assert not check(apply_edits(load_for_analysis(Harmless).data, fix.edits)).needs_coordination
    assert "drop `Key`" not in check(Register).why()  # `<+-` needs its key


@pytest.mark.slow
@pytest.mark.parametrize("name", ["kvs", "cart:destructive", "user_names"])
def test_each_printed_fix_is_confirmed_or_says_that_it_changes_the_program(name):
    report = check(f"bloomish.programs.{name}")
    said, short = (" ".join(text.split()) for text in (report.why(), str(report)))
    untried = [fix for point in report.unguarded for fix in point.fixes if not fix.confirmed]
    assert any(fix.is_coordination for fix in untried)
    for fix in (fix for fix in untried if not fix.is_coordination):
        printed = said[said.index(fix.text) :].partition("(not tried)")[0]
        assert "this changes the program" in printed and fix.text not in short


class Wire(Program):
    tell = channel(to=Address, v=int)


class Teller(Wire):
    keepers = roster("keeper")
    say = input(v=int)
    Wire.tell(to, v) <~ say(v) & keepers(to)


class Keeper(Wire):
    kept = table(v=int, durable=True)
    kept(v) <= Wire.tell(_, v)


def test_a_row_that_is_sent_once_is_lost_in_one_run():
    (point,) = check(Cluster(teller=Teller, keeper=Keeper * 2)).points
    whole, lossy = point.counterexample.schedules
    assert "never reaches keeper-" in lossy.ticks[-1] and " lacks kept(" in lossy.end
    assert not any("never" in tick for tick in whole.ticks)
    assert [(fix.cost, fix.confirmed) for fix in point.fixes] == [("delivery", True)]


class Late(Program):
    """The second row conflicts a tick after it has arrived, when nothing can be rejected."""

    put = channel(to=Address, k=str, v=int)
    store = table(k=Key(str), v=int)
    store(k, v) <+ put(_, k, v) & notin(store(k, _))


def test_a_run_that_stops_a_node_says_so():
    for schedule in check(Late).verdict("store").counterexample.schedules:
        assert schedule.end.startswith(("late-0 has store(", "late-0 stops at a key conflict"))


class Rising(Program):
    """Which values are handed out depends on the ticks, but merged they are always the same."""

    put = input(k=str, v=int)
    most = output(k=Key(str), v=Max(int))
    most(k, v) <= put(k, v)


def test_events_that_merge_to_the_same_value_are_no_race():
    report = check(Rising, explore=False)
    flagged = tuple(replace(one, word="needs coordination") for one in report.verdicts)
    report = add_races(replace(report, verdicts=flagged), Rising)
    assert report.searched == {"most"} and report.verdict("most").counterexample is None


class Remembered(Program):
    peers = roster("node")
    add = input(v=int)
    tell = channel(to=Address, v=int)
    memory = table(v=int)
    disk = table(v=int, durable=True)
    memory(v) <= add(v)
    tell(to, v) <~ memory(v) & peers(to)
    disk(v) <= tell(_, v)


def test_a_sender_that_repeats_from_memory_loses_a_row_in_a_crash():
    _, lossy = check(Remembered, replicas=2).verdict("disk").counterexample.schedules
    assert any("crashes" in tick for tick in lossy.ticks) and " lacks disk(" in lossy.end


class Expiring(Program):
    """Runs differ for an hour, and then all end empty."""

    put = channel(to=Address, k=str, v=int)
    beat = periodic(1)
    store = table(k=Key(str), v=int, t=float)
    shown = output(k=str, v=int)
    store(k, v, now()) <+- put(_, k, v)
    store(k, v, t) <- store(k, v, t) & beat(_) & (now() > t + 3_600)
    shown(k, v) <= store(k, v, _)


@pytest.mark.slow
def test_a_difference_that_a_timeout_removes_is_no_race():
    assert check(Expiring).verdict("shown").evidence == "not proved"


class Windows(Program):
    """A window ends when a mark is past it.  No rule compares a time with a constant."""

    view = channel(to=Address, k=str, t=int)
    click = channel(to=Address, v=int, k=str, t=int)
    mark = channel(to=Address, t=int)
    views, clicks, marks = table(k=str, w=int), table(v=int, k=str, w=int), table(t=int)
    over = scratch(w=int)
    result = output(k=str, w=int, n=int, final=True)
    views(k, t // 600) <= view(_, k, t)
    clicks(v, k, t // 600) <= click(_, v, k, t)
    marks(t) <= mark(_, t)
    over(w) <= views(_, w) & marks(t) & (t >= (w + 1) * 600)
    result(k, w, count()) <= views(k, w) & clicks(v, k, w) & over(w)


class Quota(Program):
    """Only a negative size lets the sum fall below the limit again."""

    upload = channel(to=Address, id=Key(int), size=int)
    files, used, over = table(id=Key(int), size=int), scratch(size=int), table(yes=bool)
    files(k, v) <= upload(_, k, v)
    used(sum_(v)) <= files(k, v)
    over(True) <= used(v) & (v > 1 << 20)


class Limiter(Program):
    request = channel(to=Address, id=int)
    served, used, full = table(id=int), scratch(n=int), scratch(yes=bool)
    refused = output(id=int)
    used(count(k)) <= served(k)
    full(True) <= used(v) & (v >= 10)
    served(k) <+ request(_, k) & notin(full(True))
    refused(k) <= request(_, k) & full(True) & notin(served(k))


@pytest.mark.slow
@pytest.mark.parametrize(("program", "rows"), [(Quota, 2), (Windows, 4), (Limiter, 11)])
def test_a_race_behind_a_limit_is_shown_with_the_rows_that_it_needs(program, rows):
    (point,) = check(program).points
    assert [len(one.ticks) for one in point.counterexample.schedules] == [rows, rows]


class Beats(Program):
    beat = channel(to=Address)


class Beating(Beats):
    monitors, timer = roster("monitor"), periodic(1)
    Beats.beat(to) <~ timer(_) & monitors(to)


class Monitor(Beats):
    sweep = periodic(5)
    last, dead = table(one=Key(int), t=Max(float)), table(yes=bool)
    last(0, now()) <= Beats.beat(_)
    dead(True) <= sweep(_) & last(0, t) & (now() - t > 30)


@pytest.mark.slow
def test_a_timeout_that_only_a_silence_lets_pass_is_a_race_with_its_times():
    race = check(Cluster(worker=Beating, monitor=Monitor)).verdict("dead").counterexample
    for schedule, is_dead in zip(race.schedules, (False, True), strict=True):
        times = [float(tick.split()[-2]) for tick in schedule.ticks if tick.endswith(" s")]
        assert (max(b - a for a, b in pairwise(times)) > 30) == is_dead
        assert schedule.end == f"monitor-0 {'has' if is_dead else 'lacks'} dead(True)"


class Dated(Program):
    put = channel(to=Address, k=str, day=date)
    seen, first = table(k=str), output(day=date)
    seen(k) <+ put(_, k, _)
    first(v) <= put(_, k, v) & notin(seen(k))


def test_the_rows_that_a_run_hands_out_keep_their_values():
    ends = [one.end for one in check(Dated).verdict("first").counterexample.schedules]
    assert all("first(date(2030, " in end for end in ends)


class Directory(Program):
    signup = input(id=int, email=str)
    users, by_email = table(id=int, email=str, durable=True), table(email=Key(str), id=int)
    users(k, v) <= signup(k, v)
    by_email(v, k) <= users(k, v)


def test_a_run_says_which_row_a_key_conflict_rejects():
    for schedule in check(Directory).verdict("users").counterexample.schedules:
        assert schedule.ticks[-1].endswith("(a key conflict in by_email rejects it)")


class Asking(Program):
    ask = channel(to=Address, back=Address)
    put = channel(to=Address, v=int)
    answer = channel(to=Address, v=int)


class Client(Asking):
    stores, go = roster("store"), input(v=int)
    got = output(v=int)
    Asking.ask(to, here) <~ go(_) & stores(to)
    Asking.put(to, v) <~ go(v) & stores(to)
    got(v) <= Asking.answer(_, v)


class Store(Asking):
    last = table(one=Key(int), v=int)
    shown = output(v=int)
    last(0, v) <+- Asking.put(_, v)
    shown(v) <= last(0, v)
    Asking.answer(to, v) <~ Asking.ask(_, to) & last(0, v)


@pytest.mark.slow
def test_only_nodes_that_get_the_same_messages_are_called_replicas():
    said = words(Cluster(client=Client * 2, store=Store * 2))
    assert "client.got needs coordination race: another run may end differently" in said
    assert "store.shown needs coordination race: replicas may differ for good" in said


@pytest.mark.slow
def test_a_run_without_a_message_shows_what_its_sender_did_instead():
    race = check(Cluster(client=Client, store=Store)).verdict("got").counterexample
    assert all(any(tick.startswith("store-0") for tick in one.ticks) for one in race.schedules)


class Counter(Program):
    add = channel(to=Address, v=int)
    total = table(one=Key(int), n=int)
    shown = output(n=int)
    total <= [(0, 0)]
    total(0, t + 1) <+- add(_, _) & total(0, t)
    shown(t) <= total(0, t)


def test_a_counter_is_not_said_to_let_the_last_row_win():
    (point,) = check(Counter).points
    assert point.counterexample and "depends on the old one" in point.why


class Stock(Program):
    """The total has its key, although `or_zero` puts a `notin` on its cycle."""

    restock, order = input(k=str), input(id=Key(int), k=str)
    items, sold = table(k=str), table(id=Key(int), k=str)
    total = scratch(k=Key(str), n=int)
    accepted = output(id=int)
    items(k) <= restock(k)
    total(k, count()) <= items(k) & or_zero(sold(_, k))
    sold(v, k) <+ order(v, k) & total(k, t) & (t < 1)
    accepted(v) <= sold(v, _)


@pytest.mark.slow
def test_a_view_with_a_proved_key_has_no_key_race():
    points = check(Stock).points
    assert {point.kind for point in points} == {"latch"} and points[0].counterexample


class Versions(Program):
    edit = input(k=str, v=int)
    newest = table(k=Key(str), v=int)
    shown = output(k=str, v=int)
    newest(k, v) <+- edit(k, v) & notin(newest(k, _))
    newest(k, v) <+- edit(k, v) & newest(k, w) & (v == w + 123_456)
    shown(k, v) <= newest(k, v)


@pytest.mark.slow
def test_a_rule_that_derives_nothing_in_two_runs_is_not_shown_by_them():
    shown = {point.rule: bool(point.counterexample) for point in check(Versions).points}
    assert shown == {"newest_1": True, "newest_2": False}


class Rooms(Program):
    """A message that comes before its `join` is dropped, too.  That is no race of the deletion."""

    join, leave, say = input(k=str), input(k=str), input(k=str)
    member, said = table(k=str), table(k=str)
    member(k) <= join(k)
    member(k) <- leave(k)
    said(k) <= say(k) & member(k)


@pytest.mark.slow
def test_the_runs_of_a_deletion_differ_because_of_it():
    (point,) = check(Rooms).points
    assert point.kind == "delete race" and point.counterexample.collection == "member"


class Aging(Program):
    beat, put = periodic(1), input(k=Key(str), v=int)
    entries, shown = table(k=Key(str), v=int, age=int), output(k=str, v=int)
    entries(k, v, 0) <+ put(k, v)
    entries(k, v, t + 1) <+- entries(k, v, t) & beat(_) & (t < 3)
    shown(k, v) <= entries(k, v, _)


@pytest.mark.slow
def test_no_fix_assumes_what_a_rule_of_the_program_contradicts():
    fixes = [fix.text for one in check(Aging, explore=False).points for fix in one.fixes]
    assert fixes and not any('assume("fd", entries' in text for text in fixes)


class Claimed(Program):
    ask = channel(to=Address, k=str, owner=Address)
    lock = scratch(k=Key(str), owner=Address)
    lock(k, w) <= ask(_, k, w)


def test_rows_that_only_conflict_within_a_tick_are_a_race():
    runs = check(Claimed).verdict("lock").counterexample.schedules
    together = min(runs, key=lambda one: len(one.ticks))
    assert len(together.ticks) == 1 and "a key conflict in lock rejects" in together.ticks[0]


class Deadline(Program):
    beat, start, done = periodic(1), input(k=int), input(k=int)
    started, finished, late = table(k=int), table(k=int), table(k=int)
    started(k) <= start(k)
    finished(k) <= done(k)
    late(k) <= beat(_) & started(k) & notin(finished(k))


def test_a_race_with_a_timer_needs_no_duplicates():
    runs = check(Deadline).verdict("late").counterexample.schedules
    assert all(len(one.ticks) <= 3 and "again" not in str(one.ticks) for one in runs)


class Unkeyed(Program):
    ask = input(k=int, v=int)
    lock = table(k=int, v=int)
    lock(k, always_one(v)) <+ ask(k, v) & notin(lock(k, _))


def test_a_table_without_a_key_is_not_said_to_have_one():
    (point,) = check(Unkeyed).points
    assert point.reason == (
        "not proved that this rule adds the same rows to lock in every order of arrival"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("name", "is_open"), [("Harmless", True), ("Register", False)])
def test_the_plan_says_what_it_inserts_only_for_a_missing_proof(name, is_open, capsys):
    assert run(["coordinate", f"{__file__}:{name}", "--plan"]) == 0
    said = " ".join(capsys.readouterr().out.split())
    assert ("only because a proof is missing" in said) == is_open
    assert ("to arrive wins" in said) != is_open
    run(["coordinate", f"{__file__}:{name}", "--format", "json"])
    (insertion,) = json.loads(capsys.readouterr().out)["insertions"]
    assert insertion["only_not_proved"] == is_open


@pytest.mark.parametrize(("name", "pictures"), [("Harmless", 0), ("Register", 2)])
def test_the_page_draws_the_races_of_the_report(name, pictures, tmp_path, capsys):
    page = tmp_path / "races.html"
    assert run(["check", f"{__file__}:{name}", "--page", str(page)]) == 1
    assert capsys.readouterr().out.startswith("1 verdict, 1 needs coordination: ")
    assert page.read_text().count("<svg") == pictures
    assert ("No race is known" in page.read_text()) == (not pictures)


@pytest.mark.slow
def test_a_shipped_protocol_is_one_line_and_one_step():
    said = check("benchmarks.programs.consensus", explore=False).why()
    assert "inner collections of a shipped protocol: P1" in said and "\nreplica." not in said
    paths = [text.partition("    scope")[0] for text in said.split("    path ")[1:]]
    assert "\nP1  " in said and any("-[protocol" in path for path in paths)
    assert all(path.count("-[protocol") <= 2 and "-[log." not in path for path in paths)


@pytest.mark.slow
def test_the_races_of_some_generated_programs_are_shown():
    assert [shown_races.shown(seed) for seed in (43, 61, 79, 107, 1020)] == [True] * 5


@pytest.mark.slow
def test_runs_that_only_show_a_row_more_often_are_no_race():
    assert shown_races.shown(1611811947) is None  # the oracle knows of no race


@pytest.mark.campaign
def test_nine_in_ten_races_of_generated_programs_are_shown(many_seeds):
    seeds = range(many_seeds.start * 10, many_seeds.start * 10 + 600)
    found = [one for one in map(shown_races.shown, seeds) if one is not None]
    assert len(found) >= 30 and sum(found) >= 0.9 * len(found)
