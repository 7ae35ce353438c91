"""Runs the rival proposers under four ways to choose the next message."""

import random
from collections import Counter
from typing import Any

from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster

STEPS = 10_000
RIVALS = "bloomish.programs.book.chapter2.flp.system"
PAXOS = "bloomish.programs.paxos"


class Run:
    """Nodes without clocks, and a network that loses nothing and delivers one message per step."""

    def __init__(self, target: str, adversary: bool, seed: int | None) -> None:
        cluster = load_cluster(target)
        self.nodes = {one.node: cluster.make_evaluator(one, 0) for one in cluster.members}
        self.adversary = adversary
        self.chance = None if seed is None else random.Random(seed)
        self.in_flight: list[tuple[int, str, str, Row]] = []
        """The step in which each message was sent, its receiver, its channel and its row."""
        self.steps = self.longest_wait = 0
        for node, value in (("node-0", "a"), ("node-1", "b"), ("node-2", "c")):
            self.take(self.nodes[node], "propose", ("x", value))

    def take(self, node: Evaluator, collection: str, row: Row) -> None:
        """Let a node take a row, and put what it sends on the network."""
        node.insert(collection, [row])
        while node.tick().again:
            pass
        self.in_flight += ((self.steps, *message) for message in node.sends())

    def step(self) -> None:
        """Deliver a message."""
        for place in self.places():
            sent, receiver, channel, row = self.in_flight[place]
            node, others = self.nodes[receiver], list(self.in_flight)
            before = node.snapshot()
            self.take(node, channel.removeprefix("Paxos."), row)
            if self.adversary and self.has_chosen():  # not yet: another message comes first
                node.restore(before)
                self.in_flight = others
                continue
            del self.in_flight[place]
            self.steps += 1
            self.longest_wait = max(self.longest_wait, self.steps - sent)
            return
        raise AssertionError("the adversary has no move left")

    def places(self) -> list[int]:
        """Return the messages in the order in which they are tried."""
        places = list(range(len(self.in_flight)))
        if self.chance is not None:
            self.chance.shuffle(places)
        return places

    def has_chosen(self) -> bool:
        """Return whether a majority has voted in the same ballot."""
        votes: list[Any] = [row[1] for node in self.nodes.values() for row in node.contents("vote")]
        ballots = Counter(ballot for ballot, value in votes if value)
        return any(2 * count > len(self.nodes) for count in ballots.values())

    def go(self) -> tuple[object, ...]:
        """Run until a value is chosen, or for all steps; return what to print."""
        while self.steps < STEPS and not self.has_chosen():
            self.step()
        return self.steps, self.longest_wait, "yes" if self.has_chosen() else "no"


def measure() -> Measured:
    """Show that the nodes can fail to decide, even if no message is lost or late."""
    runs = {
        "oldest message first": Run(RIVALS, adversary=False, seed=None),
        "any message but the one that decides": Run(RIVALS, adversary=True, seed=1),
        "any message": Run(RIVALS, adversary=False, seed=1),
        "oldest message first, one node leads": Run(PAXOS, adversary=False, seed=None),
    }
    rows = [(name, *run.go()) for name, run in runs.items()]
    polite, hostile, _, led = runs.values()
    return Measured(
        ("delivery", "steps", "longest wait", "decided"),
        rows,
        {
            "rivals can go on for ever, although no message is lost, and none is late": (
                polite.steps == STEPS and polite.longest_wait < 30
            ),
            "whoever chooses the next message can prevent every decision": hostile.steps == STEPS,
            "one leader is enough to decide": led.steps < 30,
        },
    )
