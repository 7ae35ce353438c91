"""Judges a cluster by the statuses of its nodes.

A cluster is *healthy* if it works, and would survive as many failures as its size allows.  So each
member must be up, have its vote, and be heard by the others.  A *warning* needs no haste.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from rich.filesize import decimal

from bloomish.ir.errors import counted
from bloomish.ir.service import SERVING
from bloomish.runtime.network.directory import role_name
from bloomish.runtime.network.origin import Origin
from bloomish.runtime.network.tls import expiry_warning
from bloomish.runtime.node.checksums import differences_text
from bloomish.runtime.node.clocks import times_ahead, wrong_clocks
from bloomish.runtime.node.logs import STUCK

BEHIND = 100
"""A replica that is this many slots behind is a problem."""
DISK_FREE = 1 << 30
"""A disk with fewer bytes left is a problem."""
SURVIVES = 3
"""A log with fewer members stops when one of them fails."""
FRESH = 15.0
"""For so many seconds a repair is a problem, so that a script that polls sees the difference."""

Status = Mapping[str, Any]
"""The status of a node, or the state of one of its logs.  Older releases lack some keys."""
Statuses = Mapping[str, Status | str]
"""By node: its status, or why it does not answer."""


@dataclass
class Health:
    """What somebody should look at."""

    problems: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def health(statuses: Statuses) -> Health:
    """Return what is wrong with a cluster."""
    found, spare = Health(), set[str]()
    up = {name: one for name, one in statuses.items() if not isinstance(one, str)}
    logs: dict[tuple[str, str], dict[str, Status]] = defaultdict(dict)
    for name, one in up.items():
        for log in one["logs"]:
            logs[role_name(name), log["path"]][name] = log
    of_logs: list[str] = []
    for (role, path), states in logs.items():
        members = max(states.values(), key=lambda log: log.get("epoch", 0))["members"]
        others = [name for name in statuses if role_name(name) == role and name not in members]
        of_role = f" of {role}" if any(other != role for other, _ in logs) else ""
        of_logs += _of_log(f"the log {path}".strip() + of_role, states, members, statuses)
        if 0 < len(members) < SURVIVES:
            size = counted(len(members), "member")
            found.warnings.append(f"with {size}, no replica{of_role} may fail")
        for name in others if members else ():
            is_needed = len(members) < SURVIVES and name in up
            spare |= set() if is_needed else {name}
            (of_logs if is_needed else found.warnings).append(
                f"{name}: no member of the log\n"
                f"  help: `bloomish members add {name}`, or delete it from the cluster file"
            )
    for name, status in statuses.items():
        if name not in spare:
            found.problems += [f"{name}: {problem}" for problem in _of_node(status)]
        if name in up and (warning := expiry_warning(up[name].get("certificate_days"))):
            found.warnings.append(f"{name}: {warning}")
        if name in up and up[name].get("service"):
            found.warnings += [f"{name}: {warning}" for warning in _of_service(up[name])]
    found.problems += _of_identities({name: up[name] for name in up if name not in spare})
    found.problems += _of_differences(up)
    found.problems += of_logs
    services = {name: one.get("service") or {} for name, one in up.items()}
    if closed := [name for name, one in services.items() if one.get("migrating")]:
        found.problems.append(f"{', '.join(closed)}: no call runs until a migration has ended")
    for problem in sorted({one.get("migration_problem") or "" for one in services.values()} - {""}):
        found.warnings.append(
            f"the upgrade is called off: {problem}\n"
            "  help: correct the migration or the rows, and restart each replica in turn"
        )
    for name, one in up.items():
        for repair in one.get("repairs", ()):
            (found.problems if repair["seconds_ago"] < FRESH else found.warnings).append(
                f"{name}: held other rows in {repair['tables']}, and has replaced them\n"
                f"  help: look at the rows in {repair['file']}, then move that file away"
            )
    found.warnings += wrong_clocks(up)
    for is_problem, text in times_ahead(up):
        (found.problems if is_problem else found.warnings).append(text)
    return found


def foreign_disk_help(name: str) -> str:
    """Return the cure for a replica that runs with a disk of another cluster."""
    return (
        f"  help: start {name} with its own data folder. If that is lost, start it with an empty "
        f"one, then `bloomish members replace {name}`"
    )


def stale_disk_help(name: str, status: Status) -> str:
    """Return the cure for a replica that runs with an older copy of its disk."""
    pending = (status.get("service") or {}).get("pending")
    wait = f"wait until the log has its {counted(pending, 'free call')}; then " if pending else ""
    return (
        f"  help: {wait}start {name} with an empty data folder, then `bloomish members replace "
        f"{name}`. If no majority is left, `bloomish restore` from the newest store"
    )


def _of_identities(up: Mapping[str, Status]) -> Iterator[str]:
    """Yield the replicas whose cluster is not that of most others."""
    origins = {
        name: Origin("", one["identity"]) if one.get("adopted") else Origin(one.get("identity"))
        for name, one in up.items()
    }
    origins = {name: one for name, one in origins.items() if one.identity is not None}
    foes = {name: sum(map(one.is_foreign_to, origins.values())) for name, one in origins.items()}
    for name, count in foes.items():
        if count and count == max(foes.values()):
            named = ", ".join(f"{other} ({one.name or 'none'})" for other, one in origins.items())
            yield (
                f"{name}: has a disk of another cluster; these are replicas of different clusters: "
                f"{named}\n{foreign_disk_help(name)}"
            )


def _of_differences(up: Mapping[str, Status]) -> Iterator[str]:
    """Yield the replicas that differ from a majority, and differences that no majority decides."""
    outvoted = {name for name, one in up.items() if one.get("outvoted")}
    for name in sorted(outvoted):
        yield (
            f"{name}: {differences_text(up[name]['differences'])}\n"
            "  help: wait; it takes the rows of the majority by itself"
        )
    undecided = [
        f"{name}: {differences_text(one['differences'])}"
        for name, one in up.items()
        if name not in outvoted and one.get("differences", {}).keys() - outvoted
    ]
    if undecided:
        undecided[-1] += (
            "\n  help: look for a function that is not deterministic. If no majority agrees, "
            "choose a replica: `bloomish repair --from NAME`"
        )
    yield from undecided


def _of_node(status: Status | str) -> Iterator[str]:
    if isinstance(status, str):
        yield status
        return
    if status["rejected_rows"]:
        yield f"{status['rejected_rows']:,} rejected rows; they made a tick fail"
    if status["counters"]["violations"]:
        yield f"{status['counters']['violations']:,} rows of invariants"
    if status["disk_free_bytes"] is not None and status["disk_free_bytes"] < DISK_FREE:
        yield f"the disk has only {decimal(status['disk_free_bytes'])} left"
    for view in status.get("suspended", ()):
        yield f"{view} is suspended, because a rule fails on the stored rows; see the node's log"
    if lost := (status.get("service") or {}).get("lost"):
        yield (
            f"has answered {counted(len(lost), 'free call')} that the log cannot take, because an "
            "operator has written, or because the version or the "
            f"members have changed: {', '.join(lost)}\n"
            f"  help: repeat them; the table {SERVING}.lost of this replica has their writes. "
            "Then empty its folder, and run `bloomish members replace`"
        )
    if (waited := status.get("undecided_seconds", 0)) > STUCK:
        yield f"none of its commands has got through the log for {waited:.0f} s"
    for log in status["logs"]:
        if log["demanded"]:
            yield (
                "applies no commands, because the others run another version of the program "
                f"({log['demanded']})"
            )
        if log["behind"] > BEHIND:
            yield f"{log['behind']:,} slots behind"
        if log.get("repair_from") and not status.get("outvoted"):
            yield f"replaces its rows by those of {log['repair_from']}"
        yield from map(_of_stall, log.get("stalls", ()))


def _of_stall(stall: Status) -> str:
    if missing := ", ".join(stall["missing"]):
        cure = (
            f"it waits until {missing} can finish it or cannot. Start a member that is down, "
            "restart one that hangs, or `bloomish members remove NAME --force`"
        )
    else:
        cure = (
            f"it will try again. If the command never ends, `bloomish give-up {stall['position']}`"
        )
    return (
        f"cannot finish the command at position {stall['position']}: {stall['command']}\n"
        f"  because {stall['reason']}\n  help: {cure}"
    )


def _of_service(status: Status) -> Iterator[str]:
    service = status["service"]
    for operation, (rows, tries) in service["still_due"].items():
        due = f"{operation}: {counted(rows, 'row')} still due after up to {counted(tries, 'call')}"
        error = service.get("last_errors", {}).get(operation)
        yield f"{due}; the last error: {error}" if error else due
    for operation, why in service.get("failing", {}).items():
        yield f"{operation}.due fails: {why}"
    if service["pending"] and status["why_not_ready"]:
        yield f"{counted(service['pending'], 'free call')} only on this replica's disk"
    for log in status["logs"]:
        for silent in log["silent"] if log["leads"] else ():
            yield f"cannot forget the ids of some calls until {silent} is back or removed"
            for one in service.get("rights", ()):
                if one["replica"] == silent:
                    share = f"{one['amount']:,} of {one['counter']}"
                    yield f"nobody can spend {share} until {silent} is back or removed"


def _of_log(
    log: str, states: Mapping[str, Status], members: tuple[str, ...], statuses: Statuses
) -> Iterator[str]:
    """Yield what is wrong with a log.  `states` has it as each replica that answers sees it."""
    voters = [name for name in members if name in states and states[name].get("votes", True)]
    versions = {states[name]["version"] for name in voters}
    for name in members:
        status = statuses.get(name)
        if status is None:
            yield (
                f"{name}: a member, but not in the cluster file\n"
                f"  help: write it into the file, or `bloomish members remove {name}`"
            )
        elif isinstance(status, str):
            continue
        elif name in states and states[name].get("stale"):
            yield (
                f"{name}: has no vote, because its disk is an older copy; a later state is known "
                f"to {', '.join(states[name]['stale'])}\n{stale_disk_help(name, status)}"
            )
        elif name in states and versions and states[name]["version"] not in versions:
            yield (
                f"{name}: has no vote, and runs version {states[name]['version']} of the program; "
                f"the others run {min(versions)}\n"
                f"  help: start it with their program, then `bloomish members replace {name}`"
            )
        elif name not in voters:
            yield (
                f"{name}: has no vote, because it runs with another disk or lacks the state yet\n"
                f"  help: if its disk was lost, `bloomish members replace {name}`"
            )
        else:
            if states[name].get("unconfirmed"):
                yield f"{name}: has started, and does not vote until the others confirm its disk"
            cut = set(voters).intersection(states[name]["silent"], status["unreachable"])
            if cut:
                yield f"{name}: cannot reach {', '.join(sorted(cut))}"
    late = {tuple(pair) for one in states.values() for pair in one.get("voted_stale", ())}
    for name, witness in sorted(late):
        yield (
            f"{name} has voted with an older copy of its disk while {witness} was away, so "
            "acknowledged commands may be lost, and the replicas may differ\n"
            f"  help: stop all replicas, and `bloomish restore` from one store. That of {witness} "
            "has the commands from before the copy was put back, and the others have those since"
        )
    if 2 * len(voters) <= len(members) or not any(one["quorum"] for one in states.values()):
        yield f"{log} has no majority: no command can be decided"
    elif not any(one["leads"] for one in states.values()):
        yield f"{log} has no leader at the moment"
