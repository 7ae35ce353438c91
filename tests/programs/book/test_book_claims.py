"""The `sim` command on each page of the book fails for mistakes in that page's program."""

import json
import re

import pytest

from bloomish.cli.book.system_discovery import find_system, list_systems
from bloomish.cli.main import run

QUICK = {"commit_wait", "fencing", "pn_set", "paxos"}


def command_of(system, target):
    section = system.page.read_text().partition("## The claim")[2]
    words = re.search(r"(?m)^\$ bloomish (sim .*)$", section)[1].split()
    return [target if word == system.target() else word for word in words]


@pytest.mark.parametrize(
    "system",
    [
        pytest.param(one, marks=pytest.mark.slow if one.name in QUICK else pytest.mark.campaign)
        for one in list_systems()
        if one.has_file("broken")
    ],
    ids=lambda system: system.name,
)
def test_the_command_of_a_page_fails_for_its_broken_program(system, capsys):
    assert run([*command_of(system, system.target("broken")), "--format", "json"]) == 1
    report = json.loads(capsys.readouterr().out)
    assert report["violations"] or report["not_as_told"]


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize(
    ("name", "collection"),
    [
        ("bloom", "link"),
        ("escrow", "changes"),
        ("fifo_link", "arrived"),
        ("fifo_link", "next"),
        ("fifo_link", "unconfirmed"),
        ("unique_set", "held"),
        ("unique_set", "tell_removed"),
        ("unique_set", "waiting"),
    ],
)
def test_the_command_of_a_page_fails_if_a_restart_loses_rows(name, collection, tmp_path, capsys):
    system = find_system(name)
    right = (system.folder / "system.py").read_text()
    wrong, changes = re.subn(rf"( {collection} = .*), durable=True", r"\1", right)
    assert changes == 1
    path = tmp_path / f"{name}_without_{collection}.py"
    path.write_text(wrong)
    assert run([*command_of(system, str(path)), "--seeds", "1", "--format", "json"]) == 1
    report = json.loads(capsys.readouterr().out)
    assert report["violations"] or report["not_as_told"]
