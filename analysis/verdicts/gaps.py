"""Points of order for a verdict without a proof, for which the inference has none."""

from __future__ import annotations

from bloomish.analysis.findings import Finding, PointKind
from bloomish.analysis.graph import System, Unit
from bloomish.analysis.proofs import core
from bloomish.analysis.proofs.normal import REMOVING, Place, slice_of
from bloomish.analysis.proofs.proof import Gap
from bloomish.analysis.proofs.sequences import follows_a_log
from bloomish.analysis.verdicts.blame import Blame
from bloomish.analysis.verdicts.evidence import Evidence, gap_text
from bloomish.analysis.verdicts.rejections import RACES

LATE = "the log may deliver the next command before the last one has taken full effect"


def findings_of(gap: Gap, blame: Blame, evidence: Evidence) -> tuple[Finding, ...]:
    """Return the findings that may explain a gap; there is at least one.

    `blame` has those of the inference before any proof has withdrawn one.
    """
    is_key = gap.is_about_a_key
    found = [
        finding
        for place in ([gap.place] if is_key else slice_of(gap.place))
        for conclusion in blame.by_head.get(evidence.id(place), ())
        if _fills(conclusion.unit, place)
        for finding in conclusion.findings
        if (finding.kind in RACES if is_key else finding.kind is not PointKind.KEY_RACE)
        if place is gap.place or not evidence.prover.function(place)
    ]
    return tuple(dict.fromkeys(found)) or (_nearest(gap, blame.system, evidence),)


def _fills(unit: Unit, place: Place) -> bool:
    if place.senders:
        return unit.op == "<~"
    return unit.role == place.role.name and (unit.op == "<~") == place.name.endswith("~")


def _nearest(gap: Gap, system: System, evidence: Evidence) -> Finding:
    """Return a finding for the nearest rule that is not monotone, or else the nearest rule."""
    places = slice_of(gap.place)
    units = [(place, unit) for place in places for unit in system.producers[evidence.id(place)]]
    if gap.fact == "IN TIME":
        entering = (unit for _, unit in units)
        unit = next(entering, None) or system.readers[evidence.id(gap.place)][0]
        return Finding(unit.id, PointKind.EXPORT, "R14", gap.why)
    if gap.is_about_a_key:
        adding = (unit for _, unit in units if unit.op != "<-")
        return Finding(next(adding).id, PointKind.KEY_RACE, "T11", gap_text(gap))
    doubtful = (
        unit
        for place, unit in units
        for rule in place.rules
        if rule.name == unit.rule.name and not place.constant
        if (shape := core.shape(place.role, rule)) is None or shape.joins
    )
    readers = system.readers[evidence.id(gap.place)]
    unit = next(doubtful, None) or next(iter((*(u for _, u in units), *readers, *system.units)))
    if gap.fact == "ENDS" and follows_a_log(gap.place):
        return Finding(unit.id, PointKind.LATE_EFFECT, "T14", LATE)
    if unit.op in REMOVING:
        kind = PointKind.DELETE_RACE if unit.op == "<-" else PointKind.OVERWRITE
    elif system.nodes[unit.head].kind == "output":
        kind = PointKind.FINAL_OUTPUT
    else:
        kind = PointKind.EXPORT if unit.op == "<~" else PointKind.LATCH
    through = (use.node for use in (*unit.negatives, *unit.positives))
    changing = next((id for id in through if id in system.asynchronous), "")
    return Finding(unit.id, kind, "T5", gap_text(gap), through=changing)
