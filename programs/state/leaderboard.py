"""Leaderboards with the best score of each player.

The greatest score wins wherever it was reported, so nobody waits.

Source: Conway et al., "Logic and Lattices for Distributed Programming" (SoCC 2012), for values that
only grow.
"""

from bloomish import (
    Any, Cluster, Max, Program, _, assume, collect, function, input, notin, output, scratch, table,
    use, variables,
)
from bloomish.programs.state.shared import Shared

board, most, places, player, request, score = variables("board most places player request score")


@function
def first(places: Any, most: int) -> Any:
    """Return the first places, as pairs of player and score."""
    return tuple((player, -least) for least, player in places[:most])


class Leaderboard(Program):
    shared = use(Shared, key={"board": str, "player": str}, value={"score": Max(int)})
    report = input(request=str, board=str, player=str, score=int)
    read = input(request=str, board=str, most=int)
    reported = output(request=str)
    top = output(request=str, places=Any)
    best = output(board=str, player=str, score=int)

    asked = table(request=str, board=str, most=int)
    assume("forgets", asked)
    sorted = scratch(request=str, most=int, places=Any)

    shared.rows(board, player, score) <= report(_, board, player, score)
    reported(request) <= report(request, _, _, _)
    best(board, player, score) <= shared.rows(board, player, score)

    asked(request, board, most) <= read(request, board, most)
    asked(request, board, most) <- asked(request, board, most)  # a read is answered in this tick
    sorted(request, most, collect((0 - score, player))) <= (
        asked(request, board, most) & shared.rows(board, player, score)
    )
    top(request, first(places, most)) <= sorted(request, most, places)
    top(request, ()) <= asked(request, board, _) & notin(shared.rows(board, _, _))


cluster = Cluster(replica=Leaderboard * 3)
