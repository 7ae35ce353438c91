"""A service with an ordered call whose scratch is large for some words."""

from bloomish import Cluster, Service, const, count, operation, scratch, table, variables

a, b, n, word = variables("a b n word")


# fmt: off
class Bulky(Service, offline=True):
    digits = const(digit=int)
    notes = table(word=str)
    sifted = table(word=str)
    sizes = table(word=str, pairs=int)
    note = operation(word=str)
    sift = operation(word=str, ordered=True)
    pairs = scratch(word=str, a=int, b=int)
    size = scratch(word=str, pairs=int)

    digits <= [(digit,) for digit in range(320)]
    notes(word) <+ note(word)
    sifted(word) <+ sift(word)
    pairs(word, a, b) <= sift(word) & (word < "m") & digits(a) & digits(b)
    size(word, count()) <= pairs(word, a, b)
    sizes(word, n) <+ size(word, n)
# fmt: on


cluster = Cluster(replica=Bulky * 3)
