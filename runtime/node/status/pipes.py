"""Puts into words what a node's status says of its sources and sinks."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Final

from bloomish.ir.errors import counted
from bloomish.runtime.network.node_status import SinkStatus, SourceStatus, Status

SILENT = 10.0
"""A source or a sink that has not asked for this many seconds counts as stopped."""
SET_ASIDE: Final = ("late", "implausible", "unreadable")


def _is_stopped(one: SourceStatus | SinkStatus) -> bool:
    return one["silent_seconds"] is None or one["silent_seconds"] > SILENT


def source_text(one: SourceStatus) -> str:
    """Return a line on one partition of a source."""
    if one["name"] == one["input"]:
        parts = [f"the input {one['input']} has no source"]
    else:
        parts = [f"source {one['name']} has read {counted(one['records'], 'record')}"]
        parts += [f"up to {one['time']}"] if one["time"] else []
        if not _is_stopped(one) and one["lag"] is not None:
            parts.append(f"lag {one['lag']:,} {one['lag_unit']}")
        elif _is_stopped(one) and one["state"] != "ended":
            parts.append("not running")
    parts += [f"{counted(one['held'], 'row')} held"] if one["held"] else []
    parts += [one["state"]] if one["state"] != "open" else []
    return ", ".join(parts) + ("; it holds the watermark" if one["holds_back"] else "")


def sink_text(one: SinkStatus) -> str:
    """Return a line on the sink of one output."""
    stored = f"sink {one['output']} has stored {counted(one['stored'], 'result')}"
    return f"{stored}, lag {one['lag']:,}" + (", not running" if _is_stopped(one) else "")


def pipe_warnings(status: Status) -> Iterator[tuple[str, str]]:
    """Yield each warning about a node's sources and sinks, with its cure."""
    sources = status.get("sources", ())
    for one in sources:
        is_empty = one["time"] is None and not one["lag"]
        if one["holds_back"] and is_empty and any(other["time"] for other in sources):
            yield (
                f"closes no window, because {one['name']} has no time yet",
                f"if no rows are to come there: `bloomish idle {shlex.quote(one['name'])}`",
            )
        if counts := [f"{one[kind]:,} {kind}" for kind in SET_ASIDE if one[kind]]:
            yield (
                f"has set aside records of {one['name']}: {', '.join(counts)}",
                "`bloomish rejected` prints the latest ones",
            )
    awaited = (one for one in sources if one["state"] == "open" and one["name"] != one["input"])
    for name in dict.fromkeys(one["source"] for one in awaited if _is_stopped(one)):
        yield (
            f"does not hear from the source {name}, so its lag is unknown",
            "start it with `bloomish source`. If it runs, its output says what it waits for",
        )
    for sink in status.get("sinks", ()):
        if sink["lag"] and _is_stopped(sink):
            yield (
                f"keeps {counted(sink['lag'], 'result')} of {sink['output']}, and no sink runs",
                f"start it: `bloomish sink {sink['output']}=PLACE`",
            )
