"""Lets a node keep the coordination that is in its store.

The plan for edited rules may differ: it proves that some messages need no log, or gives a role a
queue instead.  But the inserted tables hold data, such as commands that only some replicas have
applied.  So the stored logs and commits count as the author's word, and the program is planned
again with them.  If even that plan lacks some of them, the node goes on with the program in its
store, for as long as its own rules are the same.  All roles must keep the same commit, so each
store also notes the parts of the other roles.

If the new plan only adds coordination, no data is lost.  So all nodes use the new plan, including
nodes without a store.  If a channel becomes a part of transactions, senders may still have rows of
that channel on their disks.  So the receiver still takes these, each as a transaction of its own.

Each stored mechanism keeps its path: see `StoredPlan.names`.  A node also leaves each stored
command in its queue if another queue ends.  If only the paths then differ from a new cluster, the
node says nothing.
"""

import logging
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_with_stored_plan,
    split_faults,
)
from bloomish.analysis.plan_gaps import OPEN_NEED, plan_gaps
from bloomish.earlier_releases.format_2_logs import with_logs_of_format_2
from bloomish.ir.expression_rewriting import transform_rule
from bloomish.ir.kept_state import serial_queues
from bloomish.ir.rule_origins import SEAL
from bloomish.ir.walk import atoms_of
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.inserted_mechanisms import (
    channels_replaced_by_parts,
    commit_roles,
    commit_texts,
    dropped_coordination,
    has_same_coordination,
    moved_commands,
    packed_channels,
    queue_paths,
    queue_scopes,
    renames_a_queue,
    single_row_channels,
    stored_mechanisms,
    transaction_parts,
    without_lost_queues,
)
from bloomish.runtime.node.replica.plan_record import recorded_plan
from bloomish.runtime.node.replica.program_versions import Version, planned_version
from bloomish.runtime.node.replica.recorded_choices import recorded_choices, stored_names
from bloomish.runtime.node.replica.stored_rules import StoredRules, own_rules
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE, StoreError
from bloomish.runtime.store.upgrade import is_format_2
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
STORED_PLAN_REMARK = (
    "keeps the coordination that its data was written with ({}), unlike a new cluster"
)
SPLIT_REMARK = "; but the rules need no transaction for {}, so each such row may take effect alone"


def with_stored_plan(
    newest: Version, file: ClusterFile, stored: StoredRules, is_refused: bool = False
) -> Version:
    """Return a version with the stored coordination if `newest` drops some of it.

    Otherwise return `newest`.  If its plan `is_refused`, `newest` has no coordination at all.
    """
    if not file.spec.coordinate or (file.spec.mechanism and not is_refused):
        return newest
    name, path, saved = stored
    if saved is None:
        return with_logs_of_format_2(newest, file, path) if is_format_2(path) else newest
    parts = recorded_choices(path).parts
    gone = dropped_coordination(saved, newest.program) or _dropped_parts(parts, newest, file)
    gone |= packed_channels(newest.program) & single_row_channels(saved)
    version: Version | None = newest
    names = stored_names(path)
    if is_refused:
        version = None
    elif gone:
        version = plan_like_stored(
            saved, newest.program, file, name, names | StoredPlan(parts=parts)
        )
    elif channels_replaced_by_parts(saved, newest.program):
        version = plan_like_stored(saved, newest.program, file, name, names) or newest
    if version and not gone:
        if stored_mechanisms(newest.program, name).logs and not stored_mechanisms(saved, name).logs:
            log.warning(
                "%s gets a log, and keeps the rows that it stored without one\n"
                "  help: if the nodes of its role hold different rows, they go on to differ. Then "
                "choose the one that is right: `bloomish admin repair --from NAME`",
                name,
            )
        return version
    remark = STORED_PLAN_REMARK.format(", ".join(sorted(gone)) or "its plan is refused now")
    fix = "if you add a node with an empty disk, start it while this one runs"
    if version is None:
        record = recorded_plan(path)
        # An edit of the receiver may end whole messages.  Their sender must then follow it.
        follows_edit = record and packed_channels(saved) & single_row_channels(newest.program)
        if (follows_edit and not is_refused) or not was_derived_from(saved, source_of(file, name)):
            if record and record.has_own_rules:
                raise edit_refusal(name)
            if moved := moved_commands(saved, newest.program):
                raise StoreError(
                    f"{name} cannot start: the new rules give {', '.join(sorted(moved))} to "
                    "another queue or commit, so rows that wait in the stored one would be lost",
                    fix=MIGRATE,
                )
            return newest  # `open_version` reports what does not fit
        kept = stored_mechanisms(saved, name) | StoredPlan(parts=parts)
        version = replace(own_rules(saved, path, newest), kept=kept, cluster_parts=parts, gaps=None)
        if record and record.remark.startswith(KNOWN_FAULT):
            remark = record.remark
        elif packed_channels(newest.program) & single_row_channels(saved):
            remark = f"{KNOWN_FAULT}it {remark}; it takes the rows of one message one by one"
        fix = f"to change the program or to add a node, first {MIGRATE}"
    elif version.remark.startswith(KNOWN_FAULT):
        remark, fix = version.remark, MIGRATE
    else:
        split = _dropped_parts(parts | transaction_parts([saved]), newest, file)
        is_renumbered = not split and has_same_coordination(version.program, newest.program)
        if (is_renumbered or _is_only_renamed(gone, saved, newest.program)) and not version.remark:
            return version
        remark += SPLIT_REMARK.format(", ".join(sorted(split))) if split else ""
        needs = (gap.partition("\n")[0] for gap in version.gaps or () if gap.startswith(OPEN_NEED))
        remark = "; ".join(filter(None, (remark, *needs, version.remark)))
    log.warning("%s %s\n  help: %s", name, remark, fix)
    return replace(version, remark=remark)


