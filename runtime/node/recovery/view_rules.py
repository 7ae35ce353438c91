"""Adds the rules with which a node suspends a view: one more condition in each rule to leave out.

`view_remedy.py` fills the inputs of these rules, and says what a suspension means.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import partial, reduce
from itertools import count

from bloomish import ir
from bloomish.checks.dynamically_typed_rules import may_fail_on_type
from bloomish.checks.ephemeral_collections import SOURCES, VIEWS, ephemeral_collections
from bloomish.checks.expression_types import COMPARISONS
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.inserted_waits import (
    LATE,
    NEXT,
    ORDER,
    PREFIX,
    flatten_name,
    inserted_paths,
    is_inserted,
    outermost_path,
)
from bloomish.ir.memoization import once_per_rule
from bloomish.ir.pipe_collection_names import DROPPED
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of, walk_expressions
from bloomish.programs.log.interface import (
    BUSY,
    DELIVER,
    DUE,
    ENTRANCES,
    INSTALLED,
    KEEP,
    PART,
    SKIP,
)
from bloomish.runtime.node.recovery.failures import NEEDS
from bloomish.runtime.node.recovery.window_rules import WindowedRuleControl
from bloomish.runtime.node.replica.log_discovery import log_prefixes, skip_inputs
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes

SCOPE = "-views"
# Two inputs with the name of a view.
SUSPEND = f"{SCOPE}.suspend"
RESUME = f"{SCOPE}.resume"
HELD = f"{SCOPE}.held"
"""The collection of the suspended views."""
TRIED = f"{SCOPE}.tried"
"""The collection of the views that this tick tries again."""
SUSPENDED = f"{SCOPE}.suspended"
"""The collection of the views that this tick leaves out."""
FAILING = f"{SCOPE}.failing"
"""The head of the rules that make a tick fail."""
BARRIER = f"{PREFIX}rounds.failing"
"""While this view is suspended, a node reports no progress: see `Rounds` in
`programs/protocols/streams.py`.  It is suspended with each rule that stores or sends rows."""


@dataclass(frozen=True)
class ViewRules:
    """Which views of a program can be suspended."""

    view_of: Mapping[str, str] = field(default_factory=dict)
    """For each rule that may fail without an arrived row: its view."""
    readers: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """For each view that can be suspended: all views that are suspended together with it, itself
    included."""
    needed: Set[str] = frozenset()
    """The views on which a protocol or the state of a replica depends."""
    live: Set[str] = frozenset()
    """The views of a stream's rows, for which no row is rejected."""
    of_windows: Set[str] = frozenset()
    """The views that belong to a rule which waits for a watermark."""


@dataclass
class _Suspension:
    """What happens while one view is suspended."""

    views: set[str] = field(default_factory=set)
    stopped: dict[str, ir.Rule] = field(default_factory=dict)
    refusing: dict[str, ir.Rule] = field(default_factory=dict)
    """The rules that must fail the tick if an arriving row or a command triggers them."""


