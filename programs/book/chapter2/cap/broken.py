"""Available, not consistent: a node is content with itself, and tells the others when it can."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_read"
DIFFERENCE = """
- quorum(size(members) // 2 + 1) <= members(here)
+ quorum(1) <= members(here)
"""
cluster = changed(__file__, DIFFERENCE)
