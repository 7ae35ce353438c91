"""Each form that needs a law of its own is free, and its unsafe twin is ordered.

Brute force judges both, so a law that is wrong cannot hide behind a twin that is safe.
"""

from typing import NamedTuple

import pytest

from bloomish import compile
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.runtime.simulation.services.call_permutations import generate_calls, try_every_order
from tests.services.random_services import machine_of

START = """
from bloomish import *

a, b, c, i, k, n, x, xs = variables("a b c i k n x xs")

class Near(Service):
"""


class Form(NamedTuple):
    """A service whose operation `f` is safe, until `unsafe` takes the place of `safe`."""

    rules: str
    safe: str
    unsafe: str


MENU = """
    dishes = table(id=Key(int), cents=int, photo=int)
    orders = table(id=Key(str), cents=int)
    f = operation(dishes=list[int])
    edit = operation(dish=int, value=int, late=True)
    dishes <= [(0, 1, 0), (1, 2, 0), (2, 3, 0)]
    orders(i, sum_(c * (n + 1))) <+ f(xs) & f.id(i) & each(k, xs, position=n) & dishes(k, c, _)
    dishes(k).set(photo=n) <+ edit(k, n)
"""
THREAD = """
    posts = table(id=Key(str), topic=int, parent=str | None)
    in_thread = reference(posts, "parent", to=posts)
    wrong = invariant(post=str)
    f = operation(topic=int, parent=str | None)
    posts <= [("root", 0, None)]
    wrong(c) <= posts(c, a, k) & posts(k, b, _) & (a != b)
    posts(i, a, k) <+ f(a, k) & f.id(i)
"""
FORMS = {
    "a sum over a list that joins a table": Form(MENU, "photo=n", "cents=n"),
    "a sum that loses a match": Form(
        MENU, "dishes(k).set(photo=n) <+ edit(k, n)", "dishes(k) <- edit(k, _)"
    ),
    "a zero sum from a list": Form(
        """
    balance = counter(user=int)
    net = scratch(cents=int)
    wrong = invariant(cents=int)
    f = operation(payer=int, shares=list[tuple[int, int]])
    net(sum_(n)) <= balance(_, n)
    balance.add(b, -n) <+ f(_, xs) & each(b, n, xs, position=_)
    balance.add(a, n) <+ f(a, xs) & each(_, n, xs, position=_); wrong(n) <= net(n) & (n != 0)
""",
        "balance.add(a, n) <+ f(a, xs) & each(_, n, xs, position=_); wrong(n) <= net(n) & (n != 0)",
        "wrong(n) <= net(n) & (n < -3)",
    ),
    "a reference to its own table": Form(
        THREAD, "posts(k, b, _) & (a != b)", "posts(b, _, k) & (b != c) & (k != None)"
    ),
    "None equals None": Form(
        THREAD, "posts(k, b, _) & (a != b)", "posts(b, a, k) & (b != c) & (k == None)"
    ),
    "an id through a scratch": Form(
        """
    notes = table(id=Key(str), call=str)
    new = scratch(id=str)
    f = operation(name=str, n=int)
    new("n-" + i) <= f(_, n) & f.id(i) & (n > 1)
    new("n-" + i) <= f(x, n) & f.id(i) & (n <= 1)
    notes(k, i) <+ f.id(i) & new(k)
""",
        "i) <= f(x, n)",
        "x) <= f(x, n)",
    ),
    "a size in a bounded counter": Form(
        """
    stored = counter()
    wrong = invariant(n=int)
    f = operation(data=bytes)
    stored <= [(1,)]
    wrong(n) <= stored(n) & (n < 0)
    stored.add(size(x)) <+ f(x)
""",
        "size(x)",
        "size(x) - 2",
    ),
}


def judged(rules):
    """Return whether the prover frees `f`, and what brute force holds against that."""
    names = {"__name__": "near"}
    exec(START + rules, names)
    machine = machine_of(names["Near"])
    tries = (
        try_every_order(machine, ["f"], generate_calls(machine, 2, seed), 8) for seed in range(6)
    )
    found = next((one for one in tries if one.refuted or not one.pairs), None)
    assert found is None or found.pairs
    return "f" in free_operations(compile(names["Near"])), found and found.refuted


@pytest.mark.slow
@pytest.mark.parametrize("name", FORMS)
def test_a_form_is_free_and_its_twin_is_ordered(name):
    rules, safe, unsafe = FORMS[name]
    assert judged(rules) == (True, None)
    is_free, refutation = judged(rules.replace(safe, unsafe))
    assert refutation and not is_free
