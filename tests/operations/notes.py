"""A service with a free operation and an ordered one."""

from bloomish import Cluster, Service, operation, table, variables

(word,) = variables("word")


class Notes(Service, offline=True):
    notes = table(word=str)
    claimed = table(word=str)
    note = operation(word=str)
    claim = operation(word=str)

    notes(word) <+ note(word)  # fmt: skip
    claim.refuse("taken") <= claim(word) & claimed(word)
    claimed(word) <+ claim(word)  # fmt: skip


cluster = Cluster(replica=Notes * 3)
