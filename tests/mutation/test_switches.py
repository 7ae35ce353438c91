"""Several mutants share a file, and each changes only its own statement."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

from tests.mutation import switch
from tests.mutation.functions import plant

RIGHT = '''"""A module."""
from __future__ import annotations

def sign(number):
    if number > 0:
        return 1
    elif number < 0:
        return -1
    return 0
'''


def test_only_the_mutant_that_is_switched_on_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "signs.py"
    file.write_text(RIGHT)
    changes = [("> 0", ">= 0"), ("< 0", "<= 0"), ("-1", "-2")]
    mutants = plant((file, lambda change=change: RIGHT.replace(*change)) for change in changes)
    assert [(one.line, one.becomes) for one in mutants] == [
        (5, "if number >= 0:"),
        (7, "elif number <= 0:"),
        (8, "return -2"),
    ]
    sign = runpy.run_path(str(file))["sign"]
    for chosen, signs in {-1: [-1, 0, 1], 0: [-1, 1, 1], 1: [-1, -1, 1], 2: [-2, 0, 1]}.items():
        monkeypatch.setattr(switch, "_chosen", chosen)
        assert [sign(number) for number in (-5, 0, 5)] == signs
    switch.reached.clear()
    sign(0)
    assert switch.reached == {0, 1}
