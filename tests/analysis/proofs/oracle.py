"""Tests what a word promises, on random fair runs of the reference evaluator.

It imports nothing of the analyzer.  Nodes sleep as real ones do: they take an empty tick only if
they ask for it, or by chance.  Rows that cause a key conflict are rejected as a node rejects them.
"""

import random
from dataclasses import dataclass, field
from decimal import Decimal
from unittest.mock import patch

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir import limits
from bloomish.ir.walk import mentions, walk_expressions
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.recovery.failures import UnrecoverableTick

TICKS, MESSAGES = 150, 1_000
"""A run proves nothing if it is not at rest after so many ticks, or has more messages under way."""


class Unusable(Exception):
    """A run does not come to rest, or a tick fails for another reason than a key conflict."""


@dataclass
class Run:
    """What each node showed in each tick, and what it holds at rest."""

    shown: dict = field(default_factory=dict)
    stopped: bool = False

    def history(self, node, name):
        return [contents[name] for contents in self.shown[node]]


class World:
    """One program on some nodes, all of which its rosters list."""

    def __init__(self, program, externals, size):
        self.program, self.externals = program, externals
        self.names = [f"node-{i}" for i in range(size)]
        self.collections = {c.name: c for c in program.collections}
        self.wires = {c.wire or c.name: c.name for c in program.collections if c.kind == "channel"}
        self.timers = [c.name for c in program.collections if c.kind == "periodic"]
        self.events = ephemeral_collections(program)
        self.values = Values(program.lattices, externals.lattices)
        rosters = {c.role: self.names for c in program.collections if c.kind == "roster"}
        self.nodes = {
            name: ReferenceEvaluator(program, externals, node=name, rosters=rosters)
            for name in self.names
        }
        self._start = {name: node.snapshot() for name, node in self.nodes.items()}
        self._patience = 40 if any(mentions(r, ir.Random) for r in program.rules) else 1
        """Quiet rounds until a run is at rest.  A chance of 0.3 misses 40 once in a million."""

    def inputs(self, rng):
        """Return rows from outside, one for each key, with values near the program's constants."""
        sent = {rule.head for rule in self.program.rules if rule.op == "<~"}
        outside = [
            c
            for c in self.program.collections
            if c.kind in ("input", "channel") and c.name not in sent
        ]
        known = [
            part.value
            for r in self.program.rules
            for part in walk_expressions(r)
            if isinstance(part, ir.Const)
        ]
        known += [x for facts in self.program.facts for row in facts.rows for x in row]
        numbers = [x + d for x in known if type(x) is int for d in (-1, 0, 1)]
        pools = {
            "int": [rng.choice([0, 1, 2, *numbers]) for _ in range(2)] + [rng.randrange(3)],
            "str": [
                rng.choice(["a", "b", *(x for x in known if type(x) is str)]) for _ in range(2)
            ],
            "Address": self.names,
            "bool": [False, True],
            "float": [0.5, 1.0, 1.5],
            "Decimal": [Decimal("0.5"), Decimal(1), Decimal(2)],
            "bytes": [b"a"],
            "Any": rng.choice(([(), (0,), (1,), (0, 1)], [0, 1, 1.0, 1.5])),
        }

        def some(type_):
            if isinstance(type_, ir.Plain):
                return rng.choice(pools[type_.name])
            if isinstance(type_, ir.TupleOf):
                return tuple(map(some, type_.items))
            if type_.name in ("Max", "Min"):
                return some(type_.args[0]) if rng.random() < 0.8 else None
            if type_.name == "SetUnion":
                return frozenset(some(type_.args[0]) for _ in range(rng.randrange(3)))
            return self.values.lattice_operations(type_).bottom

        rows = {}
        for _ in range(rng.randrange(2, 7) if outside else 0):
            collection, node = rng.choice(outside), rng.choice(self.names)
            row = [some(column.type) for column in collection.columns]
            if collection.kind == "channel":
                row[0] = node
            key = [x for x, column in zip(row, collection.columns, strict=True) if column.key]
            rows.setdefault(
                (node, collection.name, *(key or row)), (node, collection.name, tuple(row))
            )
        return list(rows.values())

    def run(self, inputs, rng):
        """Deliver each message at least once, in random batches, until the nodes are at rest."""
        self._run, self._rng, self._ticks = Run({name: [] for name in self.names}), rng, 0
        self._waiting, self._heard, self._awake = list(inputs), {}, set(self.names)
        for name, node in self.nodes.items():
            node.restore(self._start[name])
        share, noise = rng.choice((0.0, 0.5, 1.0)), rng.choice((0.0, 0.0, 0.3))
        try:
            self._deliver(share, noise)
            quiet = 0
            while quiet < self._patience:
                before = self._state()
                for name in self.names:
                    for timer in self.timers:
                        self._tick(name, [(timer, (self._ticks + 1,))])
                    self.nodes[name].resend()
                    self._collect(name)
                self._deliver(1.0 if quiet else share, 0.0)
                quiet = quiet + 1 if before == self._state() else 0
        except UnrecoverableTick:
            self._run.stopped = True
        return self._run

    def saturated(self):
        """Go on with the last run, in which every message now comes in every tick."""
        for _ in range(5):
            self._hear(self._waiting)
            for node in self.names:
                rows = [(name, row) for to, name, row in self._heard.values() if to == node]
                self._ticks = 0
                self._tick(node, rows + [(timer, (1,)) for timer in self.timers])
        return self._run

    def _state(self):
        """Return all that the nodes hold, and all that they have ever handed over."""
        return [
            (self.end(self._run, node, name), name in self.events or None)
            for node in self.names
            for name, collection in self.collections.items()
            if collection.kind != "periodic"
        ]

    def _deliver(self, share, noise):
        rng = self._rng
        while self._waiting or self._awake:
            node = rng.choice(sorted(self._awake | {to for to, _, _ in self._waiting}))
            mine = [one for one in self._waiting if one[0] == node]
            batch = [one for one in mine if rng.random() < share]
            if mine and not batch and (node not in self._awake or rng.random() < 0.5):
                batch = [rng.choice(mine)]
            for one in batch:
                equal = (n for n, other in enumerate(self._waiting) if other == one)
                del self._waiting[next(n for n in equal if repr(self._waiting[n]) == repr(one))]
            heard = [one for one in self._heard.values() if one[0] == node]
            batch += [one for one in heard if rng.random() < noise / 2]
            self._hear(batch)
            fired = [(timer, (self._ticks + 1,)) for timer in self.timers if rng.random() < noise]
            if rng.random() < noise:
                self._tick(node, [])
            for _ in range(3 if batch and rng.random() < noise else 1):  # the same batch again
                self._tick(node, [(name, row) for _, name, row in batch] + fired)

    def _hear(self, messages):
        self._heard |= {repr(one): one for one in messages}  # to a node, 1 is not 1.0

    def _tick(self, name, rows):
        self._ticks += 1
        if self._ticks > TICKS * self._patience or len(self._waiting) > MESSAGES:
            raise Unusable
        node, now = self.nodes[name], self._ticks + self._rng.random()
        node.set_arrivals(rows)
        try:
            tick = node.tick(now)
        except TickFailed as failed:
            if "key conflict" not in failed.message:
                raise Unusable from None
            tick = TickRecovery(node).recover(failed, now).tick
        self._awake = self._awake | {name} if tick.again else self._awake - {name}
        self._run.shown[name].append({one: node.contents(one) for one in self.collections})
        self._collect(name)

    def _collect(self, name):
        sends = self.nodes[name].sends()
        self._waiting += [
            (to, self.wires[wire], row) for to, wire, row in sends if to in self.nodes
        ]

    # ------------------------------------------------------------------- facts

    def merged(self, name, rows):
        """Return the cells of each row, by its plain columns, with all cells merged."""
        types = [column.type for column in self.collections[name].columns]
        merges = [
            self.values.lattice_operations(t).merge for t in types if isinstance(t, ir.Lattice)
        ]
        found = {}
        for row in rows:
            plain = repr(
                [x for x, t in zip(row, types, strict=True) if not isinstance(t, ir.Lattice)]
            )
            cells = [x for x, t in zip(row, types, strict=True) if isinstance(t, ir.Lattice)]
            there = found.get(plain, cells)
            found[plain] = [merge(a, b) for merge, a, b in zip(merges, there, cells, strict=True)]
        return found

    def is_below(self, name, low, high):
        return self.merged(name, [*low, *high]) == self.merged(name, high)

    def end(self, run, node, name):
        history = run.history(node, name) or [[]]
        rows = [row for rows in history for row in rows] if name in self.events else history[-1]
        return self.merged(name, rows)


