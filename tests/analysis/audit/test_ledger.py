"""The audit objects to a false entry of the ledger, and accepts the true entry next to it."""

from dataclasses import replace

import pytest

from bloomish.analysis.audit.mechanisms import Claim
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.ledger import LedgerEntry
from tests.analysis.audit import programs
from tests.analysis.audit.deletions import open_needs, unplanned, with_channel
from tests.analysis.audit.programs import COUNTING, PASSING, adding, relayed

MERGING = "seen(k, v) <+ a(_, k, v)"
OVERWRITING = "value(k, v) <+- a(_, k, v)"
ANSWERING = "b(x, k, v) <~ a(_, k, v) & clients(x)"
ONCE = "a(x, k, v) <~ put(k, v) & servers(x)"
GOSSIP = "noted(k, v) <= put(k, v); a(x, k, v) <~ beat(_) & noted(k, v) & servers(x)"
RETRY = f"{GOSSIP}; noted(k, v) <- b(_, k, v)"
MEMORY = "cached = table(k=int, v=int); cached(k, v) <= a(_, k, v)"


def pair(server, client=ONCE):
    return f"  server:\n    {server}\n  client:\n    {client}\n"


def false_entries(plan, *entries):
    """Return the objections to some entries, without those to the entries that are missing."""
    needs = open_needs(replace(plan, ledger=entries))
    return [need.what for need in needs if "ledger names" in need.what or "says" in need.what]


def proved(rule, subject="Wire.a"):
    if rule in ("row by row", "confluent"):
        return LedgerEntry("arrival", subject, ledger.NO_QUEUE, "proved", role="server", rule=rule)
    return LedgerEntry("channel", subject, ledger.PLAIN, "proved", rule=rule)


def excepted(exception):
    return LedgerEntry("channel", "Wire.a", ledger.PLAIN, "exception", exception=exception)


def stated(line):
    return LedgerEntry("channel", "Wire.a", ledger.PLAIN, "stated", line=line)


FOR_EVER, BY_ROW = proved("for ever"), proved("row by row")
ACKNOWLEDGED = (proved("until acknowledged"), proved("until acknowledged", "Wire.b"))
LOSSY = stated('assume("lossy", Wire.a)')
NEAR_MISSES = {
    "an input sends the row once": ([FOR_EVER], pair(MERGING, GOSSIP), pair(MERGING)),
    "a receiver counts gossip": ([FOR_EVER], pair(MERGING, GOSSIP), pair(adding("a"), GOSSIP)),
    "a heartbeat stops at logout": (
        [FOR_EVER],
        pair(MERGING, GOSSIP),
        pair(MERGING, f"{GOSSIP}; noted(k, v) <- drop(k, v)"),
    ),
    "a tombstone stops a heartbeat": (
        [FOR_EVER],
        pair(MERGING, f"{GOSSIP} & gone(k, v); gone(k, v) <= drop(k, v)"),
        pair(MERGING, f"{GOSSIP} & notin(gone(k, v)); gone(k, v) <= drop(k, v)"),
    ),
    "a late retry overwrites": (
        ACKNOWLEDGED,
        pair(f"{MERGING}; {ANSWERING}", RETRY),
        pair(f"{OVERWRITING}; {ANSWERING}", RETRY),
    ),
    "nothing acknowledges": (
        ACKNOWLEDGED, pair(f"{MERGING}; {ANSWERING}", RETRY), pair(MERGING, GOSSIP)
    ),
    "a receiver deletes": (
        [proved("any order")], pair(MERGING), pair(f"{MERGING}; seen(k, v) <- drop(k, v)")
    ),
    "a node behind a relay overwrites": (
        [proved("any order")],
        relayed(PASSING, "seen(k, v) <+ c(_, k, v)"),
        relayed(PASSING, "value(k, v) <+- c(_, k, v)"),
    ),
    "a salary is held": ([proved("held")], pair(OVERWRITING, GOSSIP), pair(adding("a"), GOSSIP)),
    "a salary is counted behind a relay": (
        [proved("held")],
        relayed(PASSING, "value(k, v) <+- c(_, k, v)", programs.SALARY),
        relayed(PASSING, COUNTING, programs.SALARY),
    ),
    "two rows miss each other": (
        [BY_ROW], programs.MUTUAL.replace("seen(v, k)", "seen(k, v)"), programs.MUTUAL
    ),
    "two rows share a key": (
        [BY_ROW],
        pair(f"{MERGING} & notin(seen(k, v))"),
        pair(f"{MERGING} & notin(seen(k, _))"),
    ),
    "two rows overwrite one key": (
        [BY_ROW], pair("value(k, v) <- a(_, k, _) & value(k, v)"), pair(OVERWRITING)
    ),
    "two arrivals read what the other writes": (
        [BY_ROW],
        pair(f"{MERGING} & notin(gone(k, _)); gone(k, v) <+ drop(k, v)"),
        pair(f"{MERGING} & notin(gone(k, _)); gone(k, v) <+ drop(k, v) & notin(seen(k, _))"),
    ),
    "only a timer has one row in a tick": (
        [proved("row by row", "server.beat"), proved("row by row", "server.put")],
        pair("other(0, n + 1) <+- beat(_) & other(0, n)"),
        pair("other(0, n + 1) <+- put(_, _) & other(0, n)"),
    ),
    "the answer to a read is stored": (
        [excepted("read")],
        pair(ANSWERING, f"{ONCE}; done(k, v) <= b(_, k, v)"),
        pair(ANSWERING, f"{ONCE}; seen(k, v) <= b(_, k, v)"),
    ),
    "a request is shown where it arrives": (
        [excepted("read")],
        pair(ANSWERING, f"{ONCE}; done(k, v) <= b(_, k, v)"),
        pair(f"{ANSWERING}; done(k, v) <= a(_, k, v)", f"{ONCE}; done(k, v) <= b(_, k, v)"),
    ),
    "the line is of another kind": (
        [LOSSY],
        pair(f'{MERGING}; assume("lossy", a)'),
        pair(f'{MERGING}; assume("unordered", a)'),
    ),
    "the line names another channel": (
        [LOSSY],
        pair(f'{MERGING}; {ANSWERING}; assume("lossy", a)'),
        pair(f'{MERGING}; {ANSWERING}; assume("lossy", b)'),
    ),
}  # fmt: skip
"""Some entries, a program of which they are true, and one of which they are false."""


