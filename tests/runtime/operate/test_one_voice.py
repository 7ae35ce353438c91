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


def version(path, senders, more=""):
    parts = {"guard": "", "auditors": "copies", "cause": "order", "hints": ""}
    if senders == "in a commit":
        parts |= {"guard": " & (m < 1_000_000)", "auditors": "varies", "hints": TOGETHER}
    elif SENDERS[senders]:
        parts |= {"cause": "hint", "hints": SENDERS[senders]}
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
        until(lambda: site.run("status")[0] == 0)
        assert put(site, [-6]) == restored_count + 5
        assert site.rows("seen", "broker-0") == [(-6,)]
