"""A removal hits every addition of the same thing, seen or not."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "addition_lost"
DIFFERENCE = """
- items(item) <= known(item, _, gone) & not_(gone)
+ items(item) <= known(item, _, gone) & not_(gone) & notin(known(item, _, True))
"""
cluster = changed(__file__, DIFFERENCE)
