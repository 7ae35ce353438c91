"""The protocol of a group that files of `bloomish coordinate -o` of earlier releases embed."""

from bloomish.deprecated.serving.replica import former_bases
from bloomish.programs.serving.partitions.commits import Commits
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.endings import Endings
from bloomish.programs.serving.partitions.forwarding import Forwarding
from bloomish.programs.serving.partitions.locks import Locks


class Partitioned(*former_bases("Partitions")):  # type: ignore[misc]
    """A replica of one group, with the names that the compiler of release 0.5.0 used."""

    group = Contacts.own_group
    declared = Contacts.declared_node
    requested = Forwarding.client_request
    spread = Locks.spread_operation
    split = Commits.split_table
    gathering = Commits.gathering_call
    bundled = Endings.commit_write
