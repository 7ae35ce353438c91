"""The bank numbers the payments as they arrive, instead of taking the payer's numbers."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "booked_twice"
DIFFERENCE = """
- payments(payer, number, amount) <= Messages.payment(_, payer, number, amount)
+ payments(payer, tick_number(), amount) <= Messages.payment(_, payer, _, amount)
"""
cluster = changed(__file__, DIFFERENCE)
