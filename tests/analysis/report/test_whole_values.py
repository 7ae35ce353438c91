"""`check` says when a durable lattice value can grow without bound."""

import pytest

from bloomish.analysis.target_loading import load_for_analysis
from bloomish.runtime.evaluate.cost.cost_warnings import cost_notes

SOURCE = """\
from bloomish import *

class Keeper(Program):
    add = input({columns})
    known = table({columns}, durable={durable})
    known <= add
"""


@pytest.mark.parametrize(
    ("columns", "durable", "likelihoods"),
    [
        ("items=MapUnion(str, Max(int))", True, [True]),
        ("items=MapUnion(Address, SetUnion(str))", True, [True]),
        ("k=Key(int), items=MapUnion(str, Max(int))", True, [False]),
        ("items=MapUnion(str, Max(int))", False, []),
        ("items=MapUnion(Address, Max(int))", True, []),
        ("items=SetUnion(int)", True, []),
        ("items=ORSet(Address)", True, []),
        ("items=PNCounter", True, []),
        ("item=int", True, []),
    ],
)
def test_only_a_durable_value_without_bound_gets_a_note(tmp_path, columns, durable, likelihoods):
    (file := tmp_path / "keeper.py").write_text(SOURCE.format(columns=columns, durable=durable))
    notes = cost_notes(load_for_analysis(str(file)))
    assert [note.is_likely for note in notes] == likelihoods
    for note in notes:
        assert "whole value of items" in note.text and "one row for each" in note.fix
        assert note.span.line == 5
