"""The directory of a cluster: on which host and port each node listens.

Programs, traces and simulations name nodes by address, such as `replica-0`.  Only this file
translates addresses into hosts and ports.  The hosts and ports come from a cluster file
(`cluster_file.py`).
"""

from dataclasses import dataclass, field

HostPort = tuple[str, int]


class UnknownNode(LookupError):
    """The directory does not list this address."""


def role_name(node: str) -> str:
    """Return the role that the address of a node names: `replica` for `replica-0`."""
    return node.rpartition("-")[0]


def parse_host_port(text: str) -> HostPort:
    """Parse `host:port` or `[IPv6 address]:port`.  Raise ValueError for anything else."""
    host, separator, port = text.rpartition(":")
    if not separator or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"{text!r} is not host:port")
    return (host.strip("[]") or "127.0.0.1", int(port))


def host_port_text(host_port: HostPort) -> str:
    """Return the text that `parse_host_port` reads."""
    host, port = host_port
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


@dataclass
class Directory:
    """The identity of a cluster, and where its nodes listen."""

    cluster: str = ""
    nodes: dict[str, HostPort] = field(default_factory=dict)
    groups: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The replicated nodes.  `nodes` has their members in their place, such as `shard-0-1`."""
    secret: str = field(default="", kw_only=True, repr=False)
    """If there is one, a node refuses each connection that does not send it."""

    @property
    def addresses(self) -> list[str]:
        """The nodes as the rules see them: each group once, in place of its members."""
        return [*dict.fromkeys(map(self.address_of, self.nodes))]

    def address_of(self, process: str) -> str:
        """Return the node that a process runs: for a member, that is its group."""
        return role_name(process) if role_name(process) in self.groups else process

    def process_names(self, address: str) -> list[str]:
        """Return the names in `nodes` at which a node may be found."""
        if address not in self.groups:
            return [address]
        return [node for node in self.nodes if role_name(node) == address]

    def knows(self, address: str) -> bool:
        """Return whether the cluster has this node."""
        return address in self.nodes or address in self.groups

    def __contains__(self, address: object) -> bool:
        return isinstance(address, str) and self.knows(address)

    def find(self, address: str) -> HostPort:
        """Return the host and port of a node, or raise UnknownNode."""
        try:
            return self.nodes[address]
        except KeyError:
            known = ", ".join(sorted(self.nodes)) or "no nodes"
            raise UnknownNode(
                f"this cluster has no node {address!r}; its nodes are: {known}"
            ) from None
