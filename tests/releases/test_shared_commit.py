"""A cluster of release 0.10.0 keeps one commit for two features.  A new cluster has two."""

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import lock_editions
from bloomish.runtime.store.upgrade import saved_program
from tests.operations.cashbook import until
from tests.releases.test_early_seals import NAMES, RELEASE, has_rows, save_plan, updating
from tests.releases.test_repaired_plans import released_nodes, site_with
from tests.releases.test_split_messages import import_exports, status_of

pytestmark = pytest.mark.slow
FEATURES = ("cash", "stock")
WIRE = """
    take_# = channel(to=Address, number=int)
    give_# = channel(to=Address, number=int)"""
WEB = """
    move_# = input(number=int)
    Wire.take_#(node, number) <~ move_#(number) & servers(node)
    Wire.give_#(node, number) <~ move_#(number) & servers(node)
    assume("together", Wire.take_#, Wire.give_#)"""
SERVER = """
    # = table(key=Key(str), number=int, durable=True)
    # <= [("a", 10), ("b", 0)]
    #("a", held - number) <+- Wire.take_#(_, number) & #("a", held) & (held >= number)
    #("b", held + number) <+- Wire.give_#(_, number) & #("b", held)"""
SOURCE = """
class Wire(Program):{}

class Web(Wire):
    servers = roster("server"){}

class Server(Wire):{}

cluster = Cluster(web=Web, server=Server)
""".format(*("".join(text.replace("#", one) for one in FEATURES) for text in (WIRE, WEB, SERVER)))


@pytest.fixture(scope="module")
def released(nodes_of):
    return nodes_of(RELEASE)


def move(nodes, total):
    for feature in FEATURES:
        nodes["web-0"].insert(f"move_{feature}", [(1,)])
        has_rows(nodes["server-0"], feature, [("a", 10 - total), ("b", total)])


def commits_of(site):
    site.stop(*NAMES)
    return [*lock_editions(saved_program(site.folder / "server-0" / "server-0.sqlite"))]


@pytest.mark.sample("sender first")
@pytest.mark.parametrize("case", ["sender first", "receiver first", "a file"])
def test_an_update_keeps_the_commit(case, released, release_at, tmp_path):
    with site_with(tmp_path, SOURCE, *NAMES) as site:
        if case == "a file":
            save_plan(site, release_at(RELEASE))
        order = NAMES[::-1] if case == "receiver first" else NAMES
        for total, nodes in enumerate(updating(site, released, order), 1):
            move(nodes, total)
            if total == 3 and case == "a file":
                site.program.with_suffix(".plan.json").unlink()
        assert commits_of(site) == ["commit"]


def test_a_node_with_an_empty_disk_does_what_its_peer_does(released, tmp_path):
    with site_with(tmp_path, SOURCE, *NAMES) as site:
        with released_nodes(site, released, "web-0") as nodes:
            site.start("server-0")
            move(nodes | site.nodes, 1)
        site.stop("server-0")
        site.start(*NAMES)
        move(site.nodes, 2)
        assert commits_of(site) == ["commit"]


@pytest.mark.campaign
def test_a_node_that_began_alone_says_so(released, tmp_path):
    with site_with(tmp_path, SOURCE, *NAMES) as site:
        site.start("server-0")
        with released_nodes(site, released, "web-0") as nodes:
            nodes["web-0"].insert("move_stock", [(1,)])
            until(lambda: "only one has a single plan for all components" in status_of(site))


@pytest.mark.campaign
@pytest.mark.parametrize("commits", [["commit"], ["commit", "commit2"]], ids=["released", "new"])
def test_exports_keep_their_plan(commits, released, release_at, tmp_path, monkeypatch):
    with site_with(tmp_path, SOURCE, *NAMES) as site:
        if is_released := len(commits) == 1:
            with released_nodes(site, released, *NAMES) as nodes:
                move(nodes, 1)
        else:
            site.start(*NAMES)
            move(site.nodes, 1)
            site.stop(*NAMES)
        import_exports(site, release_at(RELEASE) if is_released else None, monkeypatch)
        site.start(*NAMES)
        move(site.nodes, 2)
        assert commits_of(site) == commits
