"""Adds the rules with which a node of a pipeline keeps a change from a rule that fails on it.

`change_remedy.py` fills the inputs of these rules.  The queue knows a change by its rank.

    omit      a rule does not get this change
    blank     if this change is a delete, a rule computes no value from its other fields
    explain   why rules do not get this change, for `dropped_rows.py`

A key is *stale* from a change that was dropped, omitted or unreadable until its next change.  So is
the key of a dead letter, until its next result.  No change repairs an unknown key.  An operator may
accept the stale keys of a collection, and the node then forgets them.

The key comes from the rows of the change, or from the record's key.  It is unknown if neither can
be read, if the record is a line of CSV, or if a decoder has failed on it.  For a change that has
come over a channel, it is the column that the plan names under `scope`.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import cast

from bloomish import ir
from bloomish.analysis.streams.wait_insertion import (
    BOOL,
    STR,
    TIMELY,
    WILD,
    YES,
    make_atom,
    make_comparison,
)
from bloomish.checks.change_log_lookup import (
    DELETE,
    OPERATION,
    SEQUENCE,
    declared_change_logs,
)
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.inserted_waits import LATE, LATER, NEXT, ORDER, SHOWN, flatten_name, is_inserted
from bloomish.ir.pipe_collection_names import (
    ACCEPT_STALE_KEYS,
    DROPPED,
    PIPES,
    STALE_KEYS,
    UNKNOWN_KEY,
    UNREADABLE,
    UNREADABLE_KEYS,
    outbox_path,
)
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.input.tombstone_defaults import zero_of
from bloomish.runtime.node.recovery.rule_builder import RuleBuilder

OMIT = f"{ORDER}.-omit"
BLANK = f"{ORDER}.-blank"
EXPLAIN = f"{ORDER}.-explain"
ANY = ir.Plain("Any")
INT = ir.Plain("int")
RANK = ir.Var("-rank")
NUMBER = ir.Var("-number")
DROPPED_ENTRY = ir.Var("entry")
UNKNOWN = ir.Const(UNKNOWN_KEY)
PER_PARTITION = ir.Const(1 << 40)
"""How many sequence numbers a partition has: see `_next_id` in `record_admission.py`."""


@dataclass(frozen=True)
class ChangeEntry:
    """An input or a channel that carries the changes of a change log."""

    collection: ir.Collection
    applied: str
    """The collection that has a change in the tick in which the rules get it."""
    key: tuple[int, ...]
    """The places of the key columns.  A channel has only the key of its queue, if there is one."""
    ordering: tuple[int, ...] = ()
    """The places of the time and the sequence number, if a queue delivers the changes."""


@dataclass
class ChangeRules:
    """What can be done about each rule that a change triggers."""

    number_of: dict[str, int] = field(default_factory=dict)
    """For each rule that has a form for deletes: its number in the input `BLANK`."""
    omitted_with: dict[str, frozenset[int]] = field(default_factory=dict)
    """For each rule: the numbers of all rules that must not get a change on which it fails."""
    head_of: dict[str, str] = field(default_factory=dict)
    """For each rule: the collection that a message names as lacking the change."""


def find_change_entries(program: ir.Program) -> list[ChangeEntry]:
    """Return the change logs of a program, and the channels that bring changes to its queue."""
    declared = {collection.name: collection for collection in program.collections}
    entries = {}
    for name, key in declared_change_logs(program).items():
        columns = [column.name for column in declared[name].columns]
        views = (prefix + flatten_name(name) for prefix in (NEXT, TIMELY))
        applied = next(filter(declared.__contains__, views), name)
        entries[name] = ChangeEntry(declared[name], applied, tuple(map(columns.index, key)))
    for rule in program.rules:
        if rule.head != f"{ORDER}.submit":
            continue
        match rule.args:  # see `_tie_breaker` in `time_order_queue.py`
            case queue_key, ir.TupleExpr((time, ir.TupleExpr((_, sequence)), ir.Const(label), *_)):
                name = str(label)
                row = atoms_of(rule)[0].args
                own = (place for place, cell in enumerate(row) if cell == queue_key)
                places = entries[name].key if name in entries else tuple(own)
                ordering = row.index(time), row.index(sequence)
                applied = NEXT + flatten_name(name)
                entries[name] = ChangeEntry(declared[name], applied, places, ordering)
    return [*entries.values()]


def with_stale_keys_table(program: ir.Program) -> ir.Program:
    """Declare the tables of the stale keys, if a program has changes.  A store must know them."""
    if not find_change_entries(program):
        return program
    columns = ir.Column("collection", STR), ir.Column("key", ANY), ir.Column("head", STR)
    table = ir.Collection(STALE_KEYS, "table", columns, durable=True)
    columns = *columns[:2], ir.Column("sequence", INT)
    unreadable = ir.Collection(UNREADABLE, "input", columns)
    unreadable_table = ir.Collection(UNREADABLE_KEYS, "table", columns, durable=True)
    return replace(program, collections=(*program.collections, table, unreadable, unreadable_table))


def add_change_rules(program: ir.Program) -> tuple[ir.Program, ChangeRules]:
    """Return a program with these rules.  Only a node of a pipeline gets any."""
    if not any(collection.name == STALE_KEYS for collection in program.collections):
        return program, ChangeRules()
    builder = _ChangeRuleBuilder(program)
    entries = find_change_entries(program)
    builder.add_acceptance()
    for entry in entries:
        builder.add_stale_keys(entry)
        if entry.collection.kind == "input":
            builder.add_unreadable_keys(entry)
    for output in program.collections:
        if output.sink and output.upsert:
            builder.add_dead_letter_keys(output)
    if queued := [entry for entry in entries if entry.ordering]:
        builder.add_omissions(queued)
    return builder.program(), builder.found


class _ChangeRuleBuilder(RuleBuilder):
    def __init__(self, program: ir.Program) -> None:
        super().__init__(program)
        self.found = ChangeRules()
        self._original = {
            prefix + flatten_name(name): collection
            for name, collection in self._declared.items()
            for prefix in (SHOWN, LATER)
        }
        """For each collection that the user's rules derive: the user's declaration."""
        for name, collection in self._declared.items():
            if not (is_inserted(program, name) or name.startswith(PIPES)):
                self._original[name] = collection

    def add_acceptance(self) -> None:
        """Keep the keys that sources and sinks report, and forget those that are accepted."""
        self._declare(ACCEPT_STALE_KEYS, "input", STR)
        name, key = ir.Var("name"), ir.Var("key")
        reported = make_atom(UNREADABLE, name, key, NUMBER)
        self._add(UNREADABLE_KEYS, reported.args, reported, make_comparison(key, "!=", UNKNOWN))
        unknown = make_atom(UNREADABLE, name, UNKNOWN, WILD)
        self._add(STALE_KEYS, [name, UNKNOWN, ir.Const("")], unknown, op="<+")
        accepted = make_atom(ACCEPT_STALE_KEYS, name)
        stale = make_atom(STALE_KEYS, name, key, ir.Var("head"))
        self._add(STALE_KEYS, stale.args, accepted, stale, op="<-")
        lacking = make_atom(UNREADABLE_KEYS, *reported.args)
        is_old = replace(reported, negated=True)
        self._add(UNREADABLE_KEYS, lacking.args, accepted, lacking, is_old, op="<-")

    def add_stale_keys(self, entry: ChangeEntry) -> None:
        """Keep the key of each change that is dropped, until the rules get its next change."""
        name = ir.Const(entry.collection.name)
        key = _key_of(entry, _dropped_cells(entry))
        is_input = entry.collection.kind == "input"
        for kind in ("skipped", "missed") if is_input else ("skipped", "missed", "rejected"):
            self._add(STALE_KEYS, [name, key, ir.Const("")], *_is_dropped(entry, kind), op="<+")
        if entry.key:
            row = _cells(entry)
            stale = make_atom(STALE_KEYS, name, _key_of(entry, row), ir.Var("head"))
            self._add(STALE_KEYS, stale.args, make_atom(entry.applied, *row), stale, op="<-")

    def add_unreadable_keys(self, entry: ChangeEntry) -> None:
        """Keep the key of each change that does not reach the queue, until a later change applies.

        The earlier changes of its partition may still wait in the queue.  They repair nothing.
        """
        name = ir.Const(entry.collection.name)
        place = [column.name for column in entry.collection.columns].index(SEQUENCE.name)
        row, dropped = _cells(entry), _dropped_cells(entry)
        rejected = name, _key_of(entry, dropped), dropped[place]
        self._add(UNREADABLE_KEYS, rejected, *_is_dropped(entry, "rejected"))
        key, sequence = _key_of(entry, row), row[place]
        if (late := f"{LATE}.{flatten_name(entry.collection.name)}") in self._declared:
            self._add(UNREADABLE_KEYS, [name, key, sequence], make_atom(late, *row))
        lacking = make_atom(UNREADABLE_KEYS, name, key, NUMBER)
        new, old = (ir.Binary("//", number, PER_PARTITION) for number in (sequence, NUMBER))
        # A rejected change that is replayed has the same number.
        for repairs in (make_comparison(sequence, ">=", NUMBER), make_comparison(new, "!=", old)):
            body = make_atom(entry.applied, *row), lacking, repairs
            self._add(UNREADABLE_KEYS, lacking.args, *body, op="<-")

    def add_dead_letter_keys(self, output: ir.Collection) -> None:
        """Forget the key of a dead letter once the sink has taken a later result for that key."""
        path = outbox_path(output.name)
        row = {column.name: ir.Var(f"cell_{at}") for at, column in enumerate(output.columns)}
        key = ir.TupleExpr(tuple(row[name] for name in row if name in output.upsert))
        later, last = ir.Var("later"), ir.Var("last")
        lacking = make_atom(UNREADABLE_KEYS, ir.Const(output.name), key, NUMBER)
        body = (
            make_atom(f"{path}.newest", last),
            make_atom(f"{path}.waiting", later, WILD, *row.values()),
            lacking,
            make_comparison(later, "<=", last),
            make_comparison(later, ">", NUMBER),
        )
        self._add(UNREADABLE_KEYS, lacking.args, *body, op="<-")

    def add_omissions(self, entries: Sequence[ChangeEntry]) -> None:
        """Let each rule that reads changes from the queue be left out for one change."""
        for name in (OMIT, BLANK):
            self._declare(name, "input", INT, INT)
            self._add(f"{ORDER}.partial_round", [YES], make_atom(name, WILD, WILD))
        self._declare(EXPLAIN, "input", INT, STR, STR)
        entry_of = {entry.applied: entry for entry in entries}
        for entry in entries:
            self._add_chosen_changes(entry)
        triggered = self._find_triggered_rules(entry_of)
        numbers = defaultdict[str, set[int]](set)
        for number, rule in enumerate(triggered):
            if any(read.collection in entry_of for read in filter(is_positive, rule.body)):
                self._guard(rule, number, entry_of)
                numbers[rule.head].add(number)
        dependents = self._find_dependents(triggered)
        for rule in triggered:
            heads = {*reachable_from([rule.head], dependents.__getitem__)}
            self.found.omitted_with[rule.name] = frozenset().union(*map(numbers.__getitem__, heads))
            self.found.head_of[rule.name] = self._lacking_collection(rule.head, heads)

    def _lacking_collection(self, head: str, dependents: set[str]) -> str:
        """Return the user's name for a head.  A scratch cannot accept a loss, so name a reader."""
        own = self._original[head]
        lasting = [self._original[name] for name in dependents]
        lasting = [collection for collection in lasting if collection.kind != "scratch"]
        if own.kind != "scratch" or not lasting:
            return own.name
        return min((collection.skip_failing, collection.name) for collection in lasting)[1]

    def _add_chosen_changes(self, entry: ChangeEntry) -> None:
        """Find the rows that have the ranks in the inputs, as the queue does when it delivers."""
        delivery = self._only_rule(entry.applied)
        row = cast("tuple[ir.Expr, ...]", delivery.args)
        time = row[entry.ordering[0]]
        tests = [literal for literal in delivery.body if isinstance(literal, ir.Condition)]
        ranked: tuple[ir.Literal, ...] = (
            make_atom(f"{ORDER}.candidate", RANK, WILD, atoms_of(delivery)[0].args[-1]),
            *tests,
        )
        types = [column.type for column in entry.collection.columns]
        for name, given in ((_omitted(entry), OMIT), (_blanked(entry), BLANK)):
            self._declare(name, "scratch", INT, *types)
            self._add(name, [NUMBER, *row], make_atom(given, RANK, NUMBER), *ranked)
        head = ir.Var("-head")
        reason = ir.Var("-reason")
        label = ir.Const(entry.collection.name)
        explained: list[ir.Literal] = [make_atom(EXPLAIN, RANK, head, reason), *ranked]
        why = reason, ir.Const("omitted"), ir.Const(None), time
        dropped = ir.TupleExpr((RANK, label, ir.TupleExpr(row), *why))
        self._add(DROPPED, [dropped, ir.Const(1)], *explained)
        self._add(STALE_KEYS, [label, _key_of(entry, row), head], *explained, op="<+")

    def _find_triggered_rules(self, entry_of: Mapping[str, ChangeEntry]) -> list[ir.Rule]:
        """Return the rules that read a change from the queue, or a scratch that follows from it."""
        events = {*entry_of}
        while True:
            rules = [
                rule
                for rule in self._program.rules
                if rule.head in self._original
                and any(read.collection in events for read in atoms_of(rule))
            ]
            views = {rule.head for rule in rules if self._declared[rule.head].kind == "scratch"}
            if views <= events:
                return rules
            events |= views

    def _find_dependents(self, triggered: Sequence[ir.Rule]) -> defaultdict[str, set[str]]:
        """Return for each head the heads that must lack a change if that one lacks it.

        These are the heads whose rules read it, also through views.  A scratch goes along with its
        readers.  So does a table that another table is computed from, or the two would disagree.
        """
        heads = {rule.head for rule in triggered}
        view_reads = defaultdict[str, set[str]](set)
        for rule in self._program.rules:
            if self._declared[rule.head].kind == "scratch" and rule.head not in heads:
                if rule.head in self._original:
                    view_reads[rule.head] |= {read.collection for read in atoms_of(rule)}
        dependents = defaultdict[str, set[str]](set)
        for rule in triggered:
            is_state = self._original[rule.head].kind in ("table", "scratch")
            for read in atoms_of(rule):
                sources = reachable_from([read.collection], view_reads.__getitem__)
                for name in heads.intersection(sources):
                    dependents[name].add(rule.head)
                    if is_state or self._declared[name].kind == "scratch":
                        dependents[rule.head].add(name)
        return dependents

    def _guard(self, rule: ir.Rule, number: int, entry_of: Mapping[str, ChangeEntry]) -> None:
        """Keep omitted changes from a rule.  Add its form for deletes, if it has one."""
        label = ir.Const(number)
        body: list[ir.Literal] = []
        reads = []
        for position, literal in enumerate(rule.body):
            if is_positive(literal) and literal.collection in entry_of:
                args = (
                    ir.Var(f"-cell_{position}_{place}") if arg == WILD else arg
                    for place, arg in enumerate(literal.args)
                )
                reads.append(replace(literal, args=tuple(args)))
                body.append(reads[-1])
            else:
                body.append(literal)
        guards = (
            make_atom(_omitted(entry_of[read.collection]), label, *read.args, negated=True)
            for read in reads
        )
        self.rules[rule.name] = replace(rule, body=(*guards, *body))
        entry = entry_of[reads[0].collection]
        head = self._original[rule.head]
        tests = _delete_tests(rule, head, entry, reads[0])
        blank = _without_computed_values(replace(rule, body=tuple(body)), head, entry, reads[0])
        if len(reads) > 1 or not tests or blank is None:
            return
        is_blanked = make_atom(_blanked(entry), label, *reads[0].args), *tests
        self._add(_omitted(entry), [label, *reads[0].args], *is_blanked)
        name = f"{rule.name} for a delete"
        self.rules[name] = replace(blank, name=name, body=(*is_blanked, *blank.body))
        self.found.number_of[rule.name] = number


