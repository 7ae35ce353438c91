"""What the inference alone says about a program: modes, points of order and derivations.

It explains verdicts and decides none, so its tests need no proofs, and no solver.
"""

from bloomish.analysis.graph import System
from bloomish.analysis.inference import infer
from bloomish.analysis.result import Report
from bloomish.analysis.verdicts.verdict import _Judge


def inferred(target) -> Report:
    """Return a report without verdicts."""
    inference = infer(System(target), verbose=True)
    system = inference.system
    judge = _Judge(inference, system.sizes)
    for id in system.sinks:
        lost = map(judge._lost, judge.deliveries.behind(id))
        for finding in (*judge._answer(id, judge.blame).findings, *lost):
            judge._point(finding, judge.blame)
    modes = {id: mode.word for id, mode in inference.modes.items()}
    points = tuple(judge.points.values())
    return Report(system.name, (*system.roles,), (), points, modes, (), judge._derivations())
