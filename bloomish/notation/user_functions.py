"""`@function`: a Python function that rules may call.

It must be pure and deterministic.  The analyzer does not look inside, and takes it for
monotone only if it is marked so (Conway et al., "Logic and Lattices", 2012).
"""

import inspect
import typing
from collections.abc import Callable
from functools import cache, partial
from typing import Any, NoReturn, overload

from bloomish import ir
from bloomish.ir.errors import ProgramError, pluralize
from bloomish.ir.stored_names import stored_path
from bloomish.notation import class_body_scope, syntax_errors
from bloomish.notation.body_literals import Operand
from bloomish.notation.class_body_records import Reference
from bloomish.notation.column_types import annotated_type, lattice_classes
from bloomish.notation.source_locations import definition_span, fail
from bloomish.notation.terms import Expression, Term, require_value

_NO_VALUE = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class Function(Reference, Operand):
    """A user's function: a term when a rule calls it, plain Python everywhere else."""

    def __init__(self, python: Callable[..., Any], monotone: bool) -> None:
        self.__wrapped__ = python
        self.__name__ = python.__name__
        self.__doc__ = python.__doc__
        self._defaults: tuple[Any, ...] = getattr(python, "__defaults__", None) or ()
        self._declaration = cache(partial(_function_declaration, python, monotone))
        try:
            self._declaration()
        except ProgramError as error:
            # The class may be defined further down.  If not, the first rule that calls this fails.
            if not _is_for_unknown_name(error):
                raise

    @property
    def _decl(self) -> ir.FunctionDecl:
        return self._declaration()[0]

    @property
    def _lattices(self) -> frozenset[type[Any]]:
        return self._declaration()[1]

    def __repr__(self) -> str:
        return f"@function {self.__name__}"

    def _as_value(self) -> NoReturn:
        syntax_errors.reject_uncalled_function(self.__name__, f"{self.__name__}(x)")

    _as_body = _as_value

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        if not any(isinstance(arg, Term) for arg in (*args, *kwargs.values())):
            if class_body_scope.current_scope() is None:
                return self.__wrapped__(*args, **kwargs)
        name = self.__name__
        if kwargs:
            fail(
                "FUN03", f"`{name}` takes its arguments by position in a rule", f"write `{name}(x)`"
            )
        wanted = len(self._decl.params)
        missing = wanted - len(args)
        if 0 < missing <= len(self._defaults):
            args += self._defaults[-missing:]
        if len(args) != wanted:
            fail(
                "FUN04",
                f"`{name}` has {pluralize(wanted, 'parameter')}, but {len(args)} "
                f"{'is' if len(args) == 1 else 'are'} given",
                f"it is declared at {self._decl.span.file}:{self._decl.span.line}",
            )
        terms = [require_value(arg, f"`{name}()`") for arg in args]
        uses = frozenset({self}).union(*(term._uses for term in terms))
        return Expression(ir.Call(name, tuple(term._expr for term in terms)), uses)


@overload
def function(python: Callable[..., Any], /) -> Any: ...
@overload
def function(*, monotone: bool = False) -> Callable[[Callable[..., Any]], Any]: ...
def function(python: Callable[..., Any] | None = None, /, *, monotone: bool = False) -> Any:
    """Let rules call a Python function: pure, deterministic, its types annotated."""
    if python is None:
        return lambda decorated: Function(decorated, monotone)
    return Function(python, monotone)


def _is_for_unknown_name(error: BaseException) -> bool:
    cause = error.__context__
    return isinstance(error, NameError) or (cause is not None and _is_for_unknown_name(cause))


def _function_declaration(
    python: Callable[..., Any], monotone: bool
) -> tuple[ir.FunctionDecl, frozenset[type[Any]]]:
    """Return a function's declaration, and the users' lattices in its annotations."""
    code = getattr(python, "__code__", None)
    span = ir.Span() if code is None else definition_span(code)

    def refuse(code: str, what: str, fix: str) -> NoReturn:
        raise ProgramError(span, what, fix, code=code)

    if code is None or not python.__name__.isidentifier():
        shown = getattr(python, "__name__", type(python).__name__)
        refuse(
            "FUN05", f"@function needs a Python function with a name, not `{shown}`", "use `def`"
        )
    name = python.__name__
    if code.co_flags & _NO_VALUE:
        refuse(
            "FUN06",
            f"`{name}` is a generator or a coroutine, but a rule needs its value",
            "return the value, without `yield`, `async` or `await`",
        )
    try:
        hints = typing.get_type_hints(python)
    except Exception as error:
        raise ProgramError(
            span,
            f"the annotations of `{name}` cannot be read: {error}",
            "annotate the parameters and the result with column types",
            code="FUN07",
        ) from error
    params: list[ir.Type] = []
    lattices: frozenset[type[Any]] = frozenset()
    for parameter in inspect.signature(python).parameters.values():
        if parameter.kind not in (
            inspect.Parameter.POSITIONAL_ONLY,
            inspect.Parameter.POSITIONAL_OR_KEYWORD,
        ):
            refuse(
                "FUN08",
                f"`{name}` has the parameter `{parameter}`, which rules cannot fill",
                "use a fixed number of positional parameters",
            )
        if parameter.name not in hints:
            refuse(
                "FUN09",
                f"the parameter `{parameter.name}` of `{name}` has no type",
                f"annotate it: `{parameter.name}: int` (or `Any`)",
            )
        params.append(_annotation_type(hints[parameter.name], name, span))
        lattices |= lattice_classes(hints[parameter.name])
    if "return" not in hints:
        refuse("FUN10", f"`{name}` has no result type", f"annotate it: `def {name}(...) -> int:`")
    lattices |= lattice_classes(hints["return"])
    decl = ir.FunctionDecl(
        name,
        stored_path(python),
        tuple(params),
        _annotation_type(hints["return"], name, span),
        monotone,
        span,
    )
    return decl, lattices


def _annotation_type(written: Any, name: str, span: ir.Span) -> ir.Type:
    """Return an annotation as a column type; an error names the function."""
    try:
        return annotated_type(written)
    except ProgramError as error:
        raise ProgramError(span, f"`{name}`: {error.what}", error.fix, code=error.code) from None
