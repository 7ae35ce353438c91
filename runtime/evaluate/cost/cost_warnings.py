"""Says in the user's names which rules may read many more rows than they derive, and what helps."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import combinations

from bloomish import ir
from bloomish.analysis.rule_cost_note import CostNote, sort_notes_by_likelihood
from bloomish.analysis.shipped_programs import is_library_file
from bloomish.analysis.target_loading import LoadedTarget
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import (
    AFTER,
    ANSWER,
    BEFORE,
    DUE_ROWS,
    FAILING,
    IN_RANGE,
    KEYS,
    METERED,
    REFUSE,
    SCANNING,
    SERVING,
    TIMED,
    UNION,
    WINDOW,
    Written,
    has_sort_key,
    is_uncompiled_service,
)
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import LEAVES, atoms_of, conjuncts, mentions, variables_of
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.cost.cardinality import (
    Cardinalities,
    TableFacts,
    step_column_values,
    table_facts,
)
from bloomish.runtime.evaluate.cost.rule_locations import source_rule_names
from bloomish.runtime.evaluate.cost.wasted_reads import WastedRead, find_wasted_reads
from bloomish.runtime.evaluate.cost.whole_values import whole_value_notes
from bloomish.runtime.evaluate.plan.plan_types import AtomStep, RulePlan
from bloomish.runtime.evaluate.plan.planner import plan_program
from bloomish.targets.python_reference_lookup import find_externals

_LOOK_UP = "store what it tests in a column, and look that column up"
_KEEP = "select the rows in a scratch that reads no event"
NO_HELP = "no cheaper form of this rule is known"
READS = {
    "test": ("and tests each", _LOOK_UP),
    "inequality": ("and tests each", "look up the values that pass"),
    "status": (
        "and drops those with one text",
        "if most rows have that text, list the other texts with `one_of`",
    ),
    "comparison": (
        "and compares each",
        "give one column two bounds, as in `(t - 60 <= at) & (at <= t)`, or test a stored `min_`",
    ),
    "range": (
        "and compares each",
        "an index serves one column, so give it two bounds, as in `(t - 60 <= at) & (at <= t)`; "
        "if that assumes a greatest length of a row, refuse longer rows, too",
    ),
    "overlap": (
        "and compares each",
        "refuse rows above some length, and bound both starts by that, "
        "as in `(start - 60 <= start2) & (start2 - 60 <= start)`",
    ),
    "two bounds": ("and compares each", NO_HELP),
    "latest": (
        "and tests each against {other}, to find the row at one end",
        "in place of `notin`, use `argmax` or `argmin`, as in `argmax(id, by=at)`",
    ),
    "negation": (
        "and tests each against {other}",
        "mark the rows that are done with in a column, and look that column up",
    ),
    "join": (
        "although {other} may match few of them",
        "store the columns of both in one table, so that one lookup finds the rows",
    ),
    "ties": (
        "and all rows that tie with the last one",
        "sort only by columns of {table}, and last by its key",
    ),
    "extreme": (
        "and all rows that tie with the extreme",
        "compute the extreme of each group in a scratch, and look it up",
    ),
    "excuse": (
        "to learn whether the violation is new, unless the invariant is validated",
        "give the invariant the key of each row of {table} that the rule reads",
    ),
    "bound": ("and all rows that equal its bound", "write the bound with `<=` or `>=`"),
    "aggregate": (
        "to aggregate them",
        "aggregate {table} alone in a scratch, by the columns that are looked up, and read that",
    ),
    "aggregate in a call": (
        "to aggregate them",
        "keep the result in a `counter` or a table, which the writes update",
    ),
    "invariant": (
        "to aggregate them for an invariant",
        "aggregate {table} itself in one rule, and look up other rows only by their keys",
    ),
    "nearest": (
        "although only the row at one end counts",
        "in a query, return the rows themselves, and add `.first(1, by=...)` with that column",
    ),
    "repeats": (
        "although many may give the same row",
        "put the key into the head, or keep the different values of {table} in a table",
    ),
    "unchanged": (
        "although the result may stay the same",
        "select what the rule needs of {other} in a scratch, with its tests, and read that",
    ),
    "unused": (
        "although the result needs few of them",
        "move the other conditions into this rule, so that they narrow the lookup",
    ),
    "first": (
        "although `first` returns few",
        "sort by a column of that table; to sort by a total, put that total into a scratch",
    ),
    "first of a join": (
        "although `first` returns few",
        "store the rows of the answer in one table, and sort by a column of that table",
    ),
    "first by argument": (
        "because it sorts by a value that needs an argument or `now()`",
        "sort by a column: for `t - at`, return `at`, too; for a `when`, write a rule per case",
    ),
    "unstopped": (
        "because a scratch that joins or computes keeps it from stopping early",
        "state the test of that scratch in this rule",
    ),
    "unstopped by notin": (
        "because `notin` of a scratch that joins or computes keeps it from stopping early",
        "let the writes store the outcome in a column of {table}, and look that column up",
    ),
    "ordered test": (
        "and tests each",
        f"for a prefix or a range, return the tested value and sort by it; otherwise {_LOOK_UP}",
    ),
}
"""By the reason for a read of many rows: what a note says after the read, and its fix."""
OTHERS = {
    "search": (
        "{head} searches {table} for another match when it loses one",
        "keep the columns that the rule joins by in the head, and compute others in a later rule",
    ),
    "recursion": (
        "{head} is recursive, so it may derive many rows again when {table} loses one",
        "make {head} a table if it need not lose rows",
    ),
    "traversal": (
        "{head} is recursive, so it visits all that {table} leads to {when}",
        NO_HELP,
    ),
    "closure": (
        "{head} is recursive, so each write computes it from all rows of {table} for an invariant",
        "let {head} hold only the two ends of each path, and use the same edges in each rule",
    ),
    "rebuild": (
        "{head} is recursive and merges values, so it is computed anew when {table} loses a row",
        "delete no rows of {table}",
    ),
    "lattice": (
        "{head} merges all rows of {table} for a key again when one of them goes",
        "use `min_`, `max_` or `count` in place of the lattice, or delete no rows",
    ),
    "ranks": (
        "{head} renumbers all later rows of a group when {table} changes",
        "rank in a scratch, and bound the rank in each rule that reads it, as in `place < 3`",
    ),
    "collect": (
        "{head} builds the whole tuple of a group when {table} changes",
        "keep one row for each value, and `collect` only where the tuple is asked for",
    ),
    "nothing": (
        "{head} tests all its rows of {table} {when}, as long as no row of {table} passes",
        _LOOK_UP,
    ),
    "copy": (
        "{head} has rows from events and from tables, so each tick copies all of the latter",
        "give these two kinds of rules a collection each",
    ),
}
"""The notes on work that is no single read, with their fixes."""
_SEARCHES = ("test", "ordered test", "comparison", "range", "overlap", "status")


def cost_notes(source: LoadedTarget) -> tuple[CostNote, ...]:
    """Return the notes on the roles of a target, the likely ones first.

    Beside a role of the user, the roles that come from the library get none.
    """
    own = [pair for pair in source.programs if not is_library_file(pair[0].span.file)]
    found: list[CostNote] = []
    for program, externals in own or source.programs:
        found += notes_on_program(program, externals or find_externals(program))
        if program.service is None:
            written = (rule for rule in program.rules if _is_user_rule(rule, program, set()))
            found += whole_value_notes(program, written)
    return sort_notes_by_likelihood(found)


def notes_on_program(program: ir.Program, externals: Externals | None) -> tuple[CostNote, ...]:
    """Return the notes on a program, or on a service as it was written, the likely ones first."""
    inserted = {collection.name for collection in program.collections if collection.inserted_by}
    own = [rule for rule in program.rules if _is_user_rule(rule, program, inserted)]
    if not own or externals is None or program.notation == "dedalus":
        return ()
    if is_uncompiled_service(program):
        return _ServiceCostNoteWriter(Compiled(program, externals), own).cost_notes()
    tables = table_facts(program)
    return _CostNoteWriter(
        Compiled(_program_with_only(program, own, tables), externals), tables, own
    ).cost_notes()


def rules_that_run(source: Compiled) -> Compiled:
    """Return a program as it is.  For a service, return what its rules become at a replica."""
    if not is_uncompiled_service(source.program):
        return source
    # Imported late, so that the check of a program does not load the compiler.
    from bloomish.analysis.services.compiler.service_compiler import compile_calls

    return compile_calls(source)


def _is_user_rule(rule: ir.Rule, program: ir.Program, inserted: set[str]) -> bool:
    """Return whether a rule is not from the library, and not written or changed by `coordinate`."""
    names = (rule.head, *(atom.collection for atom in atoms_of(rule)))
    if rule.origin.startswith("coordination") or not inserted.isdisjoint(names):
        return False
    is_example = rule.span.file == program.span.file and not rule.span.protocols
    return is_example or not is_library_file(rule.span.file)


def _program_with_only(
    program: ir.Program, rules: Sequence[ir.Rule], tables: TableFacts
) -> ir.Program:
    """Return a program with only some rules, because planning a whole protocol takes long.

    What the other rules derive becomes an input or a table, so that the join plans stay the same.
    """
    derived = {rule.head for rule in rules}
    events = ephemeral_collections(program)
    used = derived.union(atom.collection for rule in rules for atom in atoms_of(rule))
    given = {rule.head for rule in program.rules} - derived
    collections = []
    for collection in program.collections:
        if collection.name not in used and collection.kind != "roster":
            continue
        if collection.name in given and collection.kind not in ("table", "channel"):
            collection = replace(collection, kind="input" if collection.name in events else "table")
            tables.shrinking.add(collection.name)
        collections.append(collection)
    return replace(program, collections=tuple(collections), rules=tuple(rules), facts=())


class _CostNoteWriter:
    """Words the waste of a program.  `own` has the rules that the user wrote."""

    def __init__(self, made: Compiled, tables: TableFacts, own: Iterable[ir.Rule]) -> None:
        self._plan, callbacks = plan_program(made.program, made.externals, {})
        self._sizes = Cardinalities(self._plan, tables, callbacks.untyped)
        self._rules = {rule.name: rule for rule in made.program.rules}
        self._kinds = {collection.name: collection.kind for collection in made.program.collections}
        self._events = ephemeral_collections(made.program)
        self._read = {atom.collection for rule in self._rules.values() for atom in atoms_of(rule)}
        self._own: dict[object, ir.Rule] = {}
        self._counted: dict[str, str] = {}
        """For each scratch that an `or_zero` has made: the collection that it counts."""
        for rule in sorted(own, key=lambda rule: bool(rule.origin)):
            self._own.setdefault(_statement_key(rule), rule)
            if re.search("_matched_*$", rule.head) and rule.head not in rule.span.text:
                for atom in filter(is_positive, rule.body):
                    self._counted[rule.head] = atom.collection

    def cost_notes(self) -> tuple[CostNote, ...]:
        """Return at most one note for each cause."""
        found = [*find_wasted_reads(self._sizes, self)]
        needed = {self._read_identity(waste) for waste in found if waste.is_needed}
        notes: dict[object, list[CostNote]] = {}
        usual = (waste for waste in found if not self._is_for_a_failure(waste))
        wasted = (waste for waste in usual if self._read_identity(waste) not in needed)
        for waste in sorted(wasted, key=self._rank_waste):
            if (rule := self._own.get(_statement_key(self._source_rule(waste)))) is not None:
                notes.setdefault(self._cause(waste, rule), []).append(self._make_note(waste, rule))
        best = (
            replace(
                max(alike_notes, key=lambda note: (note.is_likely, note.fix != NO_HELP)),
                operations=tuple(
                    dict.fromkeys(name for note in alike_notes for name in note.operations)
                ),
            )
            for alike_notes in notes.values()
        )
        return sort_notes_by_likelihood(
            sorted(best, key=lambda note: (note.span.file, note.span.line))
        )

    def _cause(self, waste: WastedRead, rule: ir.Rule) -> object:
        """Return what the wastes that share one note have in common."""
        return _statement_key(rule)

    def _is_for_a_failure(self, waste: WastedRead) -> bool:
        """Return whether rows are read only to find out why a kept sum or sort key has failed."""
        return False

    def _rank_waste(self, waste: WastedRead) -> tuple[object, ...]:
        """Rank the wastes of a statement.  Its note is about the first likely one, or the first.

        A search is the clearest cause.  A join that may drop rows is the least clear, because most
        joins drop none.  The names make the rank independent of the literals' order.
        """
        return (
            waste.why not in _SEARCHES,
            waste.why == "join",
            self._user_facing_name(waste.relation),
            self._trigger_text(waste),
        )

    def _read_identity(self, waste: WastedRead) -> object:
        """Return what is equal for reads of the same rows.  If one is needed, none is waste."""
        return waste

    def _source_rule(self, waste: WastedRead) -> ir.Rule:
        """Return the rule that a plan comes from.  For a copy, that is a rule of its view."""
        names = source_rule_names(waste.rule.name)
        rules = [self._rules[name] for name in names if name in self._rules]
        return min(rules, key=self._reads_an_event, default=ir.Rule("", "", (), "<=", ()))

    def _reads_an_event(self, rule: ir.Rule) -> bool:
        return any(atom.collection in self._events for atom in filter(is_positive, rule.body))

    def is_wanted_by_user(self, relation: int) -> bool:
        name = self._plan.relations[relation].name
        return self._kinds.get(name) != "scratch" or name not in self._read

    def is_demanded(self, relation: int) -> bool:
        return False

    def is_changed_table(self, relation: int) -> bool:
        return False

    def has_only_matches(self, relation: int) -> bool:
        return False

    def _affected_operations(self, waste: WastedRead) -> tuple[str, ...]:
        return ()

    def _head_name(self, rule: ir.Rule) -> str:
        return rule.head

    def _user_facing_name(self, relation: int) -> str:
        """Return the user's name for a relation, or for the one that it is made from."""
        name = self._plan.relations[relation].name
        if name in self._sizes.tables.columns:
            return name
        reads = (read for rule in self._sizes.filling.get(relation, ()) for read in rule.reads)
        return next(
            (self._user_facing_name(read) for read in reads if read < relation), "a scratch"
        )

    def _triggering_event(self, rule: ir.Rule) -> str:
        """Return an input, a channel or a timer that makes a rule run, or "" if there is none."""
        names = [atom.collection for atom in filter(is_positive, rule.body)]
        for name in names:
            if name not in self._events:
                continue
            if self._kinds[name] in SOURCES:
                return name
            rules = (maker for maker in self._rules.values() if maker.head == name)
            read = (atom.collection for maker in rules for atom in filter(is_positive, maker.body))
            names += [read_name for read_name in dict.fromkeys(read) if read_name not in names]
        return ""

    def _trigger_text(self, waste: WastedRead) -> str:
        if waste.driver is not None:
            return f"for each change of {self._user_facing_name(waste.driver)}"
        event = self._triggering_event(self._source_rule(waste))
        return f"for each row of {event}" if event else "at each tick"

    def _describe_waste(self, waste: WastedRead) -> str:
        return waste.why

    def _suggested_fix(self, waste: WastedRead, reason: str) -> str:
        is_event = waste.rule.each_tick and self._reads_an_event(self._source_rule(waste))
        return _KEEP if is_event and waste.is_local else READS[reason][1]

    def _make_note(self, waste: WastedRead, rule: ir.Rule) -> CostNote:
        reason = self._describe_waste(waste)
        table = self._user_facing_name(waste.relation)
        if reason in OTHERS or waste.step is None:
            text, fix = OTHERS[reason]
            is_likely = reason in ("rebuild", "ranks", "copy", "closure")
        else:
            text = f"{{head}} reads {self._rows_read_text(waste, waste.step)} {{when}}, "
            text = text + READS[reason][0]
            fix = self._suggested_fix(waste, reason)
            is_likely = self._is_likely_waste(waste, waste.step, reason)
        other = "" if waste.other is None else self._user_facing_name(waste.other)
        names = {
            "head": (head := self._head_name(rule)),
            "table": table,
            "other": self._counted.get(other, other),
            "when": self._trigger_text(waste),
        }
        text = text.format(**names)
        fix = fix.format(**names)
        return CostNote(
            head, table, rule.span, text, fix, is_likely, self._affected_operations(waste)
        )

    def _rows_read_text(self, waste: WastedRead, step: AtomStep) -> str:
        """Return which rows a step reads."""
        columns = self._sizes.columns(waste.relation)
        if self._plan.relations[waste.relation].name not in self._sizes.tables.columns:
            columns = ()
        if step.order is not None and step.order.equal:
            return "all rows of {table} with one computed value"
        if step.order is not None:
            by = "".join(f" by {column.name}" for column in columns[step.order.column :][:1])
            return f"{{table}} in order{by}" if waste.stops_early else f"a range of {{table}}{by}"
        if not step.columns:
            return "all rows of {table}"
        if not columns:
            return "many groups of {table}"
        *others, last = (columns[column].name for column in step.columns)
        return f"all rows of {{table}} with one {', '.join(others)}{' and ' * bool(others)}{last}"

    def _is_likely_waste(self, waste: WastedRead, step: AtomStep, reason: str) -> bool:
        """Return whether a read is a scan of a whole table, or a search that an event starts."""
        if waste.has_fork:
            return False
        if reason == "unchanged" and waste.driver is not None:
            return self._sizes.depends_on_aggregate(
                waste.driver
            )  # each row of a group replaces its total
        if reason == "repeats" and (len(step.binds) > 1 or not waste.rule.each_tick):
            return False  # rows seldom agree in several columns
        if not step.columns and step.order is None:
            return True
        return waste.rule.each_tick and reason in _SEARCHES


