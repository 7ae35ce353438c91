"""Jinja's sandbox, with values that cannot be known before dbt runs.

Such a value is a text of one private character, its mark. The mark survives when a template joins
texts, and whatever is computed from a mark is that mark again. So the sandbox notices each mark
that decides a branch, and each one that reaches the SQL.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import IntEnum
from functools import partial, wraps
from typing import Any, NoReturn

from jinja2 import Template, Undefined, nodes
from jinja2.exceptions import SecurityError
from jinja2.runtime import Context, Macro
from jinja2.sandbox import SandboxedEnvironment
from jinja2.utils import missing

from bloomish.readers.sql.dbt.rendered_model import UnreadableTemplate

_FIRST = 0xF0000
MARK = re.compile(f"[{chr(_FIRST)}-{chr(_FIRST + 0xFFFD)}]")
_STORING = ("append", "extend", "insert", "update", "add", "setdefault")
_DECIDING: dict[type[nodes.Node], tuple[str, ...]] = {
    nodes.If: ("test",), nodes.CondExpr: ("test",), nodes.For: ("iter", "test"),
    nodes.Not: ("node",), nodes.And: ("left",), nodes.Or: ("left",),
    nodes.Compare: ("expr",), nodes.Operand: ("expr",),
}  # fmt: skip
"""The parts of Jinja's syntax whose values decide what a template does."""


class UnknownKind(IntEnum):
    """What an unknown value means in SQL. The more harmful kinds are greater."""

    NAME = 0
    """A name that nothing defines, outside a project. It stays as it is written."""
    VARIABLE = 1
    """A value that is the same in each run."""
    MOMENT = 2
    """The time of the run."""
    CODE = 3
    """Any SQL at all."""


@dataclass(frozen=True, order=True)
class UnknownValue:
    """A value that cannot be known, and how to make it known."""

    kind: UnknownKind
    name: str
    fix: str = ""


class MacroReturn(Exception):
    """A macro has called `return`."""

    def __init__(self, value: Any) -> None:
        self.value = value


class _Context(Context):
    def resolve_or_missing(self, key: str) -> Any:
        found = super().resolve_or_missing(key)
        assert isinstance(self.environment, Sandbox)
        return self.environment.lookup(key) if found is missing else found


