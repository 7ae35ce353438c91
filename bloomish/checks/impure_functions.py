"""Finds Python functions that plainly read the clock, random numbers, state or the order of a set.

Each replica of a log calls such a function by itself, and gets another result.  This reads the
source of a function, and of the functions of its own package that it calls.  It proves nothing.
"""

import ast
import builtins
import inspect
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.python_references import Externals
from bloomish.ir.python_source_lookup import package_of, parse_definition
from bloomish.ir.walk import walk_expressions

CLOCK = "the clock", "pass `now()` as an argument"
CHANCE = "random numbers", "compute the value from the arguments, or let the caller pass it"
HASH = "the hash seed of its process", "use `hashlib` or `zlib.crc32`"
ORDER = "the order of a set", "sort the set with `sorted`"
EARLIER_CALLS = "a default that earlier calls have changed", "make the default None"
Source = tuple[str, str]
"""An impure source, such as the clock, and the advice on how to avoid it."""

_ALWAYS = {
    **{
        f"time.{name}{unit}": CLOCK
        for name in ("time", "monotonic", "perf_counter", "process_time", "clock_gettime")
        for unit in ("", "_ns")
    },
    **{f"datetime.datetime.{name}": CLOCK for name in ("now", "utcnow", "today")},
    "datetime.date.today": CLOCK,
    **{f"uuid.uuid{version}": CHANCE for version in "1467"},
    **dict.fromkeys(("os.urandom", "posix.urandom", "random.SystemRandom"), CHANCE),
}
_BY_DEFAULT = {
    **{f"time.{name}": CLOCK for name in ("localtime", "gmtime", "ctime", "asctime")},
    **dict.fromkeys(("random.Random", "random.seed", "numpy.random.default_rng"), CHANCE),
}
"""Maps each function that is impure only without arguments to the source that it then reads."""
_SETS = {"set", "frozenset", "Set", "FrozenSet", "AbstractSet", "SetUnion"}
_SET_METHODS = {"union", "intersection", "difference", "symmetric_difference", "copy"}
_IN_ORDER = {"list", "tuple", "iter", "enumerate", "zip", "map", "str", "repr", "join"}
_IN_ANY_ORDER = {"set", "frozenset", "min", "max", "sum", "fsum", "any", "all", "len"}


def impure_warnings(
    program: ir.Program, externals: Externals, rules: Iterable[ir.Rule]
) -> Iterator[Diagnostic]:
    """Yield a warning for each impure function that these rules call."""
    called = {
        expr.function
        for rule in rules
        for expr in walk_expressions(rule)
        if isinstance(expr, ir.Call)
    }
    for function in program.functions:
        if function.name not in called:
            continue
        name = function.name
        found: dict[Source, ir.Span] = {}
        for source, place in impure_reads(externals.functions.get(name), set()):
            if not is_ignored("impure-function", place):
                found.setdefault(source, place)
        for (read, fix), place in found.items():
            what = f"the function `{name}` reads {read}, so the replicas of the log can differ"
            yield Diagnostic("impure-function", place, what, fix)


def impure_reads(function: Any, seen: set[object]) -> Iterator[tuple[Source, ir.Span]]:
    """Yield each impure source that a function reads, with the place where it does so."""
    if not inspect.isfunction(function := inspect.unwrap(function)) or function in seen:
        return
    seen.add(function)
    tree, names = read_function(function)

    def node_span(node: ast.expr | ast.stmt) -> ir.Span:
        return ir.Span(function.__code__.co_filename, node.lineno)

    calls = {
        node: names.qualified_name(node.func)
        for node in ast.walk(tree)
        if isinstance(node, ast.Call)
    }
    is_seeded = any(name == "random.seed" and call.args for call, name in calls.items())
    for call, name in calls.items():
        if source := source_of_call(call, name, is_seeded):
            yield source, node_span(call)
        elif package_of(called := inspect.unwrap(names.value(call.func))) == package_of(function):
            yield from impure_reads(called, seen)
    parameters = inspect.signature(function).parameters
    for call in calls:
        match call.func:
            case ast.Attribute(ast.Name(name), "append" | "extend" | "insert" | "add"):
                if name in parameters and isinstance(parameters[name].default, (list, set)):
                    yield EARLIER_CALLS, node_span(call)
    if not any(_last_name_component(call.func) in ("sorted", "sort") for call in calls):
        yield from (
            (ORDER, node_span(node))
            for node in _SetExpressionFinder(tree).order_dependent_nodes(tree)
        )


def read_function(function: Any) -> tuple[ast.AST, Names]:
    """Return the syntax tree of a function, and its names.  Without source, the tree is empty."""
    try:
        tree = parse_definition(function)
    except OSError:
        tree = ast.Pass()
    return tree, Names.names_used_by_function(function, tree)


