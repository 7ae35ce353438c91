"""The catalog: relations that describe a program and its analysis, for `bloomish ask`.

`RELATIONS` lists them with their columns and meaning. Each is computed when a question uses it. The
idea comes from Bud, whose catalog also consists of collections.
"""

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.properties.strata import non_monotone_temporal_cycles, stratum_numbers
from bloomish.ir.text import type_text

Row = tuple[str | int, ...]


@dataclass(frozen=True, slots=True)
class Catalog:
    """The analysis that all relations are computed from."""

    inference: Inference
    report: Report

    @property
    def system(self) -> AnalysisGraph:
        return self.inference.system


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """One relation: its columns, the meaning of its rows, and the function that computes them."""

    name: str
    columns: tuple[str, ...]
    meaning: str
    rows: Callable[[Catalog], Iterator[Row]]


def rule_name(system: AnalysisGraph, rule_node: RuleNode) -> str:
    """Return the name of a rule, with its role if there are several roles."""
    return (
        rule_node.rule.name if len(system.roles) == 1 else f"{rule_node.role}.{rule_node.rule.name}"
    )


def _collection_rows(catalog: Catalog) -> Iterator[Row]:
    for id, node in catalog.system.nodes.items():
        yield id, node.kind, node.role


def _column_rows(catalog: Catalog) -> Iterator[Row]:
    for id, node in catalog.system.nodes.items():
        for number, column in enumerate(node.columns):
            key = "key" if column.key else "value" if node.keys else "set"
            yield id, number, column.name, type_text(column.type), key


def _rows_of_kind(kind: str) -> Callable[[Catalog], Iterator[Row]]:
    def rows(catalog: Catalog) -> Iterator[Row]:
        return ((id,) for id, node in catalog.system.nodes.items() if node.kind == kind)

    return rows


def _durable_rows(catalog: Catalog) -> Iterator[Row]:
    return ((id,) for id, node in catalog.system.nodes.items() if node.collection.durable)


def _persisted_rows(catalog: Catalog) -> Iterator[Row]:
    return ((id,) for id, node in catalog.system.nodes.items() if node.persisted)


def _asynchronous_rows(catalog: Catalog) -> Iterator[Row]:
    return ((id,) for id in catalog.system.nodes if id in catalog.system.asynchronous_collections)


def _rule_rows(catalog: Catalog) -> Iterator[Row]:
    for rule_node in catalog.system.units:
        yield rule_name(catalog.system, rule_node), rule_node.head, rule_node.op


def _rule_location_rows(catalog: Catalog) -> Iterator[Row]:
    for rule_node in catalog.system.units:
        yield (
            rule_name(catalog.system, rule_node),
            rule_node.rule.span.file,
            rule_node.rule.span.line,
        )


def _body_atom_rows(catalog: Catalog) -> Iterator[Row]:
    for rule_node in catalog.system.units:
        for body_atom in rule_node.uses:
            polarity = (
                "-" if body_atom.atom.negated else "aggregate" if rule_node.aggregates else "+"
            )
            yield rule_name(catalog.system, rule_node), body_atom.node, polarity, body_atom.index


def _mode_rows(catalog: Catalog) -> Iterator[Row]:
    return ((id, mode.word) for id, mode in catalog.inference.modes.items())


def _rule_mode_rows(catalog: Catalog) -> Iterator[Row]:
    for conclusion in catalog.inference.conclusions:
        yield rule_name(catalog.system, conclusion.unit), conclusion.mode.word


def _stratum_rows(catalog: Catalog) -> Iterator[Row]:
    return iter(stratum_numbers(catalog.system).items())


def _temporal_cluster_rows(catalog: Catalog) -> Iterator[Row]:
    for number, members in enumerate(non_monotone_temporal_cycles(catalog.system)):
        for member in sorted(members):
            yield number, member


def _verdict_rows(catalog: Catalog) -> Iterator[Row]:
    return ((verdict.collection, verdict.word) for verdict in catalog.report.verdicts)


def _label_rows(catalog: Catalog) -> Iterator[Row]:
    return (
        (verdict.collection, verdict.label) for verdict in catalog.report.verdicts if verdict.label
    )


def _point_rows(catalog: Catalog) -> Iterator[Row]:
    many = len(catalog.system.roles) > 1
    for point in catalog.report.points:
        yield point.id, point.kind, f"{point.role}.{point.rule}" if many else point.rule


def _scope_rows(catalog: Catalog) -> Iterator[Row]:
    return ((point.id, column) for point in catalog.report.points for column in point.gate)


def _blame_rows(catalog: Catalog) -> Iterator[Row]:
    for verdict in catalog.report.verdicts:
        for flag in verdict.flags:
            yield flag.point.id, flag.path[0].collection, verdict.collection


def _fix_rows(catalog: Catalog) -> Iterator[Row]:
    for point in catalog.report.points:
        for number, fix in enumerate(point.fixes, 1):
            yield point.id, number, fix.cost, fix.text


# ------------------------------------------------------------------- closures


