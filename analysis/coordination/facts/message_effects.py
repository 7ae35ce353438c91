"""What a message changes at a node, and whether the node's state can prevent that.

The *effects* of a message are the rules that write, show or send because of it.  A rule is
*guarded* if the node's own state can keep it from holding: by a condition on a stored value, by the
absence of a row, or by a row that may be missing.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.ir.channel_refusals import accepted_of, matches_of, refuse_rules
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of

VIEWS = ("scratch", "output")


@dataclass(frozen=True)
class MessageEffects:
    """The effects that rows of the collections `entries` have in one role's program."""

    program: ir.Program
    entries: frozenset[str]

    @cached_property
    def kinds(self) -> dict[str, ir.Kind]:
        return {collection.name: collection.kind for collection in self.program.collections}

    @cached_property
    def fed_views(self) -> frozenset[str]:
        """Return the views that the entries feed within the tick."""
        return self._with_views(
            set(), lambda rule, known: self.reads_any_collection(rule, self.entries | known)
        )

    def _with_views(
        self, names: set[str], belongs: Callable[[ir.Rule, set[str]], bool]
    ) -> frozenset[str]:
        """Extend `names` by each view that has a rule for which `belongs(rule, names)` holds.

        Repeat until no view is added, and return the result.
        """
        rules = [
            one for one in self.program.rules if one.op == "<=" and self.kinds[one.head] in VIEWS
        ]
        while more := {rule.head for rule in rules if belongs(rule, names)} - names:
            names |= more
        return frozenset(names)

    def with_views_of(self, tables: set[str]) -> frozenset[str]:
        """Return some tables, and the views that depend on them."""
        return self._with_views(
            tables, lambda rule, known: not known.isdisjoint(_collections_read_by(rule))
        )

    @cached_property
    def message_collections(self) -> frozenset[str]:
        """Return the entries and their views: collections that are empty without a message."""
        return self.entries | self.fed_views

    @staticmethod
    def reads_any_collection(rule: ir.Rule, names: Collection[str]) -> bool:
        """Return whether a rule needs a row of one of these collections."""
        return any(is_positive(part) and part.collection in names for part in rule.body)

    @cached_property
    def table_changing_rules(self) -> tuple[ir.Rule, ...]:
        """Return all rules that change a table because of a message."""
        return tuple(
            rule
            for rule in self.program.rules
            if rule.op != "<~"
            and self.kinds[rule.head] == "table"
            and self.reads_any_collection(rule, self.message_collections)
        )

    @cached_property
    def vote_deciding_rules(self) -> tuple[ir.Rule, ...]:
        """Return the rules that change a table because of a message, or that fill `views`."""
        return tuple(
            rule
            for rule in self.program.rules
            if rule in self.table_changing_rules
            or (rule.head in self.fed_views and rule.op == "<=")
        )

    def refuse_rules_of(self, entry: str) -> list[ir.Rule]:
        """Return the rules in which the author says when a message is refused."""
        rules = refuse_rules(self.program, entry)
        return [rule for rule in rules if self.reads_any_collection(rule, [entry])]

    def vote_rules_of(self, entry: str, deciding: Collection[str]) -> tuple[ir.Rule, ...]:
        """Return the rules of which one must hold for a yes, if some collections decide.

        Without any such rule, the node refuses no row.
        """
        if deciding:
            return tuple(rule for rule in self.effect_rules_of(entry) if rule.head in deciding)
        rules = self.program.rules if self.refuse_rules_of(entry) else ()
        return tuple(rule for rule in rules if rule.head == accepted_of(entry))

    def writes_after(self, name: str) -> tuple[ir.Rule, ...]:
        """Return the rules that change a table because of the rows of one collection."""
        return MessageEffects(self.program, frozenset({name})).table_changing_rules

    def effect_rules_of(self, entry: str) -> tuple[ir.Rule, ...]:
        """Return the rules that write, show or send because of a row that is not refused."""
        taken = accepted_of(entry) if self.refuse_rules_of(entry) else entry
        messages = MessageEffects(self.program, frozenset({taken})).message_collections
        return tuple(
            rule
            for rule in self.program.rules
            if self.kinds[rule.head] in ("table", "output", "channel")
            if self.reads_any_collection(rule, messages)
        )

    def may_hold_without(self, rule: ir.Rule, guarded: ir.Rule) -> bool:
        """Return whether a rule lacks some guard of another rule."""
        return not self._state_dependent_tests(guarded) <= self._state_dependent_tests(rule)

    def _state_dependent_tests(self, rule: ir.Rule) -> set[ir.Literal]:
        """Return the tests of a rule, and of the views behind it, that the state can fail."""
        return {
            part
            for source_rule in self._with_rules_behind(rule)
            for part in source_rule.body
            if self._is_guard(part, source_rule)
        }

    # ----------------------------------------------------------------- guards

    @cached_property
    def guard_dependencies(self) -> frozenset[str]:
        """Return the collections that guards read, and all collections that feed them."""
        graph = nx.DiGraph()
        graph.add_nodes_from(self.kinds)
        for rule in self.program.rules:
            if rule.op != "<~":
                graph.add_edges_from((name, rule.head) for name in _collections_read_by(rule))
        watched: set[str] = set()
        for rule in self.table_changing_rules:
            if self.is_guarded(rule):
                read = {
                    name
                    for source_rule in self._with_rules_behind(rule)
                    for name in _collections_read_by(source_rule)
                }
                for name in read - self.message_collections:
                    watched |= {name} | nx.ancestors(graph, name)
        return frozenset(watched)

    def is_guarded(self, rule: ir.Rule) -> bool:
        """Return whether the node's state can keep a rule, or a view behind it, from holding."""
        return bool(self._state_dependent_tests(rule))

    def _with_rules_behind(self, rule: ir.Rule) -> tuple[ir.Rule, ...]:
        """Return `rule`, and the rules of the views through which messages reach it."""
        return (
            rule,
            *(
                source_rule
                for source_rule in self._intermediate_view_rules(rule)
                if self.reads_any_collection(source_rule, self.message_collections)
            ),
        )

    def _intermediate_view_rules(self, rule: ir.Rule) -> Iterable[ir.Rule]:
        """Yield the rules of all views between the messages and a rule."""
        queue = [rule]
        seen = {rule.name}
        while queue:
            views = {name for name in _collections_read_by(queue.pop()) if name in self.fed_views}
            for other in self.program.rules:
                if other.head in views and other.op == "<=" and other.name not in seen:
                    seen.add(other.name)
                    queue.append(other)
                    yield other

    def _is_guard(self, part: ir.Literal, rule: ir.Rule) -> bool:
        if isinstance(part, ir.Atom):
            if part.negated and part.collection in map(matches_of, self.entries):
                return True
            is_state = self._is_state(part.collection)
            return is_state and (part.negated or self._may_be_missing(part, rule))
        if not isinstance(part, ir.Condition) or _variable_bound_by(part, rule):
            return False
        return bool(variables_of(part.test) & self._state_variables(rule, self._stored_columns))

    def _state_variables(self, rule: ir.Rule, columns: Collection[tuple[str, int]]) -> set[str]:
        """Return the variables of a rule whose values come from the node's state.

        `columns` lists the columns of views that also hold values from the node's state.
        """
        stored = {
            arg.name
            for atom in rule.body
            if isinstance(atom, ir.Atom)
            for place, arg in enumerate(atom.args)
            if isinstance(arg, ir.Var)
            and (self._is_state(atom.collection) or (atom.collection, place) in columns)
        }
        conditions = [part for part in rule.body if isinstance(part, ir.Condition)]
        for part in conditions * len(conditions):  # repeat: their order is arbitrary
            if (name := _variable_bound_by(part, rule)) and variables_of(part.test) & stored:
                stored.add(name)
        return stored

    @cached_property
    def _stored_columns(self) -> set[tuple[str, int]]:
        """Return the `(view, column index)` pairs that hold values from the node's stored state."""
        rules = [rule for rule in self.program.rules if rule.head in self.fed_views]
        columns: set[tuple[str, int]] = set()
        again = True
        while again:
            before = len(columns)
            for rule in rules:
                stored = self._state_variables(rule, columns)
                places = (at for at, arg in enumerate(rule.args) if variables_of(arg) & stored)
                columns.update((rule.head, at) for at in places)
            again = len(columns) > before
        return columns

    def _may_be_missing(self, atom: ir.Atom, rule: ir.Rule) -> bool:
        """Return whether an atom is a guard, because its row may have been deleted or replaced.

        The atom is no guard if the rule only looks up the current value of a key.
        """
        others = [part for part in rule.body if isinstance(part, ir.Atom) and part is not atom]
        elsewhere = {arg for part in others for arg in part.args}
        if rule.op == "<-" and (atom.collection, atom.args) == (rule.head, rule.args):
            # A rule that deletes whichever row is there has no guard.  It has one only if the
            # message says which row to delete.
            if any(isinstance(arg, ir.Var) and arg not in elsewhere for arg in atom.args):
                return False
        if atom.collection in self.shrinking_collections:
            return True
        if not any(
            other.op == "<+-" and other.head == atom.collection for other in self.program.rules
        ):
            return False
        columns = next(
            collection.columns
            for collection in self.program.collections
            if collection.name == atom.collection
        )
        return any(
            not column.key
            and not isinstance(arg, ir.Wild)
            and (not isinstance(arg, ir.Var) or arg in elsewhere)
            for arg, column in zip(atom.args, columns, strict=True)
        )

    @cached_property
    def shrinking_collections(self) -> frozenset[str]:
        """Return the tables that rules delete from, and the views that can lose rows."""

        def loses(rule: ir.Rule, known: set[str]) -> bool:
            atoms = (part for part in rule.body if isinstance(part, ir.Atom))
            return any(atom.negated or atom.collection in known for atom in atoms)

        deleted = {rule.head for rule in self.program.rules if rule.op == "<-"}
        return self._with_views(deleted, loses)

    def _is_state(self, name: str) -> bool:
        return self.kinds[name] not in ("const", "roster") and name not in self.message_collections

    # ------------------------------------------------------------------- rows

    def reads_only_replaced_row(self, rule: ir.Rule) -> bool:
        """Return whether an overwriting rule reads no state but the row that it replaces."""
        if rule.op != "<+-" or any(
            isinstance(arg, ir.Aggregate) for arg in self.head_key_arguments(rule)
        ):
            return False
        keys = self.head_key_arguments(rule)
        for part in rule.body:
            if isinstance(part, ir.Atom) and self._is_state(part.collection):
                if not self._is_replaced_row(part, rule):
                    return False
        return bool(keys) and not any(
            self._is_state(name)
            for other in self._intermediate_view_rules(rule)
            for name in _collections_read_by(other)
        )

    def rewrites_its_row(self, rule: ir.Rule) -> bool:
        """Return whether a rule computes a row from the one that it replaces.

        Two messages cannot both update the same row in this way within one tick.
        """
        if rule.op != "<+-" or any(
            isinstance(arg, ir.Aggregate) for arg in self.head_key_arguments(rule)
        ):
            return False
        return self.reads_only_replaced_row(rule) or any(
            self._is_replaced_row(part, rule) for part in rule.body if isinstance(part, ir.Atom)
        )

    def _is_replaced_row(self, atom: ir.Atom, rule: ir.Rule) -> bool:
        keys = self.head_key_arguments(rule)
        return atom.collection == rule.head and atom.args[: len(keys)] == keys

    def head_key_arguments(self, rule: ir.Rule) -> tuple[ir.HeadArg, ...]:
        """Return the head's arguments at the key columns."""
        columns = next(
            collection.columns
            for collection in self.program.collections
            if collection.name == rule.head
        )
        return tuple(arg for arg, column in zip(rule.args, columns, strict=True) if column.key)


def _collections_read_by(rule: ir.Rule) -> Iterable[str]:
    return (part.collection for part in rule.body if isinstance(part, ir.Atom))


def _variable_bound_by(part: ir.Condition, rule: ir.Rule) -> str:
    """Return x if a condition `(x == expression)` only gives x its value, otherwise ""."""
    test = part.test
    if not (isinstance(test, ir.Binary) and test.op == "==" and isinstance(test.left, ir.Var)):
        return ""
    matched = any(test.left in atom.args for atom in rule.body if isinstance(atom, ir.Atom))
    return "" if matched else test.left.name
