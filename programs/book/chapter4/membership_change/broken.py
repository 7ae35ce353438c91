"""A decision always needs three replicas, even if some have left."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- return len(replicas) // 2 + 1
+ return 3
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.log.functions")
