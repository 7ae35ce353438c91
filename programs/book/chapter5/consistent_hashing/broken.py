"""A node gets its places by its rank among the members, not by its name."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "needless_move"
DIFFERENCE = """
- places(place_of(node, number), node) <= member(node) & numbers(number)
+ ranks = scratch(rank=int, node=Address)
+ ranks(index(node), node) <= member(node)
+ places(place_of("rank", PLACES * place + number), node) <= ranks(place, node) & numbers(number)
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.book.lib.ring")
