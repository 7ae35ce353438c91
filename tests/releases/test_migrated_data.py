"""What a release has stored is whole after `bloomish migrate`, and takes more writes."""

import asyncio
import json
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.programs import user_names
from tests.releases import test_repaired_plans as repaired
from tests.releases import test_shared_commit as commits
from tests.releases import test_split_messages as lists
from tests.releases import test_stored_plans as plans
from tests.releases.record import RELEASES
from tests.releases.scenarios import SCENARIOS, numbers_of
from tests.releases.test_data import cluster_file, open_and_write, unpacked
from tests.releases.test_early_seals import NAMES, has_rows, status_of
from tests.runtime.operate.migration.support import migrate, try_migration
from tests.waiting import until

pytestmark = pytest.mark.slow
CHOSEN = ("0.1.0-format2-seats", "0.3.0-one_desk", "0.11.0-names", "0.11.0-transfers")


@pytest.mark.sample(*CHOSEN)
@pytest.mark.parametrize(
    ("release", "name"),
    [
        pytest.param(release, name, id=f"{release.name}-{name}")
        for release in RELEASES
        for name, scenario in SCENARIOS.items()
        if scenario.coordinate and numbers_of(scenario.since) <= numbers_of(release.name)
    ],
)
def test_a_killed_cluster_is_whole(release, name, tmp_path, caplog):
    scenario, old, new = (
        SCENARIOS[name],
        unpacked(release, f"{name}-killed", tmp_path),
        tmp_path / "new",
    )
    if scenario.shards > 1:  # a new plan asks whether two logs may swap a client's claims
        line = 'assume("copies", owners)'
        source = Path(user_names.__file__).read_text()
        answered = source.replace(line, f'{line}; assume("unordered", Names.claim)')
        shown = "owned(name, owner) <= "  # and it shows each reply once for each replica
        answered = answered.replace(f"{shown}Names.belongs(_, ", f"{shown}told(")
        (target := tmp_path / "answered.py").write_text(answered)
        scenario = type(name, (scenario,), {"target": str(target)})
    absent = [f"--without={one}" for one in scenario.nodes if not (old / f"{one}.sqlite").exists()]
    words = [f"--cluster={cluster_file(scenario, old)}", f"--data={old}", f"--to={new}", *absent]
    assert run(["migrate", *words]) == 0
    asyncio.run(open_and_write(scenario, new, **json.loads((old / "writes.json").read_text())))
    assert "unlike a new cluster" not in caplog.text


def test_the_waiting_transactions_of_one_commit_act_once(tmp_path):
    with commits.shared_commit.site(tmp_path) as site:
        site.program.write_text(commits.ANSWERED)
        migrate(site)
        site.start(*NAMES)
        commits.move(site.nodes, 3)
        assert commits.commits_of(site) == commits.NAMED


def test_a_message_is_whole_afterwards(tmp_path):
    with lists.split_lists.site(tmp_path) as site:
        migrate(site)
        site.start(*NAMES)
        lists.send_list(site.nodes, 2)
        assert {(2, 1), (2, 2)} <= {*site.rows("members", "server-0")}
        assert "plan" not in status_of(site)


def test_a_queue_that_a_new_cluster_lacks_is_gone(tmp_path):
    with repaired.permits.site(tmp_path) as site:
        migrate(site, "--without", "driver-1")
        site.start(*repaired.permits.nodes)
        site.nodes["driver-0"].insert("want", [(1,), (2,)])
        until(lambda: len(site.rows("permits", "park-0")) == 2)
        assert "plan" not in status_of(site)


def test_deciders_get_their_log_while_their_timers_stand_still(tmp_path):
    with plans.own_timers.site(tmp_path) as site:
        status, said = try_migration(site)
        assert status == 2 and "needs a complete plan" in said
        lines = 'assume("copies", chosen, workers); assume("lossy", Wire.assigned)'
        answered = plans.OWNERS.replace("# a line", lines)
        site.program.write_text(
            answered.replace("cluster =", '    assume("copies", on_duty)\ncluster =')
        )
        status, said = try_migration(site)
        assert status == 2 and "the copies of boss-0, boss-1 differ: chosen(0)" in " ".join(
            said.split()
        )
        migrate(site, "--from", "boss-1")
        site.start(*plans.own_timers.nodes)
        site.nodes["board-0"].insert("arrive", [(2,)])
        has_rows(site.nodes["board-1"], "on_duty", [(0, 2)])
        assert all(site.nodes[name].status()["logs"] for name in plans.BOSSES)
