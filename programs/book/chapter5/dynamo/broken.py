"""All nodes stay on the ring, dead or alive."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- ring.member <= alive
+ ring.member <= nodes
"""
cluster = changed(__file__, DIFFERENCE)
