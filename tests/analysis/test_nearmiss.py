"""The near misses of every inference rule keep the promises of their verdicts."""

import pytest

from tests.analysis.nearmiss.campaign import GENERATORS, explore_rule, table
from tests.analysis.nearmiss.explored import Fate

PROGRAMS = 20
STATES = 300
CAMPAIGN = 100
"""Programs per rule."""


@pytest.mark.slow
def test_near_misses() -> None:
    _explore("r4", PROGRAMS)


@pytest.mark.campaign
@pytest.mark.parametrize("rule", GENERATORS)
def test_near_misses_campaign(rule: str) -> None:
    _explore(rule, CAMPAIGN)


def _explore(rule: str, programs: int) -> None:
    """Fail on a contradiction, and if the generator finds no safe or no dangerous programs."""
    tally = explore_rule(rule, range(programs), STATES)
    broken = [
        f"--seed {seed}\n{found}"
        for seed, found in tally.notable
        if found.fate is Fate.CONTRADICTION
    ]
    assert not broken, broken[0]
    counted = table({rule: tally})
    assert tally.fates[Fate.SAFE], f"no program is safe:\n{counted}"
    assert tally.fates[Fate.FLAGGED], f"no near miss is dangerous:\n{counted}"
