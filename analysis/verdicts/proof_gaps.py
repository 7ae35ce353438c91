"""Explains missing proofs.

Given a point of order, this file names the fact that has no proof.  Given a gap in a proof, it
finds the points of order that may explain the gap.
"""

from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.points_of_order import OrderFinding, PointKind
from bloomish.analysis.proofs import syntactic_monotonicity
from bloomish.analysis.proofs.log_determined_collections import follows_a_log
from bloomish.analysis.proofs.normal_form import REMOVING, Place, slice_of
from bloomish.analysis.proofs.proof_result import ProofGap
from bloomish.analysis.verdicts.blame import Blame
from bloomish.analysis.verdicts.key_conflict_losses import RACES
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence, gap_text

LATE = "the log may deliver the next command before the last one has taken full effect"
MISSING = {
    PointKind.LATCH: "this rule adds the same rows to {head} in every order of arrival",
    PointKind.EXPORT: "this rule sends the same rows on {head} in every order of arrival",
    PointKind.FINAL_OUTPUT: "this rule hands out the same rows in every order of arrival",
    PointKind.DELETE_RACE: "the order of inserts and deletions does not matter for {head}",
    PointKind.OVERWRITE: "the order of the writes to {head} does not matter",
    PointKind.KEY_RACE: "all rows for {head} with the same key are equal",
    PointKind.UNGUARDED_JOIN: "the rows that this rule joins always meet in one tick",
    PointKind.CLOCK: "{head} ends the same whenever this rule runs",
    PointKind.CHOICE: "the choice is the same whichever rows share a tick",
    PointKind.PARTIAL_TOTAL: "the aggregate is the same whichever rows share a tick",
    PointKind.LATE_EFFECT: "each command takes full effect before the log delivers the next one",
    PointKind.SENT_ONCE: "a lost row of {head} is sent again, or does not matter",
    PointKind.FORGOTTEN: "the rows of {through} come back after a crash, or do not matter",
}
"""For each kind of point of order, the fact that would make the rule harmless."""
IRREVERSIBLE = (PointKind.LATCH, PointKind.EXPORT, PointKind.FINAL_OUTPUT)


def missing_fact(system: AnalysisGraph, finding: OrderFinding) -> str:
    """Return the fact about a rule that has no proof, or "" if the finding says that itself."""
    if finding.is_gap:
        return ""
    head, through = (
        system.nodes[id].collection.name if id else ""
        for id in (system.units[finding.unit].head, finding.through)
    )
    if finding.kind in IRREVERSIBLE and through and finding.rule == "T5":
        return f"{through} is final when this rule reads it"
    has_key = bool(system.nodes[system.units[finding.unit].head].keys)
    kind = PointKind.LATCH if finding.kind is PointKind.KEY_RACE and not has_key else finding.kind
    return MISSING[kind].format(head=head, through=through)


def findings_for_gap(
    gap: ProofGap, blame: Blame, evidence: VerdictEvidence
) -> tuple[OrderFinding, ...]:
    """Return the findings that may explain a gap; there is at least one.

    `blame` has all findings of the inference, including the findings that proofs later withdrew.
    """
    is_key = gap.is_about_a_key
    places = [gap.place] if is_key else slice_of(gap.place)
    found = [
        finding
        for place in places
        for conclusion in blame.by_head.get(place.id, ())
        if _rule_fills_place(conclusion.unit, place)
        for finding in conclusion.findings
        if (finding.kind in RACES if is_key else finding.kind is not PointKind.KEY_RACE)
        if place is gap.place or not evidence.prover.prove_function(place)
    ]
    return tuple(dict.fromkeys(found)) or (
        _nearest_non_monotone_finding(gap, blame.system, evidence),
    )


def _rule_fills_place(rule_node: RuleNode, place: Place) -> bool:
    if place.senders:
        return rule_node.op == "<~"
    return rule_node.role == place.role.name and (rule_node.op == "<~") == place.name.endswith("~")


def _nearest_non_monotone_finding(
    gap: ProofGap, system: AnalysisGraph, evidence: VerdictEvidence
) -> OrderFinding:
    """Return a finding for the nearest rule that is not monotone, or else the nearest rule."""
    places = slice_of(gap.place)
    units = [(place, rule_node) for place in places for rule_node in system.producers[place.id]]
    if gap.fact == "IN TIME":
        entering = (rule_node for _, rule_node in units)
        rule_node = next(entering, None) or system.readers[gap.place.id][0]
        return OrderFinding(rule_node.id, PointKind.EXPORT, "R14", gap.why)
    if gap.is_about_a_key:
        adding = (rule_node for _, rule_node in units if rule_node.op != "<-")
        return OrderFinding(next(adding).id, PointKind.KEY_RACE, "T11", gap_text(gap), is_gap=True)
    doubtful = (
        rule_node
        for place, rule_node in units
        for rule in place.rules
        if rule.name == rule_node.rule.name and not place.constant
        if (shape := syntactic_monotonicity.as_monotone_rule(place.role, rule)) is None
        or shape.joins
    )
    readers = system.readers[gap.place.id]
    rule_node = next(doubtful, None) or next(
        iter((*(other for _, other in units), *readers, *system.units))
    )
    if gap.fact == "ENDS" and follows_a_log(gap.place):
        return OrderFinding(rule_node.id, PointKind.LATE_EFFECT, "T14", LATE)
    if rule_node.op in REMOVING:
        kind = PointKind.DELETE_RACE if rule_node.op == "<-" else PointKind.OVERWRITE
    elif system.nodes[rule_node.head].kind == "output":
        kind = PointKind.FINAL_OUTPUT
    else:
        kind = PointKind.EXPORT if rule_node.op == "<~" else PointKind.LATCH
    through = (body_atom.node for body_atom in (*rule_node.negatives, *rule_node.positives))
    changing = next((id for id in through if id in system.asynchronous_collections), "")
    return OrderFinding(rule_node.id, kind, "T5", gap_text(gap), through=changing, is_gap=True)
