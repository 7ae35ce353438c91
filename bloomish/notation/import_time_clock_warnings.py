"""Warns of a clock or a random generator that Python calls while it builds a rule.

    tokens(user, str(uuid.uuid4())) <+ sign_up(user)

The rule holds only the result, as a constant.  So only the source text can reveal the call.
"""

import ast
import inspect
import os
from collections.abc import Iterable, Iterator

from bloomish.checks.impure_functions import CHANCE, CLOCK, Source, impure_reads, source_of_call
from bloomish.ir.diagnostics import Diagnostic
from bloomish.notation.class_body_records import DeclaredCollection
from bloomish.notation.class_source import ClassSource
from bloomish.notation.terms import Var

_CLOCK_FIX = "write `now()` in a rule; `now().to_datetime()` and `now().to_date()` convert it"
_SERVICE_FIX = (
    "for a unique value, read the call's id: `& {call}.id(x)`; for a value that nobody can guess, "
    "read its secret: `& {call}.secret(x)`"
)
_PROGRAM_FIX = (
    "write bloomish's `random()` in a rule; for a unique id, write `(here, tick_number())`, or let "
    "the client send one"
)


def import_time_calls(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each such call in a rule, a fact or a declaration."""
    finder = _Finder(source)
    for statement, nodes in source.nodes.items():
        if _is_part_of_the_program(source, statement):
            for call, read in finder.calls(nodes, frozenset()):
                yield Diagnostic(
                    "import-time-call",
                    source.span(statement),
                    f"`{ast.unparse(call)}` reads {read[0]} only once, at import, so all rows get "
                    "the same value, and each process has another one",
                    _CLOCK_FIX if read == CLOCK else _randomness_fix(source, nodes),
                )


def _is_part_of_the_program(source: ClassSource, statement: ast.stmt) -> bool:
    """Return whether a statement states a rule or a fact, or declares a collection."""
    match statement:
        case ast.Expr(ast.Call(function)):
            return _names_user_function(source, function)
        case ast.Assign([target, *_]) | ast.AnnAssign(target):
            names = ast.walk(target)
            values = (source.names.value(name) for name in names if isinstance(name, ast.Name))
            return any(isinstance(value, DeclaredCollection) for value in values)
    return isinstance(statement, ast.Expr)


def _names_user_function(source: ClassSource, function: ast.expr) -> bool:
    """Return whether an expression names a plain Python function of the user's own project."""
    value = source.names.value(function)
    if not inspect.isfunction(value) or (value.__module__ or "").startswith("bloomish."):
        return False
    is_in_package = (value.__module__ or "").partition(".")[0] == source.module.partition(".")[0]
    folders = (os.path.dirname(file) for file in (value.__code__.co_filename, source.file))
    return is_in_package or len({*map(os.path.abspath, folders)}) == 1


def _randomness_fix(source: ClassSource, nodes: Iterable[ast.AST]) -> str:
    if not any(hasattr(base, "_bloomish_service") for base in source.scope.bases):
        return _PROGRAM_FIX
    values = (source.names.value(node) for node in nodes if isinstance(node, ast.Name))
    calls = [
        value.name
        for value in values
        if isinstance(value, DeclaredCollection) and value.kind == "input"
    ]
    return _SERVICE_FIX.format(call=calls[0] if calls else "operation")


class _Finder:
    """Follows the names and the helper functions in an expression to their impure calls."""

    def __init__(self, source: ClassSource) -> None:
        self._source = source
        self._assigned: dict[str, ast.expr] = {}
        """The expression that each name was last assigned."""
        self._is_seeded = False
        for statement in (*source.outer_statements, *source.statements):
            match statement:
                case ast.Assign(targets, value):
                    for target in targets:
                        self._record_assignment(target, value)
                case ast.AnnAssign(target, _, ast.expr() as value):
                    self._record_assignment(target, value)
                case ast.Expr(ast.Call(function, [_, *_])):
                    self._is_seeded |= source.names.qualified_name(function) == "random.seed"

    def _record_assignment(self, target: ast.expr, value: ast.expr) -> None:
        match target, value:
            case ast.Name(name), _:
                self._assigned[name] = value
            case ast.Tuple(targets), ast.Tuple(values):
                for inner_target, inner_value in zip(targets, values, strict=False):
                    self._record_assignment(inner_target, inner_value)

    def calls(
        self, nodes: Iterable[ast.AST], followed: frozenset[str]
    ) -> Iterator[tuple[ast.Call, Source]]:
        """Yield the calls that read the clock or random numbers, each with what it reads."""
        for node in nodes:
            if isinstance(node, ast.Call):
                if read := self._read_by(node):
                    yield node, read
            elif isinstance(node, ast.Name) and node.id in self._assigned:
                value = self._source.names.value(node)
                is_data = not (
                    isinstance(value, (Var, DeclaredCollection)) or inspect.isfunction(value)
                )
                if is_data and node.id not in followed:
                    yield from self.calls(ast.walk(self._assigned[node.id]), followed | {node.id})

    def _read_by(self, call: ast.Call) -> Source | None:
        names = self._source.names
        if isinstance(names.value(call.func), DeclaredCollection):
            return None
        reads = [source_of_call(call, names.qualified_name(call.func), self._is_seeded)]
        if _names_user_function(self._source, call.func):
            reads += [read for read, _ in impure_reads(names.value(call.func), set())]
        return next((read for read in reads if read in (CLOCK, CHANCE)), None)
