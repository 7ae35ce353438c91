"""A text that several people write at once.

Each word knows the word after which it was written. So the words form a tree, and the text is the
walk through it, newest branch first.

Sources: Roh et al., "Replicated Abstract Data Types: Building Blocks for Collaborative
Applications" (2011), "RGA"; Grishchenko, "Deep Hypertext with Embedded Revision Control" (2010).
"""

from bloomish import (
    Address, Any, Bool, Cluster, Max, Program, _, channel, collect, converged, either, function,
    ghost, here, index, input, invariant, not_, output, roster, scratch, table, variables,
)

after, gone, other, parts, path, person, place, time, who, word = variables(
    "after gone other parts path person place time who word"
)


@function
def joined(parts: Any) -> str:
    return " ".join(word for place, word in parts if place > 0)


@function
def mark(author: Address, place: int, word: str) -> str:
    """Return what tells apart, and orders, the words that an author writes in one tick."""
    return f"{author} {place:09} {word}"


class Person(Program):
    people = roster("person")
    write = input(place=int, word=str)              # after this many words of the text
    erase = input(place=int)
    tell = channel(to=Address, time=int, who=str, after=Any, word=str, gone=Bool)

    words = table(time=int, who=str, after=Any, word=str, gone=Bool, durable=True)
    clock = table(time=Max(int))
    walk = scratch(word=Any, path=Any)
    shown = scratch(place=int, id=Any, word=str)
    lines = scratch(parts=Any)
    text = output(text=str)
    converged(text)

    # A word is known by its time and its author's mark. The first one is the start of the text.
    words <= [(0, "", (), "", False)]
    words(time + 1, mark(here, place, word), after, word, False) <+ (
        write(place, word) & clock(time) & shown(place, after, _)
    )
    words(time, who, after, word, True) <+ (
        erase(place) & shown(place, (time, who), _) & words(time, who, after, word, _)
    )
    words(time, who, after, word, gone) <= tell(_, time, who, after, word, gone)
    tell(person, time, who, after, word, gone) <~ (
        words(time, who, after, word, gone) & people(person)
    )
    clock(time) <= words(time, _, _, _, _)

    # The path of a word goes on from the path of the word before it. Sorted paths are the text.
    walk((time, who), ()) <= words(time, who, (), _, _)
    walk((time, who), path + ((0 - time, who),)) <= (
        words(time, who, after, _, _) & walk(after, path)
    )
    shown(index(path), (time, who), word) <= (
        words(time, who, _, word, gone) & walk((time, who), path) & either(not_(gone), time == 0)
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


cluster = Cluster(person=Person * 3)
