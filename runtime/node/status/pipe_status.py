"""Puts into words what a node's status says of its sources and sinks."""

import shlex
from collections.abc import Iterator
from typing import Final

from bloomish.ir.errors import pluralize
from bloomish.runtime.network.node_status import SinkStatus, SourceStatus, StaleKeysStatus, Status

SILENT = 10.0
"""A source or a sink that has not asked for this many seconds counts as stopped."""
SET_ASIDE: Final = ("late", "implausible", "unreadable")


def _is_stopped(pipe: SourceStatus | SinkStatus) -> bool:
    return pipe["silent_seconds"] is None or pipe["silent_seconds"] > SILENT


def source_text(source: SourceStatus) -> str:
    """Return a line on one partition of a source."""
    if source["name"] == source["input"]:
        parts = [f"the input {source['input']} has no source"]
    else:
        parts = [f"source {source['name']} has read {pluralize(source['records'], 'record')}"]
        parts += [f"up to {source['time']}"] if source["time"] else []
        if not _is_stopped(source) and source["lag"] is not None:
            parts.append(f"lag {source['lag']:,} {source['lag_unit']}")
            parts += ["behind an open transaction"] if source.get("has_open_transaction") else []
        elif _is_stopped(source) and source["state"] != "ended":
            parts.append("not running")
    parts += [f"{pluralize(source['held'], 'row')} held"] if source["held"] else []
    parts += [source["state"]] if source["state"] != "open" else []
    return ", ".join(parts) + ("; it holds the watermark" if source["holds_back"] else "")


def sink_text(sink: SinkStatus) -> str:
    """Return a line on the sink of one output."""
    stored = f"sink {sink['output']} has stored {pluralize(sink['stored'], 'result')}"
    if refused := sink.get("dead_letters"):
        taken = f"sink {sink['output']} has taken {pluralize(sink['stored'], 'result')}"
        stored = f"{taken}, {refused:,} of them as dead letters"
    state = ", waiting" if sink.get("wait_reason") else ", not running" * _is_stopped(sink)
    return f"{stored}, lag {sink['lag']:,}{state}"


def stale_key_problems(status: Status, stale: StaleKeysStatus) -> Iterator[tuple[str, str]]:
    """Yield what one entry of a node's `stale_keys` means, with its fix."""
    collection = stale["collection"]
    who = stale["head"] or "the program"
    if stale["keys"]:
        lack = f"{who} lacks the latest change"
        cause = (
            "`bloomish rejected` says why. Remove that cause; after a change of the program, "
            "restart the node"
        )
        if any(sink["output"] == collection for sink in status.get("sinks", ())):
            lack = "the destination lacks the latest result"
            cause = "the file of `--dead-letter` says why. Remove that cause"
        named = ", ".join(stale["first_keys"])
        more = ", ..." if stale["keys"] > len(stale["first_keys"]) else ""
        yield (
            f"{lack} of {pluralize(stale['keys'], 'key')} of {collection}: {named}{more}",
            f"{cause}. Then let each key change again, as by `UPDATE ... SET id = id`. Or accept "
            f"the stale rows: `bloomish rejected --accept {collection}`",
        )
    if stale.get("has_unknown_keys"):
        yield (
            f"{who} lacks a change of {collection} whose keys are unknown, such as a TRUNCATE, "
            "or a delete before a second snapshot",
            "`bloomish rejected` says which. Write the missing changes to the topic, such as a "
            f"delete for each truncated row. Then run `bloomish rejected --accept {collection}`",
        )


def pipe_problems(status: Status) -> Iterator[tuple[str, str]]:
    """Yield each reason why the destination of a node's results is wrong, with its fix."""
    for stale in status.get("stale_keys", ()):
        yield from stale_key_problems(status, stale)
    for sink in status.get("sinks", ()):
        if number := sink.get("refused"):
            yield (
                f"the destination of {sink['output']} refuses result {number:,}, so all later "
                "results wait",
                "the sink has printed why, and what to do. Then start it again",
            )


def pipe_warnings(status: Status) -> Iterator[tuple[str, str]]:
    """Yield each warning about a node's sources and sinks, with its fix."""
    sources = status.get("sources", ())
    for source in sources:
        is_blocked = source.get("has_open_transaction") and not _is_stopped(source)
        if is_blocked and source["holds_back"]:
            yield (
                f"holds all results back, because {source['name']} has an open transaction",
                "let its producer commit or abort. Otherwise the broker aborts it after the "
                "producer's `transaction.timeout.ms`",
            )
        is_quiet = not (source["lag"] or is_blocked)
        is_empty = source["time"] is None and is_quiet
        if source["holds_back"] and is_empty and any(other["time"] for other in sources):
            yield (
                f"closes no window, because {source['name']} has no time yet",
                "if no rows are to come there: "
                f"`bloomish admin idle {shlex.quote(source['name'])}`",
            )
        if "others_time" in source and is_quiet:
            yield (
                f"holds all results back at the time {source['time']}, because {source['name']} "
                f"is quiet; other rows have reached {source['others_time']}",
                f"if that is usual, give its source `--idle-after {source['input']}=SECONDS`"
                f"; for now: `bloomish admin idle {shlex.quote(source['name'])}`",
            )
        if counts := [f"{source[kind]:,} {kind}" for kind in SET_ASIDE if source[kind]]:
            yield (
                f"has rejected records of {source['name']}: {', '.join(counts)}",
                "`bloomish rejected` prints the latest ones",
            )
    awaited = (
        source
        for source in sources
        if source["state"] == "open" and source["name"] != source["input"]
    )
    stopped = {source["source"]: source["input"] for source in awaited if _is_stopped(source)}
    for name, input in stopped.items():
        yield (
            f"does not hear from the source {name}, so its lag is unknown",
            f"start it again, with the same options: `bloomish source {input}=PLACE`. If it runs, "
            "its output says what it waits for",
        )
    for sink in status.get("sinks", ()):
        if refused := sink.get("dead_letters"):
            yield (
                f"the destination of {sink['output']} has refused {pluralize(refused, 'result')}",
                "the file of `--dead-letter` has each one, with its error",
            )
        if reason := sink.get("wait_reason"):
            yield (
                f"keeps {pluralize(sink['lag'], 'result')} of {sink['output']}, whose sink runs "
                f"and waits: {reason}",
                "remove that cause, and the sink goes on by itself. Do not start another one",
            )
        elif sink["lag"] and _is_stopped(sink):
            yield (
                f"keeps {pluralize(sink['lag'], 'result')} of {sink['output']}, and no sink runs",
                f"start it: `bloomish sink {sink['output']}=PLACE`",
            )
