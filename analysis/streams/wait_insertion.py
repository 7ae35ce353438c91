"""Inserts the wait of a rule, and the deletion of the rows that no open window needs.

    total(ad, window, count()) <= views(_, ad, window)

becomes

    stream_total_1.result(ad, w, count()) <= stream_total_1.due_2(w) & views(_, ad, w)
    total(ad, w, n) <= stream_total_1.result(ad, w, n)

`result` has the rows of each window for one tick: see `closing_window_filters.py`.  A final output
reads a durable table with the results.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from decimal import Decimal

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    embed_module,
    replace_rules,
    role_of,
    with_channels,
    with_durable,
    with_fifo,
    with_role,
)
from bloomish.analysis.coordination.editing.template_instantiation import insert_rules
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.monotone_time_functions import MonotoneFunction, choice_names
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.window_analysis import (
    TimeOrderQueue,
    TimePath,
    WindowAnalysis,
    WindowedRule,
)
from bloomish.ir.errors import BloomishError
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.inserted_waits import (
    CHOICES,
    LATE,
    MODULES,
    ORIGIN,
    PREFIX,
    flatten_name,
    is_inserted,
    outermost_path,
    reclaim_module_path,
)
from bloomish.ir.scalars import EPOCH
from bloomish.notation.cluster import CompiledCluster

TIMELY = f"{LATE}.timely_"
"""The name prefix of the view with an input's rows that are not late."""
BOOL = ir.Plain("bool")
INT = ir.Plain("int")
STR = ir.Plain("str")
WILD = ir.Wild()
YES = ir.Const(True)
NEUTRAL: dict[ir.Type, object] = {
    INT: 0,
    ir.Plain("float"): 0.0,
    ir.Plain("Decimal"): Decimal(),
    ir.Plain("timedelta"): timedelta(),
    ir.Plain("datetime"): EPOCH,
    ir.Plain("date"): EPOCH.date(),
}
"""For each type: what a bound is computed with at a node that lacks a row of a constant table."""


@dataclass
class DeploymentWithWaits:
    """A deployment with its waits, and what a plan says about them."""

    deployed: CompiledCluster
    waits: Sequence[WindowedRule] = ()
    channels: Sequence[CollectionName] = ()
    """The channels that have become FIFO."""
    reclaimed: Sequence[CollectionName] = ()
    growing: Sequence[CollectionName] = ()
    """The tables of the stream that never lose the rows of closed windows."""
    feeding: set[RuleNode] = field(default_factory=set)
    """The rules on the way to the waits.  No other mechanism may change them."""
    hindrances: Mapping[RuleNode, str] = field(default_factory=dict)
    ends: Sequence[CollectionName] = ()
    """The inputs with which clients say how far their rows have come."""
    queues: Sequence[TimeOrderQueue] = ()
    unordered: Mapping[str, str] = field(default_factory=dict)
    """For each role that has asked for a queue in vain: the reason."""
    waits_for_quiescence: bool = False
    live_views: Sequence[CollectionName] = ()
    """The outputs that are not final, and so keep the rows of the stream's tables."""
    unread: Mapping[CollectionName, str] = field(default_factory=dict)
    """For each table that no client reads: why it keeps its rows, or "" for partial results."""


def wait_path(wait: WindowedRule) -> str:
    """Return the path of the collections of a waiting rule."""
    return PREFIX + flatten_name(wait.stated.rule.name)


def make_cast(value: ir.Expr, type_: ir.Type) -> ir.Expr:
    """Return an expression that casts a value of type `Any` to `type_`."""
    return ir.Field(ir.TupleExpr((value,)), 0, type_)


def make_atom(name: str, *args: ir.Expr, negated: bool = False) -> ir.Atom:
    return ir.Atom(name, args, negated=negated)


def make_comparison(left: ir.Expr, op: str, right: ir.Expr) -> ir.Condition:
    return ir.Condition(ir.Binary(op, left, right))  # type: ignore[arg-type]


