"""`every_call`: one `refuse` rule for all operations and queries, also those of subclasses.

The IR has no node for it.  Each class gets a copy of the rule for each call that is not exempt:

    every_call(but=sign_up).refuse("forbidden") <= notin(staff(caller()))
    hire.refuse("forbidden") <= notin(staff(caller()))
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.rule_origins import EVERY_CALL
from bloomish.ir.service_structure import REFUSE
from bloomish.notation import class_body_scope
from bloomish.notation.body_literals import Atom
from bloomish.notation.class_body_records import StatedExemption, StatedRule
from bloomish.notation.collections import Collection, Refusals
from bloomish.notation.source_locations import fail, span_of_frame, user_frame


class GuardRefusals(Refusals):
    """The head of a guard's rules.  It stands for the part `refuse` of each guarded call."""

    __slots__ = ()


class _GuardedCall(Collection):
    """Stands for the current call in a guard's rule.  Its columns are the parameters read there."""

    __slots__ = ()


class CallGuard:
    """All operations and queries of a service, except those that are exempt."""

    __slots__ = ("refuse",)

    def __init__(self, root: class_body_scope.Scope) -> None:
        reason = (ir.Column("reason", ir.Plain("str")),)
        data = ir.Collection(f"{EVERY_CALL}.{REFUSE}", "scratch", reason)
        self.refuse: Refusals = GuardRefusals(data, root=root)

    def __call__(self, /, *args: Any, **parameters: Any) -> Atom:
        """Read parameters that all guarded calls have: `guard(project=p)`."""
        if args:
            fail(
                "SRV25",
                "a guard reads parameters only by name, because their places differ among calls",
                "write each as `name=x`",
            )
        columns = tuple(ir.Column(name, ir.Plain("Any")) for name in parameters)
        data = ir.Collection(f"{EVERY_CALL}[{', '.join(parameters)}]", "input", columns)
        return _GuardedCall(data, root=self.refuse._root)(*parameters.values())

    def exempt(self, *calls: Any) -> None:
        """Leave out more operations or queries, in this class and in its subclasses."""
        inside = class_body_scope.require_scope("`exempt`")
        for call in calls:
            if not isinstance(call, Collection) or not can_be_guarded(call._declared):
                name = f"`{call.name}`" if isinstance(call, Collection) else repr(call)
                fail(
                    "SRV25",
                    f"{name} is no operation or query, so a guard cannot leave it out",
                    "name operations and queries, without quotes; timers and tasks are not guarded",
                )
            call._require_name()
            span = span_of_frame(user_frame())
            inside.statements.exemptions.append(StatedExemption(self.refuse, call, span))


def every_call(*args: Any, but: Any = ()) -> CallGuard:
    """Stand for all operations and queries `but` some: `every_call().refuse("closed") <= ...`.

    That includes those that are declared later, or in a subclass.
    """
    if args:
        fail(
            "SRV25",
            "`every_call` takes only the calls that it leaves out, as `but`",
            "write `every_call(but=(a, b))`",
        )
    guard = CallGuard(class_body_scope.require_scope("`every_call`"))
    guard.exempt(*(but if isinstance(but, (tuple, list, set, frozenset)) else (but,)))
    return guard


def can_be_guarded(declared: object) -> bool:
    """Return whether a declaration is an operation or a query."""
    operation = getattr(declared, "_operation", None) if isinstance(declared, Collection) else None
    return operation is not None and operation.kind in ("operation", "query")


def reject_guard_in_body(stated: StatedRule) -> None:
    """Refuse a rule that reads a guard, unless it is a guard's rule that reads parameters."""
    is_guard = isinstance(stated.head, GuardRefusals)
    kinds = GuardRefusals if is_guard else (GuardRefusals, _GuardedCall)
    names = {used.name for used in stated.uses if isinstance(used, kinds)}
    if names and any(
        isinstance(part, ir.Atom) and part.collection in names for part in stated.body
    ):
        raise ProgramError(
            stated.span,
            "this rule reads a guard, but a guard can only refuse calls",
            "read one operation instead, and write a rule for each",
            code="SRV25",
        )


def copies_for_calls(stated: StatedRule, calls: Sequence[Any]) -> Iterator[StatedRule]:
    """Yield the rule of a guard as a `refuse` rule of each of these operations or queries."""
    readers = {used.name: used for used in stated.uses if isinstance(used, _GuardedCall)}
    for call in calls:
        body = tuple(
            _as_literal_of(call, literal, readers[literal.collection], stated.span)
            if isinstance(literal, ir.Atom) and literal.collection in readers
            else literal
            for literal in stated.body
        )
        yield replace(stated, head=call.refuse, body=body)


def _as_literal_of(call: Collection, atom: ir.Atom, reader: Collection, span: ir.Span) -> ir.Atom:
    given = dict(zip((column.name for column in reader.columns), atom.args, strict=True))
    args = tuple(given.pop(column.name, ir.Wild()) for column in call.columns)
    for name in given:
        raise ProgramError(
            span,
            f"this guard reads the parameter `{name}`, which `{call.name}` does not have",
            f"give `{call.name}` that parameter, or leave it out with `but` or `exempt`",
            code="SRV25",
        )
    return replace(atom, collection=call.name, args=args)
