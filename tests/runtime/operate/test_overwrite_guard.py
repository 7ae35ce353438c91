"""A command replaces its own earlier output, and no other file."""

import asyncio
import errno
import os
from itertools import count
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.cli.main import run
from bloomish.output_files import WriteFailed, replace_file

pytestmark = pytest.mark.usefixtures("one_wheel")

PROGRAM = """
from bloomish import *

class Echo(Program):
    said = input(word=str)
    heard = output(word=str)
    heard <= said
"""
CLUSTER = 'program = "echo_slips.py"\ncoordinate = false\n[nodes]\necho-0 = "127.0.0.1:7460"\n'


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("echo_slips.py").write_text(PROGRAM + "\ncluster = Cluster(echo=Echo * 1)\n")
    Path("cluster.toml").write_text(CLUSTER)


@pytest.mark.slow(quick=["sim echo_slips.py --seed 1 --trace {} --no-coordinate"])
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
        async with launch("echo_slips.py", coordinate=False, cluster_file=file, check=False):
            left = file.read_text()
        file.write_text(left)
        async with launch("echo_slips.py", coordinate=False, cluster_file=file, check=False):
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


def fill_disk(monkeypatch, after):
    """Let all syncs but the first few fail, as on a full disk."""
    counter, sync = count(), os.fsync

    def sync_until_full(descriptor):
        if next(counter) >= after:
            raise OSError(errno.ENOSPC, "No space left on device")
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", sync_until_full)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["sim echo_slips.py --seed 1 --trace link", "coordinate echo_slips.py -o link"]
)
def test_a_link_stays_and_its_destination_is_written(command, capsys):
    Path("link").symlink_to("elsewhere/output")
    assert run(command.split()) == 2
    assert "cannot write link, a link to elsewhere/output: No such" in capsys.readouterr().err
    Path("elsewhere").mkdir()
    for _ in ("a new file", "an earlier file"):
        assert run(command.split()) in (0, 3)
        assert Path("link").is_symlink() and Path("elsewhere/output").read_bytes()


def test_a_cycle_of_links_is_an_error():
    Path("link").symlink_to("link")
    with pytest.raises(WriteFailed, match="cannot write link, a link to link: Too many levels"):
        replace_file(Path("link"), b"new")


@pytest.mark.slow
def test_a_run_writes_and_removes_its_cluster_file_behind_a_link():
    (link := Path("link.toml")).symlink_to("run.toml")

    async def main():
        async with launch("echo_slips.py", coordinate=False, cluster_file=link, check=False):
            assert "echo-0" in Path("run.toml").read_text()

    asyncio.run(main())
    assert link.is_symlink() and not Path("run.toml").exists()


@pytest.mark.slow
def test_a_plan_is_saved_behind_a_link():
    assert run(["new", "linked_shop"]) == 0
    save = ["coordinate", str(Path("linked_shop/linked_shop.py").absolute()), "--save-plan"]
    assert run(save) == 0
    (lock,) = Path("linked_shop").glob("*.plan.json")
    content = lock.read_text()
    lock.unlink()
    lock.symlink_to("../plan")
    assert run(save) == 0
    assert lock.is_symlink() and Path("plan").read_text() == content


@pytest.mark.slow
def test_an_export_follows_a_link_only_to_its_own_file(capsys):
    export = "export kubernetes manifests --cluster cluster.toml --insecure".split()
    assert run(export) == 0
    listing = Path("manifests/kustomization.yaml")
    content = listing.read_text()
    listing.rename("moved")
    Path("moved").write_text(content + "# outdated")
    listing.symlink_to("../moved")
    assert run(export) == 0
    assert listing.is_symlink() and Path("moved").read_text() == content
    Path("own.py").write_text("mine")
    Path("manifests/echo_slips.py").unlink()
    Path("manifests/echo_slips.py").symlink_to("../own.py")
    assert run(export) == 2 and Path("own.py").read_text() == "mine"


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    "command",
    [
        "new output",
        "certificates output echo-0",
        "export kubernetes output --cluster cluster.toml --insecure",
    ],
)
def test_files_that_belong_together_are_all_written_or_none(command, monkeypatch, capsys):
    with monkeypatch.context() as patch:
        fill_disk(patch, after=3)
        assert run(command.split()) == 74
    said = capsys.readouterr()
    assert not said.out and "cannot write output/" in said.err and "make room" in said.err
    assert not any(path.is_file() for path in Path("output").rglob("*"))
    assert run(command.split()) == 0


def test_a_full_disk_leaves_the_old_content(monkeypatch):
    fill_disk(monkeypatch, after=0)
    with pytest.raises(OSError, match="No space"):
        replace_file(Path("cluster.toml"), b"new")
    assert Path("cluster.toml").read_text() == CLUSTER and len([*Path().iterdir()]) == 2
