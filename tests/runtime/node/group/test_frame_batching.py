"""A busy leader holds frames back, but never those that a commit waits for, and never for long."""

import pytest

from bloomish.programs.protocols.keeper import Keeper
from bloomish.runtime.network.framing import frame_of_rows, pack
from bloomish.runtime.node.group.frame_batching import BUSY, LONG, FrameBatcher
from bloomish.runtime.node.group.storage_program import ACCEPT, DECIDE, SUSPECT


def frame(channel, value=0):
    return frame_of_rows("a", pack({channel: [(value,)]}))


PROPOSAL, DECISION, BEAT = map(frame, ("accept", "decide", "beat"))


class Leader:
    def __init__(self, followers="bc"):
        self.followers, self._written = followers, {}
        self.bundles = FrameBatcher("a", "accept", "decide", self._write)

    def _write(self, peer, bodies):
        self._written.setdefault(peer, []).extend(bodies)

    def sends(self, *bodies):
        """Send frames to all followers.  Return what each has got since the last call."""
        for body in bodies:
            for peer in self.followers:
                self.bundles.send(peer, body)
        written, self._written = self._written, {}
        return written


def test_the_keeper_has_the_collections_that_the_bundles_need():
    assert {ACCEPT, DECIDE, SUSPECT} <= {one.name for one in Keeper.ir.collections}


@pytest.mark.parametrize("followers", ["", "b", "bc", "bcd", "bcde"])
def test_a_majority_gets_each_proposal_at_once_and_a_beat_brings_the_rest(followers):
    leader = Leader(followers)
    leader.bundles.choose_spare_followers(BUSY, followers)
    first = leader.sends(PROPOSAL, DECISION, PROPOSAL)
    assert 1 + len(first) == (len(followers) + 1) // 2 + 1
    rest = leader.sends(BEAT)
    for peer in followers:
        assert first.get(peer, []) + rest[peer] == [PROPOSAL, DECISION, PROPOSAL, BEAT]


def test_a_decision_waits_but_a_long_proposal_does_not():
    leader, long = Leader(), frame("accept", bytes(LONG))
    leader.bundles.choose_spare_followers(BUSY, "bc")
    assert leader.sends(DECISION) == {}
    assert leader.sends(long) == {peer: [DECISION, long] for peer in "bc"}


@pytest.mark.parametrize(("commits", "trusted"), [(BUSY - 1, "bc"), (100, "")])
def test_nothing_waits_without_load_or_with_a_suspected_member(commits, trusted):
    leader = Leader()
    leader.bundles.choose_spare_followers(commits, trusted)
    assert leader.sends(PROPOSAL, DECISION) == {peer: [PROPOSAL, DECISION] for peer in "bc"}


@pytest.mark.parametrize("commits", [1, 40])
def test_a_dead_or_slow_follower_becomes_the_spare_one(commits):
    leader = Leader()
    leader.bundles.choose_spare_followers(100, "bc")
    assert leader.sends(PROPOSAL) == {"c": [PROPOSAL]}
    leader.bundles.choose_spare_followers(commits, "bc")
    assert leader.sends() == {"b": [PROPOSAL]}
    leader.bundles.choose_spare_followers(100, "bc")
    assert leader.sends(PROPOSAL) == {"b": [PROPOSAL]}
