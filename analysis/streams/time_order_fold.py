"""Lets a queue in the order of time apply all rows behind a new mark in the tick of that mark.

    batch(k, time, v) <= bound(b) & sent(_, k, v, time) & (time < b)      # and the same for `held`
    ranked(k, index((time, v), per=k), time, v) <= batch(k, time, v)
    state(k, 0, True, n) <= ranked(k, 0, _, _) & total(k, n)
    state(k, r + 1, True, when(has, n + v, v)) <= state(k, r, has, n) & ranked(k, r, _, v)
    total(k, n) <+- state(k, r, True, n) & notin(ranked(k, r, _, _))

Each triggered rule that writes no state gets a copy, which reads `ranked` and `state` step by step.
`time_order_steps.py` has the conditions, and the words.

These are runtime rules: they store nothing, so no plan and no store has them.  The queue and the
user's rules stay.  A fold fails whenever one of its rows would fail alone.  The node then takes
that tick again with a row in `UNFOLD`, and the queue delivers the same rows one by one.

The queue also takes over if the waiting rows behind a watermark have more than a million values.
No node folds while it has suspended a view, or records a trace.  Nor does the simulator.  So `why`
can show each row's tick.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import product

from bloomish import ir
from bloomish.analysis.streams.time_order_queue import delivery
from bloomish.analysis.streams.time_order_steps import (
    TIME,
    CannotFold,
    Entry,
    StateTable,
    Steps,
    all_of,
    any_of,
    filler,
    find_steps,
)
from bloomish.analysis.streams.wait_insertion import (
    BOOL,
    INT,
    WILD,
    YES,
    make_atom,
    make_cast,
    make_comparison,
    wildcard_atom,
)
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.inserted_waits import COMMAND, ORDER, inserted_paths
from bloomish.ir.walk import atoms_of

FOLD = "-fold"
UNFOLD = f"{FOLD}.unfold"
"""The input that keeps one tick from folding."""
MARKED, FRONTIER, BOUND, BATCH, RANKED, STATE = (
    f"{FOLD}.{name}" for name in ("marked", "frontier", "bound", "batch", "ranked", "state")
)
HELD = f"{ORDER}.held"
ANY = ir.Plain("Any")
RANK = ir.Var("-rank")
ENTRY = ir.Var("-entry")
LIMIT = ir.Var("-bound")
NO = ir.Const(False)
ZERO = ir.Const(0)
ONE = ir.Const(1)


def why_not_folded(program: ir.Program) -> str:
    """Return why the queue of a program cannot fold.  Return "" if it can, or if there is none."""
    try:
        if ORDER in inserted_paths(program):
            find_steps(program)
    except CannotFold as why:
        return str(why)
    return ""


def with_fold(
    program: ir.Program, planned: ir.Program, pausing: str, most: int
) -> ir.Program | None:
    """Return a program whose queue folds, or None if its queue cannot.

    `planned` is the same program without other runtime rules.  No tick folds while the collection
    `pausing` has a row.  The program need not have that collection.  Nor does a tick fold more
    than `most` waiting rows; the queue delivers these.
    """
    try:
        steps = find_steps(planned)
    except CannotFold:
        return None
    builder = _FoldBuilder(program, steps)
    builder.add_bound(pausing, most)
    builder.add_batch()
    builder.add_states()
    builder.add_readers()
    collections = (*program.collections, *builder.collections)
    return replace(program, collections=collections, rules=tuple(builder.rules.values()))


class _FoldBuilder:
    def __init__(self, program: ir.Program, steps: Steps) -> None:
        self.collections: list[ir.Collection] = []
        self.rules = {rule.name: rule for rule in program.rules}
        self._declared = {collection.name: collection for collection in program.collections}
        self._steps = steps
        self._tables = [*steps.tables.values()]
        self._time_type = steps.types[TIME.name]
        self._slot = [ir.Var(f"-slot_{place}") for place in range(len(steps.slot_types))]
        cells = (cell for entry in steps.entries for cell in entry.cells if cell != TIME)
        self._row = [TIME, ENTRY, *cells] if len(steps.entries) > 1 else [TIME, *cells]
        """The columns of all entries side by side.  They sort as the commands of the queue do."""
        self._state = [cell for table in self._tables for cell in (table.has_row, *table.values)]

    def _declare(self, name: str, *types: ir.Type, kind: ir.Kind = "scratch") -> None:
        self.collections.append(ir.Collection(name, kind, _columns(types)))

    def _declare_per_step(self, name: str, columns: Sequence[ir.Column], has_key: bool) -> None:
        """Declare a scratch whose rows begin with a slot and a rank."""
        pairs = zip((*self._slot, RANK), (*self._steps.slot_types, INT), strict=True)
        step = (ir.Column(variable.name, type_, has_key) for variable, type_ in pairs)
        self.collections.append(ir.Collection(name, "scratch", (*step, *columns)))

    def _add(
        self, head: str, args: Sequence[ir.HeadArg], *body: ir.Literal, op: ir.Operator = "<="
    ) -> None:
        name = f"{FOLD} {len(self.rules)}"
        self.rules[name] = ir.Rule(name, head, tuple(args), op, body)

    # -- which rows are folded

    def add_bound(self, pausing: str, most: int) -> None:
        """Derive the frontier of the next tick, if a mark arrives while the queue is idle."""
        self._declare(UNFOLD, BOOL, kind="input")
        self._declare(MARKED, BOOL)
        self._declare(FRONTIER, ANY)
        self._declare(BOUND, self._time_type)
        frontier = self._steps.frontier
        ahead = {atom.collection: self._ahead(atom.collection) for atom in atoms_of(frontier)}
        self._add(FRONTIER, frontier.args, *with_renamed_reads(frontier, ahead).body)
        obstacles = [make_atom(UNFOLD, WILD), make_atom(f"{ORDER}.ripe", WILD, WILD)]
        obstacles.append(self._too_many(most))
        if pausing in self._declared:
            obstacles.append(wildcard_atom(pausing, self._declared[pausing]))
        free = (replace(atom, negated=True) for atom in obstacles)
        self._add(BOUND, [make_cast(TIME, self._time_type)], make_atom(FRONTIER, TIME), *free)

    def _too_many(self, most: int) -> ir.Atom:
        """Return an atom that holds if more than `most` waiting rows are below the frontier."""
        held, below, too_many = (f"{FOLD}.{name}" for name in ("held", "below", "too_many"))
        for name in (held, below, too_many):
            self._declare(name, INT)
        rows, count = ir.Var("rows"), ir.Aggregate("count")
        is_many = make_comparison(rows, ">", ir.Const(most))
        self._add(held, [count], make_atom(HELD, WILD, WILD))
        self._add(
            below,
            [count],
            make_atom(held, rows),  # so a short queue is not read twice
            is_many,
            make_atom(FRONTIER, TIME),
            make_comparison(LIMIT, "==", make_cast(TIME, self._time_type)),
            make_atom(HELD, WILD, COMMAND),
            make_comparison(ir.Field(COMMAND, 0, self._time_type), "<", LIMIT),
        )
        self._add(too_many, [rows], make_atom(below, rows), is_many)
        return make_atom(too_many, WILD)

    def _ahead(self, bound: str) -> str:
        """Return a view with the rows that a bound will have, once this tick's marks are stored.

        The bound is `passed` of the module `Rising`, or `frontier` of the module `Frontier`.
        """
        path, _, own = bound.rpartition(".")
        marks, latest, silent, least = (
            f"{FOLD}.{word}_{path}" for word in ("marks", "latest", "silent", "least")
        )
        node = ir.Var("node")
        of_input = own == "passed"
        stored = make_atom(bound if of_input else f"{path}.marks", node, TIME)
        node_type = self._declared[stored.collection].columns[0].type
        self._declare(marks, node_type, ANY)
        self._declare(latest, node_type, ANY)
        new = make_atom(f"{path}.greatest", TIME)
        if not of_input:
            new = make_atom(f"{path}.newest", node, TIME)
        self._add(MARKED, [YES], new)
        self._add(marks, [ZERO if of_input else node, TIME], new)
        self._add(marks, [node, TIME], make_atom(MARKED, WILD), stored)
        self._add(latest, [node, ir.Aggregate("max", TIME)], make_atom(marks, node, TIME))
        if of_input:
            return latest
        producer = make_atom(f"{path}.producers", node)
        unheard = make_atom(marks, node, WILD, negated=True)
        self._declare(silent, node_type)
        self._declare(least, ANY)
        self._add(silent, [node], make_atom(MARKED, WILD), producer, unheard)
        heard = make_atom(latest, node, TIME), producer, make_atom(silent, WILD, negated=True)
        self._add(least, [ir.Aggregate("min", TIME)], *heard)
        return least

    def add_batch(self) -> None:
        """Rank the rows below the bound.  Those that arrive in this tick are never held."""
        steps = self._steps
        types = [INT if cell == ENTRY else steps.types[cell.name] for cell in self._row]
        self._declare(BATCH, *steps.slot_types, *types)
        self._declare_per_step(RANKED, _columns(types), has_key=True)
        bound = make_atom(BOUND, LIMIT)
        held = make_atom(HELD, ir.Var("key"), COMMAND)
        is_ripe = make_comparison(ir.Field(COMMAND, 0, self._time_type), "<", LIMIT)
        self._add(HELD, held.args, bound, held, is_ripe, op="<-")
        for entry in steps.entries:
            head = [*steps.slots[entry.label], *self._row_of(entry, [*map(filler, types)])]
            columns = _columns(steps.types[cell.name] for cell in entry.cells)
            values, (_, is_own) = delivery(entry.label, columns)
            pairs = zip(entry.cells, values, strict=True)
            cells = (make_comparison(cell, "==", value) for cell, value in pairs)
            self._add(BATCH, head, bound, held, is_ripe, is_own, *cells)
            source = atoms_of(entry.submit)[0]
            address = [WILD] * (len(source.args) - len(entry.cells))
            arrived = make_atom(source.collection, *address, *entry.cells)
            self._add(BATCH, head, bound, arrived, make_comparison(TIME, "<", LIMIT))
            submit = self.rules[entry.submit.name]
            is_later = make_comparison(source.args[arrived.args.index(TIME)], ">=", LIMIT)
            self._add(submit.head, submit.args, bound, *submit.body, is_later)
            no_bound = make_atom(BOUND, WILD, negated=True)
            self.rules[submit.name] = replace(submit, body=(*submit.body, no_bound))
        per = self._slot[0] if len(self._slot) == 1 else ir.TupleExpr(tuple(self._slot))
        rank = ir.Aggregate("index", ir.TupleExpr(tuple(self._row)), per)
        self._add(
            RANKED, [*self._slot, rank, *self._row], make_atom(BATCH, *self._slot, *self._row)
        )

    def _row_of(
        self, entry: Entry, others: Sequence[ir.Expr] = (), args: Sequence[ir.Expr] = ()
    ) -> list[ir.Expr]:
        """Return a row with `args` for the columns of an entry, and `others` for all others."""
        own = dict(zip(entry.cells, args or entry.cells, strict=True))
        own[ENTRY] = ir.Const(entry.rank)
        pairs = zip(self._row, others or [WILD] * len(self._row), strict=True)
        return [own.get(cell, other) for cell, other in pairs]

    # -- the state of each slot

    def add_states(self) -> None:
        """Derive the state before each row of a slot, and store the state after the last one."""
        steps = self._steps
        slot = self._slot
        anything = [WILD] * len(self._row)
        types = (steps.types[cell.name] for cell in self._state)
        self._declare_per_step(STATE, _columns(types), has_key=True)
        for present in product((True, False), repeat=len(self._tables)):
            first: list[ir.Expr] = []
            body = [make_atom(RANKED, *slot, ZERO, *anything)]
            for table, has_row in zip(self._tables, present, strict=True):
                fillers = (filler(steps.types[value.name]) for value in table.values)
                first += (YES, *table.values) if has_row else (NO, *fillers)
                values = table.values if has_row else [WILD] * len(table.values)
                body.append(make_atom(table.name, *slot, *values, negated=not has_row))
            self._add(STATE, [*slot, ZERO, *first], *body)
        for entry in steps.entries:
            after: list[ir.Expr] = []
            step: list[ir.Literal] = [
                make_atom(STATE, *slot, RANK, *self._state),
                make_atom(RANKED, *slot, RANK, *self._row_of(entry)),
            ]
            for table in self._tables:
                after += self._after_step(entry, table, step)
            self._add(STATE, [*slot, ir.Binary("+", RANK, ONE), *after], *step)
        is_last = make_atom(RANKED, *slot, RANK, *anything, negated=True)
        for table in self._tables:
            row = [*slot, *table.values]
            last = self._state_atom(table, YES, table.values)
            self._add(table.name, row, last, is_last, op="<+-" if table.values else "<+")
            if any(write.table == table and write.op == "<-" for write in steps.writes):
                gone = self._state_atom(table, NO, [WILD] * len(table.values))
                self._add(table.name, row, gone, is_last, make_atom(table.name, *row), op="<-")

    def _after_step(self, entry: Entry, table: StateTable, body: list[ir.Literal]) -> list[ir.Expr]:
        """Return the state of a table after a row.  Add the literals that it needs to `body`."""
        puts = []
        deletions = []
        for number, write in enumerate(self._steps.writes):
            if write.entry == entry and write.table == table:
                fires = ir.Var(f"-fires_{number}")
                body.append(make_comparison(fires, "==", write.test))
                if write.op == "<-":
                    deletions.append(fires)
                else:
                    puts.append((fires, write))
        stays: ir.Expr = table.has_row
        if deletions:
            stays = all_of([stays, ir.Unary("not", any_of(deletions))])
        values: list[ir.Expr] = [*table.values]
        conflicts = []
        for place, (fires, write) in enumerate(puts if values else ()):
            values = [ir.When(fires, *pair) for pair in zip(write.values, values, strict=True)]
            conflicts += [all_of([fires, earlier]) for earlier, _ in puts[:place]]
            if write.op == "<+":
                pairs = zip(write.values, table.values, strict=True)
                differs = any_of(ir.Binary("!=", *pair) for pair in pairs)
                conflicts.append(all_of([fires, stays, differs]))
        if conflicts:  # the fold fails, and the queue finds out whether the row does
            divisor = ir.When(any_of(conflicts), ZERO, ONE)
            body.append(make_comparison(ir.Binary("//", ONE, divisor), "==", ONE))
        return [any_of([stays, *(fires for fires, _ in puts)]), *values]

    def _state_atom(
        self, table: StateTable, has_row: ir.Expr, values: Sequence[ir.Expr]
    ) -> ir.Atom:
        own = {table.has_row: has_row, **dict(zip(table.values, values, strict=True))}
        return make_atom(STATE, *self._slot, RANK, *(own.get(cell, WILD) for cell in self._state))

    # -- the other triggered rules

    def add_readers(self) -> None:
        """Copy the rules that write no state.  The copy of a scratch has the rows of each step."""
        steps = self._steps
        step = [*self._slot, RANK]
        for scratch in steps.scratches:
            has_key = any(column.key for column in scratch.columns)
            self._declare_per_step(_copy_of(scratch.name), scratch.columns, has_key)
        for rule in steps.readers:
            body = [part for literal in rule.body for part in self._in_a_step(literal)]
            if self._declared[rule.head] in steps.scratches:
                self._add(_copy_of(rule.head), [*step, *rule.args], *body)
            else:
                self._add(rule.head, rule.args, *body, op=rule.op)

    def _in_a_step(self, literal: ir.Literal) -> Iterator[ir.Literal]:
        """Yield the literals that say of one step what a literal says of a tick."""
        steps = self._steps
        if not isinstance(literal, ir.Atom):
            yield literal
            return
        name, args = literal.collection, literal.args
        if entry := next((entry for entry in steps.entries if entry.delivered == name), None):
            row = self._row_of(entry, args=args[-len(entry.cells) :])
            yield make_atom(RANKED, *self._slot, RANK, *row, negated=literal.negated)
            if len(args) > len(entry.cells) and args[0] != WILD:
                yield make_comparison(args[0], "==", ir.Here())
        elif table := steps.tables.get(name):
            values = args[table.key_width :]
            if not literal.negated:
                yield self._state_atom(table, YES, values)
                for key, slot in zip(args, self._slot, strict=False):  # it may bind a variable
                    yield make_comparison(key, "==", slot)
            elif all(value == WILD for value in values):
                yield self._state_atom(table, NO, values)
            else:
                yield replace(self._state_atom(table, YES, values), negated=True)
        elif self._declared[name] in steps.scratches:
            yield make_atom(_copy_of(name), *self._slot, RANK, *args, negated=literal.negated)
        else:
            yield literal


def _columns(types: Iterable[ir.Type]) -> tuple[ir.Column, ...]:
    return tuple(ir.Column(f"cell_{place}", type_) for place, type_ in enumerate(types))


def _copy_of(scratch: str) -> str:
    return f"{FOLD}.of.{scratch}"
