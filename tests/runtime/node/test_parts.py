"""The parts of a node, one by one: sessions, rejected rows, store, rows as text, traces."""

import gc
import os
import random
import shutil
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish import ir
from bloomish.ir.text import row_text
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.programs.multipaxos import Replica
from bloomish.runtime.evaluate.changes import join_changes, pack_changes, unpack_changes
from bloomish.runtime.evaluate.evaluator import Arrival, Tick, TickFailed
from bloomish.runtime.input.row_reader import BadRow, Format, RowReader
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from bloomish.runtime.node.recovery.failed_tick import (
    MOST_REJECTED_ROWS,
    RejectedRows,
    TickRecovery,
)
from bloomish.runtime.node.recovery.failures import END_RANK, UnrecoverableTick
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from bloomish.runtime.node.replica.log_state import (
    LAGS,
    LogState,
    demanded_version,
    log_states,
    why_not_ready,
)
from bloomish.runtime.node.step.durable_delivery import SENT, TABLES
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace.trace import (
    EventRecord,
    Record,
    RunRecord,
    TickRecord,
    TraceFile,
    read,
    to_line,
)
from tests.runtime.node.support import commit, spelt

# ------------------------------------------------------------------- sessions of clients


class Line:
    """The part of a connection that a session uses."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []

    def send(self, body: bytes) -> None:
        self.sent.append(body)


def test_a_client_that_comes_back_gets_the_answers_that_it_lacks() -> None:
    first, second, third = Line(), Line(), Line()
    session = ClientSession(cast(ClientConnection, first))
    session.begin_session("me", 7)  # it has seven answers of an earlier process of this node
    for body in (b"8", b"9", b"10"):
        session.send(body)
    session.confirm(9)
    session.client = None
    session.send(b"11")
    session.resend_answers()
    for line in (second, third):
        session.client = cast(ClientConnection, line)
        session.resend_answers()
        session.confirm(10)
    assert (first.sent, second.sent, third.sent) == (
        [b"8", b"9", b"10"],
        [b"10", b"11"],
        [b"11"],
    )


def test_a_session_keeps_no_answer_that_nobody_can_ask_for_again() -> None:
    """One session has no name.  The other's client confirms more than it has got."""
    for name in ("", "me"):
        line = Line()
        session = ClientSession(cast(ClientConnection, line))
        session.begin_session(name, 0)
        session.send(b"1")
        session.confirm(5 if name else 0)
        session.resend_answers()
        assert line.sent == [b"1"]


# ------------------------------------------------------------------- replicas of logs


@pytest.mark.parametrize(
    ("able", "demanded", "expected"),
    [
        ([], {}, ("new", False)),
        (["new"], {}, ("new", True)),
        (["new"], {"a": ["new"], "b": ["new"]}, ("new", True)),
        (["new"], {"a": ["new"]}, ("new", False)),  # log b still needs the old version
    ],
)
def test_a_node_changes_its_version_when_it_can_and_no_log_needs_the_old_one(
    able: list[str], demanded: dict[str, list[str]], expected: tuple[str, bool]
) -> None:
    held = {"a.able": able, **{f"{log}.demanded": names for log, names in demanded.items()}}
    evaluator = SimpleNamespace(contents=lambda name: [(one,) for one in held.get(name, ())])
    ticks = [Tick(1), Tick(2, events={"a.switch": [("new",)]})]
    switches = ["a.switch", "b.switch"]
    assert demanded_version(switches, ticks[:1], evaluator) == ("", False)  # type: ignore[arg-type]
    assert demanded_version(switches, ticks, evaluator) == expected  # type: ignore[arg-type]


def test_a_replica_is_ready_if_its_log_goes_on_and_it_keeps_up() -> None:
    program = compile(Replica).program
    alive: dict[str, list[tuple[object, ...]]] = {
        "current": [(9,)],
        "voting": [(1,)],
        "members": [("a",), ("b",), ("c",), ("d",)],
        "detector.suspect": [("b",)],
        "heard": [("c", 9 + LAGS)],
    }
    for change, why in (
        ({}, ""),
        ({"heard": [("c", 10 + LAGS)]}, "this replica is 1,001 slots behind"),
        ({"demanded": [("new",)]}, "the log demands version new of the program"),
        (
            {"detector.suspect": [("b",), ("d",), ("e",)]},
            "a majority of the replicas is missing: b, d",
        ),
    ):
        held = {**alive, **change}
        evaluator = SimpleNamespace(
            program=program, contents=lambda name, held=held: held.get(name, [])
        )
        assert why_not_ready(log_states(program, evaluator)) == why  # type: ignore[arg-type]