def _omitted(entry: ChangeEntry) -> str:
    return f"{ORDER}.-omitted_{flatten_name(entry.collection.name)}"


def _blanked(entry: ChangeEntry) -> str:
    return f"{ORDER}.-blanked_{flatten_name(entry.collection.name)}"


def _dropped_cells(entry: ChangeEntry) -> list[ir.Expr]:
    """Return the cells of the change that `_is_dropped` finds."""
    row = ir.Field(DROPPED_ENTRY, 2, ANY)
    return [ir.Field(row, place, ANY) for place in range(len(entry.collection.columns))]


def _is_dropped(entry: ChangeEntry, kind: str) -> tuple[ir.Literal, ...]:
    return (
        make_atom(DROPPED, DROPPED_ENTRY, WILD),
        make_comparison(ir.Field(DROPPED_ENTRY, 1, STR), "==", ir.Const(entry.collection.name)),
        make_comparison(ir.Field(DROPPED_ENTRY, 4, STR), "==", ir.Const(kind)),
    )


def _cells(entry: ChangeEntry) -> list[ir.Var]:
    return [ir.Var(f"cell_{place}") for place in range(len(entry.collection.columns))]


def _key_of(entry: ChangeEntry, row: Sequence[ir.Expr]) -> ir.Expr:
    return ir.TupleExpr(tuple(row[place] for place in entry.key))


