"""What the rules of a program may know of a replicated log. `interface.py` is that for a runtime.

A program inherits `LogPort`, and names only the collections that are listed here. Most of them are
the log's own under a second name, so the port costs no copy.
"""

from bloomish import (
    Address, Any, Program, _, as_record, each, here, input, notin, scratch, use, variables,
)
from bloomish.programs.log.interface import Configuration, Member, Reached
from bloomish.programs.log.ordering import ReplicatedPeer

command, disk, entry, epoch, low, message, name, number, other, rank, reached = variables(
    "command disk entry epoch low message name number other rank reached"
)
current, replica, session = variables("current replica session")

CATCH_UP, NEAR = 50, 10
"""For how many beats a replica may catch up after its start, and to within how many slots."""


class LogPort(Program):
    """A replica of a log that also sends commands. It applies one round in a tick."""

    order = use(ReplicatedPeer, replica="replica")
    order.blame = input(rank=int, message=str)      # the runtime says why it skips a command

    # --- provides: rounds

    position = order.log.applied            # (number): the round that this replica applies next
    entering_command = order.entering       # (entry, command): the leader is about to log it
    round_entry = order.applying            # an entry of this round, even if it is a repetition
    due_command = order.due                 # (position, command): it belongs to this round
    delivered_command = order.deliver       # (position, command): it is due, and is not skipped
    skip_reason = scratch(command=Any, message=str)     # why a due command is not delivered

    # --- provides: this replica

    sender = order.sender                   # (session): names this replica with its disk
    own_member = scratch(member=Member)     # this replica with its disk, whether it votes or not
    voting_epoch = order.log.voting         # (epoch): this replica is one of its members
    serving_epoch = scratch(epoch=int)      # it is a member, and runs the version of the epoch
    halt = order.log.halted                 # (yes): it lacks the state or the version of the epoch
    start_time = order.log.disk_start       # (microseconds, empty): in the first tick of a start
    abstention = order.log.abstains         # (yes): the members have not confirmed this disk
    stale_witness = order.log.stale_disk    # (replica): it knows a later state of this disk

    # --- provides: the cluster

    configuration = scratch(configuration=Configuration)    # the epoch, its members and version
    member = scratch(member=Member)         # a replica of the epoch, with its disk
    quorum = order.log.quorum               # (epoch, least): so many members are a majority
    identity = order.log.known_as           # (name): what the cluster is called now
    first_identity = order.log.identity     # (name): what it was called when it began
    salt = order.log.salted_with            # (salt): a text that other clusters do not have

    # --- provides: hints, which may be wrong

    beat = order.log.detector.beat          # (number): comes ten times in a second
    leader = order.log.detector.leader      # (replica): it seems to lead
    leadership = order.log.ready            # (ballot): a majority has accepted this replica
    suspect = order.log.detector.suspect    # (replica): it seems to be down
    start_backlog = scratch(yes=bool)       # at a beat: it has just started, and may be far behind

    # --- provides: snapshots and upgrades

    snapshot_taker = order.copying          # (replica): it gets a snapshot of this tick
    new_snapshot = order.installed          # (position, rows): it replaces the state in this tick
    next_version = scratch(version=str)     # this replica offers it, and the epoch has another one
    dissenter = scratch(replica=Address)    # a member that has not offered this replica's version
    # This replica is new, and cannot take the snapshots of this member of an older version.
    older_member = scratch(epoch=int, replica=Address)

    # --- accepts

    new_command = order.submit              # (command): it is logged once, unless this node crashes
    standing_command = order.keep           # (command): it is logged once, while it is derived
    command_keys = order.touched            # (command, keys): others with other keys share a round
    inserted_command = order.inserted_command   # (command): the base puts it into the next round
    snapshot_row = order.part               # (row): a part of the state, while there is a taker
    upgrade_blocker = order.log.lacking     # (replica): it is not ready for another version
    epoch_wish = scratch(epoch=int)         # the leader shall end this epoch, and change nothing
    version_wish = scratch(version=str)     # the next epoch shall have it, whoever is a blocker

    # --- rules

    skip_reason(command, message) <= order.blame(rank, message) & order.candidate(rank, _, command)
    skip_reason(command, message) <= (
        order.abandoned_rank(rank, message) & order.candidate(rank, _, command)
    )
    own_member(Member(here, disk)) <= order.log.disk(disk)
    serving_epoch(epoch) <= voting_epoch(epoch) & notin(order.log.halted(_))
    configuration(as_record(current, Configuration)) <= order.log.configuration(current)
    member(as_record(entry, Member)) <= configuration(current) & each(entry, current.members)

    start_backlog(True) <= (
        beat(number) & (number <= CATCH_UP) & order.log.peers(replica) & (replica != here)
        & notin(order.log.heard(replica, _)) & notin(suspect(replica))
    )
    start_backlog(True) <= (
        beat(number) & (number <= CATCH_UP) & order.log.heard(_, other) & order.log.current(low, _)
        & (other > low + NEAR)
    )

    next_version(name) <= order.log.newest(_, name) & order.log.in_use(other) & (name != other)
    dissenter(replica) <= (
        order.log.newest(_, name) & order.log.members(replica)
        & notin(order.log.consents(replica, name))
    )
    older_member(current.epoch, as_record(entry, Member).replica) <= (
        order.log.offer(_, _, reached, _) & (current == as_record(reached, Reached).configuration)
        & order.log.running(_, name) & (name != current.version) & notin(configuration(_))
        & each(entry, current.members)
    )
    # A tick proposes one configuration. The log's own proposals come at a beat, or with a wish.
    order.log.proposed(current.members, current.version) <= (
        epoch_wish(epoch) & configuration(current) & (current.epoch == epoch) & notin(beat(_))
        & notin(order.log.chosen(_))
    )
    # Whoever wishes for a version also derives a blocker, so that the log proposes no other one.
    order.log.proposed(current.members, name) <= (
        version_wish(name) & beat(_) & configuration(current) & (name != current.version)
        & notin(order.log.chosen(_))
    )


class RelayPort(LogPort):
    """Logs the commands of senders that are no nodes, and that number their commands themselves."""

    # --- provides

    logged_number = scratch(session=Address, number=int)    # it is wanted, and the log has it

    # --- accepts

    relayed_sender = LogPort.order.own          # (session): the log sends it no acknowledgement
    relayed_command = LogPort.order.incoming    # (session, number, low, command): at the leader
    wanted_number = scratch(session=Address, number=int)    # asks whether the log has this command

    # --- rules

    logged_number(session, number) <= (
        wanted_number(session, number) & LogPort.order.seen(session, number)
    )
    logged_number(session, number) <= (
        wanted_number(session, number) & LogPort.order.lows(session, low) & (number < low)
    )
