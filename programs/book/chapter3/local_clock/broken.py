"""Read the time of day instead."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "wrong_length"
DIFFERENCE = """
- clock(1, max_(beats * 0.1)) <+- beat(beats)     # after a pause, several beats share a tick
+ clock(1, now()) <+- beat(_)
"""
cluster = changed(__file__, DIFFERENCE)
