"""The groups of release 0.9.0 go on with their commits, and the old backup of one is restored."""

import pytest

from bloomish import connect
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster
from tests.runtime.operate.test_group_restore import lose_disk, restore
from tests.runtime.operate.test_torn_restore import SOURCE, A, B, listed

NAMES = ("s0-0", "s1-0")


@recorded_cluster("0.9.0", SOURCE.replace("groups=3", "groups=2"), *NAMES, settings="")
def groups(old):
    with old.nodes(*NAMES), connect(old.folder / "cluster.toml", timeout=120) as client:
        client.ask("buy", B, 10, timeout=60)
        old.python("-m", "bloomish", "backup", "backup", "--group=s1", "--cluster=cluster.toml")
        client.ask("buy", B, 40, timeout=60)
        client.ask("send", B, A, 5, timeout=60)


@pytest.mark.campaign
def test_a_restore_lists_the_commits_since_the_update(tmp_path):
    with groups.site(tmp_path) as site:
        site.start(*NAMES)
        until(lambda: site.run("admin", "commits", "list")[0] == 0)
        until(lambda: site.rows("serving.able_group", "s0-0") == [(1,)])
        with connect(site.file, timeout=60) as client:
            assert client.ask("total", {A, B}, timeout=60).rows == [(50,)]
            client.ask("send", B, A, 7, timeout=60)
        lose_disk(site)
        status, said = restore(site, site.folder / "backup", "--accept-torn")
        assert status == 0 and "the commit journal of s0 does not reach back" in said, said
        site.found("s1-0")
        with connect(site.file, timeout=60) as client:
            client.ask("send", B, A, 1, timeout=60)
            assert client.ask("level", B, timeout=60).rows == [(9,)]
        assert [arguments for *_, arguments in listed(site)] == [[B, A, 7]]
