"""Running replicas that restart, join, lose their disks, or cannot catch up."""

import shutil
from dataclasses import replace

import pytest

import bloomish
from bloomish.ir.limits import OUTBOX_VARIABLE
from bloomish.runtime.node.step import durable_delivery
from tests.operations.advice.conftest import last_source, site_of  # noqa: F401  # fixtures
from tests.operations.advice.kinds import HEAD, LOG, NO_LOG, Kind
from tests.operations.advice.site import FILE, Site
from tests.waiting import until

pytestmark = pytest.mark.slow
A, B, C, D = (f"keep-{number}" for number in range(4))
GOSSIP = Kind(
    "gossip",
    f"""{HEAD}
class Words(Program):
    peers = roster("keep")
    add = input(word=str)
    bump = input(n=int)
    words = table(word=str, durable=True)
    counts = table(node=Key(Address), n=Max(int), durable=True)
    tell = channel(to=Address, word=str)
    share = channel(to=Address, node=Address, n=Max(int))
    words <= add
    counts(here, 0) <= peers(_)
    counts(here, n + m) <+ bump(m) & counts(here, n)
    tell(node, word) <~ words(word) & peers(node) & (node != here)
    share(m, node, n) <~ counts(node, n) & peers(m) & (m != here)
    words(word) <= tell(_, word)
    counts(node, n) <= share(_, node, n)
    converged(words, counts)
    # more

cluster = Cluster(keep=Words * 3)
""",
    "keep",
)
QUICKLY = "[limits]\ncompare = 0.2"
KEYED = NO_LOG.edited("table(word=str,", "table(word=Key(str), mark=int,").edited(
    "words(word) <=", "words(word, 0) <="
)
WORDS = [(f"word {number}",) for number in range(3_000)]


def insert(site, name, input, rows):
    with site.connect(name) as node:
        node.insert(input, rows)


def holds(site, table, rows, *names):
    def has_them(name):
        with site.connect(name) as node:
            return node.contents(table) == sorted(rows)

    return until(lambda: all(map(has_them, names or site.running)))


def status_of(site, name):
    with site.connect(name) as node:
        return node.status()


def bytes_sent(site):
    until(lambda: site.is_ready(*site.running))
    until(lambda: not any(status_of(site, name)["pending"] for name in site.running))
    return {name: status_of(site, name)["counters"]["bytes_out"] for name in site.running}


TOLD_ONCE = Kind(
    "told once",
    f"""{HEAD}
class Words(Program):
    peers = roster("keep")
    add = input(word=str)
    words = table(word=str, durable=True)
    tell = channel(to=Address, word=str, durable=True)
    words <= add
    tell(node, word) <~ add(word) & peers(node) & (node != here)
    words(word) <= tell(_, word)
    assume("copies", words)

cluster = Cluster(keep=Words * 3)
""",
    "keep",
)


@pytest.mark.parametrize("settings", ["", "coordinate = true"])
def test_a_table_that_only_a_line_makes_shared_is_fetched(site_of, settings):  # noqa: F811
    with site_of(Site, replace(TOLD_ONCE, settings=settings)) as site:
        site.start(A, B, C)
        insert(site, B, "add", WORDS[:5])
        holds(site, "words", WORDS[:5])
        site.replace_disk(B)
        holds(site, "words", WORDS[:5], B)


@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_a_restart_sends_no_row_and_a_new_replica_gets_each_row_once(site_of, evaluator):  # noqa: F811
    with site_of(Site, GOSSIP) as site:
        site.start(A, B, C, evaluator=evaluator)
        insert(site, A, "add", WORDS)
        holds(site, "words", WORDS)
        site.names.append(D)
        site.write_file()
        site.restart(A, B, C, evaluator=evaluator)
        assert sum(bytes_sent(site).values()) < 3_000
        site.start(D, evaluator=evaluator)
        holds(site, "words", WORDS)
        sent = bytes_sent(site)
        assert sum(sent.values()) < 1.5 * sum(len(word) for (word,) in WORDS) + 6_000
        assert sent[D] < 2_000
        insert(site, D, "add", [("last",)])
        holds(site, "words", [*WORDS, ("last",)])


