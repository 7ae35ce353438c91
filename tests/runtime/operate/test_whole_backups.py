"""A backup of all nodes, taken under load, is a state that a power failure could have left."""

import asyncio
import threading
from contextlib import contextmanager

import pytest

from bloomish import connect
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.node.clients import backup_barrier
from tests.releases.programs import meters
from tests.runtime.node.group.bank import TARGET
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

BANK = ("shard-0", "shard-1", "teller-0")
RELAY = """
from bloomish import *

n, node = variables("n node")

class Wire(Program):
    numbers = channel(to=Address, n=int, durable=True, fifo=True)

class Source(Wire):
    sinks = roster("sink")
    put = input(n=int)
    sent = table(n=int, durable=True)
    sent <= put
    Wire.numbers(node, n) <~ put(n) & sinks(node)

class Sink(Wire):
    got = table(n=int, durable=True)
    got(n) <= Wire.numbers(_, n)

cluster = Cluster(source=Source, sink=Sink * 2)
"""
RELAYS = ("source-0", "sink-0", "sink-1")
COUNTING_BANK = """
from bloomish import *
from bloomish import _

amount, n, node, request = variables("amount n node request")

class Wire(Program):
    debit = channel(to=Address, request=int, amount=int)
    credit = channel(to=Address, request=int, amount=int)

class Shard(Wire):
    {money} = table(one=Key(int), amount=int, durable=True{renamed})
    attempts = table(one=Key(int), n=int, durable=True)
    assume("varies", {money}, attempts)
    {line}
    {money} <= [(0, 1000)]
    attempts <= [(0, 0)]
    {money}(0, n - amount) <+- Wire.debit(_, _, amount) & {money}(0, n) & (n >= amount)
    {money}(0, n + amount) <+- Wire.credit(_, _, amount) & {money}(0, n)
    attempts(0, n + 1) <+- Wire.debit(_, _, _) & attempts(0, n)

class Teller(Wire):
    shards = roster("shard")
    place = scratch(n=Key(int), node=Address)
    transfer = input(request=int, amount=int)
    asked = table(request=int, amount=int, durable=True)
    assume("together", Wire.debit, Wire.credit)
    asked <= transfer
    place(index(node), node) <= shards(node)
    Wire.debit(node, request, amount) <~ transfer(request, amount) & place(0, node)
    Wire.credit(node, request, amount) <~ transfer(request, amount) & place(1, node)

cluster = Cluster(shard=Shard * 2, teller=Teller)
"""
TOO_MUCH = 5000


@contextmanager
def repeating(work):
    ended = threading.Event()

    def repeat():
        for number in range(10**9):
            work(number)
            if ended.wait(0.002):
                return

    (thread := threading.Thread(target=repeat)).start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def backed_up(site, folder, *options):
    status, said = site.run("backup", folder / "backup", *options)
    assert status == 0, said


@contextmanager
def restored(folder, target, names, settings=""):
    (folder / "new").mkdir()
    with site_of(folder / "new", target, *names, settings=settings, begins=False) as site:
        restore = ("restore", folder / "backup", "--data", site.folder / "{node}")
        assert site.run(*restore, "--dry-run")[0] == 0 and [*site.folder.iterdir()] == [site.file]
        status, said = site.run(*restore)
        assert status == 0, said
        assert site.run(*restore)[0] == site.run(*restore, "--dry-run")[0] == 2
        site.start(*names)
        yield site


@pytest.fixture
def relay(tmp_path):
    (tmp_path / "relay.py").write_text(RELAY)
    return str(tmp_path / "relay.py")


