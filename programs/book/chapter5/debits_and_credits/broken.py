"""Each branch writes down the new balance, and the last write wins."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- changes(here, number, amount) <= change(number, amount)
+ changes(here, number, n + amount) <+ change(number, amount) & balance(n)

- balance(sum_(amount)) <= changes(_, _, amount)
+ balance(argmax(amount, by=(number, teller))) <= changes(teller, number, amount)
"""
cluster = changed(__file__, DIFFERENCE)
