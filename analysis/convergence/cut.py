"""The second question: do replicas agree, whatever they were told?

A collection whose result depends on the order of arrival may depend on it only through choices that
all nodes are told. Then the rules that make these choices are left out, and what is told counts as
an input. The same inference, run again, says what follows from equal inputs.
"""

from __future__ import annotations

from bloomish.analysis.convergence.told import Told
from bloomish.analysis.graph import System
from bloomish.analysis.inference import Inference, infer


def infer_from_told(inference: Inference, told: Told) -> Inference:
    """Infer the modes again, with everything that is told as an input."""
    system = System(inference.system.target, told.all)
    return infer(system, whole=inference.known)
