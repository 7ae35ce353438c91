"""Drop the entry with the smallest count, even if it is the own one."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "invented"
DIFFERENCE = """
- entries = sorted(time, key=lambda entry: (entry[0] != own, -entry[1], entry[0]))
+ entries = sorted(time, key=lambda entry: (-entry[1], entry[0]))
"""
cluster = changed(__file__, DIFFERENCE)
