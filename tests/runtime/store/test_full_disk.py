"""A disk that takes no data: the message names it, and nothing that was acknowledged is lost."""

import errno
import itertools
import os
import shutil
import sqlite3
import subprocess
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloomish import Address, Key, Program, _, channel, launch, table, variables
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store import private_files
from bloomish.runtime.store.errors import StoreError, store_error
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store
from tests.runtime.node.support import async_test, commit
from tests.runtime.node.test_parts import STORED
from tests.waiting import until

(item,) = variables("item")
FAILING = f"{Path(__file__).parents[1] / 'node' / 'failing.py'}:Failing"


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Callable[[str], Path]]:
    """Return a function that mounts a small disk with these options, or remounts it."""
    folder = tmp_path / "disk"
    folder.mkdir()

    def mount(options: str) -> Path:
        command = ["mount", "-t", "tmpfs", "-o", options, "tmpfs", str(folder)]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode and not os.path.ismount(folder):
            pytest.skip(f"only root can mount a small disk: {done.stderr.strip()}")
        assert not done.returncode, done.stderr
        return folder

    yield mount
    while os.path.ismount(folder):
        subprocess.run(["umount", "--lazy", str(folder)], check=True)


def opened(folder: Path, name: str = "x.sqlite") -> Store:
    return Store(folder / name, "a-0", STORED, Values())


def until_full(take: Callable[[int], object]) -> None:
    """Call a function with 0, 1, 2, ... until the disk is full."""
    with pytest.raises(OSError, match="No space left"):
        for number in itertools.count():
            take(number)


@pytest.mark.slow
@async_test
async def test_a_node_whose_disk_is_full_says_so_and_goes_on_when_there_is_space(
    small_disk: Callable[[str], Path],
) -> None:
    folder = small_disk("size=1m")
    acknowledged = []
    async with launch(FAILING, coordinate=False, data=folder, report=lambda text: None) as cluster:
        async with cluster.connect("failing-0") as node:
            with pytest.raises(
                NodeUnavailable, match="full; nobody knows .*\n  help: free some space"
            ):
                while True:
                    rows = [(len(acknowledged) + n, "x" * 500) for n in range(40)]
                    await node.insert("note", rows)
                    acknowledged += rows
        await cluster.wait_for("dead", "failing-0")
        assert acknowledged
        small_disk("remount,size=8m")
        await cluster.restart("failing-0")
        await cluster.wait_for("running", "failing-0")
        async with cluster.connect("failing-0") as node:
            assert (await node.contents("notes"))[: len(acknowledged)] == acknowledged
            await node.insert("note", [(-1, "on")])


def test_a_store_on_a_disk_that_takes_nothing_is_not_called_damaged(
    small_disk: Callable[[str], Path],
) -> None:
    folder = small_disk("size=1m,nr_inodes=50")
    store = opened(folder)
    commit(store, Tick(1, durable={"rows": ([], [(1, (1, "x"))])}))
    store.close()
    with open(folder / "filler", "wb", buffering=0) as filler:
        until_full(lambda _: filler.write(bytes(4096)))
    with pytest.raises(StoreError, match="x.sqlite: the disk is full"):
        opened(folder)
    (folder / "filler").unlink()
    small_disk("remount,ro")
    with pytest.raises(StoreError, match="x.sqlite: the disk is read-only"):
        opened(folder)
    small_disk("remount,rw")
    until_full(lambda number: (folder / f"{number}").touch())
    with pytest.raises(StoreError, match="y.sqlite: the disk has no inodes left"):
        opened(folder, "y.sqlite")
    for number in range(10):
        (folder / f"{number}").unlink()
    store = opened(folder)
    assert (store.tables() or {})["rows"] == [(1, (1, "x"))]
    store.close()


@pytest.mark.slow
def test_a_store_is_replaced_only_by_a_file_that_has_all_rows(
    small_disk: Callable[[str], Path], caplog: pytest.LogCaptureFixture
) -> None:
    """The disk may become full while the rows are in the journal, or in the log of SQLite."""
    caplog.set_level("WARNING", "bloomish")  # `quiet_log` of another test lasts for the module
    folder = small_disk("size=4m")
    store = opened(folder)
    rows = [(number, (number, "x" * 500)) for number in range(200)]
    commit(store, Tick(1, durable={"rows": ([], rows)}))
    store.close()
    used = shutil.disk_usage(folder).used
    replaced = set()
    for free in range(200_000, 700_000, 60_000):
        small_disk(f"remount,size={used + free}")
        try:
            replace_store(
                store.path, "a-0", STORED, Values(), (), {"rows": rows}, store.last_commit, {}
            )
            replaced.add(True)
        except StoreError:
            replaced.add(False)
        small_disk("remount,size=4m")
        for leftover in folder.glob("x.new.*"):
            leftover.unlink()
        store = opened(folder)
        assert (store.tables() or {})["rows"] == rows
        store.close()
    assert replaced == {False, True}
    assert "the disk is full" in caplog.text and "damaged" not in caplog.text


