"""One group of several has lost most of its disks, and there is no backup."""

from dataclasses import replace

from tests.operations.advice.kinds import GROUP, HEAD_OFFICE, PARTITIONED
from tests.operations.advice.scenario import scenario
from tests.waiting import until

WITH_PEER = replace(GROUP.edited("Words, 3)", "Words, 3), peer=Words"), others=("peer-0",))


@scenario(WITH_PEER)
def one_member_rebuilds_its_group(site):
    site.replace_disk(site.first, site.second)
    said = site.status("has no majority")
    phrase = "rebuild the group from one that has its disk: run `bloomish restore"
    words = site.printed_command(phrase, said, DIR="rebuilt")
    until(lambda: site.printed_command(phrase, site.run("backup copy", 2), DIR="rebuilt") == words)
    site.stop(*site.replicas)
    assert "add `--accept-loss`" in site.follow(phrase, said, status=2, DIR="rebuilt")
    site.follow(phrase, said, "--accept-loss", DIR="rebuilt")
    site.data = "rebuilt"
    site.start(*site.replicas)
    site.follow("insert again what ... `bloomish members replace", site.status("was rebuilt"))
    assert "was rebuilt" not in site.wait_for_health()


@scenario(replace(HEAD_OFFICE, size=3), PARTITIONED)
def the_stores_of_all_groups(site):
    until(site.has_all_words)
    site.replace_disk(site.first, site.second)
    site.follow_restore("one replica of each group to one machine ... `bloomish restore")
