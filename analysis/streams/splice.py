"""Inserts the wait of a rule, and the deletion of the rows that no open window needs.

    total(ad, window, count()) <= views(_, ad, window)

becomes

    stream_total_1.open(window, ad, window, count()) <= views(_, ad, window)
    stream_total_1.result(ad, w, n) <= stream_total_1.closed(x) & stream_total_1.open(x, ad, w, n)
    total(ad, w, n) <= stream_total_1.result(ad, w, n)

`closed` has each window for one tick.  A final output reads a durable table with the results.
A rule that only joins needs no copy of its rows in `open`: `result` has that rule's own body.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count

from bloomish import ir
from bloomish.analysis.coordination.splice import (
    embed,
    reading,
    replace_rules,
    role_of,
    with_channels,
    with_durable,
    with_fifo,
    with_role,
)
from bloomish.analysis.coordination.template import insert
from bloomish.analysis.streams.expressions import Rise, choice_names
from bloomish.analysis.streams.flow import Flow, Name
from bloomish.analysis.streams.survey import Path, Survey, Wait
from bloomish.analysis.wiring import Unit
from bloomish.notation.cluster import CompiledCluster

PREFIX = "stream_"
"""The prefix of each path under which collections are inserted."""
LATE = f"{PREFIX}late"
"""The path of the outputs with the rows that came too late."""
TIMELY = f"{LATE}.timely_"
"""The name prefix of the view with an input's rows that are not late."""
MODULES = "bloomish.programs.streams"
ORIGIN = "coordination: windows"
ANY, INT, WILD = ir.Plain("Any"), ir.Plain("int"), ir.Wild()


@dataclass
class Waiting:
    """A deployment with its waits, and what a plan says about them."""

    deployed: CompiledCluster
    waits: Sequence[Wait] = ()
    channels: Sequence[Name] = ()
    """The channels that have become FIFO."""
    reclaimed: Sequence[Name] = ()
    growing: Sequence[Name] = ()
    """The tables of the stream that never lose the rows of closed windows."""
    feeding: set[Unit] = field(default_factory=set)
    """The rules on the way to the waits.  No other mechanism may change them."""
    hindrances: Mapping[Unit, str] = field(default_factory=dict)
    ends: Sequence[Name] = ()
    """The inputs with which clients say how far their rows have come."""
    is_rounds: bool = False
    live_views: Sequence[Name] = ()
    """The outputs that are not final, and so keep the rows of the stream's tables."""


def is_inserted(name: str) -> bool:
    """Return whether a collection was inserted to make rules wait."""
    return name.startswith(PREFIX) and "." in name


def flat(name: str) -> str:
    return name.replace(".", "_")


def path_of(wait: Wait) -> str:
    """Return the path of the collections of a waiting rule."""
    return PREFIX + flat(wait.stated.rule.name)


def cast(value: ir.Expr, type_: ir.Type) -> ir.Expr:
    """Return an expression that casts a value of type `Any` to `type_`."""
    return ir.Field(ir.TupleExpr((value,)), 0, type_)


def atom(name: str, *args: ir.Expr, negated: bool = False) -> ir.Atom:
    return ir.Atom(name, args, negated=negated)


def test(left: ir.Expr, op: str, right: ir.Expr) -> ir.Condition:
    return ir.Condition(ir.Binary(op, left, right))  # type: ignore[arg-type]


def cells(collection: ir.Collection, stem: str = "cell") -> tuple[ir.Var, ...]:
    """Return a variable for each column."""
    return tuple(ir.Var(f"{stem}_{n}") for n in range(1, len(collection.columns) + 1))


def merges(columns: Iterable[ir.Column]) -> bool:
    return any(isinstance(one.type, ir.Lattice) for one in columns)


def unkeyed(columns: Sequence[ir.Column]) -> tuple[ir.Column, ...]:
    """Return `columns` without their key.  The key stays if lattice values are merged by it."""
    return tuple(ir.Column(one.name, one.type, one.key and merges(columns)) for one in columns)


