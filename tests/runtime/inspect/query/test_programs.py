"""`query`, `call` and `repl` at the node of a program."""

# ruff: noqa: E501

import asyncio
import csv
import io
import json
import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import networkx as nx
import pytest

from bloomish import RequestFailed, connect
from bloomish.cli.result_formatting import ChangePrinter
from bloomish.cli.row_source_options import ReadTarget
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.inspect.query.prepared_query import PreparedQuery
from bloomish.runtime.inspect.query.row_source import RowSource
from tests.runtime.inspect.query.store_copies import copy_store
from tests.runtime.node.support import async_test

NOTES = ["=1+1", None, "@SUM(A1)", " +cmd", '\ta,"b"\r\n\x1b[2J', "-x", "plain", "None"]
PRICES = ["0.10", "0.20", "9.00", "10.00", "-1.50", "100.00", "0.70", "2.00"]
PARCELS = [
    (n, note, Decimal(price), date(2030, 1, 1 + n), (n % 3, n > 5))
    for n, (note, price) in enumerate(zip(NOTES, PRICES, strict=True))
]
_DICE = random.Random(3)
LINKS = sorted({(_DICE.randrange(60), _DICE.randrange(60)) for _ in range(70)})
STAMPS = [(datetime(2030, 1, 1, hour, tzinfo=UTC), timedelta(days=hour)) for hour in (9, 10)]


@pytest.fixture(scope="module")
def folder(running):
    with running("depot.py") as (_, folder):
        with connect(folder / "cluster.toml", timeout=60) as node:
            node.insert("put", PARCELS)
            node.insert("connect", LINKS)
            node.insert("stamp", STAMPS)
            (folder / "stopped").mkdir()
            copy_store(folder, node.address, folder / "stopped/copy.sqlite")
        yield folder


@pytest.fixture
def at(folder):
    return "--cluster", folder / "cluster.toml"


@pytest.fixture
def stopped(folder):
    return "--store", folder / "stopped/copy.sqlite"


@pytest.mark.parametrize(
    ("filters", "numbers"),
    [
        (["price>9", "n<8"], [3, 5]),
        (["price = 0.1"], [0]),
        (["due<=2030-01-02"], [0, 1]),
        (["note=None", "n<8"], [1]),
        (["note='None'"], [7]),
        (["note==plain"], [6]),
        (['note=="=1+1"'], [0]),
        (["note<a", "n!=0"], [2, 3, 4, 5, 7]),
        (['box={"width": 0, "fragile": true}'], [6]),
    ],
)
def test_filters(rows, at, stopped, filters, numbers):
    where = [word for one in filters for word in ("--where", one)]
    for place in (at, stopped):
        assert [row[0] for row in rows(*place, "parcels", *where)] == numbers


@pytest.mark.slow(quick=6)
@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("parcels(n, due='2030-01-03', box=box) & (box.width > 1)", [(2, {"width": 2, "fragile": False})]),
        ("parcels(n, due=d), d > date(2030, 1, 7), n < 8", [(7, "2030-01-08")]),
        ("parcels(n, box=(0, _x)) & (n < 8)", [(0,), (3,), (6,)]),
        ("parcels(n=n) and n in [1, 2, 3] and not parcels(n, None, _, _, _) and (n < 3 or n > 9)", [(2,)]),
        ("sizes(Size.LARGE, n) & sizes('s', m)", [(2, 1)]),
        ("SELECT CASE WHEN n = 0 THEN price * 3 ELSE 0 END FROM parcels WHERE n < 2", [("0.30",), ("0.00",)]),
        ("SELECT (SELECT sum(price) FROM parcels WHERE n < 2) - price FROM parcels WHERE n = 0", [("0.20",)]),
        ("SELECT sum(DISTINCT price) FILTER (WHERE n < 2) FROM parcels", [("0.30",)]),
        ("parcels(6, 'plain', _, _, _)", [(True,)]),
        ("parcels(6, 'other', _, _, _)", []),
        ("all(sum_(p), count()) <= parcels(n, price=p) & (2 > n)", [("0.30", 2)]),
        ("x(n, count()) <= parcels(n=n) & (n < 2) & or_zero(parcels(n + 99, _, _, _, _))", [(0, 0), (1, 0)]),
        ("x(when(p < 0, -p, p * 2)) <= parcels(4, price=p)", [("1.50",)]),
        ("SELECT sum(price), min(price), max(price) FROM parcels WHERE n < 2", [("0.30", "0.10", "0.20")]),
        ("SELECT n FROM parcels WHERE price > 2 AND n < 8 ORDER BY price DESC", [(5,), (3,), (2,)]),
        ("SELECT n FROM parcels WHERE price * 3 = 0.3", [(0,)]),
        ("SELECT -price * 1.1 + n AS x FROM parcels WHERE n BETWEEN 2 AND 3 ORDER BY x", [("-8.00",), ("-7.90",)]),
        ("SELECT sum(price) OVER (ORDER BY n) FROM parcels WHERE n < 3", [("0.10",), ("0.30",), ("9.30",)]),
        ("""WITH t AS (SELECT n % 2 AS odd, sum(price) AS s FROM parcels WHERE n < 8 GROUP BY 1)
            SELECT odd, s / 2 FROM t WHERE s > 9 ORDER BY s""", [(1, "56.10")]),
        ("/* a */ -- b\nselect box, json_extract(box, '$.width') from PARCELS where due = '2030-01-02';", [({"width": 1, "fragile": False}, 1)]),
        ("SELECT box FROM parcels WHERE n = 0 UNION ALL SELECT 'no JSON'", [({"width": 0, "fragile": False},), ("no JSON",)]),
        ("SELECT n FROM parcels WHERE note IS NULL AND n < 8", [(1,)]),
        ("SELECT n FROM parcels WHERE note != 'plain' LIMIT 2", [(0,), (2,)]),
        ("SELECT p.n, q.n FROM parcels p LEFT JOIN parcels q ON q.n = p.n + 1 WHERE p.n = 3", [(3, 4)]),
        ("SELECT count(*) FROM parcels p, parcels q WHERE p.n < 3 AND q.n < 2", [(6,)]),
        ("SELECT wait FROM stamps WHERE at > '2030-01-01 09:30'", [("P10D",)]),
        ("SELECT max(wait) FROM stamps WHERE at <= '2030-01-01T12:00+02:00'", [("P10D",)]),
    ],
)  # fmt: skip
def test_rules_and_sql(rows, at, text, answer):
    assert rows(*at, text) == answer


