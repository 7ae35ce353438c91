"""A decoder feeds several inputs exactly once, and a new source stops at the wrong format."""

import json

import pytest

from bloomish.cli.main import run
from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes.record_decoding import decode_chunk
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.waiting import until

TILL = """
from typing import NamedTuple
from bloomish import *
from bloomish import _
cents, n, t = variables("cents n t")
class Price(NamedTuple):
    cents: int = 7
class Till(Program):
    sale = input(id=int, price=Price, time=int)
    refund = input(time=int, id=int, cents=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    booked = table(id=int, cents=int, time=int)
    total = output(minute=int, cents=int, sink=True)
    booked(n, cents, t) <= sale(n, Price(cents=cents), t)
    booked(n, -60 // cents, t) <= refund(t, n, cents)
    total(t // 60, sum_(cents)) <= booked(_, cents, t)
cluster = Cluster(till=Till)
"""
DECODER = """
import os
from bloomish.pipes import Unreachable

def decode(record):
    kind, time, *amounts = record.value.split()
    if kind == "outage" and os.path.exists("outage"):
        raise Unreachable("the registry is down")
    for cents in map(int, amounts):
        if kind == "refund":
            yield "refund", (int(time), cents)
        else:
            yield "sale", {"time": int(time), "price": {"cents": cents} if cents else {}}
"""
SOURCE = "source", "sale,refund=till.log", "--decode", "decoder.py:decode", "--id", "id"


@pytest.mark.parametrize(
    ("returned", "wanted"),
    [
        (None, []),
        ({"a": 1}, [{"a": 1}]),
        (("sale", (1, 2)), [(1, 2)]),
        ([{"a": 1}, ("sale", None)], [{"a": 1}, None]),
        ([{"a": 1}, ("other", {})], "feeds sale, not 'other'"),
        ([(1, 2)], "no pair"),
        ("text", "no pair"),
        (5, "TypeError"),
    ],
)
def test_what_a_decoder_may_return(returned, wanted):
    chunk = decode_chunk(Chunk([b"given"], 0), 1, ["sale"], lambda record: returned, False)
    rows = [decoded.row for decoded in chunk.records]
    if isinstance(wanted, str):
        (row,) = rows
        assert isinstance(row, UnreadableRecord) and wanted in row.reason and row.record == b"given"
    else:
        assert rows == wanted


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["a,b=FILE"], "needs a decoder"),
        (["a=FILE", "--decode", "b=x.py:f"], "no source of this command feeds 'b'"),
        (["a=FILE", "--decode", "missing.py:f"], "is no function"),
        (["a=FILE", "--idle-after", "soon"], "soon"),
        (["a=FILE", "--idle-after", "1", "--idle-after", "2"], "one value for each input"),
    ],
)
def test_wrong_options(words, said, tmp_path, capsys):
    (file := tmp_path / "file").touch()
    words = [word.replace("FILE", str(file)) for word in words]
    assert run(["source", *words, "--cluster", str(file)]) == 2
    assert said in capsys.readouterr().err


@pytest.mark.slow
def test_one_source_feeds_two_inputs_exactly_once(tmp_path):
    with Pipeline(tmp_path, TILL, ["till-0"]) as pipeline:
        (tmp_path / "decoder.py").write_text(DECODER)
        (tmp_path / "outage").touch()
        pipeline.append("till.log", ["sale 1 5 5 0", "refund 2 60", "sale 3 1 oops", "ping 4"])
        pipeline.append("till.log", ["refund 9000 30", "sale 70 2"])
        said = pipeline.run(*SOURCE, "--lateness", 5, "--until-quiet", "--time-unit", "s", status=1)
        assert "5 rows inserted, 1 unreadable" in said and "--time-unit is ignored" in said
        assert "line 3: the decoder has failed: ValueError" in said and "sale 3 1 oops" in said
        # The rare refunds hold nothing back, because they share their partition with the sales.
        pipeline.run("sink", "total=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [(0, 16)]
        assert "the same inputs" in pipeline.run("source", "sale=till.log", "--end", status=2)

        pipeline.append("till.log", ["sale 71 3", "outage 72 4", "refund 73 0"])
        pipeline.start("source", *SOURCE, "--lateness", 5)
        until(lambda: "the registry is down" in pipeline.log("source"))
        pipeline.restart("till-0")
        (tmp_path / "outage").unlink()
        # This line makes the node divide by zero.  The node may not be up yet.
        until(lambda: "line 9" in pipeline.run("rejected", status=None))
        pipeline.kill("source")
        assert "1 implausible" in pipeline.run(*SOURCE, "--end", status=1)
        pipeline.run("sink", "total=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [(0, 16), (1, 9)]


@pytest.mark.slow
def test_a_new_source_stops_before_unreadable_records(tmp_path):
    source = "source", "sale=sales.jsonl", "--lateness", 0
    with Pipeline(tmp_path, TILL, ["till-0"]) as pipeline:
        pipeline.append("sales.jsonl", ['{"price": {}, "time": 1}'])
        pipeline.start("source", *source)
        until(lambda: "for a readable record" in pipeline.log("source"))
        pipeline.append("sales.jsonl", [json.dumps({"price": {}, "time": 1})] * 11)
        assert pipeline.processes["source"].wait(120) == 2
        assert "12 of the first 12 records cannot be read" in pipeline.log("source")
        assert "12 rows inserted" in pipeline.run(*source, "--id", "id", "--until-quiet")
        again = *source, "--name", "again", "--until-quiet", "--allow-unreadable"
        assert "12 unreadable" in pipeline.run(*again, status=1)
