"""Replicas notice that a function computes with another Decimal."""

from decimal import Decimal

from bloomish.runtime.node.replica.code_digests import code_digest, known_digests

TAX = Decimal("1.19")


def gross(price: Decimal | None) -> int:
    return int(price * TAX)


def cents(price: int) -> int:
    return int(price * TAX)


def test_a_constant_counts_whatever_the_signature_says(monkeypatch):
    before = code_digest(gross), code_digest(cents)
    monkeypatch.setitem(globals(), "TAX", Decimal("1.07"))
    assert code_digest(gross) != before[0] and code_digest(cents) != before[1]


def test_the_digests_that_release_0_2_has_stored_are_recognised():
    assert "ast:f8af1565cf31" in known_digests(gross) and "ast:2ce5c59b0aa3" in known_digests(cents)
