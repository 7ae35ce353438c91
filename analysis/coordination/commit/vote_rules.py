"""The rules that decide how a node votes on a transaction, made from the user's own rules.

A bank takes a debit only if the account has enough money, and states that `balance` decides:

    balance(account, old - amount) <+- (
        debit(_, account, amount) & balance(account, old) & (old >= amount)
    )

Before a transfer is committed, the bank must say whether the debit would have this effect.  So the
rule is inserted a second time, about a debit that is only *tried*:

    can(ticket, part) <= (
        tried_debit(ticket, part, _, account, amount) & balance(account, old) & (old >= amount)
    )

The original rule reads `taken_debit`: the debits that were committed, and those that were declined,
because a message without an effect may still get an answer.  If the channel has `refuse` rules,
these are tried in the same way.

The parts of one transaction are tried one by one and take effect together.  If two of them could
disturb each other at one node, they take turns: see `part_conflicts.py` and `turn_rules.py`.
A node also votes no if their tick would fail: see `prepare_dry_run.py`.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import partial

from bloomish import ir
from bloomish.analysis.coordination.commit.part_conflicts import Conflicts, conflicts_of
from bloomish.analysis.coordination.commit.turn_rules import TurnRules
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.editing.template_instantiation import (
    instantiate_template,
    template_columns,
)
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.prepare_dry_run import TICKET, DryRun
from bloomish.analysis.coordination.templates import commit as templates
from bloomish.ir.channel_refusals import refused_of
from bloomish.ir.embedding import Columns
from bloomish.ir.walk import atoms_of, variables_of
from bloomish.notation.program import Program

ANY = ir.Plain("Any")


@dataclass(slots=True)
class VoteRules:
    """The collections and rules that let one role take part in transactions.

    `entries` are the collections whose rows come as parts of transactions.  `deciding` has the
    collections of which the parts of an entry must change one.
    """

    program: ir.Program
    path: str
    entries: Sequence[ir.Collection]
    deciding: Mapping[str, Sequence[str]]
    trials: Sequence[DryRun] = ()
    has_row_locks: bool = False
    single: Set[str] = frozenset()
    """The entries of which a transaction has at most one part for each node."""
    collections: list[ir.Collection] = field(default_factory=list)
    rules: list[ir.Rule] = field(default_factory=list)

    def __post_init__(self) -> None:
        effects = MessageEffects(self.program, frozenset(entry.name for entry in self.entries))
        deciding = {entry.name: self.deciding.get(entry.name, ()) for entry in self.entries}
        by_entry = {name: effects.vote_rules_of(name, heads) for name, heads in deciding.items()}
        voting = {rule.name: rule for rules in by_entry.values() for rule in rules}
        companions = {name: trial.entries for trial in self.trials for name in trial.entries}
        conflicts = {
            name: conflicts_of(effects, name, companions.get(name, {name}), heads)
            for name, heads in deciding.items()
        }
        rewriting, guarded = _between_two_parts(conflicts, companions, self.single)
        views = _message_views_read_by(effects, (*voting.values(), *rewriting, *guarded))
        tried = (*voting.values(), *(rule for rule in self.program.rules if rule.head in views))
        read = {atom.collection for rule in tried for atom in atoms_of(rule)}
        read.update(name for trial in self.trials for name in trial.read_entries)
        for entry in self.entries:
            self._add_entry_template(templates.Taken, entry, {})
            if by_entry[entry.name]:
                declined = {"deliver": f"{self.path}.declined"}
                self._add_entry_template(templates.Taken, entry, declined)
            else:
                self._add_entry_template(templates.NeverRefused, entry, {})
            if by_entry[entry.name] or rewriting or guarded or entry.name in read:
                self._add_entry_template(templates.Tried, entry, {})
            if effects.refuse_rules_of(entry.name):
                refused = {"refused": refused_of(entry.name)}
                self._add_entry_template(templates.Refused, entry, refused)
        for name in views:
            self._add_tentative_view(name, effects)
        for rule in voting.values():
            self._add_tentative_rule(rule, f"{self.path}.can", (), effects)
        if rewriting or guarded:
            turns = TurnRules(effects, voting.values(), self.path)
            self._add_conflict_rules(Conflicts(rewriting, guarded), effects, turns.is_exact)
            if turns.is_exact:
                self._add_turn_rules(turns, by_entry)
        for trial in self.trials:
            collections, stated = trial.generate_rules(
                partial(self._collection_name, "tried"),
                (f"{self.path}.unable", f"{self.path}.crowded"),
            )
            self.collections += collections
            self.rules += stated

    @property
    def committed_collections(self) -> Mapping[str, str]:
        """Return, for each entry, the collection that the user's rules read in its place."""
        return {entry.name: self._collection_name("taken", entry.name) for entry in self.entries}

    def _collection_name(self, what: str, name: str) -> str:
        return f"{self.path}.{what}_{name.replace('.', '_')}"

    def _add_entry_template(
        self, template: type[Program], entry: ir.Collection, names: Mapping[str, str]
    ) -> None:
        """Add a template's rules about an entry."""
        own = {what: self._collection_name(what, entry.name) for what in ("taken", "tried")}
        label = {"entry": ir.Const(row_label(entry))}
        self._add_template(template, {**own, **names}, template_columns(entry), label)

    def _add_template(
        self,
        template: type[Program],
        names: Mapping[str, str],
        columns: Columns,
        texts: Mapping[str, ir.Expr],
    ) -> None:
        program = instantiate_template(template, self.path, names, columns, texts)
        self.collections += program.collections
        self.rules += program.rules

    # ------------------------------------------------------------- the user's rules, tried

    def _add_tentative_view(self, view: str, effects: MessageEffects) -> None:
        """Add a copy of a view, with the rows that it would have if the part were committed."""
        declared = next(
            collection for collection in self.program.collections if collection.name == view
        )
        head = self._collection_name("tried", view)
        merges = any(isinstance(column.type, ir.Lattice) for column in declared.columns)
        own = (ir.Column("ticket_", TICKET, key=merges), ir.Column("part_", ANY, key=merges))
        # A view with a lattice column keeps its key, because lattice values merge by key.  Any
        # other view loses its key, which could only make the vote's tick fail.
        columns = tuple(replace(column, key=column.key and merges) for column in declared.columns)
        doc = f"{view}, for a part to be voted on"
        self.collections.append(ir.Collection(head, "scratch", (*own, *columns), doc=doc))
        for rule in self.program.rules:
            if rule.head == view and rule.op == "<=":
                self._add_tentative_rule(rule, head, rule.args, effects)

    def _add_tentative_rule(
        self, rule: ir.Rule, head: str, args: Sequence[ir.HeadArg], effects: MessageEffects
    ) -> None:
        """Add a copy of `rule` that reads the part being voted on instead of a real message.

        The copy derives `head(ticket, part, *args)`.
        """
        ticket, part = _fresh_ticket_and_part(rule)
        body: list[ir.Literal] = []
        for literal in rule.body:
            if isinstance(literal, ir.Atom) and literal.collection in effects.message_collections:
                name = self._collection_name("tried", literal.collection)
                literal = replace(literal, collection=name, args=(ticket, part, *literal.args))
            body.append(literal)
        if not effects.reads_any_collection(rule, effects.message_collections):
            body.insert(0, ir.Atom(f"{self.path}.ask", (ticket, part)))
        args = (ticket, part, *args)
        self.rules.append(replace(rule, head=head, op="<=", args=args, body=tuple(body)))

    def _add_turn_rules(self, turns: TurnRules, voting: Mapping[str, Sequence[ir.Rule]]) -> None:
        """Add the rules that try the parts in turns.  `voting` has the vote of each entry."""
        names = {"ask": f"{self.path}.turn", "can": f"{self.path}.passes"}
        for entry in self.entries:
            copy = {**names, "tried": turns.name_of(entry.name)}
            self._add_entry_template(templates.Tried, entry, copy)
            if not voting[entry.name]:
                self._add_entry_template(templates.NeverRefused, entry, names)
        self.collections += turns.collections()
        self.rules += turns.rules({name: self._collection_name("tried", name) for name in voting})

    def _add_conflict_rules(
        self, conflicts: Conflicts, effects: MessageEffects, has_turns: bool
    ) -> None:
        """Find two parts that are in each other's way.  Without turns, the node votes no."""
        names = {} if has_turns else {"crowded": f"{self.path}.veto"}
        overwriting: dict[str, list[ir.Rule]] = {}
        for rule in conflicts.rewriting:
            overwriting.setdefault(rule.head, []).append(rule)
        for table, writers in overwriting.items():
            touched = self._collection_name("touched", table)
            declared = next(
                collection for collection in self.program.collections if collection.name == table
            )
            keys = tuple(column for column in declared.columns if column.key)
            own = {**names, "touched": touched}
            self._add_template(templates.OverwritesTwice, own, {"key": keys}, {})
            for rule in writers:
                self._add_tentative_rule(rule, touched, effects.head_key_arguments(rule), effects)
        if conflicts.guarded:
            clash = templates.RowLocksClash if self.has_row_locks else templates.GuardsClash
            self._add_template(clash, names, {}, {})
            for rule in conflicts.guarded:
                self._add_tentative_rule(rule, f"{self.path}.guarded", (), effects)