@pytest.mark.slow
def test_a_recursive_view_is_computed_for_a_store(rows, at, stopped):
    graph = nx.transitive_closure(nx.DiGraph(LINKS))
    start, end = max(graph, key=graph.out_degree), max(graph, key=graph.in_degree)
    for place in (at, stopped):
        assert rows(*place, "path") == sorted(graph.edges)
        assert rows(*place, f"path({start}, b)") == [(b,) for b in sorted(graph[start])]
        assert rows(*place, "path", "--where", f"b={end}") == sorted(graph.in_edges(end))
    each = 'SELECT a, value FROM targets, json_each("to") ORDER BY 1, 2'
    assert rows(*at, each) == LINKS
    assert [(a, b) for a, to in rows(*at, "targets(a, to)") for b in to] == LINKS


@pytest.mark.parametrize(
    ("text", "sent"),
    [
        ("parcels(n, price=p) & (n < 2) & notin(link(n, 99))", 2),
        ("SELECT * FROM parcels AS p JOIN stamps ON 1 WHERE 2 > p.n AND wait = 'P9D'", 3),
        ("SELECT a FROM link LIMIT 4", 4),
    ],
)
@async_test
async def test_the_node_filters(folder, text, sent):
    counts = []
    async with connect(folder / "cluster.toml") as node:
        source, selected = await RowSource.of_node(node), node.selected

        async def counting(selections):
            found = await selected(selections)
            counts.extend(map(len, found))
            return found

        node.selected = counting
        assert (await PreparedQuery(source, text).current_rows()).rows
    assert sum(counts) == sent


def test_csv_keeps_text_from_becoming_a_formula(command, at):
    text = 'SELECT note AS "=note", price, -n FROM parcels WHERE n < 8'
    status, said = command("query", *at, text, "--format", "csv")
    heading, *rows = csv.reader(io.StringIO(said.partition("NOTE:")[0], newline=""))
    assert status == 0 and heading == ["'=note", "price", "'-n"]
    notes = ["'=1+1", "", "'@SUM(A1)", "' +cmd", f"'{NOTES[4]}", "'-x", "plain", "None"]
    assert rows == [[notes[n], PRICES[n], str(-n)] for n in range(8)]


def test_a_row_of_a_table_is_one_line(command, at):
    text = "x(n, note) <= parcels(n, note, _, _, _) & (n >= 4)"
    assert command("query", *at, text, "--limit", 1)[1].splitlines()[2:] == [
        '4  \\ta,"b"\\u000d\\n\\u001b[2J',
        "1 row, and more beyond the limit",
    ]


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["parcel"], "no collection 'parcel'; it has: put,"),
        (["parcels", "--where", "m=1"], "no column 'm'; it has: n, note"),
        (["parcels", "--where", "n"], "no comparison"),
        (["parcels", "--where", "n=one"], "'one' is not an int"),
        (["parcels", "--where", "note=a and n=1"], "several comparisons"),
        (["link(a, b)", "--where", "a=1"], "write the condition into the query"),
        (["link(a)"], "has 2 columns"),
        (["link(a, b) & a < b"], "parentheses"),
        (["x(a) <= link(a, b) & a < b"], "parentheses"),
        (["link(a, b) & (c > 1)"], "`c`"),
        (["link(a, 'x')"], "is int"),
        (["link(a, b"], "cannot be read"),
        (["(" * 500 + "link(a, b)" + ")" * 500], "help: write a rule body"),
        (["x(1 / (a - a)) <= link(a, _)"], "division by zero"),
        (["__import__('os').getcwd()"], "no collection and no function"),
        (["link(a, b) & (a.__class__ == b)"], "__class__"),
        (["link(a, [x for x in b])"], "cannot be part of a query"),
        (["link(a, Decimal('x'))"], "Decimal"),
        (["SELECT * FROM parcel"], "no collection 'parcel'"),
        (["SELECT m FROM link"], "no such column: m\n  it reads link(a, b)"),
        (["SELECT FROM WHERE"], "help: write the SQL of SQLite"),
        (["DELETE FROM link"], "one SELECT"),
        (["SELECT 1; DROP TABLE link"], "one SELECT"),
        (["WITH RECURSIVE t(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM t) SELECT max(n) FROM t",
          "--timeout", "0.1"], "too big"),
        ([f"x(a) <= {' & '.join(f'link({v}, _)' for v in 'abcdefgh')} & (a+b+c+d+e+f+g+h < 0)",
          "--timeout", "0.1"], "too big"),
        (["put", "--follow"], "last for one tick"),
    ],
    ids=lambda value: str(value)[:40],
)  # fmt: skip
def test_mistakes_are_explained(command, at, arguments, error):
    status, said = command("query", *at, *arguments)
    assert status == 2 and error in said and "rule_text" not in said, said


