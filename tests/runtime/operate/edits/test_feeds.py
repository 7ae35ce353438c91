"""`node.changes(after=cursor)`, the page that describes it, and the bytes of deleted rows.

The judge checks the stored changes of generated services: see `test_simulated_edits.py`.
"""

import asyncio
import io
import random
import re
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from dataclasses import replace
from datetime import date
from decimal import Decimal
from itertools import islice

import pytest

from benchmarks import postgres
from bloomish import CursorExpired, Key, Program, RequestFailed, connect, remember, table
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.node.clients import incremental_reads
from bloomish.runtime.node.step import store_maintenance
from bloomish.runtime.simulation.random.seeded_run import run_seed
from tests.operations.notes import Notes
from tests.pages import ROOT, blocks
from tests.runtime.node.clients.test_requests import stored
from tests.runtime.operate.edits.sites import site_of
from tests.services import random_services
from tests.services.simulated import cluster_of, under_all_faults
from tests.services.transcripts import transcript
from tests.waiting import until

pytestmark = pytest.mark.slow
HOTEL, MIRROR = (one.text for one in blocks(ROOT / "docs/how-to/follow-changes.md"))
THREE = ("replica-0", "replica-1", "replica-2")


def hotel(folder, name, *replacements):
    """Write the service of the page with some changes, and return its path."""
    text = HOTEL
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    (folder / f"{name}.py").write_text(text)
    return str(folder / f"{name}.py")


def taken(node, count, after=None):
    return list(islice(node.changes(after=after), count))


def test_changes_come_once_and_in_order_at_any_replica_and_after_restarts(tmp_path):
    with site_of(tmp_path, "library.py:library", *THREE) as site:
        site.load(authors="author,name\n" + "\n".join(f"{n},a" for n in range(1500)))
        site.nodes["replica-1"].ask("rename", 7, "ann")
        site.load(prices="1,9.90,2030-01-31,locked")
        site.run("exec", """INSERT INTO tags VALUES (1, '["a"]')""", "--yes")
        site.run("exec", "DELETE FROM authors WHERE author = 7", "--yes")
        site.nodes["replica-2"].ask("visit", 1)
        found = taken(site.nodes["replica-0"], 1505)
        assert [one.new for one in found[:1500]] == [(n, "a", None) for n in range(1500)]
        assert [one.ends_round for one in found] == [False] * 1499 + [True] * 6
        renamed, price, tags, deleted, visit = found[1500:]
        assert (renamed.table, renamed.old.name, renamed.new.name) == ("authors", "a", "ann")
        assert price.new[:3] == (1, Decimal("9.90"), date(2030, 1, 31))
        assert price.new.shelf.value == "locked" and tags.new.tags == {"a"}
        assert (deleted.old, deleted.new, visit.new) == ((7, "ann", None), None, (1, 1))

        site.stop(*THREE)
        site.start("replica-1", "replica-2")
        for name, start in (("replica-1", 999), ("replica-2", 1499)):
            again = taken(site.nodes[name], 5, found[start].cursor)
            assert repr(again) == repr(found[start + 1 : start + 6])  # each has its own Enum class
        with pytest.raises(RequestFailed, match="is no cursor"):
            taken(site.nodes["replica-1"], 1, found[0].cursor[:-3])


def test_the_changes_of_a_round_follow_the_references(tmp_path):
    new = "addresses = table(address=Key(str), guest=str)\n    change_feed(addresses, guests)\n"
    new += '    of_guest = reference(addresses, "guest", to=guests, cascade=True)\n'
    changes = [
        ("operation, table", "operation, reference, table"),
        ("change_feed(guests, hours=24)\n", new),
        (
            "    guests(guest) <-",
            "    addresses(email, guest) <+- register(guest, email)\n    guests(guest) <-",
        ),
    ]
    with site_of(tmp_path, hotel(tmp_path, "linked", *changes, ("* 3", "* 1")), THREE[0]) as site:
        node = site.nodes[THREE[0]]
        node.ask("register", "ann", "a@example.org")
        node.decided()
        node.ask("forget", "ann")
        tables = [one.table for one in taken(node, 4)]
    assert tables == ["guests", "addresses", "addresses", "guests"]


THREADS = """
from bloomish import *

(id_,) = variables("id_")

class Forum(Service, offline=True):
    posts = table(id=Key(int), parent=int | None, poll=int | None)
    polls = table(id=Key(int), post=int)
    in_thread = reference(posts, "parent", to=posts, cascade=True)
    with_poll = reference(posts, "poll", to=polls, cascade=True)
    of_post = reference(polls, "post", to=posts, cascade=True)
    change_feed(posts, polls)
    remove = operation(id=int)
    posts(id_) <- remove(id_)

cluster = Cluster(replica=Forum * 1)
"""


