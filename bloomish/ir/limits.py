"""How large input may be.  docs/reference/limits.md states these numbers."""

LINE = 64 * 2**20
"""Characters in one line of a file."""
FILE = 256 * 2**20
"""Characters in a file that is read whole, such as a program."""
