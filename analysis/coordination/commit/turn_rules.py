"""The rules by which two parts for one row take turns in the vote on their transaction.

A credit and a fee may go to one account.  Two debits may each be covered, but not both.  So a node
that finds such parts copies the rows that they may touch, and applies one part per tick to the
copy, with the user's own rules:

    copy_balance(ticket, account, old - amount) <+- (
        turn(ticket, _) & copy_debit(ticket, _, account, amount)
        & copy_balance(ticket, account, old)
    )

It votes yes if no turn is refused or fails.  After the commit, the parts take the same turns on the
real tables: see `programs/protocols/transactions.py`.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.template_instantiation import unused_variables
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.prepare_dry_run import TICKET, DryRun
from bloomish.ir.channel_refusals import accepted_of, refused_of
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of

COPY = "copy_"
"""Begins the name of each copied collection, after the path of the commit."""
_TICKET = ir.Var("ticket_")


class TurnRules:
    """Tries the parts of one role in turns.  A part passes if one of the rules `voting` holds."""

    def __init__(self, effects: MessageEffects, voting: Collection[ir.Rule], path: str) -> None:
        self._effects = effects
        self._voting = voting
        self._path = path
        self._trial = trial = DryRun(effects.program, effects.entries, "")
        self._written = {rule.head for rule in effects.table_changing_rules}
        changed = effects.with_views_of({*self._written}) | effects.message_collections
        self._copied = changed - trial.empty_collections
        self._views = self._copied - self._written - effects.entries
        reasons = {*map(refused_of, effects.entries)}
        rules = [
            rule
            for rule in trial.firing_rules
            if effects.reads_any_collection(rule, effects.message_collections)
            if rule.head in self._written | reasons or rule in voting or rule in trial.rules_to_try
        ]
        for rule in rules:  # the list grows while it is read
            views = {atom.collection for atom in atoms_of(rule)} & self._views
            rules += [one for one in trial.firing_rules if one.head in views and one not in rules]
        self._rules = rules

    @property
    def is_exact(self) -> bool:
        """Whether a part has all its effects in its own tick, so that the copy shows them."""
        effects = self._effects
        read = {atom.collection for rule in self._rules for atom in atoms_of(rule)} | self._written
        stated = {facts.collection for facts in effects.program.facts}
        return not stated & self._views & read and not any(
            rule.head in read
            and rule not in effects.table_changing_rules
            and (rule.op != "<=" or effects.kinds[rule.head] == "table")
            and any(atom.collection in self._copied for atom in atoms_of(rule))
            for rule in self._trial.firing_rules
            if rule.op != "<~"
        )

    def name_of(self, name: str) -> str:
        return f"{self._path}.{COPY}{name.replace('.', '_')}"

    def collections(self) -> Iterator[ir.Collection]:
        """Yield the copies.  Their keys apply within each ticket."""
        for name, rule in {self._head_of(rule): rule for rule in self._rules}.items():
            own = self._trial.declared[rule.head]
            merges = any(isinstance(column.type, ir.Lattice) for column in own.columns)
            has_key = merges or (rule.op != "<~" and any(column.key for column in own.columns))
            columns = (replace(column, key=column.key and has_key) for column in own.columns)
            kind: ir.Kind = "table" if own.kind == "table" else "scratch"
            doc = f"{own.name}, while the parts of a transaction take turns"
            yield ir.Collection(
                name, kind, (ir.Column("ticket_", TICKET, has_key), *columns), doc=doc
            )

    def rules(self, parts: Mapping[str, str]) -> Iterator[ir.Rule]:
        """Yield all rules.  `parts` names the collection with the parts of each entry."""
        for rule in self._rules:
            copy, ticket, part = self._on_the_copy(rule)
            yield copy
            if rule in self._voting:
                yield replace(copy, head=f"{self._path}.passes", op="<=", args=(ticket, part))
        for entry in sorted(self._effects.entries):
            if self._effects.refuse_rules_of(entry):
                rest = [ir.Wild()] * len(self._trial.declared[entry].columns)
                reason = ir.Var("reason")
                refused = ir.Atom(self.name_of(refused_of(entry)), (_TICKET, *rest, reason))
                yield ir.Rule("", f"{self._path}.because", (_TICKET, reason), "<=", (refused,))
        for table in sorted(self._written):
            name = self.name_of(table)
            row = (_TICKET, *_variables(self._trial.declared[table]))
            for sources in dict.fromkeys(self._rows_to_copy(table, parts)):
                yield ir.Rule("", name, (_TICKET, *sources[-1].args), "<+", sources)
            is_over = ir.Atom(f"{self._path}.trying", (_TICKET, ir.Wild()), negated=True)
            yield ir.Rule("", name, row, "<-", (ir.Atom(name, row), is_over))

    def _head_of(self, rule: ir.Rule) -> str:
        return self.name_of(f"sent_{rule.head}" if rule.op == "<~" else rule.head)

    def _on_the_copy(self, rule: ir.Rule) -> tuple[ir.Rule, ir.Var, ir.Var]:
        """Return a rule for the part whose turn it is, and the variables of its ticket and part."""
        ticket, part = (next(unused_variables(rule, stem)) for stem in ("ticket_", "part_"))
        body: list[ir.Literal] = [ir.Atom(f"{self._path}.turn", (ticket, part))]
        for one in rule.body:
            if isinstance(one, ir.Atom) and one.collection in self._copied:
                is_entry = one.collection in self._effects.entries
                args = (ticket, *[part] * is_entry, *one.args)
                body.append(replace(one, collection=self.name_of(one.collection), args=args))
            elif not (isinstance(one, ir.Atom) and one.collection in self._trial.empty_collections):
                body.append(one)
        op = "<=" if rule.op == "<~" else rule.op
        head, row = self._head_of(rule), (ticket, *rule.args)
        return (
            replace(rule, head=head, op=op, args=row, body=tuple(body)),
            ticket,
            part,
        )

    def _rows_to_copy(self, table: str, parts: Mapping[str, str]) -> Iterator[tuple[ir.Atom, ...]]:
        """Yield a body for each use of a table.  It ends with the rows that this use may touch."""
        declared = self._trial.declared[table]
        has_key = any(column.key for column in declared.columns)
        entries = {name: entry for entry in parts for name in (entry, accepted_of(entry))}
        begun = ir.Atom(f"{self._path}.begun", (_TICKET,))
        for rule in self._rules:
            uses: list[Sequence[ir.HeadArg]] = [rule.args] * (rule.head == table and has_key)
            uses += (atom.args for atom in atoms_of(rule) if atom.collection == table)
            messages = (one for one in filter(is_positive, rule.body) if one.collection in entries)
            message = next(messages, None)
            for use in uses:
                row = [*_variables(declared)]
                if message is None:
                    yield begun, ir.Atom(table, tuple(row))
                    continue
                known: list[ir.Expr] = [ir.Wild()] * len(message.args)
                for place, (arg, column) in enumerate(zip(use, declared.columns, strict=True)):
                    if isinstance(column.type, ir.Lattice) or (has_key and not column.key):
                        continue
                    if isinstance(arg, ir.Const):
                        row[place] = arg
                    elif isinstance(arg, ir.Var) and arg in message.args:
                        source = message.args.index(arg)
                        if (
                            self._trial.declared[message.collection].columns[source].type
                            == column.type
                        ):
                            known[source] = row[place]
                part = ir.Atom(parts[entries[message.collection]], (_TICKET, ir.Wild(), *known))
                yield begun, part, ir.Atom(table, tuple(row))


def _variables(collection: ir.Collection) -> list[ir.Expr]:
    return [ir.Var(f"column_{place}") for place in range(len(collection.columns))]
