"""A group of release 0.9.0 commits with an updated one, and its backup is restored afterwards."""

import subprocess
import sys

import pytest

from bloomish import Refused, connect
from tests.operations.cashbook import until
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_group_restore import lose_disk, program, restore
from tests.runtime.operate.test_torn_restore import SOURCE, A, B, listed


@pytest.mark.campaign
@pytest.mark.parametrize("old", ["s0-0", "s1-0"])
def test_commits_go_on_while_one_group_runs_the_old_rules(old, release_at, tmp_path):
    target = program(tmp_path, SOURCE.replace("groups=3", "groups=2"))
    (new,) = {"s0-0", "s1-0"} - {old}
    backup = tmp_path / "backup"
    with site_of(tmp_path, target, "s0-0", "s1-0", begins=False) as site:
        words = ["-m", "bloomish", "node", old, f"--cluster={site.file}", f"--data={old}"]
        command = [sys.executable, *words]
        with subprocess.Popen(command, cwd=tmp_path, env=release_at("27b28356")) as released:
            try:
                site.start(new)
                with connect(site.file, timeout=120) as client:
                    client.ask("buy", B, 10, timeout=60)
                    assert site.run("backup", backup, "--group", "s1")[0] == 0
                    client.ask("buy", B, 40, timeout=60)
                    with pytest.raises(Refused, match="enough"):
                        client.ask("buy", B, 1, timeout=60)
                    client.ask("send", B, A, 5, timeout=60)
                    assert client.ask("total", {A, B}, timeout=60).rows == [(50,)]
                status, said = site.run("admin", "commits", "list")
                assert status == 1 and "runs the rules of an earlier release" in said
            finally:
                released.terminate()
        site.start(old)
        until(lambda: site.run("admin", "commits", "list")[0] == 0)
        until(lambda: site.rows("serving.able_group", "s0-0") == [(1,)])
        with connect(site.file, timeout=60) as client:
            client.ask("send", B, A, 7, timeout=60)
        lose_disk(site)
        status, said = restore(site, backup, "--accept-torn")
        assert status == 0, said
        assert ("the commit journal of s0 does not reach back" in said) == (old == "s0-0")
        site.found("s1-0")
        with connect(site.file, timeout=60) as client:
            client.ask("send", B, A, 1, timeout=60)
            assert client.ask("level", B, timeout=60).rows == [(9,)]
        lacking = [[B, 40], [B, A, 5], [B, A, 7]]
        assert [arguments for *_, arguments in listed(site)] == lacking[2 * (old == "s0-0") :]
