"""Witnesses: a replica whose disk has gone back in time does not vote."""

import pytest

from bloomish.programs.log.witnesses import BLANK, GRACE, UNCHECKED
from tests.programs.scripted import Scripted
from tests.programs.test_multipaxos_scripts import FIVE, A, B, C, E, batch, replica

OTHERS = [one for one in FIVE if one != B]
BALLOT = (1, 1, A)


def started(node: Scripted, start: int) -> Scripted:
    node.crash().hears("disk_start", (start, False))
    return node


def confirm(node: Scripted, start: int, *witnesses: str, mark: tuple = BLANK) -> Scripted:
    node.hears("mark_recall", *[(one, start, mark) for one in witnesses])
    return node


def votes(node: Scripted, slot: int) -> bool:
    return "voted" in node.hears("accept", (BALLOT, A, slot, batch("x")))


def voter() -> Scripted:
    """Return a replica that has voted in slot 3 during start 10, and has begun start 20."""
    node = confirm(started(replica(), 10), 10, *OTHERS)
    assert votes(node, 3)
    return started(node, 20)


def test_a_replica_waits_for_a_majority_and_a_moment_for_the_rest() -> None:
    node = confirm(confirm(voter(), 20, A), 10, C, E)  # answers to an earlier start do not count
    assert "heartbeat" not in node.beat(OTHERS, times=2 * GRACE) and not votes(node, 4)
    assert "promise" not in node.hears("prepare", (BALLOT, A, 1))
    confirm(node, 20, C).beat(OTHERS, times=GRACE - 1)
    assert not votes(node, 4)
    node.beat(OTHERS)
    assert votes(node, 4)


@pytest.mark.parametrize(
    ("mark", "fits"),
    [
        ((10, BALLOT, 3), True),
        ((10, BALLOT, 4), False),
        ((10, (1, 2, A), 3), False),
        ((15, BALLOT, 1), False),
    ],
)
def test_one_witness_of_a_later_state_takes_the_vote_for_good(mark, fits) -> None:
    node = confirm(confirm(voter(), 20, E, mark=mark), 20, *OTHERS[:-1])
    assert votes(node, 4) == fits
    assert votes(confirm(started(node, 30), 30, *OTHERS), 5) == fits
    assert not node.rows("voted_stale")


def test_a_witness_that_comes_too_late_raises_an_alarm_even_after_a_restart() -> None:
    node = confirm(voter(), 20, A, C)
    node.beat(OTHERS, times=GRACE)
    confirm(started(node, 30), 30, E, mark=(15, BALLOT, 3))
    assert node.beat()["stale_alarm"] == [(one, B, E) for one in sorted(OTHERS)]


def test_a_disk_keeps_only_the_starts_that_a_witness_may_know() -> None:
    node = voter()
    for start in (30, 40, 50):
        confirm(started(node, start), start, *OTHERS[:-1], mark=(start - 10, BALLOT, 3))
    assert [row[0] for row in node.rows("last_marks")] == [10, 20, 30, 40]  # one witness is away
    confirm(node, 50, E, mark=(30, BALLOT, 3))
    assert [row[0] for row in node.rows("last_marks")] == [30, 40]
    confirm(started(node, 60), 60, *OTHERS, mark=(10, BALLOT, 3))
    assert votes(node, 4)


def test_a_witness_keeps_its_mark_until_the_replica_has_checked_it() -> None:
    node, member = replica(), (C, "")
    known, other = (10, BALLOT, 5), (20, BALLOT, 9)
    node.hears("mark_claim", (member, known, BLANK))
    for mark, checked in ((other, UNCHECKED), (other, BLANK), ((10, BALLOT, 4), known)):
        said = node.hears("mark_claim", (member, mark, checked))
        assert said == {"mark_recall": [(C, B, mark[0], known)]}
    assert node.hears("mark_claim", (member, other, known)) == {}
    assert node.rows("witnessed") == [(member, other)]
    assert node.hears("mark_claim", ((C, "no member"), other, UNCHECKED)) == {}
