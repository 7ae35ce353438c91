"""A stored cluster goes on taking a message apart, in whichever order its nodes get a new plan."""

import pytest

from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster
from tests.releases.test_early_seals import (
    NAMES,
    export,
    has_rows,
    import_exports,
    save_plan,
    site_with,
    status_of,
    updating,
)

pytestmark = pytest.mark.slow
REPLACING = "members(key, number) <- Wire.member(_, key, _) & members(key, number)"
LISTS = f"""
class Wire(Program):
    member = channel(to=Address, key=int, number=int)

class Web(Wire):
    servers = roster("server")
    name = input(key=int, numbers=tuple[int, ...])
    Wire.member(node, key, number) <~ name(key, held) & each(number, held) & servers(node)

class Server(Wire):
    members = table(key=int, number=int, durable=True)
    seen = table(key=int, number=int, durable=True)
    {REPLACING}
    members(key, number) <+ Wire.member(_, key, number)
    seen(key, number) <+ Wire.member(_, key, number)

cluster = Cluster(web=Web, server=Server)
"""
FAULT = "takes the rows of one message of Wire.member one by one"


def send_list(nodes, key):
    """Send the list with the next key, and wait until all rows of all lists have arrived."""
    nodes["web-0"].insert("name", [(key, (1, 2))])
    has_rows(nodes["server-0"], "seen", [(one, n) for one in range(key + 1) for n in (1, 2)])


@recorded_cluster("0.10.0", HEADER + LISTS, *NAMES)
def split_lists(old):
    save_plan(old)
    with old.nodes(*NAMES) as nodes:
        send_list(nodes, 0)
    with old.nodes("web-0") as nodes:
        nodes["web-0"].insert("name", [(1, (1, 2))])  # these rows wait on the disk
    old.export(*NAMES)


@pytest.mark.parametrize("has_file", [False, True], ids=["stores", "a file"])
def test_an_update_loses_no_row(has_file, tmp_path):
    with split_lists.site(tmp_path) as site:
        for key, nodes in enumerate(updating(site, has_file), 2):
            send_list(nodes, key)
        status = status_of(site)
        assert status.count(FAULT) == 2 and "`bloomish migrate " in status


@recorded_cluster("0.10.0", HEADER + LISTS, *NAMES)
def lone_lists(old):
    for name in NAMES:  # so neither store knows the other
        with old.nodes(name):
            pass


@pytest.mark.parametrize(("old", "new"), [NAMES, NAMES[::-1]], ids=["receiver", "sender"])
def test_a_node_with_an_empty_disk_does_what_its_peer_does(old, new, tmp_path):
    with lone_lists.site(tmp_path) as site:
        (site.folder / new).rename(tmp_path / "unused")
        site.found(old)
        site.start(new)
        send_list(site.nodes, 0)
        site.stop(*NAMES)
        site.start(*NAMES)
        send_list(site.nodes, 1)


def test_the_exports_of_both_ends_keep_their_plan(tmp_path, monkeypatch):
    with split_lists.site(tmp_path) as site:
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        send_list(site.nodes, 2)
        assert status_of(site).count(FAULT) == 2


def test_a_new_cluster_keeps_the_list_whole_also_after_an_export(tmp_path, monkeypatch):
    with site_with(tmp_path, LISTS, *NAMES) as site:
        site.start(*NAMES)
        send_list(site.nodes, 0)
        site.stop(*NAMES)
        export(site)
        import_exports(site, monkeypatch)
        site.start(*NAMES)
        send_list(site.nodes, 1)
        has_rows(site.nodes["server-0"], "members", [(0, 1), (0, 2), (1, 1), (1, 2)])
        assert FAULT not in status_of(site)


ADDING = "members(key, number) <+ Wire.member(_, key, number)"
MEETING = LISTS.replace(ADDING, f"{ADDING} & notin(members(key, 0))")
UNORDERED = LISTS.replace(REPLACING, "")


@pytest.mark.usefixtures("starts_with_gaps")
@pytest.mark.parametrize("order", [NAMES, NAMES[::-1]], ids=["sender first", "receiver first"])
@pytest.mark.parametrize(("old", "new"), [(MEETING, LISTS), (LISTS, MEETING)], ids=["to", "from"])
def test_an_edit_of_the_receiver_loses_no_row(old, new, order, tmp_path):
    with site_with(tmp_path, old, *NAMES) as site:
        site.start(*NAMES)
        send_list(site.nodes, 0)
        site.program.write_text(HEADER + new)
        for key, name in enumerate(order, 1):
            site.stop(name)
            site.start(name)
            send_list(site.nodes, key)


def test_a_sender_waits_for_a_receiver_that_still_needs_whole_messages(tmp_path):
    with site_with(tmp_path, LISTS, *NAMES) as site:
        site.start(*NAMES)
        send_list(site.nodes, 0)
        site.program.write_text(HEADER + UNORDERED)
        site.stop("web-0")
        site.start("web-0")
        site.nodes["web-0"].insert("name", [(1, (1, 2))])
        until(lambda: "only one keeps the messages of Wire.member whole" in status_of(site))
        site.stop("server-0")
        site.start("server-0")
        send_list(site.nodes, 2)
