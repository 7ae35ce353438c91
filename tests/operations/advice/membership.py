"""Members that are missing, spare or gone for good."""

from itertools import count

from bloomish.runtime.node.clients import admin_requests
from tests.operations.advice.kinds import LOG, LOGS, SERVICE, SERVICES
from tests.operations.advice.scenario import scenario
from tests.waiting import until


@scenario(*LOGS)
def a_spare_node_and_an_unlisted_member(site):
    site.add_spare()
    site.follow("while it runs, `bloomish members add")
    site.stop(site.first)
    site.drop(site.first)
    site.follow("write it into the file ... `bloomish members remove")


@scenario(*LOGS)
def too_few_members(site):
    site.run(f"members remove {site.third}")
    site.stop(site.third)
    site.drop(site.third)
    said = site.status("with 2 members")
    site.add_spare()
    site.follow("start it, then `bloomish members add", said, NAME=site.spare)
    assert "with 2 members" not in site.wait_for_health()


@scenario(*SERVICES)
def a_member_that_is_gone_for_good(site):
    site.stop(site.third)
    site.follow("gone for good, `bloomish members remove", site.status("cannot forget the ids"))
    site.drop(site.third)


@scenario(SERVICE)
def a_removed_replica_with_calls(site):
    with site.connect(site.third) as node:
        node.ask("note", "in the log")
        node.decided()
        until(lambda: node.contents("serving.early_allowed"))
        site.stop(site.first, site.second)
        node.ask("note", "only here")
    site.stop(site.third)
    site.start(site.first, site.second)
    said = site.run(f"members remove {site.third}", status=2)
    said = site.follow("`bloomish members remove ... These calls are then lost", said)
    folder = site.folder(site.third)
    assert "only here" in site.follow("comes back, `bloomish admin lost-calls", said, DIR=folder)
    said = site.run(f"restore {folder}/{site.third}.sqlite --data elsewhere")
    assert "only here" in site.follow("repeat what `bloomish admin lost-calls", said)

    site.write_file("astray.toml", **dict.fromkeys(site.names[:2], site.ports[site.spare]))
    site.write_file("without.toml", **{site.third: site.ports[site.spare]})
    site.restart(site.first, site.second, file="without.toml")
    site.start(site.third, file="astray.toml")
    assert "only here" in site.follow("their version of the program. `bloomish admin lost-calls")

    site.restart(*site.names)
    said = site.status("that the log cannot take")
    assert "only here" in site.follow("keep its disk. `bloomish admin lost-calls`", said)
    site.follow("and then run `bloomish admin lost-calls --forget", said)
    site.follow("while it runs, `bloomish members add")


@scenario(LOG, *SERVICES)
def a_new_disk_with_another_version(site):
    before = site.kind
    site.install(before.having("unused = table(word=str)"))
    site.replace_disk(site.first)
    said = site.status("start it with their program")
    site.install(before)
    site.restart(site.first)
    reach, attempts = admin_requests.why_unreachable, count()

    async def miss_the_first_attempt(*arguments):  # as if the node had switched just then
        return await reach(*arguments) if next(attempts) else "lost the connection to the node"

    site.monkeypatch.setattr(admin_requests, "why_unreachable", miss_the_first_attempt)
    site.follow("start it with their program, then `bloomish members replace", said)


@scenario(SERVICE)
def commands_that_point_to_status(site):
    site.stop(site.first, site.second)
    site.status("has no majority")
    commands = (
        f"members add {site.first} --timeout 0.3",
        f"members replace {site.third} --timeout 0.3",
        f"members remove {site.first}",
        f"admin repair --from {site.first}",
        f"admin repair --from {site.third}",
        "admin give-up 1 --timeout 0.3",
        "admin reset-time",
        "admin accept-version",
        "admin drop-hidden --all",
        "found --timeout 0.3",
        "admin skip",
    )
    for command in commands:
        said = site.follow("`bloomish status", site.run(command, status=None), status=1)
        assert "start the members that are down" in said
    site.start(site.first, site.second)
