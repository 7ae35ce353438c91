"""Services with partitions and with escrow on real processes, which are killed and cut off.

pytest --tier campaign tests/services/test_under_torture.py     a bank of four groups for 15 minutes
"""

import json
import random

import pytest
from click.testing import CliRunner

from bloomish.cli.torture import torture

LEDGER = "tests.services.programs.ledger"


def tortured(target, seconds, faults, *options):
    arguments = [target, "--for", str(seconds), "--recovery", "90", "--format", "json", *options]
    arguments += ["--schedule", "; ".join(faults)] if faults else []
    found = json.loads(CliRunner().invoke(torture, arguments, catch_exceptions=False).stdout)
    assert (found["problems"], found["undecided"]) == ([], [])
    assert found["operations"]["ok"] > 0
    return found


def kills(victims, start, end):
    return [f"restart {node} {start}-{end}" for node in victims]


def cut_off(victims, groups, start, end):
    nodes = (f"bank{group}-{number}" for group in range(groups) for number in range(3))
    others = ",".join(node for node in nodes if node not in victims)
    return [f"partition {','.join(victims)}|{others} {start}-{end}"]


@pytest.mark.slow
def test_transfers_are_strictly_serializable_while_a_leader_dies_amid_commits():
    faults = ["partition bank1-0|bank0-0,bank0-1,bank0-2 1-2", "crash bank0-0 1.5"]
    found = tortured(f"{LEDGER}:two", 4, faults, "--size", "bank1=1")
    assert "transfer" not in found["untested"]


@pytest.mark.campaign
def test_a_bank_of_four_groups_keeps_its_total_and_answers_every_call():
    """`total` is one of the queries, and one machine always answers it with 800."""
    chance, faults = random.Random(0), []
    for start in range(5, 110, 10):
        victims = [f"bank{group}-{chance.randrange(3)}" for group in range(4)]
        dies = chance.random() < 0.75
        faults += (
            kills(victims, start, start + 3) if dies else cut_off(victims, 4, start, start + 5)
        )
    found = tortured(f"{LEDGER}:four", 120, faults)
    assert not found["untested"] and not found["operations"].get("info")


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("target", ["tests.services.programs.stock", f"{LEDGER}:two"])
def test_random_faults(target, seed):
    assert not tortured(target, 30, [], "--seed", str(seed))["untested"]
