"""Each wait of a command for a node has an option."""

import ast
import socket

import click
import pytest

from bloomish.cli.main import run
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION, NODE_TIMEOUT
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from tests.command_line_page import commands
from tests.pages import ROOT

WITHOUT_WAITS = {"certificates", "data", "export", "migrate", "node", "run", "serve"}
"""These commands ask no node, start their own, or try again for ever."""
NO_NODES = ("cluster/cluster.py", "cluster/ray_launcher.py", "cli/run.py", "_sinks.py")
"""These files wait for their own processes, or for a database."""


def test_each_command_for_a_cluster_has_a_timeout():
    for name, command in commands().items():
        options = {spelling: one for one in command.params for spelling in one.opts}
        if "--cluster" in options and name not in WITHOUT_WAITS:
            limit = options.get("--timeout")
            assert limit and limit.callback, name


def fixed_waits(source):
    """Yield the lines that give a constant to `asyncio.timeout`, or to a connection."""
    for call in ast.walk(ast.parse(source)):
        if isinstance(call, ast.Call):
            name = ast.unparse(call.func)
            limits = [one.value for one in call.keywords if one.arg == "timeout"]
            if name == "asyncio.timeout":
                limits = call.args
            elif name not in ("connect", "as_client", "as_operator"):
                continue
            if name == "connect" and not limits:
                yield call.lineno
            for text in map(ast.unparse, limits):
                if text != "None" and text == text.upper():
                    yield call.lineno


@pytest.mark.slow
def test_no_wait_for_a_node_is_fixed():
    fixed = "asyncio.timeout(A - 1)\nas_operator(name, timeout=3.0)\nconnect(name)\n"
    assert [*fixed_waits(fixed + "asyncio.timeout(node_timeout(A))")] == [1, 2, 3]
    paths = [*ROOT.glob("runtime/operate/**/*.py"), *ROOT.glob("bloomish/cli/*.py")]
    assert not [
        f"{path}:{line}"
        for path in paths
        if not str(path).endswith(NO_NODES) and "async " in (source := path.read_text())
        for line in fixed_waits(source)
    ]


@pytest.mark.parametrize(
    ("option", "words", "seconds"),
    [
        (NODE_TIMEOUT, [], 3),
        (NODE_TIMEOUT, ["--timeout=0.5"], 0.5),
        (CHANGE_TIMEOUT_OPTION, ["--timeout=1"], 3),
        (CHANGE_TIMEOUT_OPTION, ["--timeout=600"], 30),
    ],
)
def test_an_option_changes_the_waits_of_its_command_only(option, words, seconds):
    command = click.command()(option(lambda **_: node_timeout(3)))
    assert command.main(words, standalone_mode=False) == seconds
    assert node_timeout(3) == 3


@pytest.mark.parametrize(
    "command", ["admin skip", "admin idle a", "rejected", "admin lost-calls", "query t"]
)
def test_the_timeout_ends_the_wait_for_a_silent_node(command, tmp_path, monkeypatch):
    # Without the option, the command would exceed the time limit of this test.
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 3600)
    monkeypatch.setattr("bloomish.runtime.operate.cluster.command_client.CONNECT", 3600)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        file = tmp_path / "cluster.toml"
        file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{silent.getsockname()[1]}"\n')
        assert run([*command.split(), "--cluster", str(file), "--timeout=0.05"]) in (1, 2)
