"""The explorer does not count the firings of a timer, and says so where that matters."""

from pathlib import Path

import pytest

from bloomish.cli.main import run

PROGRAM = """
from bloomish import Program, _, invariant, periodic, variables

(n,) = variables("n")

class Alarm(Program):
    beat = periodic(1)
    late = invariant(n=int)

    {rule}
"""


@pytest.mark.parametrize(
    ("rule", "is_bounded"),
    [("late(n) <= beat(n) & (n == 2)", True), ("late(n) <= beat(_) & late(n)", False)],
)
def test_a_rule_that_waits_for_a_later_firing_is_not_called_explored(
    rule: str, is_bounded: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / f"alarm_{is_bounded}.py"
    file.write_text(PROGRAM.format(rule=rule))
    run(["explore", str(file)])
    said = capsys.readouterr().out
    assert "states" in said
    assert ("limit reached: every firing of beat has the number 1" in said) == is_bounded
