"""Outputs with `upsert`: a sink keeps one row for each key."""

import json
import re
import sqlite3
from collections import Counter
from contextlib import closing
from random import Random

import pytest

from bloomish import BloomishError, ProgramError, check, coordinate, ir, output
from bloomish.cli.show import as_source_text
from bloomish.pipes import Cursor, Results
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.operate.pipes.database_sinks import SqliteSink
from bloomish.runtime.operate.pipes.upserts import Upsert
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.waiting import until

CHANGING = [
    ir.Column("key", ir.TupleOf((ir.Plain("int"),))),
    ir.Column("gone", ir.Plain("bool")),
    ir.Column("50%s", ir.Plain("str")),
]
CHANGES = [
    ((1,), False, "a"), ((1,), True, ""), ((1,), False, "c"), ((2,), False, "d"),
    ((2,), False, "e"), ((3,), False, "f"), ((3,), True, ""), ((4,), True, ""),
]  # fmt: skip

STOCK = """
from bloomish import *
from bloomish import _
by, item, n, other, time, window = variables("by item n other time window")
class Shop(Program):
    move = input(id=int, item=str, by=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    level = output(item=str, count=int, gone=bool, sink=True, upsert="item", delete_if="gone")
class InTimeOrder(Shop):
    stock = table(item=Key(str), count=int)
    moved = scratch(item=str, count=int)
    moved(item, n + by) <= Shop.move(_, item, by, _) & stock(item, n)
    moved(item, by) <= Shop.move(_, item, by, _) & notin(stock(item, _))
    stock <+- moved
    Shop.level(item, n, n == 0) <= moved(item, n)
class InWindows(Shop):
    moves = table(id=int, item=str, by=int, time=int)
    sums = scratch(item=str, window=int, by=int)
    totals = scratch(item=str, window=int, count=int)
    moves <= Shop.move
    sums(item, time // 10, sum_(by)) <= moves(_, item, by, time)
    totals(item, window, sum_(n)) <= (
        sums(item, window, _) & sums(item, other, n) & (other <= window)
    )
    Shop.level(item, n, n == 0) <= totals(item, window, n)
class Latest(Shop):
    Shop.level(item, by, by == 0) <= Shop.move(_, item, by, _)
class TwoWaits(InWindows):
    Shop.level(item, 0, True) <= InWindows.sums(item, window, 0)
class Timeless(Program):
    move = input(item=str, by=int)
    level = output(item=str, count=int, sink=True, upsert="item")
    level <= move
cluster = Cluster(shop={rules} * {count})
"""


def stock_moves(count):
    """Return moves with different times, which come slightly out of order.  One item ends at 0."""
    chance = Random(1)
    items = [f"item {chance.randrange(12)}" for _ in range(count)]
    moves = [
        {"item": item, "by": chance.randint(-1, 1), "time": n ^ 3} for n, item in enumerate(items)
    ]
    last = max(moves, key=lambda move: move["time"])
    last["by"] -= sum(move["by"] for move in moves if move["item"] == last["item"])
    return moves


def stock_after(moves):
    totals = Counter()
    for move in moves:
        totals[move["item"]] += move["by"]
    return {item: total for item, total in totals.items() if total}


def latest_of(moves):
    latest = {move["item"]: move["by"] for move in sorted(moves, key=lambda move: move["time"])}
    return {item: by for item, by in latest.items() if by}


def rows_in(path, query):
    with closing(sqlite3.connect(path, timeout=60)) as database:
        return database.execute(query).fetchall()


@pytest.mark.parametrize("size", [1, 3, 8])
def test_the_last_result_of_a_key_wins_however_the_results_are_batched(size, tmp_path, caplog):
    path = str(tmp_path / "out.sqlite")
    with closing(SqliteSink(path, "")) as sink:
        sink.upsert = Upsert(CHANGING, ["key"], "gone")
        for start in range(0, len(CHANGES), size):
            sink.open("out", sink.upsert.columns)
            rows = CHANGES[start : start + size]
            sink.write(Results("n", "life", (), rows), [Cursor("n", "life", start + len(rows))])
        sink.open("out", sink.upsert.columns)
    assert rows_in(path, "SELECT * FROM out ORDER BY 1") == [("[1]", "c"), ("[2]", "e")]
    assert not caplog.text  # fewer rows than results are no loss here


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"upsert": "item"}, "only an output for a sink"),
        ({"sink": True, "delete_if": "gone"}, "with a key in `upsert`"),
        ({"sink": True, "upsert": "name"}, "must name columns"),
        ({"sink": True, "upsert": "item", "delete_if": "item"}, "of type bool"),
    ],
)
def test_a_wrong_declaration_is_refused(options, words):
    with pytest.raises(ProgramError, match=words):
        output(item=str, gone=bool, **options)


@pytest.mark.slow
@pytest.mark.parametrize("rules", ["Timeless", "TwoWaits"])
def test_results_without_an_order_are_refused(rules, tmp_path):
    pipeline = Pipeline(tmp_path, STOCK.format(rules=rules, count=1), ["shop-0"])
    with pytest.raises(BloomishError, match="no order"):
        load_node_program(ClusterFile.read(pipeline.file), "shop-0")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rules", "oracle"),
    [("InTimeOrder", stock_after), ("InWindows", stock_after), ("Latest", latest_of)],
)
def test_a_table_is_current_through_kills(rules, oracle, tmp_path):
    moves = stock_moves(1_000)
    source = "source", "move=moves.jsonl", "--id", "id", "--lateness", 5
    with Pipeline(tmp_path, STOCK.format(rules=rules, count=1), ["shop-0"]) as pipeline:
        pipeline.start("sink", "sink", "level=out.sqlite")
        pipeline.append("moves.jsonl", map(json.dumps, moves[:500]))
        pipeline.run(*source, "--until-quiet")
        until((tmp_path / "out.sqlite").exists)
        pipeline.kill("sink")
        pipeline.restart("shop-0")
        pipeline.append("moves.jsonl", map(json.dumps, moves[500:]))
        pipeline.run(*source, "--end")
        pipeline.run("sink", "level=out.sqlite", "--until-quiet")
    assert dict(rows_in(tmp_path / "out.sqlite", "SELECT * FROM level")) == oracle(moves)


