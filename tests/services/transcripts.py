"""Writes down what the replicas of a simulated service do, one line for each tick that matters.

A line names a node, and the watched collections that got rows in that tick. `-name` has lost rows.
Collections have the names that the rules use. The tables of the service show their new rows.
"""

from collections import defaultdict
from textwrap import dedent

from bloomish.notation.collections import Collection
from bloomish.programs.serving.assembly import FEATURES, modules
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import parse_schedule

NAMES = {
    name: f"serving.{value.name}"
    for module in modules(FEATURES)
    for cls in module.__mro__
    for name, value in vars(cls).items()
    if isinstance(value, Collection)
}
"""What a running program calls each collection of the protocol."""
DETAILS = {
    "reply": lambda request, result, token: result[0] + ", not final" * bool(token[2]),
    "new_command": lambda command: command[0],
    "round_command": lambda command, runs: command[0],
    "new_debt": lambda group, kind, body: kind,
    "local_run": lambda id_, operation, arguments: operation,
    "key_lock": lambda key, id_: key,
    "valid_right": lambda key, member, grant, amount: f"{member[0]}: {amount}",
}


class Transcript(ServiceWorld):
    """A cluster whose leader is elected.  `shows` checks what follows a call."""

    def begin(self, nodes, watched):
        self.run_ = SimulatedRun(self, 0)
        self._nodes, self._watched, self._lines = nodes.split(), watched.split(), []
        self._kinds = {c.name: c.kind for c in self.cluster.members[0].program.collections}
        self._last = defaultdict(list)
        self.skip(1.0)
        return self

    def _take_tick(self, node):
        ticks, again = self.ticks, super()._take_tick(node)
        if self.ticks > ticks and node.name in self._nodes:
            if words := [word for name in self._watched for word in self._words(node.name, name)]:
                self._lines.append(f"{node.name}: {' '.join(words)}")
        return again

    def _words(self, node, name):
        full = NAMES.get(name, name)
        rows, last = self.rows(node, full), self._last[node, name]
        self._last[node, name] = rows
        lasts = self._kinds[full] == "table" or name in ("pending_call", "valid_right")
        new = [row for row in rows if not (lasts and row in last)]
        detail = DETAILS.get(name) if name in NAMES else lambda *row: ", ".join(map(str, row))
        yield from sorted({f"{name}({detail(*row)})" if detail else name for row in new})
        if lasts and not new and rows != last:
            yield f"-{name}"

    def skip(self, seconds):
        """Let time pass, and write nothing down."""
        self.run_.go(seconds)
        self._lines.clear()

    def shows(self, seconds, expected):
        """Let time pass, and compare all lines since the last comparison."""
        self.run_.go(seconds)
        lines, self._lines = self._lines, []
        assert "\n".join(lines) == dedent(expected).strip()

    def ends_well(self):
        """End all faults, and let one machine judge the run."""
        self.run_.quiet()
        self.run_.check()


def transcript(cluster, nodes, watched, faults=""):
    """Return a cluster that notes these collections at these nodes, and what makes its calls."""
    world = Transcript(cluster, planned=parse_schedule(faults, cluster.nodes)).begin(nodes, watched)
    return world, world.run_
