"""Cluster files: what they say, and what is wrong with them."""

from pathlib import Path

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import BadClusterFile, ClusterFile
from bloomish.runtime.network.node_directory import UnknownNode, host_port_text
from bloomish.targets.target_spec import TargetSpec

WHOLE = """
name = "shop 🛒"
program = "state.py:Shop"
coordinate = true
with = "paxos"
shards = 2

[nodes]
replica-0 = "10.0.0.1:7000"
"replica-1" = "[::1]:7000"

[tls]
folder = "certificates"

[limits]
keepalive = 2.5
"""


def test_a_file_is_read_and_written(tmp_path: Path) -> None:
    (tmp_path / "state.py").touch()
    (tmp_path / "cluster.toml").write_text(WHOLE)
    file = ClusterFile.read(tmp_path / "cluster.toml")
    assert file == ClusterFile(
        TargetSpec(f"{tmp_path}/state.py:Shop", coordinate=True, mechanism="paxos", shards=2),
        {"replica-0": ("10.0.0.1", 7000), "replica-1": ("::1", 7000)},
        "shop 🛒",
        f"{tmp_path}/certificates",
        {"keepalive": 2.5},
    )
    file.write(tmp_path / "again.toml")
    assert ClusterFile.read(tmp_path / "again.toml") == file
    assert host_port_text(file.nodes["replica-1"]) == "[::1]:7000"
    with pytest.raises(UnknownNode, match="its nodes are: replica-0, replica-1"):
        file.directory.find("replica-2")


def test_a_node_that_moves_is_found_at_its_new_address(tmp_path: Path) -> None:
    path = tmp_path / "cluster.toml"
    path.write_text(WHOLE)
    directory = ClusterFile.read(path).directory
    path.write_text(WHOLE.replace("10.0.0.1", "10.0.0.9"))
    assert directory.find("replica-0") == ("10.0.0.9", 7000)
    assert not directory.knows("replica-2")
    path.write_text(WHOLE.replace("replica-1", "replica-2"))
    assert directory.knows("replica-2")
    path.write_text("half a")
    assert directory.find("replica-2") == ("::1", 7000)


def test_a_file_is_read_again_only_if_it_has_changed_and_may_know_more(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path = tmp_path / "cluster.toml"
    path.write_text(WHOLE)
    file = ClusterFile.read(path)
    directory = file.directory
    path.write_text("half a")
    assert directory.knows("replica-0") and not caplog.messages
    assert not directory.knows("replica-2") and not directory.knows("replica-3")
    assert len(caplog.messages) == 1
    assert ClusterFile(file.spec, file.nodes).directory.find("replica-0") == ("10.0.0.1", 7000)


def test_what_a_file_leaves_out(tmp_path: Path) -> None:
    """Clusters of different programs refuse each other, even without names."""
    path = tmp_path / "cluster.toml"
    path.write_text("program = 'shop'\n[nodes]\n'a b' = ':1'\nc = 'x:65535'")
    file = ClusterFile.read(path)
    nodes = {"a b": ("127.0.0.1", 1), "c": ("x", 65535)}
    assert file == ClusterFile(TargetSpec("shop", None), nodes, "shop")
    assert file.directory.cluster == "shop"
    assert file.text() == (
        'name = "shop"\nprogram = "shop"\n\n[nodes]\n"a b" = "127.0.0.1:1"\nc = "x:65535"\n'
    )


def test_without_a_program_it_keeps_the_state_of_a_service(tmp_path: Path) -> None:
    path = tmp_path / "cluster.toml"
    path.write_text("[nodes]\nreplica-0 = 'x:1'")
    assert ClusterFile.read(path).spec == TargetSpec("bloomish.programs.state", coordinate=True)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("program = ", "Invalid value"),
        ("program = 'x'", "it lists no nodes"),
        ("program = 'x'\nnodes = 3", "`nodes` must be a dict"),
        ("program = 'x'\ncolour = 3", "unknown key `colour`; the keys are: coordinate, limits"),
        ("program = 'x'\n[nodes]\na = '7000'", "the address of a: '7000' is not host:port"),
        ("program = 'x'\n[nodes]\na = 'x:http'", "the address of a: 'x:http' is not host:port"),
        ("program = 'x'\n[nodes]\na = 'x:65536'", "the address of a: 'x:65536' is not host:port"),
        ("program = 'x'\n[nodes]\na = 'x:0'", "the address of a: 'x:0' is not host:port"),
        ("program = 'x'\n[nodes]\na = 3", "the address of a must be text"),
        ("program = 'x'\n[nodes]\na = 'x:1'\n[tls]\ndir = 'y'", "unknown key `tls.dir`"),
        ("program = 'x'\n[nodes]\na = 'x:1'\n[limits]\nstall = 'y'", "`limits.stall` must be a"),
        ("coordinate = false\nwith = '2pc'\n[nodes]\na = 'x:1'", "coordination is switched off"),
    ],
)
def test_what_is_wrong_is_said(tmp_path: Path, text: str, why: str) -> None:
    path = tmp_path / "cluster.toml"
    path.write_text(text)
    with pytest.raises(BloomishError, match=why):
        ClusterFile.read(path)


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(BadClusterFile, match=r"cluster.toml: No such file"):
        ClusterFile.read(tmp_path / "cluster.toml")