def add_view_rules(
    program: ir.Program, waiting_rules: Sequence[WindowedRuleControl]
) -> tuple[ir.Program, ViewRules]:
    """Return the program with the conditions that suspend its views, and these views."""
    graph = _ViewDependencies(program)
    failing: dict[str, list[ir.Rule]] = defaultdict(list)
    # Even a rule that computes nothing may reach the limit of a tick.
    of_windows = {grouped.rule.name for waiting in waiting_rules for grouped in waiting.rules}
    for rule in program.rules:
        if rule.name in of_windows or graph.may_fail_later(rule):
            failing[rule.head].append(rule)
    found: dict[str, _Suspension] = {}
    view_of: dict[str, str] = {}
    needed = set()
    for view, rules in failing.items():
        own = graph.deriving[view] if graph.is_view(view) else rules
        if (suspension := graph.simple_suspension(view, own)) is None:
            if (suspension := graph.suspension_with_refusals(view, own)) is None:
                continue
            needed.add(view)
        found[view] = suspension
        view_of |= dict.fromkeys((rule.name for rule in own), view)
    if not found:
        return program, ViewRules()
    brief = {view for view in found if all(map(graph.reads_event, failing[view]))}
    guarded = (
        *_guarded_rules(program, found),
        *_suspension_state_rules(graph, sorted(needed), sorted(brief)),
    )
    refusals = (
        graph.refusal_rule(rule, view) for view in found for rule in found[view].refusing.values()
    )
    columns = (ir.Column("view", ir.Plain("str")),)
    kinds: dict[str, ir.Kind] = {
        SUSPEND: "input", RESUME: "input", HELD: "table", TRIED: "scratch", SUSPENDED: "scratch"
    }  # fmt: skip
    added = (
        *(ir.Collection(name, kind, columns) for name, kind in kinds.items()),
        ir.Collection(FAILING, "scratch", (ir.Column("never", ir.Plain("int")),)),
    )
    changed = replace(
        program,
        collections=(*program.collections, *added),
        rules=(*guarded, *refusals, *_for_missed_rows(program, graph, found)),
        # These rules wake the node themselves, so no tick needs to check.
        guards=(*program.guards, ir.Guard(SCOPE, ())),
    )
    readers = {view: frozenset(found_suspension.views) for view, found_suspension in found.items()}
    live = _stream_collections(program, graph) - needed
    paths = {waiting.path for waiting in waiting_rules}
    windowed = {view for view in found if outermost_path(view) in paths}
    return changed, ViewRules(view_of, readers, needed, live, windowed)


