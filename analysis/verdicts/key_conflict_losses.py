"""Finds the collections that miss a row because the row caused a key conflict elsewhere.

A row that causes a key conflict is rejected as a whole, so no rule sees it:

    owner(name, who) <= claim(_, name, who)     # the second claim of a name is a key conflict
    asked(who) <= claim(_, _, who)              # so this table never sees it

Two replicas may reject different claims, so `asked` depends on the order of arrival as `owner`
does.
"""

from collections.abc import Iterable, Iterator, Mapping

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.inference_rules.false_positive_refinements import have_disjoint_keys
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.points_of_order import OrderFinding, PointKind
from bloomish.analysis.properties.functional_dependencies import DependencyScope
from bloomish.analysis.verdicts.protocol_verdicts import protocol_descriptions
from bloomish.ir.walk import conjuncts

RACES = (PointKind.KEY_RACE, PointKind.OVERWRITE)
ENTRIES = ("channel", "input")
"""Kinds of collections whose rows a node may reject."""


def key_race_rejections(inference: Inference) -> Mapping[str, tuple[OrderFinding, ...]]:
    """Map each collection to the key races that may reject a row which feeds it.

    Races that a protocol guards are left out.
    """
    found: dict[str, dict[OrderFinding, None]] = {}
    for conclusion in inference.conclusions:
        races = [finding for finding in conclusion.findings if finding.kind in RACES]
        rule_node = conclusion.unit
        if (
            races
            and not protocol_descriptions(inference, rule_node)
            and _may_conflict(inference, rule_node)
        ):
            for collection in _collections_missing_row(inference.system, rule_node):
                found.setdefault(collection, {}).update(dict.fromkeys(races))
    return {collection: tuple(races) for collection, races in found.items()}


def _may_conflict(inference: Inference, rule_node: RuleNode) -> bool:
    """Return whether a rule may cause a key conflict.

    A rule with `<=` or `<+` can conflict with any row of the table.  A rule with `<+-` can conflict
    only with a row that another rule or another message gives the table in the same tick.
    """
    head = inference.system.nodes[rule_node.head]
    if rule_node.op != "<+-":
        return rule_node.op != "<-"
    rivals = [
        producer
        for producer in inference.system.producers[rule_node.head]
        if producer is not rule_node and producer.op != "<-"
    ]
    dependencies = inference.known.dependencies
    determined = dependencies.determined_head_columns(
        rule_node, frozenset(head.keys), DependencyScope.TICK
    )
    return not determined.issuperset(head.plain_value_columns) or not all(
        have_disjoint_keys(rule_node, rival, head.keys) for rival in rivals
    )


def _collections_missing_row(system: AnalysisGraph, race: RuleNode) -> Iterable[str]:
    """Return the collections that miss a row if a rule with a key race makes a node reject it."""
    return system.downstream_collections(
        reader.head
        for read, entry in _rejectable_atoms(system, race)
        for reader in system.readers[entry.node]
        if reader is not race
        and reader.role == race.role
        and any(
            _may_read_same_row(read, entry, reader, body_atom) for body_atom in reader.positives
        )
    )


def _rejectable_atoms(system: AnalysisGraph, race: RuleNode) -> Iterator[tuple[RuleNode, BodyAtom]]:
    """Yield each atom on a channel or input that feeds the rule `race` within one tick."""
    seen = {race.id}
    queue = [race]
    while queue:
        rule_node = queue.pop()
        for body_atom in rule_node.positives:
            if system.nodes[body_atom.node].kind in ENTRIES:
                yield rule_node, body_atom
                continue
            new = [
                producer
                for producer in system.producers[body_atom.node]
                if producer.op == "<=" and producer.id not in seen
            ]
            seen.update(producer.id for producer in new)
            queue += new


def _may_read_same_row(
    first: RuleNode, body_atom: BodyAtom, second: RuleNode, other: BodyAtom
) -> bool:
    """Return whether two rules may read the same row: no constant in a column tells them apart."""
    ours, theirs = _required_constants(first, body_atom), _required_constants(second, other)
    return body_atom.node == other.node and all(
        ours[place] == theirs[place] for place in ours.keys() & theirs.keys()
    )


def _required_constants(rule_node: RuleNode, body_atom: BodyAtom) -> dict[int, ir.Const]:
    """Return the constants that a rule wants in the columns of an atom."""
    equal = {}
    for condition in rule_node.conditions:
        for test in conjuncts(condition.test):
            if isinstance(test, ir.Binary) and test.op == "==":
                sides = (test.left, test.right), (test.right, test.left)
                equal.update({a: b for a, b in sides if isinstance(b, ir.Const)})
    wanted = {place: equal.get(arg, arg) for place, arg in enumerate(body_atom.atom.args)}
    return {place: arg for place, arg in wanted.items() if isinstance(arg, ir.Const)}