class Sandbox(SandboxedEnvironment):
    """The environment of templates. `lookup` gives the value of a name, or `missing`."""

    context_class = _Context
    intercepted_binops = frozenset(("+", "-", "*", "/", "//", "%", "**"))
    intercepted_unops = frozenset("+-")

    def __init__(self, lookup: Callable[[str], Any]) -> None:
        super().__init__(extensions=["jinja2.ext.do", "jinja2.ext.loopcontrols"], optimized=False)
        self.lookup = lookup
        self._marks: dict[UnknownValue, str] = {}
        self._unknowns: dict[str, UnknownValue] = {}
        self.postponed: list[str] | None = None
        """While an argument of `config` is computed: the marks of the unknown values that it
        depends on.  None at all other times."""
        same = dict.fromkeys(("as_text", "as_native", "as_bool"), lambda value: value)
        filters = {**self.filters, **same, "as_number": float, "_slice": _slice}
        self.filters = {name: self._propagating_marks(filter_) for name, filter_ in filters.items()}
        self.filters |= {"_known": self.known, "_compared": self._compared, "_true": self._true}
        self.filters |= {"_postpone": self._postpone, "_setting": self._setting}
        self.tests = {name: self._refusing_marks(test) for name, test in self.tests.items()}

    # ------------------------------------------------------------------- marks

    def mark(self, kind: UnknownKind, name: str, fix: str = "") -> str:
        """Return the text that stands for an unknown value."""
        unknown = UnknownValue(kind, name, fix)
        found = self._marks.setdefault(unknown, chr(_FIRST + len(self._marks)))
        self._unknowns[found] = unknown
        return found

    def unknown(self, mark: str) -> UnknownValue | None:
        """Return what a text stands for, if it is a mark."""
        return self._unknowns.get(mark)

    def worst(self, values: Iterable[Any]) -> str:
        """Return the most harmful mark in some texts, or "" if they have none."""
        found = {mark for value in values if isinstance(value, str) for mark in MARK.findall(value)}
        return max(found & self._unknowns.keys(), key=self._unknowns.__getitem__, default="")

    def known(self, value: Any, decides: str = "a branch") -> Any:
        """Return `value`, which is about to decide a branch.

        Raise `UnreadableTemplate` if it is unknown.
        """
        if mark := self.worst([value]):
            if self.postponed is None:
                placeholder = self._unknowns[mark]
                raise UnreadableTemplate(
                    f"{placeholder.name} is not known, and it decides {decides}", placeholder.fix
                )
            self.postponed.append(mark)
        return value

    def _compared(self, value: Any) -> Any:
        """Return `value`, which is about to be compared, after `known` has checked each item."""
        items = value if isinstance(value, list | tuple | set | dict) else [value]
        for item in items:
            self.known(item)
        return value

    def _true(self, value: Any) -> Any:
        """Return `value`, which is about to be used as a condition, if its truth is known.

        A text with a known part is true even if it also has marks.
        """
        return (
            value if isinstance(value, str) and MARK.sub("", value).strip() else self.known(value)
        )

    def _postpone(self, _: None) -> None:
        self.postponed = []

    def _setting(self, _: None, value: Any) -> Any:
        """Return an argument of `config`, or the mark on which its value depends.

        An unknown setting is no error here, because most settings do not affect a verdict.
        """
        marks = self.postponed or []
        self.postponed = None
        return self.worst(marks) or value

    def _compute_with_marks(self, compute: Callable[[], Any], given: Sequence[Any]) -> Any:
        """Return the result of an operation, or an operand's mark if the result has lost it."""
        if not (mark := self.worst(given)):
            return compute()
        with suppress(TypeError, ValueError, LookupError, AttributeError):
            if self.worst([result := compute()]) == mark:
                return result
        # If the mark was embedded in a longer text, the rest of that text is lost with it. The
        # result then stands for unknown SQL code, and not only for an unknown value.
        is_marked = mark in (argument for argument in given if isinstance(argument, str))
        placeholder = self._unknowns[mark]
        return (
            mark
            if is_marked or placeholder.kind > UnknownKind.VARIABLE
            else self.mark(UnknownKind.CODE, placeholder.name, placeholder.fix)
        )

    def _propagating_marks(self, function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def passing(*args: Any, **named: Any) -> Any:
            return self._compute_with_marks(
                lambda: function(*args, **named), (*args, *named.values())
            )

        return passing

    def _refusing_marks(self, test: Any) -> Callable[..., Any]:
        @wraps(test)
        def refusing(*args: Any, **named: Any) -> Any:
            return test(*map(self.known, args), **named)

        return refusing

    # ---------------------------------------------------------- Jinja's hooks

    def unsafe_undefined(self, obj: Any, attribute: str) -> NoReturn:
        raise SecurityError(f"templates may not use the attribute {attribute}")

    def getattr(self, obj: Any, attribute: str) -> Any:
        if isinstance(obj, Undefined) and attribute[:1] != "_":  # a package that is not installed
            return self.macro_mark(f"{obj._undefined_name}.{attribute}")
        if isinstance(obj, str) and (placeholder := self.unknown(obj)):
            return (
                self.mark(placeholder.kind, f"{placeholder.name}.{attribute}")
                if placeholder.kind is UnknownKind.NAME
                else obj
            )
        return super().getattr(obj, attribute)

    def getitem(self, obj: Any, argument: Any) -> Any:
        self.known(argument, "which item is taken")
        return self._compute_with_marks(partial(super().getitem, obj, argument), [obj])

    def macro_mark(self, name: str) -> str:
        """Return the mark for what an unknown macro gives."""
        fix = "check the whole dbt project, after `dbt deps` has installed its packages"
        return self.mark(UnknownKind.CODE, f"the macro {name}", fix)

    def call(self, context: Context, obj: Any, /, *args: Any, **named: Any) -> Any:
        given = (*args, *named.values())
        if isinstance(obj, Undefined):
            return self.macro_mark(str(obj._undefined_name))
        if isinstance(obj, str) and (unknown := self.unknown(obj)):
            called = self.macro_mark(unknown.name) if unknown.kind is UnknownKind.NAME else obj
            return self.worst((called, *given))
        owner = getattr(obj, "__self__", None)
        name = getattr(obj, "__name__", "")
        if isinstance(owner, type) and name in ("now", "utcnow", "today"):
            return self.mark(UnknownKind.MOMENT, "the time of the run")

        def run() -> Any:
            return super(Sandbox, self).call(context, obj, *args, **named)

        if isinstance(obj, Macro):
            try:
                return run()
            except MacroReturn as returned:
                return returned.value
        own = str(getattr(obj, "__module__", "")).startswith(__package__)
        if own or name in (*_STORING, "Namespace", "dict"):
            return run()
        if isinstance(owner, dict | list) and args:
            self.known(args[0], "which item is taken")
        return self._compute_with_marks(run, (owner, *given))

    def call_binop(self, context: Context, operator: str, left: Any, right: Any) -> Any:
        return self._compute_with_marks(
            lambda: self.binop_table[operator](left, right), (left, right)
        )

    def call_unop(self, context: Context, operator: str, arg: Any) -> Any:
        return self._compute_with_marks(lambda: self.unop_table[operator](arg), (arg,))

    # --------------------------------------------------------------- templates

    def template(self, source: str) -> Template:
        """Compile a template, in which each decision first asks whether its value is known."""
        tree = self.parse(source)
        for node in [*tree.find_all(nodes.Node)][::-1]:
            for name, value in node.iter_fields():
                setattr(node, name, _without_slices(value))
            compares = isinstance(node, nodes.Compare | nodes.Operand)
            for name in _DECIDING.get(type(node), ()):
                if (part := getattr(node, name)) is not None:
                    asks = "_compared" if compares else "_known" if name == "iter" else "_true"
                    setattr(node, name, _wrap_in_filter(part, asks))
            if isinstance(node, nodes.Call) and getattr(node.node, "name", "") == "config":
                for keyword in node.kwargs:
                    begun = _wrap_in_filter(nodes.Const(None, lineno=node.lineno), "_postpone")
                    keyword.value = _wrap_in_filter(begun, "_setting", keyword.value)
        return self.from_string(tree)


def _wrap_in_filter(node: nodes.Expr, name: str, *args: nodes.Expr) -> nodes.Expr:
    return nodes.Filter(node, name, [*args], [], None, None, lineno=node.lineno)


def _without_slices(node: Any) -> Any:
    """Return `x[a:b]` as a filter, because Jinja's slices bypass the sandbox's hooks."""
    if isinstance(node, list):
        return [*map(_without_slices, node)]
    if not isinstance(node, nodes.Getitem) or not isinstance(node.arg, nodes.Slice):
        return node
    bounds = (node.arg.start, node.arg.stop, node.arg.step)
    return _wrap_in_filter(node.node, "_slice", *(expr or nodes.Const(None) for expr in bounds))


def _slice(value: Any, start: Any, stop: Any, step: Any) -> Any:
    return value[start:stop:step]
