"""What replicas say with one voice counts once, also across a restore and an upgrade."""

from contextlib import suppress

import pytest

from bloomish.analysis import load_with_coordination
from bloomish.ir.errors import BloomishError
from tests.analysis.coordination.sample import with_limit
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_whole_backups import backed_up, repeating, restored
from tests.waiting import until

SOURCE = """
from bloomish import *
from bloomish import _

n, m, node = variables("n m node")

class Wire(Program):
    order = channel(to=Address, n=int)
    hint = channel(to=Address, n=int)
    job = channel(to=Address, n=int)
    entry = channel(to=Address, n=int)

class Broker(Wire):
    brokers, workers, auditors = roster("broker"), roster("worker"), roster("auditor")
    put = input(n=int)
    counted = table(one=Key(int), n=int, durable=True)
    assume("copies", counted)
    counted <= [(0, 0)]
    Wire.order(node, n) <~ put(n) & brokers(node)
    counted(0, m + 1) <+- Wire.order(_, _) & counted(0, m)
    place = scratch(n=Key(int), node=Address)
    place(index(node), node) <= brokers(node)
    {hints}
    Wire.job(node, n) <~ Wire.{cause}(_, n) & counted(0, _) & workers(node)
    Wire.entry(node, n) <~ Wire.{cause}(_, n) & counted(0, _) & auditors(node)
    {more}

class Worker(Wire):
    counted = table(one=Key(int), n=int, durable=True)
    counted <= [(0, 0)]
    counted(0, m + 1) <+- Wire.job(_, _) & counted(0, m){guard}

class Auditor(Wire):
    counted = table(one=Key(int), n=int, durable=True)
    assume("{auditors}", counted)
    counted <= [(0, 0)]
    counted(0, m + 1) <+- Wire.entry(_, _) & counted(0, m)

cluster = Cluster(broker=Broker * 2, worker=Worker, auditor=Auditor * 2)
"""
NODES = ("broker-0", "broker-1", "worker-0", "auditor-0", "auditor-1")
SETTINGS = "coordinate = true"
NEW_TABLE = "seen = table(n=int, durable=True); seen(n) <+ Wire.order(_, n)"
HINT = "Wire.hint(node, n) <~ put(n) & place((n + {}) % 2, node)"
SENDERS = {"all": "", "one": HINT.format(0), "some": f"{HINT.format(0)}; {HINT.format(1)}"}
"""The rules that choose which replicas pass a row on."""
TOGETHER = 'assume("together", Wire.job, Wire.entry)'
APART = 'assume("apart", Wire.job, Wire.entry)'


def version(path, senders, more="", auditors="copies"):
    parts = {"guard": "", "auditors": auditors, "cause": "order", "hints": APART}
    if senders == "in a commit":
        guard = ' & (m < 1_000_000); assume("decides", counted)'
        parts |= {"guard": guard, "auditors": "varies", "hints": TOGETHER}
    elif SENDERS[senders]:
        parts |= {"cause": "hint", "hints": f"{APART}; {SENDERS[senders]}"}
    path.write_text(SOURCE.format(**parts, more=more))
    return str(path)


def counts(site):
    return {n for node in NODES for _, n in site.rows("counted", node)}


def put(site, numbers):
    """Insert some rows, and return how many all nodes have counted in the end."""
    site.nodes["broker-0"].insert("put", [(number,) for number in numbers])
    site.nodes["broker-0"].decided()
    ((_, total),) = site.rows("counted", "broker-0")
    until(lambda: counts(site) == {total})
    return total


