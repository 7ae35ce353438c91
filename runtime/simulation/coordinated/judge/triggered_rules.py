"""Which rules of the original program a row can fire at one role."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES, is_ephemeral
from bloomish.ir.channel_refusals import accepted_of, refuse_rules, refused_of
from bloomish.ir.memoization import once_per_program
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions
from bloomish.runtime.simulation.coordinated.judge.observations import wire_name

EFFECTS = ("table", "output", "channel")
TAP = "-tap."
REFUSAL = "-refusal"
"""Ends the name of a tap that fires if a writer refuses one key of a list, or keeps a value."""


class OriginalRules:
    """The rules of a role.  A *writer* is a rule that changes a table because of a row."""

    def __init__(self, program: ir.Program) -> None:
        self.program = program
        self.declared = {collection.name: collection for collection in program.collections}
        self.sources = {
            wire_name(collection): collection
            for collection in program.collections
            if collection.kind in SOURCES
        }
        """The channels, inputs and timers, by wire name."""
        self.tables = [name for name, table in self.declared.items() if table.kind == "table"]
        self.durable_tables = {name for name in self.tables if self.declared[name].durable}
        self.rules_fired_by = cache(self._rules_fired_by)
        self.touched_tables = cache(self._touched_tables)
        self.is_competing = cache(self._is_competing)
        self.writers = cache(self._writers)
        self.consumers = cache(self._consumers)
        self.reads = cache(self._reads)
        sending = [rule for rule in program.rules if rule.op == "<~"]
        self.sent_wires = self.wires_of(sending)
        self.standing_wires = self.wires_of(filter(self._needs_no_row, sending))
        """The channels on which some rule sends for as long as its tables say so."""
        self.timer_wires = self.wires_of(
            rule
            for wire, source in self.sources.items()
            if source.kind == "periodic"
            for rule in self.rules_fired_by(wire)
        )

    def wires_of(self, rules: Iterable[ir.Rule]) -> set[str]:
        """Return the wire names of the channels on which some rules send."""
        return {wire_name(self.declared[rule.head]) for rule in rules if rule.op == "<~"}

    def _is_view(self, name: str) -> bool:
        return self.declared[name].kind not in ("table", *SOURCES)

    def _needs_no_row(self, rule: ir.Rule, above: frozenset[str] = frozenset()) -> bool:
        """Return whether a rule can fire in a tick in which nothing arrives."""
        for atom in filter(is_positive, rule.body):
            name = atom.collection
            if self.declared[name].kind in SOURCES or name in above:
                return False
            feeding = [other for other in self.program.rules if other.head == name]
            if self._is_view(name) and feeding:
                if not any(self._needs_no_row(other, above | {name}) for other in feeding):
                    return False
        return True

    def _rules_fired_by(self, wire: str) -> list[ir.Rule]:
        """Return the rules that need a row of a source, or of a view that such a row fills."""
        fired: list[ir.Rule] = []
        reached = [self.sources[wire].name]
        for name in reached:  # the list grows while it is read
            for rule in self.program.rules:
                if any(is_positive(part) and part.collection == name for part in rule.body):
                    fired.append(rule)
                    if self._is_view(rule.head) and rule.head not in reached:
                        reached.append(rule.head)
        return fired

    def _reads(self, rule: ir.Rule) -> set[str]:
        """Return the collections that a rule reads, directly or through views."""
        read = [atom.collection for atom in atoms_of(rule)]
        for name in read:  # the list grows while it is read
            for other in self.program.rules:
                if other.head == name and self._is_view(name):
                    read += {atom.collection for atom in atoms_of(other)} - set(read)
        return set(read)

    def _writers(self, wire: str) -> list[ir.Rule]:
        return [rule for rule in self.rules_fired_by(wire) if rule.head in self.tables]

    def refusing_rules(self, wire: str) -> list[ir.Rule]:
        return refuse_rules(self.program, self.sources[wire].name)

    def effects_if_accepted(self, wire: str) -> list[ir.Rule]:
        """Return the rules that write, show or send because of a row that is not refused."""
        accepted = accepted_of(self.sources[wire].name)
        refused = refused_of(self.sources[wire].name)
        return [
            rule
            for rule in self.rules_fired_by(wire)
            if self.declared[rule.head].kind in EFFECTS and refused not in self.reads(rule)
            if accepted in self.reads(rule) or not self.refusing_rules(wire)
        ]

    def _consumers(self, table: str) -> list[ir.Rule]:
        """Return the standing rules that write for each row of an inbox that is emptied at once."""
        standing = (rule for rule in self.program.rules if self._needs_no_row(rule))
        readers = [rule for rule in standing if table in self.reads(rule)]
        if not any(
            rule.head == table and rule.op == "<-" and len(rule.body) == 1 for rule in readers
        ):
            return []
        return [rule for rule in readers if rule.head != table and rule.head in self.tables]

    def _touched_tables(self, wire: str) -> set[str]:
        """Return the tables that the rules for a row read or write."""
        rules = self.rules_fired_by(wire)
        names = {rule.head for rule in rules}.union(*map(self.reads, rules))
        return names.intersection(self.tables)

    def take_turns(self, wire: str, other: str) -> bool:
        """Return whether two rows write one table, or one reads a deferred write of the other."""
        return any(
            writer.head in self.touched_tables(reading)
            and (writer.op != "<=" or writer.head in {rule.head for rule in self.writers(reading)})
            for writing, reading in ((wire, other), (other, wire))
            for writer in self.writers(writing)
        )

    def tables_that_follow(self, changed: Iterable[str]) -> set[str]:
        """Return the tables that standing rules change because some other tables have changed."""
        standing = [rule for rule in self.program.rules if self._needs_no_row(rule)]
        found: set[str] = set()
        reached = [*changed]
        for name in reached:  # the list grows while it is read
            heads = {rule.head for rule in standing if name in self.reads(rule)}
            reached += heads.intersection(self.tables) - found
            found |= heads.intersection(self.tables)
        return found

    def old_values(self, writer: ir.Rule) -> set[str]:
        """Return the variables for the values that a writer finds in its own table."""
        width = len(self.key_of(writer.head, writer.args))
        own = (atom for atom in atoms_of(writer) if atom.collection == writer.head)
        return {name for atom in own for term in atom.args[width:] for name in variables_of(term)}

    def key_of(self, name: str, terms: Sequence[ir.HeadArg]) -> Sequence[ir.HeadArg]:
        """Return the terms in the key of a table.  Without a declared key, these are all terms."""
        return terms[: sum(column.key for column in self.declared[name].columns) or None]

    def _is_competing(self, writer: ir.Rule) -> bool:
        """Return whether a writer overwrites or deletes a row, or adds one if none is there."""
        if writer.op in ("<+-", "<-"):
            return True
        views = self.reads(writer) - {*self.tables}
        behind = (rule for rule in self.program.rules if rule.head in views and rule.op != "<~")
        has_negation = any(atom.negated for rule in (writer, *behind) for atom in atoms_of(rule))
        return has_negation and writer.head in self.reads(writer)


rules_of = once_per_program(OriginalRules)


def _refusals_of(rules: OriginalRules, writer: ir.Rule) -> Iterator[tuple[ir.Literal, ...]]:
    """Yield bodies that hold if a writer's row lists a key that is missing, or fails a test."""
    rows = [
        atom
        for atom in filter(is_positive, writer.body)
        if rules.declared[atom.collection].kind == "channel"
    ]
    bound = set[str]().union(*map(variables_of, rows))
    lists = [
        part
        for part in writer.body
        if isinstance(part, ir.Each)
        and variables_of(part.source) <= bound
        and all(isinstance(item, ir.Var) for item in part.items)
    ]
    items = {item for part in lists for item in part.items}
    if writer.op != "<+-" or items.isdisjoint(rules.key_of(writer.head, writer.args)):
        return
    for part in writer.body:
        match part:
            case ir.Atom(writer.head, terms, negated=False):
                key = tuple(term if term in items else ir.Wild() for term in terms)
                yield (*rows, *lists, replace(part, args=key, negated=True))
            case ir.Condition(ir.Binary("<" | "<=" | ">" | ">=" | "!=") as test):
                if variables_of(test) & rules.old_values(writer):
                    others = (other for other in writer.body if other is not part)
                    yield (*others, ir.Condition(ir.Unary("not", test)))


