"""A lattice value that grows is not shown as a row that was taken back."""

import json

import pytest

from bloomish.cli.run_output import RunPrinter
from bloomish.runtime.client.client import Change
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

SOURCE = """
from bloomish import *

class Likes(Program):
    like = input(name=str, users=SetUnion(str))
    fans = output(name=Key(str), users=SetUnion(str))
    fans <= like
"""
OLD = ("tea", frozenset({"bo"}))


def printed(folder, capsys, form, *changes):
    path = folder / f"{folder.name}.py"
    path.write_text(SOURCE)
    RunPrinter(target_roles(load(str(path))), form).print_rows("likes-0", "fans", changes)
    return capsys.readouterr().out.splitlines()


@pytest.mark.parametrize(
    ("new", "tick", "is_retracted"),
    [
        (("tea", frozenset({"bo", "cy"})), 1, False),
        (("tea", frozenset({"cy"})), 1, True),
        (("milk", frozenset({"bo", "cy"})), 1, True),
        (("tea", frozenset({"bo", "cy"})), 2, True),
    ],
)
def test_only_a_row_that_has_not_grown_is_no_longer_there(
    new, tick, is_retracted, tmp_path, capsys
):
    lines = printed(tmp_path, capsys, "text", Change(OLD, False, 1), Change(new, True, tick))
    assert lines[:-1] == ['likes-0  no longer fans("tea", {"bo"})'] * is_retracted
    assert lines[-1].startswith("likes-0  fans(")


def test_json_has_both_rows(tmp_path, capsys):
    new = ("tea", frozenset({"bo", "cy"}))
    lines = printed(tmp_path, capsys, "json", Change(OLD, False, 1), Change(new, True, 1))
    assert [json.loads(line)["added"] for line in lines] == [False, True]