def test_what_operators_see_of_a_log() -> None:
    held: dict[str, list[tuple[object, ...]]] = {}
    program = compile(Replica).program
    evaluator: Any = SimpleNamespace(program=program, contents=lambda name: held.get(name, []))
    new = LogState("", 0, 0, "", False, (), False, (), "", "", "", votes=False)
    assert list(log_states(program, evaluator)) == [new]
    held |= {
        "current": [(9, 20)],
        "voting": [(1,)],
        "heard": [("a", 7), ("b", 12)],
        "members": [("c",), ("a",), ("b",)],
        "detector.suspect": [("c",), ("gone",)],
        "detector.leader": [("a",)],
        "ready": [("ballot",)],
        "running": [(0, "v1")],
        "newest": [(0, "v3")],
        "demanded": [("v2",)],
    }
    led = LogState("", 9, 3, "a", True, ("a", "b", "c"), True, ("c",), "v1", "v3", "v2")
    assert list(log_states(program, evaluator)) == [led]
    held |= {"heard": [("a", 7)], "ready": []}
    assert list(log_states(program, evaluator)) == [replace(led, behind=0, leads=False)]


# ------------------------------------------------------------------- rejected rows


class Picky:
    """The part of an evaluator that `TickRecovery` uses.  Ticks fail if `wrong` says so."""

    def __init__(self, rows: Sequence[int], wrong: Callable[[list[int]], bool]) -> None:
        self._arrivals: list[Arrival] = [("given", (n,)) for n in rows]
        self._wrong = wrong
        self.probes = 0

    def _fails(self, arrivals: Sequence[Arrival]) -> TickFailed | None:
        numbers = [row[0] for _, row in arrivals]
        return TickFailed("rule_1", (), "it is wrong") if self._wrong(numbers) else None  # type: ignore[arg-type]

    def probe(self, now: float, arrivals: Sequence[Arrival]) -> TickFailed | None:
        self.probes += 1
        return self._fails(arrivals)

    def arrivals(self) -> list[Arrival]:
        return list(self._arrivals)

    def set_arrivals(self, arrivals: Sequence[Arrival]) -> None:
        self._arrivals = list(arrivals)

    def tick(self, now: float = 0.0) -> Tick:
        failure = self._fails(self._arrivals)
        if failure is not None:
            raise failure
        return Tick(7, rows_in=len(self._arrivals))


def recovered(picky: Picky) -> tuple[list[int], int]:
    """Return the rejected rows, and how many rows the tick took."""
    recovering = TickRecovery(picky)  # type: ignore[arg-type]
    try:
        picky.tick()
    except TickFailed as failure:
        recovery = recovering.recover(failure, 0.0, 7)
        assert recovery.rejected == recovering.rejected_rows.rows
        return [one.row[0] for one in recovery.rejected], recovery.tick.rows_in  # type: ignore[misc]
    return [], len(picky.arrivals())


@pytest.mark.slow
@given(st.sets(st.integers(0, 300), max_size=80), st.sets(st.integers(0, 300), max_size=40))
@settings(max_examples=80, deadline=None)
def test_each_row_that_fails_by_itself_is_set_aside_and_no_other(
    rows: set[int], bad: set[int]
) -> None:
    picky = Picky(sorted(rows), lambda numbers: any(n in bad for n in numbers))
    rejected, taken = recovered(picky)
    assert rejected == sorted(rows & bad)
    assert taken == len(rows - bad)


def test_of_rows_that_conflict_the_last_of_the_shortest_failing_prefix_goes() -> None:
    picky = Picky(range(100), lambda numbers: {20, 70} <= set(numbers))
    assert recovered(picky) == ([70], 99)
    assert picky.probes < 10


