"""Nodes that start together are forks of one process, and behave like any others."""

import json
import os
import signal
import sys

import psutil
import pytest

from bloomish import launch
from tests.runtime.node.support import async_test, until_started

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks nodes"),
]

PROGRAM = """
from bloomish import *
import json, os, random, signal, stat, sys

if sys.argv[1:2] == ["node"]:
    seen = {
        "edit": 1,
        "parent": os.getppid(),
        "leads a session": os.getsid(0) == os.getpid(),
        "folder": os.getcwd(),
        "environment": dict(os.environ),
        "files": [stat.S_IFMT(os.fstat(number).st_mode) for number in (1, 2)],
        "blocked": sorted(signal.pthread_sigmask(signal.SIG_BLOCK, [])),
        "main": sys.argv[0],
        "own": {"random": random.random(), "hash": hash("seed")},
    }
    with open(sys.argv[2] + ".json", "w") as file:
        json.dump(seen, file)

n = variables("n")

class Echo(Program):
    put = input(n=int)
    got = output(n=int)
    got(n) <= put(n)

cluster = Cluster(echo=Echo * 3)
"""


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (file := tmp_path / "echo.py").write_text(PROGRAM)
    return file


def seen_by(program, node):
    return json.loads(program.with_name(f"{node}.json").read_text())


def own_values(program, name):
    return {seen_by(program, f"echo-{number}")["own"][name] for number in range(3)}


def shown_command(cluster, node):
    words = psutil.Process(cluster.members[node].process.pid).cmdline()
    return [word for word in words if word and not word.startswith("--listen")]


@async_test
async def test_a_fork_is_like_a_node_that_starts_alone(program, monkeypatch):
    before = {*psutil.Process().children()}
    monkeypatch.setenv("PYTHONHASHSEED", "random")  # this also passes the nursery of the tests by
    async with launch(program, coordinate=False) as cluster:
        assert len(own_values(program, "hash")) == 1, "the nodes are forks of one process"
        assert len(own_values(program, "random")) == 3
        new = {child.pid for child in {*psutil.Process().children()} - before}
        assert new == {member.process.pid for member in cluster.members.values()}
        forked, command = seen_by(program, "echo-0"), shown_command(cluster, "echo-0")

        cluster.kill("echo-0")
        assert await cluster.members["echo-0"].process.exit_status() == -signal.SIGKILL
        await cluster.wait_for("dead", "echo-0")
        program.write_text(PROGRAM.replace('"edit": 1', '"edit": 22'))
        await cluster.restart("echo-0")
        await until_started(cluster, "echo-0", 2)
        assert len(own_values(program, "hash")) == 2, "a single node is no fork"
        alone = seen_by(program, "echo-0")
        assert alone == forked | {"edit": 22, "own": alone["own"]}
        assert shown_command(cluster, "echo-0") == command

        cluster.kill("echo-1", signal.SIGTERM)
        assert await cluster.members["echo-1"].process.exit_status() == 0
    assert {*psutil.Process().children()} <= before


@pytest.mark.parametrize(
    ("site", "printed"),
    [
        ("print('a greeting')", 3),
        ("import threading as t; t.Thread(target=t.Event().wait, daemon=True).start()", 0),
        ("import os; del os.fork", 0),
    ],
    ids=["output", "thread", "no fork"],
)
@async_test
async def test_nodes_start_alone_if_no_fork_would_be_like_them(
    site, printed, program, monkeypatch, capfd
):
    (folder := program.with_name("site")).mkdir()
    (folder / "sitecustomize.py").write_text(site)
    monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONHASHSEED", "random")
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    async with launch(program, coordinate=False):
        assert len(own_values(program, "hash")) == 3
    assert capfd.readouterr().err.count("a greeting") == printed
