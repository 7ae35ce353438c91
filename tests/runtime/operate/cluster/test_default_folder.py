"""Without any option, durable rows outlive a run, and a killed node."""

import asyncio
import json
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from bloomish import BloomishError, asgi, connect, launch
from bloomish.cli.main import run
from bloomish.runtime.operate.cluster.default_folder import VARIABLE
from tests.runtime.node.support import async_test
from tests.runtime.web.api.test_asgi import request
from tests.waiting import until

pytestmark = pytest.mark.slow

NOTES = """
from bloomish import Cluster, Program, input, table, variables

(text,) = variables("text")

class Notes(Program):
    note = input(text=str)
    notes = table(text=str, durable=True)
    notes(text) <= note(text)

cluster = Cluster(desk=Notes)
"""
DIARY = """
from bloomish import Service, operation, query, table, variables

(text,) = variables("text")

class Diary(Service):
    notes = table(text=str)
    note = operation(text=str)
    read = query().returns(text=str)
    notes(text) <+ note(text)
    read.answer(text) <= read() & notes(text)
"""


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE)
    (tmp_path / "notes.py").write_text(NOTES)
    return tmp_path / "notes.py"


def command(program, *options):
    return [sys.executable, "-m", "bloomish", "run", str(program), *options]


@contextmanager
def running(program, *options):
    """Run until the end of the block, from another folder, and yield the node."""
    file, said = program.with_name("run.toml"), program.with_name("said.txt")
    words = command(program, "--cluster", str(file), *options)
    with (
        said.open("w") as log,
        subprocess.Popen(words, stdin=subprocess.DEVNULL, stderr=log) as process,
    ):
        try:
            until(lambda: "ready" in said.read_text() or process.poll() is not None)
            assert file.exists(), said.read_text()
            with connect("desk-0", cluster=file, timeout=60) as node:
                yield node
        finally:
            process.send_signal(signal.SIGINT)


def test_a_run_keeps_its_data_until_the_user_asks_for_less(program):
    home = program.parent / "bloomish-data"
    with running(program) as node:
        node.insert("note", [("milk",)])
        second = subprocess.run(command(program, "--fresh"), capture_output=True, text=True)
        assert second.returncode == 2 and "another process" in second.stderr
    assert "bloomish-data/notes\n" in program.with_name("said.txt").read_text()
    assert (home / ".gitignore").read_text() == "*\n"
    with running(program, "--in-memory") as node:
        assert node.contents("notes") == []
    program.write_text(f"# a comment is no edit\n{NOTES}")
    with running(program) as node:
        assert node.contents("notes") == [("milk",)]

    program.write_text(NOTES.replace("notes(text) <=", "notes(text + '!') <="))
    edited = subprocess.run(command(program), capture_output=True, text=True)
    assert edited.returncode == 2 and "`--fresh`" in edited.stderr and "`--data " in edited.stderr
    with running(program, "--fresh") as node:
        assert node.contents("notes") == []
    with running(program, "--data", str(home / "notes.1")) as node:
        assert node.contents("notes") == [("milk",)]

    program.write_text(NOTES)
    assert run(["run", str(program), "--data", str(home / "notes"), "--until-quiet"]) == 0
    with running(program) as node:
        assert node.contents("notes") == []


def test_one_run_as_written_does_not_decide_the_mode_of_the_next(program):
    with running(program, "--no-coordinate") as node:
        node.insert("note", [("milk",)])
    again = subprocess.run(command(program), capture_output=True, text=True, timeout=100)
    assert again.returncode == 2 and "`--fresh`" in again.stderr


def test_a_bounded_run_leaves_no_folder(program):
    assert run(["run", str(program), "--until-quiet"]) == 0
    assert not (program.parent / "bloomish-data").exists()


@pytest.mark.parametrize("options", ["--fresh --for 1", "--fresh --data d", "--in-memory --data d"])
def test_options_that_contradict_each_other_are_refused(program, capsys, options):
    assert run(["run", str(program), *options.split()]) == 2
    assert options.split()[0] in capsys.readouterr().err


@pytest.mark.parametrize(("in_memory", "rows"), [(False, [("milk",)]), (True, [])])
@async_test
async def test_a_launched_node_keeps_its_rows_when_it_is_killed(program, in_memory, rows):
    async with launch(program, in_memory=in_memory, restart="on-failure") as cluster:
        async with cluster.connect("desk-0", 60) as node:
            await node.insert("note", [("milk",)])
        cluster.kill("desk-0")
        member = cluster.members["desk-0"]
        await until(lambda: asyncio.sleep(0, member.starts == 2 and member.state == "running"))
        async with cluster.connect("desk-0", 60) as node:
            assert await node.contents("notes") == rows
    assert in_memory or not cluster.data.exists()
    with pytest.raises(BloomishError, match="both"):
        launch(program, data="d", in_memory=True)


@async_test
async def test_a_web_application_keeps_its_data(program):
    (file := program.with_name("diary_app.py")).write_text(DIARY)
    async with (api := asgi(file, timeout=60)).lifespan():
        assert (await request(api, "/note", {"text": "milk"})).status == 200
    for in_memory, rows in [(False, [{"text": "milk"}]), (True, [])]:
        async with (api := asgi(file, in_memory=in_memory, timeout=60)).lifespan():
            assert json.loads((await request(api, "/read")).text)["rows"] == rows