def _only_joins(rule: ir.Rule, window: ir.Expr) -> bool:
    """Return whether a rule computes no value, not even its window, and so cannot fail."""
    atoms = [one for one in rule.body if isinstance(one, ir.Atom)]
    values = [*rule.args, *(value for one in atoms for value in one.args)]
    are_plain = all(isinstance(value, ir.Var | ir.Const | ir.Wild) for value in values)
    return isinstance(window, ir.Var) and are_plain and len(atoms) == len(rule.body)


class Splice:
    """Changes a deployment step by step.  `flow` describes the user's rules."""

    def __init__(self, deployed: CompiledCluster, flow: Flow) -> None:
        self.deployed, self.flow = deployed, flow

    def embed(self, role: str, path: str, module: str) -> None:
        """Embed a module of `programs/streams.py`, unless the role has it at this path."""
        source = f"{MODULES}:{module}"
        known = role_of(self.deployed, role).program.modules
        if not any((one.path, one.source) == (path, source) for one in known):
            self.deployed = embed(self.deployed, role, path, source, {}, ORIGIN)

    def has(self, role: str, collection: str) -> bool:
        return any(c.name == collection for c in role_of(self.deployed, role).program.collections)

    def declare(self, role: str, collection: ir.Collection) -> None:
        self.deployed = insert(self.deployed, role, [collection], (), ORIGIN)

    def scratch(self, role: str, name: str, *columns: ir.Column) -> None:
        self.declare(role, ir.Collection(name, "scratch", columns))

    def rule(
        self,
        role: str,
        head: str,
        args: Sequence[ir.HeadArg],
        *body: ir.Literal,
        op: ir.Operator = "<=",
    ) -> None:
        rule = ir.Rule("", head, tuple(args), op, body)
        self.deployed = insert(self.deployed, role, (), [rule], ORIGIN)

    def state(self, role: str, **more: tuple[object, ...]) -> None:
        """Add facts or assumptions to a role."""
        program = role_of(self.deployed, role).program
        changes = {name: (*getattr(program, name), *new) for name, new in more.items()}
        changed = replace(program, **changes)  # type: ignore[arg-type]
        self.deployed = with_role(self.deployed, role, changed, self.deployed.externals[role])

    def list_nodes(self, role: str, head: str, roles: Iterable[str]) -> None:
        """Fill a scratch with the nodes of some roles."""
        node, columns = ir.Var("node"), (ir.Column("address", ir.Plain("Address")),)
        for listed in roles:
            name = f"{head}_{listed}"
            self.declare(role, ir.Collection(name, "roster", columns, role=listed))
            self.rule(role, head, [node], atom(name, node))

    def make_durable(self, tables: Iterable[Name]) -> None:
        for role, name in tables:
            self.deployed = with_durable(self.deployed, role, {name})

    def least(self, role: str, head: str, bounds: Sequence[tuple[ir.Atom, ir.Type, Rise]]) -> None:
        """Fill `head` with the minimum of the functions in `bounds`, once all have an argument.

        Each atom in `bounds` has its function's argument in the last column, as a value of `Any`.
        """
        names, body, values = choice_names(), list[ir.Literal](), list[ir.Expr]()
        times: dict[ir.Atom, ir.Var] = {}
        for source, type_, rise in dict.fromkeys(bounds):
            if source not in times:
                times[source] = ir.Var(f"time_{len(times) + 1}")
                body.append(replace(source, args=(*source.args[:-1], times[source])))
            function = rise.at(cast(times[source], type_), names)
            body += function.choices
            values.append(function.value)
        if len(values) > 1:
            body.append(ir.Each((ir.Var("bound"),), ir.TupleExpr(tuple(values))))
        value = ir.Var("bound") if len(values) > 1 else values[0]
        self.rule(role, head, [ir.Aggregate("min", value)], *body)

    # -- inputs

    def refuse_late(self, input: Name, passed: ir.Atom, late: ir.Literal | None) -> None:
        """Let rules read only the rows of an input that are in time.

        A row is late if the atom `passed` has a match and `late` holds.  The literal `late` may
        refer to the input's columns by the variables that `cells()` returns.
        """
        role, declared = input.role, self.flow.declared[input]
        row, timely = cells(declared), TIMELY + flat(input.name)
        refused, given = f"{LATE}.{flat(input.name)}", atom(input.name, *cells(declared))
        rules = role_of(self.deployed, role).program.rules
        own = (rule for rule in rules if not is_inserted(rule.head))
        changed = {rule.name: [reading(rule, {input.name: timely})] for rule in own}
        self.deployed = replace_rules(self.deployed, role, changed)
        self.embed(role, LATE, "Late")
        self.scratch(role, timely, *unkeyed(declared.columns))
        self.declare(role, ir.Collection(refused, "output", unkeyed(declared.columns)))
        self.rule(role, refused, row, given, passed, *([late] if late else []))
        self.rule(role, timely, row, given, atom(refused, *row, negated=True))
        counted: list[ir.HeadArg] = [ir.Const(input.name), ir.Aggregate("count")]
        self.rule(role, f"{LATE}.rows_in_tick", counted, atom(refused, *row))

    # -- waiting rules

    def wait(self, wait: Wait) -> None:
        """Make a rule emit each window once, as soon as the window is below the rule's bound.

        The bound is in the scratch `given` under the rule's path.
        """
        role, path = wait.stated.role, path_of(wait)
        rules = role_of(self.deployed, role).program.rules
        rule = next(one for one in rules if one.name == wait.stated.rule.name)
        head = self.flow.declared[self.flow.head(wait.stated)]
        window, row = ir.Var("window"), cells(head)
        type_ = self.flow.type_of(wait.stated, wait.window)
        columns = unkeyed(head.columns)
        names = (f"window{'_' * length}" for length in count())
        column = ir.Column(next(n for n in names if all(n != c.name for c in columns)), type_)
        self.embed(role, path, "Closing")
        self.scratch(role, f"{path}.closed", column)
        self.scratch(role, f"{path}.result", *columns)
        self.rule(role, f"{path}.closed", [cast(window, type_)], atom(f"{path}.due", window))
        if _only_joins(rule, wait.window) and not merges(columns):
            self.rule(role, f"{path}.windows", [wait.window], *rule.body)
            closed = atom(f"{path}.closed", wait.window)
            self.rule(role, f"{path}.result", rule.args, closed, *rule.body)
        else:
            opened = atom(f"{path}.open", window, *row)
            self.scratch(role, opened.collection, replace(column, key=merges(columns)), *columns)
            self.rule(role, opened.collection, [wait.window, *rule.args], *rule.body)
            any_row = atom(opened.collection, window, *[WILD] * len(row))
            self.rule(role, f"{path}.windows", [window], any_row)
            self.rule(role, f"{path}.result", row, atom(f"{path}.closed", window), opened)
        read = atom(f"{path}.result", *row)
        if head.final:
            self.declare(role, ir.Collection(f"{path}.kept", "table", columns, durable=True))
            self.rule(role, f"{path}.kept", row, read)
            read = atom(f"{path}.kept", *row)
        emitting = replace(rule, args=row, body=(read,), span=replace(rule.span, text=""))
        self.deployed = replace_rules(self.deployed, role, {rule.name: [emitting]})

    def reclaim(self, table: Name, ways: Sequence[tuple[Wait, Path]]) -> None:
        """Delete each row of a table when all windows that it belongs to have been emitted.

        Rows form a bucket if the last window that needs them is the same.  So after a new mark, the
        deleting rules scan the buckets instead of all rows.
        """
        role, declared = table.role, self.flow.declared[table]
        path, row, names = f"{PREFIX}table_{flat(table.name)}", cells(declared), choice_names()
        times = {path.column.place: row[path.column.place] for _, path in ways}
        timed = atom(table.name, *(times.get(place, WILD) for place in range(len(row))))
        lasts = [ir.Var(f"last_{number}") for number in range(1, len(ways) + 1)]
        columns = [
            ir.Column(last.name, self.flow.type_of(wait.stated, wait.window))
            for last, (wait, _) in zip(lasts, ways, strict=True)
        ]
        rises = [path.rise.at(row[path.column.place], names) for _, path in ways]
        self.scratch(role, f"{path}.buckets", *columns)
        self.scratch(role, f"{path}.over", *columns)
        if all(path.rise == Rise() for _, path in ways):
            values = [rise.value for rise in rises]
            self.rule(role, f"{path}.buckets", values, timed)
            finds = [atom(f"{path}.over", *values)]
        else:
            own = [ir.Column(row[at].name, declared.columns[at].type) for at in times]
            self.scratch(role, f"{path}.times", *own)
            self.rule(role, f"{path}.times", [*times.values()], timed)
            timed = atom(f"{path}.times", *times.values())
            self.scratch(role, f"{path}.last", *columns, *own)
            choices = [one for rise in rises for one in rise.choices]
            greatest = [ir.Aggregate("max", r.value) if choices else r.value for r in rises]
            self.rule(role, f"{path}.last", [*greatest, *times.values()], timed, *choices)
            bucket = atom(f"{path}.last", *lasts, *times.values())
            self.rule(
                role,
                f"{path}.buckets",
                lasts,
                atom(bucket.collection, *lasts, *[WILD] * len(times)),
            )
            finds = [atom(f"{path}.over", *lasts), bucket]
        emitted: list[ir.Literal] = []
        for last, column, (wait, _) in zip(lasts, columns, ways, strict=True):
            done = ir.Var(f"done_{last.name}")
            emitted += (
                atom(f"{path_of(wait)}.passed", WILD, done),
                test(last, "<", cast(done, column.type)),
            )
        self.rule(role, f"{path}.over", lasts, atom(f"{path}.buckets", *lasts), *emitted)
        self.rule(role, table.name, row, *finds, atom(table.name, *row), op="<-")


