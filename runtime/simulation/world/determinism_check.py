"""Detects a user function that returns two different results for the same arguments.

Each replica calls such a function for itself, so the replicas would differ. The check never calls a
function an extra time.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import update_wrapper
from typing import Any

from bloomish import ir
from bloomish.ir.python_references import Externals
from bloomish.runtime.node.replica.program_versions import OURS
from bloomish.runtime.simulation.world.work_limit import WORK_LIMIT

MOST_CALLS = 100_000
"""How many calls of one run are remembered."""
SHOWN = 80
"""How many characters of the arguments and of each result are shown."""


class DeterminismChecker:
    """Remembers the results of functions during one run."""

    def __init__(self) -> None:
        self._known: dict[tuple[object, str], tuple[object, object, str]] | None = None
        """Maps a function and the text of its arguments to the arguments, the result and its text.
        """
        self._found: dict[str, str] = {}
        self._reported: set[str] = set()

    def begin_run(self) -> None:
        """Begin a run.  Before the first one, nothing is remembered."""
        self._known = {}
        self._found = {}
        self._reported = set()

    def take_violations(self) -> dict[str, str]:
        """Return the functions that have newly given two results, each with an example."""
        found, self._found = self._found, {}
        self._reported.update(found)
        return found

    def wrap_externals(self, program: ir.Program, externals: Externals) -> Externals:
        """Return externals whose functions report to this watcher."""
        watched = {
            function.name: _WatchedFunction(externals.functions[function.name], self)
            for function in program.functions
            if not function.path.startswith(OURS) and function.name in externals.functions
        }
        return replace(externals, functions={**externals.functions, **watched})

    def call_and_compare(self, function: Callable[..., Any], arguments: tuple[object, ...]) -> Any:
        """Call a function, and compare what it returns or raises with an earlier call."""
        limit = WORK_LIMIT.get()
        if self._known is None:
            return limit.call(function, arguments) if limit else function(*arguments)
        shown = ", ".join(
            map(_safe_repr, arguments)
        )  # the text tells 1 from 1.0; equality does not
        try:
            result = limit.call(function, arguments) if limit else function(*arguments)
        except Exception as error:
            self._compare_result(
                function, shown, arguments, type(error), f"raised {type(error).__name__}"
            )
            raise
        self._compare_result(function, shown, arguments, result, f"returned {_safe_repr(result)}")
        return result

    def _compare_result(
        self, function: Any, shown: str, arguments: object, result: Any, text: str
    ) -> None:
        assert self._known is not None
        name = function.__name__
        known = self._known.get((function, shown))
        if known is None:
            if len(self._known) < MOST_CALLS:
                self._known[function, shown] = arguments, result, text
        elif known[2] != text and known[1] != result and known[0] == arguments:
            if name not in self._reported:
                call, first, second = (part[:SHOWN] for part in (shown, known[2], text))
                self._found.setdefault(name, f"{name}({call}) {first}, and then {second}")


def _safe_repr(value: object) -> str:
    try:
        return repr(value)
    except Exception:  # such as an int with too many digits
        return type(value).__name__


class _WatchedFunction:
    """A proxy for a function, which also forwards lookups of the function's module and globals."""

    def __init__(self, function: Callable[..., Any], watcher: DeterminismChecker) -> None:
        update_wrapper(self, function)
        self.__globals__ = getattr(function, "__globals__", {})
        self._function = function
        self._watcher = watcher

    def __call__(self, *arguments: object) -> Any:
        return self._watcher.call_and_compare(self._function, arguments)
