"""States that look like others, in which the obvious advice would do harm."""

import shutil
from contextlib import closing
from itertools import count
from pathlib import Path

from tests.operations.advice.kinds import GROUP, LOG, LOGS, NO_LOG, SERVICE
from tests.operations.advice.relays import Relays
from tests.operations.advice.scenario import scenario
from tests.waiting import until


def assert_nothing_drastic(said):
    assert not any(word in said for word in ("members re", "bloomish restore")), said


@scenario(*LOGS, NO_LOG)
def swapped_folders(site):
    pair = site.first, site.second
    site.stop(*pair)
    before = sorted(site.folder(site.second).iterdir())
    said = site.refusal(site.first, site.folder(site.second))
    assert f"has the store of {site.second}, and none of {site.first}" in said
    assert sorted(site.folder(site.second).iterdir()) == before

    # These names say nothing, and so the nodes start.
    disks = {name: site.folder(name).rename(f"disk of {name}") for name in pair}
    for name, other in (pair, pair[::-1]):
        site.start(name, folder=disks[other])
    site.status(f"{site.first}: has made an empty store")
    assert_nothing_drastic(site.status(f"{site.second}: has made an empty store"))
    site.stop(*pair)
    for name, other in (pair, pair[::-1]):
        for file in disks[other].glob(f"{name}.*"):
            file.unlink()
    for name in pair:
        site.start(name, folder=disks[name])


@scenario(*LOGS)
def all_folders_swapped(site):
    """Let the replicas found a new, empty log."""
    site.stop(*site.running)
    disks = {name: site.folder(name).rename(f"disk of {name}") for name in site.replicas}
    for name, other in zip(site.replicas, (site.second, site.third, site.first), strict=True):
        site.start(name, folder=disks[other])
    assert_nothing_drastic(site.status("the data folders may be swapped"))
    site.stop(*site.running)
    for name in site.replicas:
        site.start(name, folder=disks[name])
    site.start(*site.kind.others)


@scenario(LOG, NO_LOG, begins=False)
def a_shared_folder_is_no_swap(site):
    site.start(*site.names, folder="shared")
    site.put("first")
    site.wait_for_health()
    site.stop(site.first)
    assert "swapped" not in site.status("nothing listens")
    site.start(site.first, folder="shared")


@scenario(*LOGS, begins=False)
def folders_deleted_under_running_replicas(site):
    # A node must survive when it moves its journal to SQLite.
    site.monkeypatch.setattr("bloomish.runtime.node.step.store_maintenance.TIDY_DELAY", 0.1)
    site.begin()
    site.folder(site.first).rename("moved")
    site.status("has been deleted or moved while it runs")
    Path("moved").rename(site.folder(site.first))
    site.wait_for_health()
    for name in site.replicas[:2]:
        shutil.rmtree(site.folder(name))
    site.put("after the deletion")
    for name in site.replicas[:2]:
        said = site.status(f"{name}: its store {site.folder(name) / name}.sqlite has been deleted")
        site.replace_disk(name)
        site.follow("keep the other replicas running ... `bloomish members replace", said)


@scenario(SERVICE)
def a_folder_deleted_under_the_last_running_replica(site):
    until(site.has_all_words)
    site.stop(site.second, site.third)
    shutil.rmtree(site.folder(site.first))
    site.status("has no majority")
    said = site.status(f"do not stop {site.first}")
    assert "stop this one" not in said and "go on from the store" not in said
    assert f"Then stop {site.first}, and ask again" in said
    saved = site.follow("a restart loses them: `bloomish query", said, TABLE="words")
    assert "first,0" in saved.split()
    site.start(site.second, site.third)
    said = site.status("keep the other replicas running")
    site.replace_disk(site.first)
    site.follow("keep the other replicas running ... `bloomish members replace", said)


@scenario(NO_LOG)
def a_folder_deleted_under_a_node_without_a_log(site):
    until(site.has_all_words)
    shutil.rmtree(site.folder(site.first))
    saved = site.follow("a restart loses them: `bloomish query", TABLE="words")
    assert saved.split() == ["word", "first", "initial"]
    site.replace_disk(site.first)
    site.follow("accept the loss of its rows: `bloomish members replace")
    site.put(*saved.split()[1:])


@scenario(SERVICE, LOG)
def a_folder_deleted_under_a_continuous_backup(site):
    follower = site.spawn("backup", "--follow", "my backups", "--cluster", "my cluster.toml")
    assert " rows from " in follower.stdout.readline()
    Path("my backups").rename("gone")
    said, _ = follower.communicate(timeout=90)
    words = site.printed_command("start the backup again: `bloomish backup --follow", said)
    assert " rows from " in site.spawn(*words).stdout.readline()


@scenario(*LOGS, NO_LOG, begins=False)
def the_first_seconds_of_a_partition(site):
    relays = site.enter_context(closing(Relays()))
    site.callback(lambda: site.stop(*site.running))
    others = [name for name in site.names if name != site.first]
    site.write_file("inside.toml", **{name: relays.add(site.ports[name]) for name in others})
    site.write_file("outside.toml", **{site.first: relays.add(site.ports[site.first])})
    site.start(site.first, file="inside.toml")
    site.start(*others, file="outside.toml")
    site.put("first")
    site.wait_for_health()
    relays.cut()
    if site.kind is NO_LOG:  # its links are idle otherwise
        site.put("waiting")
    said = site.run("status --timeout 30", status=1)
    assert f"cannot reach {site.first}" in said
    assert_nothing_drastic(said)
    relays.heal()


@scenario(NO_LOG, *LOGS)
def a_node_that_stops_answering_a_backup(site):
    site.monkeypatch.setattr("bloomish.runtime.operate.cluster_backup.ATTEMPTS", 1)
    site.monkeypatch.setattr("bloomish.runtime.operate.cluster_backup.ANSWER", 0.5)
    relays = site.enter_context(closing(Relays()))
    ports = {}
    for name in site.names:  # each node answers its first connection only
        ports[name] = relays.add(site.ports[name], map((0).__eq__, count()).__next__)
    site.write_file(**ports)
    said = site.run(f"backup copy{' --all-nodes' * (site.kind in (LOG, NO_LOG))}", status=None)
    site.write_file()
    if not Path("copy").exists():
        what = said.partition("\n")[0]
        assert "keep" in what or "front" in what
    if site.kind in (NO_LOG, LOG, GROUP):
        assert "help: " in said and not Path("copy").exists()
    site.run("backup copy")


@scenario(NO_LOG)
def the_only_backup_of_a_lost_disk(site):
    until(site.has_all_words)
    site.run("backup 'my backup'")
    site.replace_disk(site.first)
    said = site.run("members replace keep-0", status=2)
    site.run("members replace keep-0 --empty")
    said = site.run("backup 'my backup'")
    assert "damaged" not in said and "delete" not in said
    site.follow_restore("it may be the only copy ... `bloomish restore", said)
