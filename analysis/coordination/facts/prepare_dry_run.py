"""The rules that try all effects of a transaction before a node votes for it.

A credit may also file a receipt:

    receipt(id, amount) <= credit(_, id, _, amount)

If another receipt has that id, the tick of the credit fails.  This must not happen after the
commit, because another node has then booked the debit.  So each rule that can fail is stated once
more, for the parts that the node is asked about, together with the stored rows that it could
conflict with:

    trial_receipt(ticket, id, amount) <= trial_credit(ticket, _, id, _, amount)
    trial_receipt(ticket, id, amount) <= trial_receipt(ticket, id, _) & receipt(id, amount)

Now the tick of the vote fails in the same way, by a key, an overflow or a function.  The node then
votes no: see `untried` in `programs/protocols/transactions.py`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from dataclasses import replace
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.editing.template_instantiation import (
    conflict_free_columns,
    unused_variables,
)
from bloomish.analysis.services.compiler.view_materialization import has_fallible_computation
from bloomish.checks.dynamically_typed_rules import may_fail_on_type
from bloomish.checks.ephemeral_collections import SOURCES, VIEWS
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, uses_choose, walk_expressions
from bloomish.lattices.builtin_lattice_types import list_item_type
from bloomish.lattices.raising_methods import raising_method_names

TICKET = ir.TupleOf((ir.Plain("int"), ir.Plain("int")))
STAGED = {"<+": "added", "<+-": "replaced", "<-": "deleted"}
_TICKET = ir.Var("ticket_")


class DryRun:
    """The rules that can fail in a tick in which a node takes only rows of `entries`."""

    def __init__(self, program: ir.Program, entries: Set[str], prefix: str) -> None:
        """`prefix` begins the name of each new collection."""
        self.program = program
        self.entries = entries
        self.prefix = prefix
        self.declared = {collection.name: collection for collection in program.collections}
        self.deriving: dict[str, list[ir.Rule]] = defaultdict(list)
        for rule in program.rules:
            self.deriving[rule.head].append(rule)

    # ------------------------------------------------------------ what the rows lead to

    @cached_property
    def empty_collections(self) -> set[str]:
        """The collections that are empty in this tick: all other sources, and their views.

        The decision is sent again and again, so it finds a tick in which nothing else arrives.
        """
        found = {
            collection.name for collection in self.program.collections if collection.kind in SOURCES
        } - self.entries
        stated = {facts.collection for facts in self.program.facts}
        views = {
            collection.name for collection in self.program.collections if collection.kind in VIEWS
        } - stated
        while more := {
            name
            for name in views - found
            if all(
                rule.op == "<=" and _reads_any_positively(rule, found)
                for rule in self.deriving[name]
            )
        }:
            found |= more
        return found

    @cached_property
    def firing_rules(self) -> list[ir.Rule]:
        """The rules that can derive rows in this tick."""
        return [
            rule
            for rule in self.program.rules
            if not _reads_any_positively(rule, self.empty_collections)
        ]

    @cached_property
    def affected_collections(self) -> set[str]:
        """The collections whose rows in this tick depend on the rows of the entries."""
        return self._downstream_collections(self.entries, lambda rule: rule.op == "<=")

    def _downstream_collections(
        self, names: Set[str], passes: Callable[[ir.Rule], bool]
    ) -> set[str]:
        found = {*names}
        rules = [*filter(passes, self.firing_rules)]
        while more := {rule.head for rule in rules if _reads_any(rule, found)} - found:
            found |= more
        return found

    def _may_fail(self, rule: ir.Rule) -> bool:
        own = {lattice.name for lattice in self.program.lattices}
        conflicts = rule.op not in ("<-", "<~") and _may_have_key_conflict(self.declared[rule.head])
        return (
            conflicts
            or has_fallible_computation(rule)
            or may_fail_on_type(rule, self.declared, own)
        )

    def may_raise(self) -> bool:
        """Return whether a rule may fail in this tick, but not only by a key."""
        return any(map(self._may_raise, self.rules_to_try))

    def _may_raise(self, rule: ir.Rule) -> bool:
        methods = raising_method_names(self.program.lattices)
        lists = [
            arg
            for atom in atoms_of(rule)
            for arg, column in zip(atom.args, self.declared[atom.collection].columns, strict=True)
            if list_item_type(column.type) not in (None, ir.Plain("Any"))
        ]
        for expression in walk_expressions(rule):
            match expression:
                case ir.Call() | ir.Binary("+" | "-" | "*"):
                    return True
                case ir.Method(name) if name in methods:
                    return True
                case ir.Binary("/" | "//" | "div" | "%", _, divisor):
                    if not (isinstance(divisor, ir.Const) and divisor.value):
                        return True
                case ir.Field(of) if of in lists or not isinstance(of, ir.Var | ir.Field):
                    return True  # only a record is known to have the item
        # The check of types doubts each loop, even one over a list whose items have a type.
        body = (one for one in rule.body if not (isinstance(one, ir.Each) and one.source in lists))
        own = {lattice.name for lattice in self.program.lattices}
        return may_fail_on_type(replace(rule, body=tuple(body)), self.declared, own)

    @cached_property
    def rules_to_try(self) -> list[ir.Rule]:
        """The rules that can fail, and the rules that derive the rows on which they may fail."""
        caused = [rule for rule in self.firing_rules if _reads_any(rule, self.affected_collections)]
        failing = [*filter(self._may_fail, caused)]
        keyed = {rule.head for rule in failing if _may_have_key_conflict(self.declared[rule.head])}
        rules = [*failing, *(rule for rule in caused if rule.head in keyed and rule.op != "<~")]
        fully_read: set[str] = set()
        for rule in rules:
            is_view = self.declared[rule.head].kind in VIEWS and rule.op == "<="
            for name in (*_collections_read_by(rule), *[rule.head] * is_view):
                if name in self.affected_collections and name not in fully_read:
                    fully_read.add(name)
                    is_table = self.declared[name].kind == "table"
                    makers = caused if is_table else self.firing_rules
                    rules += (maker for maker in makers if (maker.head, maker.op) == (name, "<="))
        return [rule for rule in self.program.rules if rule in rules]

    @cached_property
    def tables_to_copy(self) -> set[str]:
        """The tables that the entries' rows change within the tick, and that a tried rule reads."""
        read = {name for rule in self.rules_to_try for name in _collections_read_by(rule)}
        return {
            name for name in read & self.affected_collections if self.declared[name].kind == "table"
        }

    @cached_property
    def read_entries(self) -> list[str]:
        """The entries whose rows the trial needs."""
        is_needed = self.rules_to_try or any(
            _may_have_key_conflict(self.declared[name]) for name in self.entries
        )
        return [
            collection.name
            for collection in self.program.collections
            if collection.name in self.entries and is_needed
        ]

    def interfering_sources(self) -> set[str]:
        """Return the other inputs, channels and timers that could change the trial's result.

        Their rows might arrive between the vote and the decision.
        """
        graph = nx.DiGraph()
        graph.add_nodes_from(self.declared)
        rules = (rule for rule in self.program.rules if rule.op != "<~")
        graph.add_edges_from(
            (name, rule.head) for rule in rules for name in _collections_read_by(rule)
        )
        read = {
            name for rule in self.rules_to_try for name in _collections_read_by(rule)
        } - self.empty_collections
        stored = read - self.affected_collections | self.tables_to_copy
        behind = {ancestor for name in stored for ancestor in nx.ancestors(graph, name)}
        return {name for name in behind - self.entries if self.declared[name].kind in SOURCES}

    def incompleteness_reason(self) -> str:
        """Return why the trial misses a failure that the entries' rows could cause, or ""."""
        for rule in self.rules_to_try:
            if uses_choose(rule):
                return (
                    f"{rule.name} may choose another row after the vote than for it, and that row "
                    "may make the tick fail: use `min_` or `max_`"
                )

        def is_passing(rule: ir.Rule) -> bool:
            return self.declared[rule.head].kind in VIEWS

        staged = (rule for rule in self.firing_rules if rule.op == "<+" and is_passing(rule))
        for step in staged:
            if not _reads_any(step, self.affected_collections):
                continue
            later = self._downstream_collections({step.head}, is_passing)
            for rule in self.firing_rules:
                if _reads_any(rule, later) and self._may_fail(rule):
                    return (
                        f"{rule.name} can fail a tick after the commit, and no vote can try that: "
                        f"write {step.name} with `<=`, so that the message takes effect in one tick"
                    )
        return ""

    # ------------------------------------------------------------------ the new rules

    def generate_rules(
        self, asked: Callable[[str], str], skipped: Iterable[str]
    ) -> tuple[list[ir.Collection], list[ir.Rule]]:
        """Return the new collections and rules.

        `asked` gives, for each entry, the name of the collection with the rows to vote on.  Each of
        these rows comes with its ticket and part.  The collections `skipped` have the tickets that
        are voted down anyway, or that are tried in turns.
        """
        is_open = [ir.Atom(name, (_TICKET,), True) for name in skipped]
        is_tried = ir.Atom(self.prefix, (_TICKET,))
        heads = {self._copy_name(rule.head, rule.op): rule.head for rule in self.rules_to_try}
        rules = [*map(self._rule_per_ticket, self.rules_to_try)]
        for name in self.read_entries:
            row = _column_variables(self.declared[name])
            part = ir.Atom(asked(name), (_TICKET, ir.Wild(), *row))
            heads[self._copy_name(name)] = name
            rules += (
                _ticketed_rule(self._copy_name(name), row, part, is_tried),
                _ticketed_rule(self.prefix, (), part, *is_open),
            )
        for name in dict.fromkeys(rule.head for rule in self.rules_to_try):
            ops = {rule.op for rule in self.rules_to_try if rule.head == name}
            stored = [*self._stored_row_copy_rules(self.declared[name], ops)]
            heads |= {rule.head: name for rule in stored}
            rules += stored
        collections = [self._declare_copy(name, self.declared[own]) for name, own in heads.items()]
        columns = (ir.Column("ticket_", TICKET),)
        doc = "transactions whose effects are tried"
        marker = ir.Collection(self.prefix, "scratch", columns, doc=doc)
        return ([marker, *collections], rules) if rules else ([], [])

    def _copy_name(self, name: str, op: str = "<=") -> str:
        what = "sent" if op == "<~" else STAGED.get(op)
        return "_".join(filter(None, (self.prefix, what, name.replace(".", "_"))))

    def _declare_copy(self, name: str, own: ir.Collection) -> ir.Collection:
        """Declare the trial copy of `own`: a view with the same columns, and a ticket before them.

        Keys apply within each ticket.
        """
        columns = conflict_free_columns(own.columns) if own.name in self.entries else own.columns
        merges = any(isinstance(column.type, ir.Lattice) for column in columns)
        if not merges and name in (self._copy_name(own.name, op) for op in ("<-", "<~")):
            columns = tuple(replace(column, key=False) for column in columns)
        ticket = ir.Column("ticket_", TICKET, key=merges or any(column.key for column in columns))
        doc = f"{own.name}, if the transaction commits"
        return ir.Collection(name, "scratch", (ticket, *columns), doc=doc)

    def _rule_per_ticket(self, rule: ir.Rule) -> ir.Rule:
        """Return a copy of a rule that derives its rows separately for each ticket."""
        ticket = next(unused_variables(rule, "ticket_"))
        body: list[ir.Literal] = [ir.Atom(self.prefix, (ticket,))]
        for literal in rule.body:
            if (
                not isinstance(literal, ir.Atom)
                or literal.collection not in self.affected_collections
            ):
                is_absent = (
                    isinstance(literal, ir.Atom) and literal.collection in self.empty_collections
                )
                body += () if is_absent else (literal,)
            else:
                name = self._copy_name(literal.collection)
                body.append(replace(literal, collection=name, args=(ticket, *literal.args)))
        head = self._copy_name(rule.head, rule.op)
        return replace(rule, head=head, op="<=", args=(ticket, *rule.args), body=tuple(body))

    def _stored_row_copy_rules(self, own: ir.Collection, ops: Set[str]) -> Iterator[ir.Rule]:
        """Yield the rules that copy the stored rows of a collection into its trial collections."""
        name = own.name
        row = _column_variables(own)
        key = tuple(
            expr if column.key else ir.Wild() for expr, column in zip(row, own.columns, strict=True)
        )
        now = self._copy_name(name)
        asked = ir.Atom(self.prefix, (_TICKET,))

        def make_atoms(op: str, args: Sequence[ir.Expr], negated: bool = False) -> list[ir.Atom]:
            return [ir.Atom(self._copy_name(name, op), (_TICKET, *args), negated)] * (op in ops)

        if own.kind in VIEWS and "<=" in ops:
            facts = (
                table_facts for table_facts in self.program.facts if table_facts.collection == name
            )
            rows = (values for table_facts in facts for values in table_facts.rows)
            yield from (_ticketed_rule(now, tuple(map(ir.Const, values)), asked) for values in rows)
        if own.kind != "table":
            return
        there = ir.Atom(name, row)
        if name in self.tables_to_copy:
            yield _ticketed_rule(now, row, asked, there)
        elif _may_have_key_conflict(own):
            yield from (_ticketed_rule(now, row, new, there) for new in make_atoms("<=", key))
        if "<+" in ops and _may_have_key_conflict(own):
            merges = any(isinstance(column.type, ir.Lattice) for column in own.columns)
            stays = make_atoms("<+-", key, negated=True) + (
                [] if merges else make_atoms("<-", row, negated=True)
            )
            added = self._copy_name(name, "<+")
            for old in (there, *make_atoms("<=", row)):
                yield _ticketed_rule(added, row, *make_atoms("<+", key), old, *stays)
            yield from (_ticketed_rule(added, row, new) for new in make_atoms("<+-", row))


def _may_have_key_conflict(collection: ir.Collection) -> bool:
    """Return whether two rows of a collection can have the same key and different values."""
    plain = [column for column in collection.columns if not isinstance(column.type, ir.Lattice)]
    has_key = len(plain) < len(collection.columns) or any(column.key for column in plain)
    return has_key and not all(column.key for column in plain)


def _collections_read_by(rule: ir.Rule) -> list[str]:
    return [atom.collection for atom in atoms_of(rule)]


def _reads_any(rule: ir.Rule, names: Set[str]) -> bool:
    return not names.isdisjoint(_collections_read_by(rule))


def _reads_any_positively(rule: ir.Rule, names: Set[str]) -> bool:
    return any(is_positive(literal) and literal.collection in names for literal in rule.body)


def _column_variables(collection: ir.Collection) -> tuple[ir.Expr, ...]:
    return tuple(ir.Var(column.name) for column in collection.columns)


def _ticketed_rule(head: str, args: Iterable[ir.Expr], *body: ir.Atom) -> ir.Rule:
    return ir.Rule("", head, (_TICKET, *args), "<=", body)
