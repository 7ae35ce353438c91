"""Runs a sink: takes the numbered results of the nodes, and stores them with their cursors.

The sink asks each node for what follows its cursor.  That request also acknowledges all results up
to the cursor.  So a result leaves the node only after the sink has stored it, and a result that the
sink has stored is never asked for again.

After an error that may pass, nobody knows whether the last write was stored.  So the sink is opened
again, and goes on from the cursors that it then has.

If the destination refuses a write for one of its results, the writes get smaller until that result
is alone.  So all earlier results are stored.  The sink then stops, or keeps it as a dead letter.

A cursor has a node's name, and the number and the *identity* of a result.  A node draws an identity
at each start, and gives it to the results that it numbers from then on.  The sink goes on only if
the node knows the cursor's number with that identity.
"""

import asyncio
import re
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.control_characters import as_one_line
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.pipe_collection_names import UNREADABLE, outbox_path, owned_keys_table
from bloomish.ir.text import row_text
from bloomish.runtime.client.client import NodeUnavailable, RemoteNode, RequestFailed
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.dropped_rows_text import suspension_reason
from bloomish.runtime.operate.cluster.quiescence import QuiescenceDetector
from bloomish.runtime.operate.pipes.dead_letters import append_dead_letter, read_dead_letter_numbers
from bloomish.runtime.operate.pipes.driver_errors import Transient
from bloomish.runtime.operate.pipes.dropped_row_notices import DROPPED, DropWatch
from bloomish.runtime.operate.pipes.file_pipes import FileSink
from bloomish.runtime.operate.pipes.node_connections import (
    RETRY,
    NodeConnections,
    Say,
    WaitReporter,
    WorkerThread,
)
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Cursor,
    Incomplete,
    Refused,
    Replaced,
    Results,
    Sink,
    Unreachable,
)
from bloomish.runtime.operate.pipes.upserts import KeyOwners, Upsert, UpsertingSink

NAP = 0.25
"""Seconds for which a sink sleeps, so that more results share a commit."""
FEW = 1_000
"""A sink sleeps only if no node has had this many results."""
QUIET = 0.5
"""Seconds without activity after which a cluster is quiescent."""
BATCH = 10_000
"""How many results one write has at most."""
SHOWN = 200
"""How many characters of a refused result a message shows."""
REFUSED_IN_A_ROW = 100
"""After so many dead letters of one node in a row, the destination itself counts as faulty."""
REPORT_EVERY = 1.0
"""Seconds between two reports to a node that the sink waits."""
SLOW_CALL = 3.0
"""A sink also counts as waiting if a call of its destination takes more seconds than this."""
LISTED = "`bloomish rejected` prints the latest ones"


async def run_sink(
    file: ClusterFile,
    output: str,
    sink: Sink,
    since: str,
    until_quiet: bool,
    say: Say,
    counts: Counter[str],
    dead_letters: Path | None = None,
) -> None:
    """Run the sink of `[WHO:]OUTPUT`.  Count the results that it stores, skips and sees refused.

    `since` is `COLUMN=VALUE`: the time from which to follow a cluster that the sink does not know.
    With `dead_letters`, refused results go to that file.  Otherwise the first one stops the sink.
    """
    notes = WaitReporter(say)
    nodes = NodeConnections(file, notes)
    writer = _SinkRunner(output.rpartition(":")[2], sink, nodes, notes, counts, dead_letters)
    dropped = Counter[str]()
    drops = DropWatch(nodes, notes, dropped)
    try:
        await writer.prepare(output.rpartition(":")[0], since)
        async with drops.watch_periodically() as earlier:
            if earlier:
                say(f"NOTE: the nodes have dropped {pluralize(earlier, 'row')} earlier; {LISTED}")
            await writer.run(until_quiet)
            await drops.count_new_drops()
    finally:
        await writer.end_wait_reports()
        await nodes.close()
        writer.close()
    if refused := counts["refused"]:
        what = f"the destination has refused {pluralize(refused, 'result')}"
        raise Incomplete(what, fix=f"{dead_letters} has each one, with its error")
    if rows := dropped[DROPPED]:
        what = f"results may be missing: the nodes have dropped {pluralize(rows, 'row')}"
        raise Incomplete(what, fix=LISTED)


