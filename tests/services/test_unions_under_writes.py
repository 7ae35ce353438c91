"""Unions in views and invariants, kept zeros and failing bounds agree with one machine."""

import pytest

from tests.services import lockstep
from tests.services.random_services import loaded

SOURCE = """\
from bloomish import *

a, b, c, i, m, n, u, x = variables("a b c i m n u x")

class Pays(Service):
    users = table(id=Key(int), level=int)
    pays = table(id=Key(int), payer=int, payee=int, cents=int | None)
    join = operation(id=int, level=int)
    pay = operation(id=int, payer=int, payee=int, cents=int | None)
    leave, undo = (operation(id=int) for name in "12")
    users <+- join
    pays <+- pay
    users(u) <- leave(u)
    pays(i) <- undo(i)

    deals, largest, total, paid = (scratch(user=Key(int), n=int) for name in "1234")
    deals(u, count()) <= users(u, _) & pays(i, a, b, c) & either(a == u, b == u)
    largest(u, max_(c)) <= users(u, _) & pays(i, a, b, c) & either(a == u, b == u)
    total(u, sum_(c)) <= users(u, _) & pays(i, a, b, c) & either(a == u, b == u)
    paid(u, count()) <= users(u, _) & or_zero(pays(_, u, _, _))
    barred = invariant(user=int)
    barred(u) <= users(u, 2) & pays(_, a, b, 1) & either(a == u, b == u)

    facts = query(user=int).returns(deals=int, largest=int, total=int)
    facts.answer(n, m, c) <= facts(u) & deals(u, n) & largest(u, m) & total(u, c)
    least = query(user=int).returns(id=int)
    least.answer(min_(i)) <= least(u) & pays(i, a, b, _) & either(a == u, b == u)
    payers = query().returns(n=int, user=int).first(2, by="n")
    payers.answer(n, u) <= paid(u, n)
    some = query(x=int).returns(user=int, total=int)
    some.answer(u, n) <= some(x) & total(u, n) & (n > 1) & (u < 4 // x)
    page = query(x=int).returns(id=int, cents=int).first(2, by="-id")
    page.answer(i, max_(c)) <= page(x) & pays(i, a, b, c) & either(a == x, b < x)
"""


@pytest.mark.slow
def test_each_call_agrees_with_one_machine(monkeypatch):
    monkeypatch.setattr(lockstep, "generated", lambda *_: (SOURCE, loaded(SOURCE, "Pays")))
    monkeypatch.setattr(lockstep, "ROUNDS", 20)
    found, counts = lockstep.judge([0])
    assert not found and counts["answers with rows"] and counts["later pages"]
