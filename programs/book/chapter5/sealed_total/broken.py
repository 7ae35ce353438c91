"""Announce what has been counted so far."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "corrected"
DIFFERENCE = """
- result(party, count()) <= ballots(_, _, party) & notin(open(_))
+ result(party, count()) <= ballots(_, _, party)
"""
cluster = changed(__file__, DIFFERENCE)
