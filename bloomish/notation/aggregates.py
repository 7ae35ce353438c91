"""Aggregates: one value for all matches of a body that agree in the head's other columns."""

from typing import Any

from bloomish import ir
from bloomish.notation.source_locations import fail
from bloomish.notation.terms import NOTHING, Aggregate, Wild, may_name_a_variable, require_value


def _make_aggregate(name: Any, value: Any = None, by: Any = None) -> Aggregate:
    terms = [None if part is None else require_value(part, f"`{name}`") for part in (value, by)]
    uses = NOTHING.union(*(term._uses for term in terms if term is not None))
    exprs = [None if term is None else term._expr for term in terms]
    return Aggregate(ir.Aggregate(name, exprs[0], exprs[1]), uses)


def _make_arg_extremum(name: Any, value: Any, by: Any) -> Aggregate:
    aggregate = _make_aggregate(name, value, by)
    if by is None:
        fail("AGG03", f"`{name}` needs `by`", f"write `{name}(value, by=time)`")
    return aggregate


@may_name_a_variable
def count(value: Any = None) -> Aggregate:
    """Count the matches of the body; `count(x)` counts the different values of x."""
    if isinstance(value, Wild):
        fail(
            "AGG04",
            "`count(_)` does not say what to count",
            "`count()` counts the matches, `count(x)` the different values of x",
        )
    return _make_aggregate("count", value)


def sum_(value: Any) -> Aggregate:
    """Add up `value` over the matches of the body."""
    return _make_aggregate("sum", value)


def min_(value: Any) -> Aggregate:
    """Take the least value."""
    return _make_aggregate("min", value)


def max_(value: Any) -> Aggregate:
    """Take the greatest value."""
    return _make_aggregate("max", value)


def avg(value: Any) -> Aggregate:
    """Take the mean over the matches of the body, as a float."""
    return _make_aggregate("avg", value)


def argmax(value: Any, by: Any = None) -> Aggregate:
    """Take the `value` of the match with the greatest `by`; of several, the greatest value."""
    return _make_arg_extremum("argmax", value, by)


def argmin(value: Any, by: Any = None) -> Aggregate:
    """Take the `value` of the match with the least `by`; of several, the least value."""
    return _make_arg_extremum("argmin", value, by)


def collect(value: Any) -> Aggregate:
    """Collect the different values into a tuple, sorted."""
    return _make_aggregate("collect", value)


def choose(value: Any) -> Aggregate:
    """Choose one of the values at random, determined by the seed."""
    return _make_aggregate("choose", value)


@may_name_a_variable
def index(value: Any, per: Any = None) -> Aggregate:
    """Rank the values from 0 and keep every row; with `per=x`, rank them for each x."""
    return _make_aggregate("index", value, per)
