"""An invariant has the same verdict, whether it reads a table or a view of that table."""

import pytest

from bloomish import check
from tests.analysis.coordination.case_files import Case

FILES = """  server * 2:
    broken = invariant(k=int)
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
    seen(k, v) <+ a(_, k, v)
    noted <= [(1, 1)]
"""
DELETES = "noted(k, v) <- b(_, k, v)"
MISSING = "broken(k) <= seen(k, _) & notin({}(k, _))"
RULES = {
    "a table that loses rows": (False, DELETES, MISSING.format("noted")),
    "a view of it": (False, DELETES, "view(k, v) <= noted(k, v)", MISSING.format("view")),
    "a view of a view": (
        *(False, DELETES, "view(k, v) <= noted(k, v)", "second(k, v) <= view(k, v)"),
        MISSING.format("second"),
    ),
    "a view that negates": (
        *(False, "gone(k, v) <= b(_, k, v)", "view(k, v) <= noted(k, v) & notin(gone(k, v))"),
        MISSING.format("view"),
    ),
    "the whole test in a view": (
        *(False, DELETES, "view(k, v) <= seen(k, v) & notin(noted(k, _))"),
        "broken(k) <= view(k, _)",
    ),
    "a view that only grows": (
        *(True, "noted(k, v) <= b(_, k, v)", "view(k, v) <= noted(k, v)"),
        MISSING.format("view"),
    ),
}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", RULES)
def test_a_view_hides_no_violation(name):
    survives, *rules = RULES[name]
    text = FILES + "".join(f"    {rule}\n" for rule in rules)
    (invariance,) = check(Case("", text, {}).cluster()).invariants
    assert invariance.confluent == survives
