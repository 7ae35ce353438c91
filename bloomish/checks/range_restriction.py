"""Range restriction: every variable is bound before it is used.

`bloomish.ir.variable_binding` says what binds a variable; the error messages are here.
"""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import expr_text, literal_text
from bloomish.ir.variable_binding import (
    UnboundVariables,
    binding_patterns,
    evaluation_order,
    is_positive,
)
from bloomish.ir.walk import variables_of


def binds_all_variables(rule: ir.Rule) -> bool:
    """Return whether the body of a rule binds every variable that the rule uses."""
    try:
        order_body(rule)
    except ProgramError:
        return False
    return True


def order_body(rule: ir.Rule) -> tuple[ir.Literal, ...]:
    """Return the body in an order that binds before it uses.

    Raises ProgramError if there is no such order, or if the head uses a variable that the body
    does not bind.
    """
    try:
        ordered = tuple(rule.body[place] for place in evaluation_order(rule.body))
    except UnboundVariables as stuck:
        raise _unbound_literal_error(rule, stuck.waiting, stuck.bound) from None
    bound = frozenset().union(*map(variables_of, rule.body))
    for arg in rule.args:
        missing = sorted(variables_of(arg) - bound)
        if missing:
            raise _unbound_head_error(rule, arg, missing[0], bound)
    return ordered


def _unbound_head_error(
    rule: ir.Rule, arg: ir.HeadArg, name: str, bound: AbstractSet[str]
) -> ProgramError:
    inside = f" (in `{expr_text(arg)}`)" if not isinstance(arg, ir.Var) else ""
    known = ", ".join(f"`{other}`" for other in sorted(bound))
    fix = f"the body binds {known}" if known else "the body binds no variable"
    return ProgramError(
        rule.span,
        f"the head uses `{name}`{inside}, but the body does not bind it",
        f"use it in a literal of the body; {fix}",
        code="VAR01",
    )


def _unbound_literal_error(
    rule: ir.Rule, waiting: Sequence[ir.Literal], bound: AbstractSet[str]
) -> ProgramError:
    """Return the error that says why none of the waiting literals can run."""
    others: set[str] = set()
    for literal in waiting:
        if is_positive(literal):
            others |= variables_of(literal)
    for literal in waiting:
        if isinstance(literal, ir.Atom) and literal.negated:
            missing = sorted(variables_of(literal) - bound - others)
            if missing:
                name = missing[0]
                # With `_`, a refusal would admit everybody as soon as anybody has the row.
                user = "`caller()` for the user who calls, " * rule.head.endswith(".refuse")
                return ProgramError(
                    rule.span,
                    f"`{name}` is used only inside `{literal_text(literal)}`, which cannot bind it",
                    f'write {user}`_` for "any value", '
                    f"or use `{name}` in a literal without `notin`",
                    code="NEG01",
                )
    lacking = [
        lit
        for lit in waiting
        if not any(binding.needs <= bound for binding in binding_patterns(lit))
    ]
    if not lacking:
        return ProgramError(
            rule.span,
            f"`{literal_text(waiting[0])}` uses `random()`, whose value depends on every row of "
            "the body, and so on the elements of this `each`",
            "derive the random value in a rule of its own, and read it here",
            code="VAR07",
        )
    # A literal that only waits for another literal is not the cause.
    literal = min(lacking, key=lambda lit: isinstance(lit, ir.Atom))
    missing = sorted(variables_of(literal) - bound)
    listed = ", ".join(f"`{name}`" for name in missing)
    text = literal_text(literal)
    if isinstance(literal, ir.Each):
        listed = (
            ", ".join(f"`{variable}`" for variable in sorted(variables_of(literal.source) - bound))
            or listed
        )
    kind = {ir.Condition: "the condition ", ir.Each: ""}.get(type(literal), "the literal ")
    fix = "use it in a literal of the body, or compute it: `(z == x + y)`"
    match literal:
        case ir.Condition(ir.Method(_, receiver, (ir.Var(name),))) if missing == [name]:
            fix = f"write `each({name}, {expr_text(receiver)})` to go through the elements"
    return ProgramError(
        rule.span, f"{kind}`{text}` uses {listed}, which nothing binds", fix, code="VAR02"
    )
