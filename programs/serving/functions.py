"""The Python functions of the protocol's rules.

They stand apart from the rules, so a node with a remembered program need not build the rules again.
"""

from hashlib import blake2b
from typing import Any

from bloomish import function
from bloomish.programs.log.rounds import size_of

LARGEST = 1 << 20
"""About how many bytes a bundle may have, and so a call that is answered early."""


@function
def fitting(sizes: Any, last: int) -> int:
    """Return the last number that a bundle covers, given sorted pairs (number, size)."""
    total = 0
    for number, size in sizes:
        total += size
        if total > LARGEST:
            return int(number) - 1
    return last


@function
def weight(value: Any) -> int:
    """Return about how many bytes a pending call with these rows and writes has."""
    return 100 + len(repr(value).encode())


@function
def key_of(value: Any) -> str:
    """Return a 128-bit hash of a value."""
    return blake2b(repr(value).encode(), digest_size=16).hexdigest()


@function
def too_large_to_carry(value: Any) -> bool:
    """Return whether a value has more bytes than a command may have."""
    return size_of(value) > LARGEST