def finished(
    splice: Splice, survey: Survey, waits: Sequence[Wait], channels: Sequence[Name]
) -> Waiting:
    """Finish the insertion of waits: delete the rows that they no longer need.

    Also make sure that no crash loses a row on its way to a wait.

    The `channels` become FIFO.  The channels on which results leave become durable.
    """
    flow, reclaimed = splice.flow, survey.reclaimed(waits)
    for table, ways in reclaimed.items():
        splice.reclaim(table, ways)
    feeding = flow.upstream(name for wait in waits for name in flow.reads(wait.stated))
    feeding &= flow.changing
    heads = {flow.head(wait.stated) for wait in waits}
    splice.make_durable(sorted(name for name in feeding | heads if flow.kind(name) == "table"))
    leaving = {name.name for name in heads if flow.kind(name) == "channel"}
    deployed = with_channels(splice.deployed, leaving, lambda one: replace(one, durable=True))
    tables = sorted(name for name in survey.stream if flow.kind(name) == "table")
    finals = sorted(name for name in heads if flow.declared[name].final)
    others = (one for name in tables for one in survey.other_readers(name, waits))
    results = flow.downstream(heads) - feeding
    read = (flow.head(one) for one in others if not flow.is_prompted(one))
    read = (name for name in read if name not in results and not flow.declared[name].final)
    return Waiting(
        with_fifo(deployed, {name.name for name in channels}),
        waits,
        channels,
        [*reclaimed],
        [name for name in (*tables, *finals) if name not in reclaimed],
        {one for name in feeding for one in flow.makers[name]},
        live_views=[*dict.fromkeys(name for name in read if flow.kind(name) == "output")],
    )
