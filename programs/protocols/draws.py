"""Computes `random()` for rules behind a log. The numbers are the same in every process."""

from hashlib import blake2b

from bloomish import Any, function


@function
def agreed_draw(seed: float, match: Any) -> float:
    """Return a number in [0, 1) that depends only on a command's seed and a match of a rule."""
    digest = blake2b(_text((seed, match)).encode(), digest_size=8).digest()
    return (int.from_bytes(digest, "big") >> 11) / (1 << 53)


def _text(value: object) -> str:
    """Return a value as text. Unlike `repr`, it does not depend on the order within a set."""
    if isinstance(value, frozenset):
        return "{" + ",".join(sorted(map(_text, value))) + "}"
    if isinstance(value, tuple):
        return "(" + ",".join(map(_text, value)) + ")"
    return repr(value)
