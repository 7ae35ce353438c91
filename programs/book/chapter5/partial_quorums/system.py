"""A value on three replicas. Clients do not wait for all of them.

Source: Gifford, "Weighted Voting for Replicated Data" (SOSP 1979).
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, SetUnion, _, channel, const, ghost, here, input, invariant,
    notin, roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.fresh import Fresh

client, node, nodes, number, page, r, text, version, w = variables(
    "client node nodes number page r text version w"
)


class Messages(Program):
    """A page is a pair: the number of its version, and its text."""

    write = channel(to=Address, client=Address, version=int, text=str)
    written = channel(to=Address, replica=Address, version=int)
    read = channel(to=Address, client=Address, number=int)
    answer = channel(to=Address, replica=Address, number=int, page=Max((int, str)))


class Replica(Messages):
    pages = table(one=Key(int), page=Max((int, str)), durable=True)

    pages <= [(1, (0, ""))]
    pages(1, (version, text)) <= Messages.write(_, _, version, text)
    Messages.written(client, here, version) <~ Messages.write(_, client, version, _)
    Messages.answer(client, here, number, page) <~ Messages.read(_, client, number) & pages(1, page)


class Client(Messages):
    quorum = const(w=int, r=int)
    replicas = roster("replica")
    put = input(version=int, text=str)
    get = input(number=int)

    quorum <= [(2, 2)]                      # of three replicas

    puts = table(version=int, text=str)
    stored = table(version=Key(int), nodes=SetUnion(Address))
    done = table(version=int)
    puts <= put
    Messages.write(node, here, version, text) <~ puts(version, text) & replicas(node)
    stored(version, {node}) <= Messages.written(_, node, version)
    done(version) <= stored(version, nodes) & quorum(w, _) & (size(nodes) >= w)

    answers = table(number=Key(int), nodes=SetUnion(Address), page=Max((int, str)))
    got = table(number=Key(int), page=(int, str))
    Messages.read(node, here, number) <~ get(number) & replicas(node)
    answers(number, {node}, page) <= Messages.answer(_, node, number, page)
    got(number, page) <+ (
        answers(number, nodes, page) & quorum(_, r) & (size(nodes) >= r) & notin(got(number, _))
    )


class Watched(Client):
    """The claim: no read misses a write that was done before the read began."""

    fresh = use(Fresh, reader="client")
    stale_read = invariant(number=int)
    ghost(stale_read)

    fresh.finished <= Client.done
    fresh.began <= Client.get
    fresh.returned(number, version) <= Client.got(number, (version, _))
    stale_read(number) <= fresh.stale(number, _, _)

    # Each write is done in the end.
    pre = table(version=int)
    post = scratch(version=int)
    ghost(pre, post)

    pre(version) <= Client.put(version, _)
    post <= Client.done


cluster = Cluster(replica=Replica * 3, client=Watched * 2).as_written()
