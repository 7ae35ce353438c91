"""What the rules of a service say: its parts, its writes and its minted keys."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import permutations
from typing import Literal as OneOf

from bloomish import ir
from bloomish.ir.column_updates import set_column_indices
from bloomish.ir.errors import Message
from bloomish.ir.nodes import CALLER as CALLER
from bloomish.ir.type_compatibility import former_names
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of

REFUSE = "refuse"
REFUSED_STATUS = 409
"""The HTTP status of a refusal whose rule names none."""
ANSWER = "answer"
ID = "id"
DUE = "due"
ADD = "add"
SECRET = "secret"
"""`invite.secret` holds a value that only the cluster can compute from the id of the call."""
HASHED = "«secret»"
"""In a service as it was written, a secret is this text plus the id of its call.

So all analyses see that it depends only on the call, and that no other call has it.  The compiler
puts the keyed hash in its place.
"""
FAILED = "failed"
"""`mail.failed` is called for a row of the task `mail` whose attempts are used up."""
RUN = "run"
"""`mail.run` names the function of the task `mail` among the externals."""
SERVING = "serving"
"""The path of all collections that the compiler adds to a service."""
METERED = (f"{SERVING}.ordered.", f"{SERVING}.commit.")
"""The name prefixes of the collections that calls derive in the log."""
BUDGET = f"{SERVING}.budget"
"""The const that limits the rows of the `METERED` collections."""
FIRST_RANKS = f"{SERVING}.first_ranks"
"""The const with the rankings of which the budget counts only the ranks that rules read."""
AFTER, BEFORE = "after", "before__"
"""The parts of an operation's path under which invariants read the state after a call, and the
state before it."""
EXCUSED = "excused__"
"""The part of a path under which a call compares the rows of a violation that exists already."""
SUMS = f"{SERVING}.sums."
"""The name prefix of the kept scratches that have None in place of a sum that fails."""
SORT_KEY = "sort_key__"
"""The last part of the name of a view whose last column is computed, or None if that fails."""
FAILING = "failing__"
"""The part of an operation's path under which a call computes a failed sum again, to report it."""
MATCHES = "matches__"
"""The last part of the name of a scratch that has the matches of an aggregate after a call."""
UNION = "union__"
"""The last part of the name of a scratch that has the matches of a rule with `either`."""
WINDOW = "window"
"""The last part of the name of a scratch that has the sort keys of one page."""
KEYS = "keys__"
"""The last part of the name of a scratch that has the keys of a view within a range."""
IN_RANGE = "in_range"
"""The last part of the name of the scratch that finds these keys."""
TIMED = f"{SERVING}.viewed."
"""The name prefix of the rules that run calls outside the log.  Only these rules have a time
limit."""
SCANNING = f"{SERVING}.scan."
"""The name prefix of the rules that look for due rows."""
DUE_ROWS = f"{SERVING}.due"
"""The collection of the due rows."""
CALL_ID = "call__"
"""The variable with the id of the call, in compiled rules."""
WITHDRAWAL = f"{SERVING}.withdrawal"
"""The input with which a client withdraws a request whose time is over."""
MAY_TAKE_LONG = f"{SERVING}.may_take_long"
"""The const with the operations and queries that have a function, or an unbounded join."""
REPLY = f"{SERVING}.reply"
"""The output of a compiled service that answers every request."""
VERSION = f"{SERVING}.version"
"""The const with a hash of the service's rules and of the names of its free operations."""
FEED_ORIGIN = f"{SERVING}.feed_origin"
"""The table that says where the change feed began.  If the table is empty, the feed begins anew."""
VALIDATED = f"{SERVING}.validated_digest"
"""The table with the invariants that no stored row violates.  A missing row costs only time."""
AUDITED = f"{SERVING}.legal"
"""The table with the epoch in which a replica has found no violation."""
SECRET_KEY = f"{SERVING}.secret_key"
"""The table with the key of all secrets."""
DRAWN_KEY = f"{SERVING}.drawn_key"
"""The input that proposes a key of all secrets at the start of a node."""
MADE_SECRET = f"{SERVING}.made_secret"
"""The output with the secret of each call, for traces.  These lack the key."""
EDITED = f"{SERVING}.edited"
"""The output that says who has changed rows with `load` or `exec`."""
FEATURE_TABLES = frozenset(
    f"{SERVING}.{name}"
    for name in (
        *("legal", "numbers", "bundle", "pending", "last_edit", "floors"),
        *("lost", "lost_stamp", "overtaken"),
        *("rights", "recalled", "yielded", "failure_count", "lapsed"),
        *("stored_time", "stored_clock"),
        *("changes", "feed_origin", "change_span", "secret_key", "validated_digest"),
        *("copy_time", "staged_bucket", "update_count"),
    )
)
"""The durable tables that come with an optional feature, such as free calls, a feed or copies.

A version without the feature has no use for their rows.  An upgrade waits until no call is pending.
"""
PENDING_CALLS = f"{SERVING}.pending"
"""The table with the free calls that a replica has answered, and that its log may lack."""
LOST_CALLS, LOST_STAMPS, OVERTAKEN_CALLS = (
    f"{SERVING}.{name}" for name in ("lost", "lost_stamp", "overtaken")
)
"""The tables about the free calls that a replica has answered, and that its log can never take."""
LAPSED = f"{SERVING}.lapsed"
"""The table of the operations whose stale tables are older than their bound at this replica."""
STORED_TIME = f"{SERVING}.stored_time"
"""The table that says as of when a replica is current, for bounds that survive a restart."""
FOLDER_ORIGIN = f"{SERVING}.folder_origin"
"""The input that tells a replica with such a bound in which data folder it starts."""
GROUPS = f"{SERVING}.groups"
"""The const with the role of each group.  Only the nodes of a partitioned service have it."""

