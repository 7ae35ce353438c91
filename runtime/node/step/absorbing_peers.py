"""Sends a standing row only once to a peer that absorbs repetitions.

A node names its absorbed channels in each WELCOME: see `checks/absorbed_channels.py`.  No frame is
lost while both processes live, unless the sender drops it.  So such a peer has each standing row of
these channels, or will get it.  When a lattice value in such a row grows, the peer gets only the
increase.

After a restart of the peer, or after dropped frames, the sender *begins anew*.  It removes the
increases from the frames that still wait, and sends all standing rows of these channels.

It does not do that for the *mirror* of a table that the peer fetches: see `node/catch_up`.  It only
tells the peer to compare that table.  The first tick sends nothing on such a channel, so a peer
that turns out not to fetch gets all its rows after the WELCOME.

A node that rejects a row withdraws the name of its channel, and closes the connections of its peers
so that they learn of that.  A node that writes a trace sends whole values, which `why` can follow.
"""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from bloomish import ir
from bloomish.checks.absorbed_channels import absorbed_channels, remaining_names, repeated_channels
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.connection_context import NodeTransport, Welcome
from bloomish.runtime.network.framing import START_OF_ROWS, channels_in_frame, without_channels
from bloomish.runtime.node.catch_up.driver import CatchUpDriver
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.lifecycle import Lifecycle


def _channels_with_increases(program: ir.Program) -> frozenset[str]:
    """Return the channels with lattice columns on which a program sends no events."""
    sending = (rule for rule in program.rules if rule.op == "<~")
    with_events = {rule.head for rule in sending if is_ephemeral(program, rule)}
    return frozenset(
        channel.wire or channel.name
        for channel in program.collections
        if channel.kind == "channel" and channel.name not in with_events
        if any(isinstance(column.type, ir.Lattice) for column in channel.columns)
    )


class AbsorbingPeers:
    """What the peers of one node absorb, and what it absorbs itself.

    `on_change` is called when some rows may need repetitions again.
    """

    def __init__(
        self,
        life: Lifecycle,
        evaluator: Evaluator,
        transport: NodeTransport,
        sender: FrameSender,
        on_change: Callable[[], None],
        catch_up: CatchUpDriver,
        is_traced: bool,
    ) -> None:
        program = evaluator.program
        self._life = life
        self._evaluator = evaluator
        self._transport = transport
        self._sender = sender
        self._on_change = on_change
        self._with_increases = frozenset() if is_traced else _channels_with_increases(program)
        self._absorbed: dict[str, frozenset[str]] = {}
        self._has_unknown_addresses = False
        """Whether rows were lost because their receiver was no node of the cluster at the time."""
        self._catch_up = catch_up
        tables = () if is_traced else catch_up.sharing.tables
        context = transport.context
        context.fetched = {table.mirror: table.label for table in tables if table.mirror}
        self._fetched = dict.fromkeys(catch_up.sharing.peers, frozenset(context.fetched))
        """For each peer of the role: the mirrors that it fetches, or is presumed to."""
        for peer, mirrors in self._fetched.items():
            evaluator.set_absorbed(peer, mirrors, bool(self._with_increases))
        context.absorbed = absorbed_channels(program)
        context.repeated = repeated_channels(program)
        context.on_welcome = self._on_welcome
        sender.on_lost_frame = self._on_lost_frame
        self._note(context.address, context.absorbed & context.repeated)

    def withdraw(self, lost: Iterable[str]) -> None:
        """Ask for repetitions on these channels from now on, because rows were rejected."""
        context = self._transport.context
        names = remaining_names(self._evaluator.program, context.absorbed, {*lost})
        if names != context.absorbed:
            context.absorbed = names
            self._transport.disconnect_senders()
            self._note(context.address, names & context.repeated)
            self._on_change()

    def _on_welcome(self, peer: str, welcome: Welcome) -> None:
        names, announced, has_missed = welcome
        before = self._absorbed.get(peer)
        presumed = fetched = self._fetched.get(peer, frozenset())
        if peer in self._fetched:
            alike = self._transport.context.fetched.items() & (announced or {}).items()
            fetched = self._fetched[peer] = names.intersection(wire for wire, _ in alike)
        has_missed |= before is None and self._has_unknown_addresses
        if before is None and not has_missed and presumed == fetched:
            self._note(peer, names)  # all other rows so far wait in the queue, with whole values
        elif (before or names or presumed) and (
            has_missed or names != before or presumed != fetched
        ):
            stale = self._with_increases & ((before or frozenset()) | presumed) | fetched
            self._sender.withhold(peer, stale)
            if stale:
                self._transport.outbound[peer].rewrite_queue(partial(without_channels, stale))
            self._begin_anew(peer, names)
            has_missed = True
        self._catch_up.on_welcome(peer, announced is not None, has_missed)

    def _on_lost_frame(self, peer: str, body: bytes) -> None:
        """Go back to repetitions if a frame with absorbed rows cannot be sent."""
        if not body.startswith(START_OF_ROWS):
            return
        names = self._absorbed.get(peer)
        lost = {*channels_in_frame(body)}
        fetched = self._fetched.get(peer, frozenset())
        if lost & fetched:
            self._catch_up.on_missed(peer)
        if names is None:
            self._has_unknown_addresses = True
        elif lost & names - fetched:
            self._sender.withhold(peer, self._with_increases & names - fetched)
            self._note(peer, fetched)
            asyncio.get_running_loop().call_soon(self._begin_anew, peer, None)

    def _begin_anew(self, peer: str, names: frozenset[str] | None) -> None:
        """Send all standing rows of the channels `names`.  The other rows are repeated anyway."""
        if self._life.stopped is not None:
            return
        names = self._absorbed[peer] if names is None else names
        rows = 0
        if unfetched := names - self._fetched.get(peer, frozenset()):
            self._note(peer, unfetched)
            rows = self._evaluator.resend_absorbed(peer)
        self._note(peer, names)
        self._transport.context.counters.rows_resent += rows
        self._sender.send_anew(peer, self._evaluator.frames() if rows else [])
        self._on_change()

    def _note(self, peer: str, names: frozenset[str]) -> None:
        self._absorbed[peer] = names
        self._evaluator.set_absorbed(peer, names, bool(self._with_increases))
