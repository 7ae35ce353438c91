"""Lets a replica offer a version only when the receivers of its messages can read that version.

A new release may deduplicate a channel.  A receiver with an earlier release cannot read those
messages.  So the replica goes on with its old rules while such a node answers.  A node that is down
holds nothing up, because it may have left for good.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from bloomish import ir
from bloomish.programs.log.interface import OFFERS
from bloomish.runtime.node.replica.inserted_mechanisms import deduplicated_channels
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.store.upgrade import release_numbers
from bloomish.version import __version__

if TYPE_CHECKING:
    from bloomish.runtime.node.node import Node

POLL_SECONDS = 1.0


def gains_output_deduplication(running: ir.Program, newest: ir.Program) -> bool:
    """Return whether a new version deduplicates a channel, and the running one does not."""
    if running is newest:
        return False
    return bool(deduplicated_channels(newest) - deduplicated_channels(running))


async def offer_when_receivers_are_updated(
    node: Node, receivers: Sequence[str], version: str
) -> None:
    """Offer a version to the log, as soon as no receiver answers with an earlier release."""
    context = node.transport.context
    while True:
        statuses = await ask_all_nodes(context, receivers, lambda receiver: receiver.status())
        context.outdated_receivers = [
            name
            for name, status in statuses.items()
            if release_numbers(status.get("release", "")) < release_numbers(__version__)
        ]
        if not context.outdated_receivers:
            break
        await asyncio.sleep(POLL_SECONDS)
    for collection in membership_inputs(node.program, OFFERS):
        node.evaluator.insert(collection, [(version,)])
    node.loop.schedule_tick()
