"""A cluster of release 0.10.0 keeps one commit for two features.  A new cluster has two.

So has one of release 0.11.0, which keeps their numbers.
"""

import pytest

from bloomish import BloomishError
from bloomish.runtime.node.replica.inserted_mechanisms import lock_editions
from bloomish.runtime.store.upgrade import saved_program
from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster
from tests.releases.test_early_seals import (
    NAMES,
    export,
    has_rows,
    import_exports,
    save_plan,
    site_with,
    start_alone,
    status_of,
    updating,
)
from tests.runtime.operate.migration.support import migrate

pytestmark = pytest.mark.slow
FEATURES = ("cash", "stock")
NAMED, NUMBERED = ["commit_take_cash", "commit_take_stock"], ["commit", "commit2"]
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
ANSWERED = HEADER + SOURCE.replace(
    "\ncluster =", '    assume("decides", cash); assume("decides", stock)\ncluster ='
)
"""With the line that a new plan asks for."""


def move(nodes, total):
    for feature in FEATURES:
        nodes["web-0"].insert(f"move_{feature}", [(1,)])
        has_rows(nodes["server-0"], feature, [("a", 10 - total), ("b", total)])


def commits_of(site):
    site.stop(*NAMES)
    return [*lock_editions(saved_program(site.folder / "server-0" / "server-0.sqlite"))]


def leave_transactions_waiting(old):
    save_plan(old)
    with old.nodes(*NAMES) as nodes:
        move(nodes, 1)
    with old.nodes("web-0") as nodes:
        for feature in FEATURES:
            nodes["web-0"].insert(f"move_{feature}", [(1,)])  # it waits for the server
    old.export(*NAMES)


shared_commit, two_commits = (
    recorded_cluster(release, HEADER + SOURCE, *NAMES)(leave_transactions_waiting, name)
    for release, name in (("0.10.0", "shared_commit"), ("0.11.0", "two_commits"))
)
lone_mover = recorded_cluster("0.10.0", HEADER + SOURCE, *NAMES)(start_alone, "lone_mover")


@pytest.mark.sample("stores")
@pytest.mark.parametrize("has_file", [False, True], ids=["stores", "a file"])
def test_an_update_keeps_the_commit(has_file, tmp_path):
    with shared_commit.site(tmp_path) as site:
        for total, nodes in enumerate(updating(site, has_file), 3):
            move(nodes, total)
        assert commits_of(site) == ["commit"]


def test_a_node_with_an_empty_disk_does_what_its_peer_does(tmp_path):
    with lone_mover.site(tmp_path) as site:
        site.found("web-0")
        site.start("server-0")
        move(site.nodes, 1)
        site.stop(*NAMES)
        site.start(*NAMES)
        move(site.nodes, 2)
        assert commits_of(site) == ["commit"]


def test_stored_rules_go_with_an_export_and_take_an_edit_after_a_migration(tmp_path, monkeypatch):
    with shared_commit.site(tmp_path) as site:
        site.start(*NAMES)
        move(site.nodes, 3)
        site.stop(*NAMES)
        export(site)
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        move(site.nodes, 4)
        assert commits_of(site) == ["commit"]
        site.program.write_text(ANSWERED.replace("held >= number", "held > number - 1"))
        with pytest.raises(BloomishError, match="cannot take edited rules"):
            site.start("server-0")
        migrate(site)
        site.start(*NAMES)
        move(site.nodes, 5)
        assert commits_of(site) == NAMED


@pytest.mark.campaign
@pytest.mark.usefixtures("starts_with_gaps")
def test_a_node_that_began_alone_says_so(tmp_path):
    with lone_mover.site(tmp_path) as site:
        site.found("server-0")
        site.start("web-0")
        site.nodes["web-0"].insert("move_stock", [(1,)])
        until(lambda: "to different commits" in status_of(site))


@pytest.mark.campaign
def test_old_exports_keep_their_commit(tmp_path, monkeypatch):
    with shared_commit.site(tmp_path) as site:
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        move(site.nodes, 3)
        assert commits_of(site) == ["commit"]


@pytest.mark.campaign
def test_new_exports_keep_both_commits(tmp_path, monkeypatch):
    with site_with(tmp_path, ANSWERED.removeprefix(HEADER), *NAMES) as site:
        site.start(*NAMES)
        move(site.nodes, 1)
        site.stop(*NAMES)
        export(site)
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        move(site.nodes, 2)
        assert commits_of(site) == NAMED


@pytest.mark.sample("exports")
@pytest.mark.parametrize("source", ["stores", "exports", "a file"])
def test_numbered_commits_keep_their_names_through_an_edit(source, tmp_path, monkeypatch):
    with two_commits.site(tmp_path) as site:
        if source == "exports":
            import_exports(site, monkeypatch)
        for total, nodes in enumerate(updating(site, source == "a file"), 3):
            move(nodes, total)
        site.stop(*NAMES)
        site.program.write_text(ANSWERED.replace("held >= number", "held > number - 1"))
        site.start(*NAMES)
        move(site.nodes, 5)
        assert not any("kept_plan" in node.status() for node in site.nodes.values())
        assert commits_of(site) == NUMBERED
