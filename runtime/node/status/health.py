"""Judges a cluster by the statuses of its nodes.

A cluster is *healthy* if it works, and would survive as many failures as its size allows.  So each
member must be up, have its vote, and be heard by the others.  A *warning* is a finding that is not
urgent.

Each finding has a *fix*: the advice on how to fix it.  `bloomish status`, the console and errors
take the fix from here.
"""

import shlex
from collections import ChainMap, Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import combinations
from pathlib import PurePath
from typing import Self

from rich.filesize import decimal

from bloomish.earlier_releases.copied_tables import lost_rows_warning
from bloomish.ir.errors import HELP, Message, pluralize
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import (
    GAP_AFTER_FORK,
    BackupStatus,
    CatchUpStatus,
    CopyStatus,
    GuardsStatus,
    LogStatus,
    ServiceStatus,
    SnapshotStatus,
    StallStatus,
    Status,
    Statuses,
)
from bloomish.runtime.network.tls import RENEW, expiry_warning
from bloomish.runtime.node.group.rebuilt_peers import rebuild_fix, rebuild_reports
from bloomish.runtime.node.replica.divergence_checksums import differences_text
from bloomish.runtime.node.replica.log_state import SAME_VERSION, STUCK
from bloomish.runtime.node.safety_checks.disk_handshake import (
    ONE_HISTORY,
    disk_loss_fix,
    disk_loss_text,
    history_mismatch_text,
)
from bloomish.runtime.node.safety_checks.group_0_history import KEEP_RUNNING, RESTORE_GROUPS
from bloomish.runtime.node.safety_checks.group_generations import no_backup_fix, restore_group_fix
from bloomish.runtime.node.safety_checks.stored_rosters import SAME_NODES, roster_difference
from bloomish.runtime.node.status import memory_usage, web_certificates
from bloomish.runtime.node.status.clock_status import (
    CORRECT_CLOCK,
    NOTICED,
    agreed_time_warnings,
    clock_skew_warnings,
    format_duration,
)
from bloomish.runtime.node.status.dropped_rows_text import (
    drop_warnings,
    suspension_reason,
    unreadable_problems,
)
from bloomish.runtime.node.status.folder_status import misplaced_nodes
from bloomish.runtime.node.status.group_status import hosted_nodes, member_reports
from bloomish.runtime.node.status.pipe_status import pipe_problems, pipe_warnings
from bloomish.runtime.node.status.stuck_commit_findings import stuck_commit_finding
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE

BEHIND = 100
"""A replica that is this many slots behind is a problem."""
LARGE_BACKLOG = 64 << 20
"""A backlog of more bytes is a problem.  Backpressure keeps that of a running receiver smaller."""
DISK_FREE = 1 << 30
"""A disk with fewer bytes left is a problem."""
ERASURE_BYTES = 10 * 10**9
"""Erasures that write more bytes in an hour are worth a warning."""
SURVIVES = 3
"""A log with fewer members stops when one of them fails."""
FRESH = 15.0
"""A repair counts as a problem for this many seconds, so that a polling script notices it."""
SHOWN_CALLS = 3
"""How many ids of lost calls a finding names."""
SLOW_OR_CUT = (
    "ask again. If this stays, look at the load of the machines, at the network between them, and "
    "at their cluster files"
)
RESTORE_BACKUP = (
    "stop all nodes, run `bloomish restore BACKUP --data 'DIR/{node}'`, and start them with these "
    "new data folders"
)
FIRST_MAJORITY = "first give its log a majority again. Until then, the members cannot change"
START = "start it again; its log says why it has stopped"
NO_PRIMARY = (
    "a majority of its members must be up, and reach each other. They choose a primary within a "
    "few seconds"
)


class NoAnswer(str):
    """Why a node does not answer.  With a `fix`, it may be running.  Otherwise it has stopped."""

    fix: str

    def __new__(cls, why: str, fix: str = "") -> Self:
        made = super().__new__(cls, why)
        made.fix = fix
        return made


def is_silent_but_maybe_running(status: Status | str | None) -> bool:
    """Return whether a node has not answered, although it may be running."""
    return isinstance(status, NoAnswer) and bool(status.fix)


def has_votes(status: Status) -> bool:
    """Return whether a node has a vote in each of its logs."""
    return all(log.get("votes", True) for log in status["logs"])


def service_status_of(status: Status) -> ServiceStatus:
    """Return what a node says about its service.  A node without a service has nothing pending."""
    return status.get("service") or {"pending": 0, "still_due": {}}


@dataclass(frozen=True)
class Finding:
    """A problem or a warning about a cluster, with advice on how to fix it."""

    text: str
    fix: str
    node: str = ""
    """The node that the text is about, if it is about one."""
    is_warning: bool = False
    can_wait: bool = False
    """Whether it only follows from a stopped group, or matters only when that runs again."""
    is_of_plan: bool = False
    """Whether it is a known fault of the stored rules.  The nodes work, and no restart helps."""

    def __str__(self) -> str:
        return f"{self.node and f'{self.node}: '}{self.text}{HELP}{self.fix}"


@dataclass(frozen=True)
class Health:
    """All findings about a cluster."""

    findings: list[Finding]
    next_step: str = ""
    """What to do before all else, if that is clear."""

    @property
    def problems(self) -> list[str]:
        return [str(finding) for finding in self.findings if not finding.is_warning]

    @property
    def only_needs_migration(self) -> bool:
        """Whether there are problems, and all of them are known faults of a stored plan."""
        return {one.is_of_plan for one in self.findings if not one.is_warning} == {True}

    @property
    def warnings(self) -> list[str]:
        return [str(finding) for finding in self.findings if finding.is_warning]


def assess_health(statuses: Statuses) -> Health:
    """Return what is wrong with a cluster."""
    statuses = {**statuses_without_stale_claims(statuses), **hosted_nodes(statuses)}
    if swapped := [*_swapped_folder_findings(statuses)]:
        # The other findings would speak of lost disks, and their fixes lose data.
        for name, status in statuses.items():
            if isinstance(status, str):
                fix = status.fix if isinstance(status, NoAnswer) else ""
                swapped.append(Finding(str(status), fix or START, name))
        return Health(swapped)
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    of_logs, spare = _all_log_findings(statuses)
    stopped = fully_stopped_groups(statuses)
    found = [
        Finding(
            f"no replica of the group {group} answers, so no call for its keys can run",
            "start its replicas. If most of its disks are lost, " + restore_fix(group, statuses),
        )
        for group in stopped
    ]
    found += _deleted_folder_findings(up)
    found += _plan_findings(up)
    found += _web_certificate_findings(up)
    found += _of_lost_calls(up, former_members(statuses))
    for name in statuses:
        if name not in spare:
            problems = _node_problems(name, statuses)
            found += (Finding(*one, name, can_wait=role_name(name) in stopped) for one in problems)
        if name in up:
            warnings = _node_warnings(up[name], statuses)
            found += (Finding(*warning, name, is_warning=True) for warning in warnings)
    groups = member_reports(statuses)
    for group in ("", *groups):  # the log of each group has an identity of its own
        names = (
            node for node in statuses if role_name(node) * (role_name(node) in groups) == group
        )
        found += _identity_findings({name: statuses[name] for name in names if name not in spare})
    found += (
        Finding("no member of this group runs the node", NO_PRIMARY, group)
        for group in groups
        if group not in statuses
    )
    found += _disk_and_roster_findings(
        {name: own for name, status in up.items() if (own := status.get("guards"))},
        {name: one for name, status in up.items() if (one := status.get("catch_up"))},
    )
    found += _catch_up_findings(up)
    found += _message_gap_findings(up)
    found += (
        *_divergence_findings(up),
        *_skipped_command_findings(up, statuses),
        *of_logs,
        *_stuck_commit_findings(up, stopped),
        *_outdated_copy_findings(up),
        *_forgetful_group_findings(up),
        *_mixed_version_findings(up),
    )
    found += (
        *_migration_findings(up, statuses),
        *_excused_row_findings(up),
        *_hidden_data_findings(up, statuses),
        *_repair_findings(up),
        *_backup_findings(up),
    )
    found += (Finding(text, CORRECT_CLOCK, name, True) for name, text in clock_skew_warnings(up))
    found += _agreed_time_findings(up, statuses)
    if all(finding.is_warning for finding in found):  # otherwise a problem has the cause
        found += _unready_findings(up, spare)
    found += _error_findings(up)
    found += (
        Finding(plan, MIGRATE, name, is_of_plan=True)
        for name, status in up.items()
        if (plan := status.get("kept_plan", "")).startswith(KNOWN_FAULT)
    )
    down = ", ".join(name for names in stopped.values() for name in names)
    return Health(found, down and f"start {down}. A node's log says why it has stopped")


