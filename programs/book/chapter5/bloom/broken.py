"""The links are a scratch, so a station forgets them after each tick."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- link = table(start=str, end=str, durable=True)
+ link = scratch(start=str, end=str)

- tell(station, start, end) <~ link(start, end) & stations(station)
+ tell(station, start, end) <~ build(start, end) & stations(station)
"""
cluster = changed(__file__, DIFFERENCE)