def source_of_call(call: ast.Call, name: str, is_seeded: bool) -> Source | None:
    """Return the impure source that a call reads, or None.  `name` is the function's full name."""
    if name in _BY_DEFAULT:
        return None if call.args or call.keywords else _BY_DEFAULT[name]
    if name == "time.strftime" and len(call.args) == 1:
        return CLOCK
    if name == "builtins.hash":
        return HASH
    module, _, last = name.rpartition(".")
    if module == "secrets" and last != "compare_digest" or module == "random" and not is_seeded:
        return CHANCE
    return _ALWAYS.get(name)


def _last_name_component(node: ast.AST | None) -> str:
    """Return `b` for `b`, `a.b` and `b[int]`."""
    match node:
        case ast.Name(name) | ast.Attribute(_, name):
            return name
        case ast.Subscript(inner) | ast.Call(inner):
            return _last_name_component(inner)
    return ""


class Names:
    """Resolves the names in some code, by their `values` and by the code's own imports."""

    def __init__(
        self, values: Mapping[str, Any], imported: Mapping[str, str] | None = None
    ) -> None:
        self._values = {**vars(builtins), **values}
        self._imported = imported or {}

    @staticmethod
    def names_used_by_function(function: Any, tree: ast.AST) -> Names:
        """Return the global and enclosed names that a function uses."""
        code = function.__code__
        values = dict(function.__globals__)
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):  # the cell has no value yet
                values[name] = cell.cell_contents
        values |= dict.fromkeys((*code.co_varnames, *code.co_cellvars))
        imported: dict[str, str] = {}
        for node in ast.walk(tree):
            if isinstance(node, (ast.Import, ast.ImportFrom)):
                module = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                imported |= {
                    alias.asname or alias.name: module + alias.name for alias in node.names
                }
        return Names(values, imported)

    def value(self, node: ast.expr) -> Any:
        """Return the value of a global name, or of a name in a module."""
        if isinstance(node, ast.Attribute) and inspect.ismodule(module := self.value(node.value)):
            return vars(module).get(node.attr)
        return self._values.get(node.id) if isinstance(node, ast.Name) else None

    def qualified_name(self, node: ast.expr) -> str:
        """Return the full name of what an expression names, such as `time.time`; "" if unknown."""
        if isinstance(node, ast.Attribute):
            return f"{self.qualified_name(node.value)}.{node.attr}"
        if isinstance(node, ast.Name) and node.id in self._imported:
            return self._imported[node.id]
        value = self.value(node)
        if inspect.ismodule(value):
            return value.__name__
        if not (inspect.isroutine(value) or inspect.isclass(value)):
            return ""
        if inspect.isclass(bound_to := getattr(value, "__self__", None)):  # as `datetime.now` is
            return f"{bound_to.__module__}.{bound_to.__name__}.{value.__name__}"
        owner = type(bound_to)  # `random.choice` is a bound method
        named_by = owner if owner.__name__.endswith("Random") else value
        return f"{getattr(named_by, '__module__', '')}.{getattr(value, '__name__', '')}"


class _SetExpressionFinder:
    """Finds the expressions in a function that are obviously sets."""

    def __init__(self, tree: ast.AST) -> None:
        parameters = (node for node in ast.walk(tree) if isinstance(node, ast.arg))
        self._names = {
            parameter.arg
            for parameter in parameters
            if _last_name_component(parameter.annotation) in _SETS
        }
        others: set[str] = set()
        for node in ast.walk(tree):
            match node:
                case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
                    (self._names if self._is_set(value) else others).add(name)
        self._names -= others

    def _is_set(self, node: ast.AST | None) -> bool:
        match node:
            case ast.Name(name):
                return name in self._names
            case ast.BinOp(left):
                return self._is_set(left)
            case ast.Call(ast.Attribute(inner, name)):
                return name in _SET_METHODS and self._is_set(inner)
            case ast.Call(ast.Name(name)):
                return name in ("set", "frozenset")
        return isinstance(node, (ast.Set, ast.SetComp))

    def order_dependent_nodes(self, node: ast.AST) -> Iterator[ast.expr | ast.stmt]:
        """Yield the places whose value depends on the order of a set."""
        match node:
            case ast.Call(function) if _last_name_component(function) in _IN_ANY_ORDER:
                return
            case ast.Call(ast.Attribute(inner, "pop"), []) if self._is_set(inner):
                yield node
            case ast.Call(function, arguments) if _last_name_component(function) in _IN_ORDER:
                yield from filter(self._is_set, arguments)
            case ast.ListComp(_, loops) | ast.GeneratorExp(_, loops):
                yield from (loop.iter for loop in loops if self._is_set(loop.iter))
            case ast.For(ast.Name(item), items, body) if self._is_set(items):
                if any(
                    _exposes_iteration_order(descendant, item)
                    for part in body
                    for descendant in ast.walk(part)
                ):
                    yield node
        for child in ast.iter_child_nodes(node):
            yield from self.order_dependent_nodes(child)


def _exposes_iteration_order(node: ast.AST, item: str) -> bool:
    """Return whether a part of a loop appends to a list, or returns the item."""
    if isinstance(node, ast.Return):
        return any(isinstance(inner, ast.Name) and inner.id == item for inner in ast.walk(node))
    return isinstance(node, ast.Call) and _last_name_component(node.func) == "append"
