"""Clusters that the tests of a module share, and the command line."""

import asyncio
import io
import json
from contextlib import contextmanager
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.cli.main import run


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    """Return what runs a program of this folder, with its cluster file and data in a new folder."""

    @contextmanager
    def started(program):
        folder, target = tmp_path_factory.mktemp("query"), Path(__file__).with_name(program)
        file = folder / "cluster.toml"
        launching = launch(target, coordinate=False, data=folder, cluster_file=file, check=False)
        with asyncio.Runner() as runner:
            cluster = runner.run(launching.__aenter__())
            try:
                yield cluster, folder
            finally:
                runner.run(launching.__aexit__(None, None, None))

    return started


@pytest.fixture
def command(capsys, monkeypatch):
    """Return what runs `bloomish`, and returns its exit status and all that it has printed."""

    def command(*arguments, given=""):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given.encode())))
        return run([*map(str, arguments)]), "".join(capsys.readouterr())

    return command


@pytest.fixture
def rows(command):
    """Return what asks a query, and returns its rows as tuples."""

    def rows(*arguments):
        status, said = command("query", *arguments, "--format", "json")
        assert status == 0, said
        return [tuple(row.values()) for row in json.loads(said)]

    return rows