def _statement_key(rule: ir.Rule) -> object:
    """Return what the rules of one statement have in common."""
    return rule.span if rule.span.line else rule.name


def _comparisons(rule: ir.Rule, ops: Sequence[str]) -> list[ir.Binary]:
    """Return the comparisons with some operators that a rule requires."""
    tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    parts = (part for test in tests for part in conjuncts(test))
    return [part for part in parts if isinstance(part, ir.Binary) and part.op in ops]


def _compared_rows(rule: ir.Rule) -> list[ir.Binary]:
    """Return the tests by which a rule orders two rows of one table."""
    return [
        test
        for one, other in combinations(filter(is_positive, rule.body), 2)
        if one.collection == other.collection
        for test in _comparisons(rule, ["<", "<=", ">", ">="])
        if variables_of(test) - variables_of(one) and variables_of(test) - variables_of(other)
        if variables_of(test) <= variables_of(one) | variables_of(other)
    ]


def _needs_call_and_row(answer: ir.Rule, value: ir.Expr) -> bool:
    """Return whether a value depends both on stored rows, and on an argument or `now()`."""
    calls = (atom for atom in atoms_of(answer) if answer.head == f"{atom.collection}.{ANSWER}")
    given = frozenset[str]().union(*map(variables_of, calls))
    used = variables_of(value)
    return bool(used - given) and (bool(used & given) or mentions(value, ir.Now))


