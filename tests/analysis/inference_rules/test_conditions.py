"""Each condition of an inference rule is there for a program that would get a wrong verdict."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Any,
    Key,
    Lex,
    MapUnion,
    Max,
    Program,
    SetUnion,
    argmax,
    assume,
    channel,
    check,
    choose,
    const,
    count,
    each,
    here,
    index,
    input,
    max_,
    notin,
    output,
    periodic,
    random,
    roster,
    scratch,
    sum_,
    table,
    use,
    variables,
)
from bloomish.analysis.check_pipeline import analyse
from bloomish.programs.protocols.sealing import Keeper
from bloomish.readers.dedalus import read_dedalus_text
from tests.analysis.inference_rules.test_contracts import Asking
from tests.analysis.inference_rules.test_rules import (
    A,
    Arrivals,
    _,
    k,
    mode,
    n,
    report,
    s,
    t,
    to,
    v,
    who,
    word,
    x,
)
from tests.programs.micro.sealed import Batches

(b,) = variables("b")


class SomeAreSpared(Arrivals):
    """The guard keeps out all rows that `got_b` names, but only some of them would be deleted."""

    left = table(k=int, v=int)

    left(k, v) <= A.a(_, k, v) & notin(A.got_b(k, v))
    left(k, v) <- left(k, v) & A.got_b(k, v) & (v > 1)


class Competing(Arrivals):
    """The row with the greatest `n` wins."""

    candidate = scratch(k=int, n=int, v=int)
    left = table(k=Key(int), n=int, v=int)

    candidate(k, n, v) <= left(k, n, v)
    left(k, max_(n), argmax(v, by=n)) <+- candidate(k, n, v)


class WinnersAreDeleted(Competing):
    """A smaller row is gone if it came before the greater one, and stays if it comes later."""

    Competing.candidate(k, v, v) <= A.a(_, k, v)
    Competing.left(k, n, v) <- Competing.left(k, n, v) & A.got_b(k, n)


class CandidatesMeet(Competing):
    """Two messages make a candidate only if they share a tick."""

    Competing.candidate(k, n, v) <= A.a(_, k, n) & A.b(_, k, v)


class ChoosingAgain(Arrivals):
    """Each choice adds a row to those that the next one chooses from."""

    chosen = scratch(k=int, v=int)
    left = table(k=int, v=int)

    left(k, v) <= A.a(_, k, v)
    chosen(k, choose(v)) <= left(k, v)
    left(k, v + 10) <+ chosen(k, v) & (v < 10)


class BestIsDeleted(Arrivals):
    """A table that follows other tables, except for the rows that another rule deletes."""

    left = table(k=Key(int), v=int)

    left(k, max_(v)) <+- A.got_a(k, v)
    left(k, v) <- left(k, v) & A.b(_, k, _)


class SomeAreAnswered(Arrivals):
    """A question stays if the answer is not known yet when it arrives."""

    ask = channel(to=Address, who=Address, k=int)
    answer = channel(to=Address, k=int)
    left = table(k=int)

    left(k) <= A.a(_, k, _)
    ask(to, here, k) <~ left(k) & A.peers(to)
    answer(who, k) <~ ask(_, who, k) & A.got_b(k, _)
    left(k) <- left(k) & answer(_, k)


class HandledTooEarly(Arrivals):
    """A row is remembered as handled although its partner has not come yet."""

    handled = table(k=int, v=int)
    left = table(k=int, v=int)

    left(k, v) <= A.got_a(k, v) & A.got_b(k, v) & notin(handled(k, v))
    handled(k, v) <+ A.got_a(k, v) & notin(A.got_b(k, v))


class Numbered(Arrivals):
    """Each key has as many numbers as it has rows."""

    left = scratch(k=Key(int), n=int)

    left(k, index(v)) <= A.got_a(k, v)


class Neighbours(Arrivals):
    """The elements of a set are paired with the set that came along."""

    batch = channel(to=Key(Address), s=SetUnion(int))
    left = table(x=Key(int), s=SetUnion(int))

    left(x, s) <= batch(_, s) & each(x, s)


class InBothHalves(Arrivals):
    """Two entries of a map are compared. They may come apart."""

    found = scratch(one=Key(int), s=MapUnion(int, SetUnion(int)))
    left = table(one=Key(int), s=SetUnion(int))

    found(0, {k: {v}}) <= A.a(_, k, v)
    left(0, s.at(1).intersect(s.at(2))) <= found(_, s)


class Common(Arrivals):
    """Two sets meet only if they come together."""

    both = channel(to=Key(Address), k=Key(int), s=SetUnion(int), t=SetUnion(int))
    left = table(k=Key(int), s=SetUnion(int))

    left(k, s.intersect(t)) <= both(_, k, s, t)


class Forwarded(Arrivals):
    """Each node has one row per key, and passes it on to all."""

    letter = channel(to=Key(Address), k=Key(int), v=int)
    passed = channel(to=Address, k=int, v=int)
    left = table(k=Key(int), v=int)

    passed(to, k, v) <~ letter(_, k, v) & A.peers(to)
    left(k, v) <= passed(_, k, v)


class FirstDecides(Arrivals):
    """The first value of a key is compared with the limits, and the others are not."""

    limits = const(n=int)
    left = table(k=int, n=int)

    limits <= [(3,), (7,)]
    left(k, n) <+ A.a(_, k, v) & limits(n) & (n > v) & notin(left(k, _))


class ForbiddenAtFirst(Arrivals):
    """A row gets lost if it comes before its key is allowed."""

    seen = table(k=int)
    left = table(k=int)

    seen <= [(1,)]
    left(k) <= A.a(_, k, _) & notin(seen(k))
    seen(k) <+ A.a(_, k, _)
    seen(k) <- seen(k) & A.b(_, k, _)


class Questions(Arrivals):
    """One node is asked until it answers, and remembers who has asked."""

    server = const(one=Key(int), to=Address)
    ask = channel(to=Address, who=Address, k=int)
    answer = channel(to=Address, k=int)
    known = table(k=int)
    left = table(who=Address, k=int)

    server <= [(0, "node-0")]
    ask(to, here, k) <~ A.a(_, k, _) & server(0, to) & notin(known(k))
    left(who, k) <= ask(_, who, k)
    answer(who, k) <~ ask(_, who, k)
    known(k) <= answer(_, k)


class ToldInPassing(Questions):
    """A node that hears an answer in time never asks."""

    told = channel(to=Address, k=int)

    told(to, k) <~ Questions.ask(_, _, k) & A.peers(to)
    Questions.known(k) <= told(_, k)


class KnownAtFirst(Questions):
    """A node only asks about key 1 if it forgets the answer before the key arrives."""

    Questions.known <= [(1,)]
    Questions.known(k) <- Questions.known(k) & A.b(_, k, _)


class OnlyRepeated(Arrivals):
    """A row that comes twice counts, unless both come together."""

    seen = table(k=int, v=int)
    new = scratch(k=int, v=int)
    left = table(k=int, v=int)

    new(k, v) <= A.a(_, k, v) & notin(seen(k, v))
    seen(k, v) <+ A.a(_, k, v)
    left(k, v) <= A.a(_, k, v) & notin(new(k, v))


class RememberedInPieces(Arrivals):
    """A new row is taken for an old one if two old rows have its columns."""

    new = scratch(k=int, v=int)
    handled = table(k=int, v=int)
    seen = table(k=int, v=int)
    left = table(k=int, v=int)

    new(k, v) <= A.a(_, k, v) & notin(seen(k, v))
    handled(k, v) <+ new(k, v)
    seen(k, v) <= handled(k, _) & handled(_, v)
    left(k, v) <= new(k, v)


class OneOfSeveral(Arrivals):
    """The first atom says nothing, so it does not join the other two."""

    left = table(k=int, v=int)

    left(k, v) <= A.a(_, _, _) & A.a(_, k, _) & A.a(_, _, v)


class CountedAgain(Arrivals):
    """All rows of a key are there, but the limit rises, and each total stays."""

    limit = table(k=Key(int), n=Max(int))
    left = table(k=int, n=int)

    assume("sealed", A.got_a, key="k")
    limit(k, v) <= A.b(_, k, v)
    left(k, count(v)) <= A.got_a(k, v) & limit(k, n) & (n > v)


class WithoutTheFifth(Arrivals):
    """A value counts if it does not come together with the row of key 5."""

    values = scratch(v=int)
    rows = scratch(k=int, v=int)
    both = scratch(k=int, v=int)
    left = table(v=int)

    values(v) <= A.a(_, _, v)
    rows(k, v) <= A.a(_, k, v)
    both(k, v) <= values(v) & rows(k, v)
    left(v) <= values(v) & notin(both(5, v))


class KeyedAgain(Arrivals):
    """A table keeps all numbers of a counter, so a view of it has several rows for one key."""

    counter = table(one=Key(int), n=int)
    counted = table(one=int, n=int)
    left = scratch(one=Key(int), n=int)

    counter <= [(0, 0)]
    counter(k, n + 1) <+- counter(k, n) & (n < 3)
    counted(k, n) <= counter(k, n)
    left(k, n) <= A.got_a(k, _) & counted(k, n)


class LateAndOnTime(Arrivals):
    """A row that comes a tick late meets one that contradicts it."""

    left = scratch(k=Key(int), n=int)

    left(k, 0) <+ A.got_b(k, _) & notin(A.got_a(k, _))
    left(k, 1) <= A.got_a(k, _)


class SentInTurn(Arrivals):
    """Messages of different ticks have the same key, and may arrive together."""

    started = table(k=int)
    state = channel(to=Key(Address), k=Key(int), v=int)
    left = table(k=int, v=int)

    started(k) <+ A.fixed(k, _)
    state(to, k, 0) <~ A.fixed(k, _) & A.peers(to) & notin(started(k))
    state(to, k, 1) <~ started(k) & A.peers(to)
    left(k, v) <= state(_, k, v)


class AcknowledgedOnce(Arrivals):
    """The first of several messages about a key ends the sending of all."""

    outbox = table(k=int)
    receipt = channel(to=Address, k=int)
    left = table(k=int, v=int)

    outbox(k) <= A.a(_, k, _)
    A.sent(to, k, v) <~ outbox(k) & A.got_b(k, v) & A.peers(to)
    receipt(to, k) <~ A.sent(_, k, _) & A.peers(to)
    outbox(k) <- outbox(k) & receipt(_, k)
    left(k, v) <= A.sent(_, k, v)


class TakenForAnother(Arrivals):
    """The acknowledgement of another rule's message ends the repetition."""

    receipt = channel(to=Address, who=Address, k=int)
    told = table(who=Address, k=int)
    left = table(k=int, v=int)

    receipt(to, here, k) <~ A.sent(_, k, _) & A.peers(to)
    told(who, k) <= receipt(_, who, k)
    A.sent(to, k, v) <~ A.got_a(k, _) & A.fixed(k, v) & A.peers(to) & notin(told(to, k))
    A.sent(to, k, 99) <~ A.got_b(k, _) & A.peers(to)
    left(k, v) <= A.sent(_, k, v)


