"""The engine's reader, and Python's work on whole chunks, agree with one record at a time."""

import json
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish import ir
from bloomish.notation.column_types import column_type
from bloomish.runtime.evaluate.evaluator import RowRefused
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.input import record_parsing
from bloomish.runtime.input.record_parsing import RecordReader
from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.node.pipes.source_requests import PackedRows
from bloomish.runtime.operate.pipes import record_admission
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk

USUAL = {
    "int": ["0", "7", "-33", "70000", str(2**63 - 1), str(-(2**63))],
    "float": ["0", "0.0", "-1.5", "3", "0.1", "123456.78901234"],
    "bool": ["true", "false"],
    "str": ["", "a", "a b", "é€😀", "x" * 40, "true", "12"],
}
ODD = [
    *("", " ", "-", "-0", "-0.0", "+1", "01", "1_000", "1.", ".5", "1.0", "1.5", "1e3", "1e999"),
    *(str(2**63), str(-(2**63) - 1), "9007199254740993", "0.12345678901234567", "1.2.3", "--1"),
    *("١", "nan", "NaN", "Infinity", "null", "True", "yes", "1 2", " 5", "5\r", "\u00a05\t"),
    *('"', '""', '"a"', '"5"', '"a,b"', 'a"b', '"\\n"', '"\\u00e9"', '"\\ud800"', '"\t"', "\\N"),
    *("[]", "{}", "[1]", ",", ";", "\t", "\x00", "\x0b", "\x1c", "\u2003", "\ufeff1", "\ud800"),
]


class Case:
    """An input with random columns, and records of which a few are awkward."""

    def __init__(self, seed):
        self.chance = chance = Random(seed)
        self.types = {f"cell_{n}": chance.choice([*USUAL]) for n in range(chance.randint(1, 3))}
        self.types = {"cell_0": "str", "cell_1": "str"} if seed % 7 == 6 else self.types
        has_time, has_id = seed % 7 < 5, chance.random() < 0.5
        self.types |= {"time": "int"} if has_time else {}
        names = [*self.types, *["id"] * has_id]
        chance.shuffle(names)
        columns = (ir.Column(name, ir.Plain(self.types.get(name, "int"))) for name in names)
        self.input = ir.Collection("given", "input", (*columns,))
        self.time, self.id = names.index("time") if has_time else None, "id" * has_id
        self.names = [name for name in names if name != "id"]
        self.separator = ("", ",", "", "\t", ";")[seed % 5]
        if self.separator:
            self.names += ["ignored"] * (chance.random() < 0.5 or len(self.names) == 1)
            chance.shuffle(self.names)
        self.header = self.separator.join(self.names) * bool(self.separator)
        self.source = SimpleNamespace(name="file", place_name="line", skips_blanks=seed % 2)
        self.now, is_bytes = chance.choice((-500, 0, 2**61)), chance.random() < 0.3
        lines = [self.line() for _ in range(600)]
        self.records = [x.encode(errors="surrogatepass") if is_bytes else x for x in lines]

    def line(self):
        chance = self.chance
        self.now += chance.choices((0, 1, 50, 51), (200, 400, 1, 1))[0]
        off = chance.choices((0, -5, -6, -9, 10**6), (600, 30, 2, 2, 1))[0]
        cells = {name: chance.choice(USUAL[self.types.get(name, "str")]) for name in self.names}
        cells |= {"time": str(self.now + off)} if "time" in cells else {}
        if not self.separator:
            cells |= {name: f'"{cells[name]}"' for name in cells if self.types[name] == "str"}
        if chance.random() < 0.05:
            cells[chance.choice(self.names)] = chance.choice(ODD)
        line = self.separator.join(cells.values()) if self.separator else self.json(cells)
        if chance.random() < 0.02:
            at = chance.randint(0, len(line))
            line = chance.choice((line[:at], line[:at] + chance.choice(ODD) + line[at:], line * 2))
        return line + chance.choice(("", "", "\r"))

    def json(self, cells):
        chance = self.chance
        comma, pairs = chance.choice((",", ", ", " ,\t")), [*cells.items()]
        if chance.random() < 0.5:
            return f"[{comma.join(cells.values())}]"
        chance.shuffle(pairs)
        if chance.random() < 0.04:
            name, value = chance.choice(pairs)
            other = chance.choice((name, name.upper(), "more"))
            pairs[chance.randint(0, 1) : 1] = [(other, value)]
        return "{" + comma.join(f"{json.dumps(name)}: {value}" for name, value in pairs) + "}"

    def admitted(self, most):
        """Return all that a node gets.  In the middle, the source starts with more lateness."""
        state, batch, sizes = PartitionProgress(""), SourceBatch(), Random(most)
        for start, end, lateness in ((0, 300, 0), (300, 600, 5))[self.now % 2 :]:
            reading = SourceOptions(lateness, max_jump=50, id_column=self.id)
            admit = RecordAdmission(
                self.source, [SourceInput(self.input, self.time)], reading
            ).admit_chunk
            while records := self.records[start : min(end, start + sizes.randint(1, most))]:
                start += len(records)
                state = admit(state, Chunk(records, start, header=self.header), batch)
        given = batch.inputs[self.input.name]
        rows = unpack_value(given.all_rows())
        earliest = None if self.time is None else given.earliest_time(self.time)
        assert len(rows) == batch.size
        found = Counter(map(repr, rows)), earliest, state, batch.rejected, batch.counts
        return found, sum(one.rows for one in given.packed)


