"""Warns of totals that lose the equal items of a list, because rules derive sets."""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import plain_type
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import location_text
from bloomish.ir.service_structure import ADD, part_name
from bloomish.ir.text import expr_text, literal_text
from bloomish.ir.variable_binding import is_positive
from bloomish.lattices.builtin_lattice_types import list_item_type
from bloomish.lattices.plain_value_methods import ENUMERATED


def merged_list_item_warnings(
    program: ir.Program, rules: Iterable[ir.Rule]
) -> Iterable[Diagnostic]:
    """Return a warning for each of these rules that totals a list without its positions."""
    counters = program.service.counters if program.service else ()
    adds = {part_name(counter.name, ADD) for counter in counters}
    found: dict[tuple[str, int], Diagnostic] = {}
    for rule in rules:
        if total := "`add`" if rule.head in adds else _multiplicity_sensitive_aggregate(rule):
            for range_ in _list_iterations(program, rule):
                found.setdefault(
                    (rule.span.file, rule.span.line), _duplicate_items_warning(total, rule, range_)
                )
    return found.values()


def _multiplicity_sensitive_aggregate(rule: ir.Rule) -> str:
    """Return the aggregate of a rule to which each match contributes, or ""."""
    for arg in rule.args:
        if isinstance(arg, ir.Aggregate) and arg.counts_duplicates:
            return f"`{arg.kind.function_name}`"
    return ""


def _list_iterations(program: ir.Program, total: ir.Rule) -> Iterator[ir.Each]:
    """Yield the `each` literals over lists without positions, in a rule and in its scratches."""
    read = {atom.collection for atom in filter(is_positive, total.body)}
    read &= {collection.name for collection in program.collections if collection.kind == "scratch"}
    copying = (
        rule
        for rule in program.rules
        if rule.head in read and not any(isinstance(arg, ir.Aggregate) for arg in rule.args)
    )
    for rule in (total, *copying):
        for literal in rule.body:
            if not isinstance(literal, ir.Each):
                continue
            if not (isinstance(literal.source, ir.Method) and literal.source.name == ENUMERATED):
                checker = RuleChecker(program)
                if list_item_type(
                    plain_type(checker.type_of(literal.source, checker.infer_variable_types(rule)))
                ):
                    yield literal


def _duplicate_items_warning(total: str, rule: ir.Rule, each: ir.Each) -> Diagnostic:
    written = literal_text(each)
    source = expr_text(each.source)
    what = f"{total} sees equal items of the list `{source}` only once"
    item = expr_text(each.items[0]) if len(each.items) == 1 else "pair"
    fix = f"to match every item, write `each({item}, {source}, position=_)`"
    if each not in rule.body:
        what += f", because of `{written}` at {location_text(each.span)}"
        fix = (
            f"write `each({item}, {source}, position=i)` there, and give the scratch a "
            "column for `i`; to merge equal items, write `position=_`"
        )
    return Diagnostic("merged-items", rule.span, what, fix)
