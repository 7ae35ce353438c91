"""Replicas notice that a function computes with another Decimal."""

from decimal import Decimal

from bloomish.runtime.node.digests import code_digest

TAX = Decimal("1.19")


def gross(price: Decimal | None) -> int:
    return int(price * TAX)


def cents(price: int) -> int:
    return int(price * TAX)


def test_a_constant_counts_unless_an_earlier_release_has_left_it_out(monkeypatch):
    before = code_digest(gross), code_digest(cents)
    monkeypatch.setitem(globals(), "TAX", Decimal("1.07"))
    assert code_digest(gross) != before[0] and code_digest(cents) == before[1]
