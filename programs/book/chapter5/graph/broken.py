"""Show a connection without asking whether both people are still there."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "loose_end"
DIFFERENCE = """
- knows(first, second) <= links(first, second) & present(first) & present(second)
+ knows(first, second) <= links(first, second)
"""
cluster = changed(__file__, DIFFERENCE)