class Delivering(Picky):
    """Its log also delivers commands at each tick, and some of them fail."""

    bad = frozenset((3, 5))
    commands = 10

    def _fails(self, arrivals: Sequence[Arrival]) -> TickFailed | None:
        rows = [row for name, row in arrivals if name == "order.skip"]
        skipped = {rank for rank in range(self.commands) if any(a <= rank < b for a, b in rows)}  # type: ignore[operator]
        if not self.bad <= skipped:
            return TickFailed("rule_1", (), "it is wrong")
        return super()._fails([arrival for arrival in arrivals if arrival[0] == "given"])


def test_a_tick_that_fails_by_what_a_log_delivers_goes_on_without_it() -> None:
    """Of two logs, one skips two commands; a row that fails by itself is rejected as usual."""
    picky = Delivering(range(10), lambda numbers: 7 in numbers)
    failure = picky.probe(0.0, picky.arrivals())
    assert failure is not None
    recovery = TickRecovery(picky, ["order.skip", "other.skip"]).recover(failure, 0.0, 7)  # type: ignore[arg-type]
    assert [one.row for one in recovery.rejected] == [(7,)]
    assert recovery.skipped is not None and recovery.tick.rows_in == 11
    skipped = [arrival for arrival in picky.arrivals() if arrival[0] != "given"]
    assert skipped == [("order.skip", (3, 4)), ("order.skip", (5, 6))]


def test_a_function_that_fails_only_once_gets_no_command_skipped() -> None:
    class Flaky(Delivering):
        bad = frozenset()
        commands = 3
        probes = 0

        def probe(self, now, rows):
            self.probes += 1
            return failure if self.probes in (1, 3) else super().probe(now, rows)

    failure = TickFailed("rule", (), "it has failed once")
    flaky = Flaky([], lambda numbers: False)
    TickRecovery(flaky, ["order.skip"]).recover(failure, 0.0, 7)
    assert flaky.arrivals() == [] and flaky.probes < 100


def test_a_tick_without_rows_that_fails_again_after_a_good_probe_stops_the_node() -> None:
    class Flaky(Picky):
        def tick(self, now):
            raise failure

    failure = TickFailed("rule", (), "it fails now and then")
    with pytest.raises(UnrecoverableTick, match="now and then"):
        TickRecovery(Flaky([], lambda numbers: False)).recover(failure, 0.0, 7)


@pytest.mark.slow
def test_after_many_commands_that_fail_a_log_skips_the_rest() -> None:
    class Failing(Delivering):
        bad = frozenset(range(0, 200, 2))
        commands = 200

    picky = Failing([], lambda numbers: False)
    failure = picky.probe(0.0, [])
    assert failure is not None
    TickRecovery(picky, ["order.skip"]).recover(failure, 0.0, 7)  # type: ignore[arg-type]
    skipped = [row for _, row in picky.arrivals()]
    assert len(skipped) == MOST_SEARCHES + 1
    assert skipped[-2:] == [
        (2 * MOST_SEARCHES - 2, 2 * MOST_SEARCHES - 1),
        (2 * MOST_SEARCHES - 1, END_RANK),
    ]


def test_above_the_limit_each_row_that_fails_alone_goes() -> None:
    picky = Picky(range(MOST_SEARCHES + 40), lambda numbers: any(n >= 2 for n in numbers))
    rejected, taken = recovered(picky)
    assert (len(rejected), taken) == (MOST_SEARCHES + 38, 2)


def test_a_tick_that_fails_without_arrivals_is_stuck() -> None:
    with pytest.raises(UnrecoverableTick):
        recovered(Picky([1, 2], lambda numbers: True))


def test_a_tick_that_no_skipping_helps_is_stuck_and_no_row_is_blamed() -> None:
    recovering = TickRecovery(Delivering([1, 2], lambda numbers: True), ["order.skip"])  # type: ignore[arg-type]
    with pytest.raises(UnrecoverableTick):
        recovering.recover(TickFailed("rule_1"), 0.0, 7)
    assert recovering.rejected_rows.rows == []


def test_a_tick_without_arrivals_that_fails_only_once_is_taken_again() -> None:
    outcomes = iter([True, False, False])
    assert recovered(Picky([], lambda numbers: next(outcomes))) == ([], 0)


