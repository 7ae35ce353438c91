"""Group 0 of a partitioned service has lost the tables that the other groups copy."""

import json
import shlex
import shutil

import pytest

from bloomish import OutcomeUnknown
from bloomish.runtime.node.safety_checks.group_0_history import Group0Guard, Group0Witness
from tests.operations.advice.backups import follow_once
from tests.operations.advice.kinds import HEAD_OFFICE
from tests.operations.advice.restoring_a_group import link
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import FILE, TIMEOUT
from tests.waiting import until


def prices(site, name):
    with site.connect(name) as node:
        return node.contents("prices")


def set_price(site, cents):
    with site.connect() as node:
        node.ask("set_price", "tea", cents, timeout=TIMEOUT)
    until(lambda: prices(site, "keep1-0") == [("tea", cents)])


@scenario(HEAD_OFFICE)
def group_0_forgets_its_tables(site):
    office, (shop,) = site.first, site.kind.others
    set_price(site, 3)
    site.stop(office)
    shutil.copytree(site.folder(office), "older")
    site.start(office)
    set_price(site, 4)
    site.stop(office)
    said = site.status("no replica of the group keep0 answers")
    assert said.startswith(f"next step: start {office}.") and "members replace" not in said
    assert said.count("help:") == said.count("bloomish restore") == 1
    assert f"{office}: cannot reach" in site.run("status --format json", status=1)

    site.start(office, folder="empty")
    assert "keep0 has run before, as keep1-0 knows" in site.last_words(office)
    site.start(office, folder="waiting", waits_for_founding=True)
    assert "keep0 has run before" in site.run("found --role keep0", status=2)

    site.stop(office, shop)  # without a witness, group 0 begins
    site.start(office, folder="unseen")
    with site.connect(office) as node:
        node.ask("set_price", "jam", 1, timeout=TIMEOUT)
    site.start(shop)
    assert "keep0 has run before" in site.last_words(office)
    site.stop(shop)
    site.start(office, folder="unseen")
    assert "keep0 has run before" in site.last_words(office)

    site.start(shop)
    site.start(office, folder="older")
    said = site.last_words(office)
    assert "is an older copy: keep1-0 has seen a later state" in said
    assert prices(site, shop) == [("tea", 4)]

    words = site.printed_command("`bloomish restore SOURCES", said, DIR="new", SOURCES="SOURCES")
    words[1:2] = f"older/{office}.sqlite", f"{site.folder(shop)}/{shop}.sqlite"
    command = shlex.join(words)
    site.stop(shop)
    refusal = site.run(command, status=2)
    assert 'keep1 would lose 1 row of prices: prices("tea", 4)' in refusal
    assert 'keep1 would get back 1 row of prices: prices("tea", 3)' in refusal
    assert "add `--rewind-copies`" in refusal
    assert 'keep1 will lose 1 row of prices: prices("tea", 4)' in site.run(
        f"{command} --rewind-copies"
    )
    site.data = "new"
    site.start(office, shop)
    until(lambda: prices(site, shop) == [("tea", 3)])
    site.status("keep0 lacks 2 changes of the copied tables")
    listed = json.loads(site.run("admin commits list --format json"))["commits"]
    assert [(one["operation"], one["arguments"]) for one in listed] == [
        ("delete prices", ["tea", 3]),
        ("put prices", ["tea", 4]),
    ]
    set_price(site, 4)
    site.run("admin commits dismiss --all")


@scenario(HEAD_OFFICE)
def group_0_takes_the_number_of_a_forgotten_commit(site):
    office = site.first
    # As if the older disk lacked only a few seconds, also on a slow machine.
    site.monkeypatch.setattr(Group0Witness, "on_handshake", lambda *_: "")
    site.monkeypatch.setattr(Group0Guard, "on_handshake", lambda *_: None)
    link(site, "kept")
    site.stop(office)
    shutil.copytree(site.folder(office), "older")
    site.start(office)
    link(site, "torn")
    site.words.remove("0/torn")
    follow_once(site, "backup", "--follow", "backups", "--group", "keep0", "--cluster", FILE)
    until(lambda: "waits" not in site.run("status", None))
    site.restart(office, folder="older")

    assert "fork" in site.follow("`bloomish restore FOLDER --list", FOLDER="backups")
    said = site.status("keep0 has forgotten its cross-group commits")
    phrase = "or calls were taken ... `bloomish restore"
    words = site.printed_command(phrase, said, BACKUP=f"older/{office}.sqlite", DIR="tried")
    site.stop(office)
    assert 'link("0/torn", "1/torn")' in site.run(shlex.join(words), status=2)

    site.start(office, folder="older")
    with site.connect(office) as node, pytest.raises(OutcomeUnknown):
        node.ask("link", "0/locked", "1/locked", timeout=5)
    said = site.status("keep0 has gone on from an older disk, and lacks its part of 1 torn commit")
    words = site.printed_command("`bloomish restore ... That keeps the present", said, DIR="new")
    site.stop(office)
    assert 'link("0/torn", "1/torn")' in site.run(shlex.join(words))
    site.start(office, folder=f"new/{office}")
    site.status("keep0 lacks its part of 1 commit")
    site.run("admin commits dismiss --all")
    link(site, "locked")
