"""Models of a formula, from which services make examples.  No verdict depends on this file."""

from bloomish.analysis.logic.solver import model
from bloomish.analysis.logic.values import scalar_near

__all__ = ["model", "scalar_near"]