def _dependency_edges(catalog: Catalog) -> dict[str, list[tuple[str, bool, bool]]]:
    """Return for each collection the collections derived from it.

    Each comes with two marks: whether the step is non-monotone, and whether it takes a tick.
    """
    steps: dict[str, dict[tuple[str, bool, bool], None]] = {}
    for rule_node in catalog.system.units:
        for body_atom in rule_node.uses:
            hard = (
                body_atom.atom.negated
                or bool(rule_node.aggregates)
                or rule_node.op in ("<-", "<+-")
            )
            step = (rule_node.head, hard, rule_node.temporal)
            steps.setdefault(body_atom.node, {})[step] = None
    return {node: list(following) for node, following in steps.items()}


def _dependency_rows(catalog: Catalog) -> Iterator[Row]:
    for node, steps in _dependency_edges(catalog).items():
        for head in dict.fromkeys(head for head, _, _ in steps):
            yield node, head


def _transitive_closure(catalog: Catalog, marks: Callable[[bool, bool], bool]) -> Iterator[Row]:
    """Yield the pairs of collections that are connected by a path with a marked step."""
    steps = _dependency_edges(catalog)
    for start in catalog.system.nodes:
        seen: set[tuple[str, bool]] = set()
        queue = deque([(start, False)])
        while queue:
            node, marked = queue.popleft()
            for head, hard, later in steps.get(node, ()):
                state = (head, marked or marks(hard, later))
                if state not in seen:
                    seen.add(state)
                    queue.append(state)
        for node, marked in seen:
            if marked:
                yield start, node


def _reachability_rows(catalog: Catalog) -> Iterator[Row]:
    return _transitive_closure(catalog, lambda hard, later: True)


def _non_monotone_reachability_rows(catalog: Catalog) -> Iterator[Row]:
    return _transitive_closure(catalog, lambda hard, later: hard)


def _temporal_reachability_rows(catalog: Catalog) -> Iterator[Row]:
    return _transitive_closure(catalog, lambda hard, later: later)


KINDS: tuple[ir.Kind, ...] = (
    "table", "scratch", "channel", "periodic", "input", "output", "const", "roster",
    "invariant", "eventually",
)  # fmt: skip

RELATIONS: dict[str, CatalogEntry] = {
    relation.name: relation
    for relation in (
        CatalogEntry("collection", ("C", "Kind", "Role"), "every collection", _collection_rows),
        CatalogEntry(
            "column",
            ("C", "Number", "Name", "Type", "Key"),
            "the columns of C; Key is 'key', 'value', or 'set' if C has no key",
            _column_rows,
        ),
        *(
            CatalogEntry(kind, ("C",), f"collections of kind {kind}", _rows_of_kind(kind))
            for kind in KINDS
        ),
        CatalogEntry("durable", ("C",), "tables that are stored on disk", _durable_rows),
        CatalogEntry(
            "persisted", ("C",), "tables, and what a frame rule persists", _persisted_rows
        ),
        CatalogEntry("asynchronous", ("C",), "what messages or inputs reach", _asynchronous_rows),
        CatalogEntry("rule", ("R", "Head", "Op"), "every rule", _rule_rows),
        CatalogEntry(
            "place", ("R", "File", "Line"), "the file and line of a rule", _rule_location_rows
        ),
        CatalogEntry(
            "uses",
            ("R", "C", "Polarity", "Literal"),
            "the collections that a rule reads; Polarity is '+', '-' or 'aggregate'",
            _body_atom_rows,
        ),
        CatalogEntry("mode", ("C", "Mode"), "the mode of a collection", _mode_rows),
        CatalogEntry(
            "rule_mode", ("R", "Mode"), "the mode of the rows it derives", _rule_mode_rows
        ),
        CatalogEntry(
            "stratum", ("C", "N"), "the stratum of a collection within a tick", _stratum_rows
        ),
        CatalogEntry(
            "cluster",
            ("N", "C"),
            "members of non-monotone cycles through later ticks",
            _temporal_cluster_rows,
        ),
        CatalogEntry("verdict", ("C", "Word"), "the verdicts", _verdict_rows),
        CatalogEntry(
            "label", ("C", "Label"), "how far replicas may disagree about it", _label_rows
        ),
        CatalogEntry("point", ("P", "Kind", "R"), "points of order and their rules", _point_rows),
        CatalogEntry(
            "gate", ("P", "Column"), "the columns within which its order matters", _scope_rows
        ),
        CatalogEntry(
            "blame",
            ("P", "Channel", "C"),
            "the channel or input through which a point affects a verdict",
            _blame_rows,
        ),
        CatalogEntry("fix", ("P", "Number", "Cost", "Text"), "the fixes for a point", _fix_rows),
        CatalogEntry("depends", ("A", "B"), "some rule reads A and derives B", _dependency_rows),
        CatalogEntry(
            "reaches", ("A", "B"), "B depends on A, directly or indirectly", _reachability_rows
        ),
        CatalogEntry(
            "reaches_negated",
            ("A", "B"),
            "the same, through a negation, aggregate, deletion or overwrite",
            _non_monotone_reachability_rows,
        ),
        CatalogEntry(
            "reaches_later",
            ("A", "B"),
            "the same, through a later tick or another node",
            _temporal_reachability_rows,
        ),
    )
}
