"""Sources, sinks and windows that hold results back, or that drop rows."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import RowsRejected
from tests.operations.advice.kinds import GROUP, SINGLE
from tests.operations.advice.scenario import scenario

STREAM = """given = input(n=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    rows = table(n=int, time=int)
    out = output(window=int, share=int, sink=True)
    rows <= given
    out(m // 10, sum_(60 // n)) <= rows(n, m)"""
SECOND_INPUT = "other = input(n=int, time=int)\n    rows <= other"
CHANGES = """change = input(op=str, id=int, n=int, time=int, sequence=int)
    watermark = input(time=int)
    assume("changes", change, key="id")
    assume("ends", watermark, below="time")
    current = table(id=Key(int), n=int)
    out = output(id=int, share=int, time=int, gone=bool, sink=True, upsert="id", delete_if="gone")
    current(m, n) <+- change(word, m, n, _, _) & (word != "d")
    out(m, 60 // n, request, word == "d") <= change(word, m, n, request, _)"""
OPTIONS = ("--lateness", "0", "--until-quiet")


def streaming(*parts):
    rules = "\n    ".join(parts)
    return [replace(kind.having(rules), settings="coordinate = true") for kind in (SINGLE, GROUP)]


def append(input, *records):
    with Path(f"{input}.jsonl").open("a") as file:
        file.writelines(f"{json.dumps(record)}\n" for record in records)


def feed(site, input, *records, more=""):
    append(input, *records)
    site.run(f"source {input}={input}.jsonl {' '.join(OPTIONS)} {more}", status=None)


def results(site):
    site.run("sink out=out.jsonl --until-quiet")
    return stored()


def stored():
    lines = map(json.loads, Path("out.jsonl").read_text().splitlines())
    return [tuple(line.values())[:2] for line in lines]


@scenario(*streaming(STREAM, SECOND_INPUT))
def inputs_that_hold_a_stream_back(site):
    site.monkeypatch.setattr("bloomish.runtime.node.status.pipe_status.SILENT", 0)
    feed(site, "given", [1, 1], [2, 11])
    site.follow("no rows are to come there: `bloomish admin idle")
    site.follow("start it: `bloomish sink", None, "--until-quiet", PLACE="out.jsonl")
    assert stored() == [(0, 60)]

    feed(site, "other", [3, 12])
    append("given", *([1, time] for time in range(20, 9000, 500)))
    said = site.status("does not hear from the source given")
    said = said[said.index("does not hear from the source given") :]
    site.follow("same options: `bloomish source", said, *OPTIONS, PLACE="given.jsonl")
    site.follow("for now: `bloomish admin idle")
    assert (1, 50) in results(site)


@scenario(*streaming(STREAM))
def rows_that_fail_or_come_late(site):
    feed(site, "given", [1, 1], [0, 11], [2, 21], [3, 31], [4711, 2])
    said = site.status("waits at the window 1")
    assert "4711" in site.follow("`bloomish rejected` prints the latest ones", said)
    site.follow("Or `bloomish admin skip", said)
    assert results(site) == [(0, 60), (2, 30)]
    assert "skipped" in site.follow("`bloomish rejected` prints the latest ones, with their")
    with site.connect() as node, pytest.raises(RowsRejected, match="late"):
        node.insert("given", [(4712, 3)])
    assert "4712" in site.follow("`bloomish rejected` prints the latest ones. To accept")


@scenario(*streaming(CHANGES))
def a_change_that_fails(site):
    def change(seconds, **row):
        return {"before": None, "after": row, "op": "u", "source": {"ts_ms": 1000 * seconds}}

    more = "--time-unit s"
    feed(site, "change", change(10, id=1, n=0), change(20, id=2, n=2), more=more)
    assert "zero" in site.follow("`bloomish rejected` says why").lower()
    feed(site, "change", change(30, id=1, n=3), change(40, id=2, n=2), more=more)

    feed(site, "change", change(50, id=1, n=None), more=more)
    site.follow("accept the stale rows: `bloomish rejected --accept")
    feed(site, "change", {"op": "t", "source": {"ts_ms": 60_000}}, more=more)
    assert "TRUNCATE" in site.follow("`bloomish rejected` says which")
    site.follow("row. Then run `bloomish rejected --accept")