def test_a_counter_loses_no_increment_with_an_empty_or_an_older_disk(site_of):  # noqa: F811
    with site_of(Site, GOSSIP) as site:
        site.start(A)
        insert(site, A, "bump", [(1,)])  # a new cluster waits for nobody
        site.stop(A)
        shutil.copytree(site.folder(A), "older")
        site.start(A, B, C)
        insert(site, A, "bump", [(10,)])
        holds(site, "counts", [(A, 11), (B, 0), (C, 0)])
        site.restart(A, folder="older")
        insert(site, A, "bump", [(100,)])
        holds(site, "counts", [(A, 111), (B, 0), (C, 0)])

        site.stop(C)
        site.replace_disk(A)
        with bloomish.connect(A, cluster=FILE, timeout=1) as node:
            with pytest.raises(bloomish.NodeUnavailable):
                node.insert("bump", [(7,)])
        assert f"has caught up with {C}\n" in status_of(site, A)["why_not_ready"]
        site.restart(A)
        site.start(C)
        insert(site, A, "bump", [(1_000,)])
        holds(site, "counts", [(A, 1_111), (B, 0), (C, 0)])

        site.stop(C)  # it has caught up, so it does not wait again
        site.restart(A)
        insert(site, A, "bump", [(10_000,)])
        holds(site, "counts", [(A, 11_111), (B, 0), (C, 0)])


def test_a_counter_on_a_copy_of_its_folder_waits_although_no_peer_runs(site_of):  # noqa: F811
    with site_of(Site, GOSSIP) as site:
        site.start(A, B, C)
        insert(site, A, "bump", [(1,)])
        holds(site, "counts", [(A, 1), (B, 0), (C, 0)])
        shutil.copytree(site.folder(A), "older")  # while it runs, so no peer can tell
        insert(site, A, "bump", [(10,)])
        holds(site, "counts", [(A, 11), (B, 0), (C, 0)])
        site.stop(A, B, C)
        for _ in range(2):
            site.restart(A, folder="older")
            assert is_held(A)
        site.status("Its data folder is a copy")
        site.start(B, C)
        insert(site, A, "bump", [(100,)])
        holds(site, "counts", [(A, 111), (B, 0), (C, 0)])
        site.wait_for_health()

        site.stop(A, B, C)
        site.start(A, folder="older")  # it has caught up, so it does not wait again
        insert(site, A, "bump", [(1_000,)])
        site.stop(A)
        shutil.copytree("older", "moved")
        site.start(A, folder="moved")
        assert is_held(A)
        site.run(f"members replace {A} --empty")
        insert(site, A, "bump", [(10_000,)])
        holds(site, "counts", [(A, 11_111), (B, 0), (C, 0)])


def test_status_fails_if_a_counter_went_on_from_an_empty_disk_without_any_peer(site_of):  # noqa: F811
    with site_of(Site, GOSSIP) as site:
        site.start(A, B, C)
        insert(site, A, "bump", [(10,)])
        holds(site, "counts", [(A, 10), (B, 0), (C, 0)])
        site.replace_disk(A)
        holds(site, "counts", [(A, 10), (B, 0), (C, 0)])
        until(lambda: site.is_ready(A))
        site.run("status")  # its peers ran, so it only warns
        site.run(f"members replace {A} --empty")
        site.stop(B, C)
        site.replace_disk(A)
        insert(site, A, "bump", [(5,)])
        site.start(B, C)
        site.status("its counters may lack these increments")
        site.restart(A)
        site.status("its counters may lack these increments")
        site.run("status", 1)
        site.run(f"members replace {A} --empty")
        site.wait_for_health()


def test_a_restored_counter_waits_for_nobody(site_of):  # noqa: F811
    with site_of(Site, GOSSIP) as site:
        site.start(A, B, C)
        insert(site, A, "bump", [(1,)])
        holds(site, "counts", [(A, 1), (B, 0), (C, 0)])
        site.run("backup copy")
        site.stop(A, B, C)
        site.run("restore copy --data restored/{node}")
        site.start(A, folder=f"restored/{A}")
        insert(site, A, "bump", [(10,)])
        holds(site, "counts", [(A, 11), (B, 0), (C, 0)])