def statuses_without_stale_claims(statuses: Statuses) -> dict[str, Status | str]:
    """Return the statuses without the claims of replicas that are cut off.

    A deposed leader believes that it leads until it hears of its successor.  So only a replica with
    a quorum counts as the leader, and of several such replicas the furthest one.  A replica without
    a quorum cannot know how far it is behind.
    """
    logs = log_states_by_replica(statuses)

    def corrected(name: str, log: LogStatus) -> LogStatus:
        states = logs[role_name(name), log["path"]]
        claims = (
            other
            for other, log_status in states.items()
            if log_status["leads"] and log_status["quorum"]
        )
        leader = max(claims, key=lambda other: states[other]["slot"], default="")
        if log["quorum"] and log["leads"] == (name == leader):
            return log
        behind = max(
            log["behind"], *(log_status["slot"] - log["slot"] for log_status in states.values())
        )
        return {**log, "leads": False, "leader": leader, "behind": behind}

    return {
        name: status
        if isinstance(status, str)
        else {**status, "logs": [corrected(name, log) for log in status["logs"]]}
        for name, status in statuses.items()
    }


def _status_with_heartbeat_hint(name: str, statuses: Statuses) -> Status | str:
    """Return the status of a node.  If it did not answer, add which members still hear it."""
    status = statuses[name]
    if not (isinstance(status, NoAnswer) and status.fix):
        return status
    hearing = {
        other
        for (role, _), states in log_states_by_replica(statuses).items()
        for other, log in states.items()
        if role == role_name(name) and name in log["members"] and name not in log["silent"]
    }
    heard = f"; but its heartbeats have just reached {', '.join(sorted(hearing))}"
    return NoAnswer(status + heard, status.fix) if hearing else status


def log_states_by_replica(statuses: Statuses) -> dict[tuple[str, str], dict[str, LogStatus]]:
    """Return each log's state at every replica that has answered, by the log's role and path."""
    logs: dict[tuple[str, str], dict[str, LogStatus]] = defaultdict(dict)
    for name, status in statuses.items():
        if not isinstance(status, str):
            for log in status["logs"]:
                logs[role_name(name), log["path"]][name] = log
    return logs


def latest_members(states: Mapping[str, LogStatus]) -> Sequence[str]:
    """Return the members of the latest epoch that a replica knows."""
    return max(states.values(), key=lambda log: log.get("epoch", 0))["members"]


def former_members(statuses: Statuses) -> set[str]:
    """Return the replicas that have answered, and that the latest epoch of their log lacks."""
    logs = log_states_by_replica(statuses).values()
    return {name for states in logs for name in states.keys() - latest_members(states)}


def fully_stopped_groups(statuses: Statuses) -> dict[str, list[str]]:
    """Return the groups of a partitioned service whose replicas have all stopped.

    Each group maps to the names of its replicas.
    """
    answering = {role for role, _ in log_states_by_replica(statuses)}
    return {
        group: nodes
        for groups in declared_roles(statuses).values()
        if answering.intersection(groups)
        for group in groups
        for nodes in [[name for name in statuses if role_name(name) == group]]
        if all(
            isinstance(statuses[name], str) and not is_silent_but_maybe_running(statuses[name])
            for name in nodes
        )
    }


def lost_disk_fix(name: str) -> str:
    """Return the fix for a member that runs with an empty disk."""
    return f"if its disk was lost, `bloomish members replace {name}`"


def empty_disk_fix(name: str) -> str:
    """Return the fix for a member whose disk is of no use."""
    return f"start {name} with an empty data folder, then `bloomish members replace {name}`"


def absent_member_fix(name: str) -> str:
    """Return the fix for a member that is down, and for which the others wait."""
    return f"start {name}. If it is gone for good, `bloomish members remove {name} --force`"


def non_member_fix(name: str) -> str:
    """Return the fix for a replica that is no member."""
    return f"while it runs, `bloomish members add {name}`. Or delete it from the cluster file"


def unlisted_member_fix(name: str) -> str:
    """Return the fix for a member that the cluster file lacks."""
    return (
        f"write it into the file. If it is gone for good, `bloomish members remove {name} --force`"
    )


def foreign_disk_fix(name: str) -> str:
    """Return the fix for a replica that runs with a disk of another cluster."""
    return f"start {name} with its own data folder. If that is lost, {empty_disk_fix(name)}"


def stale_disk_fix(name: str, status: Status) -> str:
    """Return the fix for a replica that runs with an older copy of its disk."""
    pending = service_status_of(status).get("pending")
    wait = f"wait until the log has its {pluralize(pending, 'free call')}; then " if pending else ""
    return wait + empty_disk_fix(name)


def _restore_store_fix(status: Status) -> str:
    """Return how to make a new cluster from the store of a replica."""
    store = _quoted_store(status)
    return (
        f"stop all nodes, run `bloomish restore {store} --data 'DIR/{{node}}'` on that machine, "
        "and start them with these new data folders"
    )


def _is_only_log(statuses: Statuses) -> bool:
    """Return whether one replica has the state of all logs, so that its store can be restored."""
    up = [status for status in statuses.values() if not isinstance(status, str)]
    has_groups = any(
        status.get("group") or service_status_of(status).get("commits") for status in up
    )
    return not has_groups and len({role for role, _ in log_states_by_replica(statuses)}) == 1


def _furthest_voter(role: str, statuses: Statuses) -> str:
    """Return the running voter of a role with the highest slot, or "".  It must have its store."""
    slots = {
        name: status["logs"][0]["slot"]
        for name, status in statuses.items()
        if role_name(name) == role and not isinstance(status, str)
        if status["logs"] and has_votes(status)
        if not _is_folder_deleted(status)
    }
    return max(slots, key=slots.__getitem__, default="")


def _is_folder_deleted(status: Status) -> bool:
    return "folder" in status and status["folder"]["is_deleted"]


def _quoted_store(status: Status | str | None) -> str:
    """Return the path of a node's store as a word of a command, or else a placeholder."""
    if status is None or isinstance(status, str) or "folder" not in status:
        return "STORE"
    return shlex.quote(status["folder"]["store"])


def _restore_all_groups_fix(stores: str) -> str:
    """Return how to make a new cluster from one store of each group of a partitioned service."""
    return (
        "stop the clients and all nodes, and bring the data folder of one replica of each group "
        f"to one machine. There, run `bloomish restore {stores} --data 'DIR/{{node}}'`, and start "
        "all nodes with these new data folders"
    )


