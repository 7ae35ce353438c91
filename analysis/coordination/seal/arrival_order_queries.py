"""Finds rules that ask what arrived before some event, which no seal can answer.

An auction house accepts a bid if the item is not `closed`.  When the item is closed, the best bid
wins.  With a seal, the house would first wait until it knows all closed items, and then accept bids
only for the items that never close.  So nothing would ever be sold.  Only a log can say which bids
came in time.
"""

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.properties.lineage import Lineage


def find_arrival_order_query(
    system: AnalysisGraph, lineage: Lineage, rule_node: RuleNode
) -> tuple[BodyAtom, RuleNode] | None:
    """Return a negated atom of `rule_node`, and a second rule that could never fire after a seal.

    The second rule joins the first rule's result with a row that had to be missing for that result.

    Invariants do not count as such a rule, because they say that the join has no match.
    """
    readers = [
        judged_unit
        for judged_unit in system.judged_rules
        if system.nodes[judged_unit.head].kind != "invariant"
    ]
    for absent in rule_node.negatives:
        for reader in readers:
            if any(
                _joins_result_with_negated_row(lineage, rule_node, absent, result, present)
                for result in reader.positives
                for present in reader.positives
                if present is not result
            ):
                return absent, reader
    return None


def _joins_result_with_negated_row(
    lineage: Lineage, rule_node: RuleNode, absent: BodyAtom, result: BodyAtom, present: BodyAtom
) -> bool:
    """Return whether two atoms join a rule's result with the row that the rule negates."""
    accepted = lineage.copied_columns(result.node, rule_node.head)
    came = lineage.copied_columns(present.node, absent.node)
    if accepted is None or came is None:
        return False

    def joins(column: int, value: ir.Expr) -> bool:
        places = {at for at, argument in enumerate(rule_node.rule.args) if argument == value}
        mine = [result.atom.args[at] for at, origins in accepted.items() if origins & places]
        others = [present.atom.args[at] for at, origins in came.items() if column in origins]
        return any(expr in others for expr in mine if not isinstance(expr, ir.Wild))

    return all(
        joins(column, value)
        for column, value in enumerate(absent.atom.args)
        if not isinstance(value, ir.Wild)
    )
