"""Which rows of a feed are late follows from its file alone, and `run` reports them."""

import json
import random
import re
from collections import Counter

import pytest

from bloomish.cli.main import run
from bloomish.runtime.operate import file_input

PROGRAM = """
from bloomish import *
from bloomish import _

node, number, time = variables("node number time")

class Wire(Program):
    sent = channel(to=Address, id=int, time=int)

class Source(Wire):
    workers = roster("worker")
    event = input(id=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    Wire.sent(node, number, time) <~ event(number, time) & workers(node)

class Worker(Wire):
    events = table(id=int, time=int)
    counted = output(minute=int, events=int, final=True)
    events(number, time) <= Wire.sent(_, number, time)
    counted(time // 60, count()) <= events(_, time)

cluster = Cluster(source=Source * 2, worker=Worker)
"""
LATENESS = 30


@pytest.fixture
def fed(tmp_path, capsys):
    """Return what feeds files.  It returns the status, counts, late rows and messages."""
    (program := tmp_path / "minutes.py").write_text(PROGRAM)

    def fed(files, *options):
        words = ["run", program, "--coordinate", "--until-quiet", "--lateness", LATENESS, *options]
        for number, rows in enumerate(files):
            (path := tmp_path / f"{number}.jsonl").write_text("\n".join(map(json.dumps, rows)))
            words += ["--feed", f"event={path}"]
        status = run([*map(str, words)])
        out, said = capsys.readouterr()
        counts, late = (
            {(int(a), int(b)) for a, b in re.findall(rf"{name}\((-?\d+), (-?\d+)\)", out)}
            for name in ("counted", "stream_late.event")
        )
        return status, dict(counts), late, said

    return fed


@pytest.mark.slow
@pytest.mark.parametrize("batch", [7, 256])
def test_lateness_follows_from_the_earlier_rows_of_the_same_file(fed, batch, monkeypatch):
    monkeypatch.setattr(file_input, "BATCH", batch)
    chance = random.Random(0)
    files = [
        [(1000 * pace + n, pace * n + chance.randrange(60)) for n in range(size)]
        for pace, size in ((1, 300), (9, 100))
    ]
    late = {
        row
        for rows in files
        for at, row in enumerate(rows)
        if any(earlier - row[1] > LATENESS for _, earlier in rows[:at])
    }
    counts = Counter(row[1] // 60 for rows in files for row in rows if row not in late)
    status, counted, refused, said = fed(files)
    assert (status, counted, refused) == (1, counts, late)
    assert f"400 rows fed, {len(late)} rows late" in said.splitlines()[-1]
    assert said.count("is the first late row") == 2


@pytest.mark.slow
def test_each_run_reports_its_own_late_rows_and_may_leave_the_stream_open(fed, tmp_path):
    def day(times, *options):
        return fed([[(time, time) for time in times]], "--data", tmp_path / "data", *options)

    status, counted, _, said = day(range(100), "--keep-open")
    assert (status, counted) == (0, {0: 60}) and "late" not in said.splitlines()[-1]
    status, _, late, said = day([5, *range(100, 110)], "--keep-open")
    assert (status, late) == (1, {(5, 5)}) and "1 row late" in said.splitlines()[-1]
    status, counted, _, said = day(range(110, 180))
    assert status == 0 and counted[1] == counted[2] == 60 and "add --keep-open" in said
    status, _, _, said = day(range(200, 210))
    assert status == 1 and "10 rows late" in said.splitlines()[-1]
