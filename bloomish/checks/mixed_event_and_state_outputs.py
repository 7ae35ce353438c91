"""An output hands over events, or shows state.  It should not do both."""

from collections.abc import Iterator

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import location_text
from bloomish.ir.variable_binding import is_positive


def mixed_output_warnings(program: ir.Program) -> Iterator[Diagnostic]:
    """Yield a warning for each rule of an output that is not of the kind of its first rule.

    Its readers cannot tell which rows are final, and which ones may be taken back.
    """
    outputs = {collection.name for collection in program.collections if collection.kind == "output"}
    if not outputs:
        return
    ephemeral = ephemeral_collections(schema := Schema(program))
    first: dict[str, tuple[ir.Rule, bool]] = {}
    for rule in program.rules:
        if rule.head not in outputs:
            continue
        has_events = is_ephemeral(schema, rule, ephemeral)
        other, same = first.setdefault(rule.head, (rule, has_events))
        if has_events is not same:
            yield _mixed_rule_warning(
                rule, other, _event_source(rule if has_events else other, ephemeral), has_events
            )


def _event_source(rule: ir.Rule, ephemeral: frozenset[str]) -> str:
    """Return the collection whose events a rule reads, or "" if it uses the clock or chance."""
    read = (literal.collection for literal in rule.body if is_positive(literal))
    return next((name for name in read if name in ephemeral), "")


def _mixed_rule_warning(rule: ir.Rule, other: ir.Rule, event: str, has_events: bool) -> Diagnostic:
    kinds = (f"reads events of `{event}`" if event else "uses the clock or chance", "reads state")
    this, that = kinds if has_events else reversed(kinds)
    store = f", or store the rows of `{event}` in a table and read that" if event else ""
    return Diagnostic(
        "mixed-output",
        rule.span,
        f"`{rule.head}` mixes events with state: this rule {this}, and "
        f"{location_text(other.span) or other.name} {that}",
        f"declare one output for events and another for state{store}",
    )
