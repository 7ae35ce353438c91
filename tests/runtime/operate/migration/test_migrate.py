"""`bloomish migrate` changes the plan of a stopped cluster, and loses no row."""

import shutil
import subprocess
import sys
from contextlib import contextmanager
from functools import partial

import pytest

from tests.operations.slips import FULL, each_fault
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.runtime.operate.migration.support import migrate, try_migration
from tests.waiting import until

pytestmark = pytest.mark.slow
SOURCE = """
from bloomish import *
from bloomish import _
key, node, number, total = variables("key node number total")
class Wire(Program):
    added = channel(to=Address, key=int, number=int, durable=True)
class Web(Wire):
    servers = roster("server")
    add = input(key=int, number=int)
    Wire.added(node, key, number) <~ add(key, number) & servers(node)
class Server(Wire):
    digits = table(key=Key(int), total=int, durable=True)
    assume("copies", digits)
    digits <= [(1, 0), (2, 0)]
    digits(key, 10 * total + number) <+- Wire.added(_, key, number) & digits(key, total)
cluster = Cluster(web=Web, server=Server * 2)
"""
NAMES = WEB, *SERVERS = "web-0", "server-0", "server-1"
COORDINATED = "coordinate = true"


def add(site, key, number, expected):
    site.nodes[WEB].insert("add", [(key, number)])
    until(lambda: all(dict(site.rows("digits", name))[key] == expected for name in SERVERS))


def set_mode(site, settings):
    site._settings = settings or "coordinate = false"
    site.install(str(site.program))


def set_new_mode(site, settings):
    """Set a mode, and answer the question that a plan with shards asks."""
    if "shards" in settings:
        site.program = site.folder / "unordered.py"
        line = '\n    assume("unordered", Wire.added)\ncluster ='
        site.program.write_text(SOURCE.replace("\ncluster =", line))
    set_mode(site, settings)


@contextmanager
def stopped_site(folder, settings):
    """Yield a stopped cluster with the digit 1 at its servers, and the digit 2 on its way."""
    (program := shared_path(folder, "digits.py")).write_text(SOURCE)
    with site_of(folder, str(program), *NAMES, settings=settings) as site:
        add(site, 1, 1, 1)
        site.stop(*SERVERS)
        site.nodes[WEB].insert("add", [(1, 2)])
        site.stop(WEB)
        yield site


def files_of(site):
    return {
        path: path.read_bytes() for name in NAMES for path in (site.folder / name).glob("*.sqlite")
    }


MODES = pytest.mark.parametrize(
    ("old", "new", "logs"),
    [("", COORDINATED, 1), (COORDINATED, "", 0), (COORDINATED, f"{COORDINATED}\nshards = 2", 2)],
    ids=["to a log", "from a log", "to shards"],
)


@pytest.mark.sample("to a log", "from a log")
@MODES
def test_a_row_on_its_way_acts_once_in_another_mode(old, new, logs, tmp_path):
    with stopped_site(tmp_path, old) as site:
        set_new_mode(site, new)
        migrate(site)
        site.found(*NAMES)
        add(site, 1, 3, 123)
        assert len(site.nodes["server-0"].status()["logs"]) == logs


def test_a_folder_without_any_store_is_refused(tmp_path):
    with stopped_site(tmp_path, "") as site:
        (empty := tmp_path / "empty").mkdir()
        without = [word for name in NAMES for word in ("--without", name)]
        status, said = site.run("migrate", "--data", empty, "--to", tmp_path / "new", *without)
        assert status == 2 and "no node has a store" in said and "state/{node}" in said


def test_a_backlog_arrives_in_order_and_a_rejected_row_stays_listed(tmp_path):
    with stopped_site(tmp_path, "") as site:
        site.start(WEB)
        for number in (3, 2**63 - 1, 4):  # the second one overflows
            site.nodes[WEB].insert("add", [(1, number)])
        site.stop(WEB)
        set_new_mode(site, COORDINATED)
        migrate(site)
        site.found(*NAMES)
        add(site, 1, 5, 12345)
        assert site.run("rejected")[1].count(str(2**63 - 1)) >= len(SERVERS)


@pytest.mark.parametrize("mode", [COORDINATED, ""], ids=["with a log", "as written"])
def test_a_sender_with_its_old_folder_repeats_no_row(mode, tmp_path):
    with stopped_site(tmp_path, mode) as site:
        shutil.copytree(tmp_path / WEB, tmp_path / "old")
        migrate(site)
        (tmp_path / WEB).rename(tmp_path / "migrated")
        (tmp_path / "old").rename(tmp_path / WEB)
        site.found(*SERVERS)
        site.start(WEB)
        until(lambda: "not from the same restore or migration" in site.run("status")[1])
        assert site.run("status")[0] == 1
        assert all(dict(site.rows("digits", name))[1] == 12 for name in SERVERS)


