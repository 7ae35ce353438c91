"""A link delivers each message at once, so a marker can overtake a payment."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "miscounted"
DIFFERENCE = """
- deliver(sender, number, message) <= waiting(sender, number, message) & taken(sender, number)
+ deliver(sender, number, message) <= waiting(sender, number, message)
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.book.lib.fifo")