def cannot_open() -> sqlite3.Error:
    """Return what SQLite says if it may not open a file."""
    fault = sqlite3.OperationalError("unable to open database file")
    fault.sqlite_errorcode = sqlite3.SQLITE_CANTOPEN
    return fault


@pytest.mark.parametrize(
    ("number", "wanted"),
    [
        (errno.EACCES, "no permission to read and write"),
        (errno.EIO, "the disk may be failing"),
        (errno.EDQUOT, "the disk quota is used up"),
    ],
)
def test_what_the_system_says_about_a_disk_is_passed_on(
    number: int, wanted: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*args: object, **options: object) -> None:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(private_files.tempfile, "TemporaryFile", refuse)
    text = private_files.disk_problem(cannot_open(), tmp_path / "x.sqlite")
    assert wanted in text and "help: " in text and "damaged" not in text


@pytest.mark.parametrize(
    ("code", "wanted"),
    [
        (sqlite3.SQLITE_FULL, "the disk is full"),
        (sqlite3.SQLITE_IOERR_WRITE, "it went wrong\n  help: the disk may be failing"),
        (sqlite3.SQLITE_IOERR_SHORT_READ, "it went wrong; the file is damaged"),
        (None, "it went wrong; the file is damaged"),
    ],
)
def test_a_fault_is_explained_although_the_disk_takes_data_again(
    code: int | None, wanted: str, tmp_path: Path
) -> None:
    fault: Exception = ValueError("it went wrong")
    if code is not None:
        fault = sqlite3.OperationalError("it went wrong")
        fault.sqlite_errorcode = code
    assert f"x.sqlite: {wanted}" in str(store_error(tmp_path / "x.sqlite", fault))


@pytest.mark.parametrize(
    ("number", "inodes", "wanted"),
    [
        (errno.ENOSPC, 9, "the disk has no inodes left"),
        (errno.ENOSPC, 0, "the disk is full"),  # some file systems do not count inodes
        (errno.EACCES, 9, "no permission to read and write data\n"),
    ],
)
def test_inodes_are_blamed_only_if_they_are_used_up_and_space_is_missing(
    number: int, inodes: int, wanted: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_files=inodes, f_favail=0))
    assert private_files.disk_problem(OSError(number, ""), Path("data/x.sqlite")).startswith(wanted)


def test_a_disk_that_is_full_only_at_a_sync_is_called_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """File systems on a network take all writes at first."""

    def refuse(file: int) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fsync", refuse)
    assert private_files.disk_problem(cannot_open(), tmp_path / "x.sqlite").startswith(
        "the disk is full"
    )


def test_a_file_of_another_user_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("x.sqlite", "x.sqlite-wal"):
        (tmp_path / name).touch()
    monkeypatch.setattr(private_files.os, "access", lambda path, mode: path.suffix == ".sqlite")
    text = private_files.disk_problem(cannot_open(), tmp_path / "x.sqlite")
    assert text.startswith(f"no permission to read and write {tmp_path}/x.sqlite-wal\n  help: ")


class Stock(Program):
    order = channel(to=Address, item=int, durable=True)
    orders = table(item=Key(int), durable=True)

    orders(item) <= order(_, item)


@pytest.mark.usefixtures("quiet_log")
@async_test
async def test_a_message_whose_effect_was_not_stored_is_not_remembered_as_taken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """There is space again when the failed node closes.  It must not store half of a tick."""
    compiled = compile(Stock)
    values = Values()

    def store() -> Store:
        return Store(tmp_path / "x.sqlite", "stock-0", compiled.program, values, TABLES)

    def no_space(self: Store, packed: Mapping[str, bytes]) -> None:
        raise StoreError("the disk is full")

    stock = Node(
        compiled.program,
        make_evaluator(compiled.program, compiled.externals, node="stock-0"),
        Transport(ConnectionContext("stock-0", Directory("c", {"stock-0": ("127.0.0.1", 1)}))),
        values=values,
        store=store(),
    )
    stock.begin()
    with monkeypatch.context() as patch:
        patch.setattr(Store, "apply", no_space)
        rows = pack({"Stock.order": [["stock-0", 7]]})
        stock.loop.on_rows_arrived("shop-0", 1, 1, pack([MessageKind.KEPT, "stream", 1, 1, rows]))
        stock.loop.schedule_tick()

        async def has_stopped() -> bool:
            return stock.stopped is not None

        await until(has_stopped)
        assert stock.stopped == "cannot commit: the disk is full"
    await stock.close()
    left = store()
    assert left.tables() is None
    left.close()
