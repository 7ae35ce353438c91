"""A group of a partitioned service, other than group 0, has lost its disks."""

import json
import shlex
import shutil
from dataclasses import replace

from tests.operations.advice.kinds import PARTITIONED, SITE
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import TIMEOUT
from tests.waiting import until

LATER_GROUP = replace(PARTITIONED, name="later group", role="keep1", others=("keep0-0",))
TWO_SITES = replace(SITE, name="two sites", others=("keep0-0", "keep2-0")).edited(
    "groups=2", "groups=3"
)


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


@scenario(TWO_SITES)
def two_sites_lose_their_disks(site):
    lost = "keep1-0", "keep2-0"
    site.run("backup copy")
    site.lose_disk(*lost)
    said = site.status("no replica of the group keep2 answers")
    assert "first bring back" not in said
    phrase = "stop the replicas of ... `bloomish restore SOURCES"
    site.follow(phrase, said, DIR="new", SOURCES="copy")
    for name in lost:
        site.start(name, folder=f"new/{name}")


def link(site, word):
    with site.connect("keep0") as words:
        words.ask("link", f"0/{word}", f"1/{word}", timeout=TIMEOUT)
    site.words |= {f"0/{word}", f"1/{word}"}


@scenario(SITE)
def a_site_starts_with_an_older_disk(site):
    site.stop(site.first)
    shutil.copytree(site.folder(site.first), "older")
    site.start(site.first)
    link(site, "later")
    until(lambda: "waits" not in site.run("status", None))
    site.restart(site.first, folder="older")
    said = site.last_words(site.first)
    assert "keep0-0 has seen later cross-group commits" in said

    site.start(site.first)  # the older disk has done no harm
    link(site, "again")
    site.wait_for_health()
    site.run("backup copy --group keep1")
    site.restart(site.first, folder="older")
    said = site.last_words(site.first)
    restore_group(site, "that is lost ... `bloomish restore", said, "copy", "restored")

    site.stop(site.first)
    said = site.status("no replica of the group keep1 answers")
    site.start(site.first, folder="empty", waits_for_founding=True)
    site.run(shlex.join(site.printed_command("you have neither ... `bloomish found", said)), None)
    said = site.last_words(site.first)
    store = f"empty/{site.first}.sqlite"
    words = site.printed_command("run `bloomish restore STORE", said, DIR="new", STORE=store)
    site.run(shlex.join(words))
    site.start(site.first, folder=f"new/{site.first}")
    site.status("keep1 lacks its part of 2 commits")
    torn = json.loads(site.run("admin commits list --format json"))["commits"]
    assert [one["arguments"][1] for one in torn] == ["1/later", "1/again"]
    site.run("admin commits dismiss --all")
    site.words = {word for word in site.words if word.startswith("0/")}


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
