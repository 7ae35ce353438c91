"""A relay on loopback that lets probes through, and stops commits.  So real nodes get stuck."""

import socket
from contextlib import ExitStack, suppress
from threading import Thread

import msgpack

from bloomish.programs.serving.partitions.records import VISIT
from bloomish.runtime.network.cluster_file import ClusterFile


class Tripwire(ExitStack):
    """Passes the bytes at `port` on to a node.  If it `is_armed`, a visit ends its connection."""

    def __init__(self, target):
        super().__init__()
        self.is_armed = False
        self._target = ("127.0.0.1", target)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._start(self._accept, self._listener)

    def cluster_file(self, file, name):
        """Write a cluster file for a node, in which this relay has the place of its target."""
        own = file.with_name(f"{name}.toml")
        own.write_text(file.read_text().replace(f':{self._target[1]}"', f':{self.port}"'))
        return own

    def _start(self, work, source, *more):
        (thread := Thread(target=work, args=(source, *more), daemon=True)).start()
        self.callback(source.close)
        self.callback(thread.join)
        self.callback(_shut_down, source)

    def _accept(self, listener):
        with suppress(OSError):
            while client := listener.accept()[0]:
                try:
                    node = socket.create_connection(self._target)
                except OSError:
                    client.close()
                    continue
                self._start(self._pass_on, client, node)
                self._start(self._pass_on, node, client)

    def _pass_on(self, source, sink):
        with suppress(OSError):
            while (data := source.recv(1 << 20)) and not (
                self.is_armed and msgpack.packb(VISIT) in data
            ):
                sink.sendall(data)
        _shut_down(source, sink)


def _shut_down(*sockets):
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


def start_behind_a_tripwire(site, name, peer):
    """Start a node of a `Site`, which reaches `peer` only through the tripwire that is returned."""
    file = site.file
    tripwire = site._stack.enter_context(Tripwire(ClusterFile.read(file).nodes[peer][1]))
    site.file = tripwire.cluster_file(file, name)
    site.start(name)
    site.file = file
    return tripwire
