"""Additions carry no tag, so two of them look like one that was repeated."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "uncounted"
DIFFERENCE = """
- changes(item, (here, now()), 1) <= add(item)
+ changes(item, ("anybody", 0.0), 1) <= add(item)
"""
cluster = changed(__file__, DIFFERENCE)