Write = OneOf["put", "drop", "add", "merge", "set"]


def part_name(owner: str, name: str) -> str:
    """Return the name of a part of an operation or a counter: `pay.refuse`."""
    return f"{owner}.{name}"


def has_sort_key(name: str) -> bool:
    """Return whether a collection is a view with a `SORT_KEY`, or a copy of one."""
    return name.startswith(f"{SERVING}.") and name.rpartition(".")[2].startswith(SORT_KEY)


def is_aggregate_match_collection(name: str) -> bool:
    """Return whether the compiler has added a collection for the matches of an aggregate."""
    return name.startswith(f"{SERVING}.") and name.rpartition(".")[2].startswith(MATCHES)


def result_input(task: str) -> str:
    """Return the input of a compiled service that takes the results of a task."""
    return f"{SERVING}.finish.{task}"


def page_input(query: str) -> str:
    """Return the input of a compiled service that asks for the page after a whole row."""
    return f"{SERVING}.page.{query}"


def boundary_input(query: str) -> str:
    """Return the input of a compiled service that asks for the page after a `Boundary`."""
    return f"{SERVING}.page_at.{query}"


def sorted_input(query: str) -> str:
    """Return the `boundary_input` of a query that sorts by several columns.

    Older clients do not know that name, so they ask for the page after a whole row.
    """
    return f"{SERVING}.page_by.{query}"


def sort_columns(operation: ir.Operation) -> tuple[str, ...]:
    """Return the columns by which `first` sorts, each with a "-" if the greatest value is first."""
    return ("-" * operation.descending + operation.by, *operation.then)


def sort_positions_and_directions(
    order: Iterable[str], names: Sequence[str]
) -> tuple[tuple[int, bool], ...]:
    """Return for each of some `sort_columns` its index in `names`, and whether it descends."""
    return tuple(
        (names.index(column.removeprefix("-")), column.startswith("-")) for column in order
    )


def is_timer_or_task(operation: ir.Operation) -> bool:
    """Return whether an operation has rows that are due."""
    return operation.kind == "timer" or bool(operation.function)


def is_uncompiled_service(program: ir.Program) -> bool:
    """Return whether a program is a service as it was written, which no node can run yet."""
    return program.service is not None and program.service.source is None


Minted = dict[str, set[str]]
"""For each prefix of the ids in a column: the operations that mint ids with that prefix."""


