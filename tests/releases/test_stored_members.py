"""A group of release 0.8.0 is updated, or rebuilt from one of its stores."""

import shutil
from contextlib import ExitStack, contextmanager, suppress

import pytest

from bloomish import RequestFailed, connect
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster
from tests.releases.old_nursery import start_node
from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.operate.migration.support import migrate

DOOR = """
from bloomish import *

class Door(Program):
    scan = input(visitor=int)
    scans = table(visitor=int, durable=True)
    scans <= scan

cluster = Cluster(door=replicated(Door, 3))
"""
MEMBERS = [f"door-0-{number}" for number in range(3)]


def scans_after(folder, visitor):
    def scan():
        with (
            suppress(RequestFailed),  # a failover breaks the connection
            connect("door-0", cluster=folder / "cluster.toml", timeout=120) as door,
        ):
            door.insert("scan", [(visitor,)])
            return door.contents("scans")

    return [visitor for (visitor,) in until(scan)]


@contextmanager
def running(site):
    """Run the members with this release, and yield their processes."""
    with ExitStack() as stack:
        processes = {
            name: stack.enter_context(start_node(name, site.file, name)) for name in MEMBERS
        }
        for process in processes.values():
            stack.callback(process.kill)
        yield processes


@recorded_cluster("0.8.0", DOOR, *MEMBERS, settings="")
def members(old):
    with old.nodes(*MEMBERS[:2], is_killed=True):
        with old.nodes(MEMBERS[2], is_killed=True):
            scans_after(old.folder, 0)
        scans_after(old.folder, 1)


@pytest.mark.slow
def test_a_group_switches_to_the_new_rules_and_fails_over(tmp_path):
    def status(name):
        with suppress(RequestFailed), connect(name, cluster=site.file, timeout=120) as member:
            return runs_new_rules(member) and member.status()

    with members.site(tmp_path) as site, running(site) as processes:
        for name in MEMBERS:
            until(lambda name=name: status(name))
        assert scans_after(site.folder, 2) == [0, 1, 2]
        processes[until(lambda: status(MEMBERS[0]))["group"]["primary"]].kill()
        assert scans_after(site.folder, 3) == [0, 1, 2, 3]


@pytest.mark.slow
def test_a_group_is_rebuilt_from_one_store(tmp_path):
    with members.site(tmp_path) as site:
        for name in MEMBERS:
            shutil.move(site.folder / name, tmp_path)
        store = tmp_path / MEMBERS[1] / f"{MEMBERS[1]}.sqlite"
        status, said = site.run("restore", store, "--data", site.folder / "{node}", "--accept-loss")
        assert status == 0, said
        with running(site):
            assert scans_after(site.folder, 9) == [0, 1, 9]


@pytest.mark.slow
def test_a_migration_takes_the_rows_of_the_furthest_member(tmp_path):
    with members.site(tmp_path) as site:
        shutil.rmtree(site.folder / MEMBERS[0])
        migrate(site, "--without", MEMBERS[0])
        with running(site):
            assert scans_after(site.folder, 9) == [0, 1, 9]