class DeletedForAnother(Arrivals):
    """The acknowledgement of another rule's message empties the outbox before the timer fires."""

    beat = periodic(1.0)
    outbox = table(k=int)
    receipt = channel(to=Address, k=int)
    left = table(k=int, v=int)

    outbox(k) <= A.a(_, k, _)
    A.sent(to, k, 0) <~ beat(_) & outbox(k) & A.peers(to)
    A.sent(to, k, 99) <~ A.got_b(k, _) & A.peers(to)
    receipt(to, k) <~ A.sent(_, k, _) & A.peers(to)
    outbox(k) <- outbox(k) & receipt(_, k)
    left(k, v) <= A.sent(_, k, v)


class RankedByBoth(Arrivals):
    """Of (2, 3) and (3, 2) remains (3, 3), which beats all that beat these two."""

    candidate = scratch(one=int, k=int, v=int)
    left = table(one=Key(int), k=int, v=int)

    candidate(n, k, v) <= left(n, k, v)
    candidate(0, k, v) <= A.a(_, k, v)
    left(n, argmax(k, by=k * v), argmax(v, by=k * v)) <+- candidate(n, k, v)


class RankedByChance(Arrivals):
    candidate = scratch(one=int, v=int)
    left = table(one=Key(int), v=int)

    candidate(n, v) <= left(n, v)
    candidate(0, v) <= A.a(_, _, v)
    left(n, argmax(v, by=random())) <+- candidate(n, v)


