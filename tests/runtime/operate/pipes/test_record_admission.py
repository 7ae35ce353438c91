"""Which records are set aside depends on their order, and not on batches or restarts."""

import json
import math
from random import Random
from types import SimpleNamespace

import pytest

from bloomish import ir
from bloomish.runtime.input.source_positions import PartitionProgress, TimeSpan
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk

INT = ir.Plain("int")
INPUT = ir.Collection("click", "input", (ir.Column("id", INT), ir.Column("time", INT)))
SOURCE = SimpleNamespace(name="clicks", place_name="offset", skips_blanks=False)
READING = SourceOptions(lateness=5, max_jump=50, id_column="id")


def admitted(records, sizes):
    """Admit records in batches.  Between two batches, only what a node stores is kept."""
    state, batch, start = PartitionProgress("0"), SourceBatch(), 0
    while some := records[start : start + next(sizes)]:
        start += len(some)
        admission = RecordAdmission(SOURCE, [SourceInput(INPUT, 1)], READING)
        state = PartitionProgress(
            *unpack_value(pack(admission.admit_chunk(state, Chunk(some, start), batch)))
        )
    given = batch.inputs["click"]
    spans = (TimeSpan(*span) for span in unpack_value(given.all_spans()))
    places = [place for span in spans for place in span.all_places()]
    for (_, time), place in zip(unpack_value(given.all_rows()), places, strict=True):
        assert json.loads(records[place - 1]) == [time]
    given.rows, given.packed = sorted(unpack_value(given.all_rows())), []
    given.spans = []
    return state, batch


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("seed", range(3))
def test_batches_and_restarts_change_nothing(seed):
    chance = Random(seed)
    times = [n + 1_000 * (n >= 400) - chance.choice([0] * 30 + [4, 9]) for n in range(700)]
    times[400:403] = 1_400, 1_401, 1_402
    newest = [max(times[: n + 1]) for n in range(700)]
    late = [time for time, most in zip(times, newest, strict=True) if time < most - 5]
    records = [json.dumps([time]) for time in times]
    records[250:250] = "[999999]", "{"
    whole = admitted(records, iter(lambda: 1_000, 0))
    for most in (3, 90):
        assert admitted(records, iter(lambda most=most: chance.randint(1, most), 0)) == whole
    state, batch = whole
    assert (state.late, state.implausible, state.unreadable) == (len(late), 1, 1)
    assert [one.row[1] for one in batch.rejected if one.kind == "late"] == late
    assert len({number for number, _ in batch.inputs["click"].rows}) == 700 - len(late)
    assert (state.records, state.mark, state.held) == (702, max(times) - 5, ())
    assert ("implausible", "click:clicks/0", 251) in [one[3:] for one in batch.rejected]


def test_a_held_row_passes_at_the_end_unless_a_later_row_is_behind_it():
    state, batch = admitted(["[1]", "[2]", "[9000]", "[3]", "[7000]"], iter(lambda: 2, 0))
    assert [time for _, time in batch.inputs["click"].rows] == [1, 2, 3] and state.mark == -2
    state = RecordAdmission(SOURCE, [SourceInput(INPUT, 1)], READING).end_partition(state, batch)
    assert [time for _, time in batch.inputs["click"].rows] == [1, 2, 3, 7000]
    assert (state.implausible, state.has_ended, state.held) == (1, True, ())
    assert batch.rejected[0][2].endswith("offset 3: 1 later row stayed far behind its time")


@pytest.mark.parametrize(
    ("type_", "usual", "great"),
    [
        ("datetime", "2030-01-31T10:00:00Z", "9999-12-31T00:00:00Z"),
        ("date", "2030-01-31", "9999-12-31"),
        ("int", 7, 2**63 - 1),
        ("float", 0.5, "Infinity"),
    ],
)
def test_a_time_whose_window_cannot_close_is_implausible(type_, usual, great):
    input = ir.Collection("click", "input", (ir.Column("time", ir.Plain(type_)),))
    for max_jump in (None, math.inf):
        admission = RecordAdmission(SOURCE, [SourceInput(input, 0)], SourceOptions(5, max_jump))
        state, batch = PartitionProgress("0"), SourceBatch()
        for time in (usual, usual, great, great, great):
            state = admission.admit_chunk(state, Chunk([json.dumps([time])], 0), batch)
        state = admission.end_partition(state, batch)
        assert (batch.size, state.implausible) == (2, 3) and "never close" in batch.rejected[0][2]


def test_an_empty_record_is_unreadable():
    state, batch = admitted([b"", b" \n", None], iter(lambda: 3, 0))
    assert state.unreadable == 3 and [one.row for one in batch.rejected] == [("",), (" \n",), ("",)]