def _kept_values(rules: OriginalRules, writer: ir.Rule) -> Iterator[tuple[ir.Literal, ...]]:
    """Yield bodies that hold if a writer keeps the old value, in place of computing from it."""
    old = rules.old_values(writer)
    tests = (part.test for part in writer.body if isinstance(part, ir.Condition))
    for term in (*writer.args, *tests) if writer.op == "<+-" else ():
        for part in walk_expressions(term):
            match part:
                case ir.When(test, ir.Binary() as new, ir.Var(name)) if name in old & variables_of(
                    new
                ):
                    yield (*writer.body, ir.Condition(ir.Unary("not", test)))
                case ir.When(test, ir.Var(name), ir.Binary() as new) if name in old & variables_of(
                    new
                ):
                    yield (*writer.body, ir.Condition(test))


@once_per_program
def add_taps(program: ir.Program) -> ir.Program:
    """Give each effect a *tap*: a view that has a row in each tick in which its rule fires."""
    rules = rules_of(program)
    writers = [
        rule for rule in program.rules if rule.head in rules.tables and is_ephemeral(program, rule)
    ]
    writers += (rule for table in rules.tables for rule in rules.consumers(table))
    shown = (rule for rule in program.rules if rules.declared[rule.head].kind in EFFECTS[1:])
    caused = (rule for rule in shown if is_ephemeral(program, rule))
    bodies = [(TAP + rule.name, rule.body) for rule in (*writers, *caused)]
    refusing = (rule for wire in rules.sources for rule in rules.refusing_rules(wire))
    bodies += ((TAP + rule.name, rule.body) for rule in refusing)
    bodies += (
        (TAP + rule.name + REFUSAL, body)
        for rule in writers
        for body in (*_refusals_of(rules, rule), *_kept_values(rules, rule))
    )
    columns = (ir.Column("fired", ir.Plain("int")),)
    views = (ir.Collection(name, "scratch", columns) for name in dict(bodies))
    taps = (
        ir.Rule(f"{TAP}{number}", name, (ir.Const(1),), "<=", body)
        for number, (name, body) in enumerate(bodies)
    )
    return replace(
        program, collections=(*program.collections, *views), rules=(*program.rules, *taps)
    )