def edit_refusal(name: str) -> StoreError:
    """Return the error for an edit of a node that runs the rules in its store."""
    return StoreError(
        f"{name} cannot take edited rules, because no plan has the coordination of its store",
        fix=MIGRATE,
    )


def source_of(file: ClusterFile, name: str) -> ir.Program:
    """Return the rules of a node without their coordination."""
    return target_roles(load(file.spec.text), tuple(file.nodes)).role_of_node(name).program


def _is_only_renamed(gone: set[str], saved: ir.Program, newest: ir.Program) -> bool:
    """Return whether all that a new plan drops is a queue, for which it has one of another name."""
    return gone <= queue_scopes(saved) and bool(serial_queues(saved) | serial_queues(newest))


def _dropped_parts(parts: frozenset[str], newest: Version, file: ClusterFile) -> set[str]:
    """Return those parts of transactions whose channels a new plan has, but without a commit."""
    programs = load(file.spec.text).programs if parts - newest.cluster_parts else ()
    wires = {channel.wire for compiled in programs for channel in compiled.program.collections}
    return (wires & parts) - newest.cluster_parts


def plan_like_stored(
    saved: ir.Program,
    newest: ir.Program,
    file: ClusterFile,
    name: str,
    noted: StoredPlan,
) -> Version | None:
    """Plan a node's program with the coordination of `saved`.  Return None if some is lost.

    `noted` has the choices that are about all roles.  The version's remark has the faults of this
    plan.
    """
    stored_plan = replace(
        stored_mechanisms(saved, name) | noted,
        unvoted=channels_replaced_by_parts(saved, newest),
    )
    if not stored_plan.logs:
        stored_plan = replace(stored_plan, commands=stored_plan.commands - commit_texts(newest))
    stored_plan = with_stored_queues(stored_plan, saved, newest, role_name(name))
    # A peer would not read the channel on which a new plan packs these rows.
    split = packed_channels(newest) & single_row_channels(saved)
    stored_plan |= StoredPlan(commands=split)
    # A store may have a log inside one of the user's modules, where no plan can put it.
    modules = {
        module.path
        for program in load(file.spec.text).programs
        for module in program.program.modules
    }
    target = (
        load_with_stored_plan(file.spec, stored_plan)
        if modules.isdisjoint(stored_plan.logs.values())
        else None
    )
    if target is None:
        return None
    declared = target_roles(target, tuple(file.nodes))
    role = declared.role_of_node(name)
    lost_roles = commit_roles(saved) - commit_roles(role.program)
    is_kept = keeps_coordination(stored_plan, saved, role.program, source_of(file, name))
    if not is_kept or lost_roles & {*declared.rosters} or split & packed_channels(role.program):
        return None
    version = planned_version(declared, name)
    parts = transaction_parts(other.program for other in declared.roles)
    kept = stored_plan
    if kept.queue_paths or renames_a_queue(newest, role.program):
        # An import and a new replica must find the same paths, also for the new queues.
        kept = replace(kept, queue_paths=_queue_places(role.program, role.name))
    remark = KNOWN_FAULT * bool(split) + "; ".join(split_faults(target))
    gaps = plan_gaps(target.warnings)
    return replace(version, remark=remark, kept=kept, cluster_parts=parts, gaps=gaps)


