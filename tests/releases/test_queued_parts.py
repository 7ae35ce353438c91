"""Release 0.10.0 gave a part to a queue, if a deposit was also counted.  Now the commit has it."""

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import queue_scopes
from bloomish.runtime.store.upgrade import saved_program
from tests.releases.test_early_seals import NAMES, RELEASE, has_rows, updating
from tests.releases.test_repaired_plans import released_nodes, site_with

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


@pytest.mark.sample("sender first")
@pytest.mark.parametrize("order", [NAMES, NAMES[::-1]], ids=["sender first", "receiver first"])
def test_an_update_gives_the_part_to_the_commit(order, nodes_of, tmp_path):
    with site_with(tmp_path, SOURCE, *NAMES) as site:
        store = site.folder / "server-0" / "server-0.sqlite"
        with released_nodes(site, released := nodes_of(RELEASE), "server-0"):
            pass
        assert queue_scopes(saved_program(store))
        for total, nodes in enumerate(updating(site, released, order), 1):
            nodes["web-0"].insert("fund", [(1,)])
            has_rows(nodes["server-0"], "deposits", [("a", total)])
        site.nodes["web-0"].insert("move", [(99,)])
        site.nodes["web-0"].insert("move", [(1,)])
        has_rows(site.nodes["server-0"], "cash", [("a", 3), ("b", 1)])
        site.stop(*NAMES)
        assert not queue_scopes(saved_program(store))
