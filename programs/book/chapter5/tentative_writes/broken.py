"""Take a room for booked as soon as one has asked for it."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "double_booked"
DIFFERENCE = """
- certainly(room, who) <= taken(room, who)
+ certainly(room, who) <= requests(_, room, who)
"""
cluster = changed(__file__, DIFFERENCE)