class _ViewDependencies:
    """Which rules read and derive each collection, and how each view can be suspended."""

    def __init__(self, program: ir.Program) -> None:
        self.declared = {collection.name: collection for collection in program.collections}
        self.reading: dict[str, list[ir.Rule]] = defaultdict(list)
        self.deriving: dict[str, list[ir.Rule]] = defaultdict(list)
        for rule in program.rules:
            self.deriving[rule.head].append(rule)
            for name in _collections_read(rule):
                self.reading[name].append(rule)
        self._barrier = BARRIER if is_inserted(program, BARRIER) else ""
        self._lattices = {lattice.name for lattice in program.lattices}
        paths = {guard: f"{guard.scope}." if guard.scope else "" for guard in program.guards}
        self._protocols = sorted(set(paths.values()))
        keeping = [path for guard, path in paths.items() if guard.ordered or guard.regained]
        self._has_log = bool(keeping)
        self._logs = (*keeping, *sender_prefixes(program))
        self._parts = {log + PART for log in log_prefixes(program)}
        self._ephemeral = ephemeral_collections(program)
        self._delivered = self._same_tick_closure(
            name for guard in program.guards for name in guard.ordered
        )
        if ORDER in inserted_paths(program):  # a live view of a stream costs no row here either
            self._delivered &= self._ephemeral
        skipping = [name.removesuffix(SKIP) for name in skip_inputs(program)]
        self.rounds = [prefix + DUE for prefix in skipping if prefix + DUE in self.declared]
        steps = (prefix + name for prefix in skipping for name in (BUSY, INSTALLED))
        self.steps = [name for name in steps if name in self.declared]
        """The state of a replica changes only in a tick in which one of these collections, or one
        of `rounds`, has a row."""
        commands = [prefix + DELIVER for prefix in skipping]
        self._prompt = self._event_driven_collections(commands, SOURCES)
        self._refusable = self._event_driven_collections(commands, SOURCES - {"periodic"})
        self._commands = commands

    def is_view(self, name: str) -> bool:
        return self.declared[name].kind in VIEWS

    def reads_event(self, rule: ir.Rule) -> bool:
        """Return whether a rule reads an event.  Such a rule can fail for one tick only."""
        return bool(_event_atoms(rule, self._ephemeral))

    def user_events(self, program: ir.Program) -> dict[str, str]:
        """Return the collections whose rows are there for one tick only, with the user's names."""
        names = self._event_driven_collections(self._commands, SOURCES - {"periodic"}, ("<=", "<+"))
        found: dict[str, str] = {}
        for name in self.declared:
            if not is_inserted(program, name) and self._protocol_of(name) is None:
                views = name, NEXT + flatten_name(name), f"{LATE}.timely_{flatten_name(name)}"
                found |= dict.fromkeys(names.intersection(views), name)
        return found

    def may_fail_later(self, rule: ir.Rule) -> bool:
        """Return whether a rule can fail in a tick without rows to reject or commands to skip."""
        if _event_atoms(rule, self._prompt) or not self._may_fail(rule):
            return False
        # Never leave out the rows of a snapshot, or other rows that a log has agreed on.
        return self.is_view(rule.head) or not any(
            read_name.startswith(self._logs) for read_name in _collections_read(rule)
        )

    def simple_suspension(self, view: str, own: Iterable[ir.Rule]) -> _Suspension | None:
        """Return how to suspend a view on which no protocol and no replica's state depends."""
        found = _Suspension()
        work = list(own)
        while work:
            rule = work.pop()
            if _collections_read(rule) & self._delivered and self._may_fail(rule):
                return None  # this rule decides whether a log skips a command
            if rule.head in self._parts:
                return None  # a snapshot would lack rows
            found.stopped[rule.name] = rule
            if not self.is_view(rule.head):
                if self._has_log or self._protocol_of(rule.head) is not None:
                    return None
                if self._barrier and self._barrier not in found.views:  # the node is not quiescent
                    found.views.add(self._barrier)
                    work += self.reading[self._barrier]
            elif rule.head not in found.views:
                found.views.add(rule.head)
                work += self.reading[rule.head]
        return found

    def suspension_with_refusals(self, view: str, own: Iterable[ir.Rule]) -> _Suspension | None:
        """Return how to suspend a view that a protocol or a replica's state needs, or None."""
        if self._protocol_of(view) is not None:
            return None
        found = _Suspension()
        work = list(own)
        paused: set[str] = set()
        while work:
            rule = work.pop()
            head = rule.head
            protocol = self._protocol_of(rule.head)
            if rule.name in found.stopped:
                continue
            if head != view and self._is_triggered(rule, paused):
                found.refusing[rule.name] = rule
                continue
            found.stopped[rule.name] = rule
            if head.startswith(self._logs):
                if head.rpartition(".")[2] in ENTRANCES:
                    # Also stop the rules that delete from it.  Otherwise its commands would be sent
                    # again afterwards.
                    if head.endswith(KEEP):
                        forgetting = (
                            deletion for deletion in self.reading[head] if deletion.op == "<-"
                        )
                        found.stopped |= {deletion.name: deletion for deletion in forgetting}
                    continue
                if not self.is_view(head) or head in self._parts:
                    return None
            elif protocol is not None and protocol not in paused:
                paused.add(protocol)
                inside = (name for name in self.declared if name.startswith(protocol))
                work += [deriving_rule for name in inside for deriving_rule in self.deriving[name]]
            if self.is_view(head) and head not in found.views:
                found.views.add(head)
                work += self.reading[head]
        at_once = (rule.head for rule in found.stopped.values() if rule.op == "<=")
        return found if self._same_tick_closure(at_once).isdisjoint(self.rounds) else None

    def refusal_rule(self, rule: ir.Rule, view: str) -> ir.Rule:
        """Return a rule that fails a tick in which `rule` is triggered and `view` is suspended."""
        events = _event_atoms(rule, self._refusable)
        known = {name for atom in events for name in variables_of(atom)}
        tests = (
            literal
            for literal in rule.body
            if isinstance(literal, ir.Condition) and variables_of(literal) <= known
        )
        plain = (replace(atom, args=tuple(map(_plain_or_wildcard, atom.args))) for atom in events)
        body: tuple[ir.Literal, ...] = (ir.Atom(SUSPENDED, (ir.Var("-view"),)), *plain, *tests)
        body += (ir.Condition(ir.Binary("==", ir.Var("-view"), ir.Const(view))),)
        never = ir.Field(ir.TupleExpr((ir.Var("-view"),)), 1, ir.Plain("int"))
        return ir.Rule(f"{rule.name}{NEEDS}{view}", FAILING, (never,), "<=", body, span=rule.span)

    def _may_fail(self, rule: ir.Rule) -> bool:
        if _computes(rule) or _can_conflict(rule, self.declared[rule.head]):
            return True
        # A log's rules pass commands on as `Any`, but their types are right, so the type check
        # cannot fail.
        return not rule.head.startswith(self._logs) and may_fail_on_type(
            rule, self.declared, self._lattices
        )

    def _is_triggered(self, rule: ir.Rule, paused: Set[str]) -> bool:
        """Return whether a rule is triggered by a row that must be refused.

        A non-durable row for a `paused` protocol does not count, because protocols expect lost
        rows.
        """
        return any(
            self.declared[atom.collection].durable or not atom.collection.startswith(tuple(paused))
            for atom in _event_atoms(rule, self._refusable)
        )

    def _protocol_of(self, name: str) -> str | None:
        return next((path for path in self._protocols if name.startswith(path)), None)

    def _same_tick_closure(self, given: Iterable[str]) -> set[str]:
        """Return the `given` collections, and all collections that `<=` rules derive from them."""

        def derived(name: str) -> Iterator[str]:
            return (rule.head for rule in self.reading[name] if rule.op == "<=")

        return {*reachable_from(given, derived)}

    def _event_driven_collections(
        self, commands: Iterable[str], kinds: Set[str], operators: Container[str] = ("<=",)
    ) -> set[str]:
        """Return the collections that are empty unless a tick has certain events.

        These events are rows of the collections `commands`, or of any collection of the `kinds`.
        Rules with the `operators` pass them on.
        """
        names = {
            *commands,
            *(name for name, collection in self.declared.items() if collection.kind in kinds),
        }
        work = list(names)
        while work:
            for head in {rule.head for rule in self.reading[work.pop()]} - names:
                if self.is_view(head) and all(
                    rule.op in operators and _event_atoms(rule, names)
                    for rule in self.deriving[head]
                ):
                    names.add(head)
                    work.append(head)
        return names


