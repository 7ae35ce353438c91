"""A replica shows the tables and views of its service as its own queries see them."""

import json
import shutil
from contextlib import redirect_stdout
from pathlib import Path

import pytest

from bloomish import connect
from bloomish.cli.main import run
from tests.runtime.inspect.query.store_copies import copy_store

PROGRAM = Path(__file__).with_name("store.py")
DECIDED = [
    ("restock", "tea", 5), ("restock", "jam", 5), ("set_price", "tea", 3), ("set_price", "jam", 4),
    ("note", "tea", "green"), ("note", "jam", "red"), ("label", "tea", "hot"),
    ("buy", "ann", "tea", 2), ("buy", "ann", "jam", 1), ("buy", "bob", "jam", 1),
]  # fmt: skip
PENDING = [
    ("restock", "tea", 7), ("restock", "ale", 1), ("forget", "jam"), ("note", "tea", "grey"),
    ("note", "nut", "x"), ("forget", "nut"), ("note", "tea", "black"), ("label", "tea", "dry"),
]  # fmt: skip
SEEN = {
    ("stock",): [("ale", 1), ("jam", 3), ("tea", 10)],
    ("stock", "--where", "value>3"): [("tea", 10)],
    ("stock", "--where", "value=3", "--limit", "1"): [("jam", 3)],
    ("stock", "--limit", "1"): [("ale", 1)],
    ("notes", "--limit", "1"): [("tea", "black")],
    ("notes", "--where", "text=green"): [],
    ("tagged",): [("tea", ["dry", "hot"])],
    ("noted",): [(1,)],
    ("spent",): [("ann", 10), ("bob", 4)],
    ("spent", "--where", "total<10"): [("bob", 4)],
    ("loud", "--where", "item=tea"): [("tea", "BLACK")],
    ("silent",): [("ale",), ("jam",)],
    ("silent(i) & stock(i, n) & (n > 1)",): [("jam", 3)],
    ("x(shouted(u)) <= spent(u, 4)",): [("BOB",)],
    ("SELECT sum(value) FROM stock WHERE item IN (SELECT item FROM silent)",): [(4,)],
    ("SELECT count(*) FROM stock",): [(3,)],
    ("SELECT count(*) AS n FROM notes",): [(1,)],
    ("SELECT value FROM stock WHERE item IN ('ale', 'tea', 'x') ORDER BY 1",): [(1,), (10,)],
    ("SELECT * FROM spent WHERE total IN (4, 5)",): [("bob", 4)],
}


@pytest.fixture(scope="module")
def alone(running):
    """Run a replica whose last free calls cannot reach the log, and copy its store."""
    with running("store.py") as (cluster, folder):
        with connect("store-0", cluster=folder / "cluster.toml", timeout=60) as node:
            for call in DECIDED:
                node.ask(*call, timeout=60)
            node.decided()
            with (folder / "refused.txt").open("w") as said, redirect_stdout(said):  # by the log
                calling = ["call", "--cluster", str(folder / "cluster.toml"), "--timeout", "60"]
                assert run([*calling, "restock", "tea", "-1"]) == 1
                assert run([*calling, "buy", "eve", "jam", "9", "--format", "json"]) == 1
            cluster.kill("store-1")
            for call in PENDING:
                node.ask(*call, timeout=60)
            assert len(node.contents("serving.unlogged")) == len(PENDING)
            copy_store(folder, node.address, folder / "copy.sqlite")
        yield folder


@pytest.fixture
def at(alone):
    return "--cluster", alone / "cluster.toml", "--node", "store-0"


@pytest.mark.slow
@pytest.mark.parametrize("asked", SEEN, ids=" ".join)
def test_a_replica_and_its_store_show_the_pending_calls(rows, alone, at, asked):
    assert rows(*at, *asked) == SEEN[asked]
    assert rows("--store", alone / "copy.sqlite", "--program", PROGRAM, *asked) == SEEN[asked]


def test_the_queries_of_the_service_agree(command, at):
    assert command("call", *at, "in_stock", "tea", "--format", "csv") == (0, "n\n10\n")
    answer = json.loads(command("call", *at, "how_many_notes", "--format", "json")[1])
    assert answer["rows"] == [{"items": 1}]
    again = command("call", *at, "how_many_notes", "--session", answer["token"])
    assert again == (0, "items\n-----\n    1\n1 row\n")


def test_only_what_the_user_wrote_is_listed(rows, at):
    names = "stock prices notes tagged orders spent noted loud silent sold_out".split()
    assert [row[0] for row in rows(*at)] == names


def test_a_refused_call_and_one_without_an_outcome(command, alone, at, monkeypatch):
    plain, broken = (alone / "refused.txt").read_text().splitlines()
    assert plain == "refused: not positive"
    assert json.loads(broken).items() >= {"reason": "sold_out", "rows": [["jam"]]}.items()
    status, said = command("call", *at, "set_price", "ale", "1", "--timeout", "2")
    assert status == 2 and "no answer within 2 s" in said and "nobody knows" not in said
    # The rules of an earlier release let no client withdraw a call.
    monkeypatch.setattr("bloomish.runtime.client.service.service_caller.WITHDRAWAL", "")
    status, said = command("call", *at, "set_price", "ale", "1", "--timeout", "0.3")
    assert status == 3 and said.startswith("unknown: ") and "--idempotency-key" in said


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["query", "in_stock"], "help: `bloomish call in_stock ...`"),
        (["query", "buy(u, _, _)"], "belongs to the operation buy"),
        (["query", "serving.pending"], "it has: stock, prices"),
        (["call", "stock"], "help: `bloomish query`"),
        (["call", "restock", "tea"], "restock takes item: str, n: int"),
        (["call", "restock", "tea", "1", "2"], "restock takes item: str, n: int"),
        (["call", "restock", "n=1", "n=2", "item=a"], "restock takes item: str, n: int"),
        (["call", "restock", "itme=tea", "1"], "there is no parameter 'itme'"),
        (["call", "restock", "tea", "many"], "the argument `n`: 'many' is not an int"),
        (["call", "in_stock", "--latst"], "No such option: --latst"),
    ],
)
def test_mistakes_are_explained(command, at, arguments, error):
    status, said = command(*arguments, *at)
    assert status == 2 and error in said, said


@pytest.mark.slow
def test_a_store_says_what_it_lacks(command, alone, tmp_path):
    status, said = command("query", "--store", alone / "copy.sqlite", "loud")
    assert status == 2 and "`shouted`" in said and "--program" in said
    status, said = command("query", "--store", alone / "store-0.sqlite", "stock")
    assert status == 2 and "runs" in said and "--cluster" in said
    status, said = command("query", "--store", shutil.copy(PROGRAM, tmp_path), "stock")
    assert status == 2 and "no store" in said
