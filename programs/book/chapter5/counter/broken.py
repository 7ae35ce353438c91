"""All nodes change the same row, and the greater number wins."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- me(here) <= nodes(here)
+ me("everybody") <= nodes(here)
"""
cluster = changed(__file__, DIFFERENCE)
