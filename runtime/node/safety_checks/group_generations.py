"""Shuts out the old disks of a group of a partitioned service that was restored alone.

Such a restore keeps the cluster's identity, and gives the group a higher *generation*: see
`operate/restore.py`.  Each node stores the highest generation of each group, and passes it on
in its handshakes.  It exchanges no rows with a node of a lower generation.  A node that hears of a
higher generation of its own group stops for good.  A node may have no rows for other groups, so it
also greets group 0 from time to time.

Nodes also remember the disks of each group that has begun.  So a group that has lost all its disks
does not begin again with empty tables.  Group 0 needs more checks: see `group_0_history.py`.  So
does a group of one replica: see `forgotten_commits.py`.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.connection_context import ClientConnection, ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.safety_checks.forgotten_commits import DebtGuard
from bloomish.runtime.node.safety_checks.founding_version import require_migrations_of_group_0
from bloomish.runtime.node.safety_checks.group_0_history import (
    Group0Guard,
    Group0Witness,
    begun_anew_error,
)
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

GENERATIONS = "generations"
"""The name under which a store, and a handshake, have a `Generations`."""
FENCE_GROUP = "fence_group"
"""The request that raises the generation of a group, and returns a node's `Generations`."""
FIRST_ANSWER = 0.5
"""Seconds that a starting node waits for group 0, before it takes calls."""
RETRY = 1.0
"""Seconds until a group 0 that has not answered is greeted again."""
FOUNDING = 3.0
"""Seconds that `bloomish found` gets to see a founder begin, before that founder stops."""
PERIOD = 5.0
"""Seconds until a group 0 that has answered is greeted again."""


class Generations(NamedTuple):
    """What one node knows about the generations of all groups."""

    own: int | None
    """The generation of the node's disk.  None for an empty disk that is in no group yet."""
    highest: dict[str, int]
    """The highest generation of each group that has been restored."""
    begun: dict[str, tuple[int, list[str]]]
    """The highest generation of each group that is known to have run, and its first disks."""

    @staticmethod
    def parse(fields: Any) -> Generations:
        """Return the generations in a note or a message.  Either may have no `fields`."""
        own, highest, begun = fields or (0, {}, {})
        return Generations(
            None if own is None else int(own),
            {str(role): int(number) for role, number in dict(highest).items()},
            {
                str(role): (int(number), [*map(str, disks)])
                for role, (number, disks) in dict(begun).items()
            },
        )

    @staticmethod
    def from_note(note: str) -> Generations:
        """Return the generations in the note of a store that is not empty."""
        return Generations.parse(json.loads(note or "null"))

    def merged(self, other: Generations) -> Generations:
        """Return these generations, with all that another node knows."""
        highest = {
            role: number
            for role, number in other.highest.items()
            if number > self.highest.get(role, 0)
        }
        begun = {
            role: entry
            for role, entry in other.begun.items()
            if role not in self.begun or entry[0] > self.begun[role][0]
        }
        return Generations(self.own, self.highest | highest, self.begun | begun)


def is_earlier_history(history: str, other: str) -> bool:
    """Return whether two results of `group_history` name one group, the first an older disk."""
    group, _, generation = history.rpartition("/")
    other_group, _, other_generation = other.rpartition("/")
    return bool(group) and group == other_group and int(generation) < int(other_generation)


def group_history(identity: str, role: str, generation: int) -> str:
    """Return the name under which a continuous backup follows the log of one group."""
    return f"{identity}/{role}/{generation}"


def restore_group_fix(role: str) -> str:
    """Return the fix for a group that has lost most of its disks."""
    return (
        f"stop the replicas of {role}, run `bloomish restore BACKUP --group {role} --data "
        "'DIR/{node}'`, and start them with these new data folders. DIR must be a new folder. In "
        "place of a backup, you may name the store of a replica that no restore has shut out"
    )


def no_backup_fix(role: str) -> str:
    """Return what follows `restore_group_fix` for a group of one replica."""
    return (
        ". If you have neither, start the replica with a new folder and `--wait-for-founding`, "
        f"run `bloomish found --role {role}`, and follow its log"
    )


def _superseded_error(node: str) -> BloomishError:
    return BloomishError(
        f"the group {role_name(node)} has been restored or founded anew, and {node} has a disk "
        "from before that",
        fix=f"start {node} with the data folder that the latest restore has written, unless it "
        "already runs on another machine. Keep the old folder: the restored group lacks its last "
        "calls. If the group was founded anew by mistake, restore it from the store in this "
        "folder, with `--group` and `--accept-torn`",
    )


def _older_disk_error(node: str, witness: str) -> BloomishError:
    return BloomishError(
        f"the disk of {node} is an older copy: {witness} has seen later cross-group commits",
        fix=f"start {node} with its latest data folder. If that is lost, "
        f"{restore_group_fix(role_name(node))}. Keep both folders: if both have run since the "
        "copy was made, each has calls that the other lacks",
    )


