"""A node with an empty disk takes the plan of its cluster, or exchanges no rows with it."""

import asyncio
import shutil

import pytest

from bloomish import BloomishError, NodeUnavailable
from bloomish.runtime.node.safety_checks.plan_handshake import PlanHandshake
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.waiting import until

pytestmark = pytest.mark.slow
LOGGED = """
from bloomish import *
name, node, owner = variables("name node owner")
class Wire(Program):
    claim = channel(to=Address, name=str, owner=str)
class Desk(Wire):
    registries = roster("registry")
    want = input(name=str, owner=str)
    Wire.claim(node, name, owner) <~ want(name, owner) & registries(node)
class Registry(Wire):
    owners = table(name=Key(str), owner=str, durable=True)
    claims = table(name=str, owner=str, durable=True)
    claims(name, owner) <= Wire.claim(_, name, owner)
    owners(name, owner) <+ Wire.claim(_, name, owner) & notin(owners(name, _))
cluster = Cluster(registry=Registry * 2, desk=Desk * 2)
"""
FREE = LOGGED.replace("cluster =", '    assume("varies", owners, claims)\ncluster =')
"""A new cluster of this version gets queues, and no log."""
OLD = ("registry-0", "registry-1", "desk-0")


@pytest.fixture
def site(tmp_path):
    """Stop a cluster with a log, and edit it to need none.  desk-1 has never been started."""
    (file := shared_path(tmp_path, "names.py")).write_text(LOGGED)
    names = (*OLD, "desk-1")
    with site_of(tmp_path, file, *names, settings="coordinate = true", begins=False) as site:
        site.found(*OLD)
        claim(site, "desk-0", "ada")
        site.stop(*OLD)
        file.write_text(FREE)
        yield site


def claim(site, desk, name):
    site.nodes[desk].insert("want", [(name, desk)])
    for registry in OLD[:2]:
        until(lambda registry=registry: (name, desk) in site.rows("claims", registry))


def test_a_new_sender_takes_the_log_of_its_cluster_and_keeps_it(site):
    site.found(*OLD)
    site.found("desk-1")
    claim(site, "desk-1", "bob")
    kept = [site.nodes[desk].status()["kept_plan"] for desk in ("desk-0", "desk-1")]
    assert kept[0] == kept[1] and "unlike a new cluster" in kept[1]
    site.stop(*site.nodes)
    site.found("desk-1", *OLD)
    claim(site, "desk-1", "cy")


def test_a_new_replica_raises_no_alarm_before_it_has_asked(site, monkeypatch, caplog):
    async def ask_late(handshake):
        while "is about to take the plan" not in caplog.text:
            await asyncio.sleep(0.05)
        await ask_peers(handshake)

    site.found(*OLD)
    site.stop("registry-1")
    shutil.rmtree(site.folder / "registry-1")
    ask_peers = PlanHandshake.ask_peers
    monkeypatch.setattr(PlanHandshake, "ask_peers", ask_late)
    begun = len(caplog.text)
    site.start("registry-1")
    until(lambda: "registry-1 keeps the coordination" in caplog.text[begun:])
    assert "run different plans" not in caplog.text


def test_join_survives_the_restart_with_which_its_node_takes_the_plan(site, monkeypatch):
    async def lose_first_connection(transport, *more):
        monkeypatch.undo()
        while not transport._closed:
            await asyncio.sleep(0.01)
        raise NodeUnavailable("lost the connection to the node")

    site.found(*OLD)
    monkeypatch.setattr(
        "bloomish.runtime.node.embedded_node.local_connection", lose_first_connection
    )
    site.found("desk-1")
    claim(site, "desk-1", "bob")


def test_a_node_that_has_begun_alone_is_shut_out_and_its_help_works(site, caplog):
    site.found("desk-1")
    site.found(*OLD)
    until(lambda: "run different plans: only one sends Wire.claim through a log" in caplog.text)
    assert "if desk-1 has begun with an empty disk, stop it, move its store away" in caplog.text
    status, said = site.run("status")
    assert status == 1, said
    site.stop("desk-1")
    shutil.rmtree(site.folder / "desk-1")
    site.found("desk-1")
    claim(site, "desk-1", "bob")


def test_a_new_node_whose_rules_need_more_than_the_cluster_has_is_refused(tmp_path):
    (file := shared_path(tmp_path, "names.py")).write_text(FREE)
    names = (*OLD, "desk-1")
    with site_of(tmp_path, file, *names, settings="coordinate = true", begins=False) as site:
        site.found(*OLD)
        file.write_text(LOGGED)
        with pytest.raises(BloomishError, match="no plan for the program of desk-1 fits"):
            site.found("desk-1")
