"""A cluster of release 0.10.0 runs the seals in its stores, until it is migrated."""

import io
import shutil
import sys
from contextlib import redirect_stdout

import pytest

from bloomish import BloomishError, RowsRejected
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.load_with_coordination import has_applied_saved_plan, load_target
from bloomish.cli.main import run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import open_backup
from bloomish.runtime.store.export_import import export_rows
from bloomish.targets.target_spec import TargetSpec
from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.migration.support import migrate, try_migration

pytestmark = pytest.mark.slow
OTHER_READER = """
class Wire(Program):
    voted = channel(to=Address, key=int, number=int)

class Web(Wire):
    servers = roster("server")
    vote = input(key=int, number=int)
    Wire.voted(node, key, number) <~ vote(key, number) & servers(node)

class Server(Wire):
    votes = table(key=int, number=int, durable=True)
    result = output(key=int, number=int, final=True)
    results = table(key=int, number=int, durable=True)
    votes(key, number) <= Wire.voted(_, key, number)
    results(key, number) <= result(key, number)
    result(key, count()) <= votes(key, number)
    voters = table(number=int, durable=True)
    voters(number) <= Wire.voted(_, _, number)

cluster = Cluster(web=Web, server=Server)
"""
DECLARED_END = """
class Wire(Program):
    vetoed = channel(to=Address, key=int)

class Web(Wire):
    servers = roster("server")
    veto, over = input(key=int), input(key=int)
    assume("ends", over, key="key")
    Wire.vetoed(node, key) <~ veto(key) & servers(node)

class Server(Wire):
    propose = input(key=int)
    proposed, vetoes = table(key=int, durable=True), table(key=int, durable=True)
    results = table(key=int, durable=True)
    proposed(key) <= propose(key)
    vetoes(key) <= Wire.vetoed(_, key)
    results(key) <= proposed(key) & notin(vetoes(key))

cluster = Cluster(web=Web, server=Server)
"""
READ = """
class Wire(Program):
    voted = channel(to=Address, key=int, number=int)
    asked = channel(to=Address, client=Address, key=int)
    told = channel(to=Address, key=int, number=int)

class Web(Wire):
    servers = roster("server")
    vote, ask = input(key=int, number=int), input(key=int)
    results = table(key=int, number=int, durable=True)
    Wire.voted(node, key, number) <~ vote(key, number) & servers(node)
    Wire.asked(node, here, key) <~ ask(key) & servers(node)
    results(key, number) <= Wire.told(_, key, number)

class Server(Wire):
    votes = table(key=int, number=int, durable=True)
    votes(key, number) <= Wire.voted(_, key, number)
    Wire.told(client, key, count()) <~ Wire.asked(_, client, key) & votes(key, number)

cluster = Cluster(web=Web, server=Server)
"""
NAMES = ("web-0", "server-0")


def site_with(folder, source, *names):
    """Return a context with the site of a new cluster."""
    (path := folder / f"{folder.name}.py").write_text(HEADER + source)
    return site_of(folder, str(path), *names, settings="coordinate = true", begins=False)


def save_plan(old):
    """Save the plan in a file that no node finds yet."""
    old.python("-m", "bloomish", "coordinate", f"{old.folder.name}.py", "--save-plan")
    (old.folder / f"{old.folder.name}.plan.json").rename(old.folder / "saved.json")


def updating(site, has_file=False):
    """Yield the nodes after an update, and after a restart without the plan file."""
    file = site.program.with_suffix(".plan.json")
    if has_file:
        (site.folder / "saved.json").rename(file)
    site.start(*NAMES)
    yield site.nodes
    site.stop(*NAMES)
    file.unlink(missing_ok=True)  # the stores count for more than a new plan
    site.start(*NAMES)
    yield site.nodes


def import_exports(site, monkeypatch):
    """Replace each store by the file NAME.jsonl."""
    for name in NAMES:
        export = (site.folder / f"{name}.jsonl").read_bytes()
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(export)))
        shutil.rmtree(site.folder / name)
        status, text = site.run("data", "import", site.folder / name / f"{name}.sqlite")
        assert status == 0, text


def export(site):
    for name in NAMES:
        with (site.folder / f"{name}.jsonl").open("w") as file, redirect_stdout(file):
            assert run(["data", "export", str(site.folder / name / f"{name}.sqlite")]) == 0


def has_rows(node, table, rows):
    until(lambda: sorted(node.contents(table)) == rows, seconds=30)


def status_of(site):
    return " ".join(site.run("status")[1].split())