def _stream_collections(program: ir.Program, graph: _ViewDependencies) -> set[str]:
    """Return the user's collections that follow from the rows of a stream, if there is one."""
    if not inserted_paths(program):
        return set()
    names = [
        collection.name
        for collection in program.collections
        if collection.fifo
        or outermost_path(collection.name) == LATE
        # A channel with results is FIFO only if some rule waits for its marks.
        or (collection.kind == "channel" and collection.durable)
    ]
    reached = reachable_from(names, lambda name: (rule.head for rule in graph.reading[name]))
    return {name for name in reached if not is_inserted(program, name)}


def _collections_read(rule: ir.Rule) -> set[str]:
    return {literal.collection for literal in rule.body if isinstance(literal, ir.Atom)}


def _event_atoms(rule: ir.Rule, names: Set[str]) -> list[ir.Atom]:
    """Return the positive atoms of a rule for these collections."""
    return [
        literal for literal in rule.body if is_positive(literal) and literal.collection in names
    ]


def _plain_or_wildcard(arg: ir.Expr) -> ir.Expr:
    """Return the argument if it is a variable, a constant or `Here`; otherwise a wildcard."""
    return arg if isinstance(arg, (ir.Var, ir.Const, ir.Here)) else ir.Wild()


def _can_conflict(rule: ir.Rule, head: ir.Collection) -> bool:
    if rule.op == "<-" or not any(column.key for column in head.columns):
        return False
    return not all(
        column.key or isinstance(column.type, ir.Lattice) or isinstance(arg, ir.Aggregate)
        for column, arg in zip(head.columns, rule.args, strict=True)
    )


