"""Takes the migrations out of a service, and checks that each one is a function of stored rows.

So the prover, the compiler and the model never see a migration.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.checks.caller_identity import CALLER
from bloomish.checks.service_validation import with_deterministic_choose
from bloomish.ir.errors import ProgramError
from bloomish.ir.migrations import old_tables, stored_name, written_table
from bloomish.ir.service_structure import partition_place
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions

_NOT_STORED = (
    (ir.Now, "now()"),
    (ir.Here, "here"),
    (ir.TickNumber, "tick_number()"),
    (ir.Random, "random()"),
)


def without_migrations(
    program: ir.Program, service: ir.Service, names: Sequence[str]
) -> tuple[ir.Program, ir.Service]:
    """Return a program without the named migrations, and a service that lists them."""
    declared = {collection.name: collection for collection in program.collections}
    found = [_extract_migration(program, service, declared[name], names) for name in names]
    if not found:
        return program, service
    for place, migration in enumerate(found):
        _MigrationChecker(declared, service, migration, found[:place], found[place + 1 :]).run()
    own = {
        name
        for migration in found
        for name in _old_tables_and_dependents(program, service, migration.name)
    }
    rules = (
        rule for rule in program.rules if own.isdisjoint((rule.head, *_collections_read_by(rule)))
    )
    for facts in program.facts:
        if facts.collection not in own:
            continue
        what = f"`{facts.collection}` belongs to a migration, so it cannot have facts"
        raise ProgramError(facts.span, what, "keep the facts in a `const`", code="SRV30")
    collections = (collection for collection in program.collections if collection.name not in own)
    program = replace(program, collections=tuple(collections), rules=tuple(rules))
    return program, replace(service, migrations=tuple(found))


def _collections_read_by(rule: ir.Rule) -> list[str]:
    return [atom.collection for atom in atoms_of(rule)]


def _old_tables_and_dependents(program: ir.Program, service: ir.Service, name: str) -> list[str]:
    """Return the old tables of a migration, and the scratches that depend on them."""
    scratches = {
        collection.name for collection in program.collections if collection.kind == "scratch"
    }
    owners = {operation.name for operation in service.operations} | {
        counter.name for counter in service.counters
    }
    scratches = {scratch for scratch in scratches if scratch.partition(".")[0] not in owners}
    own = [
        collection.name
        for collection in program.collections
        if collection.name.partition(".")[0] == name
    ]
    for own_name in own:  # the list grows while it is read
        heads = {rule.head for rule in program.rules if own_name in _collections_read_by(rule)}
        own += sorted(heads.intersection(scratches).difference(own))
    return own


def _extract_migration(
    program: ir.Program, service: ir.Service, declared: ir.Collection, names: Sequence[str]
) -> ir.Migration:
    """Return a migration with its own rules, and with the rules of the scratches that it reads."""
    own = set(_old_tables_and_dependents(program, service, declared.name))
    kinds = {collection.name: collection.kind for collection in program.collections}
    others = {
        own_name
        for name in names
        for own_name in _old_tables_and_dependents(program, service, name)
    } - own
    rules = [
        rule
        for rule in program.rules
        if not own.isdisjoint(_collections_read_by(rule))
        or (rule.head in own and others.isdisjoint(_collections_read_by(rule)))
    ]
    for rule in rules:  # the list grows while it is read
        views = {
            name for name in _collections_read_by(rule) if kinds[name] in ("scratch", "invariant")
        }
        rules += [
            view_rule
            for view_rule in program.rules
            if view_rule.head in views and view_rule not in rules
        ]
    used = {*own, *(name for rule in rules for name in (rule.head, *_collections_read_by(rule)))}
    used |= {written_table(service, rule.head) for rule in rules}
    collections = (
        collection
        for collection in program.collections
        if collection.name in used - {declared.name}
    )
    return ir.Migration(
        declared.name, tuple(collections), (*map(with_deterministic_choose, rules),), declared.span
    )


class _MigrationChecker:
    def __init__(
        self,
        declared: Mapping[str, ir.Collection],
        service: ir.Service,
        migration: ir.Migration,
        earlier: Iterable[ir.Migration],
        later: Iterable[ir.Migration],
    ) -> None:
        self.declared = declared
        self.service = service
        self.migration = migration
        self.own = {table.name for table in old_tables(migration)}
        self.earlier = {table.name for other in earlier for table in old_tables(other)}
        self.later = {table.name for other in later for table in old_tables(other)}
        self.heads = {written_table(service, rule.head) for rule in migration.rules}

    def run(self) -> None:
        old = self.own | self.earlier | self.later
        for rule in self.migration.rules:
            for name in {rule.head, *_collections_read_by(rule)} - old:
                if "." in name and self.declared[name].kind == "table":
                    what = f"uses `{name}`, which is a table of an embedded program"
                    raise self.migration_error(rule, what, "copy its rows with a timer")
            self.check_body(rule)
            self.check_head(rule)
            if self.service.partition is not None:
                self.check_partition_locality(rule, self.service.partition.by)

    def migration_error(
        self, rule: ir.Rule, what: str, fix: str, code: str = "SRV30"
    ) -> ProgramError:
        return ProgramError(
            rule.span, f"the migration `{self.migration.name}` {what}", fix, code=code
        )

    def check_body(self, rule: ir.Rule) -> None:
        name = self.migration.name
        words = [word for kind, word in _NOT_STORED if mentions(rule, kind)]
        if CALLER.name in _collections_read_by(rule):
            words = ["caller()"]
        for word in words:
            what = f"reads `{word}`, but may depend only on stored rows"
            raise self.migration_error(rule, what, "write a constant")
        for atom in atoms_of(rule):
            read = self.declared[atom.collection]
            if read.name == name:
                first = min(self.own)
                raise self.migration_error(
                    rule, "has no rows itself", f"read its tables, as `{first}(...)`"
                )
            if read.kind == "input" or atom.at is not None:
                what = f"reads `{read.name}`, but runs outside any call"
                raise self.migration_error(
                    rule, what, "give the migration its own rules and scratches"
                )
            if read.name in self.earlier | self.later:
                what = f"reads `{read.name}`, which belongs to another migration"
                raise self.migration_error(rule, what, "declare that table in this migration, too")
            if read.kind == "table" and read.name in self.heads and read.name not in self.own:
                fix = f"declare its old shape in the migration, and read `{name}.{read.name}`"
                raise self.migration_error(rule, f"both reads and writes `{read.name}`", fix)

    def check_head(self, rule: ir.Rule) -> None:
        name = written_table(self.service, rule.head)
        head = self.declared[name]
        is_counter = any(counter.name == name for counter in self.service.counters)
        if head.kind != "table":
            is_part = any(
                operation.name == name.partition(".")[0] for operation in self.service.operations
            )
            is_read = any(name in _collections_read_by(other) for other in self.migration.rules)
            if is_part or rule.op != "<=" or (head.kind != "scratch" and not is_read):
                what = f"cannot derive `{name}` with `{rule.op}`"
                raise self.migration_error(
                    rule, what, "derive a table with `<+`, or a scratch with `<=`"
                )
        elif name in self.own | self.earlier:
            what = f"writes `{name}`, which is gone when it has run"
            raise self.migration_error(
                rule, what, "write a table of this version, or of a later migration"
            )
        elif is_counter and (name == rule.head or rule.op != "<+"):
            what = f"writes the counter `{name}` with `{rule.op}`"
            raise self.migration_error(rule, what, f"write `{name}.add(...) <+ ...`")
        elif rule.op != "<+":
            fix = f"declare the old `{name}` in the migration, and derive all its rows with `<+`"
            raise self.migration_error(
                rule, f"changes rows of `{name}`, but can only derive rows", fix
            )
        elif name in self.later and any(
            other != name and stored_name(other) == stored_name(name) for other in self.heads
        ):
            what = f"writes `{stored_name(name)}` in two shapes"
            raise self.migration_error(rule, what, f"write only `{name}`")

    def check_partition_locality(self, rule: ir.Rule, by: str) -> None:
        """Refuse a rule that would need, or make, a row of another group."""

        def key(name: str, args: tuple[ir.HeadArg, ...]) -> object:
            place = partition_place(self.service, self.declared[name])
            return None if place is None else (args[place], self.declared[name].columns[place].type)

        atoms = [atom for atom in atoms_of(rule) if self.declared[atom.collection].kind != "const"]
        keys = {key(atom.collection, atom.args) for atom in atoms}
        if keys != {key(rule.head, rule.args)} or not any(map(is_positive, atoms)):
            raise self.migration_error(
                rule,
                f"must keep each row of `{rule.head}` under its `{by}`, because each group "
                "migrates alone",
                f"begin each table and scratch of this rule with `{by}`, of one type, and use one "
                "variable for that column",
                "SRV31",
            )