def test_a_timer_that_counts_waits_as_an_input_does(site_of):  # noqa: F811
    kind = GOSSIP.having(
        "beat = periodic(0.02)\n    clock = periodic(0.02)\n"
        "    beats = table(n=int)\n    ticks = table(n=int)\n"
        "    beats <= beat\n    ticks <= clock\n"
        "    counts(here, n + 1) <+ beat(_) & counts(here, n)"
    )

    def rows_of(table):
        with site.connect(A) as node:
            return node.contents(table)

    with site_of(Site, kind) as site:
        site.start(A, B, C)
        until(lambda: rows_of("beats"))
        site.stop(A, B, C)
        shutil.copytree(site.folder(A), "older")
        site.start(A, folder="older")
        until(lambda: len(rows_of("ticks")) > 5)
        assert not rows_of("beats")
        site.start(B, C)
        assert until(lambda: rows_of("beats"))[0] == (1,)


def test_dropped_frames_are_fetched(site_of):  # noqa: F811
    with site_of(Site, replace(GOSSIP, settings="[limits]\nqueue_limit = 100")) as site:
        site.start(A, B)
        insert(site, A, "add", WORDS)
        until(lambda: status_of(site, A)["counters"]["rows_lost"])
        site.start(C)
        holds(site, "words", WORDS)
        assert not status_of(site, A)["counters"]["rows_resent"]


def test_a_roster_does_not_grow_and_a_lost_disk_fails_if_a_table_cannot_catch_up(site_of):  # noqa: F811
    with site_of(Site, KEYED) as site:
        site.begin()
        site.replace_disk(A)
        site.put("second")
        site.status("cannot get the earlier rows of `words`")
        site.run("status", 1)
        site.run(f"members replace {A} --empty")
        site.wait_for_health()
        site.stop(*site.running)
        site.ports[C] = site.ports[D]
        site.names.append(C)
        site.write_file()
        site.start(B)
        said = site.last_words(B)
        assert (
            f"without {C}" in said and "`words` (two rows with the same key may conflict)" in said
        )
        (site.folder(B) / f"{B}.rosters").unlink()
        site.start(B)
        until(lambda: site.is_ready(B))


def test_an_older_disk_fails_if_a_table_cannot_catch_up(site_of):  # noqa: F811
    with site_of(Site, KEYED) as site:
        site.begin()
        site.stop(A)
        shutil.copytree(site.folder(A), "older")
        site.start(A)
        site.put("second")
        site.wait_for_health()
        site.restart(A, folder="older")
        site.status("cannot get the earlier rows of `words`")
        site.run("status", 1)
        site.restart(A)
        site.wait_for_health()
        site.restart(A, folder="older")
        site.run(f"members replace {A} --empty")
        site.wait_for_health()


MERGE = "counts(node, n) <= share(_, node, n)"
RAISE = "counts(here, n + m) <+ bump(m) & counts(here, n)"
PLANNED = "coordinate = true"
ON_REQUEST = GOSSIP.edited(MERGE, f"{MERGE} & peers(node)").edited(
    "<~ counts(node, n) &", "<~ told(_, _) & counts(node, n) &"
).edited(
    "    words <= add",
    "    told = channel(to=Address, word=str)\n"
    "    told(node, word) <~ add(word) & peers(node)\n"
    "    words <= add",
)  # fmt: skip
"""A counter that cannot be merged.  All nodes send it when a word is added."""


def is_held(name):
    with bloomish.connect(name, cluster=FILE, timeout=0.5) as node:
        with pytest.raises(bloomish.NodeUnavailable, match="holds its inputs"):
            node.insert("bump", [(7,)])
    return True


def spreads(site, count, name=A):
    """Wait until the gossip of a node has given all nodes this count of A."""

    def has_it(name):
        with site.connect(name) as node:
            return (A, count) in node.contents("counts")

    until(lambda: insert(site, name, "add", [("go",)]) or all(map(has_it, site.running)))


