"""Reads the inserted logs, queues and commits from the rules of a node.  It calls no planner.

A store holds its rules, so it also holds these choices, whichever release has written it.
`tests/releases/test_choices.py` freezes what is read from the stores of each release.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import reduce
from operator import or_

from bloomish import ir
from bloomish.analysis.coordination.plan.mechanism_names import word_of
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.ir.rule_origins import ATOMIC_COMMIT, ORDER, OUTPUT_DEDUPLICATION, SEAL
from bloomish.ir.walk import atoms_of, walk_expressions
from bloomish.ir.whole_channels import whole_channels
from bloomish.programs.log.interface import FOUNDERS, LOCAL_ORDER
from bloomish.runtime.network.node_directory import role_name


def stored_mechanisms(program: ir.Program, node: str) -> StoredPlan:
    """Return the logs, queues and commits that were inserted into the program of a node."""
    paths = queue_scopes(program) & _inserted_paths(program)
    has_two_queues = len(paths) > 1
    queues = {role_name(node): path for path in paths if not has_two_queues}
    if has_two_queues:
        rules = (rule for rule in program.rules if rule.head.partition(".")[0] not in paths)
        program = replace(program, rules=tuple(rules))
    commands = frozenset(label.removesuffix("@") for label in _command_kinds(program))
    parts = frozenset(_transaction_channels(program))
    has_seal = any(guard.sealed for guard in program.guards)
    logs = _inserted_log_paths(program)
    modules = durable_modules(program)
    return StoredPlan(
        logs,
        queues,
        commands,
        parts,
        deduplicated=frozenset(role for role in logs if f"voice_{role}" in modules),
        has_seal=has_seal,
        whole=packed_channels(program),
        has_two_queues=has_two_queues,
    )


def stored_paths(program: ir.Program, node: str) -> dict[str, str]:
    """Return the `paths` of a `StoredPlan` for the mechanisms in which a node takes part."""
    queues = {f"{role_name(node)} {label}": path for label, path in queue_paths(program).items()}
    paths = _inserted_log_paths(program) | queues | commit_paths(program)
    return {f"{word_of(path)} {subject}": path for subject, path in paths.items()}


def has_choices(programs: Mapping[str, ir.Program], kept: StoredPlan) -> bool:
    """Return whether the rules of some roles show the logs, commits and seals of `kept`."""
    each = (stored_mechanisms(program, f"{role}-0") for role, program in programs.items())
    found = reduce(or_, each, StoredPlan())
    commands = kept.commands
    if not kept.logs:  # a commit may replace a queue
        commands = commands.difference(*map(commit_texts, programs.values()))
    wanted = StoredPlan(
        kept.logs,
        {},
        commands,
        kept.parts,
        kept.deduplicated,
        has_seal=kept.has_seal,
        whole=kept.whole,
    )
    return found | wanted == found


def transaction_parts(programs: Iterable[ir.Program]) -> frozenset[str]:
    """Return the channels whose rows are parts of transactions in one of some programs."""
    return frozenset().union(*map(_transaction_channels, programs))


def commit_roles(program: ir.Program) -> set[str]:
    """Return the roles that a node's inserted commit knows as its coordinator or participants."""
    paths = _commit_scopes(program)
    rosters = (collection for collection in program.collections if collection.kind == "roster")
    return {roster.role for roster in rosters if roster.name.rpartition(".")[0] in paths}


def _commit_scopes(program: ir.Program) -> set[str]:
    heads = (rule.head for rule in program.rules if rule.origin == ATOMIC_COMMIT)
    return {head.removesuffix(".coordinator") for head in heads if head.endswith(".coordinator")}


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
    """Return the stored modules, commands, parts and whole messages that a program lacks.

    A queue may give way to a log or a commit, because the senders of a queue have no store that
    could keep it.
    """
    modules = durable_modules(saved) - durable_modules(program) - queue_scopes(saved)
    # The log of another role may have taken the path of a stored log.
    owners = {path: role for role, path in _inserted_log_paths(program).items()}
    modules |= {
        path for role, path in _inserted_log_paths(saved).items() if owners.get(path, role) != role
    }
    modules |= moved_commands(saved, program)
    before, after = _command_kinds(saved), _command_kinds(program)
    if queue_scopes(saved) - queue_scopes(program):
        modules |= queue_scopes(saved) if queue_scopes(program) else set()
        before, after = ({name.removesuffix("@") for name in own} for own in (before, after))
        after |= commit_texts(program)
    parts = _transaction_channels(saved) - _transaction_channels(program)
    whole = packed_channels(saved) & single_row_channels(program)
    return modules or (before - after) | parts | whole


