"""A coordinated store that is older than records runs its rules, whatever today's planner does."""

import asyncio
import json
import shutil
from dataclasses import replace
from zipfile import ZipFile

import pytest

from bloomish import connect
from bloomish.analysis.load_with_coordination import CannotBeCoordinated, load_target
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica import node_plan
from bloomish.runtime.node.replica.plan_record import recorded_plan
from bloomish.runtime.operate.cluster_backup import NODES
from bloomish.runtime.store.upgrade import saved_program
from tests.releases import test_repaired_plans as repaired
from tests.releases.record import RELEASES
from tests.releases.scenarios import SCENARIOS
from tests.releases.test_data import cluster_file, open_and_write, unpacked
from tests.releases.test_early_seals import status_of
from tests.releases.test_guessed_logs import guessed_log
from tests.releases.test_queued_parts import queued_part
from tests.releases.test_stored_transactions import BUDGET, FRONT, SITE, guessed_commit
from tests.releases.test_stored_windows import NODE, open_window
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_new_operations import GATE, QUEUED, STORES
from tests.waiting import until

pytestmark = pytest.mark.slow


def refusing(spec):
    raise CannotBeCoordinated("this planner finds no plan")


def with_another_table(spec):
    """Plan as a later release might."""
    target = load_target(spec)

    def changed(program):
        table = next(one for one in program.collections if one.kind == "table")
        return replace(program, collections=(*program.collections, replace(table, name="new.rows")))

    deployment = target.cluster.deployment
    roles = tuple(replace(role, program=changed(role.program)) for role in deployment.roles)
    cluster = replace(target.cluster, deployment=replace(deployment, roles=roles))
    programs = tuple(replace(one, program=changed(one.program)) for one in target.programs)
    return replace(target, cluster=cluster, programs=programs)


@pytest.mark.parametrize("planner", [load_target, refusing], ids=["today", "refusing"])
@pytest.mark.parametrize("name", ["seats", "one_desk", "names"])
def test_each_node_runs_the_rules_in_its_store(name, planner, tmp_path, monkeypatch):
    monkeypatch.setattr(node_plan, "load_target", planner)
    for release in (one for one in RELEASES if "format2" not in one.name):  # that has no rules
        folder = unpacked(release, f"{name}-killed", tmp_path / release.name)
        file = ClusterFile.read(cluster_file(SCENARIOS[name], folder))
        assert (stores := [*folder.glob("*.sqlite")])
        for store in stores:
            version = node_plan.load_node_program(file, store.stem, folder)[1]
            assert version.program.rules == saved_program(store).rules, store


def test_a_stream_runs_the_rules_in_its_store(tmp_path, monkeypatch):
    monkeypatch.setattr(node_plan, "load_target", with_another_table)
    with open_window.site(tmp_path) as site:
        file, folder = ClusterFile.read(site.file), site.folder / NODE
        saved = saved_program(folder / f"{NODE}.sqlite")
        assert node_plan.load_node_program(file, NODE)[1].program.collections != saved.collections
        assert node_plan.load_node_program(file, NODE, folder)[1].program == saved


def test_only_the_first_start_asks_the_planner(tmp_path, monkeypatch):
    scenario, folder = SCENARIOS["seats"], unpacked(RELEASES[-1], "seats-killed", tmp_path)
    before = saved_program(store := folder / "desk-0.sqlite")
    writes = json.loads((folder / "writes.json").read_text())
    monkeypatch.setattr(node_plan, "load_target", refusing)
    asyncio.run(open_and_write(scenario, folder, **writes))
    monkeypatch.setattr(node_plan, "load_target", lambda _: pytest.fail("it plans"))
    file = ClusterFile.read(folder / "cluster.toml")
    assert node_plan.load_node_program(file, "desk-0", folder)[1].program == before
    assert recorded_plan(store).has_own_rules and saved_program(store) == before


@pytest.mark.parametrize(
    ("stored", "fault"),
    [(repaired.replies, "may be lost or act twice"), (queued_part, "may tear the transactions")],
    ids=["channels", "a queue beside a commit"],
)
def test_status_fails_for_a_stored_fault(stored, fault, tmp_path):
    with stored.site(tmp_path) as site:
        site.start(*stored.nodes)
        until(lambda: site.run("status")[0] == 4)
        assert fault in status_of(site) and "`bloomish migrate " in status_of(site)


@pytest.mark.parametrize("is_updated", [False, True], ids=["an old backup", "a new backup"])
def test_a_restored_cluster_runs_the_rules_of_its_backup(is_updated, tmp_path):
    names, backup = guessed_commit.nodes, tmp_path / "all.backup"
    with guessed_commit.site(tmp_path) as site:
        store = site.folder / BUDGET / f"{BUDGET}.sqlite"
        before = saved_program(store)
        if is_updated:
            site.start(*names)
            until(lambda: site.run("status")[0] == 0)
            status, said = site.run("backup", backup)
            assert status == 0, said
            site.stop(*names)
        else:
            with ZipFile(backup, "w") as archive:
                archive.writestr(NODES, json.dumps({"format": 1, "nodes": names, "rosters": {}}))
                for name in names:
                    archive.write(site.folder / name / f"{name}.sqlite", f"{name}.sqlite")
        for name in names:
            shutil.rmtree(site.folder / name)
        status, said = site.run("restore", backup, "--data", site.folder / "{node}")
        assert status == 0, said
        site.start(*names)
        site.nodes[FRONT].insert("move", [(7, 2)])
        until(lambda: (7, 2) in site.rows("last", SITE))
        site.stop(*names)
        assert saved_program(store) == before


def test_an_updated_log_takes_a_new_replica_a_backup_and_an_edit(tmp_path):
    def put(key):
        site.nodes[names[1]].insert("put", [(key, key)])
        for name in names:
            until(lambda name=name: len(site.rows("cells", name)) == key)

    names = guessed_log.nodes
    with guessed_log.site(tmp_path) as site:
        shutil.rmtree(site.folder / names[0])
        site.start(*names[1:])
        site.start(names[0])
        status, said = site.run("members", "replace", names[0])
        assert status == 0, said
        put(3)
        status, said = site.run("backup", backup := tmp_path / "log.backup")
        assert status == 0, said
        site.stop(*names)
        source = site.program.read_text()
        site.program.write_text(
            source.replace("\ncluster =", "\n    more = table(n=int)\ncluster =")
        )
        site.start(*names)
        until(lambda: all(map(repaired.runs_new_rules, site.nodes.values())))
        put(4)
        assert site.rows("more") == []
        site.stop(*names)
        for name in names:
            shutil.rmtree(site.folder / name)
        status, said = site.run("restore", backup, "--data", site.folder / "{node}")
        assert status == 0, said
        site.start(*names)
        put(4)


def test_a_store_without_inserted_rules_runs_as_written_and_says_so(nodes_of, tmp_path):
    (program := tmp_path / "totals.py").write_text(QUEUED)
    with site_of(tmp_path, program, GATE, *STORES, begins=False) as site:
        with nodes_of("2dbb6fac")(STORES[0], site.file, STORES[0]) as process:
            with connect(STORES[0], cluster=site.file, timeout=120) as node:
                node.status()
            process.terminate()
        site.file.write_text(
            site.file.read_text().replace("coordinate = false", "coordinate = true")
        )
        site.start(STORES[0])
        assert "it runs as written" in site.nodes[STORES[0]].status()["kept_plan"]
