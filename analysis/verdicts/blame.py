"""Finds the points of order that affect a collection, and the paths from channels to them."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache, cached_property
from pathlib import Path

from bloomish.analysis.check_result import Hop
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Conclusion, Inference
from bloomish.analysis.monotonicity_modes import FLUX, NONDET, mode_label
from bloomish.analysis.points_of_order import OrderFinding, PointKind, RetractionOrigin
from bloomish.analysis.verdicts.key_conflict_losses import key_race_rejections

SHIPPED = Path(__file__).resolve().parents[2] / "programs"
"""The folder of the modules that come with bloomish."""


class Blame:
    """Finds the points of order behind a verdict.

    If the inference takes some collections as given, paths still lead through the `whole` graph.
    """

    def __init__(self, inference: Inference, full_graph: AnalysisGraph | None = None) -> None:
        self.inference = inference
        self.system = full_graph or inference.system
        self.by_head: dict[str, list[Conclusion]] = {}
        for conclusion in inference.conclusions:
            self.by_head.setdefault(conclusion.unit.head, []).append(conclusion)
        self._reach: dict[str, tuple[OrderFinding, ...]] = {}
        self._entries: dict[OrderFinding, tuple[Hop, ...]] = {}
        self._trees: dict[str, Tree] = {}
        self._hops: dict[tuple[str, str], list[Hop]] = {}

    @cached_property
    def key_races_by_collection(self) -> Mapping[str, tuple[OrderFinding, ...]]:
        """Maps each collection to the key races that may reject a row which feeds it."""
        return key_race_rejections(self.inference)

    def nearest_findings(self, collection: str) -> tuple[OrderFinding, ...]:
        """Return the findings that make a collection depend on the schedule, the nearest first."""
        reached: dict[OrderFinding, None] = {}
        seen = {collection: None}
        queue = deque([collection])
        while queue:
            node = queue.popleft()
            for finding in self._findings_at(node):
                reached[finding] = None
            for conclusion in self.by_head.get(node, ()):
                if conclusion.mode is not NONDET:
                    continue
                for body_atom in conclusion.unit.uses:
                    if (
                        self.inference.modes[body_atom.node] is NONDET
                        and body_atom.node not in seen
                    ):
                        seen[body_atom.node] = None
                        queue.append(body_atom.node)
        return tuple(reached) or tuple(self._cycle_findings(seen))

    def _findings_at(self, node: str) -> tuple[OrderFinding, ...]:
        if node not in self._reach:
            conclusions = self.by_head.get(node, [])
            findings = [finding for conclusion in conclusions for finding in conclusion.findings]
            if (
                not findings
                and not any(conclusion.mode is NONDET for conclusion in conclusions)
                and conclusions
            ):
                findings = [self._combined_rules_finding(node, conclusions)]
            self._reach[node] = tuple(findings)
        return self._reach[node]

    def _cycle_findings(self, nodes: Iterable[str]) -> Iterator[OrderFinding]:
        """Yield a finding for a cycle in which each rule is harmless on its own.

        In such a cycle every rule ends as `Nondet`. The rules that feed the cycle from outside keep
        their modes, and show what is mixed.
        """
        for node in nodes:
            conclusions = self.by_head.get(node, [])
            fine = [conclusion for conclusion in conclusions if conclusion.mode is not NONDET]
            if fine and len(fine) < len(conclusions):
                # Prefer a rule that hands rows to a module, because the module's promise does not
                # cover such a rule.
                gives = self.inference.known.contracts.feeds_module
                rest = next(
                    conclusion for conclusion in reversed(conclusions) if conclusion.mode is NONDET
                )
                rest = next(
                    (conclusion for conclusion in conclusions if gives(conclusion.unit)), rest
                )
                modes = sorted({mode_label(conclusion.mode.word) for conclusion in fine})
                why = (
                    f"its rules mix {' and '.join(modes)} rows with rows whose time of arrival "
                    "depends on the schedule"
                )
                kind = PointKind.FINAL_OUTPUT if self._is_output(node) else PointKind.LATCH
                yield OrderFinding(rest.unit.id, kind, "T1", why)
                return

    def _combined_rules_finding(self, node: str, conclusions: list[Conclusion]) -> OrderFinding:
        """Return a finding for a collection whose rules are harmless alone, but not together."""
        modes = sorted({mode_label(conclusion.mode.word) for conclusion in conclusions})
        rule_node = conclusions[-1].unit
        kind = PointKind.FINAL_OUTPUT if self._is_output(node) else PointKind.LATCH
        why = f"its rules mix {' and '.join(modes)} rows in one collection"
        origin = next((other for conclusion in conclusions for other in conclusion.origins), None)
        return OrderFinding(
            rule_node.id, kind, "T1", why, origin.gate if origin else (), "", origin
        )

    def _is_output(self, node: str) -> bool:
        return self.system.nodes[node].kind == "output"

    def retraction_origin(self, finding: OrderFinding) -> RetractionOrigin | None:
        """Return the nearest rule that may take back the rows behind a finding, or None."""
        if finding.origin is not None:
            return finding.origin
        seen = {finding.through}
        queue = deque([finding.through])
        while queue:
            for conclusion in self.by_head.get(queue.popleft(), ()):
                if conclusion.origins:
                    return conclusion.origins[-1]
                for body_atom in conclusion.unit.uses:
                    if self.inference.modes[body_atom.node] is FLUX and body_atom.node not in seen:
                        seen.add(body_atom.node)
                        queue.append(body_atom.node)
        return None

    def path_from_input(self, finding: OrderFinding) -> tuple[Hop, ...]:
        """Return the path from the nearest channel or input to the head of the finding's rule.

        The path leads through the negated or aggregated collection, because a fix would order or
        seal that collection.
        """
        if finding not in self._entries:
            self._entries[finding] = self._compute_path_from_input(finding)
        return self._entries[finding]

    def _compute_path_from_input(self, finding: OrderFinding) -> tuple[Hop, ...]:
        rule_node = self.system.units[finding.unit]
        origin = self.retraction_origin(finding)
        system = self.system
        starts = [origin.node if origin else "", finding.through]
        starts = [start for start in starts if start in system.asynchronous_collections][:1]
        if not starts:
            starts = [
                body_atom.node
                for body_atom in rule_node.uses
                if body_atom.node in system.asynchronous_collections
            ]
        way = _shortest_path(
            starts,
            lambda node: (
                (body_atom.node, producer)
                for producer in system.producers[node]
                for body_atom in producer.uses
                if body_atom.node in system.asynchronous_collections
            ),
            lambda node: system.nodes[node].kind in ("channel", "input"),
        )
        hops = [self._make_hop(node, by) for node, by in _reverse_path(way)]
        if origin and origin.unit != finding.unit:
            first = system.units[origin.unit]
            hops.append(self._make_hop(first.head, first))
            onward = self._path_between(first.head, finding.through or rule_node.head)
            hops += onward[1:]
        last = self._make_hop(rule_node.head, rule_node)
        return tuple(hops) if hops[-1:] == [last] else (*hops, last)

    def _make_hop(self, collection: str, by: RuleNode | None) -> Hop:
        if by is None:
            return Hop(collection)
        return Hop(collection, by.rule.name, shipped_protocol(self.system, by))

    def _path_between(self, start: str, goal: str) -> list[Hop]:
        if start not in self._trees:
            readers = self.system.readers
            self._trees[start] = _breadth_first_search(
                [start], lambda node: ((reader.head, reader) for reader in readers[node])
            )[0]
        if (start, goal) not in self._hops:
            way = _path_to_start(goal, self._trees[start])
            self._hops[start, goal] = [self._make_hop(node, by) for node, by in reversed(way)]
        return self._hops[start, goal]

    def blame_path(self, finding: OrderFinding, collection: str) -> tuple[Hop, ...]:
        """Return the path from a channel or input, through the finding's rule, to a collection."""
        rule_node = self.system.units[finding.unit]
        return (*self.path_from_input(finding), *self._path_between(rule_node.head, collection)[1:])


