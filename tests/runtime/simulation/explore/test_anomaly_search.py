"""`check` shows the run that an author fears before a mere change of order."""

import json
import re

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    check,
    count,
    here,
    input,
    invariant,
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
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report import sarif
from bloomish.analysis.report.text_formatting import count_screen_lines
from bloomish.runtime.simulation.explore import anomaly_search
from bloomish.runtime.simulation.explore.schedule_replay import replay_schedules

a, b, m, n, node, r = variables("a b m n node r")


def harm(report, kind):
    """Return the first harm of a kind, the steps of its run, and how that ends."""
    found = next(one for one in report.harms if one.kind == kind)
    (run,) = found.counterexample.schedules
    return found, run.ticks, run.end


class Names(Program):
    replicas = roster("replica")
    claim = input(name=str, user=str)
    claimed = channel(to=Address, name=str, user=str)
    owners = table(name=Key(str), user=str)
    owner = output(name=str, user=str)
    claimed(node, a, b) < ~claim(a, b) & replicas(node)
    owners(a, b) < +claimed(_, a, b) & notin(owners(a, _))
    owner <= owners


@pytest.mark.slow
def test_copies_that_differ_are_one_run_with_values_named_after_their_columns():
    report = check(Cluster(replica=Names * 3))
    found, steps, end = harm(report, "copies differ")
    assert found.counterexample.inputs == ('claim("name 1", "user 1")', 'claim("name 1", "user 2")')
    assert end.split(", but ") == [
        'replica-0 has owners("name 1", "user 1")',
        'replica-1 has owners("name 1", "user 2")',
    ]
    assert len(steps) == 6 and found.points == ("P1",)
    assert len(report.verdict("owner").counterexample.schedules) == 2
    lines = str(report).splitlines()
    assert lines[0] == "1 verdict, 1 needs coordination: 1 race shown"
    assert lines[3].endswith("key race: the copies of owners differ for good")


class Wire(Program):
    opening = channel(to=Address, account=str, amount=int, durable=True)
    debit = channel(to=Address, request=str, account=str, amount=int)
    credit = channel(to=Address, request=str, account=str, amount=int)


class Ledger(Wire):
    balance = table(account=Key(str), amount=int, durable=True)
    balance(a, n) < +Wire.opening(_, a, n) & notin(balance(a, _))
    balance(a, m - n) < +-Wire.debit(_, _, a, n) & balance(a, m) & (m >= n)
    balance(a, m + n) < +-Wire.credit(_, _, a, n) & balance(a, m)


class Teller(Wire):
    ledgers = roster("ledger")
    open = input(account=str, amount=int)
    transfer = input(request=str, source=str, target=str, amount=int)
    Wire.opening(node, a, n) < ~open(a, n) & ledgers(node)
    Wire.debit(node, r, a, n) < ~transfer(r, a, _, n) & ledgers(node)
    Wire.credit(node, r, b, n) < ~transfer(r, _, b, n) & ledgers(node)


@pytest.fixture(scope="module")
def bank():
    return check(Cluster(ledger=Ledger, teller=Teller * 2))


@pytest.mark.slow
def test_a_torn_transfer_comes_first_with_the_line_that_joins_its_parts(bank):
    found, _, end = harm(bank, "torn request")
    assert found is bank.harms[0] and found.subject == "transfer"
    assert re.fullmatch(
        r'ledger-0 has balance\("account \d", \d+\), but \w+ has no effect at ledger-0', end
    )
    assert re.search(r'assume\("together", Wire.\w+it, Wire.\w+it\)', found.fix.text)
    assert "transfer takes effect only in part" in str(bank).splitlines()[3]
    assert count_screen_lines(str(bank).splitlines()) <= 40


class Loans(Program):
    borrow = channel(to=Address, edge=Address, account=str)
    grant = channel(to=Address, account=str, amount=int)


