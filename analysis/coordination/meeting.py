"""Which messages must share a tick, although a log delivers them one by one.

A rule joins an order and its payment while both arrive.  Behind a log they never arrive together,
so the rule would never find a pair.  If one of them is kept until the other comes, it also meets
all that come later.  That changes the program, so its author has to decide.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bloomish.analysis.graph import System, Unit
from bloomish.analysis.inference import Inference


def kept_apart(inference: Inference, unit: Unit) -> tuple[str, ...]:
    """Return the messages that a rule joins, if it could never hold behind a log."""
    apart = never_together(inference.system, unit)
    return apart if apart and not inference.known.lineage.is_clocked(unit) else ()


def only_by_chance(names: Sequence[str]) -> str:
    """Return why no log is inserted before a join of several messages."""
    return (
        f"{' and '.join(names)} meet only if they arrive in one tick, and a log delivers one "
        "message per tick: store them in tables, and join the tables"
    )


def never_together(system: System, unit: Unit) -> tuple[str, ...]:
    """Return the messages and timers that a rule joins, if they only meet by chance."""
    passing = [use.node for use in unit.positives if _prompts(system, use.node, ()) is not None]
    if _common(system, passing, ()) != frozenset():
        return ()
    return tuple(dict.fromkeys(system.nodes[node].collection.name for node in passing))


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
    if kind in ("channel", "input", "periodic"):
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
