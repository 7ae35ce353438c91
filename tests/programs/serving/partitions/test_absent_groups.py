"""Commands and clients reach one group while the nodes of another group are silent."""

import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from benchmarks.embedded import free_ports
from bloomish import connect, join
from bloomish.cli.main import run
from tests.programs.serving.partitions.simulated import keys_in

PROGRAM = """
from bloomish import *

item, shop = variables("item shop")

class Shops(Service):
    partition(by="shop", groups=2)
    stock = table(shop=Key(str), item=Key(str))
    listed = query(shop=str).returns(item=str)
    listed.answer(item) <= listed(shop) & stock(shop, item)

cluster = Cluster(shop=Shops * 1)
"""


def has_been_dialed(listener):
    try:
        listener.accept()[0].close()
    except BlockingIOError:
        return False
    return True


@pytest.mark.slow
def test_commands_for_one_group_do_not_contact_a_silent_group(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLOOMISH_CLUSTER", "cluster.toml")
    # A client that waited for the silent node would exceed the time limit of this test.
    monkeypatch.setattr("bloomish.runtime.client.dialer.ONE_OF_MANY", 3600)
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 3600)
    monkeypatch.setattr("random.shuffle", list.sort)
    (shop,) = keys_in(1, 2)
    ports = free_ports(2)
    Path("absent_shops.py").write_text(PROGRAM)
    Path("stock.csv").write_text(f"shop,item\n{shop},milk\n")

    def write_cluster_file(name, ports):
        nodes = "".join(f'shop{n}-0 = "127.0.0.1:{port}"\n' for n, port in enumerate(ports))
        Path(name).write_text(f'program = "absent_shops.py"\n[nodes]\n{nodes}')

    with ExitStack() as stack:
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        silent.setblocking(False)
        write_cluster_file("nodes.toml", ports)
        write_cluster_file("cluster.toml", [silent.getsockname()[1], ports[1]])
        for name in ("shop0-0", "shop1-0"):
            stack.enter_context(join("nodes.toml", name=name, in_memory=True))
        with connect("shop1", cluster="cluster.toml", timeout=60) as group:
            assert not group.ask("listed", shop, timeout=60).rows

        assert run("load stock stock.csv --node shop1 --timeout 60".split()) == 0
        assert run("admin repair --from shop1-0".split()) == 0
        assert run("members remove shop1-1".split()) == 2
        assert "shop1-1 is no member" in capsys.readouterr().err
        assert not has_been_dialed(silent)

        with connect("cluster.toml", timeout=3600) as client:
            assert [row.item for row in client.ask("listed", shop, timeout=60).rows] == ["milk"]
        assert has_been_dialed(silent)
