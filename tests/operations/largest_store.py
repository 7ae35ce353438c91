"""One replica with many rows is backed up under load, restored, and compared with its file.

Run `python -m tests.operations.largest_store ROWS`.  A million rows need about 600 MB of memory,
and 1 GB of disk.
"""

import shutil
import sqlite3
import sys
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.data import Site, notes, peak_of, write_notes
from bloomish import connect
from bloomish.runtime.evaluate.row_selection import SIZE, Selection
from tests.waiting import until

NODE = "replica-0"


def run(folder, rows, tell=print):
    """Raise AssertionError unless the restored replica has exactly the rows of one moment."""
    with ExitStack() as stack:
        site, data, backup = Site(folder, stack), folder / NODE, folder / "backup"

        def command(name, *words):
            seconds, peak = site.cost(name, *words)
            tell(f"{name}: {seconds:.0f} s of processor time; the command had {peak / 1e6:,.0f} MB")

        def tell_memory():
            tell(f"the replica has had at most {peak_of(site.nodes[NODE]) / 1e6:,.0f} MB")

        write_notes(folder / "notes.csv", rows)
        site.start(
            NODE
        )  # that adds the row with the key -1, and each later call the next lower one
        command("load", "notes", folder / "notes.csv")
        (folder / "notes.csv").unlink()
        with site.calls(pause=0.005) as waits:
            until(lambda: waits)
            before = 1 + len(waits)
            command("backup", backup)
        after = 1 + len(waits)
        tell(f"{len(waits):,} calls during the backup; the longest took {max(waits):.2f} s")
        tell_memory()
        site.stop(NODE)
        shutil.rmtree(data)
        command("restore", backup, "--data", data)
        backup.unlink()
        site.start(NODE)
        tell(f"start: {sum(site.nodes[NODE].cpu_times()[:2]):.0f} s of processor time")
        tell_memory()
        with connect(NODE, cluster=site.file) as node:
            (((held,),),) = node.selected([Selection(f"{SIZE}notes")])
        site.stop(NODE)
    with closing(sqlite3.connect(data / f"{NODE}.sqlite")) as db:
        called = [-key for (key,) in db.execute("SELECT id FROM notes WHERE id < 0 ORDER BY -id")]
        assert before <= len(called) - 1 <= after, "the backup has too few calls, or too many"
        assert called == [*range(1, len(called)), after + 1], "the calls are not of one moment"
        assert held == rows + len(called)
        line = "id || ',' || name || ',' || text || ',' || made || char(10)"
        stored = db.execute(f"SELECT {line} FROM notes WHERE id >= 0 ORDER BY id")
        for (found,), wanted in zip(stored, notes(rows), strict=True):
            assert found == wanted
    tell(f"all {rows:,} rows are equal, and {len(called) - 1:,} of {after:,} calls were restored")


if __name__ == "__main__":
    with TemporaryDirectory() as name:
        run(Path(name), int(sys.argv[1]))