@patch.object(limits, "ROUNDS", 100)  # an endless recursion would take minutes to fail
def contradiction(world, words, seed, workloads=3, runs=4):
    """Return a promise that some runs break, or "".  Return None if no run could be used.

    `words` has for each collection its word, and whether it is marked `own`.
    """
    rng, used = random.Random(seed), False
    for _ in range(workloads):
        inputs, done = world.inputs(rng), []
        for _ in range(runs):
            try:
                done.append(world.run(inputs, rng))
                broken = _broken(world, words, done)
            except Unusable, UnrecoverableTick:
                break
            used = True
            if broken:
                return f"{broken}, with {inputs}"
    return "" if used else None


def _broken(world, words, runs):
    run = runs[-1]
    for name, (word, own) in words.items():
        ends = {node: world.end(run, node, name) for node in world.names}
        if word in ("monotone", "eventual") and any(
            ends[node] != world.end(runs[0], node, name) for node in world.names
        ):
            return f"ENDS of {name}"
        agrees = word in ("monotone", "eventual", "convergent") and not own and not run.stopped
        if agrees and any(end != ends[world.names[0]] for end in ends.values()):
            return f"SAME of {name}"
        if (word == "monotone" or world.collections[name].final) and name not in world.events:
            for history in (run.history(node, name) for node in world.names):
                if not all(map(world.is_below, [name] * len(history), history, history[1:])):
                    return f"KEEPS of {name}"
    partial = [name for name, (word, _) in words.items() if word == "snapshot"]
    if partial and not run.stopped:
        runs[-1] = Run({node: list(ticks) for node, ticks in run.shown.items()})
        world.saturated()
        for name in partial:
            for node in world.names:
                rows = [
                    row
                    for rows in run.history(node, name)[len(runs[-1].shown[node]) :]
                    for row in rows
                ]
                if not all(world.is_below(name, one, rows) for one in runs[-1].history(node, name)):
                    return f"BELOW of {name}"
    return ""
