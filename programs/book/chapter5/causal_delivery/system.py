"""A chat in which nobody reads an answer before the question.

Source: Birman, Joseph, "Reliable Communication in the Presence of Failures" (TOCS 1987).
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, SetUnion, _, channel, converged, each, function, ghost,
    input, invariant, notin, output, roster, scratch, table, variables,
)

after, other, person, text, texts = variables("after other person text texts")


@function(monotone=True)
def all_read(after: Any, texts: SetUnion(str)) -> bool:
    """Return whether the reader has read all that comes before a message."""
    return set(after) <= set(texts)


class Person(Program):
    people = roster("person")
    say = input(text=str)
    tell = channel(to=Address, text=str, after=Any, durable=True)
    arrived = table(text=str, after=Any, durable=True)
    read = table(one=Key(int), texts=SetUnion(str), durable=True)
    chat = output(text=str)

    read <= [(1, ())]
    tell(person, text, texts) <~ say(text) & read(1, texts) & people(person)
    arrived(text, after) <= tell(_, text, after)
    read(1, {text}) <= arrived(text, after) & read(1, texts) & all_read(after, texts)
    chat(text) <= read(1, texts) & each(text, texts)

    # The claim: a message is shown only together with all that its author had read.
    missing = scratch(text=str, after=Any)
    explained = scratch(text=str)
    too_early = invariant(text=str)
    ghost(missing, explained, too_early)
    converged(chat)

    missing(text, after) <= arrived(text, after) & each(other, after) & notin(chat(other))
    explained(text) <= arrived(text, after) & notin(missing(text, after))
    too_early(text) <= chat(text) & notin(explained(text))

    # Each person's own messages appear in that person's chat.
    pre = table(text=str)
    post = scratch(text=str)
    ghost(pre, post)

    pre <= say
    post <= chat


cluster = Cluster(person=Person * 3).as_written()
