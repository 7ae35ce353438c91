"""The result of `coordinate`."""

from dataclasses import dataclass

from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.check_result import Report, Verdict
from bloomish.analysis.convergence.unreplicated_inputs import local_input_warnings
from bloomish.analysis.coordination.plan.coordination_plan import CoordinationPlan, Unproved
from bloomish.analysis.coordination.plan.saved_plan import Step
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.ir.notebook_display import Displayed
from bloomish.notation.cluster import CompiledCluster


@dataclass(frozen=True, slots=True, repr=False)
class Coordinated(Displayed):
    """A target with its coordination, and the reports of `check` on it before and after."""

    plan: CoordinationPlan
    deployed: CompiledCluster
    before: Report
    after: Report
    needs: tuple[Need, ...] = ()
    """What the rules need under the guarantees, by the audit.  A refused plan is not audited."""
    steps: tuple[Step, ...] = ()
    """The edits that have made `deployed` of the user's deployment."""
    torn: frozenset[str] = frozenset()
    """The labels of the channels whose rows take turns, although a message should stay whole."""
    whole: frozenset[str] = frozenset()
    """The labels of the channels whose messages stay whole, although they lack `fifo=True`."""

    @property
    def open_needs(self) -> tuple[Need, ...]:
        """The needs that no mechanism, line or proof meets."""
        return tuple(need for need in self.needs if not need.met_by)

    @property
    def runs(self) -> bool:
        """Whether `run` starts the result.

        It does if every verdict that is still flagged merely lacks a proof, and has no known race.
        """
        flagged = sum(verdict.word == FLAGGED for verdict in self.after.verdicts)
        return flagged == len(self.plan.not_proved) and all(
            refusal.point for refusal in self.plan.refusals
        )

    @property
    def status(self) -> int:
        """The exit status of `coordinate`: 0 if all is proved and guaranteed, else 1."""
        is_guaranteed = not (self.plan.breaks_a_guarantee or self.open_needs or self.plan.questions)
        return self.after.status or int(not (self.runs and is_guaranteed))

    @property
    def strict_status(self) -> int:
        """The exit status of `coordinate --strict`: also 1 if there are `warnings`."""
        return self.status or int(bool(self.warnings))

    @property
    def warnings(self) -> list[str]:
        """The warnings about the whole plan, with source lines.  An insertion may have its own."""
        system = AnalysisGraph(self.deployed.deployment)
        doubted = (
            f"the invariant {invariant.collection} may break, and nothing is inserted for it: "
            f"{invariant.why}\n"
            '  help: state `assume("copies", ...)` for its tables, and let the rule that receives '
            "a message make the test, not the rule that sends it"
            for invariant in self.after.invariants
            if not (invariant.confluent or self.plan.insertions)
        )
        asked = {one.role for one in self.plan.questions if one.kind == "copies"}
        replicas = {role: size for role, size in system.sizes.items() if role not in asked}
        warnings = (*local_input_warnings(system, replicas), *doubted, *self.plan.warnings)
        return [*map(self.plan.rule_locations.rewrite, warnings)]

    @property
    def not_proved(self) -> tuple[Unproved, ...]:
        """The user's collections that lack a proof.

        Inserted collections are listed only if none of the user's lacks a proof.
        """
        own = {verdict.collection for verdict in self.written_verdicts}
        gaps = self.plan.not_proved
        return tuple(gap for gap in gaps if gap.collection in own) or gaps

    @property
    def written_verdicts(self) -> tuple[Verdict, ...]:
        """The verdicts after the insertion, without those on inserted collections."""
        written = self.before.modes.keys()
        return tuple(
            verdict
            for verdict in self.after.verdicts
            if {verdict.collection, verdict.collection.removeprefix(f"{verdict.role}.")} & written
        )
