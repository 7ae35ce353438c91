"""The list of equivalent mutants fits the product."""

from __future__ import annotations

import pytest

from tests.mutation.copies import ROOT
from tests.mutation.survivors import Mutant, equivalent, report


def test_equivalent_mutants_are_changes_of_lines_that_exist() -> None:
    for one in equivalent():
        text = (ROOT / one.file).read_text()
        there = all(line in text for line in one.was.splitlines())
        assert there, f"{one.file} no longer has {one.was!r}"


def test_the_report_leaves_out_what_nobody_can_notice(capsys: pytest.CaptureFixture[str]) -> None:
    survivors = [
        Mutant("a.py", 2, "zip(a, b, strict=True)", "zip(a, b, )"),
        Mutant("a.py", 3, "x < y", "x <= y"),
        Mutant("a.py", 4, 'raise Wrong("not this")', "raise Wrong(None)"),
        Mutant("a.py", 5, 'f"{a}" if a else "b"', 'f"{a}" if not a else "b"'),
    ]
    assert report(survivors, 23) == 0
    text = capsys.readouterr().out
    assert "a.py:3\n  - x < y\n  + x <= y" in text and "a.py:5" in text
    assert "a.py:2" not in text and "a.py:4" not in text
    assert "19 of 21 mutants were noticed (90%); 2 more are equivalent" in text