def test_a_tick_that_still_fails_when_all_rows_are_rejected_is_stuck() -> None:
    """A function of the user may succeed in one attempt and fail in the next."""
    outcomes = iter([True, False, True])
    with pytest.raises(UnrecoverableTick):
        recovered(Picky([1], lambda numbers: next(outcomes)))


def test_only_the_input_of_an_ordered_log_skips_commands() -> None:
    inputs = [ir.Collection(name, "input", ()) for name in ("a.skip", "a.other", "b.skip", "skip")]
    guards = [ir.Guard(scope, ("a test",), ordered=("log",)) for scope in ("a", "c")]
    program = ir.Program(
        "Logs",
        (*inputs, ir.Collection("c.skip", "table", ())),
        (),
        guards=(*guards, ir.Guard("b", ("a test",))),
    )
    assert skip_inputs(program) == ("a.skip",)


def test_the_shelf_keeps_the_newest_and_gives_back_what_is_asked_for() -> None:
    rejected_rows = RejectedRows()
    rejected_rows.add([("c", (n,)) for n in range(MOST_REJECTED_ROWS + 10)], 1, "why")
    assert (len(rejected_rows.rows), rejected_rows.total) == (
        MOST_REJECTED_ROWS,
        MOST_REJECTED_ROWS + 10,
    )
    assert rejected_rows.rows[0].row == (10,)
    assert [one.row for one in rejected_rows.take([11, 13])] == [(10,), (12,)]
    assert len(rejected_rows.take()) == MOST_REJECTED_ROWS - 2
    assert rejected_rows.rows == []


# -------------------------------------------------------------------- the store

INT, STR, ANY = ir.Plain("int"), ir.Plain("str"), ir.Plain("Any")


def durable(name: str, *columns: tuple[str, ir.Type, bool]) -> ir.Collection:
    return ir.Collection(name, "table", tuple(ir.Column(*one) for one in columns), durable=True)


STORED = ir.Program(
    "Stored",
    (
        durable("inner.keyed", ("key", STR, True), ("value", ANY, False)),
        durable("rows", ("a", INT, False), ("b", ir.TupleOf((INT, STR)), False)),
        durable(
            "merged",
            ("key", INT, True),
            ("highest", ir.Lattice("Max", (INT,)), False),
            ("seen", ir.Lattice("SetUnion", (ir.TupleOf((INT, ir.Plain("bytes"))),)), False),
            ("on", ir.Lattice("Bool"), False),
            ("ever", ir.Lattice("Max", (ir.Plain("bool"),)), False),
            ("least", ir.Lattice("Min", (ir.Plain("float"),)), False),
        ),
        durable(
            "plain",
            ("f", ir.Plain("float"), True),
            ("b", ir.Plain("bool"), False),
            ("x", ir.Plain("bytes"), False),
        ),
        ir.Collection("volatile", "table", (ir.Column("a", INT),)),
    ),
    (),
)
CONTENT: dict[str, list[tuple[Any, ...]]] = {
    "inner.keyed": [
        ("a", 1),
        ("b", 1.0),
        ("c", True),
        ("d", None),
        ('"', (1, ("x", b"\0"), None)),
        ("s", frozenset({1, frozenset({"x"})})),
    ],
    "rows": [(1, (2, "x")), (1, (3, 'y"')), (-(1 << 63), (0, ""))],
    "merged": [
        (1, None, frozenset(), False, False, -0.5),
        (2, 9, frozenset({(1, b"z"), (2, b"")}), True, None, None),
    ],
    "plain": [(0.5, True, b"\xff"), (float("inf"), False, b"")],
}


def opened(path: Path, node: str = "a-0", program: ir.Program = STORED) -> Store:
    return Store(path, node, program, Values())


