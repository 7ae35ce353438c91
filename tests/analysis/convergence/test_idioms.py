"""Everyday programs that need no coordination, and their neighbours that do."""

import pytest

from bloomish import Program, check
from tests.analysis.convergence.programs import idioms

SAFE = [
    value
    for value in vars(idioms).values()
    if isinstance(value, type) and issubclass(value, Program) and value is not Program
]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("program", SAFE, ids=lambda program: program.__name__)
def test_everyday_idioms_need_no_coordination(program: type[Program]) -> None:
    report = check(program)
    assert report.verdicts
    assert {v.word for v in report.verdicts} <= {"monotone", "eventual", "snapshot"}
