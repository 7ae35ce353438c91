"""One wrong clock does not date the commands of a program.  See also `operations/mistakes.py`."""

import sys
import time
from dataclasses import replace

import pytest

from bloomish import ir
from bloomish.runtime.node.status.clock_status import TrustedClock, agreed_time_tables
from tests.operations.test_commands import Site
from tests.operations.workloads import coordinated_with_time
from tests.runtime.node.status.test_health import A, B, C
from tests.runtime.node.support import async_test

HOURS = 8 * 3600.0


@pytest.mark.parametrize(
    ("offsets", "replicas", "follows"),
    [
        ([HOURS, 0.0, 1.0], 3, 0.5),
        ([HOURS, HOURS + 4, 0.0], 3, HOURS),  # within the tolerance, the own clock counts
        ([HOURS, 0.0], 3, HOURS),
        ([HOURS, 0.0, -HOURS], 3, HOURS),
        ([0.0, 0.0], 4, HOURS),
        ([0.0], 1, HOURS),
    ],
)
def test_only_a_majority_that_agrees_overrules_a_clock(offsets, replicas, follows) -> None:
    clock = TrustedClock()
    clock.record_offsets(offsets, replicas)
    assert clock.read(HOURS + 100, steady=100) == follows + 100


def test_a_leap_counts_only_when_a_majority_has_made_it() -> None:
    clock = TrustedClock()
    clock.record_offsets([0.0, 0.0], 3)
    clock.record_offsets([HOURS], 3)
    assert clock.read(HOURS + 100, steady=100) == 100
    clock.record_offsets([HOURS, HOURS], 3)
    assert clock.read(HOURS + 100, steady=100) == HOURS + 100


@pytest.mark.slow
def test_an_agreed_time_is_known_by_its_rules_and_not_by_its_name() -> None:
    program = coordinated_with_time().version.program
    assert agreed_time_tables(program) == ["agreed_clock"]
    of_a_user = tuple(rule for rule in program.rules if rule.head != "agreed_stamp")
    assert agreed_time_tables(replace(program, rules=of_a_user)) == []
    assert agreed_time_tables(ir.Program("Alike", program.collections, program.rules)) == []


@pytest.mark.slow
@async_test
async def test_a_replica_that_starts_with_a_wrong_clock_follows_the_others(
    tmp_path, capsys, monkeypatch
) -> None:
    site, true_time = Site(tmp_path, capsys, "dated.py"), time.time

    def wrong_at_one() -> float:
        """Return the clock of the calling node.  All replicas share this process."""
        caller = sys._getframe(1).f_locals.get("self")
        caller = getattr(caller, "_node", getattr(caller, "context", caller))
        return true_time() + HOURS * (getattr(caller, "address", "") == B)

    async with site.stack:
        await site.start(A, B, C)
        await site.nodes[B].ask("take", "first", timeout=60)
        await site.stop(B)
        monkeypatch.setattr(time, "time", wrong_at_one)
        await site.start(B)
        await site.nodes[B].ask("take", "second", timeout=60)
        assert dict(await site.nodes[B].contents("dates"))["second"] < true_time() + 10
        await site.says(f"{B}: its clock is 8:00:00 ahead")