def service_groups(role: str, statuses: Statuses) -> Sequence[str]:
    """Return all groups of the partitioned service that has this role, or nothing.

    If none of these groups answers, their names decide.
    """
    groups = next((names for names in declared_roles(statuses).values() if role in names), [])
    is_partitioned = all(
        isinstance(status, str) or service_status_of(status).get("commits")
        for name, status in statuses.items()
        if role_name(name) in groups
    )
    return groups if len(groups) > 1 and is_partitioned else ()


def _ready_roles(statuses: Statuses) -> set[str]:
    """Return the roles with a node that takes requests."""
    return {
        role_name(name)
        for name, status in statuses.items()
        if not isinstance(status, str) and not status.get("why_not_ready")
    }


def _group_option(statuses: Statuses, *roles: str) -> str:
    """Return the option that limits a repair to one of these groups, if another is in its way."""
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    ready = _ready_roles(up)
    fit = ready.difference(role_name(name) for name, _ in clock_skew_warnings(up))
    role = min(ready.intersection(roles) or roles)
    others = {*service_groups(role, statuses)} - {role}
    return "" if others <= fit else f" --group {role}"


def restore_fix(role: str, statuses: Statuses) -> str:
    """Return the fix for a log of which no replica is left."""
    if together := _joint_restore_fix(role, statuses):
        return together
    groups = service_groups(role, statuses)
    restore_all = RESTORE_GROUPS + KEEP_RUNNING * bool(_ready_roles(statuses).intersection(groups))
    if role in groups[1:]:
        up = (status for status in statuses.values() if not isinstance(status, str))
        has_commits = any(service_status_of(status).get("spans_groups") for status in up)
        asked = {*groups} - {role} if has_commits else {groups[0]}
        if absent := ", ".join(sorted(asked - _ready_roles(statuses))):
            first = f"first bring back {absent}, which the restore must ask. Then "
            return first + restore_group_fix(role) + ". If you cannot do that, " + restore_all
        is_alone = [*map(role_name, statuses)].count(role) == 1
        return restore_group_fix(role) + no_backup_fix(role) * is_alone
    return restore_all if groups else RESTORE_BACKUP


def _has_lost_majority(role: str, statuses: Statuses) -> bool:
    """Return whether too many members of a log are known to be down, or to have no vote."""
    members = [statuses.get(name, "unlisted") for name in _members_of(role, statuses)]
    voters = [status for status in members if not isinstance(status, str) and has_votes(status)]
    return 2 * len(voters) <= len(members) and not _unanswering_replicas(role, statuses)


def _joint_restore_fix(role: str, statuses: Statuses) -> str:
    """Return how to restore a group together with other lost ones, beside those that run, or ""."""
    groups = service_groups(role, statuses)
    roles = [group for group in groups if group == role or _has_lost_majority(group, statuses)]
    if len(roles) < 2 or _ready_roles(statuses).isdisjoint({*groups} - {*roles}):
        return ""
    options = " ".join(f"--group {group}" for group in roles)
    return (
        f"stop the replicas of {', '.join(roles)}, run `bloomish restore SOURCES {options} --data "
        "'DIR/{node}'`, and start them with these new data folders. SOURCES are the latest backup "
        "or store of each of these groups. A group that can simply start needs no restore: leave "
        "it out. If a group has neither backup nor store, " + RESTORE_GROUPS
    )


def _members_of(role: str, statuses: Statuses) -> Sequence[str]:
    """Return the members of a role's log.  If no replica answers, the cluster file decides."""
    logs = (states for (own, _), states in log_states_by_replica(statuses).items() if own == role)
    listed = [name for name in statuses if role_name(name) == role]
    return next(map(latest_members, logs), ()) or listed


def lost_majority_fix(role: str, statuses: Statuses) -> str:
    """Return the fix for a log that has no majority.  `role` may be a replicated node."""
    start = "start the members that are down. If most disks are lost, "
    furthest = _furthest_voter(role, statuses)
    status = statuses.get(furthest)
    if role in member_reports(statuses):
        rebuild = rebuild_fix(role, _quoted_store(status))
        return start + rebuild + ". If no member has its disk, " + RESTORE_BACKUP
    groups = service_groups(role, statuses)
    if together := _joint_restore_fix(role, statuses):
        return start + together
    if role in groups[1:] or status is None or isinstance(status, str):
        return start + restore_fix(role, statuses)
    if _is_only_log(statuses):
        return start + f"go on from the store of {furthest}: {_restore_store_fix(status)}"
    if not groups:
        return start + RESTORE_BACKUP
    stores = (_quoted_store(statuses.get(_furthest_voter(group, statuses))) for group in groups)
    restore = _restore_all_groups_fix(" ".join(stores))
    return start + restore + ". If that is refused, " + RESTORE_BACKUP


def _swapped_folder_findings(statuses: Statuses) -> Iterator[Finding]:
    """Yield the nodes that run with an empty store in the folder of another node."""
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    diskless = [
        name
        for name, status in up.items()
        if not has_votes(status) or ((guards := status.get("guards")) and guards["witnesses"])
    ]
    for name, owner in misplaced_nodes(statuses, diskless).items():
        folder = PurePath(up[name]["folder"]["store"]).parent
        yield Finding(
            f"has made an empty store in {folder}, which has the store of {owner}; the data "
            "folders may be swapped",
            f"replace no disk. Stop {name}, move the files {name}.* out of that folder, and start "
            f"each node with the folder that has its store. But if the disk of {name} is lost, "
            "start it with a new, empty folder",
            name,
        )


def _plan_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the nodes that have begun with another plan than their peers."""
    for name, status in up.items():
        if conflict := status.get("plan_conflict"):
            message = Message.of(conflict)
            yield Finding(message.what, message.fix, name)


def _deleted_folder_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the nodes whose files have been deleted or moved while they run."""
    for name, status in up.items():
        if not _is_folder_deleted(status):
            continue
        logs = status["logs"]
        fix = (
            "first save the rows of each table, because a restart loses them: "
            f"`bloomish query TABLE --node {name} --format csv`. Then stop {name}, and ask again"
        )
        if down := sorted({member for log in logs for member in log["members"]} - up.keys()):
            fix = (
                f"do not stop {name}, because it may have the only copy of some calls. Start "
                f"{', '.join(down)}, and look again. If the other disks are lost, {fix}"
            )
        elif logs and all(len(log["members"]) >= SURVIVES for log in logs):
            fix = f"keep the other replicas running, stop this one, {empty_disk_fix(name)}"
        yield Finding(
            f"its store {status['folder']['store']} has been deleted or moved while it runs, so "
            "its next start will not find its rows",
            f"if the folder was moved, move it back. Otherwise {fix}",
            name,
        )


