"""The rules by which a call that drops a row also drops the rows that refer to it.

Each operation that drops rows of `issues` gets rules like these, and so on for `comments`:

    erase_drops_issues(n) <= erase(n)
    erase_drops_comments(c) <= erase_drops_issues(n) & comments(c, n, _)
    comments(c, n, text) <- erase_drops_issues(n) & comments(c, n, text)

A row that the same call writes is not dropped.  The invariant of the reference then judges it.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import Written
from bloomish.lattices.builtin_lattice_types import is_optional

ORIGIN = "cascade"
Matches = tuple[tuple[ir.Expr, ...], tuple[ir.Literal, ...]]
"""A row, and the body that derives it."""


class Cascade(NamedTuple):
    """The columns at these `places` of the table `source` are a key of the table `target`."""

    source: str
    places: tuple[int, ...]
    target: str
    span: ir.Span


def with_cascades(program: ir.Program, cascades: Sequence[Cascade]) -> ir.Program:
    """Return a checked service in which each drop of a row also drops the rows that refer to it."""
    if not cascades:
        return program
    service = Written(program)
    for cascade in cascades:
        _check_cascade(service, cascade)
    collections = dict(service.collections)
    rules = [*program.rules]
    operations = []
    for operation in service.service.operations:
        added = _CascadeRuleBuilder(service, operation.name, collections).cascade_rules(cascades)
        rules += added
        operations.append(
            replace(operation, rules=(*operation.rules, *(rule.name for rule in added)))
        )
    return replace(
        program,
        collections=tuple(collections.values()),
        rules=tuple(rules),
        service=replace(service.service, operations=tuple(operations)),
    )


def _check_cascade(service: Written, cascade: Cascade) -> None:
    source, _, target, span = cascade
    if source in service.counters and service.counters[source].escrow:
        what = f"a cascade cannot drop rows of `{source}`, because that counter has escrow"
        raise ProgramError(span, what, "leave out `cascade`", code="SRV17")
    if not service.key_size(target):
        what = f"the counter `{target}` has no key"
        raise ProgramError(span, what, "refer to a table with a key", code="KEY07")


class _CascadeRuleBuilder:
    """Writes the rules of one operation, and adds their scratches to `collections`."""

    def __init__(
        self, service: Written, operation: str, collections: dict[str, ir.Collection]
    ) -> None:
        self._service = service
        self._operation = operation
        self._collections = collections
        self._rules: list[ir.Rule] = []
        self._dropped: dict[str, str] = {}
        self._written: dict[str, str] = {}
        """`_dropped` maps a table to the scratch with the keys that the call drops from it.
        `_written` maps it to the scratch with the keys that the call writes."""

    def cascade_rules(self, cascades: Sequence[Cascade]) -> list[ir.Rule]:
        """Return the rules that follow the cascades from the operation's own drops."""
        targets = dict.fromkeys(cascade.target for cascade in cascades)
        losing = [table for table in targets if self._write_rules(table, drops=True)]
        for table in losing:
            for cascade in cascades:
                if cascade.target != table:
                    continue
                self._add_cascade_rules(cascade, goes_on=cascade.source in targets)
                losing += {cascade.source}.difference(losing)
        return self._rules

    def _add_cascade_rules(self, cascade: Cascade, goes_on: bool) -> None:
        source, places, target, span = cascade
        columns = self._collections[source].columns
        row = tuple(ir.Var(column.name) for column in columns)
        key = row[: self._service.key_size(source)]
        body = (
            ir.Atom(self._dropped_keys(target, span), tuple(row[place] for place in places)),
            ir.Atom(source, row),
            *(
                ir.Condition(ir.Binary("!=", row[place], ir.Const(None)))
                for place in places
                if is_optional(columns[place].type)
            ),
            *self._not_rewritten_literals(source, key, span),
        )
        self._add_rule(source, row, "<-", body, span)
        if goes_on:
            self._add_rule(self._dropped_keys(source, span), key, "<=", body, span)

    def _dropped_keys(self, table: str, span: ir.Span) -> str:
        """Return the scratch with the keys that lose their rows."""
        if table not in self._dropped:
            size = self._service.key_size(table)
            name = self._dropped[table] = self._declare_scratch("drops", table, size, span)
            for rule in self._write_rules(table, drops=True):
                if (blind := blind_delete_body(self._service, rule)) is not None:
                    row, body = self._copy_into_scratch(
                        replace(rule, args=rule.args[:size], body=blind), table
                    )
                else:
                    row, body = self._head_and_body(rule, table)
                    body = tuple(dict.fromkeys((*body, ir.Atom(table, row))))
                stays = self._not_rewritten_literals(table, row[:size], span)
                self._add_rule(name, row[:size], "<=", (*body, *stays), rule.span)
        return self._dropped[table]

    def _not_rewritten_literals(
        self, table: str, key: tuple[ir.Expr, ...], span: ir.Span
    ) -> list[ir.Literal]:
        """Return the literals that hold if the call gives this key no new row."""
        rules = self._write_rules(table, drops=False)
        if rules and table not in self._written:
            name = self._written[table] = self._declare_scratch("writes", table, len(key), span)
            for rule in rules:
                row, body = self._head_and_body(rule, table)
                self._add_rule(name, row[: len(key)], "<=", body, rule.span)
        return [ir.Atom(self._written[table], key, negated=True)] if rules else []

    def _write_rules(self, table: str, drops: bool) -> list[ir.Rule]:
        """Return the operation's rules that write a table: either its drops, or all others."""
        return [
            rule
            for rule in self._service.operation_rules(self._operation)
            if (write := self._service.table_write_of_rule(rule)) is not None
            and write[0] == table
            and (write[1] == "drop") == drops
        ]

    def _head_and_body(self, rule: ir.Rule, table: str) -> Matches:
        """Return the head of a rule without aggregates, and a body that derives it."""
        plain = tuple(arg for arg in rule.args if not isinstance(arg, ir.Aggregate))
        return (
            (plain, rule.body)
            if len(plain) == len(rule.args)
            else self._copy_into_scratch(rule, table)
        )

    def _copy_into_scratch(self, rule: ir.Rule, table: str) -> Matches:
        """Copy a rule's rows into a new scratch, and return variables and a body that read it.

        The scratch converts the values to the column types of `table`.
        """
        name = self._declare_scratch("names", table, len(rule.args), rule.span)
        self._add_rule(name, rule.args, "<=", rule.body, rule.span)
        row = tuple(ir.Var(column.name) for column in self._collections[name].columns)
        return row, (ir.Atom(name, row),)

    def _declare_scratch(self, verb: str, table: str, size: int, span: ir.Span) -> str:
        """Declare a scratch with the first `size` columns of a table, in which no rows conflict."""
        name = f"{self._operation}_{verb}_{table}".replace(".", "_")
        while name in self._collections:
            name += "_"
        columns = self._collections[table].columns[:size]
        merges = any(isinstance(column.type, ir.Lattice) for column in columns)
        own = tuple(
            ir.Column(column.name, column.type, column.key and merges) for column in columns
        )
        self._collections[name] = ir.Collection(name, "scratch", own, span=span)
        return name

    def _add_rule(
        self,
        head: str,
        args: tuple[ir.HeadArg, ...],
        op: ir.Operator,
        body: tuple[ir.Literal, ...],
        span: ir.Span,
    ) -> None:
        """Add a rule.  Like every rule of an operation, it reads the call."""
        operation = self._operation
        if not any(
            isinstance(literal, ir.Atom) and literal.collection == operation for literal in body
        ):
            call = tuple(ir.Wild() for _ in self._collections[operation].columns)
            body = (ir.Atom(operation, call), *body)
        name = f"{operation}.{ORIGIN}_{len(self._rules) + 1}"
        self._rules.append(ir.Rule(name, head, args, op, body, ORIGIN, span))