@once_per_rule
def _computes(rule: ir.Rule) -> bool:
    return any(map(_is_computation, walk_expressions(rule)))


def _is_computation(part: ir.HeadArg) -> bool:
    match part:
        case ir.Binary(op):
            return op not in (*COMPARISONS, "and", "or")
        case ir.Aggregate():
            return part.kind.can_fail
    return isinstance(part, (ir.Call, ir.Method, ir.Field, ir.Unary))


def _guarded_rules(program: ir.Program, found: Mapping[str, _Suspension]) -> Iterator[ir.Rule]:
    """Yield the rules of the program, each with a condition for every view that stops it."""
    stopped_by: dict[str, list[ir.Atom]] = defaultdict(list)
    for view, suspension in found.items():
        for name in suspension.stopped:
            stopped_by[name].append(ir.Atom(SUSPENDED, (ir.Const(view),), negated=True))
    for rule in program.rules:
        tests = stopped_by.get(rule.name)
        yield replace(rule, body=(*rule.body, *tests)) if tests else rule


def _for_missed_rows(
    program: ir.Program, graph: _ViewDependencies, found: Mapping[str, _Suspension]
) -> Iterator[ir.Rule]:
    """Yield the rules that drop each event which a rule misses, because a view is suspended."""
    if DROPPED not in graph.declared:
        return
    events = graph.user_events(program)
    for view, suspension in found.items():
        reason = f"missed: a rule that reads it was left out, because {view} was suspended"
        atoms = (
            atom for rule in suspension.stopped.values() for atom in _event_atoms(rule, {*events})
        )
        for name in sorted({atom.collection for atom in atoms} - suspension.views):
            row = tuple(
                ir.Var(f"cell_{position}") for position in range(len(graph.declared[name].columns))
            )
            why = ir.Const(reason), ir.Const("missed")
            entry = ir.TupleExpr((ir.Const(0), ir.Const(events[name]), ir.TupleExpr(row), *why))
            body = ir.Atom(SUSPENDED, (ir.Const(view),)), ir.Atom(name, row)
            yield ir.Rule(f"{view} misses {name}", DROPPED, (entry, ir.Const(1)), "<=", body)


def _suspension_state_rules(
    graph: _ViewDependencies, needed: Iterable[str], brief: Iterable[str]
) -> Iterator[ir.Rule]:
    """Yield the rules that say which views are suspended."""

    def rule(head: str, view: ir.Expr, op: ir.Operator, *body: ir.Literal) -> ir.Rule:
        return ir.Rule(f"{head} {next(numbers)}", head, (view,), op, body)

    def any_row(name: str) -> ir.Atom:
        return ir.Atom(name, (ir.Wild(),) * len(graph.declared[name].columns))

    numbers = count()
    view = ir.Var("view")
    held, suspend, resume = (ir.Atom(name, (view,)) for name in (HELD, SUSPEND, RESUME))
    yield rule(HELD, view, "<=", suspend)
    yield rule(HELD, view, "<-", held, resume)
    yield rule(TRIED, view, "<=", resume)
    yield rule(SUSPENDED, view, "<=", held, ir.Atom(TRIED, (view,), negated=True))
    for name in map(ir.Const, brief):
        yield rule(HELD, name, "<-", ir.Atom(HELD, (name,)))
    is_needed = [ir.Binary("==", view, ir.Const(name)) for name in needed]
    if is_needed:
        test = ir.Condition(reduce(partial(ir.Binary, "or"), is_needed))
        for round_ in map(any_row, graph.rounds):
            yield rule(TRIED, view, "<=", held, test, round_, replace(suspend, negated=True))
        for step in map(any_row, (*graph.rounds, *graph.steps)):
            yield rule(HELD, view, "<-", held, test, step)
