"""Opens the socket on which a node listens, and refuses unsafe configurations."""

import errno
import ipaddress
import logging
import socket

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.fork_safety import close_on_fork
from bloomish.runtime.network.node_directory import host_port_text, parse_host_port
from bloomish.runtime.network.transport import open_listener

OWN_NAME = "127.0.1.1"
"""The address that Debian and Ubuntu give to the machine's own host name in /etc/hosts."""


def node_listener(
    file: ClusterFile, name: str, listen: str | None, insecure: bool
) -> socket.socket:
    """Return the socket of a node: at `listen`, or at its address in the cluster file.

    `listen` is `host:port`, or `fd:N` for a socket that the starting process has opened.
    """
    if name not in file.nodes:
        raise BloomishError(
            f"the cluster file has no node {name}; its nodes are: {', '.join(file.nodes)}"
        )
    if listen is not None and listen.startswith("fd:"):
        try:
            listener = socket.socket(fileno=int(listen.removeprefix("fd:")))
        except (ValueError, OSError) as fault:
            raise BloomishError(f"{name} cannot listen on {listen}: {fault}") from fault
    else:
        try:
            host, port = parse_host_port(listen) if listen else file.nodes[name]
            listener = open_listener(host, port)
        except (ValueError, OSError) as fault:
            where = listen or host_port_text(file.nodes[name])
            help = "`--listen HOST:PORT` (`listen=` in Python) chooses another address"
            if getattr(fault, "errno", None) == errno.EADDRINUSE:
                help = (
                    "only one process can run a node, and others `connect` to it. If another "
                    "program has the port, write a free one into the cluster file"
                )
            raise BloomishError(f"{name} cannot listen on {where}: {fault}", fix=help) from fault
    host = listener.getsockname()[0]
    if not (file.tls or insecure or ipaddress.ip_address(host).is_loopback):
        listener.close()
        raise BloomishError(
            f"{host} can be reached from other machines, and the cluster file has no certificates",
            fix="create some with `bloomish certificates DIR --cluster FILE`, and name the "
            "folder in the cluster file. Or add `--insecure` (`insecure=True` in Python): then "
            "everybody who reaches the port can read and write",
        )
    named = file.nodes[name][0]
    if listen is None and host == OWN_NAME and named != host:
        logging.getLogger(f"bloomish.node.{name}").warning(
            "%s resolves to %s on this machine, so other machines cannot reach this node\n"
            "  help: delete that line from /etc/hosts, or add `--listen 0.0.0.0:%s`",
            named, host, file.nodes[name][1],
        )  # fmt: skip
    return close_on_fork(listener)
