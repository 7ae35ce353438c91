"""What a replicated log of your own tells the runtime about itself.

Embed `LogStatus`, and derive its collections. Then `bloomish status`, `/ready`, the metrics of logs
and `decided()` work for your log as they do for `multipaxos`.

The votes of a log need no declaration here. They are its durable tables, except those that
`protocol(regained=...)` names. A node syncs votes at once, and the others when it gets to it.
"""

from bloomish import Address, Program, const, scratch


class LogStatus(Program):
    position = scratch(slot=int, furthest=int)          # applied next here, and at any replica
    member = scratch(replica=Address, silent=bool)      # each replica, and whether it seems down
    leader = scratch(replica=Address, established=bool) # who seems to lead; has it a majority?
    voting = scratch(yes=bool)                          # this replica has a vote
    next_command = scratch(number=int)                  # the number of this node's next command
    undecided = scratch(number=int)                     # those of its commands that are not decided
    heartbeats = const(channel=str)                     # channels that are in use at rest, too
