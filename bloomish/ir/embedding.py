"""Embed a program in another one: `order = use(Replicated, replica="registry")`, as data.

The embedded program is the *module*, and the program that embeds it is its *user*. The module's
names get the path as a prefix. Its rosters list the nodes of the roles that the user names.

The user may replace a column that the module never looks into by several typed columns. This works
because the module treats all values in such a column alike. Each variable and each `_` in that
column becomes one for each new column.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.collection_renaming import prefix_names as renamed
from bloomish.ir.collection_renaming import rename_rule as renamed_rule
from bloomish.ir.errors import BloomishError
from bloomish.ir.memoization import once_per_program


class _HasName(Protocol):
    @property
    def name(self) -> str: ...


Columns = Mapping[str, tuple[ir.Column, ...]]
"""Maps the name of a module's column to the columns that replace it."""


def embedded_program(program: ir.Program, module: ir.Module) -> ir.Program:
    """Return the collections and rules that a program gets by embedding this one."""
    roles = dict(module.roles)
    if module.columns:
        inner = renamed(specialise_columns(program, dict(module.columns)), module.path)
    else:
        by_path = _renamed_by_path(program)
        if module.path not in by_path:
            by_path[module.path] = renamed(program, module.path)
        inner = by_path[module.path]
    return replace(
        inner,
        collections=tuple(
            replace(collection, role=roles.get(collection.role, collection.role))
            if collection.kind == "roster"
            else collection
            for collection in inner.collections
        ),
        classes=(),
        modules=(module,),
    )


@once_per_program
def _renamed_by_path(program: ir.Program) -> dict[str, ir.Program]:
    """Return the renamed copies of a program so far.  Each draft of a plan embeds the log again."""
    return {}


def specialise_columns(program: ir.Program, columns: Columns) -> ir.Program:
    """Return the program with the given columns in place of its columns of the same names."""
    if not columns:
        return program
    shapes = {
        collection.name: tuple(column.name for column in collection.columns)
        for collection in program.collections
    }
    return replace(
        program,
        collections=tuple(
            replace(collection, columns=tuple(_replace_columns(collection.columns, columns)))
            for collection in program.collections
        ),
        rules=tuple(_RuleSpecialiser(rule, shapes, columns).rule for rule in program.rules),
    )


def _replace_columns(own: Iterable[ir.Column], columns: Columns) -> Iterator[ir.Column]:
    for column in own:
        if column.name in columns:
            yield from (replace(new, key=column.key) for new in columns[column.name])
        else:
            yield column


class _RuleSpecialiser:
    """A rule in which some columns are replaced by others.

    A variable or `_` in a replaced column becomes one variable or `_` for each new column. An
    argument such as `field(x, 1)` likewise becomes several fields, so the later fields of `x` move
    to the right. Inside a tuple, a replaced variable becomes several items.
    """

    def __init__(self, rule: ir.Rule, shapes: Mapping[str, Sequence[str]], new: Columns) -> None:
        self.new = new
        self.shapes = shapes
        self.variables: dict[str, Sequence[ir.Column]] = {}
        self.fields: dict[ir.Expr, tuple[int, int]] = {}
        """For each tuple: the position of its replaced field, and by how many positions the later
        fields move."""
        atoms = [(part.collection, part.args) for part in rule.body if isinstance(part, ir.Atom)]
        for collection, args in ((rule.head, rule.args), *atoms):
            for arg, column in zip(args, shapes[collection], strict=True):
                if column in new and isinstance(arg, ir.Var):
                    self.variables[arg.name] = new[column]
                if column in new and isinstance(arg, ir.Field):
                    self.fields[arg.of] = (arg.place, len(new[column]) - 1)
        body = tuple(map(self._specialise_literal, rule.body))
        self.rule = replace(
            rule, args=tuple(self._specialise_arguments(rule.head, rule.args)), body=body
        )

    def _specialise_literal(self, part: ir.Literal) -> ir.Literal:
        if not isinstance(part, ir.Atom):
            return expression_rewriting.transform_literal(part, self._specialise_expression)
        args = self._specialise_arguments(part.collection, part.args)
        return replace(part, args=tuple(arg for arg in args if not isinstance(arg, ir.Aggregate)))

    def _specialise_arguments(
        self, collection: str, args: Sequence[ir.HeadArg]
    ) -> Iterator[ir.HeadArg]:
        for arg, column in zip(args, self.shapes[collection], strict=True):
            new = self.new.get(column)
            if new is None:
                yield expression_rewriting.transform_head_arg(arg, self._specialise_expression)
            elif isinstance(arg, ir.Var):
                yield from (ir.Var(new_column.name) for new_column in new)
            elif isinstance(arg, ir.Field):
                yield from (
                    ir.Field(arg.of, arg.place + i, new_column.type)
                    for i, new_column in enumerate(new)
                )
            else:
                yield from (arg for _ in new)

    def _specialise_expression(self, expr: ir.Expr) -> ir.Expr | None:
        """Return what replaces an expression outside of the replaced columns."""
        match expr:
            case ir.TupleExpr(items):
                return ir.TupleExpr(tuple(new for item in items for new in self._expand_item(item)))
            case ir.Field(of, place, type_) if of in self.fields:
                first, further = self.fields[of]
                return ir.Field(of, place + further if place > first else place, type_)
        return None

    def _expand_item(self, item: ir.Expr) -> Iterator[ir.Expr]:
        if isinstance(item, ir.Var) and item.name in self.variables:
            yield from (ir.Var(column.name) for column in self.variables[item.name])
        else:
            yield expression_rewriting.transform_expr(item, self._specialise_expression)


