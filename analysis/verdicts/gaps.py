"""Points of order for a verdict without a proof, for which the inference has none."""

from __future__ import annotations

from bloomish.analysis.findings import Finding, PointKind
from bloomish.analysis.graph import Unit
from bloomish.analysis.inference import Inference, infer
from bloomish.analysis.proofs import core
from bloomish.analysis.proofs.normal import REMOVING, Place, slice_of
from bloomish.analysis.proofs.proof import Gap
from bloomish.analysis.verdicts.blame import Blame
from bloomish.analysis.verdicts.evidence import Evidence, gap_text
from bloomish.analysis.verdicts.rejections import RACES


class Gaps:
    """Finds the rules behind a gap: those that the inference flags if it makes no excuses."""

    def __init__(self, inference: Inference, evidence: Evidence) -> None:
        self.system, self.evidence = inference.system, evidence
        self.blame = Blame(infer(self.system, whole=inference.known, refined=False))

    def findings(self, gap: Gap) -> tuple[Finding, ...]:
        """Return the findings that may explain a gap; there is at least one."""
        places = slice_of(gap.place) if gap.fact != "ACCEPTS" else [gap.place]
        found = [
            (place, finding)
            for place in places
            for conclusion in self.blame.by_head.get(self.evidence.id(place), ())
            if self._fills(conclusion.unit, place)
            for finding in conclusion.findings
            if (
                finding.kind in RACES
                if gap.fact == "ACCEPTS"
                else finding.kind is not PointKind.KEY_RACE
            )
        ]
        prover = self.evidence.prover
        unproved = [one for place, one in found if place is gap.place or not prover.function(place)]
        return tuple(dict.fromkeys(unproved)) or (self._first(gap),)

    def _fills(self, unit: Unit, place: Place) -> bool:
        if place.senders:
            return unit.op == "<~"
        return unit.role == place.role.name and (unit.op == "<~") == place.name.endswith("~")

    def _first(self, gap: Gap) -> Finding:
        """Return a finding for the nearest rule that is not monotone, or else the nearest rule."""
        units = [
            (place, unit)
            for place in slice_of(gap.place)
            for unit in self.system.producers[self.evidence.id(place)]
        ]
        if gap.fact == "ACCEPTS":
            adding = (unit for _, unit in units if unit.op != "<-")
            return Finding(next(adding).id, PointKind.KEY_RACE, "T11", gap_text(gap))
        doubtful = (
            unit
            for place, unit in units
            for rule in place.rules
            if rule.name == unit.rule.name and not place.constant
            if (shape := core.shape(place.role, rule)) is None or shape.joins
        )
        readers = self.system.readers[self.evidence.id(gap.place)]
        unit = next(doubtful, None) or next(
            iter((*(u for _, u in units), *readers, *self.system.units))
        )
        if unit.op in REMOVING:
            kind = PointKind.DELETE_RACE if unit.op == "<-" else PointKind.OVERWRITE
        elif self.system.nodes[unit.head].kind == "output":
            kind = PointKind.FINAL_OUTPUT
        else:
            kind = PointKind.EXPORT if unit.op == "<~" else PointKind.LATCH
        through = (use.node for use in (*unit.negatives, *unit.positives))
        changing = next((id for id in through if id in self.system.asynchronous), "")
        return Finding(unit.id, kind, "T5", gap_text(gap), through=changing)
