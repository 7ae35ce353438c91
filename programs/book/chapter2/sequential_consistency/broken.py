"""Each node orders its own flag."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "both_inside"
DIFFERENCE = """
- orders(min_(node)) <= nodes(node)
+ orders(here) <= nodes(here)
"""
cluster = changed(__file__, DIFFERENCE)
