"""A reader that updates every replica that answers with an old page.

Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007), section 5.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, ghost, here, input, roster, scratch, table,
    variables,
)

client, number, page, replica, text, version = variables("client number page replica text version")


class Messages(Program):
    """A page is a pair: the number of its version, and its text."""

    write = channel(to=Address, page=Max((int, str)))
    read = channel(to=Address, client=Address, number=int)
    answer = channel(to=Address, replica=Address, number=int, page=Max((int, str)))


class Replica(Messages):
    pages = table(one=Key(int), page=Max((int, str)))
    readers = table(client=Address, number=int)

    pages <= [(1, (0, ""))]
    pages(1, page) <= Messages.write(_, page)
    readers(client, number) <= Messages.read(_, client, number)
    Messages.answer(client, here, number, page) <~ readers(client, number) & pages(1, page)


class Client(Messages):
    replicas = roster("replica")
    put = input(replica=Address, version=int, text=str)
    get = input(number=int)
    gets = table(number=int)
    answered = table(replica=Address, number=int)
    got = table(number=Key(int), page=Max((int, str)))

    Messages.write(replica, (version, text)) <~ put(replica, version, text)
    gets <= get
    Messages.read(replica, here, number) <~ gets(number) & replicas(replica)
    answered(replica, number) <= Messages.answer(_, replica, number, _)
    got(number, page) <= Messages.answer(_, _, number, page)
    Messages.write(replica, page) <~ answered(replica, number) & got(number, page)

    # The claim: in the end, each replica answers with the newest page that was read.
    pre = scratch(replica=Address, page=(int, str))
    post = table(replica=Address, page=(int, str))
    ghost(pre, post)

    pre(replica, page) <= gets(number) & got(number, page) & replicas(replica)
    post(replica, page) <= Messages.answer(_, replica, _, page)


cluster = Cluster(replica=Replica * 3, client=Client).as_written()
