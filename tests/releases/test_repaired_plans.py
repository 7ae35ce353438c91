"""A cluster that release 0.8.0 or 0.9.0 has stored gains the repairs of its plan at an edit."""

from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from bloomish import NodeUnavailable, coordinate
from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster

pytestmark = pytest.mark.slow
REPLIES = """
class Wire(Program):
    claim = channel(to=Address, client=Address, key=int, number=int)
    granted = channel(to=Address, key=int)
    news = channel(to=Address, key=int)

class Registry(Wire):
    watchers = roster("watcher")
    owners = table(key=Key(int), number=int, durable=True)
    assume("copies", owners)
    owners(key, number) <+ Wire.claim(_, _, key, number) & notin(owners(key, _))
    Wire.granted(client, key) <~ Wire.claim(_, client, key, _) & notin(owners(key, _))
    {news}

class Watcher(Wire):
    counted = table(one=Key(int), number=int, durable=True)
    counted <= [(0, 0)]
    counted(0, number + 1) <+- Wire.news(_, _) & counted(0, number)

class Client(Wire):
    registries = roster("registry")
    want = input(key=int, number=int)
    bills = table(key=int, at=float, durable=True)
    Wire.claim(node, here, key, number) <~ want(key, number) & registries(node)
    bills(key, now()) <+ Wire.granted(_, key)

cluster = Cluster(registry=Registry * 2, watcher=Watcher, client=Client)
"""
NEWS = "Wire.news(node, key) <~ Wire.claim(_, _, key, _) & watchers(node)"
TRANSFERS = """
class Wire(Program):
    debit = channel(to=Address, number=int)
    credit = channel(to=Address, number=int)

class Bank(Wire):
    balance = table(key=Key(str), number=int, durable=True)
    balance <= [("a", 10), ("b", 0)]
    balance("a", held - number) <+- Wire.debit(_, number) & balance("a", held) & (held >= number)
    balance("b", held + number) <+- Wire.credit(_, number) & balance("b", held)

class Teller(Wire):
    banks = roster("bank")
    transfer = input(number=int)
    Wire.debit(node, number) <~ transfer(number) & banks(node)
    Wire.credit(node, number) <~ transfer(number) & banks(node)
    assume("together", Wire.debit, Wire.credit)

cluster = Cluster(bank=Bank, teller=Teller)
"""
POSTS = """
class Wire(Program):
    title = channel(to=Address, key=int)
    text = channel(to=Address, key=int, number=int)

class Server(Wire):
    titles = table(key=int, durable=True)
    kept = table(key=int, number=int, durable=True)
    titles(key) <= Wire.title(_, key)
    kept(key, number) <+ Wire.text(_, key, number) & titles(key)

class Client(Wire):
    servers = roster("server")
    post = input(key=int, number=int)
    Wire.title(node, key) <~ post(key, _) & servers(node)
    Wire.text(node, key, number) <~ post(key, number) & servers(node)

cluster = Cluster(server=Server, client=Client)
"""
SHARES = POSTS.replace(
    " & titles(key)\n",
    """
    share = output(number=int)
    share(12 // number) <= Wire.text(_, _, number)
    assume("together", Wire.title, Wire.text)
""",
)


REGISTRIES = ("registry-0", "registry-1", "watcher-0", "client-0")


def runs_new_rules(replica):
    with suppress(NodeUnavailable):  # while the replica switches, it may also have no log
        return [log["version"] == log["newest"] for log in replica.status()["logs"]] == [True]
    return False


def claim(old):
    with old.nodes(*REGISTRIES) as nodes:
        for key in (1, 0):
            nodes["client-0"].insert("want", [(key, 0)])
            until(lambda key=key: key in dict(nodes["client-0"].contents("bills")))


replies = recorded_cluster("0.8.0", HEADER + REPLIES.format(news=""), *REGISTRIES)(claim, "replies")
news = recorded_cluster("0.8.0", HEADER + REPLIES.format(news=NEWS), *REGISTRIES)(claim, "news")


@pytest.mark.sample("beside another voice")
@pytest.mark.parametrize("stored", [replies, news], ids=["alone", "beside another voice"])
def test_a_reply_counts_once_after_an_edit(stored, tmp_path):
    with stored.edited_site(tmp_path) as site:
        site.start(*REGISTRIES)
        for name in REGISTRIES[:2]:
            until(partial(runs_new_rules, site.nodes[name]))
        site.nodes["client-0"].insert("want", [(1, 1), (2, 0)])
        site.nodes["client-0"].decided()
        site.nodes["client-0"].insert("want", [(3, 0)])
        until(lambda: 3 in dict(site.rows("bills", "client-0")))
        assert sorted(key for key, _ in site.rows("bills", "client-0") if key > 1) == [2, 3]
        until(lambda: site.rows("counted", "watcher-0") == [(0, 5 if stored is news else 0)])
        assert "keeps the coordination" not in site.run("status")[1]


