"""Barriers: reads (*questions*) that wait at the same time share one entry of a log.

A question must see everything that was acknowledged before it was asked. So a replica sends a
*mark*, a command that does nothing, through the log. When the mark comes back, the replica has
applied all those earlier writes. Then its own copy answers all questions that were waiting when the
mark left. Later questions wait for the next mark.

A program that embeds `Barrier` derives `ask`, and answers the questions in `ready`. It sends each
tag of `sent` through the log, and derives `back` when the tag returns. A mark can get lost if the
replica takes the state from another one instead of the log. So it is sent again after a while.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 6.4, for reads that share
the cost of one round.
"""

from bloomish import (
    Any, Key, Program, _, min_, notin, periodic, protocol, scratch, table, variables,
)

question, request, tag = variables("question request tag")


class Barrier(Program):
    protocol(by="the place of each mark in the log")

    ask = scratch(request=str, question=Any)
    ready = scratch(request=str, question=Any)
    sent = scratch(tag=str)
    back = scratch(tag=str)

    late = periodic(1.0)
    waiting = table(request=Key(str), question=Any)
    marked = table(tag=Key(str), request=Key(str), question=Any)    # waits for the return of `tag`
    first = scratch(request=str)
    new = scratch(tag=str)

    waiting(request, question) <= ask(request, question)
    first(min_(request)) <= waiting(request, _) & notin(marked(_, _, _))
    new("mark " + request) <= first(request)
    marked(tag, request, question) <+ new(tag) & waiting(request, question)
    waiting(request, question) <- new(_) & waiting(request, question)
    sent(tag) <= new(tag)
    sent(tag) <= late(_) & marked(tag, _, _)

    ready(request, question) <= back(tag) & marked(tag, request, question)
    marked(tag, request, question) <- back(tag) & marked(tag, request, question)
