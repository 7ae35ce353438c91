"""Contracts: what a module promises with `protocol(sealed={rows: complete})`.

The analysis trusts the module and does not flag its rules, because such a module is model-checked
on its own. A program that uses the module may rely on two promises. `rows` only grows, and ends
with the rows that were handed to the module. Once `complete` names a group, all rows of that group
are there (see `r14_contract`).

Handing rows to the module counts as sending them: rows that may still change are a point of order.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_modes import CERTAIN, EVENT, GROW, NONDET, Mode


@dataclass(frozen=True, slots=True)
class SealContract:
    """The promise that a row of `complete` means that the matching `rows` have all arrived.

    `columns` pairs the columns of `complete` with those of `rows`.
    """

    rows: str
    complete: str
    columns: tuple[tuple[int, int], ...]


class SealContracts:
    """All contracts of one system."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self.by_rows: dict[str, SealContract] = {}
        self.by_complete: dict[str, SealContract] = {}
        self.scopes: dict[str, list[str]] = {}
        for name, role in system.roles.items():
            for guard in role.program.guards:
                for rows, complete in guard.sealed:
                    contract = self._make_contract(
                        system.collection_id(name, rows), system.collection_id(name, complete)
                    )
                    self.by_rows[contract.rows] = contract
                    self.by_complete[contract.complete] = contract
                if guard.sealed:
                    self.scopes.setdefault(name, []).append(guard.scope)

    def _make_contract(self, rows: str, complete: str) -> SealContract:
        places = {column.name: i for i, column in enumerate(self.system.nodes[rows].columns)}
        columns = self.system.nodes[complete].columns
        pairs = tuple((i, places[column.name]) for i, column in enumerate(columns))
        return SealContract(rows, complete, pairs)

    # ---------------------------------------------------------------- scopes

    def owning_module(self, rule_node: RuleNode) -> str | None:
        """Return the module that a rule belongs to: the one that has all its collections."""
        if not self.scopes:
            return None
        named = [
            rule_node.rule.head,
            *(literal.collection for literal in rule_node.body if isinstance(literal, ir.Atom)),
        ]
        for scope in self.scopes.get(rule_node.role, ()):
            if all(is_in_module(name, scope) for name in named):
                return scope
        return None

    def feeds_module(self, rule_node: RuleNode) -> bool:
        """Return whether a rule outside a module hands rows to it."""
        return (
            bool(self.scopes)
            and self.owning_module(rule_node) is None
            and any(
                is_in_module(rule_node.rule.head, scope)
                for scope in self.scopes.get(rule_node.role, ())
            )
        )

    @cached_property
    def offered_collections(self) -> Mapping[str, tuple[str, ...]]:
        """The collections that a module offers, each with the inputs that it depends on."""
        if not self.scopes:
            return {}
        inside = {
            rule_node.id
            for rule_node in self.system.units
            if self.owning_module(rule_node) is not None
        }
        interface = {}
        for id, node in self.system.nodes.items():
            derived = any(rule_node.id in inside for rule_node in self.system.producers[id])
            offered = node.kind == "channel" or id in self.by_rows or id in self.by_complete
            if derived and offered:
                interface[id] = self._module_inputs(id, inside)
        return interface

    def _module_inputs(self, node: str, inside: set[int]) -> tuple[str, ...]:
        """Return the module's inputs that feed `node`: the collections that outside rules fill."""
        seen = {node}
        queue = [node]
        entries: dict[str, None] = {}
        while queue:
            at = queue.pop()
            for rule_node in self.system.producers[at]:
                if rule_node.id not in inside:
                    entries[at] = None
                    continue
                for body_atom in rule_node.uses:
                    if body_atom.node not in seen:
                        seen.add(body_atom.node)
                        queue.append(body_atom.node)
        return tuple(entries)

    def promised_mode(self, rule_node: RuleNode, modes: Mapping[str, Mode]) -> Mode | None:
        """Return the mode that a module promises for the rows that a rule derives, or None."""
        entries = self.offered_collections.get(rule_node.head)
        if entries is None or self.owning_module(rule_node) is None:
            return None
        if any(modes[entry] not in CERTAIN for entry in entries):
            return NONDET
        return EVENT if self.system.nodes[rule_node.head].kind == "channel" else GROW


def is_in_module(name: str, scope: str) -> bool:
    """Return whether a collection belongs to the module at the path `scope`; "" is the program."""
    return not scope or name.startswith(f"{scope}.")