def silence(site):
    """Restart all nodes, so that no message is under way."""
    until(lambda: not any(status_of(site, name)["unacknowledged"] for name in site.running))
    bytes_sent(site)
    site.restart(*site.running)


def test_under_its_plan_a_counter_that_cannot_be_merged_loses_no_increment(site_of):  # noqa: F811
    kind = GOSSIP.edited(MERGE, f"{MERGE} & peers(node)")
    with site_of(Site, replace(kind, settings=PLANNED)) as site:
        site.start(A, B, C)
        insert(site, A, "bump", [(2,)])
        holds(site, "counts", [(A, 2), (B, 0), (C, 0)])
        site.stop(C)
        site.replace_disk(A)
        assert is_held(A)
        site.start(C)
        insert(site, A, "bump", [(1,)])
        holds(site, "counts", [(A, 3), (B, 0), (C, 0)])


def test_a_counter_that_cannot_be_merged_waits_for_its_own_entry(site_of):  # noqa: F811
    with site_of(Site, ON_REQUEST) as site:
        site.start(A)
        insert(site, A, "bump", [(1,)])  # a new cluster waits for nobody
        site.stop(A)
        shutil.copytree(site.folder(A), "older")
        site.start(A, B, C)
        insert(site, A, "bump", [(10,)])
        spreads(site, 11)
        silence(site)
        site.restart(A, folder="older")
        assert is_held(A)
        spreads(site, 11, B)
        insert(site, A, "bump", [(100,)])
        spreads(site, 111)

        silence(site)
        site.replace_disk(A)
        assert is_held(A)
        site.status("sent its own entry of `counts` back")
        spreads(site, 111, B)
        insert(site, B, "bump", [(5,)])  # the entries of others need not have come
        insert(site, A, "bump", [(1_000,)])
        spreads(site, 1_111)
        site.run("status", 1)
        site.run(f"members replace {A} --empty")
        insert(site, A, "add", [("last",)])
        site.wait_for_health()


@pytest.mark.parametrize("disk", ["empty", "older"])
def test_a_node_that_counts_in_a_table_of_its_own_waits_for_the_operator(site_of, disk):  # noqa: F811
    own = (
        "mine = table(n=Max(int), durable=True)\n    mine <= [(0,)]\n"
        "    mine(n + m) <+ bump(m) & mine(n)\n    counts(here, n) <= mine(n)"
    )
    with site_of(Site, GOSSIP.edited(RAISE, own)) as site:
        site.start(A)
        holds(site, "counts", [(A, 0)])
        site.stop(A)
        shutil.copytree(site.folder(A), "older")
        site.start(A, B, C)
        insert(site, A, "bump", [(2,)])
        holds(site, "counts", [(A, 2), (B, 0), (C, 0)])
        if disk == "older":
            site.restart(A, folder="older")
        else:
            site.replace_disk(A)
        assert is_held(A)
        holds(site, "counts", [(A, 2), (B, 0), (C, 0)])
        site.status("it counts on from `mine`")
        site.run("status", 1)
        site.run(f"members replace {A} --empty")
        insert(site, A, "bump", [(3,)])
        holds(site, "counts", [(A, 3), (B, 0), (C, 0)])
        site.wait_for_health()


def test_the_messages_of_another_role_wait_for_the_own_entry_too(site_of):  # noqa: F811
    front = f"""
class Wire(Program):
    bumped = channel(to=Address, n=int, durable=True)

class Front(Wire):
    bump = input(n=int)
    Wire.bumped("{A}", n) <~ bump(n)

class Words(Wire):"""
    kind = ON_REQUEST.edited("class Words(Program):", front)
    kind = kind.edited("<+ bump(m)", "<+ Wire.bumped(_, m)").edited("(keep=", "(front=Front, keep=")
    with site_of(Site, replace(kind, others=("front-0",))) as site:
        site.start(A, B, C, "front-0")
        insert(site, "front-0", "bump", [(2,)])
        until(lambda: not status_of(site, "front-0")["unacknowledged"])
        site.stop("front-0")
        spreads(site, 2)
        silence(site)
        site.replace_disk(A)
        site.start("front-0")
        insert(site, "front-0", "bump", [(1,)])
        until(lambda: A in status_of(site, "front-0")["unreachable"])
        insert(site, B, "add", [("go",)])
        holds(site, "counts", [(A, 3), (B, 0), (C, 0)], A)


