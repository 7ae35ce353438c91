"""What the inference alone says about a program: modes, points of order and derivations.

It explains verdicts and decides none, so its tests need no proofs, and no solver.
"""

from bloomish.analysis.check_result import Report
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.proofs.proof_result import proof_by
from bloomish.analysis.proofs.verdict_search import Judgement
from bloomish.analysis.verdicts.verdict_assignment import VerdictJudge
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence


class NoProofs(VerdictEvidence):
    fully_replicated_places = frozenset()

    def proved_about_rules(self, id):
        return None

    def is_replicated(self, id):
        return False


class Credulous(VerdictJudge):
    """Takes each word that the inference expects."""

    def _best_proved_verdict(self, id, guess):
        return Judgement(guess.word, (), proof_by("inference"))


def inferred(target) -> Report:
    system = AnalysisGraph(target)
    return Credulous(
        infer_modes(system, verbose=True), NoProofs(system, system.sizes)
    ).build_report()
