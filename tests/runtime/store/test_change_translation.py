"""The engine makes the same rows for SQL, and the same digests, as Python does."""

import struct
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from unittest.mock import patch
from uuid import UUID

import msgpack
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from bloomish import Any, Key, Program, table
from bloomish.ir.scalars import Scalar
from bloomish.ir.sets import set_of
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import join_changes, pack_changes, referring
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.replica.table_digests import TableDigests
from bloomish.runtime.store.changes_to_sql import ChangeTranslator
from bloomish.runtime.store.sql_tables import DIGESTS, StoredTable, stored_table
from bloomish.runtime.store.store import Store


class Mixed(Program):
    plain = table(key=Key(int), text=str, share=float, data=bytes, yes=bool, maybe=int | None)
    loose = table(value=Any)
    typed = table(
        id=UUID, at=datetime, day=date, price=Decimal, maybe=datetime | None, span=timedelta
    )


TABLES = {one.name: stored_table(one, one.name, Values()) for one in Mixed.ir.collections}
INTS, FLOATS = st.integers(-(2**63), 2**63 - 1), st.floats(allow_nan=False)
PLAIN = st.tuples(INTS, st.text(), FLOATS, st.binary(), st.booleans(), st.none() | INTS)
SIMPLE = st.one_of(st.none(), st.booleans(), INTS, FLOATS, st.text(), st.binary())
LOOSE = st.tuples(st.recursive(SIMPLE, lambda inner: st.lists(inner, max_size=20).map(tuple)))


def changes_of(rows):
    return st.tuples(st.lists(rows, max_size=3), st.lists(rows, max_size=3))


COMMITS = st.fixed_dictionaries({"plain": changes_of(PLAIN), "loose": changes_of(LOOSE)})


@pytest.mark.slow
@given(st.lists(COMMITS, min_size=1, max_size=2))
def test_both_translate_alike(commits):
    joined, translator = join_changes(*map(pack_changes, commits)), ChangeTranslator(TABLES)
    wanted = translator.translate_in_python(joined, None)
    assert translator.rows(joined, None) == wanted
    assert translator.digest_deltas([*map(pack_changes, commits)]) == {
        one.table: one.digest for one in wanted
    }


DECIMALS = st.builds(
    lambda number, exponent: Decimal(f"{number}E{exponent}"),
    st.integers(-(10**37), 10**37) | st.integers(-1000, 1000),
    st.integers(-60, 60) | st.integers(-7, 2),
)
MOMENTS = st.datetimes(timezones=st.just(UTC))
SPANS = st.timedeltas(min_value=-timedelta(999_999_999)) | st.builds(
    timedelta,
    **dict.fromkeys(("days", "hours", "minutes", "seconds", "milliseconds"), st.integers(-1, 1)),
)
TYPED = st.tuples(st.uuids(), MOMENTS, st.dates(), DECIMALS, st.none() | MOMENTS, SPANS)
RANKED = st.recursive(
    st.one_of(st.none(), st.booleans(), INTS, st.text(), st.binary(), MOMENTS, st.uuids(), SPANS),
    lambda inner: st.lists(inner, max_size=3).map(tuple),
    max_leaves=5,
)


@pytest.mark.slow
@given(st.lists(RANKED, max_size=8).map(set_of))
@example(frozenset(range(40_000, 0, -1)))
def test_the_engine_writes_the_elements_of_a_set_in_their_order(elements):
    joined, translator = (
        join_changes(pack_changes({"loose": ([], [(elements,)])})),
        ChangeTranslator(TABLES),
    )
    assert translator._engine.translate(joined, {}, True) == translator.translate_in_python(
        joined, None
    )


@pytest.mark.slow
@given(st.lists(TYPED, min_size=1, max_size=5))
def test_the_engine_writes_times_decimals_and_uuids_as_python_does(rows):
    joined = join_changes(pack_changes({"typed": ([], rows), "loose": ([], [*zip(rows)])}))
    translator = ChangeTranslator(TABLES)
    assert translator._engine.translate(joined, {}, True) == translator.translate_in_python(
        joined, None
    )


class Typed(Program):
    typed = table(
        id=Key(UUID), at=datetime, day=date, price=Decimal, maybe=datetime | None, span=timedelta,
        spans=Any, prices=list[Decimal], durable=True,
    )  # fmt: skip


@pytest.mark.slow
@settings(max_examples=20, deadline=None)
@given(st.lists(TYPED, min_size=1, max_size=20, unique_by=lambda row: row[0]))
def test_the_engine_loads_and_sums_scalars_sets_and_lists_without_python(tmp_path_factory, rows):
    rows = [(*row, frozenset({row[5], timedelta(0)}), (row[3], Decimal(1))) for row in rows]
    path = tmp_path_factory.mktemp("typed") / "a.sqlite"
    with closing(Store(path, "a", Typed.ir, Values())) as store:
        store.apply(pack_changes({"typed": ([], rows)}))
        store.commit()
    evaluator = make_evaluator(Typed.ir)
    with closing(Store(path, "a", Typed.ir, Values())) as store:
        with patch.object(Scalar, "normalise", side_effect=AssertionError):
            evaluator.load(store.rows())
    evaluator.tick(0.0)
    assert set(evaluator.contents("typed")) == set(rows)
    scanned, digests = [], TableDigests(evaluator, ["typed"], has_disk=True)
    with patch.object(StoredTable, "to_sql", side_effect=AssertionError):
        digests.read(scanned.append, scan=True)
        while digests.step():
            pass
    stored = stored_table(*Typed.ir.collections, "typed", None)
    wanted = stored.digest(stored.to_sql(evaluator.contents("typed")))
    assert scanned == [{"typed": f"{wanted % DIGESTS:016x}"}]


def with_references(changes):
    """Pack changes with a reference for each text and bytes, and for each tuple of three items."""
    long = {}

    def referred(value):
        if isinstance(value, tuple) and len(value) != 3:
            return tuple(map(referred, value))
        if not isinstance(value, (bytes, str, tuple)):
            return value
        form = (bytes, str, tuple).index(type(value))
        long[len(long)] = form, (bytes, str.encode, msgpack.packb)[form](value)
        return msgpack.ExtType(0, struct.pack("<QI", len(long) - 1, len(long[len(long) - 1][1])))

    return {
        name: referring(
            msgpack.packb([[[*map(referred, row)] for row in side] for side in both]), long
        )
        for name, both in changes.items()
    }


@settings(max_examples=40)
@given(COMMITS)
def test_references_change_no_digest(changes):
    translator = ChangeTranslator(TABLES)
    wanted = translator.translate_in_python(join_changes(pack_changes(changes)), None)
    found = translator.digest_deltas([with_references(changes)])
    assert found == {one.table: one.digest for one in wanted}


def test_the_engine_follows_references():
    translator, row = ChangeTranslator(TABLES), (("text", b"bytes", (1, "a", None), 4),)
    translator.translate_in_python = None
    assert translator.digest_deltas([with_references({"loose": ([], [row])})])["loose"]


def test_python_takes_over_only_at_unusual_values():
    def is_native(value):
        joined = join_changes(pack_changes({"loose": ([], [(value,)])}))
        assert len(ChangeTranslator(TABLES).rows(joined, None)[0].added) == 1
        return ChangeTranslator(TABLES)._engine.translate(joined, {}, True) is not None

    assert is_native(("ok", "", ((0, (1.5, b"\0", None, True)),)))
    assert not any(map(is_native, [frozenset({1.5}), frozenset({Decimal(1)}), (float("inf"),)]))
