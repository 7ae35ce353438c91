"""How long a replica stands still while it gives a snapshot.

One replica of `programs/multipaxos.py` runs in this process, without disk or network.  Another one
asks for a snapshot, and then for each block.  Commands are applied in between.  The figure is the
processor time of the longest step, up to the deletion of the snapshot.  The peer is the same
replica with the rules of `programs/log/snapshots.py` alone.
"""

import logging
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from benchmarks.row import Row, at_most
from bloomish import compile, ir
from bloomish.programs.log.interface import BLOCK
from bloomish.programs.multipaxos import Replica
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules

log = logging.getLogger(__name__)

GIVER, TAKER, THIRD = REPLICAS = ("replica-0", "replica-1", "replica-2")
SLOT = 9
"""The giver has deleted its log below this slot."""


class Giver:
    """The core of a replica with so many rows, which times its steps."""

    def __init__(self, rules: ir.Program, rows: int) -> None:
        made, rosters = compile(Replica), {"replica": REPLICAS, "client": ()}
        self.node = make_evaluator(rules, made.externals, node=GIVER, rosters=rosters)
        self.node.keep_to_itself()
        config = CoreConfig(REPLICAS, "", has_disk=False, send_early=lambda frames: None)
        self._core = Core(made.program, self.node, config)
        store = ((f"key {number:012}", f"value {number:010}") for number in range(rows))
        state: Any = {"floor": [(SLOT,)], "applied": [(1,)], "current": [(SLOT, 1)]}
        self._core.load({**state, "store": store, "disk": [("",)], "running": [(0, "")]}, 0.0)
        self.longest = 0.0
        self.gets("detector.beat", 0)
        self.longest = 0.0

    def gets(self, collection: str, *row: object) -> dict[str, list[Any]]:
        """Take the ticks that a row causes.  Return what leaves, by the wire name."""
        self.node.insert(collection, [row])
        sent: dict[str, list[Any]] = {}
        again = True
        while again:
            began = time.process_time()
            ready = self._core.tick(0.0, lambda done: False)
            frames, again = self._core.frames(ready), ready.again
            self.longest = max(self.longest, time.process_time() - began)
            for _, body in frames:
                for wire, rows in rows_in_frame(body).items():
                    sent.setdefault(wire, []).extend(rows)
        return sent


def longest_step(rules: ir.Program, rows: int) -> float:
    """Return the milliseconds of the longest step while a whole snapshot is given."""
    giver, slot, given = Giver(rules, rows), SLOT, 0
    ((_, _, reached, count),) = giver.gets("fetch", GIVER, TAKER, 1)["Images.offer"]
    for block in range(-(-count // BLOCK)):
        given += len(giver.gets("more", GIVER, TAKER, reached, block)["Snapshots.piece"])
        if block % 10 == 0:
            put = ("client-0", 1, slot, "put", f"key {block:012}", "later", "")
            giver.gets("entry", GIVER, slot, (1, ((0, (put,)),)))
            slot += 1
    for beat in range(1, 4):
        for other in (TAKER, THIRD):
            giver.gets("progress", GIVER, other, slot)
        giver.gets("detector.beat", beat)
    assert given == count > rows and not giver.node.contents("giving")
    return giver.longest * 1000


def run(quick: bool) -> Iterator[Row]:
    """Measure the longest step of a replica that gives a snapshot."""
    program = compile(Replica).program
    for rows in (20_000,) if quick else (100_000, 1_000_000):
        log.info("a snapshot of %s rows", f"{rows:,}")
        ours, alone = longest_step(add_runtime_rules(program)[0], rows), longest_step(program, rows)
        figure = at_most(f"longest step of a snapshot, {rows:,} rows", "ms", ours, 100)
        yield replace(figure, peer_name="its rules alone", peer=alone, ratio=ours / alone)