def _identity_findings(statuses: Statuses) -> Iterator[Finding]:
    """Yield the replicas that belong to another cluster than a majority of all replicas.

    Replicas that have not answered count towards the total.  So a late answer cannot reverse which
    side is blamed.
    """
    origins = {
        name: Origin("", status["identity"] or "")
        if status.get("adopted")
        else Origin(status.get("identity"))
        for name, status in statuses.items()
        if not isinstance(status, str)
    }
    origins = {name: origin for name, origin in origins.items() if origin.identity is not None}
    roles = {*map(role_name, origins)}
    silent = sum(
        isinstance(status, str) and role_name(node) in roles for node, status in statuses.items()
    )
    foes = {
        name: sum(map(origin.is_foreign_to, origins.values())) for name, origin in origins.items()
    }
    named = ", ".join(f"{other} ({origin.name or 'none'})" for other, origin in origins.items())
    mixed = f"these are replicas of different clusters: {named}"
    blamed = [name for name, count in foes.items() if 2 * count > len(origins) + silent]
    if len(blamed) < len(origins):
        for name in blamed:
            role = role_name(name)
            members = {*_members_of(role, statuses)}
            fix = f"start {name} with its own data folder"
            if 2 * len(members.intersection(origins).difference(blamed)) > len(members):
                fix = foreign_disk_fix(name)
            elif 2 * len(members - {*blamed}) <= len(members):
                # Groups that have missed a restore may be the majority, with their old disks.
                fix += (
                    ". If that is from a restore, start all nodes with their latest data folders. "
                    f"If most disks of {role} are lost, {restore_fix(role, statuses)}"
                )
            yield Finding(f"has a disk of another cluster; {mixed}", fix, name)
    if any(foes.values()) and len(blamed) in (0, len(origins)):
        fix = "change no disk yet. Look which data folder each replica was started with"
        yield Finding(f"{mixed}; no majority shows which one is right", fix)


def _catch_up_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the nodes whose shared tables stay different from those of their peers."""
    for name, status in up.items():
        if (own := status.get("catch_up")) is None:
            continue
        if why := Message.of(own["after_loss"]):
            yield Finding(f"is not ready: {why.what}", why.fix, name)
        for table in own["rejected"]:
            yield Finding(
                f"has rejected a row of `{table}` that it fetched from a peer",
                "its log names the rule that fails on the row. Correct that rule, and restart the "
                "node: it then fetches the row again",
                name,
            )
        for table, peers in own["differences"].items():
            if table not in own["rejected"]:
                yield Finding(
                    f"holds other rows of `{table}` than {', '.join(peers)}, and nothing changes",
                    "start the nodes that are down. If all run, the rules do not bring each row to "
                    "each node: correct them, or remove the table from `converged`",
                    name,
                )


def _disk_and_roster_findings(
    guards: Mapping[str, GuardsStatus], sharing: Mapping[str, CatchUpStatus]
) -> Iterator[Finding]:
    """Yield the nodes without a log that have lost their disks, and rosters that differ."""
    for name, own in guards.items():
        # A peer that has sent the node nothing since the loss has not told it yet.
        fitting = (None, own["disk"], *own["replaces"])
        untold = (
            peer
            for peer, guards_status in guards.items()
            if guards_status["known"].get(name) not in fitting
        )
        if witnesses := sorted({*own["witnesses"], *(untold if own["disk"] else ())}):
            text = disk_loss_text(witnesses, own["guarded"])
            harms = [*_harms_of_a_lost_disk(sharing[name])] if name in sharing else []
            is_warning = not (own["guarded"] or harms)
            yield Finding(". ".join([text, *harms]), disk_loss_fix(name), name, is_warning)
        for report, is_warning in rebuild_reports(own):
            yield Finding(report.what, report.fix, name, is_warning)
    histories = {guards_status.get("history"): name for name, guards_status in guards.items()}
    histories.pop(None, None)
    if len(histories) > 1:
        yield Finding(history_mismatch_text(*[*histories.values()][:2]), ONE_HISTORY)
    for first, second in combinations(guards, 2):
        if found := roster_difference(guards[first]["rosters"], guards[second]["rosters"]):
            text = f"{first} runs with {found[0]}, but {second} with {found[1]}"
            yield Finding(f"{text}, so they exchange no rows", SAME_NODES)
            return


def _harms_of_a_lost_disk(shared: CatchUpStatus) -> Iterator[str]:
    if tables := ", ".join(f"`{table}`" for table in shared["stranded"]):
        yield f"It cannot get the earlier rows of {tables} from its peers"
    if tables := ", ".join(f"`{table}`" for table in shared["own_entries"]):
        yield f"It cannot fetch its own entry of {tables}, and may have counted on without it"
    elif shared.get("is_late_loss"):
        yield "It took inputs before any peer answered, so its counters may lack these increments"


def _of_lost_calls(up: Mapping[str, Status], former: Collection[str]) -> Iterator[Finding]:
    """Yield the replicas that have answered free calls which the log will never take."""
    for name, status in up.items():
        service = service_status_of(status)
        if lost := service.get("lost"):
            shown = ", ".join(lost[:SHOWN_CALLS]) + ", and more" * (len(lost) > SHOWN_CALLS)
            yield Finding(
                f"has answered {pluralize(len(lost), 'free call')} that the log cannot take, "
                "because an operator has written, or because the version or the members have "
                f"changed: {shown}",
                "keep its disk. `bloomish admin lost-calls` prints these calls. Repeat them, "
                "and then run `bloomish admin lost-calls --forget`",
                name,
            )
        if name in former and service["pending"]:
            yield Finding(
                f"was removed, and has answered {pluralize(service['pending'], 'free call')} that "
                "it has not brought into the log. It has not heard of its removal, and may "
                "answer more",
                "keep its disk, and let it reach the members with their version of the program. "
                "`bloomish admin lost-calls` prints these calls",
                name,
            )


def _message_gap_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the nodes that have missed messages which the replicas of a log no longer have."""
    for name, status in up.items():
        if (voice := status.get("voice")) and (missed := voice["missed"]):
            yield Finding(
                f"has missed {pluralize(missed, 'message')} of a log's replicas: it was away for "
                "too long, or has lost its disk",
                f"compare its tables with those of the replicas. Then accept the loss: `bloomish "
                f"members replace {name} --empty`",
                name,
            )