def test_rows_that_end_in_a_table_in_memory_are_reported(tmp_path, monkeypatch):
    tables = """
    heard = table(number=int)
    heard(number) <= Wire.added(_, _, number)
    derived = table(key=int)
    derived(key) <= digits(key, _)
cluster ="""
    monkeypatch.setitem(globals(), "SOURCE", SOURCE.replace("\ncluster =", tables))
    with stopped_site(tmp_path, "") as site:
        status, said = try_migration(site, "--dry-run")
    assert status == 0 and "derived" not in said
    assert "server-0 has put 1 row into heard, which is not durable" in said


def test_copies_that_differ_need_a_choice(tmp_path):
    with stopped_site(tmp_path, "") as site:
        site.start(WEB, "server-0")
        site.nodes[WEB].insert("add", [(2, 7)])
        site.stop(WEB, "server-0")
        text = SOURCE.replace("[(1, 0), (2, 0)]", "[(1, 0), (2, 5)]")
        (other := tmp_path / "other.py").write_text(text)
        for name in SERVERS[1:]:
            for path in (tmp_path / name).iterdir():
                path.unlink()
        for path in (tmp_path / WEB).iterdir():
            path.unlink()
        with site_of(tmp_path, str(other), *NAMES, begins=False) as alone:
            alone.found("server-1")
        set_mode(site, COORDINATED)
        status, said = try_migration(site, "--without", WEB)
        assert status == 2 and "  digits(1)\n  digits(2)\n" in said
        assert not (tmp_path / "new").exists()
        migrate(site, "--without", WEB, "--from", "server-1")
        site.found(*NAMES)
        add(site, 2, 3, 53)


def test_nothing_changes_if_a_migration_is_refused(tmp_path):
    def refusal(*options):
        status, said = try_migration(site, *options)
        assert status != 0
        return said

    with stopped_site(tmp_path, "") as site:
        site.start(WEB)
        assert "web-0 is running" in refusal()
        site.stop(WEB)
        before = files_of(site)
        assert "has the store" in refusal("--without", WEB)
        assert "has no node web-7" in refusal("--from", "web-7")
        assert "is not drained" in refusal("--timeout", "0.01")
        (tmp_path / WEB).rename(tmp_path / "away")
        assert "add `--without web-0`" in refusal()
        (tmp_path / "away").rename(tmp_path / WEB)
        program = site.program
        (edited := tmp_path / "renamed.py").write_text(SOURCE.replace("digits", "figures"))
        site.install(str(edited))
        assert "no table digits for server-0" in refusal()
        site.install(str(program))
        assert "would get" in try_migration(site, "--dry-run")[1]
        assert files_of(site) == before and not [*tmp_path.glob("*new*")]
        (tmp_path / "new").mkdir()
        assert "exists already" in refusal()


def has_all_new_stores_or_none(site):
    new = site.folder / "new"
    return not new.exists() or len([*new.glob("*/*.sqlite")]) == len(NAMES)


def go_on_with_the_new_stores(site):
    site.folder /= "new"
    site.found(*NAMES)
    add(site, 1, 3, 123)


@pytest.mark.campaign
def test_a_full_disk_leaves_the_old_stores_of_a_migration(tmp_path):
    with stopped_site(tmp_path, "") as site:
        before = files_of(site)
        for _ in each_fault(FULL, tmp_path, lambda _: try_migration(site), every=7):
            assert files_of(site) == before and has_all_new_stores_or_none(site)
        go_on_with_the_new_stores(site)


def test_a_killed_migration_can_be_repeated(tmp_path):
    def has_come_to(pattern):
        return process.poll() is not None or any(tmp_path.glob(pattern))

    with stopped_site(tmp_path, "") as site:
        before = files_of(site)
        folders = [f"--data={tmp_path}/{{node}}", f"--to={tmp_path}/new/{{node}}"]
        command = [sys.executable, "-m", "bloomish", "migrate", f"--cluster={site.file}", *folders]
        for pattern in (".new.*/old/*.sqlite", ".new.*/new/*/*.sqlite"):
            with subprocess.Popen(command) as process:
                until(partial(has_come_to, pattern), pause=0.001)
                process.kill()
            assert files_of(site) == before and has_all_new_stores_or_none(site)
            shutil.rmtree(tmp_path / "new", ignore_errors=True)
        assert try_migration(site)[0] == 0
        go_on_with_the_new_stores(site)