def test_a_store_stays_as_it_is_and_lacks_what_is_not_durable(command, stopped):
    def files():
        """Leave out what SQLite makes for any reader: an index of its log, and an empty log."""
        found = {file.name: file.read_bytes() for file in stopped[1].parent.iterdir()}
        return {name: data for name, data in found.items() if data and name[-4:] != "-shm"}

    before = files()
    assert "not durable" in command("query", *stopped, "recent")[1]
    assert "never changes" in command("query", *stopped, "link", "--follow")[1]
    assert "takes no calls" in command("repl", *stopped, given="connect(1, 2)\n")[1]
    assert files() == before


def test_call_inserts_and_asks(command, rows, at):
    box = "box=[1, false]"
    assert command("call", *at, "put", "20", "price=-0.5", "due=2031-02-03", box) == (0, "ok\n")
    assert rows(*at, "parcels(20, note, _, due, _)") == [(None, "2031-02-03")]
    assert command("call", *at, "ask_price", "20", "--format", "csv") == (0, "price\n-0.50\n")
    status, said = command("call", *at, "put", "20", "other", "1", "2031-02-03", box)
    assert status == 1 and said.startswith("failed: the node rejected 1 row")
    assert "is for services" in command("call", *at, "connect", 1, 2, "--latest")[1]


def test_the_repl_attaches(command, at):
    lines = """put(21, "x", "1.5", date(2031, 1, 1), (1, True))
        ask_price(n=21)
        limit 1
        link
        tick
        put(open("x"))
        rules arrived
        quit
        link"""
    status, said = command("repl", *at, given=lines)
    assert status == 1 and said.startswith("ok\nprice\n-----\n 1.50\n1 row\n")
    assert said.count("1 row, and more beyond the limit") == 1 and said.count("\n? ") == 2
    assert said.endswith("  arrived(n) <= put(n, _, _, _, _)\n")


@async_test
async def test_following(folder, capsys):
    async with ReadTarget(str(folder / "cluster.toml")).open() as source:
        counts = PreparedQuery(
            source, "SELECT count(*) AS n FROM recent WHERE n >= 30"
        ).follow_changes()
        events = PreparedQuery(source, "arrived", ["n>30"], 2).follow_changes()
        as_json, as_csv = ChangePrinter("json"), ChangePrinter("csv")
        as_json.print_change(*await anext(counts))
        first = await anext(events)
        await source.remote.insert("put", [(n, "x", *PARCELS[0][2:]) for n in (30, 31, 32, 33)])
        as_json.print_change(*await anext(counts))
        lines = map(json.loads, capsys.readouterr().out.splitlines())
        assert [(one["added"], one["row"]["n"]) for one in lines] == [(1, 0), (0, 0), (1, 4)]
        for change in [first, *[one async for one in events]]:
            as_csv.print_change(*change)
        assert capsys.readouterr().out == "change,n\nadded,31\nadded,32\n"


@async_test
async def test_select_of_a_client(folder):
    async with connect(folder / "cluster.toml") as node:
        (row,) = await node.select("parcels", where={"price": Decimal(9)})
        assert row == PARCELS[2] and row[4].width == 2
        many = await asyncio.gather(*(node.select("link", limit=n) for n in (*range(9), 10**6)))
        assert many == [LINKS[:n] for n in (*range(9), 10**6)]
        for wrong, error in [
            (Selection("nothing"), "no collection"),
            (Selection("link", (Comparison(2, "==", 1),)), "a test is"),
            (Selection("link", (Comparison(0, "in", 1),)), "a test is"),
            (Selection("link", (Comparison(0, "==", "x"),)), "link.a: 'x'"),
            (Selection("link", (Comparison(0, "==", 1),) * 65), "at most 64 tests"),
            (Selection("link", (), -1), "a limit is between"),
        ]:
            with pytest.raises(RequestFailed, match=error):
                await node.selected([wrong])
        with pytest.raises(RequestFailed, match="no column 'c'"):
            await node.select("link", {"c": 1})