def shipped_protocol(system: AnalysisGraph, rule_node: RuleNode) -> str:
    """Return the module of a rule if it is part of a protocol that comes with bloomish, or ""."""
    return (
        _shipped_module(rule_node.rule.span.file) if system.program(rule_node.role).guards else ""
    )


@cache
def _shipped_module(file: str) -> str:
    """Return the module of bloomish that a file belongs to, or "".

    The programs of the book do not count, because their rules are meant to be read.
    """
    path = Path(file).resolve()
    if not file or not path.is_relative_to(SHIPPED) or path.is_relative_to(SHIPPED / "book"):
        return ""
    if path.parent == SHIPPED / "protocols":
        return path.stem
    return path.relative_to(SHIPPED).parts[0].removesuffix(".py")


RulePath = list[tuple[str, RuleNode | None]]
Tree = dict[str, tuple[str, RuleNode] | None]
"""Maps each node that a search has reached to its predecessor and the rule between them.  A start
maps to None."""


def _shortest_path(
    starts: Iterable[str],
    neighbours: Callable[[str], Iterable[tuple[str, RuleNode]]],
    is_goal: Callable[[str], bool],
) -> RulePath:
    """Return the shortest way from a start to a goal, each node with the rule that led to it."""
    tree, goal = _breadth_first_search(starts, neighbours, is_goal)
    return _path_to_start(goal, tree)[::-1]


def _breadth_first_search(
    starts: Iterable[str],
    neighbours: Callable[[str], Iterable[tuple[str, RuleNode]]],
    is_goal: Callable[[str], bool] = lambda node: False,
) -> tuple[Tree, str]:
    """Search breadth first.  Return how each node was reached, and the first goal, or ""."""
    came: Tree = dict.fromkeys(starts)
    queue = deque(came)
    while queue:
        node = queue.popleft()
        if is_goal(node):
            return came, node
        for other, rule_node in neighbours(node):
            if other not in came:
                came[other] = (node, rule_node)
                queue.append(other)
    return came, ""


def _path_to_start(goal: str, tree: Tree) -> RulePath:
    """Return the way from a goal back to the start, each node with the rule that led to it."""
    way: RulePath = []
    while goal in tree:
        step = tree[goal]
        way.append((goal, step[1] if step else None))
        if step is None:
            break
        goal = step[0]
    return way


def _reverse_path(way: RulePath) -> RulePath:
    """Reverse a way that was searched backwards, so that each rule is listed at its own head."""
    turned: RulePath = []
    before: RuleNode | None = None
    for node, rule_node in reversed(way):
        turned.append((node, before))
        before = rule_node
    return turned
