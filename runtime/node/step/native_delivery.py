"""The durable channels of a node whose engine may take steps on its own.

`durable_delivery.py` explains the protocol and each method.  Here the engine has the state, so that
the native loop and Python can take turns with it: see `engine/src/node/delivery.rs`.
"""

from collections.abc import Container, Iterable, Mapping
from typing import Self

import msgpack

from bloomish import _engine, ir
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.network.framing import (
    MalformedMessage,
    MessageKind,
    channels_in_frame,
    frame_of_rows,
    unpack_message,
)
from bloomish.runtime.node.step import durable_delivery as protocol
from bloomish.runtime.node.step.durable_delivery import Backlog, DeliverySettings, Frames, StoredRow


class NativeDelivery(_engine.Delivery):
    """A replacement for `DurableDelivery` whose state is in the engine."""

    settings: DeliverySettings
    sends: bool
    _evaluator: NativeEvaluator
    _nodes: Container[str]

    def __new__(
        cls,
        program: ir.Program,
        evaluator: Evaluator,
        nodes: Container[str],
        stream: str,
        resident: protocol.Room | None = None,
    ) -> Self:
        assert isinstance(evaluator, NativeEvaluator)
        settings = protocol.delivery_settings(program, evaluator.node, stream, resident)
        self = super().__new__(cls, settings)
        self.settings = settings
        self.sends = bool(settings.channels)
        self._evaluator = evaluator
        self._nodes = nodes
        return self

    def keep(self, frames: Iterable[tuple[str, bytes]]) -> Frames:
        """Put the durable rows of a tick's frames into the outbox.  Return frames with the rest."""
        rest = ((to, self._keep(to, frame) if to in self._nodes else frame) for to, frame in frames)
        return [(to, frame) for to, frame in rest if frame is not None]

    def behind(self) -> list[str]:
        """Return the receivers that have too much to acknowledge."""
        return self._behind(protocol.BACKLOG, protocol.BACKLOG_BYTES)

    def backlogs(self) -> dict[str, Backlog]:
        """Return the backlog of each receiver that has not taken everything."""
        return {receiver: Backlog._make(backlog) for receiver, backlog in self._backlogs().items()}

    def repeat(self, receivers: Iterable[str]) -> None:
        """Let `due` return the messages to these receivers again."""
        for receiver in receivers:
            self._repeat(receiver)

    def drop(self, receivers: Iterable[str]) -> None:
        """Forget the messages to these receivers."""
        for receiver in receivers:
            self._drop(receiver)

    def receive(self, peer: str, frame: bytes) -> None:
        """Handle a message of kind KEPT or COMMITTED."""
        if (message := unpack_message(frame))[0] == MessageKind.KEPT:
            _check_channels(peer, message[-1])
        if not self._receive(peer, frame):
            raise MalformedMessage(protocol.NO_MESSAGE)

    def is_regular(self, frame: bytes) -> bool:
        """Return whether the engine can read all rows of a frame without the help of Python."""
        return self._is_regular(self._evaluator.engine, frame)

    def take(self) -> Frames:
        """Put rows into the next tick.  Return only the frames that the engine cannot read."""
        frames = self.offer()
        self.accept()
        return frames

    def offer(self) -> Frames:
        """Do what `take` does, but keep the messages waiting until `accept` is called."""
        return self._offer(self._evaluator.engine)

    def load(
        self, stored: Mapping[str, Iterable[StoredRow]], now: float = 0.0
    ) -> dict[str, Iterable[StoredRow]]:
        """Resume from the stored tables at the time `now`.

        Return the tables that belong to the program.
        """
        tables = dict(stored)
        self._load(
            tuple([*tables.pop(collection.name, ())] for collection in protocol.TABLES),
            int(now * 1e6),
        )
        return tables


def _check_channels(peer: str, packed: bytes) -> None:
    """Raise MalformedMessage unless a message has rows by channel.  A tick refuses any bad row."""
    try:
        channels_in_frame(frame_of_rows(peer, packed))
    except (ValueError, TypeError, msgpack.UnpackException) as fault:
        raise MalformedMessage(protocol.NO_MESSAGE) from fault
