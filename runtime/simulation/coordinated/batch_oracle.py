"""The original of a program with windows or rounds, as one batch over all rows.

A rule that waits for a window or a round cannot be compared with its original tick by tick.
Instead, each original node takes all of its rows in one tick, which is an *attempt*.  The rows that
this tick sends, or stores for later, replace the rows from the previous attempt.  Each attempt
settles one more stage or round, until nothing changes.

The rules behind a queue in the order of time take their rows one by one: see `time_ordered_run.py`.

This file reads both programs as data.  It knows nothing of marks or frontiers.  Of the plan, it
takes only the expression that gives each result its window.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral, is_volatile
from bloomish.ir import rule_origins
from bloomish.ir.inserted_waits import (
    LATE,
    ORDER,
    PREFIX,
    flatten_name,
    inserted_paths,
    reclaimed_tables,
)
from bloomish.ir.python_references import Externals
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.evaluate.error_tolerant_rules import LENIENT
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, TickFailed
from bloomish.runtime.simulation.coordinated.judge.observations import has_lattice, wire_name
from bloomish.runtime.simulation.coordinated.original_program import (
    Promises,
)
from bloomish.runtime.simulation.coordinated.time_ordered_run import TimeOrderedRun

ATTEMPTS = 300
"""A batch that still changes after this many attempts has no known result."""
STAGED = "batch_staged."
STORED = "batch_stored."
WINDOWED = "batch_windowed."

Place = tuple[str, str]
"""A role and one of its collections, or "" and the name that a channel has on the wire."""
Rows = dict[tuple[str, str], set[Row]]
"""Rows by node and collection."""


def has_waits(program: ir.Program) -> bool:
    """Return whether some rule of a program waits for its windows or its rounds."""
    return bool(inserted_paths(program))


class WindowedResults(NamedTuple):
    """The results of one waiting rule at one node."""

    node: str
    path: str
    """Where the coordinated program keeps the rule's progress."""
    head: Place
    rows: Sequence[Row]
    """Each row begins with its window."""


class BatchOutcome(NamedTuple):
    """What a batch has computed."""

    rows: Rows
    held: Set[Place]
    """The collections behind a rule that fails on some window.  Their later windows never close."""
    windowed: Sequence[WindowedResults]


class _BatchForm(NamedTuple):
    """How the original rules are changed for a batch."""

    left_out: frozenset[Place]
    lenient: frozenset[tuple[str, str]]
    """The role and name of each rule that skips the matches on which it fails."""
    has_windows: bool


class _BatchRulesFail(Exception):
    """These rules of a role fail on the rows of the batch."""

    def __init__(self, role: str, rules: Sequence[ir.Rule]) -> None:
        self.role = role
        self.rules = rules


