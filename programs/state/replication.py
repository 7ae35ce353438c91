"""Runs a service inside a `Program`, beside rules that need no log.

    class Lock(Program):
        locks = replicate(Locks)
        left = locks.ok(Locks.leave)

The program gets the tables of the service, and an input for each operation, with `request` first.
A call is sent to all replicas, and each runs it on its own tables.  So `bloomish check` flags the
answers, and the plan gives the calls of all services in the program one log.

A service inside a program is cheaper than one that runs alone, but has fewer features:

- Every call is ordered.  Its id is its `request`, and no answer is remembered.
- `now()` is the clock of the replica that got the call.  Only a rule that reads the call has it.
- A timer that is due when `time <= now()` uses `clock.py`.  One that is due when
  `since + seconds <= now()` uses `leases.py`, which waits that long without comparing clocks.
- All `refuse` rules run, and a call that fails or conflicts gets no answer.
- There are no invariants, counters, tasks, `first` or `partition`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import Program, ProgramError, Service, assume, ir, protocol, roster, use
from bloomish.checks.service_validation import operations_by_call_collection
from bloomish.ir import expression_rewriting
from bloomish.ir.service_structure import ANSWER, DUE, ID, REFUSE, part_name
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation import class_body_scope
from bloomish.notation.collections import Collection
from bloomish.notation.elaborate import elaborate
from bloomish.notation.body_literals import Atom
from bloomish.notation.class_body_records import StatedFacts, StatedRule
from bloomish.notation.service import Operation, service_of
from bloomish.programs.state.barrier import Barrier
from bloomish.programs.state.clock import Alarms
from bloomish.programs.state.leases import Leases

ID_, STAMP, NODE, ROW, TIME = map(ir.Var, ("call_id", "call_time", "node", "row", "due_time"))
HERE, WILD = ir.Here(), ir.Wild()
STR, FLOAT, ADDRESS = map(ir.Plain, ("str", "float", "Address"))
REQUEST = ir.Column("request", STR)
REFUSAL, REPLICAS = "calls.refusal", ir.Atom("replicas", (NODE,))


class replicate:
    """Declare a service in the class body of a program.  The methods declare outputs.

    `mark` is a call that changes nothing.  If it is given, waiting queries share one log entry, as
    in `barrier.py`.  Otherwise each query has its own entry.
    """

    def __init__(self, service: type[Service], mark: Atom | None = None) -> None:
        self._inside, self._mark = class_body_scope.require_scope("`replicate`"), None
        if mark is not None:
            mark._mark_used()
            self._mark = mark._literal()
        source, declared = elaborate(service)[0].program, service_of(service)
        self._rules, self._operations = source.rules, {o.name: o for o in declared.operations}
        self._collections = {one.name: one for one in source.collections}
        self._callers = operations_by_call_collection(source, declared)
        self._refusing = {one for one in self._operations if self._rules_for(one, REFUSE)}
        _check_supported(source, declared)
        self._inside["replicas"] = roster("replica")
        self._inside["calls"] = use()
        self._heads: dict[str, Collection] = {}
        for name, one in self._collections.items():
            if name not in self._operations and "." not in name:
                columns = _per_call(one.columns) if name in self._callers else one.columns
                self._declare(replace(one, columns=columns))
        tables = (name for name, one in self._collections.items() if one.kind == "table")
        assume("copies", *(self._heads[name] for name in tables))
        for facts in source.facts:
            given = StatedFacts(self._heads[facts.collection], facts.rows, None, facts.span)
            self._inside.statements.facts.append(given)
        columns = (REQUEST, ir.Column("reason", STR))
        self._declare(ir.Collection(REFUSAL, "scratch", columns, span=source.span))
        for name, operation in self._operations.items():
            if operation.kind != "query":
                (self._schedule if operation.kind == "timer" else self._accept)(name)
        for rule in self._rules:
            owner, _, last = rule.head.rpartition(".")
            if last == REFUSE:
                self._state(REFUSAL, (ID_, *rule.args), self._body(rule, owner), rule)
            elif not owner:
                own = (ID_,) if rule.head in self._callers else ()
                self._state(rule.head, (*own, *rule.args), self._body(rule), rule, rule.op)

    # --- outputs

    def ok(self, *operations: Operation) -> Collection:
        """Return an output with the `request` of each call that succeeds."""
        result = _output((REQUEST,), operations[0])
        for one in operations:
            body = (self._call(one.name, HERE), *self._passed({one.name}))
            self._state(result, (ID_,), body, one._data)
        return result

    def refused(self, *operations: Operation) -> Collection:
        """Return an output with the `request` of each call that is refused."""
        result = _output((REQUEST,), operations[0])
        for one in operations:
            body = (self._call(one.name, HERE), ir.Atom(REFUSAL, (ID_, WILD)))
            self._state(result, (ID_,), body, one._data)
        return result

    def answer(self, operation: Operation, *values: object) -> Collection:
        """Return an output with the `request` and the answer of each call.

        With `values`, the output has only the answers that begin with these constants, and leaves
        those columns out.
        """
        name, skipped = operation.name, len(values)
        if self._operations[name].kind == "query" and name not in self._heads:
            self._accept(name)
        result = _output(_per_call(operation.answer.columns[skipped:]), operation)
        for rule in self._rules_for(name, ANSWER):
            if rule.args[:skipped] == tuple(map(ir.Const, values)):
                self._state(result, (ID_, *rule.args[skipped:]), self._body(rule, name), rule)
        return result

    def watch(self, query: Operation) -> Collection:
        """Return a view with all possible arguments of a query, each with its answer.

        If the query's first parameter is named `call`, it is the id of another call, and the view
        gives that call its answer.
        """
        first, *rest = query.columns
        first = REQUEST if first.name == "call" else first
        result = _output((first, *rest, *query.answer.columns), query)
        for rule in self._rules_for(query.name, ANSWER):
            (call,) = (one for one in atoms_of(rule) if one.collection == query.name)
            body = [one for one in rule.body if one is not call]
            self._state(result, (*call.args, *rule.args), body, rule)
        return result

    # --- how a call reaches the replicas

    def _accept(self, name: str) -> None:
        """Declare the input of an operation or a query, and send its rows to all replicas."""
        one = self._collections[name]
        row: tuple[ir.Expr, ...] = tuple(ir.Var(column.name) for column in one.columns)
        self._declare(replace(one, columns=_per_call(one.columns)))
        asked, columns = ir.Atom(name, (ID_, *row)), one.columns
        if self._is_stamped(name):
            if "stamps" not in self._inside:
                self._inside["stamps"] = use()
                protocol(by="the time that a call carries to all replicas", path="stamps")
            columns = (ir.Column(STAMP.name, FLOAT), *columns)
            self._declare(ir.Collection(f"stamps.{name}", "scratch", _per_call(columns)))
            self._state(f"stamps.{name}", (ID_, ir.Now(), *row), (asked,), one)
            row = (STAMP, *row)
            asked = ir.Atom(f"stamps.{name}", (ID_, *row))
        if self._mark is None or self._operations[name].kind != "query":
            self._send(name, columns, (ID_, *row), asked)
            return
        self._module("reads", Barrier)
        mark = self._mark.collection
        self._state("reads.ask", (ID_, ir.TupleExpr(row)), (asked,), one)
        args = (NODE, HERE, ID_, *self._mark.args)
        self._state(f"calls.{mark}", args, (ir.Atom("reads.sent", (ID_,)), REPLICAS), one, "<~")
        self._state("reads.back", (ID_,), (self._call(mark, HERE),), one)
        self._declare(ir.Collection(f"calls.{name}", "scratch", _sent(columns), span=one.span))
        ready = ir.Atom("reads.ready", (ID_, ROW))
        self._state(f"calls.{name}", (HERE, HERE, ID_, *_fields(columns)), (ready,), one)

    def _schedule(self, name: str) -> None:
        """Let each replica call a timer for the rows that are due."""
        one, waiting = self._collections[name], f"calls.{name}_at"
        columns = (ir.Column(TIME.name, FLOAT), *one.columns)
        self._declare(ir.Collection(waiting, "scratch", columns, span=one.span))
        row = tuple(ir.Var(column.name) for column in one.columns)
        rows, rules = (ir.Atom(waiting, (TIME, *row)),), self._rules_for(name, DUE)
        match rules[0].body[-1] if len(rules) == 1 else None:
            case ir.Condition(ir.Binary("<=", ir.Var() as time, ir.Now())):
                self._module("alarms", Alarms)
                self._state("alarms.set", (TIME, ir.TupleExpr(row)), rows, one)
                args, due = _fields(one.columns), ir.Atom("alarms.rung", (WILD, ROW))
            case ir.Condition(ir.Binary("<=", ir.Binary("+", _, ir.Var() as time), ir.Now())):
                self._module("leases", Leases)
                self._state("leases.live", (*row, TIME), rows, one)
                args, due = row, ir.Atom("leases.lapsed", row)
            case _:
                raise _unsupported(one, "a timer without one rule that ends in `... <= now()`")
        self._state(waiting, (time, *rules[0].args), rules[0].body[:-1], rules[0])
        self._send(name, one.columns, (ir.Const(""), *args), due)
        assume("lossy", self._heads[f"calls.{name}"])  # a row stays due until a call comes through

    def _send(
        self, name: str, columns: Sequence[ir.Column], args: Sequence[ir.Expr], body: ir.Atom
    ) -> None:
        one = self._collections[name]
        self._declare(ir.Collection(f"calls.{name}", "channel", _sent(columns), span=one.span))
        self._state(f"calls.{name}", (NODE, HERE, *args), (body, REPLICAS), one, "<~")
        assume("apart", self._heads[f"calls.{name}"])  # each row is one call
        assume("forgets", self._heads[f"calls.{name}"])  # a crash ends the callers, too

    def _module(self, path: str, module: type[Program]) -> None:
        """Embed a module, which serves one timer or query."""
        self._inside[path] = use(module)
        for one in module.ir.collections:
            self._heads[f"{path}.{one.name}"] = getattr(self._inside[path], one.name)

    # --- the rules of a call

    def _rules_for(self, operation: str, name: str) -> list[ir.Rule]:
        return [rule for rule in self._rules if rule.head == part_name(operation, name)]

    def _is_stamped(self, name: str) -> bool:
        reading = (r for r in self._rules if any(one.collection == name for one in atoms_of(r)))
        return any(mentions(rule, ir.Now) for rule in reading)

    def _call(self, name: str, node: ir.Expr, args: Sequence[ir.Expr] = ()) -> ir.Atom:
        """Return an atom for the calls that clients sent to `node`.  It matches at any replica."""
        stamp = (STAMP,) if self._is_stamped(name) else ()
        args = args or [WILD for _ in self._collections[name].columns]
        return ir.Atom(f"calls.{name}", (WILD, node, ID_, *stamp, *args))

    def _passed(self, operations: Iterable[str]) -> list[ir.Atom]:
        can_refuse = not self._refusing.isdisjoint(operations)
        return [ir.Atom(REFUSAL, (ID_, WILD), negated=True)] if can_refuse else []

    def _body(self, rule: ir.Rule, owner: str = "") -> list[ir.Literal]:
        """Return a rule's body for many calls at once: the rows of each call begin with its id."""
        is_answer = rule.head.endswith(f".{ANSWER}")
        read = [one.collection for one in atoms_of(rule)]
        body: list[ir.Literal] = []
        if owner and owner not in read:
            body.append(self._call(owner, HERE if is_answer else WILD))
        for one in rule.body:
            if not isinstance(one, ir.Atom) or one.collection not in self._callers:
                body.append(one)
            elif operation := self._operations.get(one.collection):
                node = HERE if is_answer or operation.kind == "query" else WILD
                body.append(self._call(operation.name, node, one.args))
                if operation.kind == "timer":  # the row must still be due
                    body.append(ir.Atom(f"calls.{operation.name}_at", (WILD, *one.args)))
            elif one.collection.endswith(f".{ID}"):
                body.append(ir.Condition(ir.Binary("==", one.args[0], ID_)))
            else:
                body.append(replace(one, args=(ID_, *one.args)))
        if is_answer or self._collections[rule.head].kind == "table":
            body += self._passed(name for one in read for name in self._callers.get(one, ()))
        return body

    # --- the class body

    def _declare(self, data: ir.Collection) -> None:
        path, _, name = data.name.rpartition(".")
        collection = self._heads[data.name] = Collection(replace(data, name=""))
        if path:
            setattr(self._inside[path], name, collection)
        else:
            self._inside[name] = collection

    def _state(
        self,
        head: str | Collection,
        args: Iterable[ir.HeadArg],
        body: Iterable[ir.Literal],
        source: ir.Rule | ir.Collection,
        op: ir.Operator = "<=",
    ) -> None:
        """Add a rule. If `source` is a rule of the service, `now()` becomes the call's time."""

        def stamped(expr: ir.Expr) -> ir.Expr | None:
            return STAMP if isinstance(expr, ir.Now) and isinstance(source, ir.Rule) else None

        self._inside.statements.rules.append(
            StatedRule(
                self._heads[head] if isinstance(head, str) else head,
                tuple(expression_rewriting.transform_head_arg(arg, stamped) for arg in args),
                op,
                tuple(expression_rewriting.transform_literal(one, stamped) for one in body),
                frozenset(),
                source.span,
            )
        )