@pytest.mark.slow
def test_commits_under_way_end_whole_after_a_restore(tmp_path):
    target, settings = f"{TARGET}:single", "coordinate = true"
    with site_of(tmp_path, target, *BANK, settings=settings) as site:
        teller = site.nodes["teller-0"]
        teller.ask("pay_in", 0, 10**6, timeout=60)
        with repeating(lambda n: teller.insert("transfer", [(f"r{n}", 0, 1, 1)])):
            until(lambda: site.rows("balances", "shard-1"))
            backed_up(site, tmp_path)
        site.stop("shard-1")
        status, said = site.run("backup", tmp_path / "none")
        assert status == 2 and "shard-1 does not answer" in said
    with site_of(tmp_path, target, "shard-0", "teller-0", settings=settings, begins=False) as site:
        status, said = site.run("restore", tmp_path / "backup", "--data", tmp_path / "few")
        assert status == 2 and "has the rows of shard-1" in said
    with restored(tmp_path, target, BANK, settings) as site:
        assert site.nodes["teller-0"].ask("transfer", 1, 0, 1, timeout=60).word == "ok"
        until(lambda: sum(n for one in BANK[:2] for _, n in site.rows("balances", one)) == 10**6)


def counting_bank(path, money="balance", decides=True):
    """Write a bank that counts its debits.  Without `decides`, that count is enough for a yes."""
    line = f'assume("decides", {money})' if decides else ""
    renamed = "" if money == "balance" else ', renamed="balance"'
    path.write_text(COUNTING_BANK.format(money=money, line=line, renamed=renamed))
    return str(path)


def settles(site, money="balance"):
    """Expect that each transfer is counted once, and moves money only if it is covered."""
    amounts = [amount for _, amount in site.rows("asked", "teller-0")]
    moved = sum(amount for amount in amounts if amount != TOO_MUCH)
    until(lambda: site.rows("attempts", "shard-0") == [(0, len(amounts))])
    expected = [[(0, 1000 - moved)], [(0, 1000 + moved)]]
    until(lambda: [site.rows(money, one) for one in BANK[:2]] == expected)


@pytest.mark.slow
@pytest.mark.usefixtures("starts_with_gaps")
def test_the_stated_table_decides_the_votes_after_upgrades_and_a_restore(tmp_path):
    def transfer(site, *rows):
        site.nodes["teller-0"].insert("transfer", rows)

    def upgrade(site, target, *under_way):
        site.stop("shard-1")
        transfer(site, *under_way)
        site.stop("shard-0", "teller-0")
        site.install(target)
        site.start(*BANK)

    first, settings = counting_bank(tmp_path / "first.py", decides=False), "coordinate = true"
    stated = counting_bank(tmp_path / "stated.py")
    with site_of(tmp_path, first, *BANK, settings=settings) as site:
        transfer(site, (-1, 7))
        settles(site)
        upgrade(site, stated, (-2, 20))  # the two versions differ only in the line
        transfer(site, (-3, TOO_MUCH))
        settles(site)
        with repeating(lambda n: n < 40 and transfer(site, (n, TOO_MUCH if n % 2 else 1))):
            until(lambda: site.rows("attempts", "shard-0")[0][1] > 4)
            backed_up(site, tmp_path)
    with restored(tmp_path, stated, BANK, settings) as site:
        transfer(site, (-4, TOO_MUCH), (-5, 30))
        settles(site)
        upgrade(site, counting_bank(tmp_path / "last.py", "funds"), (-6, TOO_MUCH), (-7, 40))
        transfer(site, (-8, TOO_MUCH))
        settles(site, "funds")


@pytest.mark.slow
def test_a_fifo_channel_loses_nothing_and_the_old_nodes_are_refused(tmp_path, relay):
    with site_of(tmp_path, relay, *RELAYS) as site:
        with repeating(lambda n: site.nodes["source-0"].insert("put", [(n,)])):
            until(lambda: site.rows("got", "sink-0"))
            backed_up(site, tmp_path)
    with restored(tmp_path, relay, RELAYS) as site:
        sent = site.rows("sent", "source-0")
        until(lambda: site.rows("got", "sink-0") == sent == site.rows("got", "sink-1"))
        until(lambda: site.run("status")[0] == 0)
        site.stop("sink-1")
        (site.folder / "sink-1").rename(site.folder / "aside")
        (tmp_path / "sink-1").rename(site.folder / "sink-1")
        site.start("sink-1")
        site.nodes["source-0"].insert("put", [(-1,)])
        until(lambda: (-1,) in site.rows("got", "sink-0"))
        assert "not from the same restore" in site.run("status")[1]
        assert (-1,) not in site.rows("got", "sink-1")