def _divergence_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the replicas that differ from a majority, and differences that no majority decides."""
    outvoted = {name for name, status in up.items() if status.get("outvoted")}
    for name in sorted(outvoted):
        fix = "wait; it takes the rows of the majority by itself"
        yield Finding(differences_text(up[name]["differences"]), fix, name)
    for name, status in up.items():
        if name not in outvoted and status.get("differences", {}).keys() - outvoted:
            yield Finding(
                differences_text(status["differences"]),
                "look for a function that is not deterministic, or for a rule that treats the "
                "replicas differently. Unless one takes the rows of a majority by itself, choose "
                "a replica: `bloomish admin repair --from NAME`",
                name,
            )


def _skipped_command_findings(
    up: Mapping[str, Status], nodes: Collection[str]
) -> Iterator[Finding]:
    """Yield a finding for each replica that has skipped commands which others may have applied."""
    sizes = Counter(map(role_name, nodes))
    for name, status in up.items():
        skipped = status["counters"].get("commands_skipped_alone")
        if skipped and sizes[role_name(name)] > 1:
            yield Finding(
                f"has skipped {pluralize(skipped, 'command')} for a fault of its machine, so it "
                "may differ from the other replicas; its log cannot stall",
                "the node's log names the fault. Compare its tables with those of another replica. "
                "A restart ends this report. Use `Replicated` in place of `Sequenced`",
                name,
            )


def _repair_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    for name, status in up.items():
        for repair in status.get("repairs", ()):
            yield Finding(
                f"held other rows in {repair['tables']}, and has replaced them",
                f"look at the rows in {repair['file']}, then move that file away",
                name,
                is_warning=repair["seconds_ago"] >= FRESH,
            )


def newest_backups(statuses: Statuses) -> dict[str, BackupStatus]:
    """Return the newest report of each continuous backup, by its only group, or else by ""."""
    known = (status.get("backup") for status in statuses.values() if not isinstance(status, str))
    oldest_first = sorted(filter(None, known), key=lambda backup: -backup["age_seconds"])
    # A replica may report no break at all.
    oldest_first.sort(key=lambda backup: "last_break" in backup and not backup["late"])
    return dict(sorted({backup.get("group", ""): backup for backup in oldest_first}.items()))


def _backup_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    for group, backup in newest_backups(up).items():
        if (broken := backup.get("last_break")) and not broken["has_copy"]:
            yield Finding(
                "the backup has begun anew, and cannot restore the present state yet",
                "wait for its next full copy. If none comes, look at the output of the backup",
                group,
                is_warning=True,
            )
        if broken and broken["kind"] in ("fork", GAP_AFTER_FORK):
            ago = f"up to {format_duration(broken['seconds_ago'])} ago"
            ends = "the fork"
            if broken["kind"] == GAP_AFTER_FORK:
                ago = (
                    "and the backup has had a gap since. If the disks were exchanged again then, "
                    f"the calls between the fork and that gap are lost, {ago}"
                )
                ends = "the fork, and that of the gap"
            yield Finding(
                "the log has gone back to older disks, so the calls after these disks were copied "
                f"are lost, {ago}. Only the earlier history of the backup has them",
                "if you need these calls, `bloomish restore FOLDER --list` shows the time of "
                f"{ends}. Restore that moment with `--until` into a spare cluster, which has a "
                "cluster file of its own. Leave out `--group`, and name each group that the backup "
                "lacks with `--empty`. Compare its rows, and repeat the lost calls here. This "
                "warning ends at the next restore, or when the backup deletes that history",
                group,
                is_warning=True,
            )
        if not backup["late"]:
            continue
        option = group and f" --group {group}"
        yield Finding(
            f"the backup lacks the changes of the last {format_duration(backup['age_seconds'])}",
            f"look at its output, or start it again: `bloomish backup --follow FOLDER{option}`. If "
            "you have ended it for good, delete the file NODE.followed of each replica, and "
            "restart it",
            group,
            is_warning=True,
        )


def _stuck_commit_findings(up: Mapping[str, Status], stopped: Collection[str]) -> Iterator[Finding]:
    """Yield each group of a partitioned service whose commits are stuck or torn."""

    def is_cut_off(status: Status, group: str) -> bool:
        peers = {peer for peer in status["queues"] if role_name(peer) == group}
        return bool(peers) and peers.issubset(status["unreachable"])

    for role in sorted({*map(role_name, up)}):
        replicas = [status for name, status in up.items() if role_name(name) == role]
        replicas = [status for status in replicas if not status.get("why_not_ready")]
        if not replicas or not (commits := service_status_of(replicas[0]).get("commits")):
            continue
        for group in sorted(commits["owed"]):
            if all(is_cut_off(status, group) for status in replicas):
                yield Finding(
                    f"{role} cannot reach {group}, so its commits wait, with "
                    f"{pluralize(commits['locked'], 'locked key')} and "
                    f"{pluralize(commits['queued'], 'queued call')}",
                    f"start the replicas of {group} if they are down, or look at the network "
                    "between the groups, and at their cluster files. The commits then end by "
                    "themselves",
                    can_wait=group in stopped and not commits["locked"],
                )
        furthest = up.get(_furthest_voter(role, up), replicas[0])
        for stuck in (service_status_of(furthest).get("commits") or commits).get("stuck", ()):
            text, fix, is_warning = stuck_commit_finding(role, stuck)
            yield Finding(text, fix, is_warning=is_warning)


def copy_text(copy: CopyStatus) -> str:
    """Return a copy with its age and its bound, for people."""
    if copy["age_seconds"] is None:
        return f"no copy of {copy['table']} yet"
    age = format_duration(copy["age_seconds"])
    return f"{copy['table']} of {age} ago (at most {format_duration(copy['bound_seconds'])})"


def _outdated_copy_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield each group with a copy that is past its bound, or will be soon."""
    ready = {
        role_name(name): status for name, status in up.items() if not status.get("why_not_ready")
    }
    for role, status in sorted(ready.items()):
        for copy in service_status_of(status).get("copies", ()):
            age = copy["age_seconds"]
            if age is not None and age < copy["bound_seconds"] * 3 / 4:
                continue
            is_usable = age is not None and age <= copy["bound_seconds"]
            yield Finding(
                f"{role} has {copy_text(copy)}, so the calls that read it "
                f"{'will soon be' if is_usable else 'are'} unavailable there",
                "look at the network between this group and group 0, and end any upgrade that "
                "changes this table. The copy then arrives by itself",
                is_warning=is_usable,
            )


def _forgetful_group_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield the groups that serve, although they lack a past which other groups know."""
    for name, status in up.items():
        if forgotten := status.get("forgotten_commits"):
            role = forgotten.partition(" has forgotten ")[0]
            fix = RESTORE_GROUPS  # only a lock shows the gap, so the older disks have served
            if role in service_groups(role_name(name), up):
                fix = (
                    "a group has been founded anew, or runs with older disks. Start its replicas "
                    "with their latest data folders, unless the present ones have taken calls. If "
                    f"those are lost, or calls were taken, {restore_group_fix(role)}"
                )
            yield Finding(f"{forgotten}, so calls that span groups may never end", fix)
        if groups := ", ".join(status.get("uncompared_groups", ())):
            cause = "has not sent them in time"
            fix = "ask again. If this stays, give `status` a longer `--timeout`"
            if refusal := status.get("refused_comparison"):
                cause = f"has refused to show them: {refusal}"
                fix = "ask again. If this stays, look at the logs of the leaders"
            yield Finding(
                f"the commits of {groups} could not be compared, because a leader {cause}. "
                "So a group with an older disk would go unnoticed",
                fix,
            )
        if unlisted := status.get("unlisted_commits"):
            role = role_name(name)
            yield Finding(
                f"{role} has gone on from an older disk, and lacks its part of "
                f"{pluralize(unlisted['count'], 'torn commit')} with "
                f"{', '.join(unlisted['groups'])}: {'; '.join(unlisted['oldest'])}",
                f"stop the replicas of {role}, run `bloomish restore {_quoted_store(status)} "
                f"--group {role} --accept-torn --data 'DIR/{{node}}'`, and start them with these "
                "new data folders. That keeps the present rows, lists the torn commits for repair, "
                "and ends the locks of forgotten commits",
            )
        if others := ", ".join(status.get("forked_from", ())):
            role = role_name(name)
            yield Finding(
                f"{role} seems to run with a disk of a discarded history: it has commits that are "
                f"torn at {others}, and lacks later commits of {others}",
                f"start the replicas of {role} with their own data folders, which they had before "
                "the present ones. If those are lost, "
                + restore_group_fix(role)
                + f", such as {_quoted_store(status)}. The restore lists the torn commits",
            )
        if why := Message.of(status.get("refused_group_0", "")):
            yield Finding(f"takes no copies, because {why.what}", why.fix, name)


def _mixed_version_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield each partitioned service whose groups run different versions."""
    for groups in declared_roles(up).values():
        roles = defaultdict[str, list[str]](list)
        for role in groups:
            service = service_status_of(up[name]) if (name := _furthest_voter(role, up)) else None
            if service and service.get("commits") and (version := service.get("version")):
                roles[version].append(role)
        if len(roles) > 1:
            named = "; ".join(f"{name} at {', '.join(own)}" for name, own in roles.items())
            fix = (
                "end the upgrade: install one version at all replicas of all groups, and restart "
                "those that lack it. A group switches when all its replicas have that version"
            )
            replicas = (name for name in up if role_name(name) in groups)
            if storeless := ", ".join(name for name in replicas if _is_folder_deleted(up[name])):
                fix = (
                    f"wait until you have repaired {storeless}, whose rows a restart would lose. "
                    "`status` then says how to end the upgrade"
                )
            yield Finding(
                "the groups run different versions of the service, so calls from one version to "
                f"another fail: {named}",
                fix,
            )


