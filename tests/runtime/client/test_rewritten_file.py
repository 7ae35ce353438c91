"""A client and `status` cope with what an operator does to a cluster file."""

from contextlib import ExitStack

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, connect, join
from bloomish.cli.main import run
from tests.services.programs import board


def written(folder, name):
    file, (port,) = folder / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{board.__name__}"\n[nodes]\n{name} = "127.0.0.1:{port}"\n')
    return file


@pytest.mark.slow
@pytest.mark.sample("no text", "gone")
@pytest.mark.parametrize("content", [b"", b"\xff[nodes", None], ids=["empty", "no text", "gone"])
def test_a_client_comes_back_while_its_cluster_file_cannot_be_read(tmp_path, content):
    file = written(tmp_path, "board-0")
    (own := tmp_path / "own.toml").write_text(file.read_text())
    with ExitStack() as clients:
        with join(file, name="board-0", data=tmp_path):
            client = clients.enter_context(connect(own))
            client.ask("move", 1, "ada")
            watch = iter(client.watch("card", 1))
            assert next(watch).rows == [("ada",)]
            own.unlink()
            if content is not None:
                own.write_bytes(content)
        with join(file, name="board-0", data=tmp_path):
            assert client.ask("card", 1).rows == [("ada",)]
            client.ask("move", 1, "bob")
            assert any(answer.rows == [("bob",)] for answer in watch)


@pytest.mark.slow
def test_a_watch_ends_with_an_error_if_another_cluster_takes_the_place_of_its_own(tmp_path):
    file = written(tmp_path, "board-0")
    with ExitStack() as clients:
        with join(file, name="board-0", data=tmp_path / "first"):
            watch = iter(clients.enter_context(connect(file)).watch("card", 1))
            assert next(watch).rows == []
        with join(file, name="board-0", data=tmp_path / "second") as other:
            other.ask("move", 1, "bob")
            with pytest.raises(NodeUnavailable, match="another cluster"):
                next(watch)


def test_status_cuts_off_no_name(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    name = "a_role_with_a_rather_long_name_for_its_replicas-0"
    assert run(["status", "--cluster", str(written(tmp_path, name))]) == 1
    assert capsys.readouterr().out.splitlines()[1].split() == [name, "down"]