@recorded_cluster("0.8.0", HEADER + TRANSFERS, "bank-0", "teller-0")
def queued_transfers(old):
    with old.nodes("bank-0", "teller-0") as nodes:
        nodes["teller-0"].insert("transfer", [(1,)])
        until(lambda: nodes["bank-0"].contents("balance") == [("a", 9), ("b", 1)])
    with old.nodes("teller-0") as nodes:
        nodes["teller-0"].insert("transfer", [(2,)])  # these rows wait on the teller's disk


def test_a_commit_replaces_the_queue_of_one_node(tmp_path):
    with queued_transfers.edited_site(tmp_path) as site:
        site.start("bank-0")
        site.stop("bank-0")
        site.start("bank-0", "teller-0")
        site.nodes["teller-0"].insert("transfer", [(50,)])
        site.nodes["teller-0"].insert("transfer", [(4,)])
        until(lambda: site.rows("balance", "bank-0") == [("a", 3), ("b", 7)], seconds=30)
        assert "keeps the coordination" not in site.run("status")[1]


def post(old):
    with old.nodes("server-0", "client-0") as nodes:
        nodes["client-0"].insert("post", [(1, 1)])
        until(lambda: nodes["server-0"].contents("titles") == [(1,)])
    with old.nodes("client-0") as nodes:
        nodes["client-0"].insert("post", [(2, 2)])  # these rows wait on the client's disk


posts = recorded_cluster("0.9.0", HEADER + POSTS, "server-0", "client-0")(post, "posts")
shares = recorded_cluster("0.9.0", HEADER + SHARES, "server-0", "client-0")(post, "shares")


@pytest.mark.parametrize(
    ("stored", "kept"),
    [(posts, [(2, 2), (3, 0), (4, 4)]), (shares, [(1, 1), (2, 2), (4, 4)])],
    ids=["a header comes first", "a failing output aborts"],
)
def test_two_rows_of_one_input_stay_together_after_an_edit(stored, kept, tmp_path):
    with stored.edited_site(tmp_path) as site:
        site.start(*stored.nodes)
        site.nodes["client-0"].insert("post", [(3, 0)])
        site.nodes["client-0"].insert("post", [(4, 4)])
        until(lambda: site.rows("kept", "server-0") == kept, seconds=30)
        assert {key for (key,) in site.rows("titles", "server-0")} == {1, *dict(kept)}
        assert "keeps the coordination" not in site.run("status")[1]


def ordinary(name):
    return HEADER + (Path(__file__).parents[1] / "ordinary" / "timers" / f"{name}.py").read_text()


def pay(old):
    with old.nodes("office-0", "kiosk-0") as nodes:
        nodes["kiosk-0"].insert("pay", [(1, "blue", 1)])
        until(lambda: nodes["office-0"].contents("credit") == [("blue", 1)])
    with old.nodes("kiosk-0") as nodes:
        nodes["kiosk-0"].insert("pay", [(2, "blue", 10)])
        first = nodes["kiosk-0"].contents("pending")
        until(lambda: nodes["kiosk-0"].contents("pending") not in (first, []))


top_ups, later_top_ups = (
    recorded_cluster(one, ordinary("top_ups"), "office-0", "kiosk-0", "kiosk-1")(pay, "top_ups")
    for one in ("0.8.0", "0.9.0")
)


@pytest.mark.parametrize("stored", [top_ups, later_top_ups], ids=lambda stored: stored.release)
def test_a_stored_queue_takes_the_retries_that_have_piled_up(stored, tmp_path):
    with stored.edited_site(tmp_path) as site:
        site.start(*stored.nodes)
        site.nodes["kiosk-0"].insert("pay", [(3, "blue", 100)])
        until(lambda: site.rows("credit", "office-0") == [("blue", 111)])
        until(lambda: site.rows("pending", "kiosk-0") == [])
        assert "keeps the coordination" not in site.run("status")[1]


@recorded_cluster("0.8.0", ordinary("parking_permits"), "park-0", "driver-0", "driver-1")
def permits(old):
    with old.nodes("park-0", "driver-0") as nodes:
        nodes["driver-0"].insert("want", [(1,)])
        until(lambda: nodes["park-0"].contents("permits"))


