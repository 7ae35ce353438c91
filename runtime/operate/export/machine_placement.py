"""Assigns nodes to machines, and warns of replicas or leaders that share a machine.

The first replica of a log, by name, leads it while it is up.  So it has most of the work.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address
from math import ceil

from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.network.node_directory import HostPort
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.targets.roles_and_nodes import Roles

FIRST_PORT = 7000
HOST = re.compile(r"\w[\w.-]*|[0-9a-fA-F:]*:[0-9a-fA-F]*:[0-9a-fA-F]+", re.ASCII)


def _log_replicas(declared: Roles) -> list[list[str]]:
    """Return the replicas of each role that keeps a log, the leader first."""
    return [
        sorted(role.nodes) for role in declared.roles if role.nodes and log_prefixes(role.program)
    ]


def assign_addresses(declared: Roles, machines: Sequence[str]) -> dict[str, HostPort]:
    """Return an address for each node.

    The replicas of a log get different machines.  Leaders, and nodes in general, are spread out.
    """
    for machine in machines:
        if not HOST.fullmatch(machine) or machines.count(machine) > 1:
            raise BloomishError(
                f"{machine!r} is no host name or address, or is named twice",
                fix="write `--machines db1.example,db2.example,db3.example`",
            )
    logs = _log_replicas(declared)
    for replicas in logs:
        if len(replicas) > len(machines):
            raise BloomishError(
                f"{', '.join(replicas)} must fail independently, on {len(replicas)} machines",
                fix=f"name {pluralize(len(replicas) - len(machines), 'more machine')}",
            )
    leaders = [replicas[0] for replicas in logs]
    found: dict[str, HostPort] = {}
    load: Counter[str] = Counter()
    for node in (*leaders, *(node for node in declared.nodes if node not in leaders)):
        taken = Counter(
            found[peer][0] for peer in declared.role_of_node(node).nodes if peer in found
        )
        machine = min(machines, key=lambda candidate: (taken[candidate], load[candidate]))
        found[node] = machine, FIRST_PORT + load[machine]
        load[machine] += 1
    return {node: found[node] for node in declared.nodes}


def colocation_warnings(declared: Roles, nodes: Mapping[str, HostPort]) -> Iterator[str]:
    """Yield a warning for replicas or leaders that share a machine, except on loopback."""
    machines = {host for host, _ in nodes.values()}
    if all(map(_is_loopback, machines)):
        return
    logs = _log_replicas(declared)
    for machine in sorted(machines):
        for replicas in logs:
            if len(there := [replica for replica in replicas if nodes[replica][0] == machine]) > 1:
                yield f"{', '.join(there)} are replicas of one log, and all fail with {machine}"
        leaders = [first for first, *_ in logs if nodes[first][0] == machine]
        if len(leaders) > ceil(len(logs) / len(machines)):
            yield f"{', '.join(leaders)} will lead their logs, all on {machine}"


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
