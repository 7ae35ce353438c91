"""A plugin of pytest that removes the programs that a test has loaded.

Loading a program puts its folder into `sys.path`, and its module into `sys.modules`.  A later test
would find that module in place of its own `shop.py`.  The programs of a fixture that several tests
share stay until the last test of their file has ended.
"""

import ctypes
import gc
import os
import sys
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from bloomish.ir.memoization import forget_all

ROOT = str(Path(__file__).resolve().parent.parent)
PACKAGES = ("bloomish", "tests", "benchmarks", "website")
"""The packages of this clone.  Each of their modules has one meaning, so it may stay."""
LIBRARIES = tuple(one for one in sys.path if one not in ("", ROOT, os.getcwd()))
"""The folders of Python and of the installed packages."""
YOUNG = 1_500_000
"""When Python holds so many more blocks of memory, the garbage among new objects is collected."""
GROWTH = 200_000_000
"""A worker that has grown by so many bytes collects, too.  One object of z3 can hold megabytes."""
OLD = 5_000_000
"""If so many more blocks remain, the caches that keep programs alive are emptied, too."""
KEPT = 400_000_000
"""The same happens if so many more bytes remain.  The engine's plans are in no block of Python."""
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


@pytest.fixture(scope="session")
def _collect_if_grown():
    """Return what frees cycles between tests, when most objects of a test have gone anyway."""
    process = psutil.Process()
    glibc = ctypes.CDLL(None)
    give_back_memory = getattr(glibc, "malloc_trim", lambda kept: None)
    if sys.platform == "linux" and hasattr(glibc, "mallopt"):
        glibc.mallopt(M_ARENA_MAX, 1)  # the arena of a thread that has ended keeps much memory
    least = last = sys.getallocatedblocks()
    smallest = size = process.memory_info().rss

    def collect():
        nonlocal least, last, smallest, size
        if sys.getallocatedblocks() > last + YOUNG or process.memory_info().rss > size + GROWTH:
            gc.collect(1)
            give_back_memory(0)  # otherwise each collection would raise the mark for the next one
            last, size = sys.getallocatedblocks(), process.memory_info().rss
            if last > least + OLD or size > smallest + KEPT:
                forget_all()
                gc.unfreeze()  # a command that ran in this process has frozen its garbage, too
                gc.collect()
                gc.freeze()
                give_back_memory(0)
                least = last = sys.getallocatedblocks()
                smallest = size = process.memory_info().rss

    return collect


@pytest.fixture(scope="module", autouse=True)
def _programs_of_shared_fixtures():
    with forgetting_programs():
        yield


@pytest.fixture(autouse=True)
def _programs_of_the_test(_collect_if_grown):
    with forgetting_programs():
        yield
    _collect_if_grown()