@recorded_cluster("0.10.0", HEADER + OTHER_READER, *NAMES)
def other_reader(old):
    save_plan(old)
    with old.nodes(*NAMES) as nodes:
        nodes["web-0"].insert("vote", [(1, 0)])
        has_rows(nodes["server-0"], "voters", [(0,)])
    with old.nodes("web-0") as nodes:
        nodes["web-0"].insert("vote", [(1, 1)])  # it waits on the disk


@pytest.mark.parametrize("has_file", [False, True], ids=["stores", "a file"])
def test_another_reader_misses_no_row(has_file, tmp_path):
    with other_reader.site(tmp_path) as site:
        for step, nodes in enumerate(updating(site, has_file), 2):
            nodes["web-0"].insert("vote", [(1, step)])
            until(lambda step=step: (step,) in site.rows("voters", "server-0"))
        nodes["web-0"].insert("seal.end", [(1,)])  # only now the seal repeats the waiting row
        has_rows(nodes["server-0"], "results", [(1, 4)])
        has_rows(nodes["server-0"], "voters", [(0,), (1,), (2,), (3,)])
        status, said = site.run("status")
        assert status == 4 and said.count("known fault") == said.count("`bloomish migrate ") == 2
        assert not any(node.status()["why_not_ready"] for node in nodes.values())


@pytest.mark.parametrize("way", ["update", "migrate", "restore", "import"])
def test_an_insert_after_an_earlier_end_raises(way, tmp_path, monkeypatch):
    with other_reader.site(tmp_path) as site:
        site.start(*NAMES)
        site.nodes["web-0"].insert("seal.end", [(1,)])
        has_rows(site.nodes["server-0"], "results", [(1, 2)])
        status, said = site.run("backup", backup := tmp_path / "all.backup")
        assert status == 0, said
        site.stop(*NAMES)
        if way == "migrate":
            migrate(site)
        elif way == "import":
            export(site)
            import_exports(site, monkeypatch)
        elif way == "restore":
            for name in NAMES:
                shutil.rmtree(site.folder / name)
            assert site.run("restore", backup, "--data", site.folder / "{node}")[0] == 0
        site.start(*NAMES)
        with pytest.raises(RowsRejected) as raised:
            site.nodes["web-0"].insert("vote", [(1, 5), (2, 6)])
        assert [row for row, _ in raised.value.rows] == [(1, 5)]
        site.nodes["web-0"].insert("seal.end", [(2,)])
        has_rows(site.nodes["server-0"], "results", [(1, 2), (2, 1)])


def test_the_old_plan_file_of_a_new_cluster_gets_new_seals(tmp_path):
    with other_reader.site(tmp_path) as site:
        (site.folder / "saved.json").rename(site.program.with_suffix(".plan.json"))
        target = load_target(TargetSpec(str(site.program), coordinate=True))
    assert not has_applied_saved_plan(target)
    assert [facts["beside"] for do, facts in steps_of(target.cluster) if do == "seals"]


def test_a_migration_gives_another_reader_each_row_once(tmp_path):
    with other_reader.site(tmp_path) as site:
        migrate(site)
        site.start(*NAMES)
        has_rows(site.nodes["server-0"], "voters", [(0,), (1,)])
        site.nodes["web-0"].insert("vote", [(1, 2)])
        site.nodes["web-0"].insert("seal.end", [(1,)])
        has_rows(site.nodes["server-0"], "results", [(1, 3)])
        assert "plan" not in status_of(site)


def test_an_edit_needs_the_migration(tmp_path):
    with other_reader.site(tmp_path) as site:
        site.start(*NAMES)
        site.stop(*NAMES)
        site.program.write_text(HEADER + OTHER_READER.replace("voters(number)", "voters(-number)"))
        with pytest.raises(BloomishError, match="cannot take edited rules"):
            site.start("server-0")
        migrate(site)
        site.start(*NAMES)
        site.nodes["web-0"].insert("vote", [(1, 2)])
        has_rows(site.nodes["server-0"], "voters", [(-2,), (0,), (1,)])


def ask_and_vote(web, key):
    web.insert("ask", [(key,)])
    web.insert("vote", [(key, 1), (key, 2), (9, key)])


@recorded_cluster("0.10.0", HEADER + READ, *NAMES)
def held_read(old):
    with old.nodes(*NAMES) as nodes:
        ask_and_vote(nodes["web-0"], 0)  # the read waits for its end


def test_a_stored_read_still_waits_for_its_end(tmp_path):
    with held_read.site(tmp_path) as site:
        for key, nodes in enumerate(updating(site)):
            nodes["web-0"].insert("seal.end", [(key,)])
            has_rows(nodes["web-0"], "results", [(one, 2) for one in range(key + 1)])
            ask_and_vote(nodes["web-0"], key + 1)
        assert "known fault" in status_of(site)


