"""Stamp each version with the time of the clock alone."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "write_lost"
DIFFERENCE = """
- stamp(key, field(seen.stamp(), 0, float) + 0.000001) <= put(key, _) & store(key, seen)
"""
cluster = changed(__file__, DIFFERENCE)
