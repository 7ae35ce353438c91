"""A participant in doubt waits for the coordinator, as in two-phase commit."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- done(tx, verdict) <+ says(tx, _, verdict) & notin(awaited(tx)) & notin(done(tx, _))
"""
cluster = changed(__file__, DIFFERENCE)