def _takes_only_extremes(rule: RulePlan, step: AtomStep) -> bool:
    """Return whether a rule only takes extremes by the column in whose order a step reads."""
    if rule.aggregate is None or step.order is None:
        return False
    ordered = [value for column, value in step_column_values(step) if column == step.order.column]
    return all(
        column.kind.extreme
        and rule.args[column.by if column.kind.needs_by else column.value].value in ordered
        for column in rule.aggregate.columns
    )


class _ServiceCostNoteWriter(_CostNoteWriter):
    """Words the waste of the rules that a replica runs for a service."""

    def __init__(self, source: Compiled, own: Sequence[ir.Rule]) -> None:
        self._service = Written(source.program)
        made = rules_that_run(source)
        # The rules of a `reference` are in its declaration, so the user cannot change them.
        references = {self._service.collections[name].span for name in self._service.invariants}
        own = [rule for rule in own if not (rule.span.line and rule.span in references)]
        tables = table_facts(source.program)
        compiled = table_facts(replace(made.program, rules=()))
        tables.narrow.update(column for column in compiled.narrow if has_sort_key(column[0]))
        super().__init__(made, tables, own)
        heads = {rule.head for rule in self._rules.values() if rule.stop_after}
        windows = {head for head in heads if head.endswith(f".{WINDOW}")}
        self._stopping = {
            rule.span
            for rule in self._rules.values()
            if rule.stop_after or any(atom.collection in windows for atom in atoms_of(rule))
        }

    def _split_operation_prefix(self, name: str) -> tuple[str, str]:
        """Return the operation that a compiled collection belongs to, and the rest of its name."""
        for path in filter(name.startswith, (*METERED, TIMED, SCANNING)):
            owners = (
                operation
                for operation in self._service.operations
                if name.startswith(f"{path}{operation}.")
            )
            owner = max(owners, key=len)
            rest = name.removeprefix(f"{path}{owner}.")
            is_declared = rest in self._service.collections  # further copies have a number
            return owner, rest if is_declared else re.sub(r"_\d+$", "", rest)
        return "", name

    def is_wanted_by_user(self, relation: int) -> bool:
        owner, rest = self._split_operation_prefix(self._plan.relations[relation].name)
        if rest == ANSWER and owner:
            return not self._service.operations[owner].first
        table, _, write = rest.partition(".")
        is_write = bool(write) and table in self._service.tables
        return is_write or rest in ("violation", DUE_ROWS)

    def _read_identity(self, waste: WastedRead) -> object:
        """Match the reads that the compiler repeats.  Each copy of a view has reads of its own."""
        rule = self._own.get(_statement_key(self._source_rule(waste)))
        if (
            rule is None
            or rule.head in self._service.views
            or not waste.step
            or waste.why == "bound"
        ):
            return waste
        variables = (waste.rule.names.get(register) for _, register in waste.step.binds)
        lookup = (waste.relation, *waste.step.columns, *variables, waste.stops_early)
        return rule.span, self._affected_operations(waste), lookup

    def is_demanded(self, relation: int) -> bool:
        return self._source_name(relation) in (*self._service.views, *self._service.tables)

    def is_changed_table(self, relation: int) -> bool:
        return self._source_name(relation) in self._service.tables

    def has_only_matches(self, relation: int) -> bool:
        return self._source_name(relation).endswith((UNION, KEYS))

    def _source_name(self, relation: int) -> str:
        """Return the name of a relation without the path of its operation."""
        return self._split_operation_prefix(self._plan.relations[relation].name)[1].removeprefix(
            f"{AFTER}."
        )

    def _affected_operations(self, waste: WastedRead) -> tuple[str, ...]:
        service = self._service
        if waste.rule.each_tick:
            return (*filter(None, self._split_operation_prefix(self._source_rule(waste).head)[:1]),)
        if owner := self._split_operation_prefix(self._source_rule(waste).head)[
            0
        ]:  # the rule keeps totals
            return (owner,)
        cause = waste.relation if waste.driver is None else waste.driver
        changed = service.base_tables(self._user_facing_name(cause))
        writes = {
            name: map(service.table_write_of_rule, service.operation_rules(name))
            for name in service.operations
        }
        return tuple(
            name
            for name, rule_writes in writes.items()
            if any(write and write[0] in changed for write in rule_writes)
        )

    def _head_name(self, rule: ir.Rule) -> str:
        """Return the name of a head.  Each operation has a copy of a scratch that several share."""
        name, _, owner = rule.head.rpartition("_of_")
        is_copy = owner in self._service.operations and rule.head not in rule.span.text
        return name if is_copy else rule.head

    def _user_facing_name(self, relation: int) -> str:
        while self._plan.relations[relation].name.startswith(f"{SERVING}.values."):
            relation = min(self._sizes.filling[relation][0].reads)
        owner, rest = self._split_operation_prefix(self._plan.relations[relation].name)
        if (view := rest.removeprefix(f"{SERVING}.known_sums.")) in self._service.views:
            return view
        name = rest.removeprefix(f"{AFTER}.").removeprefix(f"{BEFORE}.").partition(".")[0]
        return (
            name
            if owner and name in self._service.collections
            else super()._user_facing_name(relation)
        )

    def _trigger_text(self, waste: WastedRead) -> str:
        head = self._source_rule(waste).head
        if not waste.rule.each_tick:
            return super()._trigger_text(waste)
        if head.startswith(SCANNING):
            return "ten times a second"
        return "when it refuses a call" if self._reads_state(head, BEFORE) else "in each call"

    def _is_for_a_failure(self, waste: WastedRead) -> bool:
        rule = self._source_rule(waste)
        return f".{FAILING}." in rule.head or any(
            has_sort_key(atom.collection) and atom.args[-1] == ir.Const(None)
            for atom in filter(is_positive, rule.body)
        )

    def _reads_state(self, head: str, state: str) -> bool:
        """Return whether an invariant derives a collection from the state `AFTER` or `BEFORE`."""
        return self._split_operation_prefix(head)[1].startswith(f"{state}.")

    def _cause(self, waste: WastedRead, rule: ir.Rule) -> object:
        """Give a recursion under an invariant one note, and a refusal a note of its own."""
        if self._is_checked_recursion(waste):
            return rule.head
        is_refusal = (
            self._describe_waste(waste) == "excuse" and rule.head in self._service.invariants
        )
        return _statement_key(rule), is_refusal

    def _rank_waste(self, waste: WastedRead) -> tuple[object, ...]:
        """Prefer a recursion to the reads within it.  Ties and refused calls come last."""
        reason = self._describe_waste(waste)
        return (
            reason != "closure",
            reason == "excuse",
            reason == "ties",
            *super()._rank_waste(waste),
        )

    def _is_checked_recursion(self, waste: WastedRead) -> bool:
        """Return whether rows are read for a recursive scratch, to check an invariant."""
        compiled = self._source_rule(waste)
        rule = self._own.get(_statement_key(compiled))
        if rule is None or not any(
            self._reads_state(compiled.head, state) for state in (AFTER, BEFORE)
        ):
            return False
        rules = self._service.transitive_view_rules([rule.head])
        return any(atom.collection == rule.head for other in rules for atom in atoms_of(other))

    def _describe_waste(self, waste: WastedRead) -> str:
        rule = self._source_rule(waste)
        if waste.step and self._is_checked_recursion(waste):
            if waste.step.columns or waste.step.order:
                return "traversal"
            if self._reads_state(rule.head, AFTER):
                return "closure"
        if waste.step and waste.rule.each_tick and self._reads_state(rule.head, BEFORE):
            return "excuse"
        if waste.why == "ties" and waste.rule.aggregate:
            return "extreme"
        own = self._own.get(_statement_key(rule), rule)
        order = waste.step.order if waste.step else None
        # A range with two bounds seldom grows with its table, and no further bound would help.
        bounded = "two bounds" if order and order.least and order.most else ""
        if waste.step and waste.rule.each_tick:
            if rule.span not in self._stopping and (by := self._computed_order(own)):
                if _needs_call_and_row(own, by):
                    return "first by argument"
                if waste.why == "inequality":  # such as the `!= None` that the value needs
                    return "first"
            if waste.why == "negation" and self._negates_a_rival(own):
                return "latest"
            if waste.why == "inequality" and self._excludes_a_text(waste, own):
                return "status"
            if order and own.head in self._service.invariants and len(_compared_rows(own)) > 1:
                return bounded or "overlap"
        if waste.stops_early and not waste.rule.aggregate and self._tests_its_own_rows(waste):
            return "ordered test"
        if waste.why == "comparison" and waste.rule.each_tick:
            return bounded or "range"
        if waste.step is None or not waste.rule.each_tick:
            return waste.why
        if self._is_for_a_total(waste):
            return "invariant"
        if waste.why == "aggregate" and _takes_only_extremes(waste.rule, waste.step):
            return "nearest"
        literal = rule.body[waste.step.literal] if waste.step.literal < len(rule.body) else None
        is_ordered = isinstance(literal, ir.Atom) and literal.order is not None
        if is_ordered and rule.span in self._stopping and rule.stop_after is None:
            return "unstopped by notin" if self._negates_a_view(rule) else "unstopped"
        for relation in (waste.rule.head, *waste.reached):
            owner, rest = self._split_operation_prefix(self._plan.relations[relation].name)
            if (
                owner
                and self._service.operations[owner].first
                and rest in (ANSWER, f"{owner}.found")
            ):
                # The only test after these collections is that of the page's boundary.
                is_cut = waste.why in ("unused", "test") and relation in waste.reached
                stops = rule.span in self._stopping
                if is_cut or (waste.why == "repeats" and not stops):
                    return "first of a join" if stops else "first"
        if waste.why == "test" and waste.stops_early and not waste.rule.aggregate:
            return "ordered test"
        return "aggregate in a call" if waste.why == "aggregate" else waste.why

    def _computed_order(self, rule: ir.Rule) -> ir.Expr | None:
        """Return the value by which an `answer` rule sorts, if the rule computes that value."""
        operation = self._service.operations.get(rule.head.removesuffix(f".{ANSWER}"))
        if operation is None or not operation.first or mentions(rule, ir.Aggregate):
            return None
        columns = [column.name for column in self._service.collections[rule.head].columns]
        by = rule.args[columns.index(operation.by)]
        values = [by]
        for test in _comparisons(rule, ["=="]):
            values += (value for name, value in possible_assignments(test) if ir.Var(name) == by)
        return next((one for one in values if not isinstance(one, (*LEAVES, ir.Aggregate))), None)

    def _negates_a_rival(self, rule: ir.Rule) -> bool:
        """Return whether a rule has `notin` of a scratch with the rows that another row beats."""
        negated = (atom.collection for atom in atoms_of(rule) if atom.negated)
        views = (view for name in negated for view in self._service.views.get(name, ()))
        return any(len(_compared_rows(view)) == 1 for view in views)

    def _excludes_a_text(self, waste: WastedRead, rule: ir.Rule) -> bool:
        """Return whether an answer reads a whole group to test it as in `status != "done"`."""
        is_whole = waste.is_local and waste.step is not None and waste.step.order is None
        return (is_whole and rule.head.endswith(f".{ANSWER}")) and any(
            isinstance(test.right, ir.Const) and isinstance(test.right.value, str)
            for test in _comparisons(rule, ["!="])
        )

    def _tests_its_own_rows(self, waste: WastedRead) -> bool:
        """Return whether a step compares rows, also through the distinct values of their table."""
        if waste.why == "join" and waste.other is not None and waste.other != waste.relation:
            return self._user_facing_name(waste.other) == self._user_facing_name(waste.relation)
        return waste.why == "comparison"

    def _negates_a_view(self, compiled: ir.Rule) -> bool:
        """Return whether the user's form of a rule has `notin` of a scratch."""
        rule = self._own.get(_statement_key(compiled), compiled)
        return any(
            atom.negated and atom.collection in self._service.views for atom in atoms_of(rule)
        )

    def _is_for_a_total(self, waste: WastedRead) -> bool:
        """Return whether rows are read to aggregate them as they will be after a call's writes."""
        rule = self._own.get(_statement_key(self._source_rule(waste)))
        is_after = self._reads_state(self._source_rule(waste).head, AFTER)
        if not is_after or rule is None:
            return False
        rules = (
            view_rule for view_rules in self._service.views.values() for view_rule in view_rules
        )
        totals = [view_rule.head for view_rule in rules if mentions(view_rule, ir.Aggregate)]
        return any(other.head == rule.head for other in self._service.transitive_view_rules(totals))

    def _suggested_fix(self, waste: WastedRead, reason: str) -> str:
        order = waste.step.order if waste.step else None
        if reason in ("extreme", "invariant") and order and (order.least or order.most):
            return NO_HELP  # no total covers a range
        compiled = self._source_rule(waste)
        head = self._own.get(_statement_key(compiled), compiled).head
        if reason == "repeats" and head.endswith(f".{REFUSE}"):
            return NO_HELP  # a refusal has no place for a key
        if reason == "inequality" and head in self._service.invariants:
            return NO_HELP  # the rows that pass are the violations
        return READS[reason][1]

    def _is_likely_waste(self, waste: WastedRead, step: AtomStep, reason: str) -> bool:
        rule = self._source_rule(waste)
        if reason in ("first", "first by argument", "unstopped", "unstopped by notin"):
            return True
        if reason in ("invariant", "nearest", "latest"):
            return True
        head = self._own.get(_statement_key(rule), rule).head
        if reason == "range" and head.endswith(f".{REFUSE}"):
            return True  # an accepted call finds no match, so it reads all of the smaller range
        if step.order and rule.head.endswith(f".{IN_RANGE}"):
            return False  # the call tests the totals of a range, as SQL's `HAVING` does
        return not self._reads_state(rule.head, BEFORE) and super()._is_likely_waste(
            waste, step, reason
        )