class Lender(Loans):
    open = input(account=str, amount=int)
    budget = table(account=Key(str), amount=int, durable=True)
    lent = scratch(edge=Address, account=str, amount=int)
    budget(a, n) < +open(a, n) & notin(budget(a, _))
    lent(node, a, n) <= Loans.borrow(_, node, a) & budget(a, n)
    lent(node, a, 0) <= Loans.borrow(_, node, a) & notin(budget(a, _))
    budget(a, m - n) < +-lent(_, a, n) & budget(a, m)


class Borrower(Loans):
    lenders = roster("lender")
    want = input(request=str, account=str)
    tokens = table(account=Key(str), amount=int, durable=True)
    Loans.borrow(node, here, a) < ~want(_, a) & lenders(node)
    tokens(a, n) < +Loans.grant(_, a, n) & notin(tokens(a, _))
    tokens(a, m + n) < +-Loans.grant(_, a, n) & tokens(a, m)


class AnsweringLender(Lender):
    Loans.grant(node, a, n) < ~Lender.lent(node, a, n)


@pytest.mark.slow
def test_a_refusal_in_a_reply_is_no_torn_request():
    report = check(Cluster(lender=AnsweringLender, borrower=Borrower * 2))
    assert report.harms and "torn request" not in [one.kind for one in report.harms]
    assert "together" not in str(report)


@pytest.mark.slow
def test_an_effect_that_happens_twice_has_a_fix_that_says_what_it_leaves(bank):
    found, steps, end = harm(bank, "repeated effect")
    assert steps[-2] == f"{steps[-1]} (it will arrive again)" and " instead of balance(" in end
    assert "`durable=True`" in found.fix.text and "may still matter" in found.fix.text


@pytest.mark.slow
def test_two_requests_have_two_ids(bank):
    shown = [one.counterexample.inputs for one in bank.harms if one.kind == "interference"]
    ids = [re.findall(r'"request \d+"', " ".join(inputs)) for inputs in shown]
    assert any(len(some) == 2 for some in ids) and all(len({*some}) == len(some) for some in ids)


@pytest.mark.slow
def test_no_step_of_a_harm_can_go(monkeypatch):
    """The oracle drops each step by itself, where the search drops messages from several runs."""
    shrunk, fewest = [], anomaly_search.shrink_schedules

    def watched(nodes, inserts, schedules, holds, unit):
        shrunk.append((nodes, inserts, fewest(nodes, inserts, schedules, holds, unit), holds))
        return shrunk[-1][2]

    monkeypatch.setattr(anomaly_search, "shrink_schedules", watched)
    check(Cluster(ledger=Ledger, teller=Teller * 2))
    assert len(shrunk) >= 3
    for nodes, inserts, (run, *others), holds in shrunk:
        for place in (place for place, tick in enumerate(run.ticks) if tick.taken):
            shorter = type(run)((*run.ticks[:place], *run.ticks[place + 1 :]), run.content)
            replayed = replay_schedules(nodes, inserts, [shorter, *others])
            assert replayed is None or not holds(replayed), run.ticks[place]


class Wallet(Program):
    peers = roster("wallet")
    top_up = input(id=str, user=str, amount=int)
    spend = input(id=str, user=str, amount=int)
    entry = channel(to=Address, id=str, user=str, amount=int, durable=True)
    ledger = table(id=str, user=str, amount=int, durable=True)
    balance = scratch(user=Key(str), amount=int)
    negative = invariant(user=str)
    balance(a, sum_(n)) <= ledger(r, a, n)
    negative(a) <= balance(a, n) & (n < 0)
    entry(node, r, a, n) < ~top_up(r, a, n) & (n > 0) & peers(node)
    entry(node, r, a, -n) < ~spend(r, a, n) & balance(a, m) & (m >= n) & (n > 0) & peers(node)
    ledger(r, a, n) <= entry(_, r, a, n)