@pytest.mark.parametrize("which", ["engine", "reference"])
@pytest.mark.parametrize("kind", ["scratch", "table", "output"])
def test_a_key_behind_another_column_conflicts_by_its_own_values(kind, which):
    number, row = ir.Plain("int"), (ir.Var("count"), ir.Var("item"))
    plain = ir.Column("count", number), ir.Column("item", number)
    keyed = plain[0], ir.Column("item", number, True)
    collections = ir.Collection("move", "input", plain), ir.Collection("level", kind, keyed)
    rule = ir.Rule("copy", "level", row, "<=", (ir.Atom("move", row),))
    node = make_evaluator(ir.Program("Shop", collections, (rule,)), which=which)
    node.insert("move", [(9, 1), (9, 2)])
    node.tick(0)
    node.insert("move", [(7, 3), (8, 3)])
    with pytest.raises(TickFailed, match=r"the key \(3,\)") as failure:
        node.tick(1)
    assert failure.value.rule == "copy"


def with_the_key_second(text):
    text = text.replace("output(item=str, count=int, gone", "output(count=int, item=str, gone")
    return re.sub(r"level\(item, (\w+),", r"level(\1, item,", text)


@pytest.mark.slow
@pytest.mark.parametrize(("rules", "oracle"), [("InWindows", stock_after), ("Latest", latest_of)])
def test_the_key_need_not_be_the_first_column(rules, oracle, tmp_path):
    moves = stock_moves(200)
    text = with_the_key_second(STOCK.format(rules=rules, count=1))
    with Pipeline(tmp_path, text, ["shop-0"]) as pipeline:
        pipeline.append("moves.jsonl", map(json.dumps, moves))
        pipeline.run("source", "move=moves.jsonl", "--id", "id", "--lateness", 5, "--end")
        pipeline.run("sink", "level=out.sqlite", "--until-quiet")
    assert dict(rows_in(tmp_path / "out.sqlite", "SELECT item, count FROM level")) == oracle(moves)


@pytest.mark.slow
def test_a_key_of_two_nodes_is_refused_also_after_a_restart_of_the_sink(tmp_path):
    def feed(node, item, time):
        pipeline.append(f"{node}.jsonl", (json.dumps([n, item, 1, n]) for n in (time, time + 1)))
        pipeline.run("source", f"{node}:move={node}.jsonl", "--lateness", 0, "--until-quiet")

    sink = "sink", "level=out.sqlite", "--until-quiet"
    refusal = 'shop-0 and shop-1 both have results of level for the key "nail"'
    with Pipeline(
        tmp_path, STOCK.format(rules="Latest", count=2), ["shop-0", "shop-1"]
    ) as pipeline:
        pipeline.start("sink", *sink[:2])
        feed("shop-0", "nail", 1)
        feed("shop-1", "bolt", 1)
        until(lambda: pipeline.run("status", status=None).count("stored 1 result") == 2)
        feed("shop-1", "nail", 3)
        assert pipeline.processes["sink"].wait(60) == 1 and refusal in pipeline.log("sink")
        assert refusal in pipeline.run(*sink, status=1)


MIRROR = """
from bloomish import *
from bloomish import _
number, op, tier, time = variables("number op tier time")
class Mirror(Program):
    customer = input(op=str, id=int, tier=str, time=int, sequence=int)
    assume("changes", customer, key="id")
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    customers = output(id=int, tier=str, gone=bool, sink=True, upsert="id", delete_if="gone")
    customers(number, tier, op == "d") <= customer(op, number, tier, _, _)
cluster = Cluster(node=Mirror)
"""


@pytest.mark.slow
def test_a_change_log_is_mirrored_although_all_changes_have_one_time(tmp_path):
    changes = [("c", 1, "z"), ("u", 1, "a"), ("u", 1, "z"), ("c", 2, "b"), ("d", 2, "b")]
    changes += [("c", 3, "y"), ("d", 3, "y"), ("c", 3, "c")]
    with Pipeline(tmp_path, MIRROR, ["node-0"]) as pipeline:
        pipeline.append("log.jsonl", (json.dumps([*change, 7]) for change in changes))
        pipeline.run("source", "customer=log.jsonl", "--lateness", 0, "--time-unit", "s", "--end")
        pipeline.run("sink", "customers=out.sqlite", "--until-quiet")
    stored = rows_in(tmp_path / "out.sqlite", "SELECT * FROM customers ORDER BY id")
    assert stored == [(1, "z"), (3, "c")]


@pytest.mark.slow
def test_the_printed_program_keeps_the_options_and_passes_the_check(tmp_path):
    path = tmp_path / "program.py"
    path.write_text(MIRROR.replace("sink=", "skip_failing=True, sink="))
    printed = as_source_text(coordinate(str(path)).deployed.deployment)
    assert 'upsert="id", delete_if="gone", skip_failing=True' in " ".join(printed.split())
    (tmp_path / "printed.py").write_text(printed)
    assert check(str(tmp_path / "printed.py")).status == 0
