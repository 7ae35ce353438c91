"""Additions carry no tag, so two of them look like one that was repeated."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- changes(item, (here, request), 1) <= add(request, item)
+ changes(item, ("anybody", ""), 1) <= add(_, item)
"""
cluster = changed(__file__, DIFFERENCE)
