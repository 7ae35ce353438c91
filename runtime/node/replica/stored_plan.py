"""Lets a node keep the coordination that is in its store.

A later release may plan otherwise: it proves that some messages need no log, or gives a role a
queue instead.  So may a new version of the user's rules.  But the inserted tables hold data, such
as commands that only some replicas have applied.  So the stored logs and commits count as the
author's word, and the program is planned again with them.  If even that plan lacks some of them,
the node goes on with the program in its store, for as long as the user's rules are the same.

If the new plan only adds coordination, no data is lost.  So all nodes use the new plan, including
nodes without a store.  If a channel becomes a part of transactions, senders may still have rows of
that channel on their disks.  So the receiver still takes these, each as a transaction of its own.
"""

from __future__ import annotations

import logging
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from bloomish import ir
from bloomish.analysis.coordination.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import OPEN_NEED, load_target, load_with_stored_plan
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.ir.rule_origins import ATOMIC_COMMIT, ORDER
from bloomish.ir.walk import atoms_of, walk_expressions
from bloomish.programs.log.interface import FOUNDERS, LOCAL_ORDER
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.program_versions import Version, program_version, saved_version
from bloomish.runtime.store.errors import MOVE_ROWS
from bloomish.runtime.store.legacy_format2 import read_format_2
from bloomish.runtime.store.upgrade import is_format_2, saved_program
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
STORED_PLAN_REMARK = (
    "keeps the coordination that its data was written with ({}), unlike a new cluster"
)


def with_stored_plan(
    newest: Version,
    file: ClusterFile,
    name: str,
    data: Path | None,
    is_refused: bool = False,
    own_timers: frozenset[str] = frozenset(),
) -> Version:
    """Return a version with the stored coordination if `newest` drops some of it.

    Otherwise return `newest`.  If its plan `is_refused`, `newest` has no coordination at all.
    For `own_timers`, see `StoredPlan`.
    """
    if data is None or not file.spec.coordinate or (file.spec.mechanism and not is_refused):
        return newest
    path = data / f"{name}.sqlite"
    saved = saved_program(path)
    if saved is None:
        return _with_logs_of_format_2(newest, file, path) if is_format_2(path) else newest
    gone = dropped_coordination(saved, newest.program)
    if not (gone or is_refused):
        if stored_mechanisms(newest.program, name).logs and not stored_mechanisms(saved, name).logs:
            log.warning(
                "%s gets a log, and keeps the rows that it stored without one\n"
                "  help: if the nodes of its role hold different rows, they go on to differ. Then "
                "choose the one that is right: `bloomish repair --from NAME`",
                name,
            )
        if _channels_replaced_by_parts(saved, newest.program):
            return plan_like_stored(saved, newest.program, file, name, own_timers) or newest
        return newest
    version = (
        None if is_refused else plan_like_stored(saved, newest.program, file, name, own_timers)
    )
    remark = STORED_PLAN_REMARK.format(", ".join(sorted(gone)) or "its plan is refused now")
    cure = (
        "a node that you add with an empty disk needs the same plan: start all nodes `--with paxos`"
    )
    if version is None:
        source = target_roles(load(file.spec.text), tuple(file.nodes)).role_of_node(name).program
        if not _was_derived_from(saved, source):
            return newest  # `open_version` reports what does not fit
        version = saved_version(path, saved, newest)
        remark += "; its queues may take a repeated message twice" * _has_plain_queue(saved)
        cure = f"to change the program or to add a node, first {MOVE_ROWS}"
    elif version.remark:
        remark += f"; {version.remark}"
    log.warning("%s %s\n  help: %s", name, remark, cure)
    return replace(version, remark=remark)


def _with_logs_of_format_2(newest: Version, file: ClusterFile, path: Path) -> Version:
    """Return a version for a store of format 2, which has no program to plan from.

    In that format, each role that needs an order has a log.
    """
    if _durable_modules(read_format_2(path, newest.program).program) <= _durable_modules(
        newest.program
    ):
        return newest
    target = load_target(replace(file.spec, mechanism="paxos"))
    role = target_roles(target, tuple(file.nodes)).role_of_node(path.stem)
    return program_version(role.program, role.externals)


def plan_like_stored(
    saved: ir.Program, newest: ir.Program, file: ClusterFile, name: str, own_timers: frozenset[str]
) -> Version | None:
    """Plan a node's program with the coordination of `saved`.  Return None if some is lost.

    The version's remark has the needs that this plan leaves open.
    """
    stored_plan = replace(
        stored_mechanisms(saved, name),
        unvoted=_channels_replaced_by_parts(saved, newest),
        own_timers=own_timers,
    )
    if not stored_plan.logs:
        stored_plan = replace(stored_plan, commands=stored_plan.commands - _commit_texts(newest))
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
    role = target_roles(target, tuple(file.nodes)).role_of_node(name)
    if dropped_coordination(saved, role.program):
        return None
    open_needs = (
        warning.removeprefix("WARNING: ").partition("\n")[0]
        for warning in target.warnings
        if warning.startswith(OPEN_NEED)
    )
    return replace(program_version(role.program, role.externals), remark="; ".join(open_needs))