def _agreed_time_findings(up: Mapping[str, Status], statuses: Statuses) -> Iterator[Finding]:
    """Yield each agreed time that is ahead, and groups whose times went back by other amounts."""
    if ahead := [*agreed_time_warnings(up, partial(_group_option, statuses))]:
        yield from (Finding(text, fix, "", not harms) for harms, text, fix in ahead)
        return
    for groups in declared_roles(statuses).values():
        setbacks = {
            role: up[name]["clock"]["set_back"]
            for role in groups
            if (name := _furthest_voter(role, up)) and "clock" in up[name]
            if service_status_of(up[name]).get("spans_groups")
        }
        late = [role for role in setbacks if setbacks[role] < max(setbacks.values()) - NOTICED]
        if late and not any(_group_option(statuses, role) for role in groups):
            yield Finding(
                f"the last reset of the agreed time has left out {', '.join(late)}, so each commit "
                "from another group moves the time there some seconds ahead",
                "let all groups take part: `bloomish admin reset-time`",
                is_warning=True,
            )


def _migration_findings(up: Mapping[str, Status], statuses: Statuses) -> Iterator[Finding]:
    services = {name: service_status_of(status) for name, status in up.items()}
    if closed := [name for name, service in services.items() if service.get("migrating")]:
        yield Finding(
            f"{', '.join(closed)}: no call runs until a migration has ended",
            "wait until each group has run the migration, or has rehearsed the upgrade",
        )
    for problem in sorted(
        {service.get("migration_problem") or "" for service in services.values()} - {""}
    ):
        yield Finding(
            f"the upgrade is called off: {problem}",
            "correct the new version or the rows, and restart each replica in turn",
            is_warning=True,
        )
    missing = defaultdict[str, list[str]](list)
    for node, service in services.items():
        for name in service.get("missing_migrations", ()):
            missing[name].append(role_name(node))
    for name, roles in sorted(missing.items()):
        yield Finding(
            f"the rows have been through the migration `{name}`, which the running version lacks, "
            "so they may mean something else to it",
            f"install a version that has `{name}`. If the rules are right for these rows, run "
            f"`bloomish admin accept-version{_group_option(statuses, *roles)}`, or write "
            f'`retire_migrations("{name}")` in the service',
            is_warning=True,
        )


def _excused_row_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    services = [*map(service_status_of, up.values())]
    excused = {
        (name, f" --node {role_name(node)}" if service_groups(role_name(node), up) else "")
        for node, status in up.items()
        for name in service_status_of(status).get("excused", ())
    }
    for name, option in sorted(excused):
        yield Finding(
            f"stored rows violate the invariant `{name}`; they are excused, but new ones are not",
            f"list the violations with `bloomish query {name}{option}`, and correct or delete "
            "their rows",
            is_warning=True,
        )
    for failure in sorted({service.get("invariant_failure") or "" for service in services} - {""}):
        yield Finding(
            f"an invariant cannot be checked on the stored rows, so calls may fail: {failure}",
            "correct or delete the row, or install a version whose rules exclude it",
            is_warning=True,
        )


def _hidden_data_findings(up: Mapping[str, Status], statuses: Statuses) -> Iterator[Finding]:
    """Yield a warning for the data that a rollback has hidden.  Rows are summed over all groups."""
    found: dict[tuple[str, str], dict[str, int]] = defaultdict(dict)
    for name, status in up.items():
        for hidden_part in service_status_of(status).get("hidden", ()):
            found[hidden_part["table"], hidden_part["what"]][role_name(name)] = hidden_part["rows"]
    for (table, what), rows in sorted(found.items()):
        yield Finding(
            f"a rollback has hidden {what}, with values in {pluralize(sum(rows.values()), 'row')}; "
            "no rule sees them, so erasing a user may miss them",
            "install a version that declares them again, or run "
            f"`bloomish admin drop-hidden {table}{_group_option(statuses, *rows)}`",
            is_warning=True,
        )


def _restart_fix(name: str, statuses: Statuses) -> str:
    """Return the fix for a node that is down.  The others may show whether it keeps a log."""
    role = role_name(name)
    up = {other: status for other, status in statuses.items() if not isinstance(status, str)}
    alike = [status for other, status in up.items() if role_name(other) == role]
    is_member = any(
        role in status.get("queues", ()) for status in up.values()
    )  # its role is a node
    loss = "then lacks its rows for good, such as those of open windows"
    without_log = f"start it with an empty one, then `bloomish members replace {name} --empty`"
    if is_member or any(status["logs"] for status in alike):
        if alike and 2 * sum(map(has_votes, alike)) <= len(_members_of(role, statuses)):
            return START  # no majority can replace it.  The finding about its log has the fix
        return f"{START}. If its disk is lost, {empty_disk_fix(name)}"
    if alike:
        return f"{START}. If its disk is lost, " + without_log + f". It {loss}"
    late = (other for other, status in statuses.items() if is_silent_but_maybe_running(status))
    if role in map(role_name, late):  # their answers will show which fix is safe
        return START
    if role in fully_stopped_groups(statuses):  # the finding about its group has the fix
        return START
    if service_groups(role, statuses):
        return f"{START}. If most disks of {role} are lost, " + restore_fix(role, statuses)
    if [*map(role_name, statuses)].count(role) == 1:
        return (
            f"{START}. If its disk is lost, and it keeps a log, "
            + RESTORE_BACKUP
            + ". If it keeps none, "
            + without_log
            + f". It {loss}"
        )
    return (
        f"{START}. If {role} keeps a log, and most of its disks are lost, "
        + RESTORE_BACKUP
        + f". Otherwise, if its disk is lost, {empty_disk_fix(name)}. For a node without a log, "
        f"add `--empty`; such a node {loss}"
    )


def _link_problems(name: str, status: Status, statuses: Statuses) -> Iterator[tuple[str, str]]:
    """Yield the running peers that a node has failed to reach: just now, or for some time."""
    cut = set(status.get("cut_off_from", ()))
    one_way = {
        peer
        for peer in cut
        if not isinstance(other := statuses.get(peer, "unlisted"), str)
        if name in other.get("reached", ())
    }
    for (role, _), states in log_states_by_replica(statuses).items():
        members = latest_members(states)
        voters = {
            other for other in members if other in states and states[other].get("votes", True)
        }
        if role == role_name(name) and name in voters:
            log = states[name]
            cut |= voters.intersection(log["silent"], status["unreachable"])
            # A probe also fails if its node is paused, so the heartbeats must agree.
            one_way -= {peer for peer in voters if name not in states[peer]["silent"]}
            one_way |= voters.intersection(
                log.get("unheard_by", ()), {*cut, *status["unreachable"]}
            )
    if both_ways := ", ".join(sorted(cut - one_way)):
        yield f"cannot reach {both_ways}", SLOW_OR_CUT
    for peer in sorted(one_way):
        yield (
            f"cannot reach {peer}; the link works only in one direction, from {peer} to {name}",
            f"let {name} connect to the port of {peer}: look at the firewalls between them, and at "
            f"the address of {peer} in the cluster file of {name}",
        )


