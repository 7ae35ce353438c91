"""Checks a plan whose points the table of `decisions.py` has decided.

Before that, `subtracting_pass.py` decides the channels and the further queues.
"""

from bloomish.analysis.coordination.attempt.mechanism import Mechanism, PlanFindings
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.decisions import listed_mechanisms


def check_plan(attempt: PlanAttempt) -> PlanFindings:
    """Let each mechanism finalize its insertions, and check a finished attempt."""
    attempt.insertions = [
        insertion.finalize(attempt) if isinstance(insertion, Mechanism) else insertion
        for insertion in attempt.insertions
    ]
    findings = PlanFindings([*attempt.all_refusals()])
    for mechanism in listed_mechanisms():
        mechanism.check(attempt, findings)
    return findings
