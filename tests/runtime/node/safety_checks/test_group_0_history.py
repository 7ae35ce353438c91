"""A replica of group 0 and its witnesses shake hands, without sockets and without files."""

import json
from copy import deepcopy
from types import SimpleNamespace

import pytest

from bloomish.runtime.node.safety_checks import group_0_history
from bloomish.runtime.node.safety_checks.group_0_history import (
    PROGRESS,
    Group0Guard,
    Group0Witness,
)

OFFICE, SHOP = "s0-0", "s1-0"
ALONE, THREE = (OFFICE, SHOP, "s2-0"), (OFFICE, "s0-1", "s0-2", SHOP, "s2-0")
ANEW, OLDER = "the group s0 has run before", "the disk of s0-0 is an older copy"


class Disk:
    def __init__(self, last_commit=0, position=0):
        self.texts, self.last_commit, self.position = {}, last_commit, position

    def notes(self):
        return dict(self.texts)

    def set_note(self, name, text):
        self.texts[name] = text

    def lazy_rows(self):
        return {PROGRESS: [("s0", 0, self.position)]}

    def contents(self, table):
        return self.lazy_rows()[table]


def parts(name, identity, nodes, copied):
    directory = SimpleNamespace(nodes=nodes)
    service = SimpleNamespace(partition=SimpleNamespace(roles=("s0", "s1", "s2")), copied=copied)
    return SimpleNamespace(address=name, identity=identity, directory=directory), service


def office(disk, identity="ours", nodes=ALONE, joins=False, copied=("prices",)):
    """Start a replica of group 0.  With an empty disk, it is a founder unless it `joins`."""
    context, service = parts(OFFICE, identity, nodes, copied)
    begun = disk.last_commit > 0
    founding = SimpleNamespace(
        begun=begun, founds_log=not (begun or joins), ignore_identity_of=lambda roles: None
    )
    guard = Group0Guard(context, disk, service, founding, may_begin_anew=False)
    if not guard.refusal():
        guard.record_start()
        disk.last_commit += 1
    return guard


def shop(disk, has_begun=True):
    context, service = parts(SHOP, "ours", ALONE, ("prices",))
    witness = Group0Witness(context, disk, service, disk)
    if has_begun:
        witness.record_start()
    return witness


def meet(guard, witness, identity="ours"):
    """Return why group 0 stops, or ""."""
    fields = json.loads(json.dumps({"identity": identity, **witness.handshake_fields(OFFICE)}))
    guard.on_handshake(SHOP, fields, ["s0", "s1"])
    witness.on_handshake(OFFICE, guard.handshake_fields(SHOP), [])
    return str(guard.refusal() or "")


@pytest.mark.parametrize("nodes", [ALONE, THREE])
@pytest.mark.parametrize("restarts", [False, True])
def test_an_older_disk_is_found_however_far_it_has_gone_on(nodes, restarts):
    disk, witness = Disk(), shop(Disk())
    guard = office(disk, nodes=nodes)
    assert not meet(guard, witness)
    older = deepcopy(disk)
    guard = office(disk, nodes=nodes) if restarts else guard
    disk.last_commit += 5
    assert not meet(guard, witness)

    office(older, nodes=nodes)
    older.last_commit += 1000
    assert meet(office(older, nodes=nodes), witness).startswith(OLDER)
    assert str(office(older, nodes=nodes).refusal()).startswith(OLDER)  # the witness is away
    assert not meet(office(disk, nodes=nodes), witness)


def test_a_witness_may_be_away_for_any_number_of_starts_and_may_restart(monkeypatch):
    monkeypatch.setattr(group_0_history, "KEPT_STARTS", 3)
    disk, site = Disk(), Disk()
    for starts in range(1, 6):
        for _ in range(starts):
            guard = office(disk)
        assert not meet(guard, shop(site))
    older = deepcopy(disk)
    assert not meet(office(disk), shop(site))
    assert meet(office(older), shop(site, has_begun=False)).startswith(OLDER)


def test_without_copies_an_older_disk_may_start():
    disk, witness = Disk(), shop(Disk())
    office(disk, copied=())
    older = deepcopy(disk)
    assert not meet(office(disk, copied=()), witness)
    assert not meet(office(older, copied=()), witness)


@pytest.mark.parametrize("identity", ["ours", "derived anew"])
def test_a_founder_stops_until_the_witness_has_an_empty_disk(identity):
    witness, disk = shop(Disk()), Disk()
    assert not meet(office(Disk()), witness)
    assert meet(office(disk, identity), witness).startswith(ANEW)
    guard = office(disk, identity)
    assert str(guard.refusal()).startswith(ANEW)
    assert not meet(guard, shop(Disk()), identity=None)


def test_a_new_member_of_a_group_that_has_begun_anew_stops_too():
    founder, member = office(Disk(), "anew", THREE), office(Disk(), "anew", THREE, joins=True)
    member.on_handshake("s0-1", founder.handshake_fields("s0-1"), ["s0"])
    assert meet(member, shop(Disk())).startswith(ANEW)


def test_a_foreign_disk_at_another_group_does_not_stop_the_right_group_0():
    founded, restored = office(Disk()), office(Disk(last_commit=7))
    assert not meet(founded, shop(Disk()))
    assert not meet(founded, shop(Disk()), identity="theirs")
    assert not meet(restored, shop(Disk()), identity="theirs")


def test_a_member_may_return_with_its_own_disk_after_a_start_with_an_empty_one():
    disk, witness = Disk(last_commit=7, position=3), shop(site := Disk())
    assert not meet(office(disk), witness)
    site.position = 50
    assert not meet(office(Disk(), nodes=THREE, joins=True), witness)
    assert not meet(office(disk, nodes=THREE), witness)


@pytest.mark.parametrize(("position", "is_older"), [(19, True), (20, False)])
def test_a_disk_from_an_earlier_release_must_be_as_new_as_the_copies(position, is_older):
    site = Disk(position=20)
    assert not meet(office(Disk()), shop(site))
    guard = office(Disk(last_commit=1, position=position))
    assert not meet(guard, shop(site, has_begun=False))
    assert meet(guard, shop(site)).startswith(OLDER) == is_older


def test_a_witness_refuses_a_group_0_of_an_earlier_release_that_has_begun_anew():
    disk = Disk()
    assert not shop(disk).on_handshake(OFFICE, {}, ["first disk"])
    witness = shop(disk)
    assert witness.on_handshake(OFFICE, {}, ["empty disk"]).startswith(ANEW) and witness.refused
    assert not witness.on_handshake(OFFICE, {}, ["first disk"]) and not witness.refused
    assert not witness.on_handshake(OFFICE, {}, ["new member", "the one that it has asked"])
