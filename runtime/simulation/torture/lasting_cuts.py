"""Cuts that outlast all other faults of a torture run, and what must hold while they last.

A lasting cut closes a port to a peer, as a firewall does.  The connections that the other end opens
still work.  A connected majority must then answer, and `bloomish status` must name the cut links.
"""

import asyncio
import random
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence, Set
from itertools import combinations, permutations

from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.status.health import Health, assess_health
from bloomish.runtime.operate.cluster.link_probes import probe_links
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.simulation.torture.process_faults import FaultableCluster
from bloomish.runtime.simulation.world.fault_schedule import FOREVER, FaultSchedule, LinkFault
from bloomish.targets.roles_and_nodes import Roles

LASTING = "lasting"
"""The name of these cuts among the kinds of faults."""
SETTLED = 10.0
"""`status` must be right this many seconds after the faults have stopped changing."""
ATTEMPTS = 3
"""How often `status` is asked.  On a busy machine, a node may be late with an answer."""

Link = tuple[str, str]
Answered = Callable[[Set[str]], Awaitable[None]]
"""Returns when the clients of the given healthy processes are answered."""


def draw_lasting_cuts(seed: int, declared: Roles, start: int) -> FaultSchedule:
    """Draw cuts in one direction for a minority of each log."""
    chance = random.Random(f"lasting/{seed}")
    cuts = []
    for members in _members_of_logs(declared):
        # The first members usually lead, and their faults matter most.
        order = members if chance.random() < 0.75 else chance.sample(members, len(members))
        for node in order[: (len(members) - 1) // 2]:
            others = [name for name in declared.process_names if name != node]
            if chance.random() < 0.5:
                peers = [name for name in members if name != node]
                others = sorted(chance.sample(peers, chance.randint(1, len(peers))))
            sides = chance.sample([(node,), tuple(others)], 2)
            cuts.append(LinkFault("oneway", sides[0], sides[1], start, FOREVER))
    if not cuts:
        raise BloomishError(
            "lasting cuts test a log with three or more replicas, and this cluster has none",
            fix=f"run a coordinated program with more replicas, or leave out `{LASTING}`",
        )
    return tuple(cuts)


def _members_of_logs(declared: Roles) -> Iterator[Sequence[str]]:
    for role in declared.roles:
        yield from role.groups.values()
        if log_prefixes(role.program):
            yield role.nodes


async def judge_lasting_cuts(
    cluster: FaultableCluster, answered: Answered, seconds: float
) -> list[str]:
    """Return what is wrong while the remaining cuts last, and then heal them.

    Call this when all other faults are over.  An answer may take so many seconds.
    """
    network = cluster.network
    if not network.cuts:
        return []
    loop = asyncio.get_running_loop()
    settled = loop.time() + SETTLED
    running = cluster.processes.running
    logs = [*_members_of_logs(cluster.processes.roles)]
    cut = {link for link in permutations(running, 2) if not network.is_link_up(*link)}
    problems = []
    if healthy := healthy_processes(running, logs, cut):
        try:
            await asyncio.wait_for(answered(healthy), seconds)
        except TimeoutError:
            problems.append(
                f"no progress: no answer for {seconds:g} s, although "
                f"{', '.join(sorted(healthy))} are connected"
            )
    await asyncio.sleep(settled - loop.time())
    for _ in range(ATTEMPTS):
        statuses = await fetch_statuses(cluster.processes.file)
        await probe_links(cluster.processes.file, statuses, None)
        if not (errors := [*status_errors(assess_health(statuses), logs, cut)]):
            break
    for fault in [*network.cuts]:
        network.heal(fault)
    return problems + errors


def healthy_processes(
    running: Sequence[str], logs: Sequence[Sequence[str]], cut: Set[Link]
) -> set[str]:
    """Return a majority of each log, and all other processes; nothing if they are not connected."""
    healthy = {*running}

    def faults(nodes: Sequence[str]) -> tuple[int, int, int]:
        inner = cut & {*permutations(nodes, 2)}
        return len({*nodes} - healthy), len(inner), sum(not {*nodes}.isdisjoint(one) for one in cut)

    for members in logs:
        majority = min(combinations(members, len(members) // 2 + 1), key=faults)
        if not healthy.issuperset(majority):
            return set()
        healthy -= {*members} - {*majority}
    return healthy if logs and cut.isdisjoint(permutations(healthy, 2)) else set()


def status_errors(health: Health, logs: Sequence[Sequence[str]], cut: Set[Link]) -> Iterator[str]:
    """Yield each cut link of a log that `status` does not name, and each link that it misjudges."""
    named = {
        (finding.node, peer): "one direction" in finding.text
        for finding in health.findings
        if (found := re.match(r"cannot reach ([^;:]+)(;|$)", finding.text))
        for peer in found[1].split(", ")
    }
    for sender, receiver in sorted(named.keys() - cut):
        yield f"status says that {sender} cannot reach {receiver}, although it can"
    for sender, receiver in sorted(cut):
        if not any(sender in members and receiver in members for members in logs):
            continue
        if (sender, receiver) not in named:
            yield f"status does not say that {sender} cannot reach {receiver}"
        elif named[sender, receiver] == ((receiver, sender) in cut):
            yield f"status is wrong about the direction of the cut from {sender} to {receiver}"
