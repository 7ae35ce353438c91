"""Delete a removed thing, instead of marking it as gone."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "came_back"
DIFFERENCE = """
- known(item, True) <= remove(item) & known(item, _)
+ known(item, gone) <- remove(item) & known(item, gone)
"""
cluster = changed(__file__, DIFFERENCE)