@pytest.mark.slow
def test_a_broken_invariant_is_shown_although_no_verdict_is_flagged():
    report = check(Cluster(wallet=Wallet * 2))
    found, _, end = harm(report, "broken invariant")
    assert [row.partition("(")[0] for row in found.counterexample.inputs] == [
        "top_up",
        "spend",
        "spend",
    ]
    assert end.endswith('has negative("user 1")') and report.status == 0
    assert str(report).startswith("1 verdict, none needs coordination, but 1 broken invariant\n")
    assert "the invariant negative breaks" in report.why(str(found.span.line))
    assert json.loads(json_report.render(report))["harms"][0]["kind"] == "broken invariant"
    assert [one["ruleId"] for one in sarif.as_data(report)["runs"][0]["results"]] == ["harmful-run"]


class Course(Program):
    peers = roster("office")
    enrol = input(student=str, course=str)
    tell = channel(to=Address, student=str, course=str, durable=True)
    enrolled = table(student=str, course=str)
    taken, full = scratch(course=Key(str), n=int), scratch(course=str)
    overfull = invariant(course=str)
    accepted = output(student=str, course=str)
    taken(b, count(a)) <= enrolled(a, b)
    full(b) <= taken(b, n) & (n >= 3)
    overfull(b) <= taken(b, n) & (n > 3)
    accepted(a, b) <= enrol(a, b) & notin(full(b))
    tell(node, a, b) < ~accepted(a, b) & peers(node)
    enrolled(a, b) < +tell(_, a, b)


@pytest.mark.slow
def test_the_last_place_of_a_limit_is_given_away_twice():
    found, _, _ = harm(check(Cluster(office=Course * 2)), "broken invariant")
    assert found.counterexample.inputs == tuple(
        f'enrol("student {i}", "course 1")' for i in (1, 2, 3, 4)
    )


class Copying(Program):
    copy = channel(to=Address, key=str, value=str)


class Primary(Copying):
    backups, put = roster("backup"), input(key=str, value=str)
    store, shown = table(key=Key(str), value=str), output(key=str, value=str)
    store(a, b) < +-put(a, b)
    shown <= store
    Copying.copy(node, a, b) < ~put(a, b) & backups(node)


class Backup(Copying):
    store, shown = table(key=Key(str), value=str), output(key=str, value=str)
    store(a, b) < +-Copying.copy(_, a, b)
    shown <= store


@pytest.mark.slow
def test_a_backup_is_a_copy_although_it_has_another_role():
    _, _, end = harm(check(Cluster(primary=Primary, backup=Backup)), "copies differ")
    assert end.split(", but ") == [
        'primary-0 has store("key 1", "value 2")',
        'backup-0 has store("key 1", "value 1")',
    ]


class Locking(Program):
    acquire = channel(to=Address, who=Address, lock=str)
    grant = channel(to=Address, lock=str)


class Server(Locking):
    held = table(lock=str, who=Address)
    held(a, b) < +Locking.acquire(_, b, a) & notin(held(a, _))
    Locking.grant(b, a) < ~Locking.acquire(_, b, a) & notin(held(a, _))


class User(Locking):
    servers, want, got = roster("server"), input(lock=str), output(lock=str)
    Locking.acquire(node, here, a) < ~want(a) & servers(node)
    got(a) <= Locking.grant(_, a)


def test_a_lock_that_two_clients_get_is_an_interference():
    _, _, end = harm(check(Cluster(server=Server, user=User * 2)), "interference")
    assert 'user-0 has got("lock 1")' in end and 'user-1 has got("lock 1")' in end


class Stamped(Program):
    """Each node has its own rows, and a repeated message only renews a time."""

    peers, beat = roster("node"), periodic(1)
    note, ping = input(text=str), channel(to=Address, who=Address)
    last, seen = (
        table(one=Key(int), text=str, durable=True),
        table(who=Key(Address), at=float, durable=True),
    )
    assume("varies", seen)
    last(0, a) < +-note(a)
    ping(node, here) < ~note(_) & peers(node)
    seen(a, now()) < +-ping(_, a)


