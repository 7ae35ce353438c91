"""The tables that all nodes of a role are meant to hold alike, and which of them can be merged.

A node may *merge* a table: take the rows that a peer has, and not only the messages that made them.
It is not enough that the table only grows.  A table may remember which messages had their effect,
so that a row which comes early hides that effect.  Or a rule may rely on two rows of one message.

A table is *shared* if a channel writes it, and one of these holds:

- Rules send all of it to all peers.  That channel is its *mirror*.
- It is durable, does not vary, and only broadcasts to the whole role write it.
- The program states `converged` or `copies` of it.

`RoleRules.obstacle` lists what forbids a merge.  What no pattern here matches is an obstacle.  The
condition is tested, and not proved: see `tests/language/test_shared_tables.py`.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence, Set
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.absorbed_channels import absorbed_channels, log_prefixes_with_timers
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_volatile
from bloomish.checks.local_queues import without_local_queues
from bloomish.checks.monotonicity import MonotonicityChecker, lattice_positions
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import dependency_edges
from bloomish.ir.declaration_lookup import schema_of
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.walk import atoms_of, mentions, variables_of, walk_expressions
from bloomish.lattices.builtin_lattice_types import has_parts

LOGGED = "a log writes it, and brings a new replica up to date"


class SharedTable(NamedTuple):
    """A table that all nodes of a role are meant to hold alike."""

    name: str
    obstacle: str = ""
    """Why a node must not merge the rows of a peer, or ""."""
    is_stranded: bool = False
    """Whether a new node would lack its rows for good, because nothing sends them again."""
    mirror: str = ""
    """The wire name of a channel whose standing rows a merge can replace, or ""."""
    kept: frozenset[str] = frozenset()
    """The wire names of the durable channels whose messages a merge can replace."""


class RoleRules:
    """The rules of one role.

    `rosters` names the roles whose rosters list exactly its nodes.  `programs` are those of the
    other roles.
    """

    def __init__(
        self, program: ir.Program, rosters: Set[str], programs: Sequence[ir.Program]
    ) -> None:
        self._program = program = without_local_queues(program)
        self._rosters = rosters
        self._others = programs
        self.declared = {one.name: one for one in program.collections}
        self.events = ephemeral_collections(program)
        self._protocols = tuple(f"{one.scope}." if one.scope else "" for one in program.guards)
        self._ghosts = self._stated("ghost")
        self.rules = [rule for rule in program.rules if rule.head not in self._ghosts]
        self._writers = defaultdict[str, list[ir.Rule]](list)
        self._readers = defaultdict[str, list[ir.Rule]](list)
        for rule in self.rules:
            if rule.op != "<~":
                self._writers[rule.head].append(rule)
            for name in _read(rule):
                self._readers[name].append(rule)

    def _stated(self, *kinds: str) -> set[str]:
        intents = (one for one in self._program.intents if one.kind in kinds)
        assumed = {one.collection for one in self._program.assumptions if one.kind in kinds}
        return assumed.union(*(one.collections for one in intents))

    # -- what leads where

    def triggers(self, rules: Iterable[ir.Rule]) -> set[str]:
        """Return the events and the collections of protocols that lead straight to some rules."""

        def passing(some: Iterable[ir.Rule]) -> list[str]:
            names = (name for rule in some for name in _read(rule))
            return [one for one in names if one in self.events or one.startswith(self._protocols)]

        return {*reachable_from(passing(rules), lambda name: passing(self._writers[name]))}

    def _of_kind(self, kind: str, names: Iterable[str]) -> set[str]:
        return {name for name in names if self.declared[name].kind == kind}

    def _messages(self, table: str) -> set[str]:
        """Return the channels whose arrivals write to a table."""
        return self._of_kind("channel", self.triggers(self._writers[table]))

    def _derived(self, table: str, messages: Set[str] = frozenset()) -> set[str]:
        """Return a table, and all that depends on it, except through some channels."""

        def heads(name: str) -> list[str]:
            return [rule.head for rule in self._readers[name] if rule.head not in messages]

        return {*reachable_from([table], heads)}

    @cached_property
    def written(self) -> dict[str, set[str]]:
        """For each table: the channels whose arrivals write to it."""
        if self._program.notation == "dedalus" or self._program.service is not None:
            return {}
        tables = (one.name for one in self._program.collections if one.kind == "table")
        return {name: self._messages(name) for name in tables}

    def is_of_protocol(self, name: str) -> bool:
        """Return whether a collection belongs to an embedded protocol."""
        return name.startswith(self._protocols)

    def only_grows(self, table: str) -> bool:
        """Return whether no rule deletes or replaces the rows of a table."""
        return all(rule.op in ("<=", "<+") for rule in self._writers[table])

    # -- which tables are shared

    def shared(self, is_replicated: bool) -> tuple[SharedTable, ...]:
        """Return what holds for each shared table."""
        return tuple(self.judge(one, is_replicated) for one in self.written if self.is_shared(one))

    def is_shared(self, table: str) -> bool:
        """Return whether all nodes of the role are meant to hold the same rows of a table."""
        if table.startswith(self._protocols) or not (messages := self._messages(table)):
            return False
        if self._mirror(table) or table in self._stated("converged", "copies"):
            return True
        own = [name for name in messages if not name.startswith(self._protocols)]
        adding = [rule for rule in self._writers[table] if rule.op != "<-"]
        return (
            self.declared[table].durable
            and table not in self._stated("varies")
            and bool(own)
            and all(map(self._is_broadcast, own))
            and all(self._of_kind("channel", self.triggers([rule])) for rule in adding)
            and not self._of_kind("input", self.triggers(adding))
        )

    def looks_shared(self, table: str) -> bool:
        """Return whether only a stated line is missing, for nodes to merge a durable table.

        Its messages must go to all other nodes, or pass its rows on.
        """
        messages = self.written[table]
        if self.is_shared(table) or self.is_of_protocol(table) or table in self._stated("varies"):
            return False
        sends = [one for name in messages for one in self._sends(name)]
        spreads = all(
            self._to_all(rule, program) is not None
            or (program is self._program and table in _read(rule))
            for rule, program in sends
        )
        return bool(sends) and spreads and self.declared[table].durable and not self.obstacle(table)

    def _sends(self, channel: str) -> list[tuple[ir.Rule, ir.Program]]:
        """Return the rules of all roles that send on a channel."""
        wire = self.declared[channel].wire
        return [
            (rule, program)
            for program in (self._program, *self._others)
            for one in program.collections
            if one.kind == "channel" and one.wire == wire
            for rule in program.rules
            if rule.head == one.name
        ]

    def _to_all(self, rule: ir.Rule, program: ir.Program) -> list[ir.Literal] | None:
        """If a rule sends the same rows to all peers in the role, return its other literals."""
        to = rule.args[0]
        if not isinstance(to, ir.Var):
            return None
        ranging = [
            ir.Atom(one.name, (to,))
            for one in program.collections
            if one.kind == "roster" and one.role in self._rosters
        ]
        rest = [one for one in rule.body if one not in (*ranging, *_not_here(to))]
        is_alike = not any(to.name in variables_of(part) for part in (*rule.args[1:], *rest))
        return rest if is_alike and any(one in rule.body for one in ranging) else None

    def _is_broadcast(self, channel: str) -> bool:
        """Return whether each row of a channel goes to all nodes of the role."""
        sends = self._sends(channel)
        return bool(sends) and all(
            self._to_all(rule, program) is not None
            and not (program is self._program and {*_not_here(rule.args[0])} & {*rule.body})
            for rule, program in sends
        )

    def _mirror(self, table: str) -> tuple[ir.Rule, ir.Rule] | None:
        """Return a rule that sends a whole table to all peers, and the one that merges it."""
        for merge in self._writers[table]:
            match merge.body:
                case (ir.Atom(name, args, False),) if self.declared[name].kind == "channel":
                    if args[1:] != merge.args or not _are_variables(merge.args):
                        continue
                    for send in (rule for rule in self.rules if rule.head == name):
                        rest = self._to_all(send, self._program) or []
                        whole = [ir.Atom(table, send.args[1:])]  # type: ignore[arg-type]
                        untimed = [one for one in rest if not self._is_timer(one)]
                        if untimed == whole and _are_variables(send.args):
                            return send, merge
        return None

    def _is_timer(self, literal: ir.Literal) -> bool:
        match literal:
            case ir.Atom(name, (ir.Wild(),), False):
                return self.declared[name].kind == "periodic"
        return False

    # -- which of them can be merged

    def beside_logs(self) -> list[str]:
        """Return the durable tables of a replica that inputs or messages write past its logs."""
        logs = log_prefixes_with_timers(self._program)
        tables = (one for one in self.written if logs and self.declared[one].durable)
        triggers = {one: self.triggers(self._writers[one]) for one in tables}
        return [
            table
            for table, events in triggers.items()
            if events and not any(name.startswith(logs) for name in events)
            if not self.is_of_protocol(table)
        ]

    def judge(self, table: str, is_replicated: bool) -> SharedTable:
        """Return what holds for a shared table."""
        logs = log_prefixes_with_timers(self._program)
        if any(name.startswith(logs) for name in self.triggers(self._writers[table])):
            return SharedTable(table, LOGGED)
        if obstacle := "its nodes are groups" if is_replicated else self.obstacle(table):
            is_stranded = self.declared[table].durable and not self._is_sent_again(table)
            return SharedTable(table, obstacle, is_stranded)
        return SharedTable(table, "", False, self._replaceable_mirror(table), self._kept(table))

    def obstacle(self, table: str) -> str:
        """Return why a node must not merge a peer's rows of a shared table, or ""."""
        writers = self._writers[table]
        columns = self.declared[table].columns
        if not self.only_grows(table):
            return "a rule deletes or replaces its rows"
        if len({one.key or isinstance(one.type, ir.Lattice) for one in columns}) > 1:
            return "two rows with the same key may conflict"
        if any(name.startswith(self._protocols) for name in self.triggers(writers)):
            return "a protocol writes it"
        messages = self._messages(table)
        path = {table, *self.triggers(writers)}
        copies = [
            rule
            for name in sorted(path)
            for rule in self._writers[name]
            if messages & self.triggers([rule])
        ]
        if not all(map(self._only_copies, copies)):
            return "a rule does more than copy a message into it"
        derived = self._derived(table, messages)
        readers = [rule for rule in self.rules if derived & _read(rule)]
        if any(messages & self.triggers([rule]) for rule in readers):
            return "a rule reads it together with its messages"
        if self._shows_half(table, copies, readers, derived):
            return "a rule could see half of a message"
        if self._may_end_sends(table, copies, derived):
            return "a fetched row could stop a message that has other effects"
        if self._shows_order(table, readers, derived):
            return "a rule could see its messages out of order"
        return ""

    def _only_copies(self, rule: ir.Rule) -> bool:
        """Return whether a rule derives the same rows from one row, at any node and at any time."""
        atoms = [one for one in atoms_of(rule) if self.declared[one.collection].kind != "const"]
        if len(atoms) != 1 or atoms[0].negated or is_volatile(rule):
            return False
        if mentions(rule, ir.Here, ir.Aggregate) or _reads_roster_size(rule):
            return False
        to, *rest = atoms[0].args
        if self.declared[atoms[0].collection].kind != "channel" or isinstance(to, ir.Wild):
            return True
        others = (*rest, *rule.args, *(one for one in rule.body if one is not atoms[0]))
        return isinstance(to, ir.Var) and not any(to.name in variables_of(one) for one in others)

    def _shows_half(
        self, table: str, copies: Sequence[ir.Rule], readers: Sequence[ir.Rule], derived: Set[str]
    ) -> bool:
        """Return whether a rule could tell that only a part of a message's effect is there."""
        messages = self.written[table]
        if self._meets([name for name, by in self.written.items() if by & messages], table):
            return True
        sources = [name for rule in copies for name in _read(rule)]
        has_several_rows = len(sources) > len({*sources}) or any(
            len(atoms_of(rule)) > 1 or any(isinstance(one, ir.Each) for one in rule.body)
            for rule in copies
        )
        if has_several_rows:
            return any(self._sees_gaps(rule, derived, "input") for rule in readers)
        columns = self.declared[table].columns
        if not any(has_parts(one.type) for one in columns) or all(
            _writes_one_part(rule, columns) for rule in copies if rule.head == table
        ):
            return False
        # A value travels in parts.  Views and answers may show that, but nothing may keep it.
        return self._keeps_gaps(readers, derived)

    def _keeps_gaps(self, readers: Sequence[ir.Rule], derived: Set[str]) -> bool:
        """Return whether a rule stores, sends or checks what follows from missing rows."""
        unasked = [rule for rule in readers if not self._is_asked(rule)]
        seen = reachable_from(
            (rule.head for rule in unasked if self._sees_gaps(rule, derived)),
            lambda name: [rule.head for rule in unasked if name in _read(rule)],
        )
        return any(self.declared[name].kind in ("table", "channel", "invariant") for name in seen)

    def _may_end_sends(self, table: str, copies: Sequence[ir.Rule], derived: Set[str]) -> bool:
        """Return whether a row may tell a sender that a message is needless, although it is not."""
        messages = self.written[table]
        passed = messages | {rule.head for rule in copies} - {table}
        if all(rule in copies for name in passed for rule in self._readers[name]):
            return False
        return bool(self._of_kind("channel", derived)) or any(
            self._sees_gaps(rule, derived)
            for rule in self.rules
            if derived & _read(rule) and messages & self._derived(rule.head)
        )

    def _shows_order(self, table: str, readers: Sequence[ir.Rule], derived: Set[str]) -> bool:
        """Return whether a rule could tell that a row has overtaken an earlier FIFO message."""
        ordered = {one.name for one in self._program.collections if one.fifo}
        if not ordered & self.written[table]:
            return False
        if self._meets([name for name, by in self.written.items() if by & ordered], table):
            return True
        # A view with a total of the rows so far shows no more than the table itself does.
        totals = (rule for rule in readers if mentions(rule, ir.Aggregate))
        views = [
            rule
            for rule in totals
            if not (self.triggers([rule]) or any(atom.negated for atom in atoms_of(rule)))
        ]
        others = (rule for rule in readers if rule not in views and not self._is_asked(rule))
        return self._keeps_gaps(readers, derived) or any(
            self._sees_gaps(rule, derived) for rule in others
        )

    def _meets(self, tables: Iterable[str], table: str) -> bool:
        """Return whether some rule depends on a table, and also on another one of these tables."""
        messages = self.written[table]
        own = self._derived(table, messages)
        others = {one for name in {*tables} - {table} for one in self._derived(name, messages)}
        return any(own & _read(rule) and others & _read(rule) for rule in self.rules)

    def _is_asked(self, rule: ir.Rule) -> bool:
        """Return whether nothing but the rows of clients makes a rule fire."""
        triggers = self.triggers([rule])
        sources = {self.declared[name].kind for name in triggers if not self._writers[name]}
        return sources == {"input"} and any(
            atom.collection in triggers and not atom.negated for atom in atoms_of(rule)
        )

    def _sees_gaps(self, rule: ir.Rule, derived: Set[str], *events: str) -> bool:
        """Return whether it matters to a rule which rows of some collections are missing now.

        That also holds if it reads them at the moment of a message, or of other kinds of `events`.
        """
        kinds = {self.declared[name].kind for name in self.triggers([rule])}
        if kinds & {"channel", *events} or rule.op in ("<-", "<+-") or is_volatile(rule):
            return True
        schema = schema_of(self._program)
        if any(one.negative and one.source in derived for one in dependency_edges(schema, rule)):
            return True
        growing = lattice_positions(schema, rule, derived)
        head = self.declared[rule.head].columns
        return bool(growing and MonotonicityChecker(self._types, rule, growing, head).objections)

    @cached_property
    def _types(self) -> RuleChecker:
        return RuleChecker(self._program)

    def _is_sent_again(self, table: str) -> bool:
        """Return whether the rules may bring old rows of a table to a node that lacks them.

        They may if a sender of its messages reads a table that these messages write, or sends from
        its tables without an event.
        """
        messages = self.written[table]
        kept = [name for name, by in self.written.items() if by & messages]
        derived = {one for name in kept for one in self._derived(name, messages)}
        return any(
            (program is self._program and derived & _read(rule))
            or not _read(rule) & ephemeral_collections(program)
            for name in messages
            if not name.startswith(self._protocols)
            for rule, program in self._sends(name)
        )

    def _kept(self, table: str) -> frozenset[str]:
        """Return the durable broadcasts that leave nothing but rows of a durable table."""
        return frozenset(
            self.declared[name].wire
            for name in self.written[table]
            if self.declared[name].durable and self.declared[table].durable
            if self._is_broadcast(name) and all(one.head == table for one in self._readers[name])
        )

    def _replaceable_mirror(self, table: str) -> str:
        """Return the wire name of a plain mirror that carries nothing else, and feeds nothing else.

        A table that feeds itself has none, because a merge then derives rows that no peer has.
        """
        if (mirror := self._mirror(table)) is None:
            return ""
        send, merge = mirror
        channel = self.declared[send.head]
        derived = self._derived(table, {channel.name})
        is_plain = (
            channel.wire in absorbed_channels(self._program)
            and [rule for rule, _ in self._sends(channel.name)] == [send]
            and self._readers[channel.name] == [merge]
            and not self.triggers([send])
            and all(self._is_asked(rule) for rule in self._writers[table] if derived & _read(rule))
        )
        return channel.wire if is_plain else ""


def _read(rule: ir.Rule) -> set[str]:
    return {atom.collection for atom in atoms_of(rule)}


def _not_here(to: ir.HeadArg) -> list[ir.Literal]:
    assert isinstance(to, ir.Var)
    return [ir.Condition(ir.Binary("!=", *sides)) for sides in ((to, ir.Here()), (ir.Here(), to))]


def _are_variables(args: Sequence[ir.HeadArg]) -> bool:
    return all(isinstance(arg, ir.Var) for arg in args) and len({*args}) == len(args)


def _reads_roster_size(rule: ir.Rule) -> bool:
    return any(
        isinstance(one, ir.Size) and isinstance(one.of, str) for one in walk_expressions(rule)
    )


def _writes_one_part(rule: ir.Rule, columns: Sequence[ir.Column]) -> bool:
    """Return whether all that a rule adds to a row is one element of a set."""
    cells = zip(rule.args, columns, strict=True)
    match [arg for arg, column in cells if isinstance(column.type, ir.Lattice)]:
        case [ir.SetExpr((_,))]:
            return True
    return False
