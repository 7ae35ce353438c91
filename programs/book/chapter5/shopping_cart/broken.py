"""Print the bill from what is there, even if some of the listed requests are missing."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "corrected"
DIFFERENCE = """
- for chosen in product(*(known.get(request, ()) for request in listed)):
+ for chosen in product(*(known[request] for request in listed if request in known)):
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.cart")