@pytest.mark.slow
@pytest.mark.sample("in a commit")
@pytest.mark.parametrize("senders", [*SENDERS, "in a commit"])
def test_rows_under_way_count_once_after_a_restore_and_an_upgrade(tmp_path, senders):
    target = version(tmp_path / "first.py", senders)
    with site_of(tmp_path, target, *NODES, settings=SETTINGS) as site:
        with repeating(lambda n: site.nodes["broker-0"].insert("put", [(n,)])):
            until(lambda: min(counts(site)) > 0)
            backed_up(site, tmp_path, "--all-nodes")
    with restored(tmp_path, target, NODES, SETTINGS) as site:
        restored_count = put(site, [-1])
        assert restored_count > 1 and put(site, [-2, -3]) == restored_count + 2

        site.stop("worker-0", "auditor-1")
        site.nodes["broker-0"].insert("put", [(-4,), (-5,)])
        until(lambda: site.rows("counted", "broker-0") == [(0, restored_count + 4)])
        site.stop("broker-0", "broker-1", "auditor-0")
        site.install(version(tmp_path / "second.py", senders, NEW_TABLE))
        site.start(*NODES)
        # The old rules run until the switch, and the cluster is healthy meanwhile.
        until(lambda: has_the_new_table(site, "broker-0") and site.run("status")[0] == 0)
        assert put(site, [-6]) == restored_count + 5
        assert site.rows("seen", "broker-0") == [(-6,)]


@pytest.fixture
def limit_of_four(monkeypatch):
    """Let each broker keep four messages for a receiver.

    Such a plan enters the cache, so no other test may run the same program.
    """
    real = load_with_coordination.deployment_and_warnings

    def planned(*given):
        deployed, warnings = real(*given)
        return with_limit(deployed, "broker", 4), warnings

    monkeypatch.setattr(load_with_coordination, "deployment_and_warnings", planned)


def to_the_worker(site, table):
    """Return a count that each broker keeps for the worker."""
    name = f"voice_broker_to_worker.backlog.{table}"
    return [sum(n for by, _, n in site.rows(name, one) if by == one) for one in NODES[:2]]


def waiting(site):
    pairs = zip(to_the_worker(site, "sent"), to_the_worker(site, "taken"), strict=True)
    return [sent - taken for sent, taken in pairs]


def has_the_new_table(site, node):
    with suppress(BloomishError):
        return site.rows("seen", node) == []


def reaches_the_worker(site, number, count):
    """Insert a row when no message waits, and expect that the worker then has this count."""
    until(lambda: waiting(site) == [0, 0])
    site.nodes["broker-0"].insert("put", [(number,)])
    until(lambda: site.rows("counted", "worker-0") == [(0, count)])


@pytest.mark.slow
def test_a_full_outbox_empties_after_an_upgrade_and_after_a_restore(tmp_path, limit_of_four):
    """Only the brokers have a log, so a backup of the log needs no other node."""
    first = version(tmp_path / "first.py", "some", auditors="varies")
    second = version(tmp_path / "second.py", "some", NEW_TABLE, auditors="varies")
    with site_of(tmp_path, first, *NODES, settings=SETTINGS) as site:
        reaches_the_worker(site, 0, count=1)
        until(lambda: waiting(site) == [0, 0])
        site.stop("worker-0")
        site.nodes["broker-0"].insert("put", [(number,) for number in range(1, 11)])
        until(lambda: to_the_worker(site, "dropped") == [6, 6])
        until(lambda: all(site.rows("counted", one) == [(0, 11)] for one in NODES[:2]))
        backed_up(site, tmp_path, "--log-only")

        site.stop(*site.nodes)
        site.install(second)
        site.start(*NODES[:2], *NODES[3:])
        until(lambda: all(has_the_new_table(site, one) for one in NODES[:2]))
        assert waiting(site) == [4, 4]
        site.start("worker-0")
        until(lambda: "worker-0: has missed 6 messages" in site.run("status")[1])
        reaches_the_worker(site, 11, count=6)

    # This backup has no messages, so no confirmation can come.  The worker begins anew.
    with restored(tmp_path, second, NODES, SETTINGS) as site:
        for count in range(1, 7):
            reaches_the_worker(site, -count, count)
        until(lambda: waiting(site) == [0, 0])
        assert site.rows("counted", "worker-0") == [(0, 6)]
        assert to_the_worker(site, "dropped") == [0, 0]
        until(lambda: site.rows("counted", "broker-0") == [(0, 17)])
