"""Which frames need not wait for a peer that is down, because later ones make up for them."""

from collections.abc import Set

from bloomish import ir
from bloomish.checks.ephemeral_collections import VIEWS
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.network.framing import (
    START_OF_DURABLE,
    START_OF_ROWS,
    channels_in_frame,
    frame_of_rows,
    unpack_message,
)

MOST_WAITING = 32
"""The length of a queue from which frames are skipped.  A peer that starts late misses none."""


def superseded_channels(program: ir.Program) -> frozenset[str]:
    """Return the lossy channels of a coordinated program, and the plain ones that timers fill.

    A plan leaves such a channel plain only if its rows may be lost.
    """
    kinds = {collection.name: collection.kind for collection in program.collections}
    timed = {name for name, kind in kinds.items() if kind == "periodic"}

    def is_timed(rule: ir.Rule) -> bool:
        return any(is_positive(literal) and literal.collection in timed for literal in rule.body)

    views = [rule for rule in program.rules if kinds[rule.head] in VIEWS]
    while more := {rule.head for rule in views if is_timed(rule)} - timed:
        timed |= more
    untimed = {rule.head for rule in program.rules if not is_timed(rule)}
    return frozenset(
        channel.wire or channel.name
        for channel in program.collections
        if channel.kind == "channel"
        if channel.loss == "lossy" or not (channel.durable or channel.name in untimed)
    )


def is_superseded(body: bytes, channels: Set[str]) -> bool:
    """Return whether all rows of a frame are on these channels."""
    if channels and body.startswith(START_OF_DURABLE[0]):
        body = frame_of_rows("", unpack_message(body)[-1])
    return (
        bool(channels) and body.startswith(START_OF_ROWS) and channels >= {*channels_in_frame(body)}
    )