def test_a_migration_answers_the_held_read(tmp_path):
    with held_read.site(tmp_path) as site:
        migrate(site)
        site.start(*NAMES)
        assert site.rows("results", "web-0") == [(0, 2)]
        site.nodes["web-0"].insert("ask", [(9,)])
        has_rows(site.nodes["web-0"], "results", [(0, 2), (9, 1)])


@recorded_cluster("0.10.0", HEADER + DECLARED_END, *NAMES)
def ignored_end(old):
    with old.nodes(*NAMES) as nodes:
        nodes["server-0"].insert("propose", [(1,), (2,)])
        nodes["web-0"].insert("veto", [(2,)])
        has_rows(nodes["server-0"], "vetoes", [(2,)])
    old.export(*NAMES)


def test_a_stored_seal_keeps_its_own_end(tmp_path):
    with ignored_end.site(tmp_path) as site:
        site.start(*NAMES)
        site.nodes["web-0"].insert("seal.end", [(True,)])
        has_rows(site.nodes["server-0"], "results", [(1,)])


@pytest.mark.parametrize("way", ["migrate", "import"])
def test_a_veto_that_only_its_sender_has_counts_at_the_declared_end(way, tmp_path, monkeypatch):
    with ignored_end.site(tmp_path) as site:
        site.start(*NAMES)
        site.stop("server-0")
        site.nodes["web-0"].insert("veto", [(1,)])
        site.stop("web-0")
        if way == "import":
            export(site)
            import_exports(site, monkeypatch)
        migrate(site)
        site.start(*NAMES)
        site.nodes["server-0"].insert("propose", [(3,)])
        site.nodes["web-0"].insert("over", [(1,), (2,), (3,)])
        has_rows(site.nodes["server-0"], "vetoes", [(1,), (2,)])
        has_rows(site.nodes["server-0"], "results", [(3,)])
        assert "plan" not in status_of(site)


def test_no_migration_drains_a_seal_of_two_plans(tmp_path, monkeypatch):
    with ignored_end.site(tmp_path) as site:
        shutil.copytree(site.folder / "web-0", tmp_path / "web-0")
        import_exports(site, monkeypatch)
        shutil.rmtree(site.folder / "web-0")
        (tmp_path / "web-0").rename(site.folder / "web-0")
        status, said = try_migration(site)
        assert status == 2 and "have different plans for seal_vetoed" in said


def test_the_old_exports_of_a_seal_get_the_declared_end(tmp_path, monkeypatch):
    with ignored_end.site(tmp_path) as site:
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        site.nodes["web-0"].insert("over", [(1,), (2,)])
        has_rows(site.nodes["server-0"], "results", [(1,)])
        assert "plan" not in status_of(site)


def test_a_restore_converts_the_rows_of_a_seal_as_an_import_does(tmp_path, monkeypatch):
    with ignored_end.site(tmp_path) as site:
        import_exports(site, monkeypatch)
        file = ClusterFile.read(site.file)
        for name in NAMES:
            version = load_node_program(file, name)[1]
            imported = site.folder / name / f"{name}.sqlite"
            with open_backup(
                restored := tmp_path / imported.name, site.folder / f"{name}.jsonl", version
            ):
                pass
            rows = [{*export_rows(store, TABLES)} for store in (imported, restored)]
            assert rows[0] == rows[1] and any("seal_vetoed." in line for line in rows[0])


def start_alone(old):
    with old.nodes("web-0"):
        pass


lone_voter = recorded_cluster("0.10.0", HEADER + OTHER_READER, *NAMES)(start_alone, "lone_voter")


def test_a_node_with_an_empty_disk_joins_only_after_the_migration(tmp_path):
    with lone_voter.site(tmp_path) as site:
        site.found("web-0")
        with pytest.raises(BloomishError, match="bloomish migrate"):
            site.start("server-0")
        site.stop("web-0")
        shutil.rmtree(site.folder / "server-0")
        migrate(site, "--without", "server-0")
        site.start(*NAMES)
        site.nodes["web-0"].insert("vote", [(1, 5)])
        has_rows(site.nodes["server-0"], "voters", [(5,)])


def test_a_new_cluster_answers_the_read(tmp_path, caplog):
    with site_with(tmp_path, READ, *NAMES) as site:
        site.start(*NAMES)
        site.stop(*NAMES)
        site.start(*NAMES)
        site.nodes["web-0"].insert("vote", [(1, 1), (1, 2)])
        has_rows(site.nodes["server-0"], "votes", [(1, 1), (1, 2)])
        site.nodes["web-0"].insert("ask", [(1,)])
        has_rows(site.nodes["web-0"], "results", [(1, 2)])
        assert "seal" not in caplog.text + site.run("status")[1].replace(tmp_path.name, "")