def rename_clashing_columns(
    columns: Iterable[ir.Column], program: ir.Program
) -> tuple[ir.Column, ...]:
    """Return the columns, renamed where the module has a column or variable of that name."""
    taken = {column.name for collection in program.collections for column in collection.columns}
    for rule in program.rules:
        atoms = [part for part in rule.body if isinstance(part, ir.Atom)]
        for args in (rule.args, *(atom.args for atom in atoms)):
            taken |= {argument.name for argument in args if isinstance(argument, ir.Var)}
    free: list[ir.Column] = []
    for column in columns:
        name = column.name
        while name in taken:
            name += "_"
        taken.add(name)
        free.append(ir.Column(name, column.type))
    return tuple(free)


# ------------------------------------------------------------------ several under one path


def merge_programs(outer: ir.Program, inner: ir.Program) -> ir.Program:
    """Return one program with the declarations and rules of both; raise where they clash.

    The embedded program comes first in every list, as `use` does it. Modules under one path may
    share a class of channels, so equal declarations are kept once. If both programs have different
    collections of one name, that of the inner program is renamed.
    """
    inner = _rename_clashes(outer, inner)
    return replace(
        outer,
        collections=union_by_name(inner.collections, outer.collections, "collection"),
        rules=union_by_name(inner.rules, outer.rules, "rule"),
        facts=(*(facts for facts in inner.facts if facts not in outer.facts), *outer.facts),
        lattices=union_by_name(outer.lattices, inner.lattices, "lattice"),
        functions=union_by_name(outer.functions, inner.functions, "function"),
        guards=(*(guard for guard in inner.guards if guard not in outer.guards), *outer.guards),
        assumptions=(*inner.assumptions, *outer.assumptions),
        intents=(*inner.intents, *outer.intents),
        modules=(*outer.modules, *inner.modules),
    )


def _rename_clashes(outer: ir.Program, inner: ir.Program) -> ir.Program:
    """Return `inner` with new names for the collections and rules that clash with `outer`."""
    known = {collection.name: collection for collection in outer.collections}
    other = {
        collection.name: f"{collection.name}_{inner.name.lower()}"
        for collection in inner.collections
        if known.get(collection.name, collection) != collection
    }

    def embedded_name(name: str) -> str:
        return other.get(name, name)

    stated = {rule.name: rule for rule in outer.rules}
    rules = [renamed_rule(rule, embedded_name) for rule in inner.rules] if other else inner.rules
    return replace(
        inner,
        collections=tuple(
            replace(collection, name=other[collection.name])
            if collection.name in other
            else collection
            for collection in inner.collections
        ),
        rules=tuple(
            replace(rule, name=f"{rule.name}_{inner.name.lower()}")
            if stated.get(rule.name, rule) != rule
            else rule
            for rule in rules
        ),
        facts=tuple(
            replace(facts, collection=embedded_name(facts.collection)) for facts in inner.facts
        ),
        guards=tuple(
            replace(
                guard,
                ordered=tuple(map(embedded_name, guard.ordered)),
                regained=tuple(map(embedded_name, guard.regained)),
                extensible=tuple(map(embedded_name, guard.extensible)),
            )
            for guard in inner.guards
        ),
    )


def union_by_name[Named: _HasName](
    mine: tuple[Named, ...], others: tuple[Named, ...], what: str
) -> tuple[Named, ...]:
    """Join two lists, with equal items once; raise if different items have one name."""
    known = {declaration.name: declaration for declaration in mine}
    for other in others:
        if known.setdefault(other.name, other) != other:
            raise BloomishError(f"two {what}s are called {other.name}: rename that of the program")
    return tuple(known.values())
