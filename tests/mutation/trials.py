"""Asks the tests about the mutants that are behind switches, in forks that have imported them.

    python -m tests.mutation.trials MUTANTS FILE TEST...

A mutant only meets the tests that reach its statement. The survivors are written to the file.
"""

from __future__ import annotations

import json
import os
import resource
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from itertools import zip_longest
from multiprocessing import RawArray
from pathlib import Path
from typing import NoReturn

import pytest

from tests.mutation import switch
from tests.mutation.forks import MEMORY, SECONDS

OPTIONS = ("-x", "-qq", "--tb=line", "--assert=plain", "-p", "no:cacheprovider", "-p", "no:xdist")
AT_ONCE = int(os.environ.get("AT_ONCE") or os.cpu_count() or 1)
"""How many mutants are tried at the same time."""


def _processor_time() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


class Trials:
    """A plugin of pytest that runs the tests once without a mutant, and then against each."""

    def __init__(self, count: int, tests: Sequence[str]) -> None:
        self.count, self.tests = count, tests
        self.survivors: list[int] = []
        self.catches: Counter[int] = Counter()
        """How many mutants each test has noticed."""

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed or not session.items:
            raise SystemExit(1)
        self.items = session.items
        self.at_import = set(switch.reached)
        # Forks write into these arrays, and this process reads them.
        self.seconds = RawArray("d", len(self.items))
        self.reaches = [RawArray("b", len(self.items)) for _ in range(self.count)]
        self.last_test = RawArray("i", self.count)
        if os.waitpid(os.fork() or self._survey(), 0)[1]:
            raise SystemExit(1)
        running: dict[int, int] = {}
        for mutant in range(self.count):
            running[os.fork() or self._try(mutant)] = mutant
            while len(running) >= (AT_ONCE if mutant + 1 < self.count else 1):
                process, status = os.wait()
                self._note(running.pop(process), noticed=status != 0)
                print(f"\r{mutant + 1} of {self.count} tried, {len(self.survivors)} survived",
                      end="", flush=True)  # fmt: skip
        return True

    def _note(self, mutant: int, noticed: bool) -> None:
        if noticed:
            self.catches[self.last_test[mutant]] += 1
        else:
            self.survivors.append(mutant)

    def _passes(self, test: int, following: int | None) -> bool:
        item = self.items[test]
        after = None if following is None else self.items[following]
        item.ihook.pytest_runtest_protocol(item=item, nextitem=after)
        return not item.session.testsfailed

    def _survey(self) -> NoReturn:
        """Find out how long each test takes, and which mutants it reaches."""
        tests = range(len(self.items))
        for test, following in zip_longest(tests, tests[1:]):
            switch.reached.clear()
            begun = _processor_time()
            if not self._passes(test, following):
                print(f"\n{self.items[test].nodeid} fails", flush=True)
                os._exit(1)
            self.seconds[test] = _processor_time() - begun
            for mutant in switch.reached:
                self.reaches[mutant][test] = True
        print(flush=True)
        os._exit(0)

    def _try(self, mutant: int) -> NoReturn:
        """End with an error if a test notices this mutant."""
        self.items[0].config.pluginmanager.unregister(name="terminalreporter")
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
        switch.choose(mutant)
        tests = [test for test, reached in enumerate(self.reaches[mutant]) if reached]
        if not tests and mutant in self.at_import:  # such as the default of a parameter
            anew = [sys.executable, "-m", "pytest", *OPTIONS, *self.tests]
            os._exit(subprocess.run(anew, capture_output=True).returncode != 0)
        # The first failure ends the trial, so quick tests and proven ones come first.
        tests.sort(key=lambda test: self.seconds[test] / (1 + 10 * self.catches[test]))
        for test, following in zip_longest(tests, tests[1:]):
            self.last_test[mutant] = test
            # This clock counts processor time, so a busy machine does not end a right test.
            signal.setitimer(signal.ITIMER_PROF, SECONDS + 3 * self.seconds[test])
            if not self._passes(test, following):
                os._exit(1)
        os._exit(0)


def main(count: str, file: str, *tests: str) -> int:
    """Try the mutants, and write the numbers of the survivors."""
    trials = Trials(int(count), tests)
    code = pytest.main([*OPTIONS, *tests], plugins=[trials])
    Path(file).write_text(json.dumps(trials.survivors))
    return code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
