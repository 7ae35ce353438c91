"""The best score of each player."""

from typing import NamedTuple

from bloomish.runtime.client.state.key_ranges import GREATEST_INT
from bloomish.runtime.client.state.node_interface import (
    QueryableNode,
    validate_count,
    validate_object_name,
)


class Place(NamedTuple):
    """A place in a leaderboard; the best player has the rank 1."""

    rank: int
    player: str
    score: int


class Leaderboard:
    """The best score of each player.  It never waits for other replicas."""

    def __init__(self, node: QueryableNode, name: str) -> None:
        self._node = node
        self.name = validate_object_name(name)

    async def report(self, player: str, score: int) -> None:
        """Report a score.  It is kept if it is the best of this player."""
        # The rules negate the score.
        score = validate_count("score", score, -GREATEST_INT, GREATEST_INT)
        await self._node.ask("leaderboard.report", self.name, player, score, repeatable=True)

    async def top(self, count: int) -> list[Place]:
        """Return the `count` best players, beginning with the best."""
        count = validate_count("count", count, 0, most=GREATEST_INT)
        answer = await self._node.ask("leaderboard.read", self.name, count, read_only=True)
        return [Place(rank, *place) for rank, place in enumerate(answer.places, start=1)]
