"""Number the versions, instead of counting the writes of each node."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- store(key, ({here: 1}, value)) <+ put(key, value) & notin(store(key, _))
- store(key, (seen.clock().tick(here), value)) <+ put(key, value) & store(key, seen)
+ store(key, ({"": 1}, value)) <+ put(key, value) & notin(store(key, _))
+ store(key, (seen.clock().tick(""), value)) <+ put(key, value) & store(key, seen)
"""
cluster = changed(__file__, DIFFERENCE)
