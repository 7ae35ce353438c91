"""Which messages must share a tick, although a log delivers them one by one.

A rule joins an order and its payment while both arrive.  Behind a log they never arrive together,
so the rule would never find a pair.  If one of them is kept until the other comes, it also meets
all that come later.  That changes the program, so its author has to decide.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import networkx as nx

from bloomish.analysis.coordination.one_message import needs_two
from bloomish.analysis.graph import System, Unit
from bloomish.analysis.inference import Inference
from bloomish.analysis.properties.pace import SOURCES


def kept_apart(inference: Inference, unit: Unit) -> tuple[str, ...]:
    """Return the messages that a rule joins, if it could never hold behind a log."""
    apart = never_together(inference.system, unit)
    return apart if apart and not inference.known.lineage.is_clocked(unit) else ()


def only_by_chance(names: Sequence[str]) -> str:
    """Return why no log is inserted before a join of several messages."""
    joined = " and ".join(names) if names[1:] else f"two rows of {names[0]}"
    return (
        f"{joined} meet only if they arrive in one tick, and a log delivers one "
        "message per tick: store them in tables, and join the tables"
    )


def never_together(system: System, unit: Unit) -> tuple[str, ...]:
    """Return the messages and timers that a rule joins, if they only meet by chance."""
    passing = [use.node for use in unit.positives if _prompts(system, use.node, ()) is not None]
    common = _common(system, passing, ())
    if common is None:
        return ()
    if common and not (passing[1:] and needs_two(system, unit, common)):
        # A view may have stored rows, and also messages that nobody stores.
        lost = [
            use.node
            for use in unit.positives
            if use.node not in passing
            and (brought := _messages(system, use.node)).isdisjoint(common)
            and not all(_is_stored(system, source, use.node) for source in brought)
        ]
        passing = [*passing, *lost] if lost else []
    return tuple(dict.fromkeys(system.nodes[node].collection.name for node in passing))


def sources(system: System, unit: Unit) -> frozenset[str]:
    """Return the messages and timers whose rows a rule joins in their own tick."""
    return frozenset[str]().union(*(_messages(system, use.node) for use in unit.positives))


def _messages(system: System, node: str) -> frozenset[str]:
    """Return the messages and timers whose rows are in a collection for their own tick only."""
    queue = [node]
    for id in queue:
        if not system.nodes[id].persisted and system.nodes[id].kind not in SOURCES:
            makers = (unit for unit in system.producers[id] if unit.op == "<=")
            read = dict.fromkeys(use.node for unit in makers for use in unit.positives)
            queue += [one for one in read if one not in queue]
    return frozenset(id for id in queue if system.nodes[id].kind in SOURCES)


def _is_stored(system: System, source: str, view: str) -> bool:
    """Return whether the rows of a source also reach a view through a table."""
    between = nx.descendants(system.digraph, source) & nx.ancestors(system.digraph, view)
    return any(system.nodes[id].persisted for id in between)


def _common(system: System, nodes: Iterable[str], above: tuple[str, ...]) -> frozenset[str] | None:
    """Return the sources whose single row fills all these; None if no row is needed."""
    common: frozenset[str] | None = None
    for node in nodes:
        prompts = _prompts(system, node, above)
        if prompts is not None:
            common = prompts if common is None else common & prompts
    return common


def _prompts(system: System, node: str, above: tuple[str, ...]) -> frozenset[str] | None:
    """Return the sources whose single row fills a collection; None if it may be full already.

    `above` are the collections on the way here, because views may depend on themselves.
    """
    kind = system.nodes[node].kind
    if kind in SOURCES:
        return frozenset([node])
    if system.nodes[node].persisted or kind in ("const", "roster") or node in system.facts:
        return None
    found: frozenset[str] = frozenset()
    for unit in system.producers[node]:
        if unit.op != "<=":
            return None  # its rows come a tick later than what prompts them
        if node not in above:
            prompts = _common(system, (use.node for use in unit.positives), (*above, node))
            if prompts is None:
                return None
            found |= prompts
    return found
