"""A backlog on the disk of a relay: it brakes the source, shows in `status`, and is backed up."""

from itertools import count

import pytest

from bloomish import RequestFailed
from bloomish.runtime.network.framing import MessageKind, unpack_message
from bloomish.runtime.network.node_status import queued_for_peers
from bloomish.runtime.node.clients.admission import Admission
from bloomish.runtime.node.status import health
from bloomish.runtime.node.step import durable_delivery
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_whole_backups import backed_up, restored
from tests.waiting import until

CHAIN = """
from bloomish import *

n, node = variables("n node")

class Wire(Program):
    first = channel(to=Address, n=int, durable=True, fifo=True)
    second = channel(to=Address, n=int, durable=True, fifo=True)

class Source(Wire):
    relays = roster("relay")
    put = input(n=int)
    Wire.first(node, n) <~ put(n) & relays(node)

class Relay(Wire):
    sinks = roster("sink")
    Wire.second(node, n) <~ Wire.first(_, n) & sinks(node)

class Sink(Wire):
    got = table(n=int, durable=True)
    got(n) <= Wire.second(_, n)

cluster = Cluster(source=Source, relay=Relay, sink=Sink)
"""
NAMES = ("source-0", "relay-0", "sink-0")


@pytest.mark.slow
def test_a_full_outbox_refuses_the_client_of_the_source_and_survives_a_restore(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(durable_delivery, "RESIDENT", 4)
    monkeypatch.setattr(health, "LARGE_BACKLOG", 100)
    monkeypatch.setenv("BLOOMISH_OUTBOX_BYTES", "1000")
    stuck = set()

    def leaves_with_sender(admission, body):
        is_stuck = admission._transport.context.address in stuck
        return is_stuck and unpack_message(body)[0] == MessageKind.KEPT

    monkeypatch.setattr(Admission, "lacks_memory_for", leaves_with_sender)
    monkeypatch.setattr(Admission, "checks_each_row", True)  # or the native loop takes the rows
    (target := tmp_path / "chain.py").write_text(CHAIN)
    numbers, taken = count(), []

    def is_refused():
        try:
            site.nodes["source-0"].insert("put", [row := (next(numbers),)])
        except RequestFailed as refusal:
            assert "takes no rows for" in str(refusal)
            return "relay-0 takes no rows for sink-0" in str(refusal)
        taken.append(row)
        return False

    with site_of(tmp_path, str(target), *NAMES) as site:
        is_refused()
        until(lambda: site.rows("got", "sink-0"))
        until(lambda: not site.nodes["relay-0"].status()["unacknowledged"])
        site.stop("sink-0")
        until(is_refused, pause=0.001)
        stuck.add("sink-0")
        site.start("sink-0")
        until(lambda: not site.nodes["source-0"].status()["unacknowledged"])
        status, said = site.run("status")
        assert status and f"keeps {len(taken) - 1} messages" in said and "outbox is full" in said
        relay = site.nodes["relay-0"].status()
        assert queued_for_peers(relay)[1] >= relay["backlogs"]["sink-0"][1] > 1000
        backed_up(site, tmp_path)
    stuck.clear()
    with restored(tmp_path, str(target), NAMES) as site:
        until(lambda: site.rows("got", "sink-0") == taken)
        until(lambda: not is_refused())
