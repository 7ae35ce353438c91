"""Finds the inserted rows that come after the end of a seal, so that their clients get an error.

A seal refuses what a late row would send, and not that row itself.  So each rule between the input
and the seal is also run backwards: if its head is refused, so are the rows of its body.
"""

from collections.abc import Collection
from dataclasses import replace

from bloomish import ir
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.memoization import once_per_program
from bloomish.ir.rule_origins import SEAL
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds

PATH = "after_end__"
Step = tuple[ir.Rule, int, ir.Atom]
"""A rule, and one of its positive atoms with its place in the body."""


def add_rules_for_rows_after_end(program: ir.Program, planned: ir.Program) -> ir.Program:
    """Return a program with the outputs of `outputs_after_end(planned)`, and their rules."""
    rules = _backward_rules(planned)
    if not rules:
        return program
    heads = {rule.head for rule in rules}
    added = (
        ir.Collection(
            name,
            "output" if one.kind == "input" else "scratch",
            tuple(ir.Column(column.name, column.type) for column in one.columns),
        )
        for one in planned.collections
        if (name := f"{PATH}.{one.name}") in heads
    )
    return replace(
        program, collections=(*program.collections, *added), rules=(*program.rules, *rules)
    )


def outputs_after_end(planned: ir.Program) -> dict[str, str]:
    """Return the output with the late rows of each input that leads to a seal."""
    heads = {rule.head for rule in _backward_rules(planned)}
    inputs = (one.name for one in planned.collections if one.kind == "input")
    return {name: output for name in inputs if (output := f"{PATH}.{name}") in heads}


@once_per_program
def _backward_rules(program: ir.Program) -> tuple[ir.Rule, ...]:
    names = {collection.name for collection in program.collections}
    refusals = {}
    for rule in program.rules:
        path, _, last = rule.head.rpartition(".")
        if rule.origin == SEAL and last in ("send", "give") and f"{path}.refused" in names:
            refusals[rule.head] = f"{path}.refused"
    if not refusals:
        return ()
    steps = [
        (rule, place, atom)
        for rule in program.rules
        if rule.op == "<=" and not aggregate_kinds(rule)
        for place, atom in enumerate(rule.body)
        if is_positive(atom)
    ]
    fed = _fed_by_inputs(program, steps)
    steps = [step for step in steps if step[2].collection in fed]
    leading = reachable_from(
        refusals, lambda name: [atom.collection for rule, _, atom in steps if rule.head == name]
    )
    backward = (
        _backward_rule(rule, place, atom, refusals.get(rule.head, f"{PATH}.{rule.head}"))
        for rule, place, atom in steps
        if rule.head in leading
    )
    return tuple(replace(rule, name=f"{PATH}.{number}") for number, rule in enumerate(backward))


def _fed_by_inputs(program: ir.Program, steps: list[Step]) -> Collection[str]:
    """Return the collections of plain rows that an inserted row can reach within its tick."""
    plain = {
        one.name: one.kind
        for one in program.collections
        if not any(isinstance(column.type, ir.Lattice) for column in one.columns)
    }
    return reachable_from(
        (name for name, kind in plain.items() if kind == "input"),
        lambda name: [
            rule.head for rule, _, atom in steps if atom.collection == name and rule.head in plain
        ],
    )


def _backward_rule(rule: ir.Rule, place: int, atom: ir.Atom, refused: str) -> ir.Rule:
    """Return the rule that gives the rows of one atom from which a rule derives refused rows."""
    row = tuple(
        ir.Var(f"row__{at}") if arg == ir.Wild() else arg for at, arg in enumerate(atom.args)
    )
    body = (*rule.body[:place], replace(atom, args=row), *rule.body[place + 1 :])
    head = tuple(arg for arg in rule.args if not isinstance(arg, ir.Aggregate))
    return ir.Rule("", f"{PATH}.{atom.collection}", row, "<=", (*body, ir.Atom(refused, head)))