def stored_mechanisms(program: ir.Program, node: str) -> StoredPlan:
    """Return the logs, queues and commits that were inserted into the program of a node."""
    paths = _queue_scopes(program) & _inserted_paths(program)
    has_two_queues = len(paths) > 1
    queues = {role_name(node): path for path in paths if not has_two_queues}
    if has_two_queues:
        rules = (rule for rule in program.rules if rule.head.partition(".")[0] not in paths)
        program = replace(program, rules=tuple(rules))
    commands = frozenset(label.removesuffix("@") for label in _command_kinds(program))
    parts = frozenset(_transaction_channels(program))
    has_seal = any(guard.sealed for guard in program.guards)
    return StoredPlan(
        _inserted_log_paths(program),
        queues,
        commands,
        parts,
        has_seal=has_seal,
        has_two_queues=has_two_queues,
    )


def _inserted_paths(program: ir.Program) -> set[str]:
    return {rule.head.partition(".")[0] for rule in program.rules if rule.origin == ORDER}


def _inserted_log_paths(program: ir.Program) -> dict[str, str]:
    """Return the path of each inserted log that a program keeps or submits to, by its role."""
    paths = _inserted_paths(program)
    return {
        collection.role: re.sub(r"_\d+$", "", path)  # the shards of a log are numbered
        for collection in program.collections
        for path in (collection.name.partition(".")[0],)
        if collection.kind == "roster"
        and path in paths
        and collection.name.endswith(f".{FOUNDERS}")
    }


def dropped_coordination(saved: ir.Program, program: ir.Program) -> set[str]:
    """Return the stored modules, commands and parts of transactions that a program lacks.

    A queue may give way to a log or a commit, because the senders of a queue have no store that
    could keep it.
    """
    modules = _durable_modules(saved) - _durable_modules(program) - _queue_scopes(saved)
    # The log of another role may have taken the path of a stored log.
    owners = {path: role for role, path in _inserted_log_paths(program).items()}
    modules |= {
        path for role, path in _inserted_log_paths(saved).items() if owners.get(path, role) != role
    }
    before, after = _command_kinds(saved), _command_kinds(program)
    if _queue_scopes(saved) - _queue_scopes(program):
        modules |= _queue_scopes(saved) if _queue_scopes(program) else set()
        before, after = ({name.removesuffix("@") for name in own} for own in (before, after))
        after |= _commit_texts(program)
    return modules or (before - after) | (
        _transaction_channels(saved) - _transaction_channels(program)
    )


def _channels_replaced_by_parts(saved: ir.Program, program: ir.Program) -> frozenset[str]:
    """Return the channels that a stored program reads, and a new one takes only as parts."""
    return frozenset(
        (_read_channels(saved) - _read_channels(program)) & _transaction_channels(program)
    )


def _read_channels(program: ir.Program) -> set[str]:
    read = {atom.collection for rule in program.rules for atom in atoms_of(rule)}
    return {
        collection.wire
        for collection in program.collections
        if collection.kind == "channel" and collection.name in read
    }


def _durable_modules(program: ir.Program) -> set[str]:
    """Return the names of the embedded programs that have durable tables."""
    tables = (
        collection
        for collection in program.collections
        if collection.durable and collection.kind == "table"
    )
    return {table.name.partition(".")[0] for table in tables if "." in table.name} - {PIPES}


def _queue_scopes(program: ir.Program) -> set[str]:
    return {guard.scope for guard in program.guards if LOCAL_ORDER in guard.by}


def _has_plain_queue(program: ir.Program) -> bool:
    """Return whether a queue reads a channel that may repeat or reorder its rows."""
    plain = {
        collection.name
        for collection in program.collections
        if collection.kind == "channel" and not collection.fifo
    }
    submit = {f"{path}.submit" for path in _queue_scopes(program)}
    rules = (rule for rule in program.rules if rule.head in submit)
    return any(atom.collection in plain for rule in rules for atom in atoms_of(rule))


def _command_kinds(program: ir.Program) -> set[str]:
    """Return the kinds of commands that a program submits to an inserted log, or reads from one."""
    found: set[str] = set()
    for rule in program.rules:
        if rule.origin != ORDER:
            continue
        submits = rule.head.endswith((".submit", ".keep"))
        if submits or any(atom.collection.endswith(".deliver") for atom in atoms_of(rule)):
            found |= _string_constants(rule)
    return found


def _transaction_channels(program: ir.Program) -> set[str]:
    """Return the channels whose rows a program sends, or takes, as parts of transactions."""
    return {text for text in _commit_texts(program) if "." in text}


def _commit_texts(program: ir.Program) -> set[str]:
    """Return the texts in the rules of an inserted commit.  The labels of parts are among them."""
    return {
        text
        for rule in program.rules
        if rule.origin == ATOMIC_COMMIT
        for text in _string_constants(rule)
    }


def _string_constants(rule: ir.Rule) -> set[str]:
    return {
        expr.value
        for expr in walk_expressions(rule)
        if isinstance(expr, ir.Const) and isinstance(expr.value, str)
    }


def _was_derived_from(coordinated: ir.Program, source: ir.Program) -> bool:
    """Return whether `coordinated` is `source` with only its messaging changed."""
    own = {
        collection.name
        for collection in source.collections
        if collection.kind not in ("channel", "roster")
    }
    durable = {collection.name for collection in source.collections if collection.durable}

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
            if not isinstance(literal, ir.Atom) or literal.collection in own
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
        declared(source) == declared(coordinated)
        and Counter(deriving(source)) == Counter(deriving(coordinated))
        and {*map(reading, source.rules)} <= {*map(reading, coordinated.rules)}
    )
