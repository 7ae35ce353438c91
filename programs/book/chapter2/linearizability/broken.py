"""Answer at once, with the last write that this node knows."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_read"
DIFFERENCE = """
- latest(number, max_(last)) <= reads(n, number) & writes(last, _, _, _) & (last < n)
+ latest(number, max_(last)) <= read(number) & writes(last, _, _, _)
"""
cluster = changed(__file__, DIFFERENCE)
