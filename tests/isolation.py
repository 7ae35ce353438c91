"""A plugin of pytest that removes the programs that a test has loaded.

Loading a program puts its folder into `sys.path`, and its module into `sys.modules`.  A later test
would find that module in place of its own `shop.py`.  The programs of a fixture that several tests
share stay until the last test of their file has ended.  The plugin also keeps each worker small.
"""

import ctypes
import gc
import os
import sys
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import psutil
import pytest

from bloomish.ir.memoization import forget_all

ROOT = str(Path(__file__).resolve().parent.parent)
PACKAGES = ("bloomish", "tests", "benchmarks", "website")
"""The packages of this clone.  Each of their modules has one meaning, so it may stay."""
LIBRARIES = tuple(one for one in sys.path if one not in ("", ROOT, os.getcwd()))
"""The folders of Python and of the installed packages."""
YOUNG = (1_500_000, 150_000_000)
"""After so many more blocks of Python, or bytes, the garbage among new objects is collected.

The bytes count, too, because z3 and the engine keep theirs in no block of Python.
"""
OLD = (2_000_000, 150_000_000)
"""If so many more remain in a large worker, it collects all garbage, and empties the caches."""
LARGE = 850_000_000
"""The bytes of a large worker.  In a smaller one, that work is not worth its seconds."""
CACHED = type(cache(len))
M_ARENA_MAX = -8
"""The option of glibc for the number of its arenas."""


def is_program(name, module):
    file = getattr(module, "__dict__", {}).get("__file__")
    is_ours = name.partition(".")[0] in PACKAGES
    return isinstance(file, str) and not is_ours and not file.startswith(LIBRARIES)


@contextmanager
def forgetting_programs():
    """Undo what a block has loaded, except for libraries, some of which extend `sys.path`."""
    modules, path = sys.modules.copy(), sys.path.copy()
    yield
    for name, module in () if sys.modules == modules else sys.modules.copy().items():
        if modules.get(name) is not module and is_program(name, module):
            del sys.modules[name]
            if name in modules:
                sys.modules[name] = modules[name]
    for folder in set(sys.path).difference(path):
        if not str(folder).startswith(LIBRARIES):
            sys.path[:] = [one for one in sys.path if one != folder]
            sys.path_importer_cache.pop(folder, None)


def empty_caches():
    """Empty the bounded caches of bloomish, and all caches of tests.  One cluster has 30 MB."""
    forget_all()
    for name, module in sys.modules.copy().items():
        if (package := name.partition(".")[0]) in PACKAGES:
            for cached in vars(module).values():
                if type(cached) is CACHED and cached.__module__ == name:
                    if package == "tests" or cached.cache_info().maxsize:
                        cached.cache_clear()


class Collector:
    """Frees cycles between tests, when most objects of a test have gone anyway."""

    def __init__(self):
        self._process = psutil.Process()
        glibc = ctypes.CDLL(None)
        self._give_back_memory = getattr(glibc, "malloc_trim", lambda kept: None)
        if sys.platform == "linux" and hasattr(glibc, "mallopt"):
            glibc.mallopt(M_ARENA_MAX, 1)  # the arena of a thread that has ended keeps much memory
        self._after_young = self._after_all = self._after_caches = self._size()

    def _size(self):
        return sys.getallocatedblocks(), self._process.memory_info().rss

    def _has_grown(self, before, limits):
        sizes = zip(self._size(), before, limits, strict=True)
        return any(now > then + limit for now, then, limit in sizes)

    def _is_too_large(self, before):
        return self._process.memory_info().rss > LARGE and self._has_grown(before, OLD)

    def _collect_all(self):
        gc.unfreeze()  # a command that ran in this process has frozen its garbage, too
        gc.collect()
        gc.freeze()
        self._give_back_memory(0)
        self._after_young = self._after_all = self._size()

    def after_test(self):
        if self._has_grown(self._after_young, YOUNG):
            gc.collect(1)
            self._give_back_memory(0)  # otherwise each collection would raise the next one's mark
            self._after_young = self._size()
            if self._is_too_large(self._after_all):
                forget_all()
                self._collect_all()

    def after_file(self):
        """Empty the caches only now, because the tests of one file may share what is in them."""
        if self._is_too_large(self._after_caches):
            empty_caches()
            self._collect_all()
            self._after_caches = self._size()


def isolated(cases):
    """Yield the cases of one long test, and remove after each what it has left behind."""
    collector = Collector()
    for case in cases:
        with forgetting_programs():
            yield case
        collector.after_test()


@pytest.fixture(scope="session")
def _collector():
    return Collector()


@pytest.fixture(scope="module", autouse=True)
def _programs_of_shared_fixtures(_collector):
    with forgetting_programs():
        yield
    _collector.after_file()


@pytest.fixture(autouse=True)
def _programs_of_the_test(_collector):
    with forgetting_programs():
        yield
    _collector.after_test()
