"""The rules behind a log: those that its commands reach, and those that feed these."""

from __future__ import annotations

from collections.abc import Iterable

from bloomish.analysis.graph import MONITORS, System, Unit
from bloomish.analysis.properties.contracts import within


def rules_behind(system: System, role: str, commands: Iterable[str]) -> list[Unit]:
    """Return the rules of a role that decide what the rows of some collections bring about.

    Checks and the rules of embedded protocols are left out.
    """
    scopes = [guard.scope for guard in system.program(role).guards if guard.scope]
    own = {
        unit.id
        for unit in system.units
        if unit.role == role and system.nodes[unit.head].kind not in MONITORS
        if not any(within(unit.rule.head, scope) for scope in scopes)
    }
    found: dict[int, Unit] = {}
    queue = list(commands)
    for node in queue:
        for unit in system.readers[node]:
            if unit.id in own and unit.id not in found:
                found[unit.id] = unit
                queue += [unit.head] * (unit.op != "<~")
    queue += (use.node for unit in found.values() for use in unit.uses)
    for node in queue:
        for unit in system.producers[node]:
            if unit.id in own and unit.id not in found and unit.op != "<~":
                found[unit.id] = unit
                queue += (use.node for use in unit.uses)
    return [found[id] for id in sorted(found)]
