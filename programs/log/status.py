"""What a replicated log of your own tells the runtime about itself.

Embed `LogStatus`, and derive its collections. Then `bloomish status`, `/ready`, the metrics of logs
and `decided()` work for your log as they do for `multipaxos`.

The votes of a log need no declaration here. They are its durable tables, except those that
`protocol(regained=...)` names. A node syncs votes at once, and the other tables later.
"""

from bloomish import Address, Program, const, scratch


class LogStatus(Program):
    # The next slot to apply at this replica, and at the replica that is furthest ahead.
    position = scratch(slot=int, furthest=int)
    member = scratch(replica=Address, silent=bool)      # each replica, and whether it seems down
    # The replica that seems to lead, and whether a majority has accepted it.
    leader = scratch(replica=Address, established=bool)
    voting = scratch(yes=bool)                          # this replica has a vote
    next_command = scratch(number=int)                  # the number of this node's next command
    undecided = scratch(number=int)                     # the numbers of its undecided commands
    heartbeats = const(channel=str)  # channels that carry messages even when the log is idle