@pytest.mark.slow
def test_own_rows_and_new_times_are_no_harm():
    report = check(Cluster(node=Stamped * 2))
    assert report.status == 1 and {one.kind for one in report.harms} <= {"lost message"}


class Means(Program):
    report = input(sensor=str, total=int, samples=int)
    means = table(sensor=str, mean=int, durable=True)
    means(a, n // (m - 1)) <= report(a, n, m)


def test_a_tick_that_fails_is_shown_with_its_row():
    report = check(Means)
    found, steps, end = harm(report, "failing tick")
    assert steps == ('means-0 receives report("sensor 1", 1, 1)',) and "division by zero" in end
    assert "n // (m - 1)" in found.span.text and report.status == 0
    assert "but 1 failing tick" in str(report)


class Tree(Program):
    make = input(id=str, parent=str, name=str)
    files = table(id=Key(str), parent=str, name=str, durable=True)
    paths = scratch(path=str, id=str)
    files <= [("root", "", "")]
    paths("", "root") <= files("root", _, _)
    paths(r + "/" + n, a) <= paths(r, b) & files(a, b, n)
    files(a, b, n) < +make(a, b, n) & paths(_, b)


@pytest.mark.slow
def test_a_tick_that_never_ends_is_shown_with_the_real_limit(monkeypatch):
    monkeypatch.setenv("BLOOMISH_TICK_VALUES", "2000000")
    found, steps, end = harm(check(Tree), "endless tick")
    assert len(steps) == 1 and found.span.text.startswith('paths(r + "/"')
    assert "the limit is 32,000,000 bytes" in end


class Jobs(Program):
    submit = input(request=str, payload=int)
    jobs = table(job=Key(str), payload=int, durable=True)
    jobs(a, n) <= submit(a, n)


def test_a_race_that_needs_one_id_twice_says_so():
    report = check(Jobs)
    assert report.points[0].counterexample.shares_an_id and not report.harms
    assert "key race: only if two requests have one id" in str(report)


class Stock(Program):
    buy = input(item=str)
    left, selling = table(item=Key(str), n=int, durable=True), scratch(item=str, n=int)
    left <= [("tea", 5)]
    selling(a, n) <= buy(a) & left(a, n)
    left(a, n - 1) < +-selling(a, n)


def test_a_counter_behind_a_view_is_not_offered_a_register():
    said = " ".join(check(Stock).why().split())
    assert "LWWRegister" not in said and "store each change of left as a row" in said


@pytest.mark.slow
def test_a_fix_that_leaves_a_race_names_it():
    report = check(Cluster(node=Stamped * 2), explore=False)
    fixes = [(point, fix) for point in report.points for fix in point.fixes if fix.confirmed]
    assert fixes and all(fix.leaves and point.id not in fix.leaves for point, fix in fixes)
    assert "this still leaves P" in " ".join(report.why().split())


class Swapped(Program):
    swap = input(shift=str, old=str, new=str)
    rota = table(shift=Key(str), nurse=str, durable=True)
    rota <= [("night", "ada")]
    rota(a, n) < +-swap(a, m, n) & rota(a, m)


class Cards(Program):
    pay = input(card=int, amount=int)
    cards, paid = table(card=Key(int), left=int, durable=True), scratch(card=int, left=int)
    cards <= [(1, 50)]
    paid(a, m - n) <= pay(a, n) & cards(a, m) & (m >= n)
    cards(a, m) < +-paid(a, m)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("program", [Swapped, Cards])
def test_a_write_that_tests_the_old_row_gets_no_fix_that_loses_the_test(program):
    fixes = [fix for point in check(program, explore=False).points for fix in point.fixes]
    assert fixes and all(fix.is_coordination for fix in fixes)


class Lot(Program):
    arrive = input(car=str)
    parked = table(car=str)
    used = scratch(n=int)
    overfull = invariant(n=int)
    used(count()) <= or_zero(parked(_))
    parked(a) < +arrive(a) & used(n) & (n < 2)
    overfull(n) <= used(n) & (n > 2)


@pytest.mark.slow
def test_a_limit_is_crossed_by_requests_that_have_only_one_column():
    found, _steps, end = harm(check(Lot), "broken invariant")
    assert len(found.counterexample.inputs) == 3 and end.endswith("overfull(3)")


class Fills(Program):
    fetch = channel(to=Address, cache=Address, key=str)
    fill = channel(to=Address, key=str, value=str)
    drop = channel(to=Address, key=str)


class Origin(Fills):
    caches = roster("cache")
    put = input(key=Key(str), value=str)
    data = table(key=Key(str), value=str)
    data(a, b) < +-put(a, b)
    Fills.drop(node, a) < ~put(a, _) & caches(node)
    Fills.fill(node, a, b) < ~Fills.fetch(_, node, a) & data(a, b)


class Cache(Fills):
    origins = roster("origin")
    get = input(key=str)
    held = table(key=Key(str), value=str)
    cached = output(key=str, value=str)
    Fills.fetch(node, here, a) < ~get(a) & notin(held(a, _)) & origins(node)
    held(a, b) < +-Fills.fill(_, a, b)
    held(a) < -Fills.drop(_, a)
    cached <= held


@pytest.mark.slow
def test_a_late_answer_leaves_a_stale_cache_and_the_report_names_the_broken_promise():
    report = check(Cluster(origin=Origin, cache=Cache))
    _found, _steps, end = harm(report, "interference")
    assert end.startswith('cache-0 has held("key 1", "value 1")')
    assert "two requests interfere, if a `Key` of an input comes twice" in str(report)


class Retrying(Program):
    paid = input(order=str)
    hook = channel(to=Address, order=str)
    pending = table(order=str)
    sent = table(order=Key(str), times=int)
    receipts = output(order=str, times=int)
    pending(a) <= paid(a)
    hook(here, a) < ~pending(a)
    pending(a) < -hook(_, a)
    sent(a, 1) < +hook(_, a) & notin(sent(a, _))
    sent(a, n + 1) < +-hook(_, a) & sent(a, n)
    receipts <= sent


@pytest.mark.slow
def test_a_durable_channel_is_not_offered_if_the_sender_repeats():
    found, _steps, _end = harm(check(Retrying), "repeated effect")
    assert found.fix.text.startswith("the sender repeats hook")


class Beats(Program):
    beat = channel(to=Address, source=Address)


class Beating(Beats):
    standbys = roster("standby")
    pulse = periodic(1)
    Beats.beat(node, here) < ~pulse(_) & standbys(node)


class Standby(Beats):
    watch = periodic(1)
    heard = table(one=Key(int), time=float)
    promoted = table(node=Address)
    leader = output(node=Address)
    heard(1, now()) < +-Beats.beat(_, _)
    promoted(here) <= watch(_) & heard(1, n) & (now() - n > 3.0)
    leader <= promoted


@pytest.mark.slow
def test_a_timeout_is_named_and_no_coordination_is_said_to_settle_it():
    text = " ".join(str(check(Cluster(primary=Beating, standby=Standby))).split())
    assert "race: depends on the time" in text and "cannot tell a slow node from a dead one" in text


class Turnstile(Program):
    passes = input(visitor=str)
    read = channel(to=Address, visitor=str)
    value = channel(to=Address, visitor=str, n=int)
    write = channel(to=Address, visitor=str, n=int)
    total = table(one=Key(int), n=int)
    visitors = output(n=int)
    total <= [(1, 0)]
    read(here, a) < ~passes(a)
    value(here, a, n) < ~read(_, a) & total(1, n)
    write(here, a, n + 1) < ~value(_, a, n)
    total(1, n) < +-write(_, _, n)
    visitors(n) <= total(1, n)


def test_a_read_and_a_later_write_need_one_message():
    found, _steps, _end = harm(check(Turnstile), "interference")
    assert found.fix.text.endswith("make the read and the write one message")