class LastToBeAsked(Arrivals):
    """All rows of a key are there, but the keys replace each other."""

    left = table(one=Key(int), k=int, v=int)

    assume("sealed", A.got_a, key="k")
    left(0, k, argmax(v, by=v)) <+- A.a(_, k, _) & A.got_a(k, v)


class MembersOfOthers(Arrivals):
    """Members of another group may be counted, too."""

    members = const(k=int, v=int)
    done = table(k=int, v=int)
    whole = scratch(k=int, n=int)
    part = scratch(k=int, n=int)
    left = table(k=int)

    members <= [(0, 0), (1, 1), (1, 2)]
    done(k, v) <= A.a(_, k, v) & members(_, v)
    whole(k, count(v)) <= members(k, v)
    part(k, count(v)) <= done(k, v)
    left(k) <= whole(k, n) & part(k, n)


class AddedAgain(Arrivals):
    """All rows of a key are there, but each one counts as often as another table has the key."""

    left = table(k=int, n=int)

    assume("sealed", A.got_a, key="k")
    left(k, sum_(v)) <= A.got_a(k, v) & A.got_b(k, _)


class CountedOnceAgreed(Arrivals):
    """All rows of a key are there, but they count one after the other."""

    agreed = table(who=Address, v=int)
    agree = channel(to=Address, who=Address, v=int)
    missing = scratch(k=int, v=int)
    left = table(k=int, n=int)

    assume("sealed", A.got_a, key="k")
    agreed(who, v) <= agree(_, who, v)
    missing(k, v) <= A.got_a(k, v) & A.peers(to) & notin(agreed(to, v))
    left(k, count(v)) <= A.got_a(k, v) & notin(missing(k, v))


