"""Expect a heartbeat every 0.1 s, and learn nothing from the last ones."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "false_alarm"
DIFFERENCE = """
- phi((now() - last) * WINDOW / (last - first) * 0.434) <= (
+ phi((now() - last) / 0.1 * 0.434) <= (
"""
cluster = changed(__file__, DIFFERENCE)
