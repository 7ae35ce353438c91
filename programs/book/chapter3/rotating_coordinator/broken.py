"""Wait for the coordinator for ever, because nobody can be sure that it is dead."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- round(n + 1) <+ turn(n, leader) & detector.suspect(leader)
"""
cluster = changed(__file__, DIFFERENCE)
