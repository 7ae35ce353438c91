"""One node of a protocol. A test plays all others, and so decides what arrives in each tick."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any

from bloomish.checks.recoverable_tables import regained_tables
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.network.framing import rows_in_frame

Row = tuple[Any, ...]
Said = dict[str, list[Row]]
"""The rows of channels and outputs, by the last part of their names."""
RESTLESS = 1_000
"""The most ticks in a row that a script may take."""


@cache
def _plans(**rosters: tuple[str, ...]) -> PlanCache:
    return PlanCache(rosters)


class Scripted:
    """A node that begins with these tables on its disk, and with rows from its runtime."""

    def __init__(
        self,
        program: type,
        name: str,
        rosters: Mapping[str, tuple[str, ...]],
        disk: Mapping[str, Sequence[Row]] | None = None,
        **inputs: str,
    ) -> None:
        self.name, self._rosters, self._made = name, rosters, compile(program)
        self._channels = {c.name for c in self._made.program.collections if c.kind == "channel"}
        self._regained = regained_tables(self._made.program)
        self._disk = {table: list(rows) for table, rows in (disk or {}).items()}
        self.at_start = self.restart(**inputs)

    def restart(self, **inputs: str) -> Said:
        """Crash, and take the first ticks."""
        self.crash()
        for name, value in inputs.items():
            self.gets(name, (value,))
        return self.rest()

    def crash(self) -> Scripted:
        """Forget all that need not be on disk yet. The next rows arrive in the first tick."""
        made, plans = self._made, _plans(**self._rosters)
        self._node = make_evaluator(
            made.program, made.externals, node=self.name, rosters=self._rosters, plans=plans
        )
        if self._disk:
            self._node.load(self._disk)
        self._unwritten: list[Tick] = []
        return self

    def gets(self, collection: str, *rows: Row) -> Scripted:
        """Add rows to the next tick. Those of a channel lack their first column."""
        to = (self.name,) if collection in self._channels else ()
        self._node.insert(collection, [(*to, *row) for row in rows])
        return self

    def hears(self, collection: str, *rows: Row) -> Said:
        """Add rows to the next tick, and return what the node says until it is at rest."""
        return self.gets(collection, *rows).rest()

    def beat(self, alive: Iterable[str] = (), times: int = 1) -> Said:
        """Let the timer of the failure detector fire. Return what the node says the last time."""
        for _ in range(times):
            self.gets("detector.heartbeat", *[(one,) for one in alive if one != self.name])
            said = self.hears("detector.beat", (1,))
        return said

    def tick(self) -> Scripted:
        """Take one tick, so that the next rows arrive before the node is at rest."""
        self._tick(defaultdict(list))
        return self

    def rest(self) -> Said:
        """Take ticks until nothing changes, and return what the node says."""
        said: Said = defaultdict(list)
        assert not all(self._tick(said) for _ in range(RESTLESS)), "the node never rests"
        return said

    def repeats(self) -> Said:
        """Return what the node sends again while nobody answers."""
        said: Said = defaultdict(list)
        self._node.resend()
        for _, wire, row in self._node.sends():
            said[wire.rpartition(".")[2]].append(row)
        return said

    def rows(self, collection: str) -> list[Row]:
        """Return the rows of a collection."""
        return self._node.contents(collection)

    def keeps(self, *tables: str) -> list[str]:
        """Return those of these tables that have rows."""
        return [table for table in tables if self.rows(table)]

    def write(self) -> None:
        """Put all changes on the disk, as a real node does after a moment."""
        for tick in self._unwritten:
            for table, (removed, added) in tick.durable.items():
                kept = [row for row in self._disk.get(table, ()) if row not in removed]
                self._disk[table] = [*kept, *added]
        self._unwritten = []

    def _tick(self, said: Said) -> bool:
        """Take a tick, and return whether another one is due."""
        tick = self._node.tick()
        self._unwritten.append(tick)
        if not self._regained.issuperset(tick.durable):
            self.write()
        for name, rows in (*tick.events.items(), *tick.added.items()):
            said[name] += rows
        again = tick.again
        for to, frame in self._node.frames():
            for wire, rows in rows_in_frame(frame).items():
                said[wire.rpartition(".")[2]] += rows
            if to == self.name:
                self._node.receive(frame)
                again = True
        return again