def moved_commands(saved: ir.Program, program: ir.Program) -> set[str]:
    """Return the commands that a program gives to another queue or commit, while theirs stays.

    The stored queue or commit would hand its waiting rows to the rules of another feature.
    """
    return {
        label
        for paths_of in (queue_paths, commit_paths)
        for before, after in [(paths_of(saved), paths_of(program))]
        for label, path in before.items()
        if after.get(label, path) != path and path in after.values()
    }


def renames_a_queue(saved: ir.Program, program: ir.Program) -> bool:
    """Return whether a queue of stored commands has a path that none of these had."""
    before, after = queue_paths(saved), queue_paths(program)
    stored = after.keys() & before
    staying = {before[label] for label in stored if before[label] == after[label]}
    return any(after[label] not in staying for label in stored)


def has_same_coordination(one: ir.Program, other: ir.Program) -> bool:
    """Return whether two plans for the same rules differ at most in the paths of their queues."""

    def outline(program: ir.Program) -> object:
        paths = queue_paths(program)
        queues = {
            frozenset(label for label in paths if paths[label] == at) for at in paths.values()
        }
        mechanisms = replace(stored_mechanisms(program, ""), queues={})
        modules = durable_modules(program) - queue_scopes(program)
        taken = _command_kinds(program), commit_paths(program), read_channels(program)
        return queues, mechanisms, modules, taken

    return outline(one) == outline(other)


def without_lost_queues(saved: ir.Program, program: ir.Program) -> ir.Program:
    """Return a stored program without the queues that a new one lacks, and without their readers.

    A node drops such a queue if it is empty, and else refuses to start.
    """
    gone = tuple(f"{path}." for path in queue_scopes(saved) - queue_scopes(program))

    def stays(rule: ir.Rule) -> bool:
        names = (rule.head, *(atom.collection for atom in atoms_of(rule)))
        return not any(name.startswith(gone) for name in names)

    return replace(
        saved,
        collections=tuple(one for one in saved.collections if not one.name.startswith(gone)),
        rules=tuple(filter(stays, saved.rules)),
        guards=tuple(one for one in saved.guards if f"{one.scope}." not in gone),
    )


def queue_paths(program: ir.Program) -> dict[str, str]:
    """Return the path of the inserted queue that takes the rows with each label."""
    submits = {f"{path}.submit": path for path in queue_scopes(program)}
    labels = {collection.wire or collection.name for collection in program.collections}
    return {
        label: submits[rule.head]
        for rule in program.rules
        if rule.origin == ORDER and rule.head in submits
        for label in labels.intersection(text.removesuffix("@") for text in _string_constants(rule))
    }


def commit_paths(program: ir.Program) -> dict[str, str]:
    """Return the path of the inserted commit that takes the parts with each label."""
    paths = _commit_scopes(program)
    return {
        label: path
        for rule in program.rules
        if rule.origin == ATOMIC_COMMIT
        for name in (rule.head, *(atom.collection for atom in atoms_of(rule)))
        if (path := name.partition(".")[0]) in paths
        for label in _string_constants(rule)
        if "." in label
    }


def mechanism_lines(programs: Iterable[ir.Program]) -> list[str]:
    """Return a line for each inserted log and commit in which some programs take part."""
    logs: set[str] = set()
    parts: dict[str, set[str]] = {}
    for program in programs:
        logs.update(_inserted_log_paths(program))
        for label, path in commit_paths(program).items():
            parts.setdefault(path, set()).update(filter(is_users, [label]))
    return [
        *(f"a log orders the writes at {role}, which needs a majority" for role in sorted(logs)),
        *(f"a commit makes {' and '.join(sorted(labels))} atomic" for labels in parts.values()),
    ]


def channels_replaced_by_parts(saved: ir.Program, program: ir.Program) -> frozenset[str]:
    """Return the channels that a stored program reads, and a new one takes only as parts."""
    return frozenset(
        (read_channels(saved) - read_channels(program)) & _transaction_channels(program)
    )


