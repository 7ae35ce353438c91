"""The list of all scenarios."""

import ast
import inspect
from collections.abc import Callable
from typing import NamedTuple

from tests.operations.advice.kinds import Kind


class Scenario(NamedTuple):
    play: Callable
    kinds: tuple[Kind, ...]
    """The first one may run in CI, and the others run in the campaign."""
    begins: bool
    is_in_ci: bool

    @property
    def phrases(self):
        nodes = ast.walk(ast.parse(inspect.getsource(self.play)))
        texts = (node.value for node in nodes if isinstance(node, ast.Constant))
        return {text for text in texts if isinstance(text, str) and "`bloomish " in text}


SCENARIOS: list[Scenario] = []


def scenario(*kinds, begins=True, is_in_ci=True):
    """Add a scenario.  With `begins`, it gets a healthy cluster that has the word "first".

    Only a dear scenario that has come with no repair may stay out of CI.
    """

    def add(play):
        SCENARIOS.append(Scenario(play, kinds, begins, is_in_ci))
        return play

    return add
