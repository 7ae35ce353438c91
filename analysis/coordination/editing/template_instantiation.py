"""Fill in a template, and add its rules to the user's program.

A template is a program that says how an inserted rule looks:

    class Delivered(Log):
        ordered = scratch(to=Address, row=Any)

        ordered(here, row_of(command)) <= Log.deliver(_, command) & (label_of(command) == "entry")

Filled in for a channel `write(to, name, value)`, it becomes

    order.ordered_write(here, field(command, 1, str), field(command, 2, int)) <= (
        order.deliver(_, command) & (field(command, 0, str) == "Register.write")
    )

So `row` stands for the columns of the channel, `"entry"` for its name, and each collection for one
of the user's program or of an embedded module.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain, count, islice

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import add_to_role, role_of
from bloomish.ir import expression_rewriting
from bloomish.ir.collection_renaming import rename_rule as renamed_rule
from bloomish.ir.embedding import Columns, rename_clashing_columns, specialise_columns
from bloomish.ir.walk import variables_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program


def instantiate_template(
    template: type[Program],
    path: str,
    names: Mapping[str, str],
    columns: Columns | None = None,
    texts: Mapping[str, ir.Expr] | None = None,
    roles: Mapping[str, str] | None = None,
    skipped: int = 0,
) -> ir.Program:
    """Return a template's rules and its own collections, as the user's program needs them.

    - `names`: collection of the template -> collection of the program.  All others have their name
      under `path`.
    - `columns`: column of the template -> the columns that replace it.
    - `texts`: text in the template -> the expression that replaces it.  Its variables are named
      after the new columns.
    - `roles`: role of the template -> role of the deployment.
    - `skipped`: the number of items between a command's name and the fields that the template
      reads.
    """

    def name(old: str) -> str:
        return names.get(old, f"{path}.{old}")

    def text(part: ir.Expr) -> ir.Expr | None:
        if isinstance(part, ir.Const) and isinstance(part.value, str):
            new = expressions.get(part.value)
            return None if new is None else expression_rewriting.transform_expr(new, variable)
        if isinstance(part, ir.Field) and part.place and skipped:
            return replace(part, place=part.place + skipped)
        return None

    def variable(part: ir.Expr) -> ir.Expr | None:
        return variables.get(part.name) if isinstance(part, ir.Var) else None

    columns = columns or {}
    expressions = texts or {}
    own = specialise_columns(template.ir, dict.fromkeys(columns, ()))
    unique = iter(rename_clashing_columns(chain.from_iterable(columns.values()), own))
    free = {column: tuple(islice(unique, len(new))) for column, new in columns.items()}
    variables = {
        old.name: ir.Var(new.name)
        for column in columns
        for old, new in zip(columns[column], free[column], strict=True)
    }
    program = specialise_columns(template.ir, free)
    rules = []
    for rule in program.rules:
        rule = renamed_rule(rule, name)
        args = tuple(expression_rewriting.transform_head_arg(arg, text) for arg in rule.args)
        body = tuple(expression_rewriting.transform_literal(part, text) for part in rule.body)
        rules.append(replace(rule, args=args, body=body, span=ir.Span()))
    collections = [
        replace(
            collection,
            name=name(collection.name),
            columns=conflict_free_columns(collection.columns)
            if collection.kind == "scratch"
            else collection.columns,
            role=(roles or {}).get(collection.role, collection.role),
            span=ir.Span(),
        )
        for collection in program.collections
        if collection.name in vars(template)  # inherited collections belong to the embedded module
    ]
    return ir.Program(program.name, tuple(collections), tuple(rules))


def template_columns(entry: ir.Collection) -> Columns:
    """Return the columns of `entry` that replace `to` and `row` in a template.

    `to` is the address of a channel, and is empty for any other collection.  `row` has the other
    columns.
    """
    split = 1 if entry.kind == "channel" else 0
    return {"to": entry.columns[:split], "row": entry.columns[split:]}


def conflict_free_columns(columns: tuple[ir.Column, ...]) -> tuple[ir.Column, ...]:
    """Return the columns of a view that holds rows of a channel or an input.

    A channel or an input keeps each row apart, but a view merges the lattice values of rows with
    equal keys.  So the view's plain columns become its key, where that is possible.
    """
    plain = [not isinstance(column.type, ir.Lattice) for column in columns]
    keyed = any(column.key for column in columns)
    if keyed or all(plain) or plain != sorted(plain, reverse=True):
        return columns
    return tuple(replace(column, key=own) for column, own in zip(columns, plain, strict=True))


def unused_variables(rule: ir.Rule, stem: str) -> Iterator[ir.Var]:
    """Yield variables that a rule does not have: `stem`, and `stem` with a number."""
    taken = variables_of(rule)
    names = chain([stem], (f"{stem}_{number}" for number in count(2)))
    return (ir.Var(name) for name in names if name not in taken)


def substitute_variable(rule: ir.Rule, variable: str, value: ir.Expr) -> ir.Rule:
    """Return a rule with a value in place of a variable."""

    def change(part: ir.Expr) -> ir.Expr | None:
        return value if part == ir.Var(variable) else None

    return expression_rewriting.transform_rule(rule, change)


def insert_rules(
    deployed: CompiledCluster,
    role: str,
    collections: Iterable[ir.Collection],
    rules: Iterable[ir.Rule],
    origin: str,
) -> CompiledCluster:
    """Add rules to a role's program, with any of `collections` that it does not have yet.

    Rules are named after their heads, and numbered, as in a class body.
    """
    program = role_of(deployed, role).program
    known = {collection.name for collection in program.collections}
    new: dict[str, ir.Collection] = {}
    for collection in collections:
        if collection.name not in known:
            new.setdefault(collection.name, collection)
    taken = {rule.name for rule in program.rules}
    named = []
    for rule in dict.fromkeys(replace(rule, name="", origin=origin) for rule in rules):
        name = next(name for number in count(1) if (name := f"{rule.head}_{number}") not in taken)
        taken.add(name)
        named.append(replace(rule, name=name))
    return add_to_role(deployed, role, new.values(), named)