def _between_two_parts(
    conflicts: Mapping[str, Conflicts], companions: Mapping[str, Set[str]], single: Set[str]
) -> Conflicts:
    """Return the rules of those conflicts that two parts of one transaction may have."""
    rewriting: list[ir.Rule] = []
    guarded: list[ir.Rule] = []
    for name, own in conflicts.items():
        names = companions.get(name, {name})
        others = [conflicts[other] for other in names if other != name or name not in single]
        tables = {rule.head for other in others for rule in other.rewriting}
        rewriting += (rule for rule in own.rewriting if rule.head in tables)
        guarded += own.guarded * any(other.guarded for other in others)
    return Conflicts([*dict.fromkeys(rewriting)], [*dict.fromkeys(guarded)])


def _fresh_ticket_and_part(rule: ir.Rule) -> tuple[ir.Var, ir.Var]:
    """Return two variables that `rule` does not use: one for the ticket, and one for the part."""
    used = variables_of(rule)
    ticket = "ticket_"
    part = "part_"
    while ticket in used:
        ticket += "_"
    while part in used:
        part += "_"
    return ir.Var(ticket), ir.Var(part)


def _message_views_read_by(effects: MessageEffects, rules: Iterable[ir.Rule]) -> list[str]:
    """Return the views of messages that these rules read, directly or through other views."""
    views: dict[str, None] = {}
    queue = list(rules)
    while queue:
        for literal in queue.pop().body:
            if isinstance(literal, ir.Atom) and literal.collection in effects.fed_views:
                if literal.collection not in views:
                    views[literal.collection] = None
                    queue += [
                        rule
                        for rule in effects.program.rules
                        if rule.head == literal.collection and rule.op == "<="
                    ]
    return list(views)
