"""Embeds the log as the first release had it: commands have no keys."""

from bloomish import Any, Cluster, Key, input, scratch, table, variables
from bloomish.programs.multipaxos import Log, MultiPaxos

command, number, replica = variables("command number replica")


class Diary(Log):
    write = input(command=Any)
    entries = table(number=Key(int), command=Any, durable=True)
    writers = scratch(replica=str)

    Log.propose(command) <= write(command)
    entries(number, command) <+ Log.apply(number, command)
    writers(replica) <= MultiPaxos.replicas(replica)


cluster = Cluster(replica=Diary * 3)