def _operation(entry: ChangeEntry, read: ir.Atom) -> Iterator[ir.Expr]:
    """Yield the argument for the column `op`.  A channel may lack that column."""
    for column, arg in zip(entry.collection.columns, read.args, strict=True):
        if (column.name, column.type) == (OPERATION.name, OPERATION.type):
            yield arg


def _delete_tests(
    rule: ir.Rule, head: ir.Collection, entry: ChangeEntry, read: ir.Atom
) -> list[ir.Literal]:
    """Return the conditions under which a rule derives a delete from a delete.  Most have none."""
    operations = [*_operation(entry, read)]
    tests: list[ir.Literal] = [make_comparison(arg, "==", ir.Const(DELETE)) for arg in operations]
    if head.delete_if:
        flag = rule.args[[column.name for column in head.columns].index(head.delete_if)]
        if isinstance(flag, ir.Aggregate) or variables_of(flag) - variables_of(read):
            return []
        return [*tests, make_comparison(flag, "==", YES)]
    shown = {part for arg in rule.args for part in walk_expressions(arg)}
    passes_on = any(arg == ir.Const(DELETE) or arg in shown for arg in operations)
    return tests if passes_on and head.kind in ("scratch", "channel") else []


def _without_computed_values(
    rule: ir.Rule, head: ir.Collection, entry: ChangeEntry, read: ir.Atom
) -> ir.Rule | None:
    """Return a rule that has a zero for each value which it computes from the fields of a change.

    A delete may have only its key, so its other fields may be made up.  Return None if the rule
    has no such value, or needs one in a key.
    """
    given = *_operation(entry, read), *(read.args[at] for at in (*entry.key, *entry.ordering))
    fields = variables_of(read).difference(*map(variables_of, given))
    body = [*rule.body]
    computed = set[str]()
    for literal in reversed(rule.body):  # leave out each `name == value` that only the head needs
        if not isinstance(literal, ir.Condition):
            continue
        others = [other for other in body if other is not literal]
        needed = set[str]().union(*map(variables_of, others))
        for name, value in possible_assignments(literal.test):
            if name not in needed and variables_of(value) & fields:
                computed.add(name)
                body = others
    args = []
    for column, arg in zip(head.columns, rule.args, strict=True):
        is_copy = isinstance(arg, ir.Var | ir.Aggregate)
        if not variables_of(arg) & (computed if is_copy else computed | fields):
            args.append(arg)
            continue
        is_needed = column.key or column.name in (*head.upsert, head.delete_if)
        zero = zero_of(column.type)
        has_zero = json_shape(column.type)[0] == "optional" or not isinstance(zero, list | None)
        if has_zero and not is_needed and column.type not in (BOOL, ir.Plain("Address")):
            args.append(ir.Const(zero))
        elif variables_of(arg) & computed:
            return None
        else:
            args.append(arg)
    return None if tuple(args) == rule.args else replace(rule, args=tuple(args), body=tuple(body))
