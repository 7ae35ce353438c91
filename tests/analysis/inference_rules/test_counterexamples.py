"""Programs that break the promise of their mode if a refinement excuses one rule too many.

Each program is close to one that a refinement rightly calls safe.
"""
# fmt: off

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
    const,
    input,
    max_,
    notin,
    output,
    protocol,
    roster,
    scratch,
    table,
    use,
    variables,
)
from tests.analysis.verdicts.test_soundness import verify

k, n, peer, slot, v, x = variables("k n peer slot v x")


def test_r4_needs_the_columns_of_the_guard_to_determine_the_row() -> None:
    """The key is `value`, but the guard asks for `key`, so the first value wins."""

    class Guarded(Program):
        source = const(value=Key(str), key=int)
        peers = roster("node")
        put = channel(to=Address, value=str, key=int)
        has = scratch(key=int)
        register = table(value=Key(str), key=int)

        source <= [("a", 1), ("b", 1)]
        put(peer, v, k) <~ source(v, k) & peers(peer)
        has(k) <= register(_, k)
        register(v, k) <+ put(_, v, k) & notin(has(k))

    assert check(Guarded).verdict("register").word == "needs coordination"
    assert verify(Guarded.ir, []) == "kept"


@pytest.mark.slow
def test_r4_needs_a_head_that_keeps_what_the_guard_has_seen() -> None:
    """`removed` is not a view of `live`: its rows return through a channel."""

    class Echo(Program):
        peers = roster("node")
        add = channel(to=Address, id=int)
        added = table(id=int)
        removed = table(id=int)
        live = scratch(id=int)
        report = channel(to=Address, id=int)

        added(x) <= add(_, x)
        removed(x) <= report(_, x)
        live(x) <= added(x) & notin(removed(x))
        report(peer, x) <~ live(x) & peers(peer)

    assert check(Echo).modes["live"] == "Nondet"
    verify(Echo.ir, [("add", ("node-0", 0)), ("add", ("node-0", 2))])


class Log(Program):
    decided = channel(to=Key(Address), slot=Key(int), key=str, value=str)
    entries = table(slot=int, key=str, value=str)

    protocol(by="total order", ordered=entries)
    entries(slot, k, v) <= decided(_, slot, k, v)


SLOTS = [
    ("log.decided", ("node-0", 1, "a", "b")),
    ("log.decided", ("node-0", 2, "a", "c")),
]


def test_t14_a_log_from_which_the_program_deletes_is_no_decided_log() -> None:
    class Truncated(Program):
        log = use(Log)
        cursor = table(one=Key(int), slot=int)
        apply = scratch(slot=int, key=str, value=str)

        cursor <= [(0, 1)]
        apply(slot, k, v) <= cursor(_, slot) & log.entries(slot, k, v)
        cursor(n, slot + 1) <+- cursor(n, slot) & log.entries(slot, _, _)
        log.entries(slot, k, v) <- apply(slot, k, v)

    assert check(Truncated).modes["log.entries"] != "Grow"
    verify(Truncated.ir, SLOTS)


def test_t14_a_log_that_passes_by_is_missed_by_its_cursor() -> None:
    class Passing(Program):
        decided = channel(to=Key(Address), slot=Key(int), key=str, value=str)
        entries = scratch(slot=int, key=str, value=str)
        cursor = table(one=Key(int), slot=int)
        register = table(key=Key(str), value=str)

        protocol(by="total order", ordered=entries)
        entries(slot, k, v) <= decided(_, slot, k, v)
        cursor <= [(0, 1)]
        cursor(n, slot + 1) <+- cursor(n, slot) & entries(slot, _, _)
        register(k, v) <+- cursor(_, slot) & entries(slot, k, v)

    assert check(Passing).modes["register"] == "Nondet"


def test_t14_a_cursor_that_keeps_its_old_slots_takes_several_per_tick() -> None:
    class Widening(Program):
        log = use(Log)
        cursor = table(slot=int)
        register = table(key=Key(str), value=str)

        cursor <= [(1,)]
        cursor(slot + 1) <+ cursor(slot) & log.entries(slot, _, _)
        register(k, v) <+- cursor(slot) & log.entries(slot, k, v)

    assert check(Widening).modes["register"] == "Nondet"


def test_t14_replicas_may_apply_two_logs_unevenly() -> None:
    """The second log finds what the first one has stored by then."""

    class TwoLogs(Program):
        first = use(Log)
        second = use(Log)
        at_first = table(one=Key(int), slot=int)
        at_second = table(one=Key(int), slot=int)
        stored = table(key=str)
        pairs = table(key=str, value=str)

        at_first <= [(0, 1)]
        at_second <= [(0, 1)]
        at_first(n, slot + 1) <+- at_first(n, slot) & first.entries(slot, _, _)
        at_second(n, slot + 1) <+- at_second(n, slot) & second.entries(slot, _, _)
        stored(k) <+ at_first(_, slot) & first.entries(slot, k, _)
        pairs(k, v) <+ at_second(_, slot) & second.entries(slot, _, v) & stored(k)

    report = check(TwoLogs)
    assert (report.modes["stored"], report.modes["pairs"]) == ("Seq", "Nondet")