def _unready_findings(up: Mapping[str, Status], spare: Collection[str]) -> Iterator[Finding]:
    """Yield the nodes that take no requests, each with its own reason."""
    for name, status in up.items():
        if name not in spare and (why := Message.of(status.get("why_not_ready", ""))):
            yield Finding(f"is not ready: {why.what}", why.fix or SLOW_OR_CUT, name)


def _node_problems(name: str, statuses: Statuses) -> Iterator[tuple[str, str]]:
    """Yield each problem of one node, with its fix."""
    status = _status_with_heartbeat_hint(name, statuses)
    if isinstance(status, str):
        fix = status.fix if isinstance(status, NoAnswer) else ""
        yield str(status), fix or _restart_fix(name, statuses)
        return
    yield from _link_problems(name, status, statuses)
    reported_elsewhere = status.get("rejected_log_rows", 0) + status.get("rejected_changes", 0)
    if rejected := status["rejected_rows"] - reported_elsewhere:
        yield (
            f"{rejected:,} rejected rows; they made a tick fail",
            "the node's log names the rule that fails. `node.rejected_rows()` returns the rows, "
            "and `node.replay()` tries them again",
        )
    yield from unreadable_problems(name, status)
    if status["counters"]["violations"]:
        yield (
            f"{status['counters']['violations']:,} rows of invariants",
            "the node's log has these rows. Keep the data, and look for the cause",
        )
    if status["disk_free_bytes"] is not None and status["disk_free_bytes"] < DISK_FREE:
        yield (
            f"the disk has only {decimal(status['disk_free_bytes'])} left",
            "make room; the node stops when a write fails",
        )
    if refusal := status.get("memory_refusal"):
        yield Message.of(refusal).what, memory_usage.FIX
    for why in map(Message.of, status.get("refusals", ())):
        yield why.what, why.fix
    for peer, (messages, size) in status.get("backlogs", {}).items():
        if size > LARGE_BACKLOG:
            yield (
                f"keeps {messages:,} messages of {decimal(size)} for {peer}",
                f"they wait on its disk until {peer} takes them. See that {peer} runs and keeps up",
            )
    for view in status.get("suspended", ()):
        why = suspension_reason(status, view)
        yield why.what, why.fix
    yield from pipe_problems(status)
    if (waited := status.get("undecided_seconds", 0)) > STUCK:
        yield (
            f"none of its commands has got through the log for {waited:.0f} s",
            "the replicas are slow, or too few of them reach each other. Fix the other problems",
        )
    for log in status["logs"]:
        if log["demanded"]:
            yield (
                "applies no commands, because the others run another version of the program "
                f"({log['demanded']})",
                SAME_VERSION,
            )
        if log["behind"] > BEHIND:
            yield (
                f"{log['behind']:,} slots behind",
                "it catches up by itself. If the number grows, look at its disk and its processor",
            )
        if log.get("repair_from") and not status.get("outvoted"):
            yield f"replaces its rows by those of {log['repair_from']}", "wait until it has them"
        for stall in log.get("stalls", ()):
            yield _stall_problem(stall, statuses)


def _stall_problem(stall: StallStatus, statuses: Statuses) -> tuple[str, str]:
    """Return the problem of a stall.  Its fix never suggests removing a member that answers."""
    missing = stall["missing"]
    absent = [name for name in missing if isinstance(statuses.get(name, "unlisted"), str)]
    # Prefer a member that has certainly stopped to one that may only be slow.
    absent.sort(key=lambda name: is_silent_but_maybe_running(statuses.get(name)))
    if absent:
        fix = (
            f"it waits until {', '.join(missing)} can finish it or cannot. Restart a member that "
            f"hangs, or {absent_member_fix(absent[0])}"
        )
    elif missing:
        fix = (
            f"it waits until {', '.join(missing)} can finish it or cannot. Wait, and {SLOW_OR_CUT}"
        )
    else:
        fix = (
            "it will try again. If the command never ends, "
            f"`bloomish admin give-up {stall['position']}`"
        )
    return (
        f"cannot finish the command at position {stall['position']}: {stall['command']}\n"
        f"  because {stall['reason']}",
        fix,
    )


def snapshot_text(snapshot: SnapshotStatus) -> str:
    """Return a text with the progress of a snapshot that a replica is receiving."""
    done = snapshot["done"]
    total = snapshot["total"]
    unit = snapshot["unit"]
    far = (
        f"{decimal(done)} of {decimal(total)}" if unit == "bytes" else f"{done:,} of {total:,} rows"
    )
    checking = ", checking" if 0 < done == total else ""
    return f"takes a snapshot from {snapshot['giver']}: {far}{checking}"


