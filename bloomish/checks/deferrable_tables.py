"""Which durable tables need no sync for a timer or a lossy row, until a result leaves the node.

In a coordinated program, a timer may skip firings, and a lossy channel may lose rows.  So a crash
may undo their ticks, as long as nobody has heard of an effect.
"""

from collections import defaultdict
from collections.abc import Iterable

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.walk import atoms_of


def deferrable_tables(program: ir.Program) -> dict[str, frozenset[str]]:
    """Return each such table, with the wire names of the channels that do not depend on it.

    Inserts and durable channels may write these tables, too.  Their acknowledgements need a sync
    in any case.  Other channels have none, so the tables that they reach do not count.
    """
    heads = defaultdict[str, list[str]](list)
    for rule in program.rules:
        for atom in atoms_of(rule):
            heads[atom.collection].append(rule.head)

    def dependents(sources: Iterable[str]) -> set[str]:
        return {*reachable_from(sources, heads.__getitem__)}

    channels = {one.name: one for one in program.collections if one.kind == "channel"}
    may_skip = (one for one in program.collections if one.kind == "periodic" or one.loss == "lossy")
    plain = (name for name, one in channels.items() if not (one.durable or one.loss))
    reached = dependents(one.name for one in may_skip) - dependents(plain)
    # A node repeats a standing send outside its ticks, and does not sync for that.
    standing = {
        rule.head for rule in program.rules if rule.op == "<~" and not is_ephemeral(program, rule)
    }
    tables = {}
    for table in program.collections:
        if table.kind == "table" and table.durable and table.name in reached:
            affected = dependents([table.name])
            if affected.isdisjoint(standing):
                wires = {name: one.wire or name for name, one in channels.items()}
                tables[table.name] = frozenset(wires.values()) - {*map(wires.get, affected)}
    return tables
