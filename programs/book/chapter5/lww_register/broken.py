"""Leave out the time, so that something else must decide: the name of the replica."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "earlier_wins"
DIFFERENCE = """
- known(user, ((now(), here), text)) <= write(user, text)
+ known(user, ((0.0, here), text)) <= write(user, text)
"""
cluster = changed(__file__, DIFFERENCE)
