"""Tries each set of nodes that can be dead."""

from itertools import combinations

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster

REGISTER = "bloomish.programs.book.chapter2.cap.system"


def measure() -> Measured:
    """Let a living node write, for every choice of dead ones."""
    cluster = load_cluster(REGISTER)
    nodes = cluster.nodes
    rows = []
    for count in range(len(nodes)):
        answered = []
        for dead in combinations(nodes, count):
            writer = next(node for node in nodes if node not in dead)
            story = [f"0.1 crash {node}" for node in dead]
            story += [f'0.5 {writer} write(1, "tea")', f'end {writer} shows done(1, "tea")']
            played = play(parse_story("\n".join(story), "choice", cluster), cluster)
            answered.append(not played.failures)
        rows.append((count, len(answered), sum(answered)))
    return Measured(
        ("dead nodes", "ways to choose them", "writes that succeed"),
        rows,
        {
            "any majority is enough": all(ways == done for dead, ways, done in rows if dead <= 2),
            "fewer nodes are not": not any(done for dead, _, done in rows if dead > 2),
        },
    )
