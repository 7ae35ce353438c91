"""Warns of a rule that shows a dict or a JSON value to clients in a column of type `Any`."""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import ANY
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.json_documents import has_json
from bloomish.ir.service_structure import ANSWER


def dicts_in_any(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each such column of a table, an output or an answer in these rules."""
    checker = RuleChecker(program)
    uses_json = any(
        has_json(column.type) for collection in program.collections for column in collection.columns
    )
    for rule in rules:
        head = checker.schema.collections[rule.head]
        if head.kind not in ("table", "output") and not head.name.endswith(f".{ANSWER}"):
            continue
        for column, arg in zip(head.columns, rule.args, strict=True):
            if column.type != ANY or isinstance(arg, ir.Aggregate):
                continue
            if isinstance(arg, ir.MapExpr):
                what = "a dict, which becomes a tuple of pairs there"
            elif uses_json and has_json(checker.type_of(arg, checker.infer_variable_types(rule))):
                what = "a JSON value, which becomes bytes there"
            else:
                continue
            yield Diagnostic(
                "dict-in-any",
                rule.span,
                f"the column `{column.name}` of `{head.name}` is Any, and gets {what}",
                f"declare `{column.name}=Json`, which gives any JSON value back unchanged",
            )
