"""`bloomish demo programs` runs its three programs on real processes."""

import json

import pytest

from bloomish.cli.main import run


@pytest.mark.slow
def test_the_replicas_agree_and_one_transfer_happens(capsys):
    assert run(["demo", "programs", "--format", "json"]) == 0
    scenes = json.loads(capsys.readouterr().out)
    assert [*scenes["carts"].values()] == [["milk", "rice", "tea"]] * 3
    assert [*scenes["owners"].values()] in (["ada"] * 3, ["bo"] * 3)
    assert sorted(scenes["balances"].values()) == [30, 100, 170]