def with_stored_queues(
    plan: StoredPlan, saved: ir.Program, newest: ir.Program, role: str
) -> StoredPlan:
    """Return choices that leave each command of a role in the queue that `saved` gives it.

    That is `plan` itself, unless `newest` moves a command or renames one of several queues.
    """
    is_renamed = plan.has_two_queues and renames_a_queue(saved, newest)
    if not (is_renamed or moved_commands(saved, newest)):
        return plan
    commands = plan.commands.difference(queue_paths(saved))
    return replace(plan, queues={}, commands=commands, queue_paths=_queue_places(saved, role))


def _queue_places(program: ir.Program, role: str) -> dict[str, str]:
    return {f"{role} {label}": path for label, path in sorted(queue_paths(program).items())}


def keeps_coordination(
    plan: StoredPlan, saved: ir.Program, program: ir.Program, source: ir.Program
) -> bool:
    """Return whether a node may run a `program` that was made of `source` with stored choices.

    An edit may join two queues, or remove a feature with its queue or its parts of a commit.  The
    other queues stay.
    """
    if not plan.queue_paths or was_derived_from(saved, source):
        return not dropped_coordination(saved, program)
    removed = transaction_parts([saved]) - single_row_channels(source)
    lost = dropped_coordination(without_lost_queues(saved, program), program)
    return not (moved_commands(saved, program) or lost - removed)


def was_derived_from(coordinated: ir.Program, source: ir.Program) -> bool:
    """Return whether `coordinated` is `source` with only its messaging changed."""
    coordinated, source = _with_own_clocks(coordinated), _with_own_clocks(source)
    channels = {
        collection.name for collection in source.collections if collection.kind == "channel"
    }
    own = {
        collection.name
        for collection in source.collections
        # A commit replaces the votes of a channel, such as `debit.refused`.
        if collection.kind != "roster" and collection.name.partition(".")[0] not in channels
    }
    durable = {collection.name for collection in source.collections if collection.durable}
    unheld = own - _held_events(coordinated)

    def declared(program: ir.Program) -> set[object]:
        # An inserted log makes the tables that depend on it durable.
        found = {
            (
                collection.name,
                collection.kind,
                collection.columns,
                collection.durable and collection.name in durable,
            )
            for collection in program.collections
            if collection.name in own
        }
        return {
            *found,
            *((facts.collection, facts.rows) for facts in program.facts if facts.collection in own),
        }

    def local(rule: ir.Rule) -> tuple[object, ...]:
        return tuple(
            literal
            for literal in rule.body
            if not isinstance(literal, ir.Atom) or literal.collection in unheld
        )

    def deriving(program: ir.Program) -> Iterator[object]:
        for rule in program.rules:
            read = (literal.collection for literal in rule.body if isinstance(literal, ir.Atom))
            installs = any(name.endswith(".installed") for name in read)
            if rule.head in own and (program is source or not installs):
                yield rule.head, rule.op, rule.args, local(rule)

    def reading(rule: ir.Rule) -> tuple[object, ...]:
        """Return a rule's body without the atoms' arguments, which a sending rule renames."""
        return tuple(getattr(literal, "collection", literal) for literal in local(rule))

    return (
        _has_no_further_feature(coordinated, source)
        and declared(source) == declared(coordinated)
        and Counter(deriving(source)) == Counter(deriving(coordinated))
        and {*map(reading, source.rules)} <= {*map(reading, coordinated.rules)}
    )


def _with_own_clocks(program: ir.Program) -> ir.Program:
    """Return a program with `now()` for each variable that may hold the time of a command."""

    def clock(expr: ir.Expr) -> ir.Expr | None:
        is_time = isinstance(expr, ir.Var) and re.fullmatch(r"time[_\d]*", expr.name)
        return ir.Now() if is_time else None

    return replace(program, rules=tuple(transform_rule(rule, clock) for rule in program.rules))


def _held_events(program: ir.Program) -> set[str]:
    """Return the local events that a seal or an order holds, so that rules read others instead."""
    ordered = (one.name.partition(".ordered_")[2] for one in program.collections)
    storing = (
        rule
        for rule in program.rules
        if rule.origin == SEAL and re.fullmatch(r"seal_\w+\.give|seal\d*\.\w+", rule.head)
    )
    return {*ordered, *(atom.collection for rule in storing for atom in atoms_of(rule))}


def _has_no_further_feature(coordinated: ir.Program, source: ir.Program) -> bool:
    """Return whether `source` has all inputs, outputs and tables that no plan has inserted."""
    written = {rule.head for rule in coordinated.rules if not rule.origin}
    names = {
        collection.name
        for collection in coordinated.collections
        if collection.kind == "input" or collection.name in written
        if collection.kind in ("input", "output", "table") and "." not in collection.name
    }
    return names <= {collection.name for collection in source.collections}
