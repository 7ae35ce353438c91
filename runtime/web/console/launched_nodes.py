"""Corrects the findings about nodes that the console's own process has launched.

That process knows why a node has died, and whether it restarts it.  The other nodes only know that
they miss it, and their advice is for an operator who starts each node.
"""

import re
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from bloomish.runtime.network.node_status import Statuses
from bloomish.runtime.node.status.health import Finding
from bloomish.runtime.operate.cluster.cluster import Member

RECENT = 10.0
"""For how many seconds after its restart a node explains what the others say about it."""
RESTARTS = "wait; this run restarts it. If it dies again, the output of the run says why"
STAYS_DOWN = (
    "stop the run, and start it again. With `--data DIR --restart on-failure`, a run keeps the "
    "rows of its nodes, and restarts a node that dies"
)


def with_known_deaths(
    findings: Sequence[Finding], statuses: Statuses, members: Mapping[str, Member]
) -> Iterator[Finding]:
    """Yield a finding for each node that has died, in place of those that follow from its death."""
    died = [member for name, member in members.items() if name in statuses and member.reason]
    down = [member for member in died if member.state != "running"]
    back = [one for one in died if one not in down and time.monotonic() - one.started < RECENT]
    for member in down:
        fix = RESTARTS if member.returning else STAYS_DOWN
        yield Finding(f"has died: {member.reason}", fix, member.name)
    for member in back:
        fix = "nothing, unless it dies again. The output of the run has its last messages"
        yield Finding(f"has been restarted: {member.reason}", fix, member.name, is_warning=True)
    names = {member.name for member in (*down, *back)}
    for finding in findings:
        if names.isdisjoint(re.findall(r"[\w-]+", f"{finding.node} {finding.text}")):
            if down and not finding.node:  # such as a log without a majority
                finding = replace(finding, fix=RESTARTS if down[0].returning else STAYS_DOWN)
            yield finding
