"""Plays composed cases, and tests the oracle and the operator's reading."""

import random
from types import SimpleNamespace

import pytest

from tests.operations.advice.composed.acknowledged_calls import AcknowledgedCalls, Call
from tests.operations.advice.composed.automatic_operator import AutomaticOperator
from tests.operations.advice.composed.cases import Case, Play, compose
from tests.operations.advice.composed.disasters import Disaster, DisasterPlay, compose_disaster
from tests.operations.advice.composed.machines import Machines


def play(seed, site_of):
    case = compose(seed)
    with site_of(Machines, case.kind) as site:
        Play(case, site, seed).run()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [18, 32, 16])
def test_printed_advice_leads_to_a_healthy_cluster(seed, site_of):
    play(seed, site_of)


@pytest.mark.slow
@pytest.mark.sample("empty disk")
@pytest.mark.parametrize("mistake", ["empty disk", "older disk"])
def test_a_majority_with_wrong_disks_is_led_back_to_its_own(mistake, site_of):
    case = Case((3,), 0, "crash", 2, mistake, backup="none")
    with site_of(Machines, case.kind) as site:
        Play(case, site, 0).run()


@pytest.mark.campaign
@pytest.mark.parametrize("number", range(100))
def test_printed_advice_leads_to_a_healthy_cluster_with_new_seeds(number, many_seeds, site_of):
    play(many_seeds[number], site_of)


DISASTERS = {
    "older disks": Disaster((1, 1), (1,), "continuous", goes_back=True),
    "unseen older disks": Disaster((1,), (0,), "continuous", goes_back=True, backup_pauses=True),
    "two sites": Disaster((1, 1, 1), (1, 2), "each"),
    "two sites without backups": Disaster((1, 1, 1), (1, 2), "none", has_load=True),
    "head office and a site without backups": Disaster((1, 1, 1), (0, 1), "none"),
    "head office": Disaster((1, 1), (0,), "continuous", has_load=True),
    "all at once": Disaster((1, 1, 1), (0, 2), "continuous", goes_back=True, has_load=True),
    "a number taken again": Disaster((1, 1), (), "none", aged=(1, 1)),
    "a number taken again, and a later commit": Disaster((1, 1, 1), (), "none", aged=(1, 2)),
    "a discarded disk": Disaster((1, 1, 1), (), "none", later_rounds=1),
    "only a discarded disk": Disaster((1, 1, 1), (2,), "none", later_rounds=1),
    "only a shorter discarded disk": Disaster((1, 1, 1), (2,), "none", later_rounds=2),
    "a discarded disk and a backup": Disaster((1, 1, 1), (2,), "continuous", later_rounds=1),
    "a shorter discarded disk": Disaster((1, 3, 1), (), "each", later_rounds=2),
    "a discarded disk and an old backup": Disaster((3, 1, 1), (2,), "all", later_rounds=1),
}
DISASTERS |= {
    f"{name}, beside the running groups": case._replace(keeps_running=True)
    for name, case in {
        **{name: DISASTERS[name] for name in ("two sites", "head office", "all at once")},
        "two sites under load": Disaster((3, 1, 1), (1, 2), "each", has_load=True),
        "a large head office": Disaster((3, 1, 1), (0, 1), "all", has_load=True),
    }.items()
}


def play_disaster(case, seed, site_of):
    with site_of(Machines, case.kind) as site:
        DisasterPlay(case, site, seed).run()


@pytest.mark.campaign
@pytest.mark.parametrize("name", DISASTERS)
def test_printed_advice_brings_back_lost_groups(name, site_of):
    play_disaster(DISASTERS[name], 0, site_of)


@pytest.mark.campaign
@pytest.mark.parametrize("number", range(30))
def test_printed_advice_brings_back_lost_groups_with_new_seeds(number, many_seeds, site_of):
    play_disaster(compose_disaster(many_seeds[number]), many_seeds[number], site_of)


RESTORED = "keep1-0: new/keep1-0\n"
LATER = f"{RESTORED}later calls are lost"


@pytest.mark.parametrize(
    ("said", "office", "site", "complaint"),
    [
        ("", "ac", "bde", ""),
        (LATER, "ac", "bd", ""),
        (RESTORED, "ac", "bd", "1/e was acknowledged"),
        (LATER, "ac", "de", "1/b was acknowledged"),
        (LATER, "c", "bde", "0/a was acknowledged"),
        (LATER, "ac", "b", "torn in silence"),
        (f"{LATER}, and so is the call id-3", "ac", "b", ""),
        ("", "acx", "bde", "no call has written 0/x"),
    ],
)
def test_the_oracle_accepts_only_a_loss_that_was_reported(said, office, site, complaint):
    oracle = AcknowledgedCalls()
    oracle.calls += Call({"0/a": "keep0"}, "id-1"), Call({"1/b": "keep1"}, "id-2")
    oracle.note_copy("monday")
    oracle.calls += Call({"0/c": "keep0", "1/d": "keep1"}, "id-3"), Call({"1/e": "keep1"}, "id-4")
    oracle.note_command(["restore", "monday", "--group", "keep1"], said)
    keys = {"keep0": {f"0/{key}" for key in office}, "keep1": {f"1/{key}" for key in site}}
    found = "\n".join(oracle.complaints(keys))
    assert complaint in found and bool(found) == bool(complaint)


@pytest.mark.parametrize(
    ("fix", "works"), [("To go on, add `--anyway`", True), ("add `--unknown`", False)]
)
def test_the_operator_follows_commands_and_options_that_it_does_not_know(fix, works):
    done = []

    def command(words):
        if words[0] == "status":
            return (0, "healthy") if done else (1, "it is stuck\n  help: run `bloomish mend 7`")
        if "--help" in words:
            return 0, "  --anyway  Go on."
        if "--anyway" not in words:
            return 2, f"bloomish: that is risky\n  help: think twice. {fix}"
        done.append(words)
        return 0, ""

    site = SimpleNamespace(command=command, settle=bool, is_switching=bool, first="keep-0")
    vars(site).update(
        running={}, lost=set(), gone=set(), groups=[], misplaced=list, nodes_of=lambda _: []
    )
    operator = AutomaticOperator(site, AcknowledgedCalls(), random.Random(0))
    if works:
        operator.bring_to_health(bool)
        assert done == [["mend", "7", "--anyway"]]
    else:
        with pytest.raises(AssertionError, match="this advice cannot work"):
            operator.bring_to_health(bool)
