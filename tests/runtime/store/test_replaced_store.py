"""An import or an upgrade replaces the files of a store.  Whatever happens, no row is lost."""

import json
import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

from bloomish import Key, Program, function, input, table, variables
from bloomish.ir.errors import BloomishError
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.export_import import BadRows, export_rows, import_rows
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import saved_note
from tests.runtime.store.test_upgraded_tables import KEYED, ROWS, Sending, data_of, version, write
from tests.runtime.store.test_upgrades import opened


def line(name: str, **row: object) -> str:
    return json.dumps({"table": name, "row": row})


@pytest.mark.parametrize("lines", [[line("t", a=3, b=4)], []])
@pytest.mark.parametrize("renames", range(3))
def test_a_crash_at_any_rename_leaves_the_old_rows_or_the_new_ones(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, lines: list[str], renames: int
) -> None:
    program = version(t=KEYED)
    write(tmp_path, program, t=ROWS)
    replace, left = os.replace, iter(range(renames))

    def crashes(source: Path, target: Path) -> None:
        if source.name in ("x.new.sqlite", "x.new.mark") and next(left, None) is None:
            raise SystemExit
        replace(source, target)

    with monkeypatch.context() as patch, suppress(SystemExit):
        patch.setattr(os, "replace", crashes)
        import_rows(tmp_path / "x.sqlite", data_of(program), (), lines)
    assert opened(tmp_path, program)["t"] == ([(3, 4)] * len(lines) if renames else ROWS)


def test_what_a_crash_has_left_of_an_import_is_no_part_of_the_next_one(tmp_path: Path) -> None:
    program = version(t=KEYED)
    write(tmp_path, program, t=ROWS)
    for end in ("sqlite", "mark"):
        (tmp_path / f"x.{end}").rename(tmp_path / f"x.new.{end}")
    assert import_rows(tmp_path / "x.sqlite", data_of(program), (), [line("t", a=3, b=4)]) == 1
    assert opened(tmp_path, program) == {"t": [(3, 4)]}


@pytest.mark.parametrize("damage", [Path.unlink, lambda file: file.write_bytes(b"x" * 4096)])
def test_what_a_killed_node_has_left_beside_a_lost_file_is_no_part_of_an_import(
    tmp_path: Path, damage: Callable[[Path], None]
) -> None:
    program, running, killed = version(t=KEYED), tmp_path / "running", tmp_path / "killed"
    running.mkdir()
    lines = [line("t", a=3, b=4)]
    import_rows(running / "x.sqlite", data_of(program), (), lines)
    store = Store(running / "x.sqlite", "x", data_of(program), Values((), {}))
    store.apply(pack_changes({"t": ([], [(5, 6)])}))
    store.commit()
    store.set_note("left", "in the log of SQLite")
    shutil.copytree(running, killed)
    store.close()
    damage(killed / "x.sqlite")
    import_rows(killed / "x.sqlite", data_of(program), (), lines)
    assert opened(killed, program) == {"t": [(3, 4)]}
    assert saved_note(killed / "x.sqlite", "left") == ""


@pytest.mark.parametrize(
    ("second", "why"),
    [
        (line("t", a=3, b=5), "line 2: an earlier row of t has the same key"),
        (line("order", to="x", item=1), "line 2: the program has no durable table 'order'"),
    ],
)
def test_a_row_that_the_store_would_not_keep_is_not_imported(
    tmp_path: Path, second: str, why: str
) -> None:
    write(tmp_path, Sending, t=ROWS)
    with pytest.raises(BadRows, match=why):
        import_rows(tmp_path / "x.sqlite", data_of(Sending), (), [line("t", a=3, b=4), second])
    assert opened(tmp_path, Sending) == {"t": ROWS}


def test_the_store_of_a_node_that_runs_is_not_replaced(tmp_path: Path) -> None:
    write(tmp_path, Sending, t=ROWS)
    running = Store(tmp_path / "x.sqlite", "x", data_of(Sending), Values())
    with pytest.raises(StoreError, match="another process uses it"):
        import_rows(running.path, data_of(Sending), (), [])
    running.close()
    assert opened(tmp_path, Sending) == {"t": ROWS}


def test_only_a_store_is_exported_and_a_new_one_has_no_rows(tmp_path: Path) -> None:
    path = tmp_path / "x.sqlite"
    with pytest.raises(BloomishError, match="this is no store of a node"):
        list(export_rows(path, ()))
    Store(path, "x", data_of(Sending), Values()).close()
    assert list(export_rows(path, ())) == []


def test_rows_are_exported_although_the_functions_of_their_program_are_gone(tmp_path: Path) -> None:
    """After an upgrade, the code of the old version may no longer exist."""

    @function
    def double(number: int) -> int:
        return 2 * number

    (a,) = variables("a")

    class Doubling(Program):
        put = input(a=int)
        t = table(a=Key(int), b=int, durable=True)

        t(a, double(a)) <= put(a)

    write(tmp_path, Doubling, t=[(1, 2)])
    assert list(export_rows(tmp_path / "x.sqlite", ())) == [line("t", a=1, b=2)]