class AllButTheFirst(Arrivals):
    """The first value of a key says which constants are left out."""

    values = const(v=int)
    new = scratch(k=int, v=int)
    seen = table(k=int)
    left = table(k=int, v=int)

    values <= [(1,), (2,), (3,)]
    new(k, v) <= A.a(_, k, n) & values(v) & notin(A.fixed(n, v)) & notin(seen(k))
    seen(k) <+ new(k, _)
    left(k, v) <= new(k, v)


class PairedWithOthers(Arrivals):
    """A key is remembered as handled although its two rows have different values."""

    seen = table(k=int)
    left = table(k=int)

    left(k) <= A.got_a(k, v) & A.got_b(k, v) & notin(seen(k))
    seen(k) <+ A.got_a(k, _) & A.got_b(k, _)


class MergedMemory(Arrivals):
    """(2, 2) is taken for an old row once (1, 2) and (2, 1) have been merged."""

    seen = table(one=Key(int), k=Max(int), v=Max(int))
    left = table(k=int, v=int)

    left(k, v) <= A.a(_, k, v) & notin(seen(0, k, v))
    seen(0, k, v) <+ A.a(_, k, v)


class MergedHead(Arrivals):
    """The same, with a memory of what the rule has derived."""

    new = scratch(k=int, v=int)
    seen = table(one=Key(int), k=Max(int), v=Max(int))
    left = table(k=int, v=int)

    new(k, v) <= A.a(_, k, v) & notin(seen(0, k, v))
    seen(0, k, v) <+ new(k, v)
    left(k, v) <= new(k, v)


class AllButTheGreatest(Arrivals):
    """A message counts if a greater one comes with it."""

    greatest = scratch(k=Key(int), v=Max(int))
    left = table(k=int, v=int)

    greatest(k, v) <= A.a(_, k, v)
    left(k, v) <= A.a(_, k, v) & notin(greatest(k, v))