class BatchOracle:
    """A cluster before and after its waits were inserted."""

    def __init__(self, before: CompiledCluster, after: CompiledCluster, promises: Promises) -> None:
        self.before = {role.name: role.program for role in before.deployment.roles}
        self.after = {role.name: role.program for role in after.deployment.roles}
        self.promises = promises
        self._externals = before.externals
        self._coordinated = after.deployment
        self.declared = {
            role: {collection.name: collection for collection in program.collections}
            for role, program in self.before.items()
        }
        self._at_once: dict[_BatchForm, dict[str, ir.Program]] = {}
        self._rules = [
            (role, rule) for role, program in self.before.items() for rule in program.rules
        ]
        self._edges = [
            (self.place(role, atom.collection), self.place(role, rule.head))
            for role, rule in self._rules
            for atom in atoms_of(rule)
        ]

    def place(self, role: str, name: str) -> Place:
        collection = self.declared[role][name]
        return ("", wire_name(collection)) if collection.kind == "channel" else (role, name)

    # ------------------------------------------------------------------ what can be compared

    @cached_property
    def _waiting_rules(self) -> set[tuple[str, str]]:
        """The (role, rule name) of each rule that reads the result of an inserted wait."""
        return {
            (role, rule.name)
            for role, program in self.after.items()
            for rule in program.rules
            if rule.head in self.declared[role] and rule.op != "<-"
            for path, _, name in (atom.collection.partition(".") for atom in atoms_of(rule))
            if path in inserted_paths(program) and name in ("result", "kept")
        }

    @cached_property
    def _windows(self) -> dict[tuple[str, ir.Rule], ir.Expr]:
        """The window of each waiting rule that the plan has not rewritten."""
        from bloomish.analysis.streams.batch_equivalent import (
            waiting_rules_in,  # late: most runs need no window
        )

        waits = {
            (wait.stated.role, wait.stated.rule.name): wait
            for wait in waiting_rules_in(self._coordinated)
        }
        return {
            (role, rule): wait.window
            for role, rule in self._rules
            if (wait := waits.get((role, rule.name)))
            if (wait.stated.rule.args, wait.stated.rule.body) == (rule.args, rule.body)
            if not has_lattice(self.declared[role][rule.head])
        }

    @cached_property
    def _time_ordered_roles(self) -> dict[str, TimeOrderedRun]:
        """The roles that have a queue in the order of time."""
        return {
            role: TimeOrderedRun(
                self.before[role],
                after,
                {rule_name for rule_role, rule_name in self._waiting_rules if rule_role == role},
            )
            for role, after in self.after.items()
            if ORDER in inserted_paths(after)
        }

    def _is_sorted(self, role: str, rule: ir.Rule) -> bool:
        return (
            role in self._time_ordered_roles and rule.name in self._time_ordered_roles[role].rules
        )

    def _is_final(self, role: str, rule: ir.Rule) -> bool:
        is_result = (
            self._is_sorted(role, rule) and rule.head in self._time_ordered_roles[role].results
        )
        only_adds = rule.op not in ("<-", "<+-")
        return (role, rule.name) in self._waiting_rules or (is_result and only_adds)

    @cached_property
    def final_collections(self) -> set[Place]:
        """The collections that are derived only by rules that wait, or get their rows by time.

        All their rows are final.
        """
        waits = [
            (self.place(role, rule.head), self._is_final(role, rule)) for role, rule in self._rules
        ]
        final = {head for head, _ in waits} - {head for head, does in waits if not does}
        return final - self._channels_without_a_time

    @property
    def _channels_without_a_time(self) -> set[Place]:
        """The channels that depend on an input without a watermark, and enter a queue or a log.

        The plan warns that their rows are not final, although their senders have the order of time.
        """
        timeless = (
            (role, name)
            for role, name in self._collections_where(lambda one: one.kind == "input")
            if f"{LATE}.{flatten_name(name)}"
            not in {one.name for one in self.after[role].collections}
        )
        queued = {
            self.place(role, atom.collection)
            for role, program in self.after.items()
            for rule in program.rules
            if rule.origin == rule_origins.ORDER
            for atom in atoms_of(rule)
            if atom.collection in self.declared[role]
        }
        waited = {
            self.place(role, rule.head)
            for role, rule in self._rules
            if (role, rule.name) in self._waiting_rules
        }
        return (self.sent & queued & _reachable(timeless, self._edges)) - waited

    @cached_property
    def promised_collections(self) -> set[Place]:
        """The collections in `final_collections`, and all collections that they depend on.

        No crash may lose a row of any of them.
        """
        return _reachable(self.final_collections, ((head, read) for read, head in self._edges))

    @cached_property
    def reclaimed_tables(self) -> set[Place]:
        """The tables from which inserted rules delete."""
        return {
            (role, name)
            for role, program in self.after.items()
            for name in reclaimed_tables(program)
        }

    @cached_property
    def nondeterministic_collections(self) -> set[Place]:
        """The collections that depend on ticks, clocks or randomness.  No batch predicts them."""
        heads = [
            self.place(role, rule.head)
            for role, rule in self._rules
            if self._is_time_dependent(role, rule)
        ]
        return _reachable(
            [*heads, *self._collections_where(lambda collection: collection.kind == "periodic")],
            self._edges,
        )

    def _is_time_dependent(self, role: str, rule: ir.Rule) -> bool:
        if self._is_sorted(role, rule):
            return is_volatile(rule)
        # If the key of a table has become an invariant, no row of that table replaces another.
        only_adds = any(
            (other.name, other.op) == (rule.name, "<=") for other in self.after[role].rules
        )
        replaces = (
            rule.op == "<+-" and (role, rule.name) not in self._waiting_rules and not only_adds
        )
        is_delayed = rule.op in ("<+", "<+-") and self.declared[role][rule.head].kind != "table"
        head = self.place(role, rule.head)
        # A table whose changes depend on its own rows depends on its history.  It has the result of
        # a batch only if it is computed in rounds.
        is_circle = (
            rule.op == "<+"
            and head not in self.promised_collections
            and self._is_recursive(role, rule)
        )
        return rule.op == "<-" or replaces or is_delayed or is_circle or is_volatile(rule)

    def _is_recursive(self, role: str, rule: ir.Rule) -> bool:
        """Return whether a rule reads its own head, directly or through other rules."""
        fed = _reachable([self.place(role, rule.head)], self._edges)
        return any(self.place(role, atom.collection) in fed for atom in atoms_of(rule))

    @cached_property
    def lossy_collections(self) -> set[Place]:
        """The collections from which a crash or a lost message may take rows."""
        retained = {
            self.place(role, collection.name)
            for role, program in self.after.items()
            for collection in program.collections
            if collection.durable and collection.name in self.declared[role]
        }
        stores = self._collections_where(lambda collection: collection.kind in ("table", "channel"))
        return _reachable(stores - retained - self.promised_collections, self._edges)

    @cached_property
    def sent(self) -> set[Place]:
        """The channels on which some role sends.  The rows of other channels come from outside."""
        return {self.place(role, rule.head) for role, rule in self._rules if rule.op == "<~"}

    def _collections_where(self, test: Callable[[ir.Collection], bool]) -> set[Place]:
        own = (
            (role, collection)
            for role, known in self.declared.items()
            for collection in known.values()
        )
        return {self.place(role, collection.name) for role, collection in own if test(collection)}

    # ------------------------------------------------------------------ the batch

    def _single_tick_program(self, role: str, program: ir.Program, form: _BatchForm) -> ir.Program:
        """Return the program without the rules that a batch cannot evaluate.

        The rows of a `<+` or `<+-` rule go to a scratch, and become input of the next attempt.

        An early attempt may have two rows for one key.  So the key of each collection is removed,
        unless the collection has a lattice column.
        """
        collections = {
            collection.name: _without_key(collection) for collection in program.collections
        }
        results = (
            self._time_ordered_roles[role].results if role in self._time_ordered_roles else set()
        )
        rules = []

        def take_in(table: str) -> None:
            if (stored := STORED + table) not in collections:
                columns = collections[table].columns
                row = tuple(ir.Var(f"cell_{number}") for number in range(len(columns)))
                collections[stored] = ir.Collection(stored, "input", columns)
                rules.append(ir.Rule(stored, table, row, "<=", (ir.Atom(stored, row),)))

        for name in sorted(name for name in results if collections[name].kind != "channel"):
            take_in(name)
        for rule in program.rules:
            if self.place(role, rule.head) in form.left_out:
                continue
            if rule.head in results and (role, rule.name) not in self._waiting_rules:
                continue
            if form.has_windows and (window := self._windows.get((role, rule))):
                name = WINDOWED + flatten_name(rule.name)
                columns = (ir.Column("-window", ir.Plain("Any")), *collections[rule.head].columns)
                collections[name] = ir.Collection(name, "scratch", columns)
                rules.append(ir.Rule(LENIENT + name, name, (window, *rule.args), "<=", rule.body))
            if (role, rule.name) in form.lenient:
                rule = replace(rule, name=LENIENT + rule.name)
            if rule.op not in ("<+", "<+-"):
                rules.append(rule)
                continue
            staged = STAGED + rule.head
            rules.append(replace(rule, head=staged, op="<="))
            collections[staged] = ir.Collection(staged, "scratch", collections[rule.head].columns)
            take_in(rule.head)
        return replace(
            program,
            collections=(*collections.values(),),
            rules=(*rules,),
            facts=tuple(facts for facts in program.facts if facts.collection not in results),
            guards=(),
        )

    def run(
        self,
        roles: Mapping[str, str],
        given: Rows,
        make: Callable[[str, ir.Program, Externals], Evaluator],
        has_windows: bool = False,
    ) -> BatchOutcome | None:
        """Return all rows of the nodes in `roles` after these inputs, or None if there is no end.

        A rule that fails on stored rows skips these, so that the windows before them are known.  If
        it fails on an event, its head is left out, and all that follows from it.  With
        `has_windows`, or after a failure, the outcome has the window of each result.
        """
        form = _BatchForm(frozenset(self.nondeterministic_collections), frozenset(), has_windows)
        while True:
            try:
                return self._run(roles, given, make, form)
            except _BatchRulesFail as fault:
                role = fault.role
                before = form
                names = {(role, rule.name) for rule in fault.rules} - form.lenient
                if names and not any(is_ephemeral(self.before[role], rule) for rule in fault.rules):
                    form = form._replace(lenient=form.lenient | names, has_windows=True)
                else:
                    heads = _reachable(
                        (self.place(role, rule.head) for rule in fault.rules), self._edges
                    )
                    form = form._replace(left_out=form.left_out | heads)
                if form == before:
                    return None

    def _run(
        self,
        roles: Mapping[str, str],
        given: Rows,
        make: Callable[[str, ir.Program, Externals], Evaluator],
        form: _BatchForm,
    ) -> BatchOutcome | None:
        if (programs := self._at_once.get(form)) is None:
            programs = {
                role: self._single_tick_program(role, program, form)
                for role, program in self.before.items()
            }
            self._at_once[form] = programs
        nodes = {
            node: make(node, programs[role], self._externals[role]) for node, role in roles.items()
        }
        fresh = {node: evaluator.snapshot() for node, evaluator in nodes.items()}
        carried: Rows = {}
        for _ in range(ATTEMPTS):
            before, carried = carried, defaultdict(set)
            for node, evaluator in nodes.items():
                evaluator.restore(fresh[node])
                arrived = defaultdict[str, set[Row]](set)
                for (at, name), rows in (*given.items(), *before.items()):
                    arrived[name] |= rows if at == node else set()
                sends: Set[tuple[str, str, Row]] = set()
                if part := self._time_ordered_roles.get(role := roles[node]):
                    found = part.run(make(node, part.program, self._externals[role]), arrived)
                    if found is None:
                        return None
                    arrived |= {STORED + name: rows for name, rows in found[0].items()}
                    sends = found[1]
                for name in filter(arrived.get, arrived):
                    evaluator.insert(name, [*arrived[name]])
                try:
                    evaluator.tick()
                except TickFailed as failure:
                    names = failure.rule.replace(LENIENT, "").split(", ")
                    rules = [rule for rule in self.before[role].rules if rule.name in names]
                    raise _BatchRulesFail(role, rules) from failure
                for target, row in self._outgoing_rows(node, evaluator, roles, sends):
                    carried[target].add(row)
            if carried == before:
                return self._outcome(roles, nodes, form)
        return None

    def _outcome(
        self, roles: Mapping[str, str], nodes: Mapping[str, Evaluator], form: _BatchForm
    ) -> BatchOutcome:
        rows = {
            (node, name): {*evaluator.contents(name)}
            for node, evaluator in nodes.items()
            for name in self.declared[roles[node]]
            if self.place(roles[node], name) not in form.left_out
        }
        failing = (
            self.place(role, rule.head)
            for role, rule in self._rules
            if (role, rule.name) in form.lenient
        )
        window_rules = self._windows if form.has_windows else ()
        windowed = [
            WindowedResults(node, PREFIX + name, head, evaluator.contents(WINDOWED + name))
            for role, rule in window_rules
            for name, head in [(flatten_name(rule.name), self.place(role, rule.head))]
            for node, evaluator in nodes.items()
            if roles[node] == role and head not in form.left_out
        ]
        return BatchOutcome(rows, _reachable(failing, self._edges), windowed)

    def _outgoing_rows(
        self,
        node: str,
        evaluator: Evaluator,
        roles: Mapping[str, str],
        sends: Set[tuple[str, str, Row]],
    ) -> Iterator[tuple[tuple[str, str], Row]]:
        """Yield ((node, collection), row) for each row that a tick sends or stores for later.

        `sends` has what the rules behind a queue have sent.
        """
        for collection in evaluator.program.collections:
            if collection.name.startswith(STAGED):
                stored = (node, STORED + collection.name.removeprefix(STAGED))
                yield from ((stored, row) for row in evaluator.contents(collection.name))
        for receiver, wire, row in (*evaluator.sends(), *sends):
            known: Iterable[ir.Collection] = self.declared.get(roles.get(receiver, ""), {}).values()
            names = (
                collection.name
                for collection in known
                if collection.kind == "channel" and wire_name(collection) == wire
            )
            yield from (((receiver, name), row) for name in names)


def _without_key(collection: ir.Collection) -> ir.Collection:
    if has_lattice(collection):
        return collection
    columns = tuple(ir.Column(column.name, column.type) for column in collection.columns)
    return replace(collection, columns=columns)


def _reachable(starts: Iterable[Place], edges: Iterable[Sequence[Place]]) -> set[Place]:
    """Return `starts`, and all collections that are reachable from them along `edges`."""
    found = set(starts)
    pairs = [*edges]
    while new := {end for start, end in pairs if start in found} - found:
        found |= new
    return found
