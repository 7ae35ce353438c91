"""Rebuilds the files of a machine after a power failure: what was synced, and nothing else.

`power.c` keeps a record of a process.  Each `fsync` of a file copies its content to the record, and
each `fsync` of a folder copies the list of its files.

Run as a script, this file tries every sync at which a process may die: see `test_power_failure.py`.
"""

import ctypes
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.store import journal
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store
from tests.runtime.node.support import commit
from tests.runtime.node.test_parts import STORED

COMMITS = 5
ROOM = 60
"""Two commits fill such a journal.  So the fifth overwrites what only SQLite has by then."""


def recorded(folder: Path, record: Path) -> dict[str, str]:
    """Return the environment of processes whose syncs in `folder` are recorded."""
    library = record / "power.so"
    if not library.exists():
        record.mkdir(exist_ok=True)
        source = Path(__file__).with_name("power.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", str(library), str(source)], check=True)
    return {
        "LD_PRELOAD": str(library),
        "POWER_FOLDER": str(folder.resolve()),
        "POWER_RECORD": str(record),
    }


def _identity(path: Path) -> str:
    """Return the name of a file in the record.  A deleted file may have had the same number."""
    about = subprocess.check_output(["stat", "--format=%i %.9W", path], text=True)
    return "-".join(str(int(part)) for part in re.findall(r"\d+", about))


def rebuild(folder: Path, record: Path, to: Path) -> None:
    """Write what is left of a folder after a power failure.  The folder itself was synced."""
    to.mkdir()
    lists = [(path, to) for path in record.glob(_identity(folder))]
    while lists:
        entries, place = lists.pop()
        for entry in entries.read_text().splitlines():
            kind, identity, name = entry.split(" ", 2)
            content = record / identity
            if kind == "folder":
                (place / name).mkdir()
                lists += [(content, place / name)] if content.exists() else []
            elif content.exists():
                shutil.copy(content, place / name)
            else:
                (place / name).touch()


def opened(folder: Path) -> Store:
    return Store(folder / "data" / "x.sqlite", "a-0", STORED, Values())


def numbers(store: Store) -> list[int]:
    """Return what the store holds when it is opened."""
    rows = (store.tables() or {}).get("rows", ())
    return sorted([*(a for a, _ in rows), *map(int, store.notes())])


def row(number: int) -> Row:
    return (number, (number, "x"))


def changes(store: Store) -> Iterator[int]:
    """Change a new store in every way.  Yield how many numbers it holds after each change."""
    for number in range(COMMITS):
        commit(store, Tick(1, durable={"rows": ([], [row(number)])}))
        yield number + 1
    store.set_note(str(COMMITS), "")
    yield COMMITS + 1
    store.close()
    rows = {"rows": [row(number) for number in range(COMMITS + 2)]}
    replace_store(store.path, "a-0", STORED, Values(), (), rows, store.last_commit, {})
    yield COMMITS + 2


def in_a_process(syncs: int, folder: Path, report: Path, writes: bool) -> bool:
    """Open a store, and perhaps change it.  Return whether the process died at a sync.

    It reports what others may know: what it has found, and each change.
    """
    child = os.fork()
    if child == 0:
        ctypes.c_long.in_dll(ctypes.CDLL(None), "syncs_left").value = syncs
        store = opened(folder)
        told = numbers(store)
        report.write_text(" ".join(map(str, told)))
        for count in changes(store) if writes else ():
            report.write_text(" ".join(map(str, range(count))))
        os._exit(0)
    _, status = os.waitpid(child, 0)
    assert os.waitstatus_to_exitcode(status) in (0, 9)
    return bool(status)


def main(root: Path, record: Path) -> None:
    """Let a process die at each of its syncs.  A second one goes on, and then the power fails."""
    journal.ROOM = ROOM
    died, syncs = True, 0
    while died:
        machine, report = root / str(syncs), root / f"told-{syncs}"
        machine.mkdir()
        report.touch()
        died = in_a_process(syncs, machine, report, writes=True)
        for step in ("first", "second"):
            left = root.parent / f"{syncs}-{step}"
            rebuild(machine, record, left)
            store = opened(left)
            told = list(map(int, report.read_text().split()))
            found = numbers(store)
            assert found[: len(told)] == told, (syncs, step, told, found)
            store.close()
            if step == "first":
                in_a_process(-1, machine, report, writes=False)
        syncs += 1
    assert syncs > COMMITS
    print(f"{syncs} syncs")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