def wildcard_atom(name: str, like: ir.Collection) -> ir.Atom:
    return make_atom(name, *[WILD] * len(like.columns))


def column_variables(collection: ir.Collection, stem: str = "cell") -> tuple[ir.Var, ...]:
    """Return a variable for each column."""
    return tuple(ir.Var(f"{stem}_{number}") for number in range(1, len(collection.columns) + 1))


def has_lattice_column(columns: Iterable[ir.Column]) -> bool:
    return any(isinstance(column.type, ir.Lattice) for column in columns)


def without_key(columns: Sequence[ir.Column]) -> tuple[ir.Column, ...]:
    """Return `columns` without their key.  The key stays if lattice values are merged by it."""
    return tuple(
        ir.Column(column.name, column.type, column.key and has_lattice_column(columns))
        for column in columns
    )


class WaitInserter(ABC):
    """Changes a deployment step by step.  `flow` describes the user's rules."""

    def __init__(self, deployed: CompiledCluster, flow: StreamGraph) -> None:
        self.deployed = deployed
        self.flow = flow
        self.copied: dict[str, dict[str, None]] = {}
        """For each role: the views that its waiting rules read through copies."""
        self.retained_views: dict[CollectionName, None] = {}
        """The views whose complete rows are kept for all later windows."""

    @abstractmethod
    def derive_results(self, wait: WindowedRule) -> None:
        """Embed the module of a wait, and derive the `result` of the windows that close."""

    @abstractmethod
    def list_windows(self, wait: WindowedRule) -> None:
        """Fill `windows` with each round for which a rule may have rows."""

    @abstractmethod
    def disable_copied_views(self, waits: Sequence[WindowedRule]) -> None:
        """Stop computing the views that are read only through their copies."""

    def _reserve_path(self, role: str, path: str) -> None:
        """Raise BloomishError if the user's program has a module under an inserted path."""
        if path and any(
            outermost_path(collection.name) == path
            for collection in self.flow.programs[role].collections
        ):
            raise BloomishError(
                f"the role {role} has a module `{path}`, and its stream needs that name",
                fix="rename the module",
            )

    def embed_module(self, role: str, path: str, module: str) -> None:
        """Embed a module of `protocols/streams.py`, unless the role has it at this path."""
        source = f"{MODULES}:{module}"
        self._reserve_path(role, path)
        known = role_of(self.deployed, role).program.modules
        if not any(
            (known_module.path, known_module.source) == (path, source) for known_module in known
        ):
            self.deployed = embed_module(self.deployed, role, path, source, {}, ORIGIN)

    def has_collection(self, role: str, collection: str) -> bool:
        return any(
            declaration.name == collection
            for declaration in role_of(self.deployed, role).program.collections
        )

    def declare(self, role: str, collection: ir.Collection) -> None:
        self._reserve_path(role, outermost_path(collection.name))
        self.deployed = insert_rules(self.deployed, role, [collection], (), ORIGIN)

    def scratch(self, role: str, name: str, *columns: ir.Column) -> None:
        self.declare(role, ir.Collection(name, "scratch", columns))

    def add_rule(
        self,
        role: str,
        head: str,
        args: Sequence[ir.HeadArg],
        *body: ir.Literal,
        op: ir.Operator = "<=",
        span: ir.Span | None = None,
    ) -> None:
        place = replace(span, text="") if span else ir.Span()
        rule = ir.Rule("", head, tuple(args), op, body, span=place)
        self.deployed = insert_rules(self.deployed, role, (), [rule], ORIGIN)

    def add_facts_or_assumptions(self, role: str, **more: tuple[object, ...]) -> None:
        """Add facts or assumptions to a role."""
        program = role_of(self.deployed, role).program
        changes = {name: (*getattr(program, name), *new) for name, new in more.items()}
        changed = replace(program, **changes)  # type: ignore[arg-type]
        self.deployed = with_role(self.deployed, role, changed, self.deployed.externals[role])

    def list_nodes(self, role: str, head: str, roles: Iterable[str]) -> None:
        """Fill a scratch with the nodes of some roles."""
        node = ir.Var("node")
        columns = (ir.Column("address", ir.Plain("Address")),)
        for listed in roles:
            name = f"{head}_{listed}"
            self.declare(role, ir.Collection(name, "roster", columns, role=listed))
            self.add_rule(role, head, [node], make_atom(name, node))

    def make_durable(self, tables: Iterable[CollectionName]) -> None:
        for role, name in tables:
            self.deployed = with_durable(self.deployed, role, {name})

    def derive_minimum_bound(
        self, role: str, head: str, bounds: Sequence[tuple[ir.Atom, ir.Type, MonotoneFunction]]
    ) -> None:
        """Fill `head` with the minimum of the functions in `bounds`, once all have an argument.

        Each atom in `bounds` has its function's argument in the last column, as a value of `Any`.
        """
        names = choice_names()
        body = list[ir.Literal]()
        values = list[ir.Expr]()
        times: dict[ir.Atom, ir.Var] = {}
        for source, type_, rise in dict.fromkeys(bounds):
            if source not in times:
                times[source] = ir.Var(f"time_{len(times) + 1}")
                body.append(replace(source, args=(*source.args[:-1], times[source])))
            function = rise.apply_to(make_cast(times[source], type_), names)
            body += (
                self.constant_choice_literal(role, outermost_path(head), literal)
                for literal in function.choices
            )
            values.append(function.value)
        if len(values) > 1:
            body.append(ir.Each((ir.Var("bound"),), ir.TupleExpr(tuple(values))))
        value = ir.Var("bound") if len(values) > 1 else values[0]
        self.add_rule(role, head, [ir.Aggregate("min", value)], *body)

    def constant_choice_literal(self, role: str, path: str, literal: ir.Literal) -> ir.Literal:
        """Return a literal over constants, or one that has a match even if these have no rows.

        A rule without a match derives no rows, so any bound is right.  But there must be one.
        """
        if not isinstance(literal, ir.Atom):
            return literal
        declared = self.flow.declared[self.flow.name(role, literal.collection)]
        used = [place for place, arg in enumerate(literal.args) if arg != WILD]
        facts = (
            table_facts
            for table_facts in self.flow.programs[role].facts
            if table_facts.collection == declared.name
        )
        types = [declared.columns[place].type for place in used]
        if any(table_facts.rows for table_facts in facts) or not NEUTRAL.keys() >= {*types}:
            return literal
        name = f"{path}.{CHOICES}{flatten_name(declared.name)}_{'_'.join(map(str, used))}"
        if not self.has_collection(role, name):
            row = column_variables(declared)
            own = [row[place] for place in used]
            nothing = wildcard_atom(declared.name, declared)
            self.scratch(
                role,
                name,
                *(
                    ir.Column(variable.name, type_)
                    for variable, type_ in zip(own, types, strict=True)
                ),
            )
            self.add_rule(role, name, own, make_atom(declared.name, *row))
            self.add_rule(
                role,
                name,
                [ir.Const(NEUTRAL[type_]) for type_ in types],
                replace(nothing, negated=True),
            )
        return make_atom(name, *(literal.args[place] for place in used))

    # -- inputs

    def refuse_late(self, input: CollectionName, passed: ir.Atom, late: ir.Literal | None) -> None:
        """Let rules read only the rows of an input that are in time.

        A row is late if the atom `passed` has a match and `late` holds.  The literal `late` may
        refer to the input's columns by the variables that `column_variables()` returns.
        """
        role = input.role
        declared = self.flow.declared[input]
        row = column_variables(declared)
        timely = TIMELY + flatten_name(input.name)
        refused = f"{LATE}.{flatten_name(input.name)}"
        given = make_atom(input.name, *column_variables(declared))
        program = role_of(self.deployed, role).program
        own = (rule for rule in program.rules if not is_inserted(program, rule.head))
        changed = {rule.name: [with_renamed_reads(rule, {input.name: timely})] for rule in own}
        self.deployed = replace_rules(self.deployed, role, changed)
        self.embed_module(role, LATE, "Late")
        self.scratch(role, timely, *without_key(declared.columns))
        self.declare(role, ir.Collection(refused, "output", without_key(declared.columns)))
        self.add_rule(role, refused, row, given, passed, *([late] if late else []))
        self.add_rule(role, timely, row, given, make_atom(refused, *row, negated=True))
        counted: list[ir.HeadArg] = [ir.Const(input.name), ir.Aggregate("count")]
        self.add_rule(role, f"{LATE}.rows_in_tick", counted, make_atom(refused, *row))

    # -- waiting rules

    def insert_wait(self, wait: WindowedRule) -> None:
        """Make a rule emit each window once, as soon as the window is below the rule's bound.

        The bound is in the scratch `given` under the rule's path.
        """
        role = wait.stated.role
        path = wait_path(wait)
        rule = wait.stated.rule
        head = self.flow.declared[self.flow.head_collection(wait.stated)]
        row = column_variables(head)
        columns = without_key(head.columns)
        self.scratch(role, f"{path}.result", *columns)
        self.derive_results(wait)
        read = make_atom(f"{path}.result", *row)
        if head.final:
            self.declare(role, ir.Collection(f"{path}.kept", "table", columns, durable=True))
            self.add_rule(role, f"{path}.kept", row, read)
            read = make_atom(f"{path}.kept", *row)
        emitting = replace(rule, args=row, body=(read,), span=replace(rule.span, text=""))
        self.deployed = replace_rules(self.deployed, role, {rule.name: [emitting]})

    def add_garbage_collection(
        self, table: CollectionName, ways: Sequence[tuple[WindowedRule, TimePath]]
    ) -> None:
        """Delete each row of a table when all windows that it belongs to have been emitted.

        Rows form a bucket if the last window that needs them is the same.  So after a new mark, the
        deleting rules scan the buckets instead of all rows.
        """
        role = table.role
        declared = self.flow.declared[table]
        path = reclaim_module_path(table.name)
        row = column_variables(declared)
        names = choice_names()
        times = {path.column.place: row[path.column.place] for _, path in ways}
        timed = make_atom(table.name, *(times.get(place, WILD) for place in range(len(row))))
        lasts = [ir.Var(f"last_{number}") for number in range(1, len(ways) + 1)]
        columns = [
            ir.Column(last.name, self.flow.expression_type(wait.stated, wait.window))
            for last, (wait, _) in zip(lasts, ways, strict=True)
        ]
        rises = [path.rise.apply_to(row[path.column.place], names) for _, path in ways]
        self.scratch(role, f"{path}.buckets", *columns)
        self.scratch(role, f"{path}.over", *columns)
        if all(path.rise == MonotoneFunction() for _, path in ways):
            values = [rise.value for rise in rises]
            self.add_rule(role, f"{path}.buckets", values, timed)
            finds = [make_atom(f"{path}.over", *values)]
        else:
            own = [ir.Column(row[at].name, declared.columns[at].type) for at in times]
            self.scratch(role, f"{path}.times", *own)
            self.add_rule(role, f"{path}.times", [*times.values()], timed)
            timed = make_atom(f"{path}.times", *times.values())
            self.scratch(role, f"{path}.last", *columns, *own)
            choices = [literal for rise in rises for literal in rise.choices]
            greatest = [
                ir.Aggregate("max", rise.value) if choices else rise.value for rise in rises
            ]
            self.add_rule(role, f"{path}.last", [*greatest, *times.values()], timed, *choices)
            bucket = make_atom(f"{path}.last", *lasts, *times.values())
            self.add_rule(
                role,
                f"{path}.buckets",
                lasts,
                make_atom(bucket.collection, *lasts, *[WILD] * len(times)),
            )
            finds = [make_atom(f"{path}.over", *lasts), bucket]
        emitted: list[ir.Literal] = []
        for last, column, (wait, _) in zip(lasts, columns, ways, strict=True):
            done = ir.Var(f"done_{last.name}")
            emitted += (
                make_atom(f"{wait_path(wait)}.passed", WILD, done),
                make_comparison(last, "<", make_cast(done, column.type)),
            )
        self.add_rule(role, f"{path}.over", lasts, make_atom(f"{path}.buckets", *lasts), *emitted)
        finds += self.constant_time_exemption(table, times)
        self.add_rule(role, table.name, row, *finds, make_atom(table.name, *row), op="<-")

    def constant_time_exemption(
        self, table: CollectionName, times: Mapping[int, ir.Var]
    ) -> list[ir.Atom]:
        """Return a literal that spares the times for which rules fill a table from constants.

        These rules would derive each deleted row again, so the node would never become quiescent.
        `times` maps the timed columns to their variables.
        """
        flow = self.flow
        name = f"{reclaim_module_path(table.name)}.constant"
        standing = [
            maker
            for maker in flow.makers[table]
            if flow.changing_collections.isdisjoint(flow.body_collections(maker))
        ]
        columns = flow.declared[table].columns
        for rule_node in standing:
            rule = rule_node.rule
            self.scratch(table.role, name, *(replace(columns[at], key=False) for at in times))
            self.add_rule(table.role, name, [rule.args[at] for at in times], *rule.body)
        return [make_atom(name, *times.values(), negated=True)] if standing else []


