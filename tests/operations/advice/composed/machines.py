"""A site in which each machine has its own disk, version and view of the network."""

from contextlib import closing
from itertools import count
from pathlib import Path

from tests.operations.advice.relays import Relays
from tests.operations.advice.site import FILE, Site

DIRECT = "clients.toml"
"""The cluster file of clients, which reach all machines."""


def group_of(name):
    return name.rpartition("-")[0]


class Machines(Site):
    """The operator works beside the `replicas`.  An outage cuts the other nodes off."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.own = {name: Path(self.data, name).absolute() for name in self.names}
        """The latest data folder of each node, unless that is lost."""
        self.mounted = dict(self.own)
        """The folder with which each node starts, if it has one."""
        self._booted = {}
        self.lost = set()
        self.gone = set()
        """The machines that never come back."""
        self.versions = dict.fromkeys(self.names, self.kind)
        self.cut_off = set()
        self._relays, self._relayed = None, {}
        self._numbers = count()
        self.write_files()

    def nodes_of(self, group):
        return [name for name in self.names if group_of(name) == group]

    @property
    def groups(self):
        return sorted({*map(group_of, self.names)})

    def write_files(self):
        def ports_for(name):
            is_near = name in self.replicas
            relayed = self._relayed.items()
            return {other: port for other, port in relayed if (other in self.replicas) != is_near}

        self.write_file(DIRECT)
        self.write_file(FILE, **ports_for(self.first))
        for name in self.names:
            self.write_file(f"{name}.toml", self.program_of(self.versions[name]), **ports_for(name))

    # -- the network

    def lay_relays(self):
        self._relays = self.enter_context(closing(Relays()))
        self.callback(lambda: self.stop(*self.running))
        self._relayed = {name: self._relays.add(self.ports[name]) for name in self.names}
        self.write_files()

    def begin_outage(self):
        self._relays.cut()
        self.cut_off = {*self.names}.difference(self.replicas)

    def end_outage(self):
        print("the outage ends")
        self.cut_off, self._relayed = set(), {}
        self.write_files()
        self._relays.heal()

    # -- the disks and the processes

    def new_folder(self, label):
        return Path(f"{label} {next(self._numbers)}").absolute()

    def store_of(self, name):
        return self.own[name] / f"{name}.sqlite"

    def misplaced(self):
        """Return the running nodes that were started with another folder than their own."""
        return [name for name in self.running if self._booted[name] != self.own.get(name)]

    def halt(self, *names):
        self.stop(*self.running.keys() & names)

    def give_up_disk(self, name):
        self.lost.add(name)
        self.own.pop(name, None)
        self.mounted.pop(name, None)

    def boot(self, name, folder=None):
        """Start or restart a node with its machine's files."""
        self.halt(name)
        self._booted[name] = self.mounted[name] = folder = folder or self.mounted[name]
        print(f"{name} starts with {folder}")
        self.start(name, folder=folder, file=f"{name}.toml")

    def is_switching(self):
        """Return whether a group is about to take the version that all its machines have."""
        return any(
            len({self.versions[name] for name in names}) == 1
            and self.running.keys() >= {*names}
            and not self.has_switched(*names)
            for names in map(self.nodes_of, self.groups)
        )

    def switch_version(self, name, kind):
        self.versions[name] = kind
        self.write_files()
        if name in self.running:
            self.boot(name)
