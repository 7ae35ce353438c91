"""What the inference alone says about a program: modes, points of order and derivations.

It explains verdicts and decides none, so its tests need no proofs, and no solver.
"""

from bloomish.analysis.graph import System
from bloomish.analysis.inference import infer
from bloomish.analysis.result import Report
from bloomish.analysis.verdicts.verdict import conclude


def inferred(target) -> Report:
    inference = infer(System(target), verbose=True)
    return conclude(inference, inference.system.sizes)