@pytest.mark.parametrize("is_guarded", [False, True])
def test_a_counter_behind_an_inserted_queue_is_fetched(site_of, is_guarded):  # noqa: F811
    ordered = (
        "last = table(k=Key(int), n=int)\n    last(0, n) <+- bump(n)\n    shown = output(n=int)"
    )
    kind = GOSSIP.having(f"{ordered}\n    shown(n) <= last(_, n)") if is_guarded else GOSSIP
    with site_of(Site, replace(kind, settings=PLANNED)) as site:
        site.start(A, B, C)
        insert(site, A, "bump", [(1,), (2,)])
        holds(site, "counts", [(A, 3), (B, 0), (C, 0)])
        site.replace_disk(A)
        if is_guarded:
            site.status("so it takes no rows")
            site.run(f"members replace {A} --empty")
        insert(site, A, "bump", [(10,)])
        holds(site, "counts", [(A, 13), (B, 0), (C, 0)])
        assert not status_of(site, B)["counters"]["rows_resent"]


def test_a_replica_that_joins_a_log_fetches_what_bypasses_it_or_is_refused(site_of):  # noqa: F811
    kind = LOG.having(
        "like = input(word=str)\n"
        "    liked = channel(to=Address, word=str)\n"
        "    likes = table(word=str, durable=True)\n"
        "    places = table(node=Address, durable=True)\n"
        "    liked(node, word) <~ like(word) & replicas(node)\n"
        "    likes(word) <= liked(_, word)\n"
        "    places(here) <= liked(_, _)"
    )
    with site_of(Site, kind) as site:
        site.begin()
        insert(site, A, "like", [("tea",)])
        holds(site, "likes", [("tea",)])
        site.add_spare()
        assert "would lack the earlier rows of `places`" in site.run(f"members add {D}", 2)
        site.run(f"members add {D} --force")
        holds(site, "likes", [("tea",)])
        site.restart(A)
        site.wait_for_health()
        site.replace_disk(A)
        assert f"{A} has not got back its rows in places:" in site.run(f"members replace {A}")


def test_status_fails_for_a_table_that_stays_different_and_for_a_rejected_row(site_of):  # noqa: F811
    kind = GOSSIP.having(
        "own = table(word=str)\n    own <= add\n    converged(own)\n"
        "    sizes = table(n=int)\n"
        '    sizes(1 // 0) <= words("bad") & peers(here) & (here == "keep-1")'
    ).edited("1 // 0", 'size(peers) // (size(peers) - 3)')  # fmt: skip
    with site_of(Site, replace(kind, settings=QUICKLY)) as site:
        site.start(A, B, C)
        insert(site, A, "add", [("bad",)])
        site.status(f"{A}: holds other rows of `own` than {B}, {C}")
        site.status(f"{B}: has rejected a row of `words` that it fetched")
        site.run("status", 1)


def test_the_backlog_for_a_dead_replica_is_dropped_once_another_has_it(site_of, monkeypatch):  # noqa: F811
    monkeypatch.setenv(OUTBOX_VARIABLE, "2000")
    monkeypatch.setattr(durable_delivery, "RESIDENT", 8)
    words = [f"{number:0>100}" for number in range(60)]
    with site_of(Site, NO_LOG) as site:
        site.begin()
        site.stop(B)
        until(lambda: site.put("probe") or status_of(site, "front-0")["unreachable"])
        for start in range(0, len(words), 10):  # the tiny outbox must not fill for the live replica
            until(lambda: A not in status_of(site, "front-0")["unacknowledged"])
            site.put(*words[start : start + 10])
        until(lambda: status_of(site, "front-0").get("backlogs", {}).get(B, [0])[0] <= 8)
        site.stop("front-0")
        site.start(B)
        until(site.has_all_words)

        site.stop(A, B)  # nobody else has these rows
        site.start("front-0")
        with pytest.raises(bloomish.RequestFailed, match="outbox is full"):
            site.put(*(f"{word}!" for word in words))
