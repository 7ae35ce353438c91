"""Stores of other formats: the migration of format 2, its export, and those of later releases."""

import json
import os
import sqlite3
from contextlib import closing

import pytest

from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import decode_value
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.program_versions import open_version
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.upgrade import is_format_2
from bloomish.version import __version__
from tests.releases.record import HERE, RELEASES
from tests.releases.scenarios import SCENARIOS, Tables
from tests.releases.test_data import cluster_file, unpacked

FORMAT_2 = HERE / "0.1.0-format2"


def old_store(tmp_path, name="tables", node="tables-0", release=FORMAT_2):
    """Return the store of a node that was killed, and its cluster file."""
    folder = unpacked(release, f"{name}-killed", tmp_path)
    return folder / f"{node}.sqlite", cluster_file(SCENARIOS[name], folder)


def tables(path, cluster):
    _, version = load_node_program(ClusterFile.read(cluster), path.stem, path.parent)
    _, store = open_version(path, path.stem, version)
    with closing(store):
        return {name: set(rows) for name, rows in store.tables().items()}


def exported(capsys, *arguments):
    capsys.readouterr()
    assert run(["data", "export", *map(str, arguments)]) == 0
    found = {}
    for line in map(json.loads, capsys.readouterr().out.splitlines()):
        found.setdefault(line["table"], set()).add(tuple(map(decode_value, line["row"].values())))
    return found


def change(path, statement):
    with closing(sqlite3.connect(path)) as db, db:
        db.execute(statement)


class Crash(BaseException):
    pass


@pytest.mark.parametrize("renames", [0, 1, 2])
def test_a_crash_during_the_migration_loses_nothing(tmp_path, monkeypatch, renames):
    """The renames are those of the new file's marker, of the new file, and of its marker again."""
    wanted = tables(*old_store(tmp_path / "undisturbed"))
    path, cluster = old_store(tmp_path)
    assert path.with_name(f"{path.name}-wal").stat().st_size
    left, rename = iter(range(renames)), os.replace

    def crashing(*paths):
        if next(left, None) is None:
            raise Crash
        rename(*paths)

    with monkeypatch.context() as patched, pytest.raises(Crash):
        patched.setattr(os, "replace", crashing)
        tables(path, cluster)
    assert is_format_2(path) == (renames < 2)
    assert tables(path, cluster) == wanted and not is_format_2(path)


@pytest.mark.parametrize("damage", ["UPDATE plain SET half = 9 WHERE n = 1", "log"])
def test_a_damaged_store_of_format_2_is_refused_and_kept(tmp_path, damage):
    path, cluster = old_store(tmp_path)
    if damage == "log":
        os.truncate(wal := path.with_name(f"{path.name}-wal"), wal.stat().st_size // 2)
    else:
        change(path, damage)
    with pytest.raises(StoreError, match="damaged"):
        tables(path, cluster)
    assert is_format_2(path)


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_each_format_is_exported_with_all_its_types(tmp_path, capsys, release):
    path, cluster = old_store(tmp_path, release=release)
    found = exported(capsys, path)
    assert found == exported(capsys, path, "--cluster", cluster)
    assert is_format_2(path) == (release == FORMAT_2)
    for table, row in Tables.rows(2).items():
        assert repr(row) in map(repr, found[table])


@pytest.mark.parametrize(("name", "node"), [("key_values", "replica-0"), ("one_desk", "desk-0")])
def test_a_log_of_format_2_is_exported_as_a_node_would_migrate_it(tmp_path, capsys, name, node):
    path, cluster = old_store(tmp_path, name, node)
    found, migrated = exported(capsys, path), tables(path, cluster)
    assert any(table.endswith("log") for table in found)
    assert found == {table: migrated[table] for table in found}


@pytest.mark.parametrize(
    ("note", "value", "named"),
    [("release", "99.1.0", r"bloomish 99\.1\.0 \(format 3\)"), ("format", "12", r"\(format 12\)")],
)
def test_a_store_of_a_later_release_is_refused(tmp_path, capsys, note, value, named):
    path, cluster = old_store(tmp_path)
    tables(path, cluster)
    change(path, f"UPDATE \"-bloomish\" SET value = '{value}' WHERE name = '{note}'")
    with pytest.raises(
        BloomishError, match=rf"{named}, and this is bloomish {__version__} \(format 3"
    ):
        tables(path, cluster)
    assert run(["data", "export", str(path)]) == 2 and value in capsys.readouterr().err