@pytest.mark.slow
def test_open_windows_go_on_after_a_restore(tmp_path):
    target, settings = f"{meters.__file__}:hourly", "coordinate = true"
    names = ("source-0", "worker-0")
    with site_of(tmp_path, target, *names, settings=settings) as site:
        site.nodes["source-0"].insert("given", [(1, 0, 0, 5), (2, 0, 0, 35), (3, 0, 0, 45)])
        site.nodes["source-0"].insert("watermark", [(38,)])
        backed_up(site, tmp_path)
    with restored(tmp_path, target, names, settings) as site:
        site.nodes["source-0"].insert("given", [(4, 0, 0, 39)])
        site.nodes["source-0"].insert("watermark", [(100,)])
        until(lambda: (1, 4, 1) in site.rows("result", "worker-0"))
        assert site.rows("result", "worker-0") == [(0, 0, 1), (1, 3, 2), (1, 4, 1)]


def test_a_hold_keeps_back_frames_and_answers_and_ends_by_itself(tmp_path, relay, monkeypatch):
    async def story(site):
        async with (
            connect("source-0", cluster=site.file) as operator,
            connect("source-0", cluster=site.file) as client,
        ):
            for seconds in (60.0, 0.05):
                monkeypatch.setattr(backup_barrier, "LONGEST", seconds)
                while (offer := await request_if_supported(operator, "hold")) is None:
                    await asyncio.sleep(0.01)
                inserting = asyncio.ensure_future(client.insert("put", [(int(seconds),)]))
                await asyncio.wait([inserting], timeout=0.2 if seconds > 1 else None)
                assert inserting.done() == (seconds < 1)
                assert await request_if_supported(operator, "release", offer[0]) == (seconds > 1)
                await inserting

    with site_of(tmp_path, relay, "source-0", "sink-0") as site:
        asyncio.run(story(site))


@pytest.mark.slow
def test_all_nodes_of_a_program_with_a_log_need_only_its_majority(tmp_path):
    names = ("replica-0", "replica-1", "replica-2")
    (file := tmp_path / "logged.py").write_text(
        "from bloomish import Cluster\nfrom bloomish.programs.protocols.keeper import Keeper\n"
        "cluster = Cluster(replica=Keeper * 3)\n"
    )
    with site_of(tmp_path, str(file), *names) as site:
        site.nodes[names[0]].insert("claim", [(1, "kept", 0)])
        until(lambda: site.rows("head", names[1])[0][3] == "kept")
        site.stop(names[2])
        backed_up(site, tmp_path, "--all-nodes")
    with restored(tmp_path, str(file), names) as site:
        assert site.run("members", "replace", names[2])[0] == 0
        until(lambda: site.rows("head", names[2])[0][3] == "kept")
        until(lambda: site.run("status")[0] == 0)


VAULT = """
from bloomish import Cluster, Program, input, table, variables
from bloomish.programs.protocols.keeper import Keeper

(cents,) = variables("cents")

class Vault(Program):
    pay = input(cents=int)
    payments = table(cents=int, durable=True)
    payments(cents) <= pay(cents)

cluster = Cluster(replica=Keeper * 1, vault=Vault)
"""


@pytest.mark.slow
def test_a_backup_leaves_out_the_tables_beside_a_log_only_if_it_is_told_to(tmp_path):
    names = ("replica-0", "vault-0")
    (file := tmp_path / "beside_a_log.py").write_text(VAULT)
    with site_of(tmp_path, str(file), *names) as site:
        site.nodes["vault-0"].insert("pay", [(500,)])
        until(lambda: site.run("status")[0] == 0)
        for words in (("--follow", tmp_path / "all"), (tmp_path / "log", "--node", names[0])):
            status, said = site.run("backup", *words)
            assert status == 2 and "add `--log-only`" in said
        status, said = site.run("backup", tmp_path / "log", "--log-only")
        assert status == 0 and "not included: the own tables of vault-0" in said
        backed_up(site, tmp_path)
    with restored(tmp_path, str(file), names) as site:
        assert site.rows("payments", "vault-0") == [(500,)]
