"""Disks that are lost, damaged, old, or from another cluster."""

import shutil
from pathlib import Path

from tests.operations.advice.kinds import (
    GROUP,
    HEAD_OFFICE,
    LOG,
    LOGS,
    NO_LOG,
    PARTITIONED,
    SERVICE,
)
from tests.operations.advice.scenario import scenario
from tests.waiting import until


@scenario(*LOGS)
def a_lost_disk(site):
    site.lose_disk(site.first)
    said = site.status("nothing listens")
    site.start(site.first)
    site.follow("If its disk is lost, start ... `bloomish members replace", said)

    site.replace_disk(site.second)
    site.follow("if its disk was lost, `bloomish members replace", site.status("has no vote"))

    site.replace_disk(site.third)
    said = site.run(f"members add {site.third}", status=2)
    site.follow("if its disk was lost, `bloomish members replace", said)


@scenario(*LOGS)
def a_lost_disk_that_is_slow_to_join(site):
    """Start a node that cannot hear the other replicas."""
    site.lose_disk(site.first)
    site.write_file("astray.toml", **dict.fromkeys(site.names[1:], site.ports[site.spare]))
    site.start(site.first, file="astray.toml")

    def ask():
        return "has not joined" in (said := site.run("status --timeout 0.5", None)) and said

    said = until(ask)
    site.restart(site.first)
    site.follow("network to the other replicas. Then, ... `bloomish members replace", said)


@scenario(NO_LOG)
def lost_disks_without_a_log(site):
    with site.connect() as front:  # otherwise it would send the words again
        until(lambda: not front.status()["unacknowledged"])
    site.restart("front-0")
    site.lose_disk(site.first)
    said = site.status("nothing listens")
    site.start(site.first)
    site.follow("start it with an empty one, then `bloomish members replace ... --empty", said)

    site.lose_disk(site.first, site.second)
    said = site.status("nothing listens")
    site.start(site.first, site.second)
    phrase = "`bloomish members replace ... For a node without a log"
    site.follow(phrase, said, "--empty")
    site.follow(phrase, said[said.index(f"{site.second}: cannot") :], "--empty")
    site.words.clear()


@scenario(NO_LOG)
def a_lost_disk_while_a_peer_is_down(site):
    site.stop(site.second)
    site.replace_disk(site.first)
    said = site.status("holds its inputs")
    site.follow("lost behind old ones: `bloomish members replace", said)
    until(lambda: site.is_ready(site.first))
    site.start(site.second)


def start_without_its_files(site, name):
    """Return why a node refuses its store.  Then move its files away, and start it."""
    said = site.refusal(name)
    for file in site.folder(name).glob(f"{name}.*"):
        file.rename(file.name)
    site.start(name)
    return said


@scenario(*LOGS)
def a_damaged_store(site):
    site.stop(site.first)
    (site.folder(site.first) / f"{site.first}.sqlite").write_bytes(b"garbage!" * 1000)
    said = start_without_its_files(site, site.first)
    assert "Otherwise treat it as a lost disk" in said  # the only replica must not begin anew
    site.follow("move all files ... `bloomish members replace", said)

    site.stop(site.second)
    (site.folder(site.second) / f"{site.second}.sqlite").unlink()
    said = start_without_its_files(site, site.second)
    site.follow("move all files ... `bloomish members replace ... or remove", said)


@scenario(*LOGS)
def a_disk_of_another_cluster(site):
    site.stop(*site.running)
    Path("state").rename("earlier")
    site.words.clear()
    site.begin()
    site.restart(site.first, folder=f"earlier/{site.first}")
    said = site.status("has a disk of another cluster")
    site.replace_disk(site.first)
    site.follow("with its own data folder. If that is lost ... `bloomish members replace", said)


def keep_an_older_copy(site):
    """Copy the disk of the first replica, which then goes on."""
    site.stop(site.first)
    shutil.copytree(site.folder(site.first), "older")
    site.start(site.first)
    for number in range(3):
        site.put(f"later {number}", at=site.first)
        site.status(" leads ")


@scenario(*LOGS)
def an_older_copy_of_a_disk(site):
    keep_an_older_copy(site)
    site.wait_for_health()
    site.put("even later")
    site.wait_for_health()
    site.restart(site.first, folder="older")
    said = site.status("its disk is an older copy")
    site.replace_disk(site.first)
    site.follow("with an empty data folder, then `bloomish members replace", said)


@scenario(LOG, SERVICE)
def votes_with_an_older_copy(site):
    site.stop(site.third)
    keep_an_older_copy(site)
    site.stop(site.first, site.second)
    site.start(site.first, folder="older")
    site.start(site.third)
    site.put("in the other history", at=site.first)
    site.words.remove("in the other history")
    site.start(site.second)
    site.follow_restore("To keep that of ... `bloomish restore")


@scenario(LOG, SERVICE)
def two_of_three_disks_lost(site):
    until(site.has_all_words)
    site.replace_disk(site.first, site.second)
    said = site.follow_restore("go on from the store of ... `bloomish restore")
    assert "Later commands are lost, also acknowledged ones" in said


@scenario(GROUP)
def most_disks_lost_with_a_backup(site):
    site.run("backup 'my backup'")
    site.lose_disk(site.first, site.second)
    said = site.status("has no majority")
    site.follow_restore("stop all nodes, run `bloomish restore BACKUP", said, BACKUP="my backup")


@scenario(LOG, SERVICE, begins=False)
def the_only_replica_loses_its_disk(site):
    site.drop(site.second)
    site.drop(site.third)
    site.begin()
    site.run("backup copy")
    site.replace_disk(site.first)
    said = site.run(f"members replace {site.first}", status=2)
    site.follow_restore("stop all nodes, run `bloomish restore BACKUP", said, BACKUP="copy")


@scenario(*LOGS, begins=False)
def replicas_that_wait_to_be_founded(site):
    site.monkeypatch.setattr("bloomish.runtime.node.replica.bootstrap_wait.LOOK", 0.2)

    def ask():
        return "have empty disks" in (said := site.run("status --timeout 0.5", None)) and said

    site.start(*site.names, waits_for_founding=True)
    site.follow("for a new cluster, run `bloomish found", until(ask))
    site.put("first")
    site.run("backup copy")
    site.replace_disk(*site.names, waits_for_founding=True)
    site.follow("cluster are lost, run `bloomish restore", until(ask), BACKUP="copy")


@scenario(HEAD_OFFICE, PARTITIONED, begins=False)
def one_log_without_data(site):
    site.monkeypatch.setattr("bloomish.runtime.node.replica.bootstrap_wait.LOOK", 0.2)
    site.start(*site.replicas)
    site.start(*site.kind.others, waits_for_founding=True)
    until(lambda: site.is_ready(*site.replicas))
    (role,) = {name.rpartition("-")[0] for name in site.kind.others}
    assert f"would found {role}" in site.run(f"found --role {role} --dry-run")
    site.follow("of a new role, run `bloomish found", site.run("found", status=2))
    site.put("first", "initial")
    site.run("backup copy")
    site.replace_disk(*site.kind.others, waits_for_founding=True)
    said = site.run("found", status=2)
    site.replace_disk(*site.names, waits_for_founding=True)
    site.follow("`--wait-for-founding`, and run `bloomish restore", said, BACKUP="copy")
