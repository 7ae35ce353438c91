"""Warns of two columns that hold variables with each other's names.

notes = table(user=str, text=str)
notes(text, user) <+ write(user, text)

If a rule stores an input, the names of the input's columns count, too.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import combinations

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.walk import atoms_of

Row = tuple[str, dict[str, str]]
"""A collection in a rule, and the variable in each column that holds one."""


def crossed_column_warnings(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each such pair in these rules, unless the rules use both directions."""
    declared = {collection.name: collection for collection in program.collections}
    for rule in rules:
        head, *body = _head_and_atoms(rule, declared)
        suspects = [(row, _named_after_columns(row), "the variable") for row in (head, *body)]
        if declared[rule.head].kind == "table" and rule.op != "<-":
            suspects += [
                (head, variables, f"the value from `{name}`'s column")
                for name, variables in body
                if declared[name].kind == "input"
            ]
        for (name, variables), expected, source in suspects:
            pair = _find_swapped_columns(variables, expected)
            if pair and not _is_intentional_swap(
                program, rule, name, {key: expected[key] for key in pair}
            ):
                first, second = pair
                columns = ", ".join(column.name for column in declared[name].columns)
                yield Diagnostic(
                    "crossed-columns",
                    rule.span,
                    f"the column `{first}` of `{name}` holds {source} `{second}`, and the column "
                    f"`{second}` holds `{first}`",
                    f"swap the two: the columns are `{name}({columns})`",
                )
                break


def _named_after_columns(row: Row) -> dict[str, str]:
    """Return the variable that is expected in each column.  Names such as `x` say nothing."""
    return {column: column for column in row[1] if len(column) > 1}


def _find_swapped_columns(
    variables: Mapping[str, str], expected: Mapping[str, str]
) -> tuple[str, ...]:
    """Return two columns of which each holds the variable that is expected in the other, or ()."""
    for first, second in combinations([column for column in variables if column in expected], 2):
        actual = (variables[first], variables[second])
        if actual == (expected[second], expected[first]) and len(set(actual)) == 2:
            return first, second
    return ()


def _head_and_atoms(rule: ir.Rule, declared: Mapping[str, ir.Collection]) -> Iterator[Row]:
    """Yield the head and the atoms of a rule.  Names lose a final `_`, as in `id_`."""
    atoms = [(atom.collection, atom.args) for atom in atoms_of(rule)]
    for name, args in [(rule.head, rule.args), *atoms]:
        cells = zip(declared[name].columns, args, strict=True)
        yield (
            name,
            {
                column.name.rstrip("_"): arg.name.rstrip("_")
                for column, arg in cells
                if isinstance(arg, ir.Var)
            },
        )


def _is_intentional_swap(
    program: ir.Program, rule: ir.Rule, name: str, expected: Mapping[str, str]
) -> bool:
    """Return whether a rule answers a message, or treats a relation as symmetric.

    The relation is symmetric if it also has the `expected` variables: in this rule, or in a twin.
    """
    declared = {collection.name: collection for collection in program.collections}
    if declared[name].kind == "channel" and declared[name].columns[0].name.rstrip("_") in expected:
        return True
    twins = [other for other in program.rules if _rule_shape(other) == _rule_shape(rule)]
    return any(
        other_name == name and expected.items() <= variables.items()
        for twin in twins
        for other_name, variables in _head_and_atoms(twin, declared)
    )


def _rule_shape(rule: ir.Rule) -> tuple[object, ...]:
    return rule.head, rule.op, {atom.collection for atom in atoms_of(rule)}
