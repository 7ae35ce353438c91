"""What the rehearsal knows of a program: its declarations, and the lines that a plan follows."""

import re
from collections.abc import Collection, Iterator

from bloomish import ir
from bloomish.analysis.components import components
from bloomish.analysis.dependency_graph import DependencyGraph, RuleNode
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.ir.channel_refusals import refuse_rules
from bloomish.ir.inserted_waits import reclaimed_tables
from bloomish.ir.walk import atoms_of, mentions
from bloomish.runtime.input.end_of_input import end_inputs
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.log_discovery import log_prefixes

UnwrittenLines = Collection[tuple[str, str]]
"""Each `assume` line that a plan infers or asks for, after its role."""


class Declarations:
    """The collections that a user can see or trigger, and the channels that lines name."""

    def __init__(
        self, before: ir.Deployment, after: ir.Deployment, unwritten: UnwrittenLines, forced: str
    ) -> None:
        """Read both deployments.  A plan that `--with` has `forced` infers no lines."""
        self._programs = {role.name: role.program for role in before.roles}
        graph = DependencyGraph(before)
        self._unsteady = _depending_on_ticks(graph)
        self.components = [
            {(role.name, one.name) for role in part.roles for one in role.program.collections}
            for part in components(graph)
        ]
        """The collections of each component, each after its role."""
        coordinated = {role.name: role.program for role in after.roles}
        self.tables = {
            role: [name for name in self._own(role, "table") if _keeps(coordinated[role], name)]
            for role in self._programs
        }
        self.outputs = {role: [*self._own(role, "output")] for role in self._programs}
        self.timers = {role: [*self._own(role, "periodic")] for role in self._programs}
        self.final = {
            (role, collection.name)
            for role, program in self._programs.items()
            for collection in program.collections
            if collection.final
        }
        self.replicas = {
            role
            for role, program in self._programs.items()
            if {*log_prefixes(coordinated[role])} - {*log_prefixes(program)}
        }
        """The roles whose nodes the plan lets act as one."""
        together = [*self._asked("together", unwritten), *self._stated("together")]
        deciding = {
            role for role, _ in (*self._asked("decides", unwritten), *self._stated("decides"))
        }
        self.never_refused = {
            (role, one.wire)
            for role, program in self._programs.items()
            for one in program.collections
            if one.name in _collections_read_by(program)
            if role not in deciding and not refuse_rules(program, one.name)
        }
        """The channels that a role reads, and on which no rule or line lets it vote no."""
        self.parts = {one.wire for _, one in together if one.wire}
        """The channels of all transactions."""
        self.input_parts = {(role, one.name) for role, one in together if one.kind == "input"}
        """The inputs whose own writes are a part of a transaction, each after its role."""
        if forced == "2pc":
            self.parts |= {one.wire for role in before.roles for one in role.program.collections}
        lines = {line.kind for program in self._programs.values() for line in program.intents}
        self.waits_on_purpose = forced == "seal" or bool(self.final) or "finite" in lines
        """Whether the user has asked that answers wait for ends which no line declares."""
        self.durable = {
            one.wire for role in before.roles for one in role.program.collections if one.durable
        }
        """The channels that deliver each row once."""
        self.may_lose_rows = any(one.wire for _, one in self._stated("lossy"))
        self.roles_with_ends = {role for role, one in self._programs.items() if end_inputs(one)}
        self.roles_with_end_lines = {
            role
            for role, one in self._programs.items()
            if any(end.watermark is None for end in end_inputs(one))
        }
        """A watermark is no such line: it ends only its stream, and no seal beside it."""
        self.waits_for_ends = any(map(end_inputs, coordinated.values())) or bool(self.final)

    def is_output(self, node: str, name: str) -> bool:
        return name in self.outputs[role_name(node)]

    def partners(self, collection: tuple[str, str]) -> set[str]:
        """Return the roles that have a part in the component of a collection."""
        return {role for one in self.components if collection in one for role, _ in one}

    def _own(self, role: str, kind: str) -> Iterator[str]:
        """Yield the collections of a kind that a script decides, and no embedded protocol owns."""
        program = self._programs[role]
        protocols = tuple(f"{guard.scope}." for guard in program.guards)
        for collection in program.collections:
            if collection.kind == kind and not collection.name.startswith(protocols):
                if (role, collection.name) not in self._unsteady:
                    yield collection.name

    def _stated(self, kind: str) -> Iterator[tuple[str, ir.Collection]]:
        for role, program in self._programs.items():
            named = {
                name for line in program.intents if line.kind == kind for name in line.collections
            }
            yield from ((role, one) for one in program.collections if one.name in named)

    def _asked(self, kind: str, unwritten: UnwrittenLines) -> Iterator[tuple[str, ir.Collection]]:
        for role, line in unwritten:
            if line.startswith(f'assume("{kind}"'):
                named = re.findall(r"[\w.]+", line.partition(",")[2])
                for collection in self._programs[role].collections:
                    # A line may put the declaring class before the name.
                    ways = {collection.name, collection.wire} - {""}
                    if any(name in ways or name.partition(".")[2] in ways for name in named):
                        yield role, collection


def _collections_read_by(program: ir.Program) -> set[str]:
    return {atom.collection for rule in program.rules for atom in atoms_of(rule)}


def _keeps(program: ir.Program, table: str) -> bool:
    """Return whether a coordinated program has a table, and deletes no closed windows from it."""
    declared = {collection.name for collection in program.collections}
    return table in declared and table not in reclaimed_tables(program)


def _depending_on_ticks(graph: DependencyGraph) -> set[tuple[str, str]]:
    """Return the collections, each after its role, whose rows depend on when a node ticks.

    A rule that reads the clock and no event fires at whichever tick comes next.  No script says
    when that is, and each mechanism adds ticks of its own.
    """

    def is_view(id: str) -> bool:
        return graph.nodes[id].kind == "scratch"

    def needs_an_event(rule: RuleNode, above: tuple[str, ...] = ()) -> bool:
        return any(
            graph.nodes[id].kind in SOURCES
            or is_view(id)
            and all(needs_an_event(one, (*above, id)) for one in graph.producers[id])
            for id in (atom.node for atom in rule.positives)
            if id not in above
        )

    def reads_clock(rule: RuleNode) -> bool:
        views = filter(
            is_view, graph.upstream_collections((atom.node for atom in rule.uses), is_view)
        )
        makers = (maker for id in views for maker in graph.producers[id])
        return any(mentions(one.rule, ir.Now) for one in (rule, *makers))

    heads = (
        rule.head
        for rule in graph.units
        if mentions(rule.rule, ir.TickNumber)
        or not is_view(rule.head)
        and reads_clock(rule)
        and not needs_an_event(rule)
    )
    nodes = (graph.nodes[id] for id in graph.downstream_collections(heads))
    return {(node.role, node.collection.name) for node in nodes}