def finish_insertion(
    splice: WaitInserter,
    survey: WindowAnalysis,
    waits: Sequence[WindowedRule],
    channels: Sequence[CollectionName],
) -> DeploymentWithWaits:
    """Finish the insertion of waits: delete the rows that they no longer need.

    Also make sure that no crash loses a row on its way to a wait.

    The `channels` become FIFO.  The channels on which results leave become durable.
    """
    flow = splice.flow
    reclaimed = survey.reclaimable_tables(waits)
    splice.disable_copied_views(waits)
    for table, ways in reclaimed.items():
        splice.add_garbage_collection(table, ways)
    last = [
        *(wait.stated for wait in waits),
        *(rule_node for queue in survey.queues.values() for rule_node in queue.rules),
    ]
    feeding = (
        flow.upstream_collections(
            name for rule_node in last for name in flow.body_collections(rule_node)
        )
        & flow.changing_collections
    )
    heads = {flow.head_collection(rule_node) for rule_node in last}
    splice.make_durable(
        sorted(name for name in feeding | heads if flow.collection_kind(name) == "table")
    )
    leaving = {name.name for name in heads if flow.collection_kind(name) == "channel"}
    deployed = with_channels(
        splice.deployed, leaving, lambda collection: replace(collection, durable=True)
    )
    tables = sorted(name for name in survey.stream if flow.collection_kind(name) == "table")
    state = {
        flow.head_collection(rule_node)
        for queue in survey.queues.values()
        for rule_node in queue.rules
        if rule_node.rule.op in ("<-", "<+-")
    }
    state -= {column.of for column in survey.timed}  # such a table has a row for each window
    tables = [name for name in tables if name not in state]
    finals = sorted(
        name for name in heads if flow.declared[name].final and not flow.declared[name].sink
    )
    others = (
        rule_node for name in tables for rule_node in survey.readers_outliving_windows(name, waits)
    )
    results = flow.downstream_collections(heads) - feeding
    read = (
        flow.head_collection(rule_node) for rule_node in others if not flow.reads_event(rule_node)
    )
    read = (name for name in read if name not in results and not flow.declared[name].final)
    return DeploymentWithWaits(
        with_fifo(deployed, {name.name for name in channels}),
        waits,
        channels,
        [*reclaimed],
        [name for name in (*tables, *splice.retained_views, *finals) if name not in reclaimed],
        {maker for name in feeding for maker in flow.makers[name]},
        live_views=[
            *dict.fromkeys(name for name in read if flow.collection_kind(name) == "output")
        ],
    )
