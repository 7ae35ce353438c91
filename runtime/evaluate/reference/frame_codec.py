"""Writes and reads frames with the msgpack package.  Nodes send each other rows in frames.

A frame is the MessagePack array [1, sender, {wire name: [row, ...], ...}].  Channels and rows are
sorted.  A set is a sorted array, a map an array of [key, value], and a bottom is nil.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgpack

from bloomish.ir.scalars import from_extension
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, FRAME_VERSION, Refusal, Row
from bloomish.runtime.evaluate.reference.expressions import pack_value
from bloomish.runtime.evaluate.reference.relation import CollectionSchema


class _RawMap:
    """A MessagePack map as pairs, so that it differs from an array and keeps repeated keys."""

    def __init__(self, pairs: list[tuple[Any, Any]]) -> None:
        self.pairs = pairs

    def __repr__(self) -> str:
        return f"map {self.pairs!r}"


class _UnknownExtension:
    """A MessagePack extension that is not a value of the language."""

    def __init__(self, code: int) -> None:
        self.code = code

    def __repr__(self) -> str:
        return f"extension {self.code}"


def _decode_extension(code: int, data: bytes) -> object:
    try:
        return from_extension(code, data)
    except ValueError:
        return _UnknownExtension(code)


def encode_frames(node: str, rows: Iterable[tuple[str, Row]], limit: int) -> list[bytes]:
    """Return sorted pairs (wire name, row) in as few frames as possible, each within `limit` bytes.

    A row that is larger than the limit gets a frame of its own.
    """
    packer = msgpack.Packer()
    start = packer.pack_array_header(3) + pack_value(FRAME_VERSION) + pack_value(node)
    frames: list[bytes] = []
    channels: dict[str, list[bytes]] = {}
    size = 0

    def flush() -> None:
        body = [start, packer.pack_map_header(len(channels))]
        for wire, packed in channels.items():
            body += [pack_value(wire), packer.pack_array_header(len(packed)), *packed]
        frames.append(b"".join(body))

    # The headers of the map and of each array take at most 5 bytes.
    for wire, row in rows:
        packed = pack_value(row)
        more = len(packed) + (0 if wire in channels else len(pack_value(wire)) + 5)
        if channels and size + more > limit:
            flush()
            channels = {}
            size = 0
            more = len(packed) + len(pack_value(wire)) + 5
        if not channels:
            size = len(start) + 5
        channels.setdefault(wire, []).append(packed)
        size += more
    if channels:
        flush()
    return frames


def decode_frame(
    frame: bytes, node: str, channels: Mapping[str, CollectionSchema]
) -> tuple[str, list[tuple[str, Row]], list[Refusal]]:
    """Return the sender, the rows with their collections, and the refused rows.

    No sequence of bytes makes this raise an exception.
    """
    if len(frame) > FRAME_MAXIMUM:
        return "", [], [Refusal(f"a frame of {len(frame)} bytes; {FRAME_MAXIMUM} are accepted")]
    try:
        # A str that is not UTF-8 is kept here as surrogates, and refused with its row.
        body = msgpack.unpackb(
            frame,
            raw=False,
            unicode_errors="surrogateescape",
            object_pairs_hook=_RawMap,
            ext_hook=_decode_extension,
            use_list=False,
            strict_map_key=False,
        )
    except (ValueError, msgpack.UnpackException, RecursionError) as error:
        return "", [], [Refusal(f"not MessagePack: {type(error).__name__}: {error}")]
    if not isinstance(body, tuple) or len(body) != 3:
        return "", [], [Refusal("not an array [version, sender, {channel: rows}]")]
    version, sender, contents = body
    if type(version) is not int or version != FRAME_VERSION:
        return "", [], [Refusal(f"frame version {version!r}; this node speaks {FRAME_VERSION}")]
    if not isinstance(sender, str) or not isinstance(contents, _RawMap):
        return "", [], [Refusal("not an array [version, sender, {channel: rows}]")]
    sender = _replace_invalid_utf8(sender)
    taken: list[tuple[str, Row]] = []
    refused: list[Refusal] = []
    for wire, rows in contents.pairs:
        _decode_channel_rows(wire, rows, node, channels, taken, refused)
    return sender, taken, refused


def _decode_channel_rows(
    wire: object,
    rows: object,
    node: str,
    channels: Mapping[str, CollectionSchema],
    taken: list[tuple[str, Row]],
    refused: list[Refusal],
) -> None:
    if not isinstance(wire, str):
        refused.append(Refusal(f"{wire!r} is not a channel's name"))
        return
    wire = _replace_invalid_utf8(wire)
    count = len(rows) if isinstance(rows, tuple) else 1
    schema = channels.get(wire)
    if schema is None:
        unchecked = rows if isinstance(rows, tuple) else ()
        refused.append(Refusal("no channel of this name here", wire, count, unchecked=unchecked))
        return
    if not isinstance(rows, tuple):
        refused.append(Refusal("rows are not an array", wire))
        return
    for row in rows:
        try:
            if not isinstance(row, tuple):
                raise ValueTypeError("a row is not an array")
            conformed = schema.row(row)
            if conformed[0] != node:
                raise ValueTypeError(f"addressed to {conformed[0]!r}, this node is {node!r}")
        except ValueTypeError as misfit:
            refused.append(Refusal(str(misfit), wire, 1, row))
            continue
        taken.append((schema.name, conformed))


def _replace_invalid_utf8(text: str) -> str:
    """Replace bytes that are not UTF-8 by question marks, for error messages."""
    return text.encode("utf-8", "replace").decode()
