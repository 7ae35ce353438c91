"""Collects the warnings about a class, and issues each one as soon as it is certain.

A mistake in a statement is certain when its class ends.  A missing rule is certain only when the
class is put into a cluster or named as a target, because a subclass may add the rule.
"""

import ast
from collections.abc import Iterable, Iterator, Sequence
from types import FrameType
from typing import Any

from bloomish import ir
from bloomish.checks.contradictory_bounds import contradictory_bound_warnings, zero_count_warnings
from bloomish.checks.dicts_in_any_columns import dicts_in_any
from bloomish.checks.duplicate_list_items import merged_list_item_warnings
from bloomish.checks.duplicate_rules import duplicate_rule_warnings
from bloomish.checks.faulty_updates import (
    reset_column_warnings,
    same_value_warnings,
    unbound_key_warnings,
)
from bloomish.checks.inserts_used_as_updates import conflicting_insert_warnings
from bloomish.checks.mixed_event_and_state_outputs import mixed_output_warnings
from bloomish.checks.sums_over_merged_rows import lost_duplicate_warnings
from bloomish.checks.swapped_columns import crossed_column_warnings
from bloomish.checks.unbound_call_parameters import unread_call_warnings
from bloomish.checks.unconditional_refusals import unconditional_refusal_warnings
from bloomish.checks.unknown_warning_codes import unknown_code_warnings
from bloomish.checks.unused_declarations import unused_in_service, unused_input_warnings
from bloomish.ir.diagnostics import Diagnostic, emit_warnings, filter_ignored_warnings
from bloomish.ir.rule_origins import EVERY_CALL
from bloomish.ir.service_structure import Written
from bloomish.notation.class_body_records import DeclaredCollection
from bloomish.notation.class_source import ClassSource
from bloomish.notation.collections import ChannelPart
from bloomish.notation.elaborate import class_scope, compiled
from bloomish.notation.embedding import Embedding
from bloomish.notation.hidden_module_warnings import hidden_module_warnings
from bloomish.notation.import_time_clock_warnings import import_time_calls
from bloomish.notation.no_effect_statements import method_warnings, stray_condition_warnings
from bloomish.notation.python_slip_warnings import constant_slip_warnings, loop_warnings
from bloomish.notation.python_test_warnings import identity_test_warnings
from bloomish.notation.source_locations import statement_of_frame

OURS = "bloomish."
"""The modules of bloomish itself, whose classes need no warnings for beginners."""
SOURCE_CHECKS = (
    import_time_calls,
    stray_condition_warnings,
    method_warnings,
    identity_test_warnings,
    hidden_module_warnings,
    constant_slip_warnings,
    loop_warnings,
)
"""The checks that read the text of a class."""


def lint_source(cls: type[Any], frame: FrameType) -> None:
    """Warn of the mistakes in the text of the class statement that a frame runs."""
    definition = None if cls.__module__.startswith(OURS) else statement_of_frame(frame)
    if isinstance(definition, ast.ClassDef):
        source = ClassSource(frame, definition, class_scope(cls))
        record_warnings(cls, (warning for check in SOURCE_CHECKS for warning in check(source)))


def lint_rules(
    cls: type[Any], stated: ir.Program, program: ir.Program, new: Sequence[ir.Rule]
) -> None:
    """Warn of the mistakes in the `new` rules of a class.

    `stated` has the rules as they were written, and `program` has what a service makes of them.
    """
    if cls.__module__.startswith(OURS):
        return
    spans = {rule.span for rule in new}
    rewritten = [rule for rule in program.rules if rule.span in spans]
    found = [
        *merged_list_item_warnings(program, rewritten),
        *lost_duplicate_warnings(program, rewritten),
        *(warning for warning in mixed_output_warnings(program) if warning.span in spans),
    ]
    own_spans = {rule.span for rule in class_scope(cls).statements.rules}
    own = [rule for rule in new if rule.span in own_spans]
    found += crossed_column_warnings(stated, own)
    found += dicts_in_any(stated, own)
    found += duplicate_rule_warnings(own)
    found += contradictory_bound_warnings(own)
    found += zero_count_warnings(stated, own)
    found += _faulty_update_warnings(cls, stated)
    if program.service is not None:
        # A variable of a guard may have the name of some call's parameter by chance.
        specific = [rule for rule in own if rule.origin != EVERY_CALL]
        found += unread_call_warnings(stated, program.service, specific)
        found += unconditional_refusal_warnings(stated, own)
    record_warnings(cls, found)


