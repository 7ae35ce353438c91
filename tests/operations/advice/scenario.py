"""The list of all scenarios."""

import ast
import inspect
from collections.abc import Callable
from typing import NamedTuple

from tests.operations.advice.kinds import Kind


class Scenario(NamedTuple):
    play: Callable
    kinds: tuple[Kind, ...]
    """The first one runs in CI, and the others in the campaign."""
    begins: bool

    @property
    def phrases(self):
        nodes = ast.walk(ast.parse(inspect.getsource(self.play)))
        texts = (node.value for node in nodes if isinstance(node, ast.Constant))
        return {text for text in texts if isinstance(text, str) and "`bloomish " in text}


SCENARIOS: list[Scenario] = []


def scenario(*kinds, begins=True):
    """Add a scenario.  With `begins`, it gets a healthy cluster that has the word "first"."""

    def add(play):
        SCENARIOS.append(Scenario(play, kinds, begins))
        return play

    return add
