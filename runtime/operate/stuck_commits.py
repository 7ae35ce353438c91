"""Reads the stuck commits of a running group, ends their locks, and dismisses them."""

import asyncio
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import cast

from bloomish.ir.service_structure import SERVING
from bloomish.ir.text import row_text
from bloomish.programs.serving.partitions import older_disks, stuck
from bloomish.programs.serving.partitions.cuts import Tables
from bloomish.programs.serving.partitions.records import CommitAttempt
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.programs.serving.records import PATIENCE, RETRY
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.network.node_directory import role_name

SETBACKS = f"{SERVING}.setbacks"
DISMISSALS = Selection(
    older_disks.ANSWERS, (Comparison(older_disks.RESULT, "==", older_disks.DISMISSAL),)
)
"""The answers with which a group remembers its dismissed commits."""
POLL = 0.1
"""Seconds between two attempts at a change."""
LAST_TIME = 1e11
"""A later time, in seconds since 1970, comes from a wrong clock."""


async def _current_tables(node: RemoteNode) -> Tables:
    """Return the tables of stuck commits, with all that the group's log has now."""
    await node.calls.catch_up(PATIENCE)
    names = (*stuck.TABLES, SETBACKS)
    rows = await node.selected([*map(Selection, names)])
    return cast(Tables, dict(zip(names, rows, strict=True)))


async def read_stuck_commits(node: RemoteNode) -> list[StuckCommit]:
    """Return the stuck commits of a replica's group, with their agreed times."""
    tables = await _current_tables(node)
    setback = sum(seconds for (seconds,) in tables[SETBACKS])
    commits = stuck.stuck_commits(role_name(node.address), tables)
    return [commit._replace(time=commit.time - setback) for commit in commits]


async def release_locks(node: RemoteNode, outcomes: Mapping[CommitAttempt, str]) -> None:
    """End the locks of some attempts.  Those whose outcome is `RETRY` leave no doubt."""
    while outcomes:
        await node.insert(stuck.RELEASE_REQUEST, [(*one, outcomes[one]) for one in outcomes])
        tables = await _current_tables(node)
        left = {row[:3] for row in tables[stuck.HOLDERS]} | {
            commit.attempt
            for commit in stuck.doubtful_commits(tables)
            if commit.state == stuck.UNLOCKED and outcomes.get(commit.attempt) == RETRY
        }
        if outcomes := {one: outcome for one, outcome in outcomes.items() if one in left}:
            await asyncio.sleep(POLL)


async def dismiss_commits(node: RemoteNode, attempts: Collection[CommitAttempt]) -> None:
    """Let a group forget some commits that are torn or unlocked."""
    while attempts:
        await node.insert(stuck.DISMISSAL_REQUEST, [*map(tuple, attempts)])
        left = {row[:3] for row in (await _current_tables(node))[stuck.DOUBTS]}
        if attempts := [one for one in attempts if one in left]:
            await asyncio.sleep(POLL)


def commit_time_text(commit: StuckCommit) -> str:
    """Return the time of a commit, to the second."""
    moment = datetime.fromtimestamp(min(max(commit.time, 0.0), LAST_TIME), UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%SZ}"


def commit_line(commit: StuckCommit) -> str:
    """Return a commit with its call, for people."""
    operation, arguments, _ = commit.summary
    call = f"{operation}(...)" if arguments is None else row_text(operation, arguments)
    others = f"  with {', '.join(commit.other_groups)}" if commit.other_groups else ""
    when = commit_time_text(commit)
    return f"{commit.role}  {commit.state}  {commit.attempt.id}  {when}  {call}{others}"


def commit_json(commit: StuckCommit) -> dict[str, object]:
    """Return a commit with its call, for programs."""
    operation, arguments, _ = commit.summary
    return {
        "group": commit.role,
        "state": commit.state,
        "id": commit.attempt.id,
        "time": commit_time_text(commit),
        "operation": operation,
        "arguments": None if arguments is None else row_json(arguments),
        "other_groups": commit.other_groups,
        "locked_keys": row_json(commit.keys),
    }