def _per_call(columns: Sequence[ir.Column], *first: ir.Column) -> tuple[ir.Column, ...]:
    """Return the columns with `request` in front, so that keys and lattices apply per call."""
    merges = any(isinstance(one.type, ir.Lattice) for one in columns)
    if merges:
        columns = [replace(one, key=not isinstance(one.type, ir.Lattice)) for one in columns]
    has_key = merges or any(one.key for one in columns)
    return (*(replace(one, key=has_key) for one in (*first, REQUEST)), *columns)


def _sent(columns: Sequence[ir.Column]) -> tuple[ir.Column, ...]:
    return _per_call(columns, ir.Column("to", ADDRESS), ir.Column("node", ADDRESS))


def _fields(columns: Sequence[ir.Column]) -> tuple[ir.Expr, ...]:
    return tuple(ir.Field(ROW, place, one.type) for place, one in enumerate(columns))


def _output(columns: tuple[ir.Column, ...], source: Collection) -> Collection:
    return Collection(ir.Collection("", "output", columns, span=source._data.span))


def _check_supported(source: ir.Program, service: ir.Service) -> None:
    lacking = {
        "an invariant": any(one.kind == "invariant" for one in source.collections),
        "a counter": service.counters,
        "a task": any(one.kind == "task" for one in service.operations),
        "`first`": any(one.first for one in service.operations),
        "`partition`": service.partition,
        "a secret": any(rule.origin == "secret" for rule in source.rules),
        "a function or a lattice of its own": source.functions or source.lattices,
    }
    for what in filter(lacking.get, lacking):
        raise _unsupported(source, what)


def _unsupported(where: ir.Program | ir.Collection, what: str) -> ProgramError:
    return ProgramError(
        where.span,
        f"a service with {what} cannot run inside a Program",
        "give the service a role of its own in the cluster",
        code="SRV08",
    )
