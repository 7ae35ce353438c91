"""A new primary begins with its own log, and asks nobody for theirs."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "two_commands"
DIFFERENCE = """
- log((v, field(best, 1, int), field(best, 2, Any))) <+ (
+ log((v, n, entries)) <+ has(_, n, entries) & (
"""
cluster = changed(__file__, DIFFERENCE)
