"""A commit between two groups is stuck, and tears."""

import json
from contextlib import suppress
from dataclasses import replace

from bloomish import NodeUnavailable
from tests.operations.advice.kinds import PARTITIONED
from tests.operations.advice.scenario import scenario
from tests.programs.serving.partitions.simulated import keys_in
from tests.programs.serving.partitions.tripwire import Tripwire

PAIRS = PARTITIONED.having(
    "pair = operation(word=str, other=str)\n"
    "    notes(word) <+ pair(word, _)\n"
    "    notes(word) <+ pair(_, word)"
)
(NEAR,), (FAR,) = keys_in(0, 2), keys_in(1, 2)


@scenario(replace(PAIRS, name="single replicas", size=1), PAIRS, begins=False)
def a_commit_is_stuck(site):
    tripwire = site.enter_context(Tripwire(site.ports["keep1-0"]))
    site.write_file("relayed.toml", **{"keep1-0": tripwire.port})
    site.start(*site.replicas, file="relayed.toml")
    site.start("keep1-0")
    site.put("first", "initial")
    tripwire.is_armed = True
    with site.connect() as words:
        while '"locked": 1' not in site.run("status --format json", None):
            with suppress(NodeUnavailable):
                words.ask("pair", NEAR, FAR, timeout=1)

    said = site.status("keep0 has kept keys locked")
    (commit,) = json.loads(site.run("admin commits list --format json"))["commits"]
    assert f'for 1 commit with keep1: pair {commit["id"]} on "{NEAR}"' in said
    assert (commit["state"], commit["arguments"]) == ("locked", [NEAR, FAR])
    assert "has the commit" in site.run(f"admin commits dismiss {commit['id']}", 2)
    assert "would unlock 1 commit" in site.run("admin commits unlock --all --dry-run")
    assert "unlocked 1 commit" in site.follow("cannot wait, `bloomish admin commits unlock")
    site.put(NEAR)
    assert "dismissed 0 commits" in site.run("admin commits dismiss --all")
    assert "dismissed 1 commit" in site.follow("If one stays ... `bloomish admin commits dismiss")

    tripwire.is_armed = False
    said = site.status("keep0 lacks its part of 1 commit")
    assert f"keep0  torn  {commit['id']}" in site.follow("`bloomish admin commits list", said)
    site.follow("Repair the rows ... `bloomish admin commits dismiss", said)