def test_a_stored_queue_stays_although_a_new_cluster_needs_none(tmp_path):
    with permits.site(tmp_path) as site:
        site.start(*permits.nodes)
        site.nodes["driver-0"].insert("want", [(1,), (2,)])
        until(lambda: len(site.rows("permits", "park-0")) == 2)
        until(lambda: site.rows("turn2.applied", "driver-0") == [(3,)])
        assert "keeps the coordination" in site.run("status")[1]


DRONES = ordinary("drones").replace(
    "swarm(here, number, charge) <+- report(number) & battery(0, charge)",
    "swarm(here, number + 1, charge) <+- report(_) & swarm(here, number, _) & battery(0, charge)\n"
    "    swarm(here, 0, 0) <+ report(_) & notin(swarm(here, _, _))",
)


def charges(rows):
    return {drone: charge for drone, _, charge in rows}


@recorded_cluster("0.8.0", DRONES, "drone-0", "drone-1", "drone-2")
def gossip(old):
    with old.nodes("drone-0", "drone-1") as nodes:  # rows for drone-2 pile up
        nodes["drone-0"].insert("measure", [(90,)])
        until(lambda: charges(nodes["drone-1"].contents("swarm")).get("drone-0") == 90)


@pytest.mark.campaign
def test_stored_gossip_goes_on_without_its_fifo_channel(tmp_path):
    with gossip.edited_site(tmp_path) as site:
        site.start(*gossip.nodes)
        site.nodes["drone-0"].insert("measure", [(40,)])
        for name in gossip.nodes:
            until(lambda name=name: charges(site.rows("swarm", name)).get("drone-0") == 40)
        assert site.run("status")[0] == 0


@recorded_cluster("0.8.0", ordinary("recipes"), "cook-0", "cook-1", "shelf-0", "shelf-1")
def sealed_writes(old):
    with old.nodes("cook-0", "shelf-0") as nodes:
        nodes["cook-0"].insert("edit", [(1, "soup", "salt", {"cook-0": 1})])


def test_a_stored_seal_keeps_the_writes_that_it_holds(tmp_path):
    with sealed_writes.site(tmp_path) as site:
        site.start(*sealed_writes.nodes)
        assert "keeps the coordination" in site.run("status")[1]
        site.nodes["cook-0"].insert("seal.end", [(True,)])
        until(lambda: site.rows("saved", "cook-0") == [(1,)], seconds=30)
        assert [dish for dish, _ in site.rows("recipes", "shelf-0")] == ["soup"]


TWO_QUEUES = """
class Wire(Program):
    take = channel(to=Address, client=Address, key=int)
    taken = channel(to=Address, key=int, number=int)
    gone = channel(to=Address, key=int)

class Room(Wire):
    stock = table(key=Key(int), number=int, durable=True)
    stock <= [(1, 9)]
    stock(key, held - 1) <+- Wire.take(_, _, key) & stock(key, held)
    Wire.taken(client, key, held) <~ Wire.take(_, client, key) & stock(key, held)
    Wire.gone(client, key) <~ Wire.take(_, client, key) & stock(key, 0)

class Till(Wire):
    rooms = roster("room")
    buy = input(key=int)
    dim = input(number=int)
    light = table(one=Key(int), number=int, durable=True)
    known = table(key=int, number=int, durable=True)
    light(0, number) <+- dim(number)
    Wire.take(node, here, 2) <~ dim(_) & rooms(node)
    Wire.take(node, here, key) <~ buy(key) & rooms(node)
    known(key, held) <= Wire.taken(_, key, held)
    known(key, held) <- Wire.gone(_, key) & known(key, held)

cluster = Cluster(till=Till, room=Room)
"""


@recorded_cluster("0.8.0", HEADER + TWO_QUEUES, "till-0", "room-0")
def two_queues(old):
    with old.nodes("till-0", "room-0") as nodes:
        nodes["till-0"].insert("buy", [(1,)])
        until(lambda: nodes["till-0"].contents("known") == [(1, 9)])


def test_a_node_keeps_its_two_stored_queues_and_a_new_node_gets_one(tmp_path):
    with two_queues.site(tmp_path) as site:
        site.start(*two_queues.nodes)
        site.nodes["till-0"].insert("buy", [(1,)])
        site.nodes["till-0"].insert("dim", [(5,)])
        until(lambda: sorted(site.rows("known", "till-0")) == [(1, 8), (1, 9)])
        until(lambda: site.rows("light", "till-0") == [(0, 5)])
        assert "keeps the coordination" in site.run("status")[1]
    insertions = coordinate(str(site.program)).plan.insertions
    assert [one.role for one in insertions if one.has_queue] == ["till", "room"]