def test_what_is_committed_comes_back_with_its_types(tmp_path: Path) -> None:
    store = opened(tmp_path / "x.sqlite")
    assert store.tables() is None
    commit(store, Tick(1, durable={name: ([], list(rows)) for name, rows in CONTENT.items()}))
    commit(store, Tick(2, durable={"rows": ([CONTENT["rows"][0]], [(5, (5, "new"))])}))
    grown = (1, 4, frozenset(), True, True, 0.0)
    commit(store, Tick(3, durable={"merged": ([CONTENT["merged"][0]], [grown])}))
    store.close()
    store = opened(tmp_path / "x.sqlite")
    tables = store.tables()
    assert tables is not None
    expected = dict(CONTENT)
    expected["rows"] = [*expected["rows"][1:], (5, (5, "new"))]
    expected["merged"] = [grown, expected["merged"][1]]
    for name, rows in expected.items():
        assert sorted(map(spelt, tables[name])) == sorted(map(spelt, rows))
    store.close()


def test_a_new_release_expects_the_same_digests_in_a_file(tmp_path: Path) -> None:
    """Otherwise, it would call the files of the last one damaged."""
    store = opened(tmp_path / "x.sqlite")
    commit(store, Tick(1, durable={name: ([], rows) for name, rows in CONTENT.items()}))
    store.close()
    with closing(sqlite3.connect(tmp_path / "x.sqlite")) as db:
        ((state,),) = db.execute("SELECT value FROM \"-bloomish\" WHERE name = 'state'")
    assert state.split()[3:] == [
        "379b295088ca24d9",
        "4b5f9bf23acb7512",
        "59d712d57e065ce7",
        "8ec2431b28def6df",
    ]


@pytest.mark.slow
def test_a_commit_may_be_longer_than_what_msgpack_usually_takes() -> None:
    rows = [*enumerate([b"x" * (1 << 20)] * 101)]
    packed = join_changes(pack_changes({"rows": ([], rows)}))
    assert unpack_changes(packed) == [("rows", ((), tuple(rows)))]


def test_a_tick_without_durable_rows_is_remembered_as_the_first(tmp_path: Path) -> None:
    store = opened(tmp_path / "x.sqlite")
    commit(store, Tick(1))
    store.close()
    store = opened(tmp_path / "x.sqlite")
    assert store.tables() == {name: [] for name in CONTENT}
    store.close()


def test_a_store_of_another_node_or_program_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "x.sqlite"
    opened(file).close()
    with pytest.raises(StoreError, match="its node is a-0, this node's is b-0"):
        opened(file, node="b-0")
    other = ir.Program("Other", (durable("rows", ("a", INT, False)),), ())
    with pytest.raises(StoreError, match="its schema is"):
        opened(file, program=other)


def test_a_file_without_the_tables_of_durable_channels_gets_them(tmp_path: Path) -> None:
    file = tmp_path / "x.sqlite"
    old = opened(file)
    commit(old, Tick(1, durable={"rows": ([], [CONTENT["rows"][0]])}))
    old.close()
    sent = ("b-0", "stream", 3)
    expected: list[tuple[object, ...]]
    for number, expected in ((2, []), (3, [sent])):
        store = Store(file, "a-0", STORED, Values(), TABLES)
        tables = store.tables()
        assert tables is not None
        assert (tables["rows"], tables[SENT.name]) == ([CONTENT["rows"][0]], expected)
        if not expected:
            commit(store, Tick(number, durable={SENT.name: ([], [sent])}))
        store.close()
    with sqlite3.connect(file) as db:
        db.execute(f'DROP TABLE "{SENT.name}"')
    db.close()
    with pytest.raises(StoreError, match=f"table {SENT.name}.*digest"):
        Store(file, "a-0", STORED, Values(), TABLES)


def test_a_store_in_use_or_torn_is_named(tmp_path: Path) -> None:
    file = tmp_path / "x.sqlite"
    first = opened(file)
    commit(first, Tick(1, durable={"rows": ([], [(n, (n, "x" * 50)) for n in range(2000)])}))
    with pytest.raises(
        StoreError, match="another process uses it"
    ):  # nobody should replace a file in use
        opened(file)
    first.close()
    data = bytearray(file.read_bytes())
    data[8192:16384] = os.urandom(8192)
    file.write_bytes(data)
    with pytest.raises(StoreError, match="x.sqlite.*damaged"):
        store = opened(file)
        store.tables()