def test_a_foreign_key_accepts_the_changes_of_tables_that_refer_to_themselves(tmp_path):
    (tmp_path / "threads.py").write_text(THREADS)
    ids = random.Random(1).sample(range(100), 30)
    replies = [f"{n},{parent}," for parent, n in zip(["", *ids], ids[:20], strict=False)]
    polls = [f"{n},{post}" for post, n in zip(ids[19:], ids[20:], strict=False)]
    answers = [f"{n},,{n}" for n in ids[20:]]
    copy = sqlite3.connect(":memory:")
    copy.executescript("""
        PRAGMA foreign_keys = ON;
        CREATE TABLE posts (id INT PRIMARY KEY, parent REFERENCES posts, poll REFERENCES polls);
        CREATE TABLE polls (id INT PRIMARY KEY, post REFERENCES posts);
    """)
    with site_of(tmp_path, str(tmp_path / "threads.py"), THREE[0]) as site, closing(copy):
        node = site.nodes[THREE[0]]
        assert site.load(posts="\n".join(replies + answers), polls="\n".join(polls))[0] == 0
        node.ask("remove", ids[0])
        assert site.load(posts="1,2,\n2,1,\n0,1,")[0] == 0  # these rows form a cycle
        *changes, _, _, last = taken(node, 83)
        for name, old, new, *_ in changes:
            if new:
                copy.execute(f"INSERT INTO {name} VALUES ({', '.join('?' * len(new))})", new)
            else:
                copy.execute(f"DELETE FROM {name} WHERE id = ?", old[:1])
        assert not copy.execute("SELECT * FROM posts").fetchall() and last.new.id == 0


def test_changes_that_no_single_answer_can_hold_come_in_parts(tmp_path, monkeypatch):
    with site_of(tmp_path, "library.py:library", THREE[0]) as site:
        site.load(authors="author,name\n" + "\n".join(f"{n},{'a' * 9000}" for n in range(40)))
        monkeypatch.setattr(incremental_reads, "ANSWER_MAXIMUM", 200_000)
        assert [one.new.author for one in taken(site.nodes[THREE[0]], 40)] == [*range(40)]


def test_a_snapshot_is_exact_although_calls_come_while_it_is_read(tmp_path, monkeypatch):
    with site_of(tmp_path, "library.py:library", "replica-0") as site:
        site.load(authors="1,ann,1970\n2,bob,1980")
        node, selected, names = site.nodes["replica-0"], RemoteNode.selected, ["x", "y", "z"]

        async def with_calls(self, selections):
            if names:
                await self.ask("rename", 1, names.pop())
            return await selected(self, selections)

        monkeypatch.setattr(RemoteNode, "selected", with_calls)
        snapshot = node.snapshot()
        assert sorted(snapshot.rows["authors"]) == [(1, "y", 1970), (2, "bob", 1980)]
        assert taken(node, 1, snapshot.cursor)[0][1:3] == ((1, "y", 1970), (1, "x", 1970))


def test_one_cursor_follows_all_groups(tmp_path):
    with site_of(tmp_path, "library.py:branches", "branch0-0", "branch1-0") as site:
        site.load(branches="\n".join(f"{n},old" for n in range(8)))
        with connect(site.file) as node:
            first = taken(node, 3)
            rest = taken(node, 5, first[-1].cursor)
            assert sorted(one.new.branch for one in first + rest) == [*range(8)]
            snapshot = node.snapshot()
            assert (len(snapshot.rows["branches"]), snapshot.cursor) == (8, rest[-1].cursor)
            for branch in range(8):
                node.ask("rename", branch, "new")
            assert {one.new for one in taken(node, 8, snapshot.cursor)} == {
                (n, "new") for n in range(8)
            }


MIGRATION = """
    lower = migration(guests=table(guest=Key(str), email=str))
    guests(guest, email.lower()) <+ lower.guests(guest, email)
    register ="""


