"""Followers are stored at several nodes, and some of these may be out of reach.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 3.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, SetUnion, _, channel, each, ghost, here, input, invariant,
    notin, output, roster, scratch, size, table, variables,
)

answered, asker, follower, followers, n, name, node = variables(
    "answered asker follower followers n name node"
)


class Messages(Program):
    ask = channel(to=Address, asker=Address, name=str)
    answer = channel(to=Address, part=Address, name=str, followers=SetUnion(str))


class Part(Messages):
    follow = input(name=str, follower=str)
    follows = table(name=Key(str), followers=SetUnion(str))

    asked = table(asker=Address, name=str)

    follows(name, {follower}) <= follow(name, follower)
    asked(asker, name) <= Messages.ask(_, asker, name)
    follows(name, set()) <= asked(_, name)      # "none" is an answer, too
    Messages.answer(asker, here, name, followers) <~ asked(asker, name) & follows(name, followers)

    # For the claim: a part keeps each follower.
    pre = table(name=str, follower=str)
    post = scratch(name=str, follower=str)
    ghost(pre, post)

    pre <= follow
    post(name, follower) <= follows(name, followers) & each(follower, followers)


class Asker(Messages):
    parts = roster("part")
    question = input(name=str)
    asked = table(name=str)
    heard = table(name=Key(str), parts=SetUnion(Address))
    known = table(name=Key(str), followers=SetUnion(str))
    at_least = output(name=Key(str), count=Max(int))
    exactly = output(name=str, count=int)

    asked <= question
    Messages.ask(node, here, name) <~ asked(name) & parts(node)
    heard(name, {node}) <= Messages.answer(_, node, name, _)
    known(name, followers) <= Messages.answer(_, _, name, followers)
    at_least(name, size(followers)) <= known(name, followers)
    exactly(name, size(followers)) <= (
        known(name, followers) & heard(name, answered) & (size(answered) == size(parts))
    )

    # The claim: a count is called exact only after all parts have answered, and in the end it is.
    answers = table(name=str, part=Address)
    guessed = invariant(name=str, missing=Address)
    pre = table(name=str)
    post = scratch(name=str)
    ghost(answers, guessed, pre, post)

    answers(name, node) <= Messages.answer(_, node, name, _)
    guessed(name, node) <= exactly(name, _) & parts(node) & notin(answers(name, node))
    pre <= question
    post(name) <= exactly(name, _)

    # An exact count is never below the number of followers that a single part reports.
    too_few = invariant(name=str)
    ghost(too_few)

    too_few(name) <= (
        Messages.answer(_, _, name, followers) & exactly(name, n) & (n < size(followers))
    )


cluster = Cluster(part=Part * 3, asker=Asker).as_written()
