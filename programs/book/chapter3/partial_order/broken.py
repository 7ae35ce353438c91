"""Force a total order: of all versions without a successor, only the greatest name counts."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "work_lost"
DIFFERENCE = """
- heads(version) <= parent(version, _) & notin(before(version, _))
+ heads(max_(version)) <= parent(version, _) & notin(before(version, _))
"""
cluster = changed(__file__, DIFFERENCE)
