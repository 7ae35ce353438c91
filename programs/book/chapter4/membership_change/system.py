"""Five replicas of a log whose membership is decided through the log itself.

Source: Lamport, Malkhi, Zhou, "Reconfiguring a State Machine" (SIGACT News 2010).
"""

from bloomish import Cluster, Key, Max, _, ghost, notin, scratch, table, variables
from bloomish.programs.multipaxos import Client, Replica

last, number, session = variables("last number session")


class Caller(Client):
    """The claim: each call gets an answer, as long as the numbers of its session ascend."""

    greatest = table(session=Key(int), number=Max(int), durable=True)
    disorderly = table(session=int, durable=True)
    calls = table(session=int, number=int)
    pre = scratch(session=int, number=int)
    post = table(session=int, number=int)
    ghost(greatest, disorderly, calls, pre, post)

    calls(session, number) <= Client.invoke(session, number, _, _, _, _)
    greatest(session, number) <+ calls(session, number)
    disorderly(session) <= (
        Client.invoke(session, number, _, _, _, _) & greatest(session, last) & (number <= last)
    )
    pre(session, number) <= calls(session, number) & notin(disorderly(session))
    post(session, number) <= Client.answer(session, number, _, _)


cluster = Cluster(replica=Replica * 5, client=Caller).as_written()