def read_channels(program: ir.Program) -> set[str]:
    """Return the labels of the channels that some rule of a program reads."""
    read = {atom.collection for rule in program.rules for atom in atoms_of(rule)}
    return {
        collection.wire
        for collection in program.collections
        if collection.kind == "channel" and collection.name in read
    }


def packed_channels(program: ir.Program) -> frozenset[str]:
    """Return the labels of the channels whose messages stay whole, although they lack `fifo`."""
    return whole_channels(program, only_inferred=True)


def single_row_channels(program: ir.Program) -> frozenset[str]:
    """Return the labels of the channels that a program uses, but whose rows it never packs."""
    heads = {rule.head for rule in program.rules if rule.op == "<~"}
    sent = {collection.wire for collection in program.collections if collection.name in heads}
    commands = {label.removesuffix("@") for label in _command_kinds(program)}
    return frozenset(sent | commands | read_channels(program)) - whole_channels(program)


def deduplicated_channels(program: ir.Program) -> set[object]:
    """Return the labels of the deduplicated channels on which a program sends."""
    rules = [rule for rule in program.rules if rule.origin == OUTPUT_DEDUPLICATION]
    sending = [rule for rule in rules if rule.head.endswith((".say", ".reply"))]
    constants = [
        part.value
        for rule in sending
        for part in walk_expressions(rule)
        if isinstance(part, ir.Const)
    ]
    return {value for value in constants if isinstance(value, str)}


def durable_modules(program: ir.Program) -> set[str]:
    """Return the names of the embedded programs that have durable tables."""
    tables = (
        collection
        for collection in program.collections
        if collection.durable and collection.kind == "table"
    )
    return {table.name.partition(".")[0] for table in tables if "." in table.name} - {PIPES}


def queue_scopes(program: ir.Program) -> set[str]:
    return {guard.scope for guard in program.guards if LOCAL_ORDER in guard.by}


def seal_wiring(program: ir.Program) -> set[object]:
    """Return the tables of the inserted seals, and how the user's rules send and read beside them.

    It leaves out the rules of the protocol, which a later release may improve.
    """
    sealing = [rule for rule in program.rules if rule.origin == SEAL]
    scopes = {guard.scope for guard in program.guards if guard.sealed}
    scopes &= {rule.head.partition(".")[0] for rule in sealing}
    if not scopes:
        return set()
    stored = (one for one in program.collections if one.kind == "table" and one.durable)
    outer = (rule for rule in sealing if rule.head.partition(".")[0] not in scopes)
    plain = {
        one.name for one in program.collections if one.kind == "channel" and "." not in one.name
    }
    return {
        *((one.name, one.columns) for one in stored if one.name.partition(".")[0] in scopes),
        *((rule.head, frozenset(one.collection for one in atoms_of(rule))) for rule in outer),
        *(name for name in plain if f"seal_{name}" in scopes),
    }


def is_users(label: str) -> bool:
    """Return whether a label is not that of an inserted channel, such as `order.Log.entry`."""
    return label.count(".") < 2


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
    return {text for text in commit_texts(program) if "." in text}


def commit_texts(program: ir.Program) -> set[str]:
    """Return the texts in the rules of an inserted commit.  The labels of parts are among them.

    Locks do not count, because the coordinator also derives those of parts for other roles.
    """
    return {
        text
        for rule in program.rules
        if rule.origin == ATOMIC_COMMIT and not rule.head.endswith(".lock")
        for text in _string_constants(rule)
    }


def lock_editions(program: ir.Program) -> dict[str, int]:
    """Return the number that stands for the row locks of each inserted commit, by its path."""
    editions = {}
    for rule in program.rules:
        if rule.origin == ATOMIC_COMMIT and rule.head.endswith(".edition"):
            match rule.args:
                case [ir.Const(int(edition))]:
                    editions[rule.head.removesuffix(".edition")] = edition
    return editions


def is_lock_keeper(program: ir.Program) -> bool:
    """Return whether the first node of a role coordinates an inserted commit with row locks."""
    return any(
        rule.origin == ATOMIC_COMMIT and rule.head.endswith(".same_edition")
        for rule in program.rules
    )


def _string_constants(rule: ir.Rule) -> set[str]:
    return {
        expr.value
        for expr in walk_expressions(rule)
        if isinstance(expr, ir.Const) and isinstance(expr.value, str)
    }