class NextOneMissing(Arrivals):
    """A key is remembered as handled although the next key has not come yet."""

    seen = table(k=int)
    left = table(k=int)

    left(k) <= A.got_a(k, _) & A.got_a(n, _) & (n == k + 1) & notin(seen(k))
    seen(k) <+ A.got_a(k, _)


class NextLetter(Arrivals):
    """A cursor moves on although the next letter but one has not come yet."""

    letter = channel(to=Address, n=Key(int), v=int)
    letters = table(n=Key(int), v=int)
    at = table(one=Key(int), n=int)
    left = table(v=int, x=int)

    at <= [(0, 0)]
    letters(n, v) <= letter(_, n, v)
    at(0, n + 1) <+- at(0, n) & letters(n, _)
    left(v, x) <+ at(0, n) & letters(n, v) & letters(k, x) & (k == n + 1)


@pytest.mark.parametrize(
    "program",
    [
        SomeAreSpared, WinnersAreDeleted, CandidatesMeet, ChoosingAgain, BestIsDeleted,
        SomeAreAnswered, HandledTooEarly, Numbered, Neighbours, Common, Forwarded, FirstDecides,
        ForbiddenAtFirst, ToldInPassing, KnownAtFirst, OnlyRepeated, RememberedInPieces,
        CountedAgain, OneOfSeveral, WithoutTheFifth, KeyedAgain, LateAndOnTime, SentInTurn,
        AcknowledgedOnce, TakenForAnother,
        DeletedForAnother, RankedByBoth, RankedByChance, LastToBeAsked, MembersOfOthers,
        CountedOnceAgreed, AllButTheFirst, PairedWithOthers, NextOneMissing, NextLetter,
        InBothHalves, AddedAgain, MergedMemory, MergedHead, AllButTheGreatest,
    ],
)
def test_the_result_depends_on_the_order(program: type[Program]) -> None:
    assert mode(program, "left") == "Nondet"


def test_who_asks_until_answered_has_asked() -> None:
    assert word(Questions, "left") == "monotone"




def test_a_value_may_rise_under_a_rising_version() -> None:
    class Versioned(Arrivals):
        """What comes together is merged first, and then an older value is not dropped."""

        version = table(one=Key(int), n=Max(int))
        values = table(one=Key(int), s=SetUnion(int))
        both = channel(to=Key(Address), n=Max(int), s=SetUnion(int))
        newest = table(one=Key(int), pair=Lex(Max(int), SetUnion(int)))
        left = table(one=Key(int), pair=Lex(Max(int), SetUnion(int)))

        version(0, v) <= A.a(_, _, v)
        values(0, {v}) <= A.b(_, _, v)
        newest(0, (n, s)) <= version(0, n) & values(0, s)
        left(0, (n, s)) <= both(_, n, s)

    assert (mode(Versioned, "newest"), mode(Versioned, "left")) == ("Grow", "Nondet")


def test_a_row_may_be_acknowledged_for_another_one() -> None:
    class Swapped(Arrivals):
        """The second rule takes the acknowledgement of (1, 2) for one of (2, 1)."""

        receipt = channel(to=Address, by=Address, k=int, v=int)
        told = table(by=Address, k=int, v=int)

        receipt(to, here, k, v) <~ A.sent(_, k, v) & A.peers(to)
        told(who, k, v) <= receipt(_, who, k, v)
        told(who, v, k) <= receipt(_, who, k, v)
        A.sent(to, k, v) <~ A.got_a(k, v) & A.peers(to) & notin(told(to, k, v))

    assert "export" in {point.kind for point in report(Swapped).points}