def _error_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield each error that `check` finds in the rules of a running node, once."""
    texts = dict.fromkeys(text for status in up.values() for text in status.get("errors", ()))
    for error in map(Message.of, texts):
        yield Finding(error.what, error.fix, is_of_plan=True)


def _web_certificate_findings(up: Mapping[str, Status]) -> Iterator[Finding]:
    """Yield one warning for each web server whose certificate expires soon."""
    notices = (status.get("web_certificate_days", {}) for status in up.values())
    for file, days in sorted(ChainMap(*map(dict, notices)).items()):
        yield Finding(f"{file}: {expiry_warning(days)}", web_certificates.RENEW, is_warning=True)


def _node_warnings(status: Status, statuses: Statuses) -> Iterator[tuple[str, str]]:
    """Yield each warning about one node, with its fix."""
    if warning := expiry_warning(status.get("certificate_days")):
        yield warning, RENEW
    if (usage := status.get("memory_usage")) and memory_usage.MemoryUsage(
        **usage
    ).share >= memory_usage.WARNING:
        yield f"uses {memory_usage.MemoryUsage(**usage)}", memory_usage.FIX
    if garbled := status.get("rejected_log_rows"):
        yield (
            f"has rejected {pluralize(garbled, 'message')} of its log, which repeats what it needs",
            "the node's log names the rule that fails. A restart ends this warning",
        )
    if snapshot := status.get("snapshot"):
        yield snapshot_text(snapshot), "wait; it starts to follow the log when it has the state"
    if (plan := status.get("kept_plan")) and not plan.startswith(KNOWN_FAULT):
        yield plan, MIGRATE
    outboxes = status["voice"]["outboxes"] if "voice" in status else {}
    for receiver, (kept, limit) in outboxes.items():
        if 2 * kept >= limit:
            yield (
                f"keeps {pluralize(kept, 'message')} for {receiver}, and drops messages "
                f"beyond {limit:,}",
                f"start {receiver} if it is down",
            )
    for input, rows in status.get("late_rows", {}).items():
        yield (
            f"has refused {pluralize(rows, 'row')} of {input} that came behind the watermark",
            "`bloomish rejected` prints the latest ones. To accept such rows in future, keep the "
            "watermark further behind",
        )
    yield from drop_warnings(status)
    yield from pipe_warnings(status)
    if copied := sorted(
        {table for log in status["logs"] for table in log.get("copied_tables", ())}
    ):
        yield lost_rows_warning(copied)
    for log in status["logs"]:
        if not log.get("kept_commands"):
            continue
        for silent, fix in _awaited_members(status, log, statuses):
            yield (
                f"keeps {pluralize(log['kept_commands'], 'command')} in its log until {silent} is "
                f"back, because no snapshot can bring {', '.join(log['kept_for'])}",
                fix,
            )
    if not (service := status.get("service")):
        return
    if overdue := status.get("overdue_erasure"):
        yield (
            f"the erasure of deleted rows is overdue: {overdue}",
            "make room on its disk, or allow more time with `erase_within`; the node tries again",
        )
    if (written := status.get("erasure_bytes", 0)) > ERASURE_BYTES:
        yield (
            f"has written about {decimal(written)} in the last hour to erase deleted rows",
            "if their bytes may stay for longer, write `erase_within(hours=24)` in the service",
        )
    for operation, (rows, tries) in service["still_due"].items():
        due = (
            f"{operation}: {pluralize(rows, 'row')} still due after up to "
            f"{pluralize(tries, 'call')}"
        )
        error = service.get("last_errors", {}).get(operation)
        yield (
            f"{due}; the last error: {error}" if error else due,
            "remove the cause; the service tries these rows again by itself",
        )
    for operation, why in service.get("failing", {}).items():
        role = role_name(status.get("address", ""))
        fix = f"correct the rule, or change the row: `bloomish exec STATEMENT --node {role} --yes`"
        yield f"{operation}.due fails: {why}", fix
    if service["pending"] and status["why_not_ready"]:
        yield (
            f"{pluralize(service['pending'], 'free call')} may be only on this replica's disk",
            "keep this disk until the replica reaches the log again",
        )
    for log in status["logs"]:
        for silent, fix in _awaited_members(status, log, statuses):
            yield f"cannot forget the ids of some calls until {silent} is back or removed", fix
            for rights in service.get("rights", ()):
                if rights["replica"] == silent:
                    share = f"{rights['amount']:,} of {rights['counter']}"
                    yield f"nobody can spend {share} until {silent} is back or removed", fix


def _awaited_members(
    status: Status, log: LogStatus, statuses: Statuses
) -> Iterator[tuple[str, str]]:
    """Yield each member that a leader waits for, with the fix.

    The fix suggests a removal only for a member that is down.
    """
    if not log["leads"]:
        return
    for name in log["silent"]:
        other = statuses.get(name, "unlisted")
        if isinstance(other, str) and not is_silent_but_maybe_running(other):
            yield name, absent_member_fix(name)
        elif isinstance(other, str) or not has_votes(other) or name in status["unreachable"]:
            yield name, f"fix the problem of {name}"


def _all_log_findings(statuses: Statuses) -> tuple[list[Finding], set[str]]:
    """Return what is wrong with the logs, and the nodes that no log needs."""
    found = list[Finding]()
    spare = set[str]()
    logs = log_states_by_replica(statuses)
    is_group_down = bool(fully_stopped_groups(statuses))
    for (role, path), states in logs.items():
        members = latest_members(states)
        others = [name for name in statuses if role_name(name) == role and name not in members]
        of_role = f" of {role}" if any(other != role for other, _ in logs) else ""
        log = "the log" if path.startswith(f"{SERVING}.") else f"the log {path}".strip()
        found += _log_problems(log + of_role, states, members, statuses)
        unknown = _unanswering_replicas(role, statuses)
        if 0 < len(members) < SURVIVES and not unknown:
            text = f"with {pluralize(len(members), 'member')}, no replica{of_role} may fail"
            fix = "list a new node in the cluster file, start it, then `bloomish members add NAME`"
            found.append(Finding(text, fix, is_warning=True, can_wait=is_group_down))
        for name in others:
            if not members or name in unknown:
                continue
            is_spare = len(members) >= SURVIVES or isinstance(statuses[name], str)
            spare |= {name} if is_spare else set()
            if not unknown:
                found.append(Finding("no member of the log", non_member_fix(name), name, is_spare))
    return found, spare


def _unanswering_replicas(role: str, statuses: Statuses) -> list[str]:
    """Return the replicas of `role` that have not answered, but may be running.

    Each of them may know a newer membership than the others do.
    """
    return [
        name
        for name, status in statuses.items()
        if role_name(name) == role and is_silent_but_maybe_running(status)
    ]


def _log_problems(
    log: str, states: Mapping[str, LogStatus], members: Sequence[str], statuses: Statuses
) -> Iterator[Finding]:
    """Yield what is wrong with a log.  `states` has the log's state at each running replica."""
    voters = [name for name in members if name in states and states[name].get("votes", True)]
    unknown = _unanswering_replicas(role_name(min(states)), statuses)
    may_lack_majority = 2 * len(voters) <= len(members)
    for name in members:
        if name not in statuses and unknown:
            continue
        if not isinstance(status := statuses.get(name), str):
            for text, fix in _member_problems(name, status, states, voters):
                needs_majority = may_lack_majority and name not in voters
                # Its own disk brings the vote back, whereas a restore may lose commands.
                own = f"start {name} with its own data folder. If that is lost, " if status else ""
                yield Finding(text, own + FIRST_MAJORITY if needs_majority else fix, name)
    late = {
        tuple(pair) for log_status in states.values() for pair in log_status.get("voted_stale", ())
    }
    for name, witness in sorted(late):
        status = statuses.get(witness, "")
        if not _is_only_log(statuses):
            fix = RESTORE_BACKUP
        elif isinstance(status, str):
            fix = f"keep all disks, and ask again when {witness} answers. Its store may be needed"
            if witness not in unknown:
                fix += ". If its disk is lost, " + RESTORE_BACKUP
        else:
            fix = (
                f"choose one store. That of {witness} has the commands from before the copy was "
                f"put back, and the others have those since. To keep that of {witness}, "
                f"{_restore_store_fix(status)}"
            )
        yield Finding(
            f"{name} has voted with an older copy of its disk while {witness} was away, so "
            "acknowledged commands may be lost, and the replicas may differ",
            fix,
        )
    has_quorum = any(log_status["quorum"] for log_status in states.values())
    if may_lack_majority and not unknown:
        yield Finding(
            f"{log} has no majority: no command can be decided",
            lost_majority_fix(role_name(min(states)), statuses),
        )
    elif not has_quorum:
        have = "has" if len(states) == 1 else "have"
        text = f"{', '.join(states)} {have} not heard from a majority of {log} lately"
        yield Finding(text, SLOW_OR_CUT)
    elif not unknown and not any(log_status["leads"] for log_status in states.values()):
        fix = "wait some seconds; the replicas elect one"
        yield Finding(f"{log} has no leader at the moment", fix)
    for name in voters:
        if has_quorum and not may_lack_majority and not states[name]["quorum"]:
            text = "has not heard from a majority lately, or cannot reach one"
            yield Finding(f"{text}, so it answers nothing that needs {log}", SLOW_OR_CUT, name)


def _member_problems(
    name: str, status: Status | None, states: Mapping[str, LogStatus], voters: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield each reason why a running member cannot do its part, with the fix."""
    versions = {states[voter]["version"] for voter in voters}
    if status is None:
        yield "a member, but not in the cluster file", unlisted_member_fix(name)
    elif name in states and states[name].get("stale"):
        yield (
            "has no vote, because its disk is an older copy; a later state is known "
            f"to {', '.join(states[name]['stale'])}",
            stale_disk_fix(name, status),
        )
    elif name in states and versions and states[name]["version"] not in versions:
        yield (
            f"has no vote, and runs version {states[name]['version']} of the program; "
            f"the others run {min(versions)}",
            f"start it with their program, then `bloomish members replace {name}`",
        )
    elif name not in voters:
        yield (
            "has no vote, because it runs with another disk or lacks the state yet",
            lost_disk_fix(name),
        )
    elif states[name].get("unconfirmed"):
        yield (
            "does not vote until the others confirm its disk, after a start or a snapshot",
            "wait. If this stays, fix the problems of the other members",
        )