class Written:
    """A service as it was written, with its declarations by name."""

    def __init__(self, program: ir.Program) -> None:
        assert program.service is not None
        self.program = program
        self.service = program.service
        self.collections = {collection.name: collection for collection in program.collections}
        self.operations = {operation.name: operation for operation in self.service.operations}
        self.counters = {counter.name: counter for counter in self.service.counters}
        self.tables = [
            collection.name for collection in program.collections if collection.kind == "table"
        ]
        self.invariants = [
            collection.name for collection in program.collections if collection.kind == "invariant"
        ]
        self._rules = {rule.name: rule for rule in program.rules}
        self._adds = {part_name(name, ADD): name for name in self.counters}
        owned = {name for operation in self.service.operations for name in operation.rules}
        self.views: dict[str, list[ir.Rule]] = {}
        """The rules that read only state, by their head: scratches, invariants and `due` rules."""
        for rule in program.rules:
            if rule.name not in owned:
                self.views.setdefault(rule.head, []).append(rule)

    def operation_rules(self, operation: str) -> list[ir.Rule]:
        """Return the rules that belong to an operation, in source order."""
        return [self._rules[name] for name in self.operations[operation].rules]

    def makes_a_secret(self, operation: str) -> bool:
        """Return whether a rule reads the secret of an operation."""
        return part_name(operation, SECRET) in self.collections

    def key_size(self, table: str) -> int:
        """Return how many leading columns of a table or a scratch are its key."""
        columns = self.collections[table].columns
        keys = sum(column.key for column in columns)
        return (
            keys
            if keys or table in self.counters or self.has_lattice_columns(table)
            else len(columns)
        )

    def is_split(self, table: str) -> bool:
        """Return whether `partition` splits a table among the groups."""
        return self.partition_place(table) is not None

    def partition_place(self, table: str) -> int | None:
        """Return the index of the column by which a table is split, or None if it is not split."""
        place = partition_place(self.service, self.collections[table])
        return place if self.key_size(table) > 0 else None

    def is_split_beside_key(self, table: str) -> bool:
        """Return whether a table is split by a column that is no part of its key."""
        place = self.partition_place(table) if table in self.tables else None
        return place is not None and place >= self.key_size(table)

    def has_lattice_columns(self, table: str) -> bool:
        """Return whether a table has lattice columns."""
        return any(
            isinstance(column.type, ir.Lattice) for column in self.collections[table].columns
        )

    def table_write_of_rule(self, rule: ir.Rule) -> tuple[str, Write] | None:
        """Return the table that a rule writes, and what it does to a key."""
        if rule.head in self._adds:
            return self._adds[rule.head], "add"
        if self.collections[rule.head].kind != "table":
            return None
        if rule.op == "<-":
            return rule.head, "drop"
        if rule.sets:
            return rule.head, "set"
        return rule.head, "merge" if rule.op == "<+" and self.has_lattice_columns(
            rule.head
        ) else "put"

    def set_columns(self, table: str) -> list[int]:
        """Return the indices of the columns of a table that some rule sets."""
        rules = (rule for rule in self.program.rules if rule.head == table)
        return sorted({place for rule in rules for place in set_column_indices(rule)})

    def with_parts(
        self,
        collections: Iterable[ir.Collection],
        rules: Iterable[ir.Rule],
        operations: Iterable[ir.Operation],
    ) -> Written:
        """Return this service with other collections, rules and operations."""
        declared = replace(self.service, operations=tuple(operations))
        program = replace(self.program, collections=tuple(collections), rules=tuple(rules))
        return Written(replace(program, service=declared))

    def base_tables(self, collection: str) -> set[str]:
        """Return the tables that a table or a view depends on."""
        read = (
            atom.collection
            for rule in self.transitive_view_rules([collection])
            for atom in atoms_of(rule)
        )
        return {collection, *read}.intersection(self.tables)

    def transitive_view_rules(self, views: Iterable[str]) -> Iterator[ir.Rule]:
        """Yield the rules of some views, and of the views that these read."""
        names = list(dict.fromkeys(views))
        for name in names:
            for rule in self.views.get(name, ()):
                yield rule
                read = dict.fromkeys(atom.collection for atom in atoms_of(rule))
                names += [read_name for read_name in read if read_name not in names]

    def minted_key_columns(self) -> dict[tuple[str, int], Minted]:
        """Return the *minted* key columns, which get new keys from call ids, by (table, place).

        Every put fills such a column from an id, or with a value that the column has already.  A
        constant text may come before each id.  No such text may begin with another one, because
        two ids could then give one key.
        """
        return self._minted

    @cached_property
    def _minted(self) -> dict[tuple[str, int], Minted]:
        found: dict[tuple[str, int], Minted] = {}
        spoiled: set[tuple[str, int]] = set()
        for name in self.operations:
            for rule in self.operation_rules(name):
                table, write = self.table_write_of_rule(rule) or ("", "drop")
                if write == "drop":
                    continue
                for place, arg in enumerate(rule.args[: self.key_size(table)]):
                    if (prefix := self.prefix_of_id(name, rule, arg)) is not None:
                        minted = found.setdefault((table, place), {})
                        minted.setdefault(prefix, set()).add(name)
                    elif not self._is_existing_value(name, rule, arg, (table, place)):
                        spoiled.add((table, place))
        for column, prefixes in found.items():
            if any(first.startswith(second) for first, second in permutations(prefixes, 2)):
                spoiled.add(column)
        return {column: uses for column, uses in found.items() if column not in spoiled}

    def prefix_of_id(
        self, operation: str, rule: ir.Rule, arg: ir.HeadArg, path: tuple[str, ...] = ()
    ) -> str | None:
        """Return the prefix if an argument is only a constant text plus the call's id; else None.

        The id may pass through scratches that only calls fill.  `path` has the scratches that the
        search has already visited.
        """
        prefix, id_ = split_constant_prefix(arg) or ("", arg)
        sources = _source_columns(rule, id_)
        if (part_name(operation, ID), 0) in sources:
            return prefix
        closed = {*path, *self.views, *(facts.collection for facts in self.program.facts)}
        for name, place in sorted(sources):
            if self.collections[name].kind == "scratch" and name not in closed:
                rules = (maker for maker in self.operation_rules(operation) if maker.head == name)
                inner = {
                    self.prefix_of_id(operation, maker, maker.args[place], (*path, name))
                    for maker in rules
                }
                if len(inner) == 1 and (text := inner.pop()) is not None:
                    return prefix + text
        return None

    def _is_existing_value(
        self, name: str, rule: ir.Rule, arg: ir.HeadArg, column: tuple[str, int]
    ) -> bool:
        """Return whether the value `arg` is certain to be in a column already.

        That is so if the rule reads the value from that column, or if a refusal requires it there.
        """
        sources = _source_columns(rule, arg)
        for guard in self.operation_rules(name):
            if guard.head == part_name(name, REFUSE):
                match sorted(guard.body, key=is_positive):
                    case [ir.Atom(table, row, True), ir.Atom(_, args, False)] if table == column[0]:
                        named = [expr for expr in args if expr != ir.Wild()]
                        are_variables = all(isinstance(expr, ir.Var) for expr in named)
                        is_open = are_variables and len({*named}) == len(named)
                        is_fixed = all(isinstance(guard_arg, ir.Const) for guard_arg in guard.args)
                        if (
                            is_open
                            and is_fixed
                            and sources & _source_columns(guard, row[column[1]])
                        ):
                            return True
        return column in sources


