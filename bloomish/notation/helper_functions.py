"""Functions for what Python's syntax cannot say in a rule: `when`, `greatest`, `one_of`, ..."""

from collections.abc import Callable, Sequence
from typing import Any

from bloomish import ir
from bloomish.notation.source_locations import fail
from bloomish.notation.terms import Condition, Term, either, lift, require_value, when


def _balanced_fold(terms: Sequence[Term], combine: Callable[[Term, Term], Term]) -> Term:
    """Combine terms in a balanced tree, so that a long list gives no deep expression."""
    if len(terms) == 1:
        return terms[0]
    half = len(terms) // 2
    return combine(_balanced_fold(terms[:half], combine), _balanced_fold(terms[half:], combine))


def greatest(first: Any, second: Any, *more: Any) -> Term:
    """Return the greatest of these values: `greatest(n, 0)`.  The aggregate is `max_`."""
    terms = [require_value(value, "`greatest`") for value in (first, second, *more)]
    return _balanced_fold(terms, lambda a, b: when(a < b, b, a))


def least(first: Any, second: Any, *more: Any) -> Term:
    """Return the least of these values: `least(n, 100)`.  The aggregate is `min_`."""
    terms = [require_value(value, "`least`") for value in (first, second, *more)]
    return _balanced_fold(terms, lambda a, b: when(b < a, b, a))


def one_of(value: Any, values: Any) -> Term:
    """Hold if the value is among the values: `one_of(state, ["paid", "sent"])`."""
    term = require_value(value, "`one_of`")
    if isinstance(values, Term):
        return values.contains(term)
    if isinstance(values, range):
        bounds = f"({values.start} <= {term!r}) & ({term!r} < {values.stop})"
        fix = bounds if values.step == 1 else f"one_of({term!r}, [*{values!r}])"
        fail("TYP14", f"`one_of` takes a list of values, not {values!r}", f"write `{fix}`")
    if not isinstance(values, (list, tuple, set, frozenset)):
        fail(
            "TYP14",
            f"`one_of` takes a list of values, not {values!r}",
            f"write `one_of({term!r}, [{values!r}])`",
        )
    tests: list[Term] = [term == alternative for alternative in values]
    if isinstance(values, (set, frozenset)):
        tests.sort(key=repr)  # the order of a set differs from run to run
    return _balanced_fold(tests, either) if tests else Condition(ir.Const(False))


def joined(separator: Any, texts: Any) -> Term:
    """Join a tuple of texts: `joined(", ", names)` is Python's `", ".join(names)`."""
    return lift(separator).join(texts)


def formatted(template: str, *values: Any) -> Term:
    """Put values into a text: `formatted("{}: {:.2f}", item, price)` is Python's `str.format`."""
    return lift(template).format(*values)
