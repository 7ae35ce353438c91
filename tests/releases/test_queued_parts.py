"""Release 0.10.0 gave a part to a queue, if a deposit was also counted.  Now the commit has it."""

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import queue_scopes
from bloomish.runtime.store.upgrade import saved_program
from tests.releases.old_folders import HEADER, recorded_cluster
from tests.releases.test_early_seals import NAMES, has_rows, updating

pytestmark = pytest.mark.slow
SOURCE = """
class Wire(Program):
    take = channel(to=Address, number=int)
    give = channel(to=Address, number=int)
    deposit = channel(to=Address, number=int)

class Web(Wire):
    servers = roster("server")
    move = input(number=int)
    fund = input(number=int)
    Wire.take(node, number) <~ move(number) & servers(node)
    Wire.give(node, number) <~ move(number) & servers(node)
    Wire.deposit(node, number) <~ fund(number) & servers(node)
    assume("together", Wire.take, Wire.give)

class Server(Wire):
    cash = table(key=Key(str), number=int, durable=True)
    cash <= [("a", 0), ("b", 0)]
    deposits = table(key=Key(str), number=int, durable=True)
    deposits <= [("a", 0)]
    cash("a", held - number) <+- Wire.take(_, number) & cash("a", held) & (held >= number)
    cash("b", held + number) <+- Wire.give(_, number) & cash("b", held)
    cash("a", held + number) <+- Wire.deposit(_, number) & cash("a", held)
    deposits("a", held + 1) <+- Wire.deposit(_, _) & deposits("a", held)

cluster = Cluster(web=Web, server=Server)
"""


@recorded_cluster("0.10.0", HEADER + SOURCE, *NAMES)
def queued_part(old):
    with old.nodes(*NAMES) as nodes:
        nodes["web-0"].insert("fund", [(1,)])
        has_rows(nodes["server-0"], "deposits", [("a", 1)])
    with old.nodes("web-0") as nodes:
        nodes["web-0"].insert("fund", [(1,)])  # it waits on the disk


def test_an_edit_gives_the_part_to_the_commit(tmp_path):
    with queued_part.edited_site(tmp_path, 'assume("decides", cash)') as site:
        store = site.folder / "server-0" / "server-0.sqlite"
        assert queue_scopes(saved_program(store))
        for total, nodes in enumerate(updating(site), 3):
            has_rows(nodes["server-0"], "deposits", [("a", total - 1)])
            nodes["web-0"].insert("fund", [(1,)])
            has_rows(nodes["server-0"], "deposits", [("a", total)])
        site.nodes["web-0"].insert("move", [(99,)])
        site.nodes["web-0"].insert("move", [(1,)])
        has_rows(site.nodes["server-0"], "cash", [("a", 3), ("b", 1)])
        site.stop(*NAMES)
        assert not queue_scopes(saved_program(store))
