"""Which records are set aside depends on their order, and not on batches or restarts."""

import json
from random import Random

import pytest

from bloomish import ir
from bloomish.runtime.input.partitions import Partition
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.operate.pipes.admission import Admission, Batch, Reading
from bloomish.runtime.operate.pipes.interface import Chunk

INT = ir.Plain("int")
INPUT = ir.Collection("click", "input", (ir.Column("id", INT), ir.Column("time", INT)))
READING = Reading(lateness=5, max_jump=50, id_column="id")


def admitted(records, sizes):
    """Admit records in batches.  Between two batches, only what a node stores is kept."""
    state, batch, start = Partition("0"), Batch(), 0
    while some := records[start : start + next(sizes)]:
        start += len(some)
        admission = Admission("click:clicks", "offset", INPUT, 1, READING)
        state = Partition(*unpack_value(pack(admission.admit(state, Chunk(some, start), batch))))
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
    assert [row[1] for _, row, why in batch.aside if why.startswith("late")] == late
    assert len({number for number, _ in batch.rows}) == 700 - len(late)
    assert (state.records, state.mark, state.held) == (702, max(times) - 5, ())
    assert any(why.startswith("implausible: click:clicks/0, offset 251") for *_, why in batch.aside)


def test_held_rows_pass_at_the_end():
    state, batch = admitted(["[1]", "[2]", "[9000]", "[3]"], iter(lambda: 2, 0))
    assert [time for _, time in batch.rows] == [1, 2, 3] and state.mark == -2
    state = Admission("click:clicks", "offset", INPUT, 1, READING).end(state, batch)
    assert batch.rows[-1][1] == 9000 and state.has_ended and not state.held