def test_a_cursor_outlives_new_rules_but_no_change_that_the_feed_cannot_tell(tmp_path, monkeypatch):
    forget = (
        ("    forget =", "    leave = operation(guest=str)\n    forget ="),
        (
            "<- forget(guest)",
            "<- forget(guest)\n    guests(guest) <- leave(guest)",
        ),
    )
    migrating = ("import Cluster,", "import migration, Cluster,"), ("\n    register =", MIGRATION)
    no_feed = hotel(tmp_path, "first", ("    change_feed(guests, hours=24)\n", ""))
    with site_of(tmp_path, no_feed, "replica-0") as site:

        def upgraded(name, *replacements):
            version = site.rows("serving.version")
            site.stop("replica-0")
            site.install(hotel(tmp_path, name, *replacements))
            site.start("replica-0")
            until(lambda: site.rows("serving.version") != version)
            return site.nodes["replica-0"]

        site.nodes["replica-0"].ask("register", "ann", "A@x")
        with pytest.raises(RequestFailed, match="has no feed"):
            site.nodes["replica-0"].snapshot()
        node = upgraded("second")
        with pytest.raises(CursorExpired, match="older than all changes"):
            taken(node, 1)
        cursor = node.snapshot().cursor
        node.ask("register", "bob", "B@x")
        node = upgraded("third", *forget)
        node.ask("leave", "bob")
        assert [one.new for one in taken(node, 2, cursor)] == [("bob", "B@x"), None]

        node = upgraded("fourth", *forget, *migrating)
        with pytest.raises(CursorExpired, match="has changed its tables"):
            taken(node, 1, cursor)
        rows, cursor = node.snapshot()
        assert rows == {"guests": [("ann", "a@x")]}

        for name, columns, values in (
            ("wider", "n=Default(int, 3), m=Default(int, 4)", (3, 4)),
            ("swapped", "n=Default(Renamed(int, 'm'), 4), m=Default(Renamed(int, 'n'), 3)", (4, 3)),
        ):
            table = "email=str)\n    change", f"email=str, {columns})\n    change"
            imports = "import Cluster,", "import Default, Renamed, Cluster,"
            node = upgraded(name, *forget, table, imports)
            node.ask("register", name, "x@x")
            with pytest.raises(CursorExpired, match="has changed its tables"):
                taken(node, 1, cursor)
            rows, cursor = node.snapshot()
            assert {one[2:] for one in rows["guests"]} == {values}

        def imported(old, new, folder_is_lost=False):
            site.stop("replica-0")
            store = tmp_path / "replica-0/replica-0.sqlite"
            text = site.run("data", "export", store)[1].replace(old, new)
            for file in [*store.parent.iterdir()] if folder_is_lost else ():
                file.unlink()
            monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
            assert site.run("data", "import", store)[0] == 0
            site.start("replica-0")
            return site.nodes["replica-0"]

        node = imported("", "")
        assert site.load(guests="guest,email\ncem,c@x")[0] == 0
        assert taken(node, 1, cursor)[0].new == ("cem", "c@x", 4, 3)
        assert taken(imported("", "", True), 1, cursor)[0].new == ("cem", "c@x", 4, 3)
        for change in (("a@x", "a@y", False), ("a@y", "a@z", True)):
            node = imported(*change)
            node.ask("register", "dan", change[0])  # so that a feed that goes on has a change
            with pytest.raises(CursorExpired, match="has changed its tables"):
                taken(node, 1, cursor)
            rows, cursor = node.snapshot()

        assert site.run("backup", tmp_path / "backup")[0] == 0
        site.stop("replica-0")
        (tmp_path / "replica-0").rename(tmp_path / "lost")
        assert site.run("restore", tmp_path / "backup", "--data", tmp_path / "{node}")[0] == 0
        site.start("replica-0")
        with pytest.raises(CursorExpired, match="before a restore"):
            taken(site.nodes["replica-0"], 1, cursor)
        assert site.nodes["replica-0"].snapshot().rows == rows
        assert site.run("exec", "DELETE FROM guests", "--yes")[0] == 0 and not site.rows("guests")


def test_the_judge_notices_a_feed_that_misses_deletions():
    cluster = cluster_of(random_services.service(2))
    program = cluster.members[0].program
    rules = tuple(one for one in program.rules if not one.head.endswith(".going"))
    members = tuple(replace(one, program=replace(program, rules=rules)) for one in cluster.members)
    settings = replace(under_all_faults(replace(cluster, members=members)), edits=12)
    found = (one for seed in range(10) for one in run_seed(settings, seed).violations)
    assert "a wrong feed" in str(next(found))


def test_the_script_of_the_page_keeps_postgresql_up_to_date(tmp_path):
    assert len(MIRROR.splitlines()) <= 30
    (tmp_path / "mirror.py").write_text(MIRROR)
    short = hotel(tmp_path, "short", ("hours=24", "hours=2 / 3600"))

    async def story(site):
        async with (
            postgres.servers(1, standby=False) as (variables, (db,)),
            connect(site.file) as node,
        ):
            expected, chance = {}, random.Random(0)

            async def calls():
                for _ in range(30):
                    guest, email = f"g{chance.randrange(10)}", f"{chance.random()}"
                    if chance.random() < 0.3:
                        await node.ask("forget", guest)
                        expected.pop(guest, None)
                    else:
                        await node.ask("register", guest, email)
                        expected[guest] = email

            async def mirrored():
                async with asyncio.timeout(60):
                    while not await db.fetchval("SELECT to_regclass('guests')") or expected != dict(
                        await db.fetch("SELECT * FROM guests")
                    ):
                        assert script.poll() is None
                        await asyncio.sleep(0.1)

            for _ in range(2):
                command = [sys.executable, "mirror.py"]
                with subprocess.Popen(command, cwd=tmp_path, env=variables) as script:
                    try:
                        for name in THREE[:2]:
                            await calls()
                            await mirrored()
                            await asyncio.to_thread(site.stop, name)
                            await asyncio.to_thread(site.start, name)
                    finally:
                        script.kill()
                await calls()  # the script misses these, so it needs a snapshot
                while await node.contents("serving.changes"):
                    await asyncio.sleep(0.2)

    with site_of(tmp_path, short, *THREE) as site:
        asyncio.run(story(site))


