"""A node believes its own wishes at once, before they are in the log."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "leads"
DIFFERENCE = """
+ log(0, what, name, here) <= Zab.wishes(Wish(_, what, name, _))
  log(n, what, name, node) <= Zab.delivered(n, Wish(_, what, name, node))
"""
cluster = changed(__file__, DIFFERENCE)
