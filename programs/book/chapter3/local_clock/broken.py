"""Read the time of day instead."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "wrong_length"
DIFFERENCE = """
- clock(1, beats * 0.1) <= beat(beats)
+ clock(1, now()) <= beat(_)
"""
cluster = changed(__file__, DIFFERENCE)
