"""A source reads numbers, names and encodings as `--feed` does, also after a restart."""

import json

import pytest

from bloomish import BloomishError, ir
from bloomish.lattices.values import Values
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.pipes.file_source import FileSource
from tests.runtime.operate.pipes.pipeline import Pipeline

PROGRAM = """
from bloomish import *
item, price, phone = variables("item price phone")
class Shop(Program):
    sale = input(item=str, price=float, phone=str | None)
    sold = output(item=str, price=float, sink=True)
    sold(item, price) <= sale(item, price, phone)
cluster = Cluster(shop=Shop)
"""


def columns_of(kind):
    return [ir.Column("item", ir.Plain("str")), ir.Column("price", ir.Plain(kind))]


def by_source(path, kind, position=None):
    """Return the prices behind a position, and the next position."""

    def reader(header="", sample=""):
        return RecordReader("file", "t", columns_of(kind), TimeParser(), header, None, sample)

    source = FileSource(str(path))
    source.find_sample_number = lambda header, lines: reader(header).sample_number(lines)
    source.open({"": position})
    (chunk,) = source.read()
    rows, _ = reader(chunk.header, chunk.sample_number).rows(chunk.records)
    prices = [None if isinstance(row, UnreadableRecord) else row[1] for row in rows]
    return prices, json.loads(json.dumps(chunk.position))


@pytest.mark.parametrize("kind", ["float", "Decimal", "int"])
@pytest.mark.parametrize("separator", ";,\t")
@pytest.mark.parametrize("first", ["7,5", "7.5", "7", "1.000.000", "1.234"])
def test_a_number_is_read_as_by_feed_also_after_a_restart(first, separator, kind, tmp_path):
    cell = f'"{first}"' if separator in first else first
    lines = [f"{a}{separator}{b}\n" for a, b in [("item", "price"), ("a", cell), ("b", "12.500")]]
    fed = []
    rows = RowReader("file", "t", columns_of(kind), Values()).rows(lines, "", fed.append)
    fed.extend(row[1] for row in rows)
    fed = [None if isinstance(price, BloomishError) else price for price in fed]
    (path := tmp_path / "sales.csv").write_text("".join(lines[:2]))
    before, position = by_source(path, kind)
    path.write_text("".join(lines))
    assert before + by_source(path, kind, position)[0] == by_source(path, kind)[0] == fed


def test_a_position_of_an_earlier_release_keeps_the_decimal_point(tmp_path):
    (path := tmp_path / "sales.csv").write_text("item;price\na;1\n")
    _, position = by_source(path, "float")
    path.write_text("item;price\na;1\nb;7,5\nc;12.500\n")
    assert by_source(path, "float", position)[0] == [7.5, 12500]
    assert by_source(path, "float", position[:3])[0] == [None, 12.5]


@pytest.mark.slow
def test_a_source_stops_at_the_first_sign_of_another_encoding(tmp_path):
    with Pipeline(tmp_path, PROGRAM, ["shop-0"]) as pipeline:
        reading = "source", "sale=sales.csv", "--until-quiet"
        (file := tmp_path / "sales.csv").write_bytes(b"item,price\ntea,1\n")
        pipeline.run(*reading)
        file.write_bytes(b"item,price\ntea,1\njam,2\nK\xe4se,3\n")
        said = pipeline.run(*reading, status=2)
        assert "sales.csv:4: this line is not in UTF-8" in said and "`--encoding cp1252`" in said
        pipeline.run(*reading, "--encoding=cp1252")
        for name, first, options in ("named", "egg", ["--encoding=utf-8"]), ("shown", "Öl", []):
            (tmp_path / f"{name}.csv").write_bytes(
                f"item,price\n{first},4\n".encode() + b"\xff,5\n"
            )
            pipeline.run("source", f"sale={name}.csv", "--until-quiet", *options, status=1)
        pipeline.run("sink", "sold=out.jsonl", "--until-quiet")
        sold = [("Käse", 3), ("egg", 4), ("jam", 2), ("tea", 1), ("Öl", 4)]
        assert pipeline.stored("out.jsonl") == sold


@pytest.mark.slow
def test_a_file_keeps_its_encoding_and_its_decimal_mark(tmp_path):
    with Pipeline(tmp_path, PROGRAM, ["shop-0"]) as pipeline:
        reading = "source", "sale=sales.csv", "--until-quiet"
        (file := tmp_path / "sales.csv").write_text("item;price\r\nKäse;7,5\r\n", "cp1252")
        assert "growing file in utf-16" in pipeline.run(*reading, "--encoding=utf-16", status=2)
        pipeline.run(*reading, "--encoding=windows-1252")
        with file.open("a", encoding="cp1252") as growing:
            growing.write("Öl;12.500\r\n")
        assert "were read as cp1252" in pipeline.run(*reading, "--encoding=cp850", status=2)
        pipeline.run(*reading)
        records = [
            {"item": "tea", "price": 1, "at": 1},
            {"item": "jam", "price": 2, "telephone": "5"},
        ]
        pipeline.append("more.jsonl", map(json.dumps, records))
        said = pipeline.run("source", "sale=more.jsonl", "--until-quiet", status=1)
        assert "it lacks phone, and its unknown field 'telephone' may mean that" in said
        pipeline.run("sink", "sold=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [("Käse", 7.5), ("tea", 1), ("Öl", 12500)]