def _founded_anew_error(node: str, witness: str) -> BloomishError:
    role = role_name(node)
    return BloomishError(
        f"{role} has been founded anew, but {witness} has seen its earlier cross-group commits",
        fix=f"run `bloomish restore STORE --group {role} --accept-torn --data 'DIR/{{node}}'`, "
        f"and start {node} with that new data folder. STORE is the file {node}.sqlite that this "
        "start has made, and has no rows. If you still have an earlier store or a backup of the "
        "group, name that instead. DIR must be a new folder",
    )


class GroupGenerations:
    """Adds the generations to the handshakes of a replica, whose other fields stay as they are.

    With `accepts_loss`, a group may begin again with empty disks, unless others copy its tables.
    """

    def __init__(
        self,
        context: ConnectionContext,
        store: Store | None,
        service: ir.Service,
        evaluator: Evaluator,
        founding: LogBootstrap,
        accepts_loss: bool,
    ) -> None:
        partition = service.partition
        assert context.greeter is not None and partition is not None
        self._other_checks = context.greeter
        self._context = context
        self._store = store
        self._founding = founding
        self._service = service
        is_copied = partition.group == 0 and bool(service.copied)
        self._accepts_loss = (accepts_loss or store is None) and not is_copied
        self._role = role_name(context.address)
        self._role_0 = partition.roles[0]
        self._history = (
            Group0Witness(context, store, service, evaluator)
            if partition.group > 0
            else Group0Guard(context, store, service, founding, self._accepts_loss)
        )
        self._debts = DebtGuard(context, store, partition, evaluator)
        self.on_raised: Callable[[str], None] = lambda role: None
        """Called when the generation of a group has risen."""
        self.on_superseded: Callable[[str], None] = lambda why: None
        """Called when a node that has begun learns that its disk lacks the past of its group."""
        note = store.notes().get(GENERATIONS, "") if store else ""
        is_empty = not note and not founding.begun
        self._known = Generations(None, {}, {}) if is_empty else Generations.from_note(note)
        self._has_begun = False
        context.generation = self._known.own or 0

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {FENCE_GROUP: self._handle_fence_group}

    @property
    def refused_group_0(self) -> str:
        """Why this node takes no copies from the group 0 that it has met, or ""."""
        return self._history.refused if isinstance(self._history, Group0Witness) else ""

    def _is_superseded(self, role: str, generation: int | None) -> bool:
        return generation is not None and generation < self._known.highest.get(role, 0)

    def _save(self) -> None:
        if self._store is not None:
            self._store.set_note(GENERATIONS, json.dumps(self._known))

    def _update(self, known: Generations) -> None:
        """Act on new knowledge, and write it down.  Raise StoreError if that fails."""
        before, self._known = self._known, known
        if known == before:
            return
        self._context.generation = known.own or 0
        try:
            self._save()
        finally:
            for role, _ in known.highest.items() - before.highest.items():
                self.on_raised(role)
            if self._has_begun and self._is_superseded(self._role, known.own):
                self.on_superseded(str(_superseded_error(self._context.address)))

    def _join_generation(self, generation: int) -> None:
        """Give this disk a generation, and note that this generation has begun."""
        highest = {self._role: generation} if generation else {}
        begun = {self._role: (generation, sorted(self._founding.disks.values()))}
        own = self._known._replace(own=generation)
        self._update(own.merged(Generations(generation, highest, begun)))

    # -- handshakes

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this node's part of the handshake with a peer."""
        own = {GENERATIONS: [*self._known], "identity": self._context.identity}
        own |= self._history.handshake_fields(peer) | self._debts.handshake_fields(peer)
        return self._other_checks.handshake_fields(peer) | own

    def _check_history(self, peer: str, fields: Mapping[str, Any], is_foreign: bool) -> str:
        """Compare two pasts of group 0.  Return why no rows may flow, or ""."""
        history = self._history
        generation, _, begun = Generations.parse(fields.get(GENERATIONS))
        if not is_foreign and self._is_superseded(role_name(peer), generation):
            return ""  # the past of a predecessor must not replace that of its successor
        try:
            if isinstance(history, Group0Guard):
                history.on_handshake(peer, fields, begun)
            elif not is_foreign and role_name(peer) == self._role_0:
                return history.on_handshake(peer, fields, begun.get(self._role_0, (0, []))[1])
        except StoreError as fault:  # the next commit stops the node, if the fault stays
            self._context.warn("greeting", f"cannot write down the past of {peer}: {fault}")
        why = str(history.refusal() or "") if isinstance(history, Group0Guard) else ""
        if why and self._has_begun:
            self.on_superseded(why)
        return why

    def on_handshake(self, peer: str, greeting: Mapping[str, Any] | None) -> str:
        """Take note of a peer's handshake.  Return why no rows may flow between the two, or ""."""
        identity = self._context.identity
        fields = greeting or {}
        is_foreign = identity is None or fields.get("identity", identity) != identity
        if why := self._check_history(peer, fields, is_foreign):
            return why
        if is_foreign:
            return self._other_checks.on_handshake(peer, greeting)
        theirs = Generations.parse(fields.get(GENERATIONS))
        role = role_name(peer)
        try:
            self._update(self._known.merged(theirs))
            is_current = theirs.own is not None and not self._is_superseded(role, theirs.own)
            if self._known.own is None and self._has_begun and role == self._role and is_current:
                self._update(self._known._replace(own=theirs.own))
        except StoreError as fault:  # the next commit stops the node, if the fault stays
            self._context.warn("greeting", f"cannot write down the generation of {peer}: {fault}")
        for node, generation in ((self._context.address, self._known.own), (peer, theirs.own)):
            if self._is_superseded(role_name(node), generation):
                return str(_superseded_error(node))
        why = self._other_checks.on_handshake(peer, greeting)
        return why or self._debts.on_handshake(peer, fields)

    def _handle_fence_group(
        self, client: ClientConnection, request: int, role: str, generation: int
    ) -> None:
        try:
            self._update(self._known.merged(Generations.parse((None, {role: generation}, {}))))
            if generation:  # an earlier attempt to write it down may have failed
                self._save()
        except StoreError as fault:
            raise RequestError(str(fault)) from fault
        send_reply(client, request, [*self._known])

    async def _greet(self, nodes: Sequence[str]) -> bool:
        """Shake hands with some nodes.  Return whether one of them has answered."""
        from bloomish.runtime.client.store_download import (  # takes long to import
            request_if_supported,
        )

        async def exchange(node: RemoteNode) -> None:
            own = self.handshake_fields(node.address)
            theirs = await request_if_supported(node, "greet", self._context.address, own)
            self.on_handshake(node.address, {"identity": node.origin.identity, **theirs})

        return bool(await ask_all_nodes(self._context, nodes, exchange))

    # -- the life cycle of a node

    async def before_first_tick(self) -> None:
        """Ask other groups about this disk.  Raise BloomishError if the node must not begin."""
        guard = self._history if isinstance(self._history, Group0Guard) else None
        is_founder = self._known.own is None and self._founding.founds_log
        nodes = self._history.nodes_to_greet(is_starting=True)
        if nodes and is_founder:
            # Group 0 cannot wait for the others: in a new cluster, they wait for it.
            while not await self._greet(nodes) and guard is None:
                await asyncio.sleep(RETRY)
        elif nodes:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._greet(nodes), FIRST_ANSWER)
        if guard is not None and (refusal := guard.refusal()):
            raise refusal
        generation = self._founding_generation() if is_founder else self._known.own
        if self._is_superseded(self._role, generation):
            raise _superseded_error(self._context.address)
        if is_founder and guard is None and not self._has_other_founder_begun():
            await require_migrations_of_group_0(self._context, nodes, self._service)
        try:
            self._history.record_start()
            if generation is None:  # it will take the generation of the group that it joins
                self._save()
            else:
                self._join_generation(generation)
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        self._has_begun = self._debts.has_rows = True

    def _has_other_founder_begun(self) -> bool:
        _, disks = self._known.begun.get(self._role, (0, []))
        return not {*self._founding.disks.values()}.isdisjoint(disks)

    def _founding_generation(self) -> int:
        """Return the generation of a group that begins with empty disks."""
        role = self._role
        highest = self._known.highest.get(role, 0)
        generation, disks = self._known.begun.get(role, (0, None))
        if disks is None and not highest:
            return 0
        if self._has_other_founder_begun():
            return generation
        if self._accepts_loss:
            return highest + 1
        if role == self._role_0:
            raise begun_anew_error(role, "another group")
        raise BloomishError(
            f"the group {role} has run before, and now all its replicas have empty disks",
            fix=f"start them with their own data folders. If those are lost, "
            f"{restore_group_fix(role)}" + no_backup_fix(role) * self.checks_commits,
        )

    async def greet_periodically(self) -> None:
        """Greet group 0 for ever.  In that group, greet the others until they have begun."""
        retry = PERIOD if self._role == self._role_0 else RETRY
        while nodes := self._history.nodes_to_greet(is_starting=False):
            await asyncio.sleep(PERIOD if await self._greet(nodes) else retry)

    @property
    def checks_commits(self) -> bool:
        """Whether this node compares its cross-group commits with the other groups."""
        return self._debts.is_checked

    async def require_all_commits(self, transport: Transport) -> None:
        """Raise BloomishError if a group that answers at once has seen more of this one."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._greet(self._debts.witnesses), FIRST_ANSWER)
        if error := await self._forgotten_commits_error(transport):
            raise error

    async def stop_if_commits_are_forgotten(self, transport: Transport) -> None:
        """Stop the node as soon as it meets such a group."""
        while not (error := await self._forgotten_commits_error(transport)):
            await asyncio.sleep(RETRY)
        self.on_superseded(str(error))

    async def _forgotten_commits_error(self, transport: Transport) -> BloomishError | None:
        if not (witness := await self._debts.peer_with_forgotten_commits(transport)):
            return None
        if not self._founding.founds_log:
            return _older_disk_error(self._context.address, witness)
        error = _founded_anew_error(self._context.address, witness)
        self._context.warn("founded anew", str(error))  # an operator may not wait for the stop
        await asyncio.sleep(FOUNDING)
        return error
