"""Lets a busy leader send fewer, larger messages.  This only delays frames, so it is always safe.

A commit costs a follower little work, but waking up and syncing cost much.  So while a primary that
leads its log commits often, it holds two kinds of frames back until the next one to the same peer:

- Decisions.  Only a failover needs the followers' rows.
- Proposals to the *spare* followers, whose votes a majority does not need.

A heartbeat follows within a tenth of a second.  So a spare follower takes many commits at once.
If a follower that is needed dies or slows down, fewer commits get through.  Then all frames leave
at once again, and next time another follower is needed.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence

from bloomish.runtime.network.framing import frame_of_rows, pack

BUSY = 4
"""Frames are held back only after this many commits between two looks."""
LONG = 1 << 14
"""A frame with more bytes leaves at once, so that the bundles stay small."""


class FrameBatcher:
    """The frames that one leader holds back.

    `accept` and `decide` are channels of its log, and `write` sends frames to a peer.
    """

    def __init__(
        self, leader: str, accept: str, decide: str, write: Callable[[str, Sequence[bytes]], None]
    ) -> None:
        self._write = write
        self._accept, self._decide = (
            frame_of_rows(leader, pack({wire: None})[:-1]) for wire in (accept, decide)
        )
        self._held = defaultdict[str, list[bytes]](list)
        self.spare: Sequence[str] = ()
        """The followers that get their proposals late.  Nothing is held while there are none."""
        self._turn = 0
        self._unbundled = 0
        """How many commits there were in the last interval in which nothing was held."""

    def send(self, peer: str, body: bytes) -> None:
        """Send a frame after those that are held for its peer, or hold it, too."""
        self._held[peer].append(body)
        is_spare = peer in self.spare
        may_wait = body.startswith(self._decide) or (is_spare and body.startswith(self._accept))
        if not (self.spare and may_wait and len(body) <= LONG):
            self._write(peer, self._held.pop(peer))

    def choose_spare_followers(self, commits: int, followers: Sequence[str]) -> None:
        """Choose the spare followers, given the commits since the last look.

        `followers` must be empty if one of them is suspected.
        """
        if not self.spare:
            self._unbundled = commits
        if followers and commits >= max(BUSY, self._unbundled / 2):
            first = self._turn % len(followers)
            self.spare = [*followers[first:], *followers[:first]][: len(followers) // 2]
        elif self.spare:
            self.spare = ()
            self._turn = self._turn + 1
            while self._held:
                self._write(*self._held.popitem())
