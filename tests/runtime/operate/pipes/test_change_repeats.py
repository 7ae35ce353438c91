"""A change that Debezium sends again counts once, and no other change is ever taken for one."""

import json
from datetime import UTC, datetime
from itertools import count
from random import Random

import pytest

from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.operate.pipes import change_repeats
from bloomish.runtime.operate.pipes.source_sink_interface import Record
from tests.runtime.operate.pipes.test_debezium import admit

NOW = datetime(2030, 1, 31, tzinfo=UTC)


def envelope(key, number, lsn, transaction=1, commit=1, time=1_000, op="u", sent=1, **source):
    """Return a change.  Its `number` tells it from all others."""
    sequence = json.dumps([commit and str(commit), str(lsn)])
    position = {"lsn": lsn, "txId": transaction, "sequence": sequence, "ts_ms": time}
    row = {"before" if op == "d" else "after": {"id": key, "number": number}}
    return row | {"op": op, "source": position | source, "ts_ms": sent}


def key_of(change):
    return (change.get("after") or change["before"])["id"]


def passed(changes, offsets=None, size=1_000, state=None):
    """Return the numbers of the changes that pass.  An int is the tombstone of that key."""
    records = [
        Record(b"%d" % one, None, {}, NOW, 0, offset)
        if isinstance(one, int)
        else Record(b"%d" % key_of(one), json.dumps(one), {}, NOW, 0, offset)
        for one, offset in zip(changes, offsets or count(), strict=False)
    ]
    batches = [records[start : start + size] for start in range(0, len(records), size)]
    rows, batch = admit(batches, {"number": int}, state)
    assert not batch.rejected
    return [row["number"] for row in rows]


def database_log(chance):
    """Return the changes of interleaved transactions, in the order of their commits."""
    log, running, numbers, commit = [], {}, count(1), None
    for lsn in range(100, 160):
        transaction = chance.choice([*running, lsn])
        own = running.setdefault(transaction, [])
        locked = {key for other in running.values() if other is not own for key, _ in other}
        free = sorted({*range(1, 9)} - locked)
        if free and not (own and chance.random() < 0.4):
            own += (
                (key, lsn) for key in chance.sample(free, min(len(free), chance.choice([1, 3])))
            )
            continue
        time = 1_000 + lsn // 2 - chance.randrange(2)  # the times of commits need not rise
        for key, at in running.pop(transaction):
            log.append(envelope(key, next(numbers), at, transaction, commit, time))
        commit = lsn
    return log


def with_restarts(log, chance):
    sent, at = [], 0
    while at < len(log):
        sent.append(log[at] | {"ts_ms": 2_000 + len(sent)})
        at = chance.randrange(at + 1) if chance.random() < 0.06 and len(sent) < 80 else at + 1
    return sent


@pytest.mark.slow(quick=1)
@pytest.mark.sample("15", "105", "165", "255")
@pytest.mark.parametrize("first", range(0, 300, 3))
def test_generated_logs(first, monkeypatch):
    monkeypatch.setattr(change_repeats, "LATEST", 4)
    for seed in range(first, first + 3):
        chance = Random(seed)
        log = database_log(chance)
        keys = {change["after"]["number"]: key_of(change) for change in log}
        sent = with_restarts(log, chance)
        assert passed(sent, size=chance.choice([1, 7])) == [*keys], seed
        everything = [*enumerate(sent)]
        cut = chance.randrange(len(sent))
        newest = {key_of(one): at for at, one in everything[:cut]}
        damaged = {
            "a late start": everything[cut:],
            "compaction": [(at, one) for at, one in everything if at >= newest.get(key_of(one), 0)],
            "two partitions": [*enumerate(sorted(sent, key=lambda one: key_of(one) % 2))],
        }
        for lacking in ({"sequence": None}, {"sequence": None, "txId": None}):
            changes = (one | {"source": one["source"] | lacking} for one in sent)
            damaged[f"without {[*lacking]}"] = [*enumerate(changes)]
        for name, records in damaged.items():
            offsets, changes = zip(*records, strict=True)
            given = [change["after"]["number"] for change in changes]
            found = passed(changes, offsets)
            assert {*found} == {*given}, (seed, name)
            assert {keys[n]: n for n in found} == {keys[n]: n for n in given}, (seed, name)


def test_copies_need_only_an_lsn():
    changes = [envelope(key, key, 0) | {"source": {"lsn": key}} for key in (1, 2, 3, 4)]
    assert passed(changes[:3] + changes[1:]) == [1, 2, 3, 4]


@pytest.mark.parametrize(
    "other",
    [
        {"time": 2_000},  # a standby has taken over, and reuses positions
        {"db": "other"},
        {"name": "other"},
        {"connector": "oracle"},
        {"op": "r"},
        {"commit": None},
        {"sent": 1},
    ],
)
def test_an_earlier_position_alone_proves_nothing(other):
    log = [envelope(n, n, 10 * n, n, 10 * n - 1, 1_000 + n) for n in (1, 2, 3)]
    earlier = {"lsn": 21, "transaction": 2, "commit": 19, "time": 1_002, "sent": 5}
    assert passed([*log, envelope(4, 4, **earlier)]) == [1, 2, 3]
    assert passed([*log, envelope(4, 4, **earlier | other)]) == [1, 2, 3, 4]


def test_a_second_snapshot_applies_and_old_changes_do_not_undo_it():
    first, second = (envelope(1, n, 10, op="r", time=n) for n in (1, 2_000))
    update = envelope(1, 2, 20)
    assert passed([first, update, first, update, second, update]) == [1, 2, 2_000]


def test_the_repeats_behind_a_tombstone_without_a_position_pass():
    before, after = envelope(1, 1, 10), envelope(1, 2, 30)
    assert passed([before, 1, after, 1, after]) == [1, 0, 2, 0, 2]


def test_a_state_of_an_earlier_release_goes_on():
    state = PartitionProgress("0", records=5, last_change=(NOW, "", False))
    log = [envelope(1, n, n) for n in (1, 2, 3)]
    # Change 1 has passed before the update.  Its repeat needs that of change 2 behind it.
    assert passed([log[1], log[1], *log], range(5, 10), state=state) == [2, 1, 2, 3]


def passed_without_keys(changes):
    records = [Record(None, json.dumps(one), {}, NOW, 0, at) for at, one in enumerate(changes)]
    return [row["number"] for row in admit([records], {"number": int})[0]]


@pytest.mark.parametrize("op", ["c", "r"])
def test_equal_rows_of_a_table_without_a_primary_key_are_no_repeats(op):
    rows = [envelope(1, number, 100, op=op, sent=5) for number in (7, 7, 8, 7)]
    assert passed_without_keys(rows) == [7, 7, 8, 7]
    assert passed(rows) == [7, 8]


def test_an_earlier_insert_without_a_key_is_still_a_repeat():
    changes = [envelope(1, 1, 100, op="c"), envelope(1, 2, 101)]
    assert passed_without_keys(changes * 2) == [1, 2]
