"""A command replaces its own earlier output, and no other file."""

import asyncio
import errno
import os
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.cli.main import run
from bloomish.runtime.network.files import replace_file

PROGRAM = """
from bloomish import *

class Echo(Program):
    said = input(word=str)
    heard = output(word=str)
    heard <= said
"""
CLUSTER = 'program = "echo_slips.py"\n\n[nodes]\necho-0 = "127.0.0.1:7460"\n'


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("echo_slips.py").write_text(PROGRAM + "\ncluster = Cluster(echo=Echo * 1)\n")
    Path("cluster.toml").write_text(CLUSTER)


@pytest.mark.slow(quick=["sim echo_slips.py --seed 1 --trace {}"])
@pytest.mark.parametrize(
    "command",
    [
        "run echo_slips.py --for 0.1 --cluster {}",
        "sim echo_slips.py --seed 1 --trace {}",
        "run echo_slips.py --for 0.1 --reload --cluster {}",
        "run echo_slips.py --for 0.1 --trace {}",
        "coordinate echo_slips.py -o {}",
        "trace run.jsonl -o {}",
    ],
)
def test_a_slip_costs_no_file(command, capsys):
    run("sim echo_slips.py --seed 1 --trace run.jsonl".split())
    for name in ("cluster.toml", "echo_slips.py"):
        before = Path(name).read_text()
        assert run(command.format(name).split()) == 2
        assert "is not replaced" in capsys.readouterr().err and Path(name).read_text() == before
    if "--reload" not in command:
        assert {run(command.format("output").split()) for _ in range(2)} <= {0, 3}


@pytest.mark.slow
def test_a_run_takes_over_the_file_of_a_killed_run_and_leaves_a_changed_one():
    file = Path("run.toml")

    async def main():
        async with launch("echo_slips.py", cluster_file=file, check=False):
            left = file.read_text()
        file.write_text(left)
        async with launch("echo_slips.py", cluster_file=file, check=False):
            assert file.read_text() != left
            file.write_text(CLUSTER)

    asyncio.run(main())
    assert file.read_text() == CLUSTER


@pytest.mark.slow
@pytest.mark.parametrize("name", ["kustomization.yaml", "Dockerfile", "echo_slips.py"])
def test_an_export_writes_nothing_into_a_folder_with_another_file_of_its_names(name, capsys):
    (own := Path("manifests", name)).parent.mkdir()
    own.write_text("mine")
    assert run("export kubernetes manifests --cluster cluster.toml --insecure".split()) == 2
    assert "is no file of an earlier export" in capsys.readouterr().err
    assert [*own.parent.iterdir()] == [own] and own.read_text() == "mine"


def test_a_full_disk_leaves_the_old_content(monkeypatch):
    def full(descriptor):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space"):
        replace_file(Path("cluster.toml"), b"new")
    assert Path("cluster.toml").read_text() == CLUSTER and len([*Path().iterdir()]) == 2