def test_two_acknowledgements_do_not_make_a_third() -> None:
    class Outbox(Program):
        peers = roster("node")
        put = input(k=int, v=int)
        beat = periodic(1.0)
        box = table(to=Address, k=int, v=int, durable=True)
        sent = channel(to=Address, by=Address, k=int, v=int)
        kept = table(k=int, v=int, durable=True)
        receipt = channel(to=Address, by=Address, k=int, v=int)
        told = table(by=Address, k=int, v=int)
        done = table(by=Address, k=int, v=int)

        box(to, k, v) <= put(k, v) & peers(to)
        sent(to, here, k, v) <~ box(to, k, v) & beat(_)
        kept(k, v) <= sent(_, _, k, v)
        receipt(who, here, k, v) <~ sent(_, who, k, v)
        told(who, k, v) <= receipt(_, who, k, v)
        box(to, k, v) <- box(to, k, v) & done(to, k, v)

    class Whole(Outbox):
        Outbox.done(who, k, v) <= Outbox.told(who, k, v)

    class PutTogether(Outbox):
        """Once (1, 2) and (2, 1) have arrived, (1, 1) counts as acknowledged."""

        Outbox.done(who, k, v) <= Outbox.told(who, k, _) & Outbox.told(who, _, v)

    class ToldToAll(Outbox):
        """The receipt may be for another sender, although some other reply is for this one."""

        thanks = channel(to=Address)
        thanked = table(yes=bool)

        Outbox.receipt(to, here, k, v) <~ Outbox.sent(_, _, k, v) & Outbox.peers(to)
        thanks(who) <~ Outbox.sent(_, who, _, _)
        thanked(True) <= thanks(_)
        Outbox.done(who, k, v) <= Outbox.told(who, k, v) & thanked(_)

    for program in (Whole, PutTogether, ToldToAll):
        kinds = {point.kind for point in report(program).points}
        assert ("sent once" in kinds) == (program is not Whole), program


def test_two_timers_behind_a_view_may_never_ring_together() -> None:
    class Together(Arrivals):
        beat = periodic(1.0)
        other = periodic(2.0)
        both = scratch(yes=bool)
        left = table(k=int)

        both(True) <= beat(_) & other(_)
        left(k) <= both(_) & A.got_a(k, _)

    assert mode(Together, "left") == "Nondet"


def test_a_look_at_a_rising_value_may_stop_to_hold() -> None:
    class Low(Arrivals):
        most = table(k=Key(int), n=Max(int))
        bag = table(k=Key(int), s=SetUnion(int))
        low = scratch(k=int)
        contained = scratch(k=int)

        most(k, v) <= A.a(_, k, v)
        bag(k, {v}) <= A.b(_, k, v)
        low(k) <= most(k, n) & ((n >= 3) == False)  # noqa: E712
        contained(k) <= most(k, n) & bag(k, s) & each(n, s)

    assert (mode(Low, "low"), mode(Low, "contained")) == ("Flux", "Flux")


def test_a_deletion_that_depends_on_itself_names_what_decides_it() -> None:
    class Last(Arrivals):
        """A key keeps its last row."""

        left = table(k=int, v=int)
        others = scratch(k=int, v=int)

        left(k, v) <= A.a(_, k, v)
        others(k, v) <= left(k, v) & left(k, n) & (n != v)
        left(k, v) <- left(k, v) & A.got_b(k, v) & notin(others(k, v))

    (point,) = [one for one in report(Last).points if one.kind == "delete race"]
    assert "others decides what is deleted from left" in point.why


def test_an_absent_row_at_a_numbered_tick_may_come_before_or_after() -> None:
    program = read_dedalus_text(
        """
        start("a", "b")@1;
        sent(Y)@async :- start(_, Y);
        known(X) :- start(X, _);
        known(X)@next :- known(X);
        silent(X) :- known(X), notin sent(X)@3;
        """
    ).program
    assert analyse(program)[1].modes["silent"] == "Nondet"


def test_a_fact_may_come_after_a_message() -> None:
    """The message comes before tick 5 or after it."""
    arriving = """
        start("node-0", "a")@1;
        sent(To, X)@async :- start(To, X);
        heard(X) :- sent(_, X);
        """
    deleted = """
        left("a")@5;
        left(X)@next :- left(X), notin heard(X);
        """
    kept_out = """
        left("a", "fact")@5;
        left(X, "message")@next :- heard(X), notin left(X, _);
        left(X, Y)@next :- left(X, Y);
        """
    for rules in (deleted, kept_out):
        program = read_dedalus_text(arriving + rules).program
        assert analyse(program)[1].modes["left"] == "Nondet"


