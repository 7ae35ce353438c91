"""CALM in numbers: who gets answers while the network is cut, and receipts that never differ."""

import asyncio

import pytest

from benchmarks import coordination

LOG, SEAL, LATTICE = coordination.VARIANTS


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("variant", "answered"),
    [(LOG, (0, 10, 0)), (SEAL, (0, 0, 0)), (LATTICE, (10, 10, 0))],
    ids=["log", "seal", "lattice"],
)
def test_who_answers_while_cut(
    variant: coordination.Variant, answered: tuple[int, int, int]
) -> None:
    """Return customers of the minority, of the majority, and with devices on both sides."""
    rows = asyncio.run(coordination._cut_in_two(variant))
    assert tuple(row.ours for row in rows[:3]) == answered
    assert all(row.met for row in rows[3:])


@pytest.mark.campaign
def test_under_load_no_receipts_differ() -> None:
    throughput, _, _, messages, differing = asyncio.run(coordination._under_load(LATTICE, 0.5))
    assert throughput.ours > 0
    assert messages.ours == pytest.approx(3, abs=0.1)
    assert differing.met
