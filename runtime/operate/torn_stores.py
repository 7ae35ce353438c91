"""Compares the commits of a partitioned service's groups, which may show different moments.

Each group is a saved state, or still runs.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from itertools import permutations, product
from typing import NamedTuple, cast

from bloomish import ir
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, Message
from bloomish.programs.log.interface import RUNNING
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions import cuts, joint_tears, older_disks, tears
from bloomish.programs.serving.partitions.joint_tears import JointTear
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.safety_checks.group_generations import GENERATIONS, Generations
from bloomish.runtime.operate.backup_files import OpenedBackup
from bloomish.runtime.operate.restore_order import RefusedLoss, RestoreOrder, Say
from bloomish.runtime.operate.stuck_commits import commit_line

FURTHEST = "name the replica of each group that has come furthest. If these are those"
ACCEPT_TORN = (
    "add `--accept-torn`, which lists the commits that tear. Try it with `--dry-run` first"
)
SHOWN = 10
"""How many torn commits a refusal names."""


class GroupState(NamedTuple):
    """What a restore compares of one group."""

    tables: Tables
    """At least the `joint_tears.TABLES`, if the group `has_journal`."""
    generations: Generations
    has_journal: bool
    version: object = None
    """The version of the program that has made the locks of a saved group."""

    @staticmethod
    def of_store(source: OpenedBackup, more_tables: Sequence[str] = ()) -> GroupState:
        """Return the state of a saved group, which outlasts its store."""
        stored = cast(Tables, source.store.lazy_rows())
        running = stored.get(log_prefixes(source.program)[0] + RUNNING, ())
        tables = {name: [*stored.get(name, ())] for name in (*joint_tears.TABLES, *more_tables)}
        operations = fact_rows(source.program, older_disks.OPERATIONS)
        dismissals = [
            row
            for row in stored.get(older_disks.ANSWERS, ())
            if row[older_disks.RESULT] == older_disks.DISMISSAL
        ]
        return GroupState(
            cast(
                Tables,
                tables | {older_disks.OPERATIONS: operations, older_disks.ANSWERS: dismissals},
            ),
            Generations.from_note(source.store.notes().get(GENERATIONS, "")),
            any(table.name == tears.JOURNAL for table in source.program.collections),
            next((version for _, version in [*running]), None),
        )


States = Mapping[str, GroupState]


def fact_rows(program: ir.Program, collection: str) -> list[object]:
    """Return the rows that a program states for a collection."""
    return [row for facts in program.facts if facts.collection == collection for row in facts.rows]


def known_generations(states: States) -> Generations:
    """Return all that some groups know about the generations."""
    return reduce(Generations.merged, (state.generations for state in states.values()))


def compare_commits(
    order: RestoreOrder, roles: Sequence[str], saved: States, running: States, warn: Say
) -> JointTear | None:
    """Return how the saved groups must change, or None if they can go on as they are.

    `roles` are the groups that have written the states.  One that is neither `saved` nor `running`
    lacks all its commits.  Raise BloomishError if the groups differ about a commit, unless the
    operator accepts that.
    """
    states = {**saved, **running}
    abandoned = _abandoned_groups(saved, running)
    for role in abandoned:
        warn(_discarded_history_warning(role))
    has_all = len(states) == len(roles)
    versions = [group.version.name for group in order.groups]
    can_end_commits = has_all and [state.version for state in saved.values()] == versions
    old = [role for role, state in states.items() if not state.has_journal]
    tear = None
    if not old:
        tear = JointTear(roles, _tables(saved), can_end_commits, _tables(running), abandoned)
    if tear and tear.forks:
        refusal: BloomishError | None = _refusal_of_two_histories(min(tear.forks))
    elif running:
        refusal = _refusal_beside_running_groups(order, saved, running, tear.torn if tear else ())
    else:
        refusal = _refusal_of_stores(roles, saved, can_end_commits)
    if tear and not refusal:
        refusal = _refusal_of_older_disks(tear)
    # A running group may be absent only if the service has no commits.
    if (has_all or running) and not refusal:
        return None
    if tear is None:
        if refusal and not running:
            raise BloomishError(refusal.what, fix=f"{FURTHEST}, restore a backup instead")
        if refusal and not order.accepts_torn:
            raise refusal
        if refusal:
            raise BloomishError(
                f"{old[0]} runs stored rules that keep no commit journal",
                fix="update bloomish at the other groups first. If one of them cannot switch, "
                "because it has a lock, leave out `--group`, and restore a backup of all groups",
            )
        warn("torn commits are not listed, because these stores have no commit journal")
        return None
    if refusal and not order.accepts_torn:
        lines = [escape_control_characters(commit_line(one)) for one in tear.torn[:SHOWN]]
        lines += [f"and {len(tear.torn) - SHOWN:,} more"] * (len(tear.torn) > SHOWN)
        raise RefusedLoss("\n  ".join([refusal.what, *lines]), refusal.fix, tear.torn)
    for role, why in _reasons_for_unlisted_commits(tear, saved, running):
        fix = f"compare the rows of {role} with those of the other groups"
        warn(Message(f"more commits may be torn than are listed, because {why}", fix))
    return tear


def _discarded_history_warning(role: str) -> Message:
    return Message(
        f"this state of {role} is from before the last restore of that group. If it is later than "
        "what was restored then, it is of a discarded history, and the discarded calls will "
        f"return. All calls that {role} has taken since that restore are lost",
        "if a store or a backup from after that restore is left, use that one instead",
    )


def _tables(states: States) -> dict[str, Tables]:
    return {role: state.tables for role, state in states.items()}


def _refusal_of_two_histories(pair: tuple[str, str]) -> BloomishError:
    return BloomishError(
        f"these states of {' and '.join(pair)} are of two histories, because older disks "
        "were started in between. Each has commits that the other one lacks",
        fix=f"name states of one history. If there are none, {ACCEPT_TORN}",
    )


def _refusal_of_older_disks(tear: JointTear) -> BloomishError | None:
    if lacking := ", ".join(sorted({commit.role for commit in tear.forgotten})):
        what = f"{lacking} has gone on from an older disk, and lacks commits that others have"
    elif locked := ", ".join(sorted({commit.role for commit in tear.endless_locks})):
        what = f"keys of {locked} are locked for a commit that a group has forgotten"
    else:
        return None
    return BloomishError(what, fix=ACCEPT_TORN)


def _refusal_of_stores(
    roles: Sequence[str], saved: States, can_end_commits: bool
) -> BloomishError | None:
    tables = _tables(saved)
    why = cuts.why_no_cut(tables) if len(saved) == len(roles) else cuts.why_unpaid(tables, roles)
    if can_end_commits:
        torn = _why_torn(roles, saved, {})
        why = torn and (why or torn)
    what = f"these stores do not show one moment: {why}"
    return BloomishError(what, fix=f"{FURTHEST}, {ACCEPT_TORN}") if why else None


def _refusal_beside_running_groups(
    order: RestoreOrder, saved: States, running: States, torn: Sequence[StuckCommit]
) -> BloomishError | None:
    for group in order.groups:
        state = saved[group.role]
        if state.tables[cuts.LOCKS] and state.version != group.version.name:
            return BloomishError(
                f"this state of {group.role} has a commit under way, which only version "
                f"{state.version} can end",
                fix="restore with the files and the release of that version, and upgrade "
                f"afterwards. Or {ACCEPT_TORN}",
            )
    if not (why := _why_torn(order.partition.roles, saved, running)):
        return None
    lacking = {one.role for one in torn}
    if lacking and lacking <= running.keys():
        older = ", ".join(sorted(lacking))
        return BloomishError(
            f"this restore of {', '.join(saved)} would tear a commit: {older} runs with older "
            "disks, which lack commits that the saved state has",
            fix=f"start {older} with its latest disks, or restore it, too. If these are lost, "
            + ACCEPT_TORN,
        )
    return BloomishError(
        f"this restore of {', '.join(saved)} would tear a commit: {why}",
        fix="name a later backup or moment, or the store of a replica of that group. "
        f"If there is none, {ACCEPT_TORN}. Or leave out `--group`, and restore a "
        "backup of all groups",
    )


def _abandoned_groups(saved: States, running: States) -> list[str]:
    """Return the groups that have been restored since they were saved, and have run again."""
    begun = known_generations({**saved, **running}).begun
    return [
        role
        for role, state in saved.items()
        if role in begun and begun[role][0] > (state.generations.own or 0)
    ]


def _why_torn(roles: Sequence[str], saved: States, running: States) -> str:
    """Return why some saved group cannot go on beside another group, or ""."""
    states = {**saved, **running}
    begun = known_generations(states).begun
    abandoned = _abandoned_groups(saved, running)
    for role, other in (*product(saved, running), *permutations(saved, 2)):
        restored = [role] if role in abandoned else []
        generation, _ = begun.get(other, (0, []))
        if restored and generation > saved[role].generations.highest.get(other, 0):
            restored.append(other)
        own, theirs = (role, saved[role].tables), (other, states[other].tables)
        if why := cuts.why_torn(roles, own, theirs, restored):
            return why
    return ""


def _reasons_for_unlisted_commits(
    tear: JointTear, saved: States, running: States
) -> Iterator[tuple[str, str]]:
    """Yield each group that may lack more commits than the journals show, with the reason."""
    for other, role in tear.forgetful_groups:
        yield role, f"the commit journal of {other} does not reach back to this state of {role}"
    for role, state in saved.items():
        # A group that was founded anew knows all generations, but has none of their commits.
        seen = state.generations.highest if cuts.has_had_debts(state.tables) else {}
        for other, theirs in {**saved, **running}.items():
            if other != role and (theirs.generations.own or 0) > seen.get(other, 0):
                yield role, f"{other} has been restored, too"
    for role in _abandoned_groups(saved, running):
        yield role, f"{role} has been restored since this state"