class Announced(Batches):
    """A batch is complete when as many items have come as its manifest says."""

    complete = table(batch=int)
    absent = table(batch=int, item=int)

    complete(b) <= Batches.expected(b, n) & Batches.had(b, n)
    absent(b, x) <= complete(b) & Batches.catalogue(x) & notin(Batches.items(b, _, x))


class CompleteByAFact(Announced):
    Announced.complete <= [(2,)]


class Uncounted(Program):
    """The manifest leaves out some of the items that are sent."""

    source = const(batch=int, item=int)
    peers = roster("node")
    item = channel(to=Address, batch=int, item=int)
    manifest = channel(to=Address, batch=int, n=int)
    items = table(batch=int, item=int)
    expected = table(batch=int, n=int)
    had = scratch(batch=Key(int), n=int)
    absent = table(batch=int)

    source <= [(1, 10), (1, 11), (1, 12)]
    item(to, b, x) <~ source(b, x) & peers(to)
    manifest(to, b, count(x)) <~ source(b, x) & peers(to) & (x > 10)
    items(b, x) <= item(_, b, x)
    expected(b, n) <= manifest(_, b, n)
    had(b, count(x)) <= items(b, x)
    absent(b) <= expected(b, n) & had(b, n) & notin(items(b, 12))


class OneOfTwoBatches(Batches):
    """One batch is complete, and the other is still counted."""

    absent = table(batch=int, n=int)

    absent(b, x) <= Batches.expected(b, n) & Batches.had(b, n) & Batches.had(_, x)


class FromAllNodes(Program):
    """Each node sends an item of its own, and says that there is one."""

    peers = roster("node")
    mine = scratch(batch=int, item=Address)
    item = channel(to=Address, batch=int, item=Address)
    manifest = channel(to=Address, batch=int, n=int)
    items = table(batch=int, item=Address)
    expected = table(batch=int, n=int)
    had = scratch(batch=Key(int), n=int)
    absent = table(batch=int)

    mine(1, who) <= peers(who) & (who == here)
    item(to, b, who) <~ mine(b, who) & peers(to)
    manifest(to, b, count(who)) <~ mine(b, who) & peers(to)
    items(b, who) <= item(_, b, who)
    expected(b, n) <= manifest(_, b, n)
    had(b, count(who)) <= items(b, who)
    absent(b) <= expected(b, n) & had(b, n) & notin(items(b, "node-1"))


@pytest.mark.slow
def test_a_manifest_must_announce_every_row() -> None:
    for program in (CompleteByAFact, Uncounted, OneOfTwoBatches, FromAllNodes):
        assert word(program, "absent") == "needs coordination", program


class Sealed(Asking):
    """Questions to a module that says when its rows are complete."""

    told = table(key=Key(Any), n=int)
    sizes = scratch(key=Key(Any), n=int)
    answered = output(key=Any, n=int, final=True)


class BesideAFact(Sealed):
    """The answer may contradict a fact of the program."""

    Sealed.told <= [("a", 1)]
    Sealed.told(k, n) <= Asking.asked(k) & Asking.size(k, n) & Asking.seal.complete(k)
    Sealed.answered(k, n) <= Sealed.told(k, n)


class OfOthers(Sealed):
    """The module says nothing about these rows."""

    Sealed.sizes(k, count(v)) <= Asking.others(k, v)
    Sealed.answered(k, n) <= Sealed.sizes(k, n) & Asking.seal.complete(k)


class Shrinking(Program):
    """The program deletes complete rows."""

    mine = use(Keeper)
    give = input(key=str, value=int)
    end = input(key=str)
    drop = input(key=str, value=int)
    dropped = table(key=str, value=int)
    answered = output(key=Any, n=int, final=True)

    mine.give(k, v) <= give(k, v)
    mine.ends(k) <= end(k)
    dropped(k, v) <= drop(k, v)
    mine.kept(k, v) <- mine.kept(k, v) & dropped(k, v)
    answered(k, count(v)) <= mine.kept(k, v) & mine.closed(k)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("program", [BesideAFact, OfOthers, Shrinking])
def test_a_seal_promises_nothing_else(program: type[Program]) -> None:
    assert check(program).verdict("answered").word == "needs coordination"
