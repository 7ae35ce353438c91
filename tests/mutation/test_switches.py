"""Several mutants share a file, and each changes only its own statement."""

from __future__ import annotations

import runpy
from functools import partial
from pathlib import Path

import pytest

from tests.mutation import switch
from tests.mutation.conditions import conditions_of, plant_conditions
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
    texts = [(file, partial(RIGHT.replace, *change)) for change in changes]
    mutants = plant(texts, wanted=lambda _: True)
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


def test_a_condition_is_only_reached_where_it_has_an_effect(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "digits.py"
    file.write_text("def is_digit(number):\n    return number >= 0 and number < 10\n")
    mutants = plant_conditions(list(conditions_of(file)))
    assert [str(one).split(" in ")[-1] for one in mutants] == [
        "is_digit\n  - number >= 0\n  + True",
        "is_digit\n  - number < 10\n  + True",
    ]
    is_digit = runpy.run_path(str(file))["is_digit"]
    for number, reached in {-1: {0}, 5: set(), 10: {1}}.items():
        switch.reached.clear()
        assert is_digit(number) == (number == 5)
        assert switch.reached == reached
    monkeypatch.setattr(switch, "_chosen", 1)
    assert is_digit(10) and not is_digit(-1)
