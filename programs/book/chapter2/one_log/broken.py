"""A node believes its own wishes at once, before they are in the log."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "leads"
DIFFERENCE = """
+ log(0, field(change, 1, str), field(change, 2, str), here) <= Zab.wishes(change)
  log(n, field(change, 1, str), field(change, 2, str), field(change, 3, Address)) <= (
"""
cluster = changed(__file__, DIFFERENCE)
