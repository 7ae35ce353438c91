"""The original of a program with windows or rounds, as one batch over all rows.

A rule that waits for a window or a round cannot be compared with its original tick by tick.
Instead, each original node takes all of its rows in one tick, which is an *attempt*.  The rows that
this tick sends, or stores for later, replace the rows from the previous attempt.  Each attempt
settles one more stage or round, until nothing changes.

The rules behind a queue in the order of time take their rows one by one: see `sorted_run.py`.

This file reads both programs as data.  It knows nothing of windows, marks or frontiers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.checks.ephemeral import is_volatile
from bloomish.ir.externals import Externals
from bloomish.ir.waits import ORDER, inserted_paths, reclaimed_tables
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, TickFailed
from bloomish.runtime.simulation.coordinated.original import Promises, has_lattice, wire_of
from bloomish.runtime.simulation.coordinated.sorted_run import SortedRun

ATTEMPTS = 300
"""A batch that still changes after this many attempts has no known result."""
STAGED, STORED = "batch_staged.", "batch_stored."

Place = tuple[str, str]
"""A role and one of its collections, or "" and the name that a channel has on the wire."""
Rows = dict[tuple[str, str], set[Row]]
"""Rows by node and collection."""


def has_waits(program: ir.Program) -> bool:
    """Return whether some rule of a program waits for its windows or its rounds."""
    return bool(inserted_paths(program))


class _Fails(Exception):
    """The rules for these collections fail on all rows."""

    def __init__(self, heads: Sequence[Place]) -> None:
        self.heads = heads


class Batch:
    """A cluster before and after its waits were inserted."""

    def __init__(self, before: CompiledCluster, after: CompiledCluster, promises: Promises) -> None:
        self.before = {role.name: role.program for role in before.deployment.roles}
        self.after = {role.name: role.program for role in after.deployment.roles}
        self.promises, self._externals = promises, before.externals
        self.declared = {
            role: {one.name: one for one in program.collections}
            for role, program in self.before.items()
        }
        self._at_once: dict[frozenset[Place], dict[str, ir.Program]] = {}
        self._rules = [(role, rule) for role, one in self.before.items() for rule in one.rules]
        self._edges = [
            (self.place(role, atom.collection), self.place(role, rule.head))
            for role, rule in self._rules
            for atom in atoms_of(rule)
        ]

    def place(self, role: str, name: str) -> Place:
        collection = self.declared[role][name]
        return ("", wire_of(collection)) if collection.kind == "channel" else (role, name)

    # ------------------------------------------------------------------ what can be compared

    @cached_property
    def _waiting(self) -> set[tuple[str, str]]:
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
    def _sorted(self) -> dict[str, SortedRun]:
        """The roles that have a queue in the order of time."""
        return {
            role: SortedRun(self.before[role], after, {x for r, x in self._waiting if r == role})
            for role, after in self.after.items()
            if ORDER in inserted_paths(after)
        }

    def _is_sorted(self, role: str, rule: ir.Rule) -> bool:
        return role in self._sorted and rule.name in self._sorted[role].rules

    def _is_final(self, role: str, rule: ir.Rule) -> bool:
        is_result = self._is_sorted(role, rule) and rule.head in self._sorted[role].results
        only_adds = rule.op not in ("<-", "<+-")
        return (role, rule.name) in self._waiting or (is_result and only_adds)

    @cached_property
    def final(self) -> set[Place]:
        """The collections that are derived only by rules that wait, or get their rows by time.

        All their rows are final.
        """
        waits = [
            (self.place(role, one.head), self._is_final(role, one)) for role, one in self._rules
        ]
        return {head for head, _ in waits} - {head for head, does in waits if not does}

    @cached_property
    def promised(self) -> set[Place]:
        """The collections in `final`, and all collections that they depend on.

        No crash may lose a row of any of them.
        """
        return _reached(self.final, ((head, read) for read, head in self._edges))

    @cached_property
    def reclaimed(self) -> set[Place]:
        """The tables from which inserted rules delete."""
        return {(role, name) for role, one in self.after.items() for name in reclaimed_tables(one)}

    @cached_property
    def unknown(self) -> set[Place]:
        """The collections that depend on ticks, clocks or randomness.  No batch predicts them."""
        heads = [self.place(role, r.head) for role, r in self._rules if self._is_timed(role, r)]
        return _reached([*heads, *self._places(lambda one: one.kind == "periodic")], self._edges)

    def _is_timed(self, role: str, rule: ir.Rule) -> bool:
        if self._is_sorted(role, rule):
            return is_volatile(rule)
        # If the key of a table has become an invariant, no row of that table replaces another.
        only_adds = any((x.name, x.op) == (rule.name, "<=") for x in self.after[role].rules)
        replaces = rule.op == "<+-" and (role, rule.name) not in self._waiting and not only_adds
        is_delayed = rule.op in ("<+", "<+-") and self.declared[role][rule.head].kind != "table"
        head = self.place(role, rule.head)
        # A table whose changes depend on its own rows depends on its history.  It has the result of
        # a batch only if it is computed in rounds.
        is_circle = rule.op == "<+" and head not in self.promised and self._feeds(role, rule)
        return rule.op == "<-" or replaces or is_delayed or is_circle or is_volatile(rule)

    def _feeds(self, role: str, rule: ir.Rule) -> bool:
        """Return whether a rule reads its own head, directly or through other rules."""
        fed = _reached([self.place(role, rule.head)], self._edges)
        return any(self.place(role, atom.collection) in fed for atom in atoms_of(rule))

    @cached_property
    def fragile(self) -> set[Place]:
        """The collections from which a crash or a lost message may take rows."""
        kept = {
            self.place(role, one.name)
            for role, program in self.after.items()
            for one in program.collections
            if one.durable and one.name in self.declared[role]
        }
        stores = self._places(lambda one: one.kind in ("table", "channel"))
        return _reached(stores - kept - self.promised, self._edges)

    @cached_property
    def sent(self) -> set[Place]:
        """The channels on which some role sends.  The rows of other channels come from outside."""
        return {self.place(role, rule.head) for role, rule in self._rules if rule.op == "<~"}

    def _places(self, test: Callable[[ir.Collection], bool]) -> set[Place]:
        own = ((role, one) for role, known in self.declared.items() for one in known.values())
        return {self.place(role, one.name) for role, one in own if test(one)}

    # ------------------------------------------------------------------ the batch

    def _in_one_tick(self, role: str, program: ir.Program, left_out: Set[Place]) -> ir.Program:
        """Return the program without the rules that a batch cannot evaluate.

        The rows of a `<+` or `<+-` rule go to a scratch, and become input of the next attempt.

        An early attempt may have two rows for one key.  So the key of each collection is removed,
        unless the collection has a lattice column.
        """
        collections = {one.name: _unkeyed(one) for one in program.collections}
        results = self._sorted[role].results if role in self._sorted else set()
        rules = []

        def take_in(table: str) -> None:
            if (stored := STORED + table) not in collections:
                columns = collections[table].columns
                row = tuple(ir.Var(f"cell_{n}") for n in range(len(columns)))
                collections[stored] = ir.Collection(stored, "input", columns)
                rules.append(ir.Rule(stored, table, row, "<=", (ir.Atom(stored, row),)))

        for name in sorted(name for name in results if collections[name].kind != "channel"):
            take_in(name)
        for rule in (r for r in program.rules if self.place(role, r.head) not in left_out):
            if rule.head in results and (role, rule.name) not in self._waiting:
                continue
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
            facts=tuple(one for one in program.facts if one.collection not in results),
            guards=(),
        )

    def run(
        self,
        roles: Mapping[str, str],
        given: Rows,
        make: Callable[[str, ir.Program, Externals], Evaluator],
    ) -> Rows | None:
        """Return all rows of the nodes in `roles` after these inputs, or None if there is no end.

        A rule that fails is suspended.  So its head is left out, and all that follows from it.
        """
        left_out = frozenset(self.unknown)
        while True:
            try:
                return self._run(roles, given, make, left_out)
            except _Fails as fault:
                if left_out == (more := left_out | _reached(fault.heads, self._edges)):
                    return None
                left_out = more

    def _run(
        self,
        roles: Mapping[str, str],
        given: Rows,
        make: Callable[[str, ir.Program, Externals], Evaluator],
        left_out: frozenset[Place],
    ) -> Rows | None:
        if (programs := self._at_once.get(left_out)) is None:
            programs = {r: self._in_one_tick(r, one, left_out) for r, one in self.before.items()}
            self._at_once[left_out] = programs
        nodes = {n: make(n, programs[r], self._externals[r]) for n, r in roles.items()}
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
                if part := self._sorted.get(role := roles[node]):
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
                    names = failure.rule.split(", ")
                    rules = (one for one in self.before[role].rules if one.name in names)
                    raise _Fails([self.place(role, one.head) for one in rules]) from failure
                for target, row in self._leaving(node, evaluator, roles, sends):
                    carried[target].add(row)
            if carried == before:
                return {
                    (node, name): {*evaluator.contents(name)}
                    for node, evaluator in nodes.items()
                    for name in self.declared[roles[node]]
                    if self.place(roles[node], name) not in left_out
                }
        return None

    def _leaving(
        self,
        node: str,
        evaluator: Evaluator,
        roles: Mapping[str, str],
        sends: Set[tuple[str, str, Row]],
    ) -> Iterator[tuple[tuple[str, str], Row]]:
        """Yield ((node, collection), row) for each row that a tick sends or stores for later.

        `sends` has what the rules behind a queue have sent.
        """
        for one in evaluator.program.collections:
            if one.name.startswith(STAGED):
                stored = (node, STORED + one.name.removeprefix(STAGED))
                yield from ((stored, row) for row in evaluator.contents(one.name))
        for receiver, wire, row in (*evaluator.sends(), *sends):
            known: Iterable[ir.Collection] = self.declared.get(roles.get(receiver, ""), {}).values()
            names = (one.name for one in known if one.kind == "channel" and wire_of(one) == wire)
            yield from (((receiver, name), row) for name in names)


def _unkeyed(collection: ir.Collection) -> ir.Collection:
    if has_lattice(collection):
        return collection
    columns = tuple(ir.Column(one.name, one.type) for one in collection.columns)
    return replace(collection, columns=columns)


def _reached(starts: Iterable[Place], edges: Iterable[Sequence[Place]]) -> set[Place]:
    """Return `starts`, and all collections that are reachable from them along `edges`."""
    found, pairs = set(starts), [*edges]
    while new := {end for start, end in pairs if start in found} - found:
        found |= new
    return found
