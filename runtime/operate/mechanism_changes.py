"""Says which mechanisms an edit adds to a coordinated program or removes, and if that can roll."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.inserted_waits import inserted_paths
from bloomish.ir.kept_state import serial_queues
from bloomish.runtime.node.replica.inserted_mechanisms import (
    commit_paths,
    commit_roles,
    deduplicated_channels,
    dropped_coordination,
    is_users,
    moved_commands,
    queue_paths,
    queue_scopes,
    stored_mechanisms,
)
from bloomish.runtime.store.window_compatibility import changed_windows, has_same_windows

ROLLS = "restart one node after the other"
RECEIVERS_FIRST = "restart the receivers first"
COORDINATOR_FIRST = "restart the receivers first, and among them the coordinator first"
WHILE_IDLE = "stop all nodes while the cluster is idle"
KEPT = "only a new cluster lacks it; nodes with a store keep it"
SPLIT = "these rows may now take effect without the other parts, also at nodes with a store"
MOVE = "stop all nodes, and migrate the cluster"
DRAIN = "stop all input, let the old rules empty the queue, and then stop all nodes"
REPLAY = "insert the stream again, into a new cluster"
COMMIT = "atomic commit for "
ORDER = "an order for "
DELIVERY = " delivery of "


class MechanismChange(NamedTuple):
    """A mechanism that only one version of a role has, and how a cluster gets the change."""

    role: str
    what: str
    how: str

    @property
    def can_roll(self) -> bool:
        return self.how in (ROLLS, RECEIVERS_FIRST, COORDINATOR_FIRST, KEPT, SPLIT)

    def __str__(self) -> str:
        return f"{self.role}: {self.what}: {self.how}"


def mechanism_changes(
    role: str, old: ir.Program, new: ir.Program, stored: ir.Program
) -> Iterator[MechanismChange]:
    """Yield how the inserted coordination of a role differs between two versions.

    A new cluster gets `new`, and a node with a store of `old` gets `stored`.
    """
    before, fresh, after = (_mechanisms(role, program) for program in (old, new, stored))
    known = {collection.wire or collection.name for collection in old.collections}
    known |= stored_mechanisms(old, f"{role}-0").commands
    joining = {COMMIT + label for label in _parts_of_stored_commits(old, stored) - known}
    for what, how in after.items():
        if what in joining - before.keys():
            yield MechanismChange(role, f"+ {what}", COORDINATOR_FIRST)
        elif what not in before:
            label = what.partition(DELIVERY)[2] or what.partition(ORDER)[2]
            is_new_channel = label and label not in known
            yield MechanismChange(role, f"+ {what}", RECEIVERS_FIRST if is_new_channel else how)
    if "a queue" in before:
        yield from _further_queues(role, old, stored, known)
    yield from _moves(role, old, stored)
    wires = {collection.wire for collection in new.collections}
    is_lost = bool(dropped_coordination(old, stored))
    for what, how in before.items():
        if what in after and what not in fresh:
            yield MechanismChange(role, f"- {what}", SPLIT if what.startswith(COMMIT) else KEPT)
        elif what not in after and how == WHILE_IDLE:
            is_removed = what.startswith(COMMIT) and what.removeprefix(COMMIT) not in wires
            must_move = is_lost and not is_removed
            yield MechanismChange(role, f"- {what}", MOVE if must_move else WHILE_IDLE)
        elif what not in after:
            yield MechanismChange(role, f"- {what}", ROLLS)
    if not has_same_windows(old, stored):
        sign = "+" if not inserted_paths(old) else "~" if inserted_paths(stored) else "-"
        how = REPLAY if any(changed_windows(old, stored)) else ROLLS
        yield MechanismChange(role, f"{sign} waits for windows or rounds", how)


def _parts_of_stored_commits(old: ir.Program, new: ir.Program) -> set[str]:
    """Return the parts that `new` gives to a commit which `old` has, with the same roles."""
    before, after = commit_paths(old), commit_paths(new)
    if commit_roles(old) != commit_roles(new):
        return set()
    stored = {path for label, path in before.items() if after.get(label) == path}
    return {label for label, path in after.items() if path in stored}


def _further_queues(
    role: str, old: ir.Program, new: ir.Program, known: set[str]
) -> Iterator[MechanismChange]:
    """Yield the queues that a role gains.  `known` has the labels of the old collections."""
    before, after = queue_paths(old), queue_paths(new)
    for path in sorted(queue_scopes(new) - queue_scopes(old)):
        if labels := sorted(label for label in after.keys() - before if after[label] == path):
            can_roll = path in serial_queues(new) or known.isdisjoint(labels)
            how = RECEIVERS_FIRST if can_roll else WHILE_IDLE
            yield MechanismChange(role, f"+ a queue for {', '.join(labels)}", how)


def _moves(role: str, old: ir.Program, new: ir.Program) -> Iterator[MechanismChange]:
    """Yield the commands that go to another queue or commit."""
    before, after = queue_paths(old), queue_paths(new)
    refused = moved_commands(old, new)
    moved = {label for label, path in before.items() if after.get(label, path) != path}
    for label in sorted(moved | refused):
        what = f"~ {label} moves to another {'queue' if label in moved else 'commit'}"
        yield MechanismChange(role, what, MOVE if refused else DRAIN)


def _mechanisms(role: str, program: ir.Program) -> dict[str, str]:
    """Return each mechanism of a role, with how a cluster gains it."""
    plan = stored_mechanisms(program, f"{role}-0")
    declared = {collection.name for collection in program.collections}
    found = {f"the log of {owner}": WHILE_IDLE for owner in plan.logs}
    for owner, path in plan.logs.items():
        shards = sum(bool(re.fullmatch(rf"{path}_\d+(\..+)?\.submit", name)) for name in declared)
        found |= {f"{shards} shards of the log of {owner}": WHILE_IDLE} if shards else {}
    if plan.queues or plan.has_two_queues:
        found["a queue"] = WHILE_IDLE if queue_scopes(program) - serial_queues(program) else ROLLS
    found |= {
        ORDER + label: WHILE_IDLE
        for label in sorted(plan.commands)
        if plan.logs and is_users(label)
    }
    found |= {COMMIT + label: WHILE_IDLE for label in sorted(plan.parts)}
    found |= {"a seal": WHILE_IDLE} if plan.has_seal else {}
    for label in sorted(map(str, deduplicated_channels(program))):
        found[f"output deduplication for {label}"] = RECEIVERS_FIRST
    for channel in program.collections:
        if (
            channel.kind == "channel"
            and (channel.durable or channel.loss)
            and is_users(channel.wire)
        ):
            kind = "FIFO" if channel.fifo else "durable" if channel.durable else "lossy"
            found[f"{kind}{DELIVERY}{channel.wire}"] = ROLLS
    return found
