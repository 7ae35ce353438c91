"""The channels of a cluster of release 0.9.0 gain their guarantees in place, at its first edit."""

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import queue_scopes
from bloomish.runtime.store.upgrade import saved_program
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster

DESK = """
from bloomish import *
item, n, node, request, sender = variables("item n node request sender")
class Wire(Program):
    wanted = channel(to=Address, sender=Address, request=str)
    reply = channel(to=Address, request=str, number=int)
    beat = channel(to=Address, n=int)
class Front(Wire):
    servers = roster("server")
    draw = input(request=str)
    answer = output(request=str, number=int)
    timer = periodic(0.05)
    level = input(n=int)
    current = table(one=Key(int), n=int)
    Wire.wanted(node, here, request) <~ draw(request) & servers(node)
    answer(request, n) <= Wire.reply(_, request, n)
    current(0, n) <+- level(n)
    Wire.beat(node, n) <~ timer(_) & current(_, n) & servers(node)
class Server(Wire):
    drawn = table(one=Key(int), number=int, durable=True)
    latest = table(one=Key(int), n=int)
    drawn <= [(0, 0)]
    drawn(0, n + 1) <+- Wire.wanted(_, _, _) & drawn(0, n)
    Wire.reply(sender, request, n + 1) <~ Wire.wanted(_, sender, request) & drawn(0, n)
    latest(0, n) <+- Wire.beat(_, n)
cluster = Cluster(front=Front, server=Server)
"""
NAMES = FRONT, SERVER = "front-0", "server-0"


def work(nodes, number):
    nodes[FRONT].insert("level", [(number,)])
    until(lambda: nodes[SERVER].contents("latest") == [(0, number)])
    assert nodes[FRONT].ask("draw", timeout=60) == (number,)


@recorded_cluster("0.9.0", DESK, *NAMES)
def heartbeats(old):
    with old.nodes(*NAMES, is_killed=True) as nodes:
        work(nodes, 1)


@pytest.mark.slow
def test_requests_replies_and_heartbeats_go_on(tmp_path):
    with heartbeats.edited_site(tmp_path) as site:
        site.start(*NAMES)
        work(site.nodes, 2)
        assert "kept_plan" not in site.nodes[FRONT].status()
        assert "(Wire.beat)" in site.nodes[SERVER].status()["kept_plan"]  # it stays in the queue
    program = saved_program(site.folder / SERVER / f"{SERVER}.sqlite")
    assert queue_scopes(program) == {"turn"}
    assert [one.fifo for one in program.collections if one.name == "reply"] == [True]
