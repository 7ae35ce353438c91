"""The verdict `accepted`: the author has named a flagged result, and has given a reason.

Only the word of that one result changes.  No proof can build on it, so all other results of the
same rules stay flagged.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Assumption, Verdict
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.points_of_order import OrderFinding
from bloomish.ir.errors import location_text
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.printer_layout import INSERTED


def accepted_verdict(
    system: AnalysisGraph, id: str, mode: str, line: ir.Intent, races: Iterable[OrderFinding]
) -> Verdict:
    """Return the verdict on a collection that a line accepts.  It lists each accepted race."""
    node = system.nodes[id]
    accepted = [Assumption(f'assume("accepted", {node.collection.name}, ...)', line.span)]
    accepted += (
        Assumption(f"{race.kind.value}: {race.why}", system.units[race.unit].rule.span)
        for race in races
    )
    return Verdict(
        id,
        node.role,
        node.kind,
        "accepted",
        mode,
        node.collection.span,
        " ".join(line.reason.split()),
        evidence="accepted",
        assumes=tuple(dict.fromkeys(accepted)),
    )


def idle_line_warnings(system: AnalysisGraph, verdicts: Iterable[Verdict]) -> Iterator[str]:
    """Yield a warning for each line that accepts nothing."""
    words = {verdict.collection: verdict.word for verdict in verdicts}
    for id, line in system.accepting_lines.items():
        if (word := words.get(id)) == "accepted" or line.span == ir.Span():  # a plan's own line
            continue
        if word is None:
            why = f"rules read {id}, so it has no verdict"
            fix = "name the output that shows its rows"
        elif word == "needs coordination":
            why = f"{id} depends on rows that can be lost, and a lost row is no race"
            fix = f"`check --why {id}` says how to keep these rows"
        elif word == "ordered" and _has_inserted_rules(system):
            continue  # the order that another result needs has settled this race, too
        else:
            why, fix = f"{id} is `{word}` without it", "remove the line"
        place = f"{location_text(line.span)}: " if line.span.file else ""
        yield f'{place}`assume("accepted", ...)` accepts nothing: {why}\n  help: {fix}'


def without_accepting_lines(deployed: CompiledCluster) -> CompiledCluster:
    """Return a deployment in which no race is accepted."""

    def without(role: ir.Role) -> ir.Role:
        lines = tuple(line for line in role.program.intents if line.kind != "accepted")
        return replace(role, program=replace(role.program, intents=lines))

    roles = tuple(map(without, deployed.deployment.roles))
    return replace(deployed, deployment=replace(deployed.deployment, roles=roles))


def _has_inserted_rules(system: AnalysisGraph) -> bool:
    return any(unit.rule.origin.startswith(INSERTED) for unit in system.units)
