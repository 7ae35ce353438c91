"""A new operation behind an existing log needs no full stop."""

import pytest

from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.node.test_edited_plans import preview
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

OLD = """
from bloomish import *
name, node, user = variables("name node user")
class Wire(Program):
    claimed = channel(to=Address, name=str, user=str)
    # new: released = channel(to=Address, name=str)
class Gateway(Wire):
    masters = roster("master")
    claim = input(name=str, user=str)
    Wire.claimed(node, name, user) <~ claim(name, user) & masters(node)
    # new: release = input(name=str)
    # new: Wire.released(node, name) <~ release(name) & masters(node)
class Master(Wire):
    owners = table(name=Key(str), user=str, durable=True)
    assume("copies", owners)
    owners(name, user) <+ Wire.claimed(_, name, user) & notin(owners(name, _))
    # new: owners(name) <- Wire.released(_, name)
cluster = Cluster(gateway=Gateway, master=Master * 3)
"""
NEW = OLD.replace("# new: ", "")
GATEWAY, MASTERS = "gateway-0", ("master-0", "master-1", "master-2")


@pytest.mark.slow
def test_its_first_command_waits_until_the_log_has_switched(tmp_path, caplog):
    def has_owners(*names):
        until(lambda: [name for name, _ in sorted(site.rows("owners", "master-0"))] == [*names])

    (file := tmp_path / "owners.py").write_text(OLD)
    with site_of(tmp_path, file, GATEWAY, *MASTERS, settings="coordinate = true") as site:
        site.nodes[GATEWAY].insert("claim", [("a", "ann")])
        has_owners("a")
        status, said = preview(site, NEW)
        assert status == 0 and "Wire.released: restart the receivers first" in said, said
        assert "cannot roll" not in said
        file.write_text(NEW)
        for name in MASTERS[:2]:
            site.stop(name)
            site.found(name)
        site.nodes[GATEWAY].insert("claim", [("b", "bob")])
        has_owners("a", "b")
        site.stop("master-2", GATEWAY)  # the others have a majority, but cannot switch yet
        site.start(GATEWAY)
        site.nodes[GATEWAY].insert("release", [("a",)])
        until(lambda: "once all replicas have the new rules" in caplog.text)
        site.start("master-2")
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in MASTERS))
        has_owners("b")
