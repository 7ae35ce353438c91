"""Runs tests again and again, each time in a fork of one process that has imported them.

For each line of its input, it answers with a line: the exit code of pytest, or 1 if it was killed.
"""

from __future__ import annotations

import os
import resource
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.mutation.copies import environment

SECONDS = 20
"""Processor time that a test may take. Without a mutant, none takes a third of it."""
MEMORY = 4 << 30
READ_AGAIN = ("bloomish.programs", "bloomish.analysis.coordinat", "tests.programs")


class Forks:
    """The process, as the one who asks sees it."""

    def __init__(self, tree: Path, tests: Sequence[str]) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", __name__, *tests],
            cwd=tree,
            env=environment(tree),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def succeed(self) -> bool:
        """Run the tests, and return whether they pass."""
        assert self._process.stdin is not None and self._process.stdout is not None
        print(file=self._process.stdin, flush=True)
        return self._process.stdout.readline() == "0\n"


class Limits:
    """A plugin of pytest that lets the system kill a test which never ends."""

    def pytest_runtest_logstart(self) -> None:
        used = resource.getrusage(resource.RUSAGE_SELF)
        seconds = int(used.ru_utime + used.ru_stime) + SECONDS
        resource.setrlimit(resource.RLIMIT_CPU, (seconds, resource.RLIM_INFINITY))


def _forget_programs() -> None:
    """Let each fork import the programs again, and all that has imported them."""
    for name in [name for name in sys.modules if name.startswith(READ_AGAIN)]:
        package, _, last = name.rpartition(".")
        vars(sys.modules.get(package, sys)).pop(last, None)
        del sys.modules[name]


def main(tests: Sequence[str]) -> None:
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    options = ["-x", "-q", "-p", "no:cacheprovider", *tests]
    pytest.main(["--collect-only", *options])
    _forget_programs()
    for _ in sys.stdin:
        child = os.fork()
        if not child:
            resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
            os._exit(pytest.main(options, plugins=[Limits()]))
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        print(code if code >= 0 else 1, file=answers, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