def one_by_one(self, records):
    return [*map(self._parse_record, records)], False


def compare(seeds, monkeypatch):
    kinds, native = Counter(), 0
    monkeypatch.setattr(record_admission, "HALVED", 1)
    for seed in seeds:
        case = Case(seed)
        with monkeypatch.context() as patch:
            patch.setattr(record_parsing, "ENGINE", False)
            by_column = [case.admitted(most)[0] for most in (1, 40)]
            patch.setattr(RecordReader, "rows", one_by_one)
            patch.setattr(RecordAdmission, "_state_if_all_on_time", lambda *_: None)
            plain, _ = case.admitted(1)
        assert by_column == [plain, plain], f"seed {seed}"
        for most in (1, 9, 500):
            found, packed = case.admitted(most)
            assert found == plain, f"seed {seed}"
            native += packed
        kinds += plain[-1]
    assert kinds.keys() == {"late", "implausible", "unreadable"}
    assert native > 500 * len(seeds) or not record_parsing.ENGINE


@pytest.mark.slow
@pytest.mark.sample("0", "75")
@pytest.mark.parametrize("first", range(0, 105, 15))
def test_all_ways_to_read_agree(first, monkeypatch):
    compare(range(first, first + 15), monkeypatch)


@pytest.mark.campaign
def test_all_ways_to_read_agree_on_new_records(many_seeds, monkeypatch):
    compare([*range(7), *many_seeds], monkeypatch)


def test_a_greater_lateness_does_not_take_a_mark_back():
    input = ir.Collection("given", "input", (ir.Column("time", ir.Plain("int")),))
    source, state = (
        SimpleNamespace(name="file", place_name="line", skips_blanks=True),
        PartitionProgress(""),
    )
    for lateness, records in ((0, ["[9]", "[10]"]), (5, ["[8]", "[11]"])):
        admit = RecordAdmission(
            source, [SourceInput(input, 0)], SourceOptions(lateness)
        ).admit_chunk
        state = admit(state, Chunk(records, lateness), SourceBatch())
    assert (state.late, state.mark) == (1, 10)


@pytest.mark.parametrize(
    "type_", [int, float, bool, str, bytes, datetime, Decimal, int | None, list[int], Any], ids=str
)
def test_a_node_takes_packed_rows_as_it_takes_others(type_):
    def taken(rows):
        evaluator.set_arrivals([])
        try:
            evaluator.insert("given", rows)
        except RowRefused as refusal:
            return str(refusal), evaluator.arrivals()
        return "", repr(evaluator.arrivals())

    input = ir.Collection("given", "input", (ir.Column("value", column_type(type_)),))
    evaluator, deep = make_evaluator(ir.Program("Node", (input,), ())), ()
    values = [None, True, 1, 2**63, -0.0, 1.5, float("nan"), "é", b"1", (1, 2), ("a",), {"a": 1}]
    values += [
        Decimal("1.50"),
        datetime(2030, 1, 1, tzinfo=UTC),
        *(deep := (deep,) for _ in range(70)),
    ]
    for row in [(), (1, 2), *zip(values)]:
        packed = pack([row])
        assert taken(PackedRows(packed)) == taken([*unpack_value(packed)]), row
