"""Which tables a node compares with its peers, and the rules that merge the rows which it fetches.

Each table that can be merged gets a channel on which no rule sends, and a rule that copies this
channel into the table.  So fetched rows are checked, rejected and stored as any message is, and the
rules derive all else from them.  No plan and no store has these rules.
"""

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.absorbed_channels import FETCHED
from bloomish.checks.own_entries import OwnEntry, counting_events, own_entries
from bloomish.checks.shared_tables import LOGGED, RoleRules
from bloomish.ir.memoization import once_per_key
from bloomish.ir.text import type_text


class ComparedTable(NamedTuple):
    """A table that a node compares with those of its peers."""

    name: str
    label: str
    """Its name between nodes.  Two programs give a table the same label only if they can compare
    it."""
    columns: int
    is_merged: bool
    mirror: str
    """See `SharedTable`."""
    awaited: OwnEntry | None
    """The entry that the rules must bring back, before the node takes inputs."""


class Sharing(NamedTuple):
    """What a node has in common with the other nodes of its role."""

    peers: tuple[str, ...] = ()
    tables: tuple[ComparedTable, ...] = ()
    stranded: Mapping[str, str] = {}
    """The shared tables whose rows a new node would lack for good, each with its obstacle."""
    kept: frozenset[str] = frozenset()
    """See `SharedTable`."""
    rosters: Mapping[str, Sequence[str]] = {}
    own_entries: tuple[OwnEntry, ...] = ()
    counts_at: frozenset[str] = frozenset()
    """The events at which the node counts on from a table.  Such a timer waits as inputs do."""
    unrestored: tuple[str, ...] = ()
    """The tables of a log's replica that neither the log nor a fetch brings back."""


def sharing_of(
    program: ir.Program,
    node: str,
    rosters: Mapping[str, Sequence[str]],
    others: Sequence[ir.Program],
    is_replicated: bool = False,
) -> Sharing:
    """Return what a node shares.  `others` are the programs of the other roles."""
    # The result holds on to the other programs, so their identities stay theirs.
    key = (node, repr([*rosters.items()]), tuple(map(id, others)), is_replicated)
    return once_per_key(
        program, key, lambda: (others, _sharing(program, node, rosters, others, is_replicated))
    )[1]


def _sharing(
    program: ir.Program,
    node: str,
    rosters: Mapping[str, Sequence[str]],
    others: Sequence[ir.Program],
    is_replicated: bool,
) -> Sharing:
    roles = frozenset(role for role, nodes in rosters.items() if node in nodes)
    peers = dict.fromkeys(peer for role in sorted(roles) for peer in rosters[role] if peer != node)
    rules = RoleRules(program, roles, others)
    shared = {one.name: one for one in rules.shared(is_replicated)}
    stranded = {name: one.obstacle for name, one in shared.items() if one.is_stranded}
    if is_replicated or not peers or program.service is not None:
        return Sharing(stranded=stranded, rosters=rosters)
    converged = {one.collection for one in program.assumptions if one.kind == "converged"}
    own = own_entries(rules, [*shared.values()])
    awaited = {entry.table: entry for entry in own if entry.may_return}
    tables = []
    for table in (one for one in program.collections if one.kind == "table"):
        obstacle = shared[table.name].obstacle if table.name in shared else "it is not shared"
        entry = awaited.get(table.name)
        if not obstacle or entry or (table.name in converged and obstacle != LOGGED):
            form = [(type_text(one.type), one.key) for one in table.columns]
            label = f"{table.name} {zlib.crc32(repr((form, not obstacle)).encode()):x}"
            mirror = "" if obstacle else shared[table.name].mirror
            tables.append(ComparedTable(table.name, label, len(form), not obstacle, mirror, entry))
    kept = frozenset().union(*(one.kept for one in shared.values()))
    compares_with = tuple(peers) if tables else ()
    counts_at = counting_events(rules, [*shared.values()])
    merged = {table.name for table in tables if table.is_merged}
    unrestored = tuple(name for name in rules.beside_logs() if name not in merged)
    return Sharing(
        compares_with, tuple(tables), stranded, kept, rosters, own, counts_at, unrestored
    )


def add_merge_rules(program: ir.Program, sharing: Sharing) -> ir.Program:
    """Return a program that can merge fetched rows.  Equal calls return the same object."""
    names = tuple(table.name for table in sharing.tables if table.is_merged)
    if not names:
        return program
    return once_per_key(program, (FETCHED, names), lambda: _with_merge_rules(program, names))


def _with_merge_rules(program: ir.Program, names: Sequence[str]) -> ir.Program:
    collections, rules = [*program.collections], [*program.rules]
    for table in (one for one in program.collections if one.name in names):
        name = table.name + FETCHED
        has_key = any(one.key or isinstance(one.type, ir.Lattice) for one in table.columns)
        to = ir.Column("-to", ir.Plain("Address"), key=has_key)
        args = tuple(ir.Var(f"v{at}") for at in range(len(table.columns)))
        collections.append(ir.Collection(name, "channel", (to, *table.columns), wire=name))
        body = (ir.Atom(name, (ir.Wild(), *args)),)
        rules.append(ir.Rule(name, table.name, args, "<=", body, span=table.span))
    return replace(program, collections=tuple(collections), rules=tuple(rules))
