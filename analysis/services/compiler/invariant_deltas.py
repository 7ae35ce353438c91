"""Finds the rows of invariants that a call would add, without computing the whole next state.

A new violation has a derivation that uses a changed row.  So each rule gets a copy for each literal
that the call may change, and that copy begins at the changed rows.  A violation that was there
before the call is excused: an upgrade may add an invariant that old rows break.  Such a
violation must not gain a row: see `excused_violations.py`.

A group, or a commit, has only the rows that a rule needs for the written keys.  Another rule of the
invariant might find a violation there that does not exist.  So with groups, each rule counts alone.

A call reads more in these cases:

- If two intervals are compared, as in `(start < other_end) & (other_start < end)`, it reads the
  earlier rows or the later ones, whichever are fewer, unless you limit their length.
- If a comparison has arithmetic or a function, and the rule reads a further table that the call
  writes, it reads all rows that agree in the joined columns.
- If the aggregated table is small, it reads the rows of the group, until calls have read enough
  rows for totals to pay.
- If an edge of a closure negates a table that the call writes, it reads all edges.
- If the invariant tests something else of a closure, such as the depth, it reads the paths of each
  node that leads to a written edge.
- If the invariant reads any other recursive scratch that the call changes, it reads the whole
  scratch.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.excused_violations import grown_violation_body
from bloomish.analysis.services.compiler.magic_sets import BodyRewriter
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    WILD,
    Scratch,
    fresh_variables,
    negated_atom,
    without_keys,
)
from bloomish.analysis.services.compiler.transitive_closure import TransitiveClosure
from bloomish.analysis.services.compiler.union_of_lookups import joins_as_union
from bloomish.analysis.services.compiler.validated_invariants import unvalidated_guard
from bloomish.ir.service_structure import BEFORE, part_name
from bloomish.ir.walk import aggregate_kinds, atoms_of


def new_violation_bodies(
    invariant: str,
    before: BodyRewriter,
    after: BodyRewriter,
    *guard: ir.Literal,
    is_legal: bool = False,
) -> Iterator[list[ir.Literal]]:
    """Yield rule bodies that find the violations of an invariant which a call would add.

    Each body binds `v0`, `v1`, ... to a violating row, for the calls that pass `guard`.  With
    `is_legal`, the calls run only in a state without violations.
    """
    views = before.views
    parts = [views]
    if before.service.service.partition is not None and not views.recursive_component(invariant):
        parts = [views.with_only(rule) for rule in views.rules(invariant)]
    for side_views in parts:
        read = (atom.collection for rule in side_views.rules(invariant) for atom in atoms_of(rule))
        if any(map(after.is_changed, read)):
            readers = replace(before, views=side_views), replace(after, views=side_views)
            if (body := _ViolationDeltas(*readers, *guard).new_rows_body(invariant)) is None:
                continue
            yield body
            *found, is_new = body
            assert isinstance(is_new, ir.Atom) and is_new.negated
            excused = [*found, replace(is_new, negated=False)]
            if not is_legal and (grown := grown_violation_body(invariant, *readers, excused)):
                yield grown


class _ViolationDeltas:
    """Finds the rows that an invariant gains through the calls of one operation.

    Only the calls that pass `guard` count.
    """

    def __init__(self, before: BodyRewriter, after: BodyRewriter, *guard: ir.Literal) -> None:
        self._before = before
        self._after = after
        self._guard = guard
        self._out = after.out
        self._service = after.service
        self._views = after.views
        self._changed: dict[tuple[str, tuple[bool, ...]], Scratch] = {}

    def new_rows_body(self, invariant: str) -> list[ir.Literal] | None:
        """Return a body that binds `v0`, `v1`, ... to each new row; None if there can be none."""
        columns = self._service.collections[invariant].columns
        rules = self._views.rules(invariant)
        row = fresh_variables("v", len(columns))
        reads = ir.Rule("", "", (), "<=", (ir.Atom(invariant, row),))
        if self._views.recursive_component(invariant) or any(map(aggregate_kinds, rules)):
            seed = next(self._delta_atoms(ir.Atom(invariant, row), gains=True), None)
            if seed is None:
                return None
            found = self._after.rewrite_body(reads, seed)
        else:
            starts = [start for rule in rules for start in self._delta_rules(rule, gains=True)]
            if not starts:
                return None
            rows = self._out.add_per_call_scratch(
                f"{self._after.path}.{invariant}", without_keys(columns)
            )
            for rule, seed in starts:
                body = self._after.rewrite_body(rule, seed, *self._guard)
                self._out.add_rule(rows(CALL, *rule.args), *body, source=rule)
            found = [rows(CALL, *row)]
        excused = replace(reads, body=(negated_atom(ir.Atom(invariant, row)),))
        earlier = replace(self._before, path=part_name(self._before.path, BEFORE), keeps=False)
        # Only the search for old violations has the guard, so a validated invariant finds none.
        guard = unvalidated_guard(self._out, invariant)
        body = earlier.rewrite_body(excused, *found, *guard)
        return [literal for literal in body if literal not in guard]

    def _delta_rules(self, rule: ir.Rule, gains: bool) -> Iterator[tuple[ir.Rule, ir.Atom]]:
        """Yield the delta rules of `rule`, as pairs of a rule and an atom over changed rows.

        Together they find each match that the rule gains.  If `gains` is False, they find each
        match that it loses.
        """
        for part in joins_as_union(self._service, self._views, rule).rules:
            yield from self._delta_rules_of_join(part, gains)

    def _delta_rules_of_join(self, rule: ir.Rule, gains: bool) -> Iterator[tuple[ir.Rule, ir.Atom]]:
        for place, literal in enumerate(rule.body):
            if not isinstance(literal, ir.Atom) or not self._after.is_changed(literal.collection):
                continue
            changes = self._after.changes.get(literal.collection)
            is_whole = changes is not None and not self._service.has_lattice_columns(
                literal.collection
            )
            if gains and not literal.negated and changes is not None and is_whole:
                # A new row is known to be in its table, so the atom that reads the table is left
                # out.
                if changes.rows is not None:
                    rest = rule.body[:place] + rule.body[place + 1 :]
                    yield replace(rule, body=rest), changes.rows(CALL, *literal.args)
            else:
                named = literal if literal.negated else self._with_named_key(literal)
                full_rule = replace(rule, body=(*rule.body[:place], named, *rule.body[place + 1 :]))
                yield from (
                    (full_rule, seed) for seed in self._delta_atoms(named, gains != literal.negated)
                )

    def _with_named_key(self, atom: ir.Atom) -> ir.Atom:
        """Name each `_` in a table's key or a view's group, so that a change finds its rows."""
        name = atom.collection
        places: Sequence[int] = ()
        if not self._views.is_view(name):
            places = range(self._service.key_size(name))
        elif closure := self._after.walked_closure(name):
            places = [closure.start]
        elif any(map(aggregate_kinds, self._service.transitive_view_rules([name]))):
            places = self._views.selectable_columns(name)
        names = fresh_variables("key__", len(atom.args))
        args = (
            names[place] if arg == WILD and place in places else arg
            for place, arg in enumerate(atom.args)
        )
        return replace(atom, args=tuple(args))

    def _delta_atoms(self, literal: ir.Atom, gains: bool) -> Iterator[ir.Atom]:
        """Yield atoms that match each row which the collection of `literal` gains.

        If `gains` is False, they match each row which it loses.
        """
        name = literal.collection
        if closure := self._after.walked_closure(name):
            is_cycle = literal.args[0] == literal.args[1] != WILD
            if (rows := self._changed_paths_scratch(closure, is_cycle, gains)) is not None:
                yield rows(CALL, literal.args[closure.start])
            return
        if self._views.is_view(name):
            places = (
                []
                if self._views.recursive_component(name)
                else self._views.partitioning_columns(name)
            )
            if (rows := self._changed_rows_scratch(name, places, gains)) is not None:
                yield rows(CALL, *(literal.args[place] for place in places))
            return
        changes = self._after.changes[name]
        size = self._service.key_size(name)
        key = literal.args[:size]
        merges = self._service.has_lattice_columns(name)
        if WILD in key and not merges:  # a written key would not say which matches change
            if (rows := changes.rows if gains else self._removed_rows_scratch(name)) is not None:
                yield rows(CALL, *literal.args)
            return
        if changes.rows is not None and (gains or merges):
            yield changes.rows(CALL, *key, *(WILD for _ in literal.args[size:]))
        if changes.masked is not None and not gains:
            yield changes.masked(CALL, *key)

    def _changed_paths_scratch(
        self, closure: TransitiveClosure, is_cycle: bool, gains: bool
    ) -> Scratch | None:
        """Return a scratch with the first node of each path, or cycle, that may come or go.

        Such a path leads through a changed edge.  All nodes of a cycle can be reached from that
        edge, so a call that moves a folder need not visit the folders below it.
        """
        deltas = [delta for edge in closure.edges for delta in self._delta_rules(edge, gains)]
        if not deltas:
            return None
        reader = self._after if gains else replace(self._before, keeps=False)
        start = closure.start
        path = f"{self._after.path}.{closure.name}"
        columns = without_keys([self._service.collections[closure.name].columns[start]])
        touched = self._out.add_per_call_scratch(f"{path}.touched", columns)
        for edge, seed in deltas:
            body = reader.rewrite_body(edge, seed, *self._guard)
            self._out.add_rule(touched(CALL, edge.args[start]), *body, source=edge)
        changed = self._out.add_per_call_scratch(f"{path}.changed", columns)
        node, other = fresh_variables("node__", 2)
        if is_cycle:
            paths = [closure.path(start, node, node), closure.path(start, node, other)]
        else:
            paths = [closure.path(start, other, node)]
            self._out.add_rule(changed(CALL, node), touched(CALL, node))
        walk = ir.Rule("", "", (other,), "<=", tuple(paths))
        self._out.add_rule(changed(CALL, other), *reader.rewrite_body(walk, touched(CALL, node)))
        return changed

    def _removed_rows_scratch(self, table: str) -> Scratch | None:
        """Return a scratch with the stored rows that the call deletes or replaces."""
        if (masked := self._after.changes[table].masked) is None:
            return None
        columns = self._service.collections[table].columns
        lost = self._out.add_per_call_scratch(
            f"{self._after.path}.{table}.lost", without_keys(columns)
        )
        row = fresh_variables("v", len(columns))
        key = row[: self._service.key_size(table)]
        stored = self._before.state.name(table)
        self._out.add_rule(lost(CALL, *row), masked(CALL, *key), ir.Atom(stored, row))
        return lost

    def _changed_rows_scratch(self, view: str, places: list[int], gains: bool) -> Scratch | None:
        """Return a scratch with some columns of each row that a view may gain, or lose.

        If `places` has all columns, the view gains a row only by gaining a match, and loses a row
        only by losing one.  Then only one direction is computed, so a call can delete a row on
        which the view's arithmetic fails.  Other views need both directions.
        """
        columns = self._service.collections[view].columns
        directions = (gains,) if places and len(places) == len(columns) else (True, False)
        if (view, directions) not in self._changed:
            found = [*self._view_delta_rules(view, places, directions)]
            if not found:
                return None
            retained_columns = without_keys(columns[place] for place in places)
            rows = self._out.add_per_call_scratch(
                f"{self._after.path}.{view}.changed", retained_columns
            )
            self._changed[view, directions] = rows
            for values, body, source in found:
                self._out.add_rule(rows(CALL, *values), *body, source=source)
        return self._changed[view, directions]

    def _view_delta_rules(
        self, view: str, places: list[int], directions: tuple[bool, ...]
    ) -> Iterator[tuple[list[ir.HeadArg], list[ir.Literal], ir.Rule | None]]:
        """Yield `(head values, body, user's rule)` for each rule that finds changed rows."""
        if not places:
            for table in sorted(self._service.base_tables(view) & self._after.changes.keys()):
                changes = self._after.changes[table]
                for scratch in filter(None, (changes.masked, changes.rows)):
                    yield (
                        [],
                        [scratch(CALL, *(WILD for _ in scratch.order[1:])), *self._guard],
                        None,
                    )
            return
        for rule in map(self._after.inline_aggregate_views, self._views.rules(view)):
            values = [rule.args[place] for place in places]
            for gains in directions:
                reader = self._after if gains else self._before
                for rest, seed in self._delta_rules(replace(rule, args=tuple(values)), gains):
                    yield values, reader.rewrite_body(rest, seed, *self._guard), rule