@pytest.fixture
def careless_sqlite(monkeypatch):
    """Debian's build overwrites deleted rows, and others do not."""
    connect_ = sqlite3.connect

    def careless(*arguments, **named):
        db = connect_(*arguments, **named)
        db.execute("PRAGMA secure_delete = OFF")
        return db

    monkeypatch.setattr(sqlite3, "connect", careless)


def secrets_in(folder):
    files = (one for one in folder.rglob("*") if one.is_file() and one.suffix != ".py")
    try:
        return {int(n) for one in files for n in re.findall(rb"secret(\d{6})", one.read_bytes())}
    except FileNotFoundError:  # a running node has just removed a file, so list them again
        return secrets_in(folder)


def test_a_deleted_row_leaves_the_folder_of_each_replica(tmp_path, monkeypatch, careless_sqlite):
    monkeypatch.setattr(store_maintenance, "ERASE_DELAY", 0.5)
    monkeypatch.setattr(store_maintenance, "TIDY_DELAY", 0.1)
    answering = hotel(
        tmp_path,
        "brief",
        ("hours=24)", "hours=1 / 3600)\n    remember(hours=2 / 3600)"),
        ("import Cluster,", "import remember, Cluster,"),
        (
            "register = operation(guest=str, email=str)",
            "register = operation(guest=str, email=str).returns(email=str)",
        ),
        (
            "    guests(guest) <-",
            "    register.answer(email) <= register(guest, email)\n    guests(guest) <-",
        ),
    )
    with site_of(tmp_path, answering, *THREE) as site:
        node, folders = site.nodes["replica-1"], [tmp_path / name for name in THREE]
        for number in range(3):
            node.ask("register", f"g{number}", f"secret{number:06}", idempotency_key="key")
        cursor = taken(node, 1)[0].cursor
        until(lambda: all(secrets_in(one) == {0, 1, 2} for one in folders))
        node.ask("forget", "g0")
        assert site.run("exec", "UPDATE guests SET email = '' WHERE guest = 'g1'", "--yes")[0] == 0
        until(lambda: all(secrets_in(one) == {2} for one in folders))
        with pytest.raises(CursorExpired, match="older than the changes"):
            taken(node, 1, cursor)


class Brief(Notes):
    remember(hours=5 / 3600)


def test_an_idle_service_forgets_a_backlog_of_answers_without_waiting_for_beats():
    """Otherwise, the answers of a busy hour would stay for hours after they have expired."""
    _, run = transcript(
        cluster_of(Brief, frozenset()), "", "", "partition a|b,c 5.0-12.0; partition b|a,c 5.0-12.0"
    )
    for number in range(160):
        run.call("a", "claim", "one word", idempotency_key=f"{number}")
        run.go(0.02)
    while len(run.rows("a", "serving.answers")) == 160:
        run.go(0.05)
    run.go(0.4)
    assert not run.rows("a", "serving.answers")


class Secrets(Program):
    secrets = table(key=Key(str), text=str, durable=True)


def test_a_store_erases_what_is_deleted_while_commits_go_on(tmp_path, careless_sqlite):
    store, chance, rows, numbers = (
        stored(Secrets, tmp_path),
        random.Random(0),
        {},
        iter(range(10**6)),
    )

    def commit(removals, additions):
        removed = [rows.pop(n) for n in chance.sample(sorted(rows), min(removals, len(rows)))]
        added = {
            n: (f"{chance.random()}", f"secret{n:06}" + "x" * chance.choice((5, 50, 50, 9000)))
            for n in islice(numbers, additions)
        }
        rows.update(added)
        store.apply(pack_changes({"secrets": (removed, [*added.values()])}))
        store.commit()

    for _ in range(3):
        for _ in range(5):
            commit(300, 500)
        store.request_erasure()
        while store.reclaim_space():
            commit(0, 1)
            time.sleep(0.002)
        assert secrets_in(tmp_path) == rows.keys()
    store.close()
    assert sorted(stored(Secrets, tmp_path).tables()["secrets"]) == sorted(rows.values())
