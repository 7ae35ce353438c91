"""A command is given up by all members or by none, and a repair takes the chosen state."""

import pytest

from bloomish import Any, Program, _, output, use, variables
from bloomish.programs.log.ordering import Replicated
from bloomish.programs.log.snapshots import PATIENCE
from tests.programs.scripted import Scripted

A, B, C = NAMES = ("replica-0", "replica-1", "replica-2")
MEMBERS = tuple((name, "") for name in NAMES)
ROUND = (1, ((0, ((A, 0, 0, "bad"), (A, 1, 0, "good"))),))
"""A batch of one round.  Its commands have the ranks 0 and 1."""

(command,) = variables("command")


class Showing(Program):
    order = use(Replicated)
    applied = output(command=Any)

    applied(command) <= order.deliver(_, command)


class Replica(Scripted):
    def gets(self, collection: str, *rows: tuple) -> Scripted:
        return super().gets(f"order.log.{collection}", *rows)

    def rows(self, collection: str) -> list[tuple]:
        return super().rows(f"order.log.{collection}")


def stalled(beats: int = 0, rank: int = 0) -> Replica:
    """Return replica B, which has stalled in the command with this rank."""
    node = Replica(Showing, B, {"replica": NAMES})
    node.gets("entry", (1, ROUND)).tick().hears("stall", (rank, "why", beats))
    assert node.rows("stalled_command") == [(rank, ("bad", "good")[rank])]
    return node


def promises(node: Replica, *members: tuple[str, str], rank: int = 0) -> list[tuple]:
    """Return what the node applies when it hears the promises of these members."""
    return node.hears("renunciation", *[(one, 1, rank, "why") for one in members])["applied"]


@pytest.mark.slow
def test_a_promise_outlasts_a_crash_and_every_member_must_give_one() -> None:
    node = stalled()
    assert not node.restart()["applied"] and not node.beat(NAMES, times=100)["applied"]
    assert promises(node, (A, ""), (C, "another disk")) == []
    assert promises(node, (C, "")) == [("good",)]
    assert node.hears("stall_report", (A, 1))["round_passed"] == [(A, B, 1, (0,))]


def test_a_command_that_fails_at_some_does_not_fall_with_one_that_fails_at_all() -> None:
    node = stalled(rank=1)
    assert promises(node, (A, "")) == []
    both = [((C, ""), 1, rank, "why") for rank in (0, 1)]
    assert node.hears("renunciation", ((A, ""), 1, 1, "why"), *both)["applied"] == [("bad",)]


def test_if_no_member_can_finish_a_round_only_its_first_blamed_command_is_given_up() -> None:
    node = stalled(rank=1)
    assert promises(node, (A, "")) == [] and node.rows("renounced") == [(1, 1, "why")]
    assert promises(node, (C, "")) == [] and node.rows("given_up") == [(1, 0, 1)]
    assert node.hears("round_passed", (C, 1, (0,)))["state_demand"] == [(C, B, 2)]
    node = stalled(rank=0)
    assert promises(node, (A, ""), (C, ""), rank=1) == []
    assert promises(node, (A, ""), (C, "")) == [("good",)]


def test_a_slow_command_is_tried_again_unless_the_operator_gives_it_up() -> None:
    node = stalled(beats=3)
    assert promises(node, (A, ""), (C, "")) == [] == node.beat(NAMES, times=2)["applied"]
    assert node.beat(NAMES)["applied"] + node.beat(NAMES)["applied"] == [("bad",), ("good",)]
    node = stalled(beats=3)
    assert not node.hears("give_up", (2,))["renunciation"]
    assert node.hears("give_up_wish", (1,))["renunciation"]
    assert promises(node, (A, ""), (C, "")) == [("good",)]


def test_a_command_that_one_member_has_finished_stands() -> None:
    node = stalled()
    assert node.hears("round_passed", (C, 1, ()))["state_demand"] == [(C, B, 2)]
    assert node.hears("round_passed", (A, 1, (0,)))["applied"] == [("good",)]


def test_a_removed_member_is_left_out_only_when_nobody_can_take_its_state() -> None:
    node = stalled()
    node.beat([A], times=10)
    assert node.hears("remove", (C,))["waiver"]
    assert promises(node, (A, "")) == []
    assert not node.hears("offer", (C, (2, 2, 2, (1, MEMBERS, "")), 1))["more"]
    assert node.hears("waiver", (A, 1, (C, "")))["applied"] == [("good",)]


def test_a_minority_gives_nothing_up() -> None:
    node = stalled()
    node.beat(times=10)
    assert not node.hears("remove", (A,), (C,))["applied"]


def test_a_repair_takes_only_the_chosen_state_and_does_not_wait_for_ever() -> None:
    node, reached = Replica(Showing, B, {"replica": NAMES}), (1, 1, 1, (1, MEMBERS, ""))
    node.hears("repair_from", (C,))
    assert node.beat(NAMES)["state_demand"] == [(C, B, 1)]
    assert not node.hears("fetch", (A, 0))["offer"]
    assert not node.hears("offer", (A, reached, 1))["more"]
    node.hears("offer", (C, reached, 1))
    node.hears("piece", (reached, 0, 0, ("",), ""))
    assert node.rows("repairs") == [(1,)]
    node.hears("repair_from", (C,))
    assert not node.hears("entry", (1, ROUND))["applied"]
    node.beat(NAMES, times=PATIENCE + 2)
    assert node.rows("applied") == [(2,)]