def _source_columns(rule: ir.Rule, arg: ir.HeadArg) -> set[tuple[str, int]]:
    """Return the columns in which a rule reads a value, as (collection, place)."""
    atoms = filter(is_positive, rule.body) if arg != ir.Wild() else ()
    return {
        (atom.collection, position)
        for atom in atoms
        for position, other in enumerate(atom.args)
        if other == arg
    }


def split_constant_prefix(arg: ir.HeadArg) -> tuple[str, ir.Expr] | None:
    """Split `"p" + x` or `formatted("p{}", x)` into its constant text and `x`."""
    match arg:
        case ir.Binary("+", ir.Const(str(prefix)), rest):
            return prefix, rest
        case ir.Method("format", ir.Const(str(template)), (rest,)):
            if found := re.fullmatch(r"([^{}]*)\{\}", template):
                return found[1], rest
    return None


def source_services(old: ir.Program, new: ir.Program) -> tuple[Written, Written] | None:
    """Return two compiled services as they were written; None unless both are services."""
    before, after = (program.service.source if program.service else None for program in (old, new))
    return (Written(before), Written(after)) if before and after else None


def partition_place(service: ir.Service | None, table: ir.Collection) -> int | None:
    """Return the index of the partition column in a table of any version, if it counts there."""
    if service is None or service.partition is None:
        return None
    if table.name.rpartition(".")[2] in dict(service.copied):  # a migration prefixes old tables
        return None
    candidates = table.columns if service.partition.anywhere else table.columns[:1]
    names = [column.name for column in candidates]
    return names.index(service.partition.by) if service.partition.by in names else None


def keeps_partition_key(
    old: ir.Collection, old_place: int | None, new: ir.Collection, new_place: int | None
) -> bool:
    """Return whether each row of a table has the same partition key in a new version."""
    if old_place is None or new_place is None:
        return old_place == new_place
    source = former_names(old.columns, new.columns)[new_place]
    was = old.columns[old_place]
    return source == was.name and new.columns[new_place].type == was.type


def repartitioning_errors(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield why an upgrade would look for stored rows in the wrong group."""
    if (services := source_services(old, new)) is None:
        return
    before, after = services
    was = before.service.partition
    now = after.service.partition
    counts = [partition.groups if partition else 0 for partition in (was, now)]
    may_grow = was is not None and was.place == "prefix" and counts[0] < counts[1]
    restore = (
        "keep `partition` as it was, or take a backup, and `bloomish restore` it with this version"
    )
    if counts[0] != counts[1] and not may_grow:
        yield Message(
            f"the data is split among {counts[0] or 'no'} groups, and this version has "
            f"{counts[1] or 'none'}",
            restore,
        )
        return
    if was is None or now is None:
        return
    if was.place != now.place:
        yield Message(f"keys are placed by their {was.place}, not by their {now.place}", restore)
    for name in after.tables:
        table = after.collections[name]
        stored = name if name in before.tables else table.was
        if stored not in before.tables:
            continue
        if stored in dict(before.service.copied) and name not in dict(after.service.copied):
            yield Message(
                f"every group has a copy of {stored}, but this version does not copy it",
                "keep `copied`, or take a backup, and `bloomish restore` it with this version",
            )
        elif not keeps_partition_key(
            before.collections[stored],
            before.partition_place(stored),
            table,
            after.partition_place(name),
        ):
            yield Message(
                f"{name} is split by another column than before",
                "keep the column that `partition` names, and its place",
            )
