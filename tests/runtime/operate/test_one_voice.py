"""What replicas say with one voice counts once, also across a restore and an upgrade."""

import pytest

from tests.operations.cashbook import until
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_whole_backups import backed_up, repeating, restored

SOURCE = """
from bloomish import *
from bloomish import _

n, m, node = variables("n m node")

class Wire(Program):
    order = channel(to=Address, n=int)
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
    Wire.job(node, n) <~ Wire.order(_, n) & workers(node)
    Wire.entry(node, n) <~ Wire.order(_, n) & auditors(node)
    {more}

class Worker(Wire):
    counted = table(one=Key(int), n=int, durable=True)
    counted <= [(0, 0)]
    counted(0, m + 1) <+- Wire.job(_, _) & counted(0, m)

class Auditor(Wire):
    counted = table(one=Key(int), n=int, durable=True)
    assume("copies", counted)
    counted <= [(0, 0)]
    counted(0, m + 1) <+- Wire.entry(_, _) & counted(0, m)

cluster = Cluster(broker=Broker * 2, worker=Worker, auditor=Auditor * 2)
"""
NODES = ("broker-0", "broker-1", "worker-0", "auditor-0", "auditor-1")
SETTINGS = "coordinate = true"
NEW_TABLE = "seen = table(n=int, durable=True); seen(n) <+ Wire.order(_, n)"


def version(path, more=""):
    path.write_text(SOURCE.format(more=more))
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
def test_rows_under_way_count_once_after_a_restore_and_an_upgrade(tmp_path):
    target = version(tmp_path / "first.py")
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
        site.install(version(tmp_path / "second.py", NEW_TABLE))
        site.start(*NODES)
        until(lambda: site.run("status")[0] == 0)
        assert put(site, [-6]) == restored_count + 5
        assert site.rows("seen", "broker-0") == [(-6,)]
