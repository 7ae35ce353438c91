"""A client that changes replicas, and never sees anything older than what it has seen or written.

Source: Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994).
"""

from bloomish import (
    Address, Cluster, Key, Lex, Max, Program, _, channel, converged, ghost, here, input, invariant,
    output, roster, scratch, table, variables,
)

client, node, number, page, replica, text, version = variables(
    "client node number page replica text version"
)


class Messages(Program):
    """A page is a pair: the number of its version, and its text."""

    write = channel(to=Address, page=Lex(Max(int), Max(str)), durable=True)
    read = channel(to=Address, client=Address, number=int)
    answer = channel(to=Address, number=int, page=Lex(Max(int), Max(str)))


class Replica(Messages):
    replicas = roster("replica")
    pages = table(one=Key(int), page=Lex(Max(int), Max(str)), durable=True)
    questions = table(client=Address, number=int)

    pages <= [(1, (0, ""))]
    pages(1, page) <= Messages.write(_, page)
    Messages.write(node, page) <~ pages(1, page) & replicas(node)
    questions(client, number) <= Messages.read(_, client, number)
    Messages.answer(client, number, page) <~ questions(client, number) & pages(1, page)

    # For the claim: the replicas keep what they are given, and end with the same page.
    given = table(version=Max(int), durable=True)
    held = scratch(version=int)
    lost = invariant(version=int)
    ghost(given, held, lost)
    converged(held)

    given(page.version()) <= Messages.write(_, page)
    held(page.version()) <= pages(1, page)
    lost(version) <= given(version) & held(number) & (number < version)


class Client(Messages):
    save = input(replica=Address, version=int, text=str)
    load = input(replica=Address, number=int)
    cache = table(one=Key(int), page=Lex(Max(int), Max(str)))
    answered = table(number=int)
    got = output(number=Key(int), page=Lex(Max(int), Max(str)))

    cache(1, (version, text)) <= save(_, version, text)
    Messages.write(replica, (version, text)) <~ save(replica, version, text)
    Messages.read(replica, here, number) <~ load(replica, number)
    cache(1, page) <= Messages.answer(_, _, page)
    answered(number) <= Messages.answer(_, number, _)
    got(number, page) <= answered(number) & cache(1, page)

    # The claim: the client shows nothing older than what it has written or shown before.
    newest = table(version=Max(int))
    went_back = invariant(number=int)
    ghost(newest, went_back)

    newest(version) <+ save(_, version, _)
    newest(page.version()) <+ got(_, page)
    went_back(number) <= got(number, page) & newest(version) & (page.version() < version)


cluster = Cluster(replica=Replica * 2, client=Client).as_written()
