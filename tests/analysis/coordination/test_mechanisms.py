"""Each mechanism has a whole record."""

from importlib.util import find_spec
from typing import get_args

import pytest

from bloomish.analysis.coordination.mechanisms import FORCED, MECHANISMS
from bloomish.analysis.coordination.plan import Mechanism


def test_each_kind_of_insertion_has_a_record():
    assert {one.name for one in MECHANISMS} == {*get_args(Mechanism)}
    assert FORCED.keys() == {"paxos", "2pc", "seal", "fifo"}


@pytest.mark.parametrize("record", MECHANISMS, ids=lambda one: one.name)
def test_a_record_names_its_proof_and_its_judge(record):
    assert find_spec(f"bloomish.analysis.{record.proof}")
    assert find_spec(f"bloomish.runtime.simulation.coordinated.{record.judge}")
    before = MECHANISMS[MECHANISMS.index(record) - 1]
    assert record.wanted or record.insert is before.insert