def lint_declarations(cls: type[Any]) -> None:
    """Warn, once, of the rules that a class lacks.  Call this before the class is used."""
    scope = class_scope(cls)
    if scope.declaration_warnings is None:
        scope.declaration_warnings = filter_ignored_warnings(_whole_class_warnings(cls))
        emit_warnings(scope.declaration_warnings)


def class_warnings(cls: type[Any]) -> tuple[Diagnostic, ...]:
    """Return all warnings about a class that is used as it is, in the order of their lines."""
    lacking = class_scope(cls).declaration_warnings
    if lacking is None:
        lacking = filter_ignored_warnings(_whole_class_warnings(cls))
    distinct = dict.fromkeys((*_statement_warnings(cls), *lacking))
    return tuple(sorted(distinct, key=lambda warning: (warning.span.file, warning.span.line)))


def warnings_by_program(classes: Iterable[type[Any]]) -> dict[str, tuple[Diagnostic, ...]]:
    """Return the warnings about some classes, by the name of the program of each."""
    by_program: dict[str, tuple[Diagnostic, ...]] = {}
    for cls in dict.fromkeys(classes):
        by_program[cls.__name__] = (*by_program.get(cls.__name__, ()), *class_warnings(cls))
    return by_program


def _faulty_update_warnings(cls: type[Any], program: ir.Program) -> Iterator[Diagnostic]:
    """Yield the warnings about the updates that a class states itself."""
    collections = {collection.name: collection for collection in program.collections}
    inputs = {name for name, collection in collections.items() if collection.kind == "input"}
    for statement in class_scope(cls).statements.rules:
        rule = statement.rule
        if isinstance(statement.head, ChannelPart):
            continue
        if rule is not None and (table := collections.get(rule.head)):
            yield from reset_column_warnings(rule, table, statement.omitted)
            yield from unbound_key_warnings(rule, table)
            yield from same_value_warnings(rule, table, inputs)


def record_warnings(cls: type[Any], found: Iterable[Diagnostic]) -> None:
    """Issue warnings about the statements of a class, and keep them for its reports."""
    diagnostics = filter_ignored_warnings(found)
    class_scope(cls).statement_warnings += diagnostics
    emit_warnings(diagnostics)


def _statement_warnings(cls: type[Any]) -> Iterator[Diagnostic]:
    """Yield the warnings about the statements of a class, of its bases and of what they embed."""
    for base in cls.__mro__:
        if "_bloomish_scope" in vars(base) and not base.__module__.startswith(OURS):
            yield from class_scope(base).statement_warnings
            for declared in class_scope(base).statements.declared:
                if isinstance(declared, Embedding):
                    for embedded in declared._programs:
                        yield from _statement_warnings(embedded)


def _whole_class_warnings(cls: type[Any]) -> Iterable[Diagnostic]:
    # The inputs of claims show whole rows of the nodes, of which a claim needs only some columns.
    is_claims = hasattr(cls, "_bloomish_claims")
    if is_claims or cls.__module__.startswith(OURS):
        return ()
    program = compiled(cls).program
    if program.service is not None:
        found = [*unused_in_service(Written(program))]
    else:
        declared = class_scope(cls).statements.declared
        own_names = (own.name for own in declared if isinstance(own, DeclaredCollection))
        found = [*unused_input_warnings(program, own_names)]
    return [*found, *conflicting_insert_warnings(program), *unknown_code_warnings(program)]
