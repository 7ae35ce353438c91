"""Old names from what is now `core/evaluation.py`."""

from bloomish.programs.serving.core.evaluation import Evaluation

__all__ = ["Evaluation"]