class _SinkRunner:
    def __init__(
        self,
        output: str,
        sink: Sink,
        nodes: NodeConnections,
        notes: WaitReporter,
        counts: Counter[str],
        dead_letters: Path | None,
    ) -> None:
        self._output = output
        self._sink = sink
        self._nodes = nodes
        self._notes = notes
        self._in_thread = WorkerThread()
        self._is_open = False
        self._cursors: dict[str, Cursor] = {}
        self._counts = counts
        self._dead_letters = dead_letters
        self._refused = read_dead_letter_numbers(dead_letters) if dead_letters else set()
        """The dead letters.  Those of earlier runs count, because a supervisor restarts a sink."""
        self._was_open = False
        self._furthest = Counter[str]()
        """For each node: the greatest number that this sink has found, or has tried to write."""
        self._batch = BATCH
        self._last_wait = ""
        self._upsert: Upsert | None = None
        self._owners: KeyOwners | None = None
        self._wait_reports: list[asyncio.Task[None]] = []

    async def prepare(self, who: str, since: str) -> None:
        """Find the nodes, and compare them with the cursors.  Raise BloomishError."""
        output = self._output
        nodes = self._nodes

        def has_sink(node: RemoteNode) -> bool:
            return f"{outbox_path(output)}.waiting" in node.collections

        self._names = await nodes.find_role_nodes(who, f"the output {output}", has_sink)
        if not self._names:
            raise BloomishError(
                f"{who or 'the cluster'} has no output {output!r} for a sink",
                fix=f"declare it as `{output} = output(..., sink=True)`",
            )
        self._wait_reports = [asyncio.create_task(self._report_waits(name)) for name in self._names]
        first = await nodes.retry_until_up(lambda: nodes.get(self._names[0]))
        self._columns = first.collections[output].columns
        _parse_start_filter(since, self._columns)
        await nodes.retry_until_up(self._prepare_upserts)
        has_answered = False
        while True:
            try:
                return await self._begin(since)
            except Unreachable as fault:
                has_answered |= isinstance(fault, Transient) or self._was_open
                if not has_answered:  # the URL may be wrong
                    raise
                await self._wait(fault)

    async def _prepare_upserts(self) -> None:
        """Learn whether the results replace each other, and which node has which keys."""
        status = await self._nodes.ask(self._names[0], "status")
        (declared,) = (sink for sink in status["sinks"] if sink["output"] == self._output)
        if not declared.get("upsert"):
            return
        self._upsert = Upsert(self._columns, declared["upsert"], declared["delete_if"])
        self._columns = tuple(self._upsert.columns)
        if isinstance(self._sink, UpsertingSink):
            self._sink.upsert = self._upsert
        if len(self._names) > 1:
            self._owners = KeyOwners(self._output)
            for name in self._names:
                node = await self._nodes.get(name)
                keys = await node._session.rows("contents", owned_keys_table(self._output))
                self._owners.claim(name, keys)

    async def _begin(self, since: str) -> None:
        """Open the sink, and give it its first cursors if it needs them."""
        nodes = self._nodes
        await self._open()
        why = await nodes.retry_until_up(self._cursor_mismatch)
        if why and isinstance(self._sink, FileSink) and self._sink.was_missing:
            self._cursors = {}  # the file was removed for a new start, but its cursors were not
            why = await nodes.retry_until_up(self._cursor_mismatch)
        if why:
            if not since or any(cursor.since == since for cursor in self._cursors.values()):
                raise self._mismatch_error(why)
        elif self._cursors:
            if since and any(cursor.since != since for cursor in self._cursors.values()):
                self._notes.say("NOTE: --from is ignored, because the sink knows this cluster")
            return
        await self._write(Results(), await nodes.retry_until_up(lambda: self._first_cursors(since)))

    async def _open(self) -> None:
        if self._is_open:
            self._is_open = False
            await self._in_thread(self._sink.close)
        cursors = await self._in_thread(self._sink.open, self._output, self._columns)
        self._cursors = {cursor[0]: Cursor(*cursor) for cursor in cursors}
        self._is_open = True
        numbers = _numbers(self._cursors)
        if self._was_open and numbers - self._furthest:
            raise Replaced(f"the destination of {self._output}")
        self._furthest |= numbers
        self._was_open = True

    async def _wait(self, fault: Unreachable) -> None:
        """Say why the sink waits, unless only a number in the reason has changed."""
        reason = re.sub(r"\d+", "", fault.what)
        if reason != self._last_wait:
            self._last_wait = reason
            self._notes.clear_waiting("sink")
        self._notes.report_waiting("sink", fault)
        await asyncio.sleep(RETRY)

    def _wait_reason(self) -> str:
        """Return why the sink stores no results now, or ""."""
        began = self._in_thread.busy_since
        is_slow = began is not None and time.monotonic() - began > SLOW_CALL
        reason = self._notes.reasons.get("sink") or self._notes.reasons.get("nodes")
        return as_one_line(reason or "the destination has not answered yet" * is_slow)[:SHOWN]

    async def _report_waits(self, name: str) -> None:
        """Tell a node again and again why the sink waits, and once that it no longer does."""
        told = ""
        while True:
            if (reason := self._wait_reason()) or told:
                await self._tell_node(name, "sink_waits", reason)
            told = reason
            await asyncio.sleep(REPORT_EVERY)

    async def end_wait_reports(self) -> None:
        for task in self._wait_reports:
            task.cancel()
        await asyncio.gather(*self._wait_reports, return_exceptions=True)

    def close(self) -> None:
        self._in_thread.end(self._sink.close if self._is_open else tuple)

    async def _cursor_mismatch(self) -> str:
        """Return why the sink cannot go on with its cursors, or ""."""
        if others := sorted(self._cursors.keys() - {*self._names}):
            return f"it has results of {others[0]}, which it is not asked to follow now"
        for name in self._names:
            cursor = self._node_cursor(name)
            if await self._fetch_results(cursor) is None:
                return _history_mismatch_text(cursor)
        return ""

    def _node_cursor(self, name: str) -> Cursor:
        """Return a node's cursor.  A file may know only the nodes that have had a result."""
        since = next((cursor.since for cursor in self._cursors.values()), "")
        return self._cursors.get(name) or Cursor(name, "", 0, since)

    def _mismatch_error(self, why: str) -> Incomplete:
        return Incomplete(
            f"the sink of {self._output} does not fit this cluster: {why}",
            fix="run only one sink for an output. After a restore or a replay, name the first "
            "time whose results the sink lacks, as in `--from minute=120`. That must not be the "
            "`--from` with which the sink has begun before",
        )

    async def _first_cursors(self, since: str) -> dict[str, Cursor]:
        found = {}
        for name in self._names:
            number, identity = await self._nodes.ask(name, "acknowledged", self._output)
            found[name] = Cursor(name, identity, number, since)
        return found

    async def _fetch_results(self, cursor: Cursor) -> Any:
        asked = self._output, cursor.number, cursor.identity
        return await self._nodes.ask(cursor.node, "results", *asked)

    async def _write(self, results: Results, cursors: dict[str, Cursor]) -> None:
        self._furthest |= _numbers(cursors)
        try:
            await self._in_thread(self._sink.write, results, [*cursors.values()])
        except Unreachable, Refused:  # a smaller write may be in time, or lack the bad result
            self._batch = max(1, min(self._batch, len(results.rows) or BATCH) // 2)
            raise
        self._batch = min(BATCH, 2 * self._batch)
        self._cursors = cursors

    async def run(self, until_quiet: bool) -> None:
        rest = QuiescenceDetector(QUIET)
        is_in_doubt = False
        while True:
            try:
                if is_in_doubt:
                    await self._open()
                    is_in_doubt = False
                moved = [await self._move_next_results(name) for name in self._names]
            except Unreachable as fault:
                is_in_doubt = True
                await self._wait(fault)
                continue
            self._notes.clear_waiting("sink")
            if until_quiet and not any(moved) and await self._is_done(rest):
                return
            if max(moved) < FEW:
                await asyncio.sleep(NAP)

    async def _move_next_results(self, name: str) -> int:
        """Store the next results of a node.  Return how many it had."""
        cursor = self._node_cursor(name)
        try:
            found = await self._fetch_results(cursor)
        except NodeUnavailable as fault:
            self._notes.report_waiting(name, fault)
            return 0
        self._notes.clear_waiting(name)
        if found is None:
            await self._open()  # this finds out whether a newer sink has taken the results
            raise self._mismatch_error(_history_mismatch_text(cursor))
        identity, offered = found
        rows = offered[: self._batch]
        if not rows:
            return 0
        if self._upsert and self._owners:
            self._owners.claim(name, map(self._upsert.key_of, rows))
        numbers: Sequence[int] = range(cursor.number + 1, cursor.number + len(rows) + 1)
        moved = cursor._replace(identity=identity, number=numbers[-1])
        if is_wanted := _parse_start_filter(cursor.since, self._columns):
            numbers = [number for number, row in zip(numbers, rows, strict=True) if is_wanted(row)]
            rows = [*filter(is_wanted, rows)]
        results = Results(name, identity, numbers, rows)
        try:
            await self._write(results, self._cursors | {name: moved})
            self._counts.update(stored=len(rows))
        except Refused as refusal:
            if not rows:
                raise
            await self._open()
            if len(rows) > 1 or self._node_cursor(name) != cursor:
                return FEW  # go on at once, with a smaller write
            await self._pass_refused_result(results, moved, refusal)
            self._counts.update(skipped=moved.number - cursor.number - len(rows))
            return FEW
        except BloomishError as fault:
            if not isinstance(fault, Unreachable | Replaced):
                await self._tell_node(name, "result_refused", cursor.number + 1)
            raise
        self._counts.update(skipped=moved.number - cursor.number - len(rows))
        return len(offered)

    async def _tell_node(self, name: str, verb: str, *arguments: Any) -> None:
        """Report this sink's state to a node, for its status."""
        with suppress(RequestFailed):  # the node is down, or lacks the request
            await self._nodes.ask(name, verb, self._output, *arguments)

    async def _pass_refused_result(self, result: Results, moved: Cursor, refusal: Refused) -> None:
        """Keep a result as a dead letter, and move the cursor.  Without a file for that, raise."""
        (number,) = result.numbers
        shown = row_text(self._output, result.rows[0])
        shown = shown if len(shown) <= SHOWN else f"{shown[:SHOWN]}..."
        why = as_one_line(refusal.what)
        what = f"result {number:,} of {result.node} is refused: {why}\n  {shown}"
        if self._dead_letters is None:
            await self._tell_node(result.node, "result_refused", number)
            raise Refused(
                what,
                fix=f"{refusal.fix or 'let the destination take it'}. Or add `--dead-letter "
                "FILE`, which keeps such results in that file. The earlier results are stored, and "
                "the nodes keep the others: start the sink again",
            )
        earlier = range(number - REFUSED_IN_A_ROW, number)
        if all((result.node, other) in self._refused for other in earlier):
            await self._tell_node(result.node, "result_refused", number)
            raise BloomishError(
                f"the destination has refused {REFUSED_IN_A_ROW} results in a row, and {what}",
                fix="repair the destination, and start the sink again: the nodes keep this result "
                f"and the later ones. {self._dead_letters} has the earlier ones. If all these "
                "results are really bad, move that file away first",
            )
        append_dead_letter(self._dead_letters, self._columns, result, refusal.what)
        self._refused.add((result.node, number))
        self._counts.update(refused=1)
        self._notes.report_once(
            ("sink", "refused"), f"{what}\n  {self._dead_letters} gets this and later such results"
        )
        await self._nodes.retry_until_up(lambda: self._report_stale_key(result))
        await self._write(Results(), self._cursors | {result.node: moved})
        await self._tell_node(result.node, "dead_letter")

    async def _report_stale_key(self, dead_letter: Results) -> None:
        """Let a node with changes store that the destination lacks the latest result of a key."""
        if self._upsert and UNREADABLE in (await self._nodes.get(dead_letter.node)).collections:
            entry = self._output, self._upsert.key_of(dead_letter.rows[0]), dead_letter.numbers[0]
            await self._nodes.ask(dead_letter.node, "insert", UNREADABLE, [entry])

    async def _is_done(self, rest: QuiescenceDetector) -> bool:
        """Return whether the cluster is quiescent, and has no result left for this sink."""
        with suppress(NodeUnavailable):
            asked = time.monotonic()
            statuses = {name: await self._nodes.ask(name, "status") for name in self._nodes.names}
            own = (sink for name in self._names for sink in statuses[name]["sinks"])
            is_empty = not any(sink["lag"] for sink in own if sink["output"] == self._output)
            if not (rest.is_quiescent(statuses, asked, time.monotonic()) and is_empty):
                return False
            for name, status in statuses.items():
                for view in status.get("suspended", ()):
                    why = suspension_reason(status, view)
                    raise Incomplete(f"results may be missing: at {name}, {why.what}", fix=why.fix)
            return True
        return False


def _numbers(cursors: dict[str, Cursor]) -> Counter[str]:
    return Counter({name: cursor.number for name, cursor in cursors.items()})


def _history_mismatch_text(cursor: Cursor) -> str:
    if not cursor.number:
        return f"it has no result of {cursor.node}, but another sink has taken some"
    return (
        f"{cursor.node} does not know its result number {cursor.number:,} with the identity "
        f"{cursor.identity}. The node was restored or replaced, or another sink has gone further. "
        "Or the destination has lost its last commits, in a restore or a failover"
    )


def _parse_start_filter(since: str, columns: Sequence[ir.Column]) -> Callable[[Any], bool] | None:
    """Return the test that `COLUMN=VALUE` stands for: whether a row has at least that value."""
    if not since:
        return None
    name, _, text = since.partition("=")
    names = [column.name for column in columns]
    try:
        if name not in names or not text:
            raise ValueError(f"it is not COLUMN=VALUE\n  help: the columns are {', '.join(names)}")
        place = names.index(name)
        least = cell_parser(columns[place], NumberParser(), TimeParser())(text)
    except ValueError as fault:
        raise BloomishError(f"--from {since}: {fault}") from None
    return lambda row: row[place] is not None and row[place] >= least
