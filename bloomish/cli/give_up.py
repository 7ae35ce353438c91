"""`bloomish admin give-up`: the fix for a command of a log that never ends."""

import asyncio
from contextlib import suppress

import click

from bloomish.cli.operator_timeout import run_change_with_timeout
from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.errors import BloomishError
from bloomish.programs.log.interface import GIVE_UP
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.status_polling import (
    answering_statuses,
    as_operator,
    log_collection_name,
)

POLL = 0.3
"""Seconds between two polls of the replicas."""


@click.command("give-up")
@click.argument("position", type=click.IntRange(min=1))
@CLUSTER_FILE
@CHANGE_TIMEOUT_OPTION
@DRY_RUN
@REPORT_FORMAT
def give_up(position: int, cluster_file: str, timeout: float, dry_run: bool) -> int:
    """Let a log go on without a command that never ends.

    \b
    Examples:
        bloomish admin give-up 1042 --cluster cluster.toml

    `bloomish status` names the command and its position. Each member promises never to finish it.
    When all members have promised, the command fails and has no effect. But if a member has already
    finished the command, it takes effect. A replica that is still running the command promises at
    its next pause, or after a restart.

    Exit status: 0 if the log has gone on, 1 if --timeout ran out first.
    """
    return run_change_with_timeout(
        _give_up_stalled_command(ClusterFile.read(cluster_file), position, timeout, dry_run),
        timeout,
    )


async def _give_up_stalled_command(
    file: ClusterFile, position: int, timeout: float, dry_run: bool
) -> None:
    asked: set[str] = set()
    async with asyncio.timeout(timeout):
        while True:
            up = await answering_statuses(file)
            stalled = [
                (name, log)
                for name, status in up.items()
                for log in status["logs"]
                if any(stall["position"] == position for stall in log.get("stalls", ()))
            ]
            if not stalled and asked and asked <= up.keys():
                report(
                    f"the log has gone past position {position}", position=position, dry_run=False
                )
                return
            if not stalled and len(up) == len(file.nodes):
                raise BloomishError(
                    f"no replica stalls at position {position}", fix="see `bloomish status`"
                )
            if stalled and dry_run:
                text = f"the log would go on without the command at position {position}"
                report(text, position=position, dry_run=True)
                return
            for name, log in stalled:  # ask again: a node that crashes forgets the request
                with suppress(RequestFailed):
                    async with as_operator(name, cluster=file.path, wait=False) as node:
                        await node.insert(log_collection_name(log, GIVE_UP), [(position,)])
                        asked.add(name)
            await asyncio.sleep(POLL)
