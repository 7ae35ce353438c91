"""How large SQL and its templates may be. docs/reference/limits.md states these numbers."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

TEMPLATE_SECONDS = 5
"""The limit on the processor time for rendering one template."""
TEMPLATE_MEMORY = 1500 * 2**20
"""The limit on the memory, in bytes, of the process that renders templates."""
TEMPLATE_SIZE = 1_000_000
"""The maximum number of characters of SQL that one template may produce."""
BRACKETS = 100
"""The deepest nesting of brackets."""
DEPTH = 500
"""The maximum depth of a statement's syntax tree.  A chain of AND, OR or UNION counts as a few
levels."""
EXPRESSION = 5_000
"""The maximum number of parts of an expression, after the aliases of its SELECT list are
expanded."""


@contextmanager
def deep_recursion() -> Iterator[None]:
    """Let Python recurse as deeply as a statement within the limits needs."""
    before = sys.getrecursionlimit()
    sys.setrecursionlimit(max(before, 12 * DEPTH))
    try:
        yield
    finally:
        sys.setrecursionlimit(before)
