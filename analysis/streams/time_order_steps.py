"""Decides whether a queue in the order of time can fold, and finds what one row does to the state.

    total(k, v) <+ sent(_, k, v, _) & notin(total(k, _))
    total(k, n + v) <+- sent(_, k, v, _) & total(k, n)

Here, each row of `sent` touches only the row of `total` with the key `k`.  That key is the row's
*slot*, and rows with different slots commute.  Each write becomes a `Write`: a test and some
values, as expressions over the delivered row and the rows in its slot.

A rule is *triggered* if it reads a delivered row, directly or through scratches.  A *state table*
is one whose rows such a rule reads, replaces or deletes.  Whatever this file cannot express raises
`CannotFold`, and the queue then delivers its rows one by one.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from itertools import product
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.streams.time_order_queue import delivery
from bloomish.analysis.streams.wait_insertion import BOOL, NEUTRAL, STR, WILD, YES
from bloomish.checks.change_log_lookup import declared_change_logs
from bloomish.checks.ephemeral_collections import SOURCES, is_volatile
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.expression_rewriting import transform_expr
from bloomish.ir.inserted_waits import (
    LATER,
    MODULES,
    NEXT,
    ORDER,
    SHOWN,
    flatten_name,
    inserted_paths,
    is_inserted,
    outermost_path,
    reclaim_module_path,
)
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import LEAVES, atoms_of, mentions, variables_of

TIME = ir.Var("-time")
UNKNOWN = WILD
"""Stands for a value that no expression over the delivered row and its slot gives."""
MOST_CASES = 32
"""In how many ways a rule may follow from a delivered row."""
MOST_TABLES = 4
"""A slot may have or lack a row of each state table, and each combination needs a rule."""
FILLERS: Mapping[ir.Type, object] = NEUTRAL | {
    STR: "",
    BOOL: False,
    ir.Plain("bytes"): b"",
    ir.Plain("Address"): "",
}


BOUNDS = {f"{MODULES}:Rising": "passed", f"{MODULES}:Frontier": "frontier"}
"""For each module that a queue may wait for: the collection with its bound."""
EDITED = "the inserted rules were edited"


class CannotFold(Exception):
    """Why a queue delivers the rows of a key one by one."""


class Entry(NamedTuple):
    """An input or a channel whose rows go through the queue."""

    label: str
    rank: int
    submit: ir.Rule
    delivered: str
    """The view from which the rules read its rows."""
    cells: tuple[ir.Var, ...]
    """A variable for each column but the address of a channel.  One of them is `TIME`."""


class StateTable(NamedTuple):
    """A state table, and the variables for the row that it has in a slot."""

    name: str
    key_width: int
    has_row: ir.Var
    values: tuple[ir.Var, ...]


class Write(NamedTuple):
    """Says that a row of an entry changes the row of a table in its slot, if `test` holds."""

    entry: Entry
    table: StateTable
    op: ir.Operator
    test: ir.Expr
    values: tuple[ir.Expr, ...]


@dataclass(frozen=True)
class Steps:
    """What the rules behind a queue do with one row."""

    frontier: ir.Rule
    """The rule that derives the frontier of the queue from the `BOUNDS`."""
    entries: Sequence[Entry]
    tables: Mapping[str, StateTable]
    slots: Mapping[str, tuple[ir.Expr, ...]]
    """For the label of each entry: the slot of a row."""
    slot_types: Sequence[ir.Type]
    types: Mapping[str, ir.Type]
    """The type of each variable of the entries and the tables."""
    writes: Sequence[Write]
    scratches: Sequence[ir.Collection]
    """The scratches that triggered rules derive."""
    readers: Sequence[ir.Rule]
    """The triggered rules that write no state table."""


class _Case(NamedTuple):
    """One way in which a row of an entry leads to a row of a collection."""

    entry: Entry
    tests: tuple[ir.Expr, ...]
    values: tuple[ir.Expr, ...]


def find_steps(program: ir.Program) -> Steps:
    """Return the steps of a coordinated program that has a queue.  May raise CannotFold."""
    return _StepFinder(program).find()


def filler(type_: ir.Type) -> ir.Const:
    """Return a value for a column that a row does not use.  Raise CannotFold if there is none."""
    if isinstance(type_, ir.Plain) and (type_.choices or type_.name == "Optional"):
        return ir.Const(next(iter(type_.choices), None))
    if type_ not in FILLERS:
        raise CannotFold("a column is a tuple, a list, a lattice, or of a rare type")
    return ir.Const(FILLERS[type_])


def all_of(tests: Iterable[ir.Expr]) -> ir.Expr:
    return reduce(lambda left, right: ir.Binary("and", left, right), [*tests] or [YES])


def any_of(tests: Iterable[ir.Expr]) -> ir.Expr:
    return reduce(lambda left, right: ir.Binary("or", left, right), [*tests] or [ir.Const(False)])


class _StepFinder:
    def __init__(self, program: ir.Program) -> None:
        self._program = program
        self._checker = RuleChecker(program)
        self._declared = {collection.name: collection for collection in program.collections}
        self._makers = defaultdict[str, list[ir.Rule]](list)
        self._readers = defaultdict[str, list[ir.Rule]](list)
        for rule in program.rules:
            self._makers[rule.head].append(rule)
            for name in dict.fromkeys(atom.collection for atom in atoms_of(rule)):
                self._readers[name].append(rule)
        self._types: dict[str, ir.Type] = {}
        self._tables: dict[str, StateTable] = {}
        self._slots: dict[str, tuple[ir.Expr, ...]] = {}
        self._events: list[str] = []
        self._cases: dict[str, list[_Case] | None] = {}
        """The cases of each event.  They are None while they are being found."""

    def find(self) -> Steps:
        if any(guard.ordered and guard.scope != ORDER for guard in self._program.guards):
            raise CannotFold("the role also has a log or another queue")
        entries = [*map(self._entry, self._makers[f"{ORDER}.submit"])]
        if len(self._readers[f"{ORDER}.deliver"]) != len(entries):
            raise CannotFold(EDITED)
        triggered = self._triggered_rules(entries)
        self._find_state_tables(triggered)
        for name in dict.fromkeys(rule.head for rule in triggered):
            self._check_head(name, triggered)
        writes: list[Write] = []
        for rule in triggered:
            cases = self._rule_cases(rule)
            if rule.head in self._tables:
                writes += (self._write(rule, case) for case in cases)
        for entry in entries:
            if entry.label not in self._slots:
                raise CannotFold(f"{entry.label} touches no table whose rows change")
        slot_types = {
            tuple(column.type for column in self._declared[name].columns[: table.key_width])
            for name, table in self._tables.items()
        }
        if len(slot_types) > 1 or len(self._tables) > MOST_TABLES:
            raise CannotFold(f"{', '.join(self._tables)} have different keys, or are too many")
        return Steps(
            self._frontier_rule(),
            entries,
            self._tables,
            self._slots,
            slot_types.pop(),
            self._types,
            writes,
            [self._declared[name] for name in self._events[len(entries) :]],
            [rule for rule in triggered if rule.head not in self._tables],
        )

    # -- entries, triggered rules and state tables

    def _frontier_rule(self) -> ir.Rule:
        modules = (module for module in self._program.modules if module.source in BOUNDS)
        bounds = {f"{module.path}.{BOUNDS[module.source]}" for module in modules}
        match self._makers[f"{ORDER}.frontier"]:
            case [rule] if all(atom.collection in bounds for atom in atoms_of(rule)):
                return rule
        raise CannotFold(EDITED)

    def _entry(self, submit: ir.Rule) -> Entry:
        source = atoms_of(submit)[0]
        if source.collection.startswith(LATER):
            raise CannotFold("a timer may fall between two rows")
        match submit.args[1]:  # see `insert_queue`
            case ir.TupleExpr((time, ir.Const(int(rank)), ir.Const(str(label)), *row)) if (
                label not in declared_change_logs(self._program)
            ):
                delivered = self._declared[NEXT + flatten_name(label)]
            case _:
                raise CannotFold("the rows are those of a change log")
        if submit.body != (source,) or [*source.args[-len(row) :]] != row or time not in row:
            raise CannotFold(EDITED)
        values, body = delivery(label, delivered.columns[-len(row) :])
        makers = [([*rule.args[-len(row) :]], rule.body) for rule in self._makers[delivered.name]]
        if makers != [(values, body)]:
            raise CannotFold(EDITED)
        cells = tuple(
            TIME if cell == time else ir.Var(f"-cell_{rank}_{place}")
            for place, cell in enumerate(row)
        )
        self._declare_variables(cells, delivered.columns[-len(cells) :])
        entry = Entry(label, rank, submit, delivered.name, cells)
        address = (ir.Here(),) * (len(delivered.columns) - len(cells))
        self._cases[delivered.name] = [_Case(entry, (), (*address, *cells))]
        return entry

    def _declare_variables(self, variables: Sequence[ir.Var], columns: Sequence[ir.Column]) -> None:
        for variable, column in zip(variables, columns, strict=True):
            filler(column.type)
            self._types[variable.name] = column.type

    def _triggered_rules(self, entries: Sequence[Entry]) -> list[ir.Rule]:
        events = self._events = [entry.delivered for entry in entries]
        found: dict[ir.Rule, None] = {}
        for name in events:
            for rule in self._readers[name]:
                found[rule] = None
                if self._declared[rule.head].kind == "scratch" and rule.head not in events:
                    events.append(rule.head)
        for rule in found:
            if is_volatile(rule) or mentions(rule, ir.Aggregate):
                raise CannotFold(f"{rule.name} has an aggregate, or asks for the clock or chance")
            if any(atom.negated and atom.collection.startswith(NEXT) for atom in atoms_of(rule)):
                raise CannotFold(f"{rule.name} asks whether a row of the queue is absent")
            if not any(is_positive(atom) and atom.collection in events for atom in rule.body):
                raise CannotFold(f"{rule.name} acts in each tick without a row")
        return [*found]

    def _find_state_tables(self, triggered: Sequence[ir.Rule]) -> None:
        changing = self._changing_collections().difference(self._events)
        heads = {rule.head for rule in triggered}
        for rule in triggered:
            names = [atom.collection for atom in atoms_of(rule) if atom.collection in changing]
            for name in names + [rule.head] * (rule.op in ("<-", "<+-")):
                declared = self._declared[name]
                if declared.kind != "table" or name not in heads:
                    raise CannotFold(f"{rule.name} reads {name}, which other rules change")
                if name in self._tables:
                    continue
                stem = f"-state_{len(self._tables)}"
                width = sum(column.key for column in declared.columns) or len(declared.columns)
                values = tuple(ir.Var(f"{stem}_{at}") for at in range(width, len(declared.columns)))
                self._declare_variables(values, declared.columns[width:])
                self._types[stem] = BOOL
                self._tables[name] = StateTable(name, width, ir.Var(stem), values)

    def _changing_collections(self) -> set[str]:
        program = self._program
        names = [name for name, declared in self._declared.items() if declared.kind in SOURCES]
        names += (rule.head for rule in program.rules if rule.op != "<=" or is_volatile(rule))
        names += (facts.collection for facts in program.facts if facts.at is not None)
        for name in names:
            names += {rule.head for rule in self._readers[name]}.difference(names)
        return {*names}

    def _check_head(self, name: str, triggered: Sequence[ir.Rule]) -> None:
        """Raise CannotFold if something could tell a batch from its single rows, by this head."""
        declared = self._declared[name]
        if declared.kind not in ("scratch", "table"):
            raise CannotFold(f"{name} hands out the result of each row in a tick of its own")
        for rule in self._makers[name]:
            if rule not in triggered:
                is_own = name in self._events or name in self._tables
                if (is_own or rule.op in ("<-", "<+-")) and not self._reclaims(rule):
                    raise CannotFold(f"{rule.name} changes {name} without a row")
            elif rule.op == "<=" and name in self._tables:
                raise CannotFold(f"{rule.name} changes {name} within the tick that reads it")
            elif rule.op != "<=" and name in self._events:
                raise CannotFold(f"{rule.name} delays its rows by a tick")
        if name in self._events:
            merges = any(isinstance(column.type, ir.Lattice) for column in declared.columns)
            if merges or any(facts.collection == name for facts in self._program.facts):
                raise CannotFold(f"{name} has facts, or a lattice")
            return
        views = [name]
        for view in views:
            for rule in self._readers[view]:
                head = self._declared[rule.head]
                if head.sink:
                    raise CannotFold(f"the sink of {head.name} gets each result in its turn")
                if rule in triggered or self._reclaims(rule) or self._is_in_a_wait(head.name):
                    continue
                if not (head.kind == "scratch" or head.final) or rule.op != "<=":
                    shown = name.removeprefix(SHOWN)
                    raise CannotFold(f"{rule.name} may see each single change of {shown}")
                views += {head.name}.difference(views)

    def _reclaims(self, rule: ir.Rule) -> bool:
        """Return whether a rule deletes the rows of closed windows, or of partial results."""
        path = reclaim_module_path(rule.head)
        reads_it = any(outermost_path(atom.collection) == path for atom in atoms_of(rule))
        return rule.op == "<-" and reads_it and path in inserted_paths(self._program)

    def _is_in_a_wait(self, name: str) -> bool:
        """Return whether a collection serves a waiting rule, which sees only closed windows."""
        return is_inserted(self._program, name) and outermost_path(name) != ORDER

    # -- rules as expressions

    def _event_cases(self, name: str) -> list[_Case]:
        if name not in self._cases:
            self._cases[name] = None
            makers = self._makers[name]
            self._cases[name] = [case for rule in makers for case in self._rule_cases(rule)]
        if (cases := self._cases[name]) is None:
            raise CannotFold(f"{name} is recursive")
        return cases

    def _rule_cases(self, rule: ir.Rule) -> list[_Case]:
        events = [
            atom for atom in atoms_of(rule) if not atom.negated and atom.collection in self._events
        ]
        cases = []
        for chosen in product(*(self._event_cases(atom.collection) for atom in events)):
            if len({case.entry.label for case in chosen}) == 1:  # a step has one row
                cases.append(self._case(rule, [*zip(events, chosen, strict=True)]))
            if len(cases) > MOST_CASES:
                raise CannotFold(f"{rule.name} follows from a row in too many ways")
        if not cases:
            raise CannotFold(f"{rule.name} needs two rows of the queue at once")
        return cases

    def _case(self, rule: ir.Rule, events: Sequence[tuple[ir.Atom, _Case]]) -> _Case:
        """Return what a rule derives if each atom of an event has the row of one case."""
        entry = events[0][1].entry
        tests = [test for _, case in events for test in case.tests]
        pairs = [pair for atom, case in events for pair in zip(atom.args, case.values, strict=True)]
        for atom in filter(is_positive, rule.body):
            if table := self._tables.get(atom.collection):
                tests.append(table.has_row)
                pairs += zip(atom.args[table.key_width :], table.values, strict=True)
        known = self._bind(rule, pairs)
        tests += self._equalities(pairs, known)
        for literal in rule.body:
            if isinstance(literal, ir.Condition):
                tests.append(self._typed(_substitute(literal.test, known), BOOL))
            elif isinstance(literal, ir.Atom) and (table := self._tables.get(literal.collection)):
                self._check_slot(rule, entry, table, literal.args, known)
                if literal.negated:
                    row = zip(literal.args[table.key_width :], table.values, strict=True)
                    matches = all_of([table.has_row, *self._equalities(row, known)])
                    tests.append(ir.Unary("not", matches))
            elif all(literal != atom for atom, _ in events):
                tests.append(UNKNOWN)
        args = [arg for arg in rule.args if not isinstance(arg, ir.Aggregate)]
        if table := self._tables.get(rule.head):
            self._check_slot(rule, entry, table, args, known)
            if rule.op == "<-":
                row = zip(args[table.key_width :], table.values, strict=True)
                return _Case(entry, (*tests, *self._equalities(row, known)), ())
        values = (
            self._typed(_substitute(arg, known), column.type)
            for arg, column in zip(args, self._declared[rule.head].columns, strict=True)
        )
        return _Case(entry, tuple(dict.fromkeys(tests)), tuple(values))

    def _bind(self, rule: ir.Rule, pairs: Iterable[tuple[ir.Expr, ir.Expr]]) -> dict[str, ir.Expr]:
        """Return the values that variables get from `pairs`, and then from equalities."""
        known: dict[str, ir.Expr] = {}
        for arg, value in pairs:
            if isinstance(arg, ir.Var):
                known.setdefault(arg.name, value)
        types = self._checker.infer_variable_types(rule)
        tests = [literal.test for literal in rule.body if isinstance(literal, ir.Condition)]
        for test in tests * len(tests):
            for name, value in possible_assignments(test):
                if name not in known and variables_of(value) <= known.keys():
                    known[name] = self._typed(_substitute(value, known), types[name])
        return known

    def _equalities(
        self, pairs: Iterable[tuple[ir.Expr, ir.Expr]], known: Mapping[str, ir.Expr]
    ) -> Iterator[ir.Expr]:
        """Yield the tests under which the arguments of an atom match the values of a row."""
        for arg, value in pairs:
            if not isinstance(arg, LEAVES):  # it may fail where a chain of tests would skip it
                yield UNKNOWN
            elif arg == WILD or (value != UNKNOWN and _substitute(arg, known) == value):
                continue
            elif value == UNKNOWN:
                yield UNKNOWN
            else:
                type_ = self._checker.type_of(value, self._types)
                yield ir.Binary("==", self._typed(_substitute(arg, known), type_), value)

    def _typed(self, value: ir.Expr, type_: ir.Type) -> ir.Expr:
        """Return a value if it has exactly this type.  A column would convert any other."""
        if mentions(value, ir.Wild):
            return UNKNOWN
        try:
            return value if self._checker.type_of(value, self._types) == type_ else UNKNOWN
        except TypeMismatch:  # only the other conditions of its rule give it a type
            return UNKNOWN

    def _check_slot(
        self,
        rule: ir.Rule,
        entry: Entry,
        table: StateTable,
        args: Sequence[ir.Expr],
        known: Mapping[str, ir.Expr],
    ) -> None:
        """Raise CannotFold unless the key in `args` is the slot of the entry's row."""
        columns = self._declared[table.name].columns[: table.key_width]
        key = tuple(
            self._typed(_substitute(arg, known), column.type)
            for arg, column in zip(args, columns, strict=False)
        )
        cells = {cell.name for cell in entry.cells}
        if UNKNOWN in key or not variables_of(ir.TupleExpr(key)) <= cells:
            raise CannotFold(f"in {rule.name}, the row does not give the key of {table.name}")
        if self._slots.setdefault(entry.label, key) != key:
            raise CannotFold(f"a row of {entry.label} touches several keys, as in {rule.name}")

    def _write(self, rule: ir.Rule, case: _Case) -> Write:
        table = self._tables[rule.head]
        if any(mentions(part, ir.Wild) for part in (*case.tests, *case.values)):
            raise CannotFold(
                f"what {rule.name} writes needs a join, `each` or the conversion of a type"
            )
        return Write(case.entry, table, rule.op, all_of(case.tests), case.values[table.key_width :])


def _substitute(expression: ir.Expr, known: Mapping[str, ir.Expr]) -> ir.Expr:
    def change(part: ir.Expr) -> ir.Expr | None:
        return known.get(part.name, UNKNOWN) if isinstance(part, ir.Var) else None

    return transform_expr(expression, change)
