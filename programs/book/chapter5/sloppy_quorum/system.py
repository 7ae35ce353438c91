"""A page with two homes. If a home does not answer, another replica stands in for it.

Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007), section
4.6.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, const, ghost, here, input, notin, periodic,
    roster, scratch, table, variables,
)

client, home, number, other, page, stand_in, text, version = variables(
    "client home number other page stand_in text version"
)


class Messages(Program):
    """A page is a pair: the number of its version, and its text."""

    write = channel(to=Address, client=Address, home=Address, version=int, text=str)
    written = channel(to=Address, home=Address, version=int)
    read = channel(to=Address, client=Address, home=Address, number=int)
    answer = channel(to=Address, home=Address, number=int, page=Max((int, str)))


class Replica(Messages):
    """Keeps its own page, and one for each home for which it may stand in."""

    replicas = roster("replica")
    hand_back = channel(to=Address, page=Max((int, str)))
    pages = table(home=Key(Address), page=Max((int, str)), durable=True)

    pages(home, (0, "")) <= replicas(home)
    pages(home, (version, text)) <= Messages.write(_, _, home, version, text)
    Messages.written(client, home, version) <~ Messages.write(_, client, home, version, _)
    Messages.answer(client, home, number, page) <~ (
        Messages.read(_, client, home, number) & pages(home, page)
    )
    hand_back(home, page) <~ pages(home, page) & (home != here)
    pages(here, page) <= hand_back(_, page)


class Client(Messages):
    """Asks both homes.  After a while, it asks the stand-ins of those that have not answered."""

    homes = const(home=Address, stand_in=Address)
    homes <= [("replica-0", "replica-2"), ("replica-1", "replica-3")]
    clock = periodic(0.2)
    late = table(what=str, number=int)

    put = input(version=int, text=str)
    puts = table(version=int, text=str)
    stored = table(version=int, home=Address)
    done = table(version=int)
    puts <= put
    late("put", version) <+ clock(_) & puts(version, _)
    Messages.write(home, here, home, version, text) <~ (
        puts(version, text) & homes(home, _) & notin(stored(version, home))
    )
    Messages.write(stand_in, here, home, version, text) <~ (
        clock(_) & late("put", version) & puts(version, text) & homes(home, stand_in)
        & notin(stored(version, home))
    )
    stored(version, home) <= Messages.written(_, home, version)
    done(version) <= stored(version, home) & stored(version, other) & (home < other)

    get = input(number=int)
    gets = table(number=int)
    answers = table(number=int, home=Address, page=Max((int, str)))
    got = table(number=Key(int), page=Max((int, str)))
    gets <= get
    late("get", number) <+ clock(_) & gets(number)
    Messages.read(home, here, home, number) <~ (
        gets(number) & homes(home, _) & notin(answers(number, home, _))
    )
    Messages.read(stand_in, here, home, number) <~ (
        clock(_) & late("get", number) & gets(number) & homes(home, stand_in)
        & notin(answers(number, home, _))
    )
    answers(number, home, page) <= Messages.answer(_, home, number, page)
    got(number, page) <= answers(number, home, page) & answers(number, other, _) & (home != other)

    # The claim: each write is confirmed and each read answered, even if a home has died.
    pre = table(what=str, number=int)
    post = scratch(what=str, number=int)
    ghost(pre, post)

    pre("put", version) <= put(version, _)
    pre("get", number) <= get(number)
    post("put", version) <= done(version)
    post("get", number) <= got(number, _)


cluster = Cluster(replica=Replica * 4, client=Client * 2).as_written()
