"""A node ignores the stamps of the letters that it receives."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "cause_unknown"
DIFFERENCE = """
- latest(stamp) <= Messages.letter(_, _, stamp)
"""
cluster = changed(__file__, DIFFERENCE)
