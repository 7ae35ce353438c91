"""A group of a partitioned service, other than group 0, has lost its disks."""

import shlex
from dataclasses import replace

from tests.operations.advice.kinds import PARTITIONED, SITE
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import until

LATER_GROUP = replace(PARTITIONED, name="later group", role="keep1", others=("keep0-0",))


def restore_group(site, phrase, said, backup, folder):
    words = site.printed_command(phrase, said, DIR=folder, BACKUP=backup)
    site.stop(*site.running.keys() & site.replicas)
    site.run(shlex.join(words))
    for name in site.replicas:
        site.start(name, folder=f"{folder}/{name}")
    site.wait_for_health()


@scenario(SITE)
def a_site_loses_its_disk(site):
    site.run("backup copy --group keep1")
    site.lose_disk(site.first)
    said = site.status("no replica of the group keep1 answers")
    restore_group(site, "stop the replicas of ... `bloomish restore", said, "copy", "one")

    site.replace_disk(site.first)
    said = site.last_words(site.first)
    restore_group(site, "If those are lost ... `bloomish restore", said, "copy", "two")


@scenario(LATER_GROUP, is_in_ci=False)
def a_later_group_loses_its_majority(site):
    until(site.has_all_words)
    site.lose_disk(site.first, site.second)
    said = site.status("has no majority")
    store = site.folder(site.third) / f"{site.third}.sqlite"
    restore_group(site, "stop the replicas of ... `bloomish restore", said, store, "new")

    site.restart(site.first, folder="empty")  # a new disk takes the generation of its group
    site.status("has no vote")
    site.run(f"members replace {site.first}")
