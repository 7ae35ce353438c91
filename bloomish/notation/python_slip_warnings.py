"""Warns of slips in plain Python that change a rule before bloomish sees it.

Python has already computed `"a" or "b"` and joined `["a" "b"]` when a rule gets these values.  So
only the source text can reveal the mistake.
"""

import ast
import re
from collections.abc import Callable, Iterator
from functools import partial

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.notation.class_source import ClassSource, statements_in
from bloomish.notation.collections import Collection
from bloomish.notation.terms import Var

_TWO_TEXTS = re.compile(r"""("[^"\\]+")\s*("[^"\\]+")|('[^'\\]+')\s*('[^'\\]+')""")
_PLACEHOLDER = re.compile(r"(?<!\{)\{(\w+)\}")
_HEAD_METHODS = ("answer", "refuse", "set")


def constant_slip_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield the slips in the constants of a class, and in those of the module that it reads."""
    read = {name for nodes in source.nodes.values() for name in _names(nodes, ast.Load)}
    outer = {
        statement: [*ast.walk(statement)]
        for statement in source.outer_statements
        if isinstance(statement, (ast.Assign, ast.AnnAssign))
        if not read.isdisjoint(_names([*ast.walk(statement)], ast.Store))
    }
    for statement, nodes in (outer | source.nodes).items():
        span = partial(source.span, statement)
        for node in nodes:
            yield from _constant_slips(source, node, span)
        if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Compare):
            for name in _placeholders(source, statement.value):
                if name in _names(nodes, ast.Load):
                    yield Diagnostic(
                        "unformatted-text",
                        span(),
                        f"`{{{name}}}` stays in the text, and does not get the value of `{name}`",
                        f'write `formatted("... {{}} ...", {name})`',
                    )


def _names(nodes: list[ast.AST], context: type[ast.expr_context]) -> set[str]:
    return {node.id for node in nodes if isinstance(node, ast.Name) and type(node.ctx) is context}


def _constant_slips(
    source: ClassSource, node: ast.AST, span: Callable[[], ir.Span]
) -> Iterator[Diagnostic]:
    match node:
        case ast.BoolOp(op, values) if all(map(_is_nonempty_constant, values)):
            kept = ast.unparse(values[0 if isinstance(op, ast.Or) else -1])
            yield Diagnostic(
                "lost-alternative",
                span(),
                f"Python makes `{kept}` of `{ast.unparse(node)}`, so the other values are lost",
                f"write `one_of(x, [{', '.join(map(ast.unparse, values))}])`",
            )
        case ast.List(items) | ast.Set(items) | ast.Tuple(items):
            for item in items:
                is_text = isinstance(item, ast.Constant) and isinstance(item.value, str)
                if is_text and (found := _TWO_TEXTS.match(source.text_in_one_line(item))):
                    first, second = filter(None, found.groups())
                    yield Diagnostic(
                        "missing-comma",
                        span(),
                        f"Python joins {first} and {second} into one text",
                        f"write `{first}, {second}`",
                    )


def _is_nonempty_constant(node: ast.expr) -> bool:
    return isinstance(node, ast.Constant) and bool(node.value) and node.value is not True


def _placeholders(source: ClassSource, node: ast.AST) -> Iterator[str]:
    """Yield the first variable in braces of each text in a rule that nothing fills in."""
    match node:
        case ast.Constant(str(text)):
            names = _PLACEHOLDER.findall(text)
            yield from [one for one in names if isinstance(source.names.value(ast.Name(one)), Var)][
                :1
            ]
        case ast.Call(function) if not _takes_texts_as_they_are(source, function):
            return
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _placeholders(source, child)


def _takes_texts_as_they_are(source: ClassSource, function: ast.expr) -> bool:
    if isinstance(function, ast.Attribute):
        return function.attr in _HEAD_METHODS
    is_choice = source.names.qualified_name(function).endswith(".when")
    return is_choice or isinstance(source.names.value(function), Collection)


def loop_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield each use of a loop's variable after the loop, and each loop over a used-up iterator."""
    loops = [statement for statement in source.statements if isinstance(statement, ast.For)]
    ended: dict[str, ast.For] = {}
    for before, statement in zip([None, *source.statements], source.statements, strict=False):
        for loop in loops:
            if before is [*statements_in(loop.body)][-1] and not _may_break(loop):
                ended |= dict.fromkeys(_names([*ast.walk(loop.target)], ast.Store), loop)
        nodes = source.nodes[statement]
        for name in _names(nodes, ast.Store):
            ended.pop(name, None)
        is_rule = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Compare)
        for name in sorted(_names(nodes, ast.Load) & ended.keys()) if is_rule else ():
            yield Diagnostic(
                "after-loop",
                source.span(statement),
                f"`{name}` still has its last value from the loop in line {ended.pop(name).lineno}",
                "indent this rule into that loop, or give the loop's variable another name",
            )
    for loop in loops:
        if isinstance(loop.iter, ast.Name) and _is_used_up(source, loop, loop.iter):
            yield Diagnostic(
                "after-loop",
                source.span(loop),
                f"this loop states no rule, because the iterator `{loop.iter.id}` is used up",
                f"make `{loop.iter.id}` a list",
            )


def _may_break(loop: ast.For) -> bool:
    """Return whether a loop may search for a value, which the statements after it then use."""
    return any(isinstance(statement, ast.Break) for statement in statements_in(loop.body))


def _is_used_up(source: ClassSource, loop: ast.For, iterator: ast.Name) -> bool:
    lines = range(loop.lineno, (loop.end_lineno or 0) + 1)
    is_rule = any(isinstance(getattr(one, "value", None), ast.Compare) for one in loop.body)
    stated = source.scope.statements
    spans = [rule.span for rule in stated.rules] + [facts.span for facts in stated.facts]
    earlier = (nodes for one, nodes in source.nodes.items() if one.lineno < loop.lineno)
    return (
        isinstance(source.names.value(iterator), Iterator)
        and is_rule
        and not any(span.line in lines for span in spans)
        and any(iterator.id in _names(nodes, ast.Load) for nodes in earlier)
    )