def test_files_with_as_many_commits_of_another_history_are_refused(tmp_path: Path) -> None:
    for text in "ab":
        store = opened(tmp_path / f"{text}.sqlite")
        commit(store, Tick(1, durable={"rows": ([], [(1, (2, text))])}))
        store.close()
    shutil.copy(tmp_path / "a.mark", tmp_path / "b.mark")
    with pytest.raises(StoreError, match=r"commit 1 is not the one that b\.mark names"):
        opened(tmp_path / "b.sqlite")


def test_names_that_sql_takes_for_one_or_for_its_own(tmp_path: Path) -> None:
    names = ["kept", "Kept", "KEPT", "sqlite_x", "bloomish", "select", 'a"b']
    columns = (("a", INT, True), ("A", INT, False), ("order", INT, False))
    program = ir.Program("Names", tuple(durable(name, *columns) for name in names), ())
    store = opened(tmp_path / "x.sqlite", program=program)
    rows: dict[str, list[tuple[object, ...]]] = {
        name: [(place, place + 1, place + 2)] for place, name in enumerate(names)
    }
    commit(store, Tick(1, durable={name: ([], some) for name, some in rows.items()}))
    store.close()
    store = opened(tmp_path / "x.sqlite", program=program)
    assert store.tables() == rows
    store.close()


@pytest.mark.slow(quick=9)
@pytest.mark.parametrize("seed", range(20))
def test_the_changes_of_several_ticks_are_written_as_one(tmp_path: Path, seed: int) -> None:
    """Python says that 1, 1.0 and True are equal.  As keys, they are three rows."""
    program = ir.Program(
        "Several",
        (
            durable("keyed", ("key", ANY, True), ("value", ANY, False)),
            durable("rows", ("a", ANY, False)),
            durable("most", ("number", ir.Lattice("Max", (INT,)), False)),
        ),
        (),
    )
    chance = random.Random(seed)
    store = opened(tmp_path / "x.sqlite", program=program)
    content: dict[str, dict[str, tuple[Any, ...]]] = {"keyed": {}, "rows": {}, "most": {}}
    for number in range(1, 40):
        key, value = chance.choice([1, 1.0, True, "1"]), chance.choice([1, True, (1,)])
        changes = {}
        for name, row, place in (
            ("keyed", (key, value), spelt(key)),
            ("rows", (key,), spelt(key)),
            ("most", (number,), ""),
        ):
            old = content[name].pop(place, None)
            changes[name] = ([old] if old else [], [])
            if not old or name == "most" or chance.random() < 0.5:
                content[name][place] = row
                changes[name][1].append(row)
        store.apply(pack_changes(changes))
        if chance.random() < 0.2:
            store.commit()
        if number == 20:  # the later changes meet rows that are in the file
            store.commit()
            store.close()
            store = opened(tmp_path / "x.sqlite", program=program)
    store.commit()
    store.close()
    store = opened(tmp_path / "x.sqlite", program=program)
    tables = store.tables()
    assert tables is not None
    for name, rows in content.items():
        assert sorted(map(spelt, tables[name])) == sorted(map(spelt, rows.values()))
    store.close()
    assert gc.isenabled()  # reading changes switches it off for a moment


def test_what_is_taken_lasts_once_it_is_settled(tmp_path: Path) -> None:
    file = tmp_path / "x.sqlite"
    store = opened(file)
    for number in range(3):
        store.apply(pack_changes({"rows": ([], [(number, (number, "x"))])}))
        assert store.has_uncommitted
    store.commit()
    assert not store.has_uncommitted
    store.apply(pack_changes({"rows": ([(0, (0, "x"))], [])}))
    store.close()
    store = opened(file)
    assert sorted((store.tables() or {})["rows"]) == [(n, (n, "x")) for n in range(3)]
    store.close()


# ----------------------------------------------------------------- rows as text

COLUMNS = (
    ir.Column("n", INT),
    ir.Column("text", STR),
    ir.Column("flag", ir.Plain("bool")),
    ir.Column("pair", ir.TupleOf((INT, STR))),
    ir.Column("seen", ir.Lattice("SetUnion", (INT,))),
)


def parse(lines: str, form: Format = "csv") -> list[tuple[object, ...]]:
    reader = RowReader("file", "given", COLUMNS, Values())
    return list(reader.rows(lines.splitlines(keepends=True), form))


ROW = (1, "a,b", True, (2, "x"), frozenset({3, 4}))


