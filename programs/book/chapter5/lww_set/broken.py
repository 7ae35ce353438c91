"""Forget when a thing was removed."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "still_there"
DIFFERENCE = """
- known(item, Change(time, False)) <= remove(item, time)
+ known(item, Change(0, False)) <= remove(item, _)
"""
cluster = changed(__file__, DIFFERENCE)
