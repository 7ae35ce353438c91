"""Primary and backups: when the primary is silent, a backup takes over.

Every replica watches the others. One that suspects the primary proposes itself for the next reign,
to all replicas. A replica accepts the first proposal for a reign that it receives. If two backups
propose themselves at the same time, each one receives its own proposal first, and both reign. This
is called split brain. A client that both serve within one reign reports it.

Only the failure detector uses time.

Sources: Alsberg, Day, "A Principle for Resilient Sharing of Distributed Resources" (ICSE 1976);
Budhiraja, Marzullo, Schneider, Toueg, "The Primary-Backup Approach" (1993): there must be at most
one primary at any time, which no timeout can guarantee.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, invariant, min_, output,
    roster, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

client, node, number, one, other, peer, primary, reign, text = variables(
    "client node number one other peer primary reign text"
)


class Group(Program):
    """The messages between clients and replicas."""

    promote = channel(to=Address, node=Address, reign=int)
    request = channel(to=Address, client=Address, number=int)
    served = channel(to=Address, primary=Address, reign=int, number=int)
    assume("lossy", promote)


class Replica(Group):
    """Serves while it is the primary. Proposes itself when it suspects the primary."""

    replicas = roster("replica")
    detector = use(FailureDetector)
    primary = table(one=Key(int), node=Address, reign=int, durable=True)
    assume("copies", primary)
    reigns = output(node=Address, reign=int)

    detector.told(peer) <= replicas(peer)
    detector.watched(peer) <= replicas(peer)

    Group.promote(peer, here, 1) <~ (
        detector.leader(here) & primary(_, _, 0) & replicas(peer)
    )
    Group.promote(peer, here, reign + 1) <~ (
        detector.suspect(node) & primary(_, node, reign) & replicas(peer)
    )
    primary <= [(0, "", 0)]
    primary(0, min_(node), reign) <+- (
        Group.promote(_, node, reign) & primary(_, _, number) & (reign == number + 1)
    )
    reigns(node, reign) <= primary(_, node, reign) & (reign > 0)

    Group.served(client, here, reign, number) <~ (
        Group.request(_, client, number) & primary(_, here, reign)
    )


class Client(Group):
    """Asks all replicas. Only the primary answers."""

    replicas = roster("replica")
    ask = input(number=int)
    rulers = table(reign=int, primary=Address)
    answered = output(number=int, primary=Address, reign=int)
    split_brain = invariant(reign=int, one=Address, other=Address)

    Group.request(peer, here, number) <~ ask(number) & replicas(peer)
    answered(number, primary, reign) <= Group.served(_, primary, reign, number)

    rulers(reign, primary) <= Group.served(_, primary, reign, _)
    split_brain(reign, one, other) <= rulers(reign, one) & rulers(reign, other) & (one < other)


# No rule here coordinates. `bloomish check` flags the promotion, and the plan puts a log
# before it.
cluster = Cluster(replica=Replica * 3, client=Client)