def test_csv_cells_are_read_by_their_types() -> None:
    line = '1,"a,b",true,"[2, ""x""]","[4, 3]"\n'
    assert parse(line) == [ROW]
    assert parse('text,n,seen,flag,pair\n"a,b",1,"[3,4]",1,"[2,""x""]"\n\n') == [ROW]
    assert parse('1\ta,b\tTRUE\t[2, "x"]\t[3, 4]\n', "tsv") == [ROW]


def test_json_rows_are_arrays_or_objects() -> None:
    assert parse('[1, "a,b", true, [2, "x"], [3, 4]]\n\n', "json") == [ROW]
    named = '{"n": 1, "text": "a,b", "flag": true, "pair": [2, "x"], "seen": [4, 3]}'
    assert parse(named, "json") == [ROW]


@pytest.mark.parametrize(
    ("lines", "form", "complaint"),
    [
        ('1,x,maybe,"[1,""x""]",[]', "csv", "file:1: column flag: 'maybe' is not true or false"),
        ("1,x,true,[1,[]", "csv", "file:1: 6 cells for 5 columns|column pair"),
        ('1,x,true,"[1]",[]', "csv", "file:1: column pair"),
        ("\n[1]", "json", "file:2: 1 values for 5 columns"),
        ("{", "json", "file:1: not JSON"),
        ('{"n": 1, "m": 2}', "json", "missing: flag, pair, seen, text; no such column: m"),
        ("7", "json", "neither an array nor an object"),
        ('[1, "x", true, {"bytes": "zz"}, []]', "json", "'zz' is not bytes in hexadecimal"),
        ("[" * 100_000, "json", "file:1: not JSON: it is nested too deeply"),
        ("1,x,true," + "[" * 100_000 + ",[]", "csv", "file:1: column pair: .* too deeply"),
    ],
)
def test_a_bad_line_is_named(lines: str, form: Format, complaint: str) -> None:
    with pytest.raises(BadRow, match=complaint):
        parse(lines, form)


def test_rows_are_written_as_programs_write_them() -> None:
    assert row_text("given", (1, "x", frozenset({2, 1}))) == 'given(1, "x", {1, 2})'


# ------------------------------------------------------------------------ traces


def test_a_trace_that_was_cut_off_is_read_up_to_there(tmp_path: Path) -> None:
    file = tmp_path / "t.jsonl"
    trace = TraceFile(str(file), lambda text: None)
    records: list[Record] = [
        RunRecord("x.py", ("a-0",), "processes", 1.0, 7, "c"),
        TickRecord("a-0", 1, 1.5, {"given": [[1, "x"]]}),
        EventRecord("stop", "a-0", 2.0, "why", (), 1),
    ]
    for one in records:
        trace.write(one)
    trace.close()
    whole = file.read_text()
    cut = whole[:-10]
    assert [to_line(one) for one in read(cut.splitlines(keepends=True))] == [
        to_line(one) for one in records[:2]
    ]
    with pytest.raises(ValueError, match="line 1"):
        list(read(["{\n", whole.splitlines()[0]]))


def test_records_that_kills_cut_off_are_left_out_and_what_others_wrote_behind_them_is_read() -> (
    None
):
    """Nodes append to one file, so a record may follow an incomplete one in the same line."""
    before, torn, after = (
        EventRecord("start", "a-0", 1.0),
        TickRecord("b-0", 1, 1.5, {"given": [[1, 'é{"kind":"run"}']]}),
        EventRecord("stop", "a-0", 2.0, "why", (), 1),
    )
    first, piece, then = (to_line(one).encode() for one in (before, torn, after))
    for place in range(len(piece)):
        for pieces in (piece[:place], piece[:place] + piece[:-1]):
            lines = [first + b"\n", pieces + then + b"\n", then + b"\n", piece[:place]]
            assert list(read(lines)) == [before, after, after]
    assert list(read([first + piece + then + b"\n"])) == [before, torn, after]
    with pytest.raises(ValueError, match="line 2"):
        list(read([first + b"\n", b"x" + then + b"\n"]))
    with pytest.raises(ValueError, match="line 2"):
        list(read([first + b"\n", piece[:20] + b"\n", then + b"\n"]))
