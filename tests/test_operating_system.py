"""bloomish on a system like macOS, and the one module that knows the difference."""

import errno
import fcntl
import os
import re
import socket
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from bloomish import operating_system
from tests.test_import_contract import ROOT, sources

F_FULLFSYNC = 51
LIKE_MACOS = f"""
import fcntl, os, pathlib, select, socket, sqlite3, time

del os.fdatasync, os.sched_getaffinity, os.posix_fadvise, os.posix_fallocate, os.O_TMPFILE
os.process_cpu_count = os.cpu_count
del select.epoll, time.CLOCK_BOOTTIME, socket.TCP_INFO, socket.TCP_USER_TIMEOUT
socket.TCP_KEEPALIVE = vars(socket).pop("TCP_KEEPIDLE")
fcntl.F_FULLFSYNC, control, fsync = {F_FULLFSYNC}, fcntl.fcntl, os.fsync


def note(text):
    with open("calls.txt", "a") as file:
        print(text, file=file)


def full_sync(file, command, *rest):
    if command != fcntl.F_FULLFSYNC:
        return control(file, command, *rest)
    note("full sync")
    fsync(file)


def connect(*arguments, opened=sqlite3.connect, **options):
    database = opened(*arguments, **options)
    database.set_trace_callback(lambda text: "fullfsync" in text and note(text))
    return database


fcntl.fcntl, sqlite3.connect, os.fsync = full_sync, connect, lambda file: note("weak sync")

from bloomish import _engine, operating_system

del _engine.NativeLoop, _engine.Asked
operating_system.STATM = operating_system.OWN_CGROUPS = pathlib.Path("missing")
"""
PROGRAM = """
from bloomish import *
from bloomish import _

node, n = variables("node n")


class Keep(Program):
    peers = roster("keeper")
    put = input(n=int)
    copy = channel(to=Address, n=int, durable=True)
    kept = table(n=int, durable=True)
    seen = output(n=int)

    copy(node, n) <~ put(n) & peers(node)
    kept(n) <+ copy(_, n)
    seen <= kept


cluster = Cluster(keeper=Keep * 2)
"""


@pytest.mark.slow
@pytest.mark.skipif(not operating_system.IS_LINUX, reason="it takes the calls of Linux away")
def test_nodes_keep_their_rows_without_the_calls_of_linux(tmp_path):
    (tmp_path / "site").mkdir()
    # Only the standard library may see `epoll`: it has no `kqueue` here to take in its place.
    (tmp_path / "site/sitecustomize.py").write_text(f"import selectors\n{LIKE_MACOS}")
    (tmp_path / "keep.py").write_text(PROGRAM)
    path = os.pathsep.join(filter(None, (str(tmp_path / "site"), os.environ.get("PYTHONPATH"))))
    command = "-m bloomish run keep.py --data d --feed keeper-0:put=rows.csv --until-quiet"
    for number in (7001, 7002):
        (tmp_path / "rows.csv").write_text(f"n\n{number}\n")
        done = subprocess.run(
            [sys.executable, *command.split()],
            cwd=tmp_path,
            env=os.environ | {"PYTHONPATH": path},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0 and "Error" not in done.stderr, done.stderr
    assert re.search("keeper-1.*7001", done.stdout) and re.search("keeper-1.*7002", done.stdout)
    calls = set((tmp_path / "calls.txt").read_text().splitlines())
    assert calls == {"full sync", "PRAGMA fullfsync = ON"}


@pytest.mark.parametrize(("fault", "falls_back"), [(errno.ENOTSUP, True), (errno.EIO, False)])
def test_only_a_file_system_without_full_syncs_gets_a_weaker_one(monkeypatch, fault, falls_back):
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", Mock(side_effect=OSError(fault, "")))
    monkeypatch.setattr(os, "fsync", fsync := Mock())
    if falls_back:
        operating_system.sync(3)
    else:
        pytest.raises(OSError, operating_system.sync, 3)
    assert fsync.called == falls_back


def test_the_first_keepalive_has_another_name_on_macos(monkeypatch):
    monkeypatch.delattr(socket, "TCP_KEEPIDLE", raising=False)
    monkeypatch.setattr(socket, "TCP_KEEPALIVE", 16, raising=False)
    operating_system.set_tcp_option(connection := Mock(), "TCP_KEEPIDLE", 4)
    connection.setsockopt.assert_called_once_with(socket.IPPROTO_TCP, 16, 4)


def test_no_other_module_depends_on_the_system():
    calls = re.compile(r'os\.f(data)?sync|sys\.platform|CLOCK_BOOTTIME|socket\.TCP_[IKU]|"/proc/')
    found = {path.relative_to(ROOT) for path in sources() if calls.search(path.read_text())}
    assert found == {Path("bloomish/operating_system.py")}
