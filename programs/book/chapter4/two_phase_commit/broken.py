"""A participant that hears nothing of the coordinator gives up, although it has voted yes."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "committed"
DIFFERENCE = """
  outcome(tx, False) <= voted(tx, _, False)
+ outcome(tx, False) <+ in_doubt(tx, coordinator) & Commit.detector.suspect(coordinator)
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.two_phase_commit")
