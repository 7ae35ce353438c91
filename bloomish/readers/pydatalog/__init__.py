"""Reads clauses of pyDatalog 0.22 (Carbonnelle, 2012-2026).

The text is parsed and never executed. Each predicate with clauses becomes an output of its name.
Each predicate that has only facts becomes a table.
"""

from __future__ import annotations

import keyword
import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from bloomish import ir
from bloomish.checks.check_passes import check
from bloomish.ir import collection_renaming
from bloomish.ir.python_references import Externals
from bloomish.ir.walk import walk_expressions
from bloomish.readers.column_inference import infer_collections
from bloomish.readers.generated_names import name_rules_by_head, program_name, unique_name
from bloomish.readers.pydatalog.exact_integers import with_column_types
from bloomish.readers.pydatalog.functions import LIBRARY
from bloomish.readers.pydatalog.literals import ORIGIN, is_function
from bloomish.readers.pydatalog.magic_sets import add_demand_rules, facts_table_name
from bloomish.readers.pydatalog.parsing import ParsedText
from bloomish.readers.pydatalog.statements import StatementReader
from bloomish.readers.source_positions import pydatalog_refusal as refusal

if TYPE_CHECKING:
    from bloomish.notation.elaborate import Compiled


def read(text: str, filename: str = "") -> Compiled:
    """Read clauses as a program. Its queries become the outputs `query_1`, `query_2`, and so on."""
    from bloomish.notation.elaborate import Compiled  # the notation imports its readers

    parsed = ParsedText(text, filename)
    source = StatementReader(parsed)
    for statement in parsed.statements:
        source.read_statement(statement)
    source.check_statement_order()
    source.check_names_are_defined()
    if not source.rules and not source.facts:
        raise refusal(ir.Span(filename, 1), "this text has no fact and no clause")
    rules, facts = _separate_facts_from_rules(
        *add_demand_rules(source.rules, [*source.facts.values()])
    )
    called = dict.fromkeys(
        expr.function
        for rule in rules
        for expr in walk_expressions(rule)
        if isinstance(expr, ir.Call)
    )
    collections = _declare_collections(rules, facts)
    program = ir.Program(
        name=program_name(filename, "Clauses"),
        collections=tuple(collections.values()),
        rules=name_rules_by_head(
            collection_renaming.rename_rule(rule, lambda name: collections[name].name)
            for rule in rules
        ),
        facts=tuple(
            replace(table_facts, collection=collections[table_facts.collection].name)
            for table_facts in facts
        ),
        functions=tuple(LIBRARY[name]._decl for name in called),
        notation="pydatalog",
        span=ir.Span(filename, 1, 1),
    )
    program = with_column_types(program)
    check(program)
    functions = {
        function.name: LIBRARY[function.name].__wrapped__ for function in program.functions
    }
    return Compiled(program, Externals(functions))


def _separate_facts_from_rules(
    rules: list[ir.Rule], facts: list[ir.Facts]
) -> tuple[list[ir.Rule], list[ir.Facts]]:
    """Move the facts of each relation that also has rules to a table of their own."""
    derived = {rule.head: rule for rule in rules}
    retained = []
    links = {}
    for fact in facts:
        if (rule := derived.get(fact.collection)) is not None:
            fact = replace(fact, collection=facts_table_name(rule.head))
            row = tuple(ir.Var(f"c{place}") for place in range(len(rule.args)))
            body = (ir.Atom(fact.collection, row),)
            links[rule.head] = ir.Rule("", rule.head, row, "<=", body, rule.origin, fact.span)
        retained.append(fact)
    return [*rules, *links.values()], retained


def _declare_collections(
    rules: Sequence[ir.Rule], facts: Iterable[ir.Facts]
) -> dict[str, ir.Collection]:
    """Return a collection for each relation.  Helper relations are not outputs."""
    found = infer_collections(rules, facts)
    origins = {rule.head: rule.origin for rule in rules}
    taken: set[str] = set()
    for name, collection in found.items():
        kind: ir.Kind = "scratch" if origins.get(name) == ORIGIN else "output"
        stem = re.split(r"[/[]", name)[0].strip("_") or "relation"
        columns = collection.columns
        if name.endswith("/0"):
            columns = (ir.Column("holds", ir.Plain("bool")),)
        elif is_function(name):
            columns = (*(replace(column, key=True) for column in columns[:-1]), columns[-1])
        found[name] = replace(
            collection,
            name=unique_name(f"{stem}_" if keyword.iskeyword(stem) else stem, taken),
            kind=kind if name in origins else "table",
            columns=columns,
        )
    return found