@pytest.mark.parametrize("name", NEAR_MISSES)
def test_a_named_ground_must_apply(name):
    entries, right, wrong = NEAR_MISSES[name]
    assert not false_entries(unplanned(right), *entries)
    assert false_entries(unplanned(wrong), *entries)


def test_a_proof_needs_a_rule_of_the_closed_list():
    (what,) = false_entries(unplanned(pair(MERGING, GOSSIP)), proved(""))
    assert "the closed list" in what


@pytest.mark.parametrize("word", ["monotone", "eventual", "local", "convergent"])
def test_only_a_verdict_for_each_schedule_drops_a_queue(word):
    plan = replace(unplanned(pair(MERGING)), verdicts={"server.seen": word})
    assert bool(false_entries(plan, proved("confluent"))) == (word in ("local", "convergent"))


def test_only_a_replica_of_a_log_signs_a_row():
    entry = replace(excepted("signed"), subject="Wire.signed")
    log = (Claim("consensus", "server", ("Wire.a",), ()),)
    text = programs.replicas(programs.SIGNING, "done(k, v) <= Wire.signed(_, _, k, v)")
    assert not false_entries(replace(unplanned(text), claims=log), entry)
    assert false_entries(unplanned(text), entry)
    assert false_entries(replace(unplanned(text.replace("x, here,", "x, x,")), claims=log), entry)


FIFO = {"fifo": True, "durable": True}
DECLARATIONS = {
    "plain": ({}, {ledger.PLAIN}),
    "durable": ({"durable": True}, {ledger.PLAIN, ledger.DURABLE}),
    "FIFO": (FIFO, {ledger.PLAIN, ledger.DURABLE, ledger.FIFO}),
    "in memory": ({**FIFO, "for_reads": True}, {ledger.PLAIN, ledger.IN_MEMORY}),
    "lossy": ({"loss": "lossy"}, {ledger.PLAIN, ledger.LOSSY}),
    "bounded in silence": ({**FIFO, "loss": "bounded"}, {ledger.PLAIN}),
}
WORDS = [value for name, value in vars(ledger).items() if name.isupper() and name != "NO_QUEUE"]


@pytest.mark.parametrize("name", DECLARATIONS)
def test_the_coordinated_program_must_have_the_mechanism(name):
    declaration, true_words = DECLARATIONS[name]
    plan = with_channel(unplanned(pair(MERGING)), "Wire.a", **declaration)
    entries = [LedgerEntry("channel", "Wire.a", word, "asked") for word in WORDS]
    assert {entry.mechanism for entry in entries if not false_entries(plan, entry)} == true_words


@pytest.mark.parametrize("line", ['assume("bounded", a)', 'assume("unordered", a)'])
def test_a_backlog_is_bounded_only_by_its_line(line):
    plan = unplanned(pair(f"done(k, v) <= a(_, k, v); {line}"))
    plan = with_channel(plan, "Wire.a", **FIFO, loss="bounded")
    entry = replace(stated('assume("bounded", Wire.a)'), mechanism=ledger.FIFO)
    assert bool(false_entries(plan, entry)) == ("bounded" not in line)


@pytest.mark.parametrize("line", ["pass", 'assume("forgets", cached)'])
def test_a_table_stays_in_memory_only_by_its_line(line):
    needs = [need.what for need in open_needs(unplanned(pair(f"{MEMORY}; {line}")))]
    assert ("server.cached must keep its rows through a restart" in needs) == (line == "pass")


def test_a_subject_without_an_entry_or_a_ground_is_an_open_need():
    plan = with_channel(unplanned(pair(MERGING)), "Wire.a", durable=True)
    entries = [
        replace(proved("any order"), mechanism=ledger.DURABLE),
        BY_ROW,
        replace(BY_ROW, subject="client.put", role="client"),
    ]
    assert not open_needs(replace(plan, ledger=tuple(entries)))
    for entry in entries:
        others = [other for other in entries if other is not entry]
        for spoiled in (others, [*others, replace(entry, basis="full", rule="")]):
            (need,) = open_needs(replace(plan, ledger=tuple(spoiled)))
            assert entry.subject in need.what and "the ledger must say why not" in need.what


def test_a_ground_for_another_order_is_no_ground_for_a_loss():
    plan = unplanned(pair(f'{MERGING}; assume("unordered", a)'))
    for entry in (proved("any order"), stated('assume("unordered", Wire.a)')):
        needs = open_needs(replace(plan, ledger=(entry,)))
        assert any("rows of Wire.a must arrive once" in need.what for need in needs)
