"""Random faults for real processes."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.torture.process_faults import (
    KINDS,
    LONGEST,
    check_schedule,
    draw_process_faults,
)
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    LinkFault,
    NodeFault,
    format_schedule,
    parse_schedule,
)

SERVERS = ("replica-0", "replica-1", "replica-2")
NODES = (*SERVERS, "client-0")


@pytest.mark.slow
@given(st.integers(), st.sampled_from([SERVERS, SERVERS[:1]]))
def test_a_seed_is_a_schedule_that_can_be_written_down(
    seed: int, attacked: tuple[str, ...]
) -> None:
    schedule = draw_process_faults(seed, attacked, NODES, 7.5)
    assert schedule == draw_process_faults(seed, attacked, NODES, 7.5)
    assert parse_schedule(format_schedule(schedule), NODES) == schedule
    check_schedule(schedule)
    for fault in schedule:
        assert isinstance(fault, (NodeFault, LinkFault))
        assert 0 <= fault.start < fault.end <= 7.5 * SECOND
        assert fault.end - fault.start <= LONGEST * SECOND
        if isinstance(fault, NodeFault):
            assert fault.node in attacked
        else:
            assert fault.left
            assert fault.right
    assert all(one.start <= other.start for one, other in pairwise(schedule))  # type: ignore[union-attr]


@pytest.mark.slow
def test_every_kind_comes() -> None:
    kinds = {
        one.kind for seed in range(5) for one in draw_process_faults(seed, SERVERS, NODES, 7.5)
    }
    assert kinds == set(KINDS)
    assert {one.kind for one in draw_process_faults(1, SERVERS, NODES, 60, ("pause",))} == {"pause"}
    assert draw_process_faults(1, SERVERS, NODES, 60, ()) == ()


def test_what_processes_cannot_have() -> None:
    with pytest.raises(
        BloomishError, match="`drop replica-0>replica-1#3` works only in the simulator"
    ):
        check_schedule(parse_schedule("drop replica-0>replica-1#3", NODES))
    with pytest.raises(BloomishError, match="works only in the simulator"):
        check_schedule(parse_schedule("jump replica-0 1 +3", NODES))
