"""A text that several people write at once.

Each word knows the word after which it was written. So the words form a tree, and the text is the
walk through it, newest branch first.

Sources: Roh et al., "Replicated Abstract Data Types: Building Blocks for Collaborative
Applications" (2011), "RGA"; Grishchenko, "Deep Hypertext with Embedded Revision Control" (2010).
"""

from bloomish import (
    Address, Any, Bool, Cluster, Max, Program, _, channel, collect, converged, function, ghost,
    here, index, input, invariant, max_, not_, output, roster, scratch, table, variables,
)

after, gone, last, other, parts, path, person, place, rank, time, who, word = variables(
    "after gone last other parts path person place rank time who word"
)


@function
def joined(parts: Any) -> str:
    return " ".join(word for place, word in parts if place > 0)


class Person(Program):
    people = roster("person")
    write = input(place=int, word=str)              # after this many words of the text
    erase = input(place=int)
    tell = channel(to=Address, time=int, who=Address, after=Any, word=str, gone=Bool)

    words = table(time=int, who=Address, after=Any, word=str, gone=Bool, durable=True)
    length = scratch(words=int)
    new = scratch(rank=int, place=int, word=str)
    behind = scratch(rank=int, place=int)
    clock = table(time=Max(int))
    walk = scratch(word=Any, path=Any)
    shown = scratch(place=int, id=Any, word=str)
    lines = scratch(parts=Any)
    text = output(text=str)
    converged(text)

    # Words that share a tick get different times. A place outside the text stands for the start or
    # the end of the text.
    length(max_(place)) <= shown(place, _, _)
    new(index((0 - place, word)), place, word) <= write(place, word)
    behind(rank, 0) <= new(rank, place, _) & (place < 0)
    behind(rank, place) <= new(rank, place, _) & length(last) & (place >= 0) & (place <= last)
    behind(rank, last) <= new(rank, place, _) & length(last) & (place > last)

    # A word's id is its time and its author. The empty word at time 0 marks the start of the text.
    words <= [(0, "", (), "", False)]
    words(time + 1 + rank, here, after, word, False) <+ (
        new(rank, _, word) & behind(rank, place) & clock(time) & shown(place, after, _)
    )
    words(time, who, after, word, True) <+ (
        erase(place) & (place > 0) & shown(place, (time, who), _) & words(time, who, after, word, _)
    )
    words(time, who, after, word, gone) <= tell(_, time, who, after, word, gone)
    tell(person, time, who, after, word, gone) <~ (
        words(time, who, after, word, gone) & people(person)
    )
    clock(time) <= words(time, _, _, _, _)

    # A word's path extends the path of the word that it was put after. Sort by path for the text.
    walk((time, who), ()) <= words(time, who, (), _, _)
    walk((time, who), path + ((0 - time, who),)) <= (
        words(time, who, after, _, _) & walk(after, path)
    )
    shown(index(path), (time, who), word) <= (
        words(time, who, _, word, gone) & not_(gone) & walk((time, who), path)
    )
    lines(collect((place, word))) <= shown(place, _, word)
    text(joined(parts)) <= lines(parts)

    # The claim: a word stands behind the word after which it was written.
    jumped = invariant(word=str)
    ghost(jumped)

    jumped(word) <= (
        words(time, who, after, word, _) & shown(place, (time, who), _) & shown(other, after, _)
        & (place <= other)
    )


cluster = Cluster(person=Person * 3).as_written()
