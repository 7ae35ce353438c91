"""A single replica counts as a majority."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "two_owners"
DIFFERENCE = """
- decided(e, n) <= backed(e, n, many) & (many > size(members) / 2)
+ decided(e, n) <= backed(e, n, many) & (many > 0)
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.book.chapter4.zab.system")