def test_t14_two_cursors_may_be_at_different_entries() -> None:
    """The second cursor starts at slot 2, which may arrive before slot 1."""

    class Ahead(Program):
        log = use(Log)
        cursor = table(one=Key(int), slot=int)
        ahead = table(one=Key(int), slot=int)
        stored = table(key=str)
        pairs = table(key=str, value=str)

        cursor <= [(0, 1)]
        ahead <= [(0, 2)]
        cursor(n, slot + 1) <+- cursor(n, slot) & log.entries(slot, _, _)
        ahead(n, slot + 1) <+- ahead(n, slot) & log.entries(slot, _, _)
        stored(k) <+ cursor(_, slot) & log.entries(slot, k, _)
        pairs(k, v) <+ ahead(_, slot) & log.entries(slot, _, v) & stored(k)

    assert check(Ahead).modes["pairs"] == "Nondet"


def test_lattice_rows_of_events_are_what_shared_a_tick() -> None:
    """The output is (1), (2) if the rows arrive apart, and (2) alone if they arrive together."""

    class Passing(Program):
        put = channel(to=Address, key=int, value=int)
        best = output(key=Key(int), value=Max(int))
        ever = table(key=Key(int), value=Max(int))

        best(k, n) <= put(_, k, n)
        ever(k, n) <= best(k, n)

    words = {verdict.collection: verdict.word for verdict in check(Passing).verdicts}
    assert words == {"best": "snapshot", "ever": "monotone"}


class Claims(Program):
    """A claim that comes too late is rejected, and so no table has it."""

    claim = channel(to=Address, kind=str, key=str, value=str)
    owner = table(key=Key(str), value=str)
    asked = table(value=str)
    other = table(value=str)

    owner(k, v) <= claim(_, "own", k, v)
    asked(v) <= claim(_, _, _, v)
    other(v) <= claim(_, "see", _, v)


@pytest.mark.slow
def test_a_key_conflict_keeps_rows_from_other_tables() -> None:
    report = check(Claims)
    assert {one.collection: one.word for one in report.verdicts} == {
        "owner": "needs coordination",
        "asked": "needs coordination",
        "other": "needs coordination",  # it reads other messages, which no proof tells apart
    }
    assert {point.rule for point in report.points} == {"owner_1"}


@pytest.mark.slow
def test_two_rows_may_contradict_a_fact_together() -> None:
    """The second message to arrive is rejected."""

    class Together(Program):
        first = input(x=int)
        second = input(x=int)
        got_first = table(x=int, durable=True)
        got_second = table(x=int, durable=True)
        register = table(key=Key(int), value=int)

        register <= [(1, 7)]
        got_first(x) <= first(x)
        got_second(x) <= second(x)
        register(x, 1) <= got_first(x) & got_second(x)

    class Alone(Together):
        other = table(key=Key(int), value=int)
        other <= [(1, 7)]
        other(x, 1) <= Together.first(x)

    assert check(Together).verdict("got_first").word == "needs coordination"
    kinds = {point.rule for point in check(Alone).points}
    assert kinds == {"register_1"}


@pytest.mark.slow
def test_a_rule_that_overwrites_may_cause_a_key_conflict() -> None:
    class Overwriting(Program):
        put = channel(to=Address, key=str, value=str)
        register = table(key=Key(str), value=str)
        seen = table(value=str)

        register(k, v) <+- put(_, k, v)
        seen(v) <= put(_, _, v)

    class Latest(Program):
        put = channel(to=Address, key=str, value=str)
        register = table(key=Key(str), value=str)
        seen = table(value=str)

        register(k, max_(v)) <+- put(_, k, v)
        seen(v) <= put(_, _, v)

    assert check(Overwriting).verdict("seen").word == "needs coordination"
    assert check(Latest).verdict("register").word == "needs coordination"
    assert check(Latest).verdict("seen").word == "monotone"


@pytest.mark.slow
def test_one_row_per_key_of_each_sender_is_not_one_row_per_key() -> None:
    """Both clients may want the same key, so their messages conflict if they share a tick."""

    class Wire(Program):
        ask = channel(to=Address, key=int, value=int)

    class Client(Wire):
        servers = roster("server")
        want = input(key=Key(int), value=int)

        heard = output(value=int)

        Wire.ask(peer, k, v) <~ want(k, v) & servers(peer)
        heard(v) <= Wire.ask(_, _, v)  # clients reject nothing

    class Server(Wire):
        latest = table(key=Key(int), value=int)
        seen = table(value=int)

        latest(k, v) <+- Wire.ask(_, k, v)
        seen(v) <= Wire.ask(_, _, v)

    report = check(Cluster(server=Server, client=Client * 2))
    assert report.verdict("seen").word == "needs coordination"
    assert report.verdict("heard").word == "monotone"


@pytest.mark.slow
def test_r4_a_negated_message_tells_rows_apart_in_one_tick_only() -> None:
    """The table may have a row of an earlier tick, in which `mark` had none."""

    class Marked(Program):
        put = channel(to=Address, key=int)
        mark = channel(to=Address, key=int)
        state = table(key=Key(int), value=int)
        marked = table(key=int)

        marked(k) <= mark(_, k)
        state(k, 1) <+ put(_, k) & notin(mark(_, k))
        state(k, 0) <+ mark(_, k)

    report = check(Marked)
    assert report.verdict("state").word == "needs coordination"
    assert report.verdict("marked").word == "needs coordination"
