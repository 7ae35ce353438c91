"""Error messages that several operators share, and error messages that inspect the source text.

Python evaluates a rule like any expression.  For a slip such as `and` instead of `&`, Python only
asks whether a literal is true.  Only the source text tells which slip it was.
"""

import ast
from types import FunctionType
from typing import Any, NoReturn

from bloomish.notation.class_body_records import DeclaredCollection, signature_text
from bloomish.notation.source_locations import enclosing_node, fail, statement_of_frame, user_frame

# --------------------------------------------------- things in the wrong place


def reject_collection_as_value(collection: DeclaredCollection) -> NoReturn:
    """Refuse a collection inside an expression."""
    if collection.kind == "roster":
        name = collection.name
        fix = f"the number of nodes is `size({name})`; for each of them write `{name}(x)` in the "
        fix += "body"
    else:
        fix = f"bind a column to a variable in the body: `{signature_text(collection)}`"
        fix += "; if a variable has the same name, rename one of them"
    fail("RUL11", f"`{collection.name}` is a collection, not a value", fix)


def reject_bare_collection(collection: DeclaredCollection) -> NoReturn:
    """Refuse a bare collection in a body."""
    fail(
        "RUL10",
        f"the collection `{collection.name}` needs its columns in a body",
        f"write `{signature_text(collection)}`",
    )


def reject_aggregate_in_body(shown: str) -> NoReturn:
    """Refuse an aggregate in a body."""
    fail(
        "AGG01",
        f"the aggregate `{shown}` is in a body, but only a head can aggregate",
        "aggregate in the head of another rule, and read that collection here",
    )


def reject_misplaced_mark(mark: str, shown: str, condition: bool) -> NoReturn:
    """Refuse a mark such as `~` on something that is not a literal."""
    if condition:
        fix = f"put a literal first: `head <{mark} literal & ({shown})`"
        if mark == "~":
            fix += f"; the opposite of a condition is `not_({shown})`"
    else:
        fix = f"write the mark before the body's first literal: `head <{mark} literal(...)`"
    fail("TIM04", f"the mark `{mark}` is on `{shown}`, which is not a literal", fix)


def reject_python_object(value: Any) -> NoReturn:
    """Refuse a Python object that the language has no value for."""
    if not callable(value):
        fail(
            "TYP14",
            f"{value!r} ({type(value).__name__}) cannot be a value of a row",
            "use a value of a column type: a number, a text, a time, an Enum, a tuple, ...",
        )
    name = getattr(value, "__name__", repr(value))
    if isinstance(value, FunctionType) and value.__module__.startswith("bloomish.notation."):
        reject_uncalled_function(name, f"{name}()")
    if name == "<lambda>":
        fail(
            "PYT14",
            "a lambda cannot be part of a rule",
            "write conditions in parentheses, `(x < y)`; put other Python into a named function "
            "marked @function",
        )
    fail(
        "PYT15",
        f"`{name}` is a Python function, not a value",
        f"mark it @function and call it: `{name}(x)`"
        if isinstance(value, FunctionType)
        else "call it in a Python function marked @function",
    )


def reject_uncalled_function(name: str, call: str) -> NoReturn:
    """Refuse a function or method that is named without being called."""
    fail("FUN01", f"`{name}` is not called", f"write `{call}`")


# ------------------------------------------------------ slips that the text shows


def reject_missing_parentheses(what: str, otherwise: str = "") -> NoReturn:
    """Refuse `body(x) & x < y`, which Python reads as `(body(x) & x) < y`."""
    node = statement_of_frame(user_frame())
    fix = "put the condition in parentheses: `body(x) & (x < y)`"
    if otherwise:
        fix += f"; {otherwise}"
    if node is not None:
        for compare in ast.walk(node):
            if isinstance(compare, ast.Compare):
                fix = _parenthesised_fix(compare) or fix
    fail("RUL01", f"{what}: `&` binds tighter than a comparison", fix)


_COMPARISONS: dict[type[ast.cmpop], str] = {
    ast.Lt: "<", ast.LtE: "<=", ast.Gt: ">", ast.GtE: ">=", ast.Eq: "==", ast.NotEq: "!=",
}  # fmt: skip


def _parenthesised_fix(compare: ast.Compare) -> str:
    """Return the fix with the condition that `h(x) <= b(x) & x < y` means, or ""."""
    operands = [compare.left, *compare.comparators]
    for number in range(1, len(operands) - 1):
        left = operands[number]
        symbol = _COMPARISONS.get(type(compare.ops[number]))
        if isinstance(left, ast.BinOp) and isinstance(left.op, ast.BitAnd) and symbol:
            right = operands[number + 1]
            while isinstance(right, ast.BinOp) and isinstance(right.op, ast.BitAnd):
                right = right.left
            return (
                "put the condition in parentheses: "
                f"`({ast.unparse(left.right)} {symbol} {ast.unparse(right)})`"
            )
    return ""


def reject_rule_in_expression() -> NoReturn:
    """Refuse a rule that is part of a larger expression."""
    fail("RUL06", "a rule is part of a larger expression", "write each rule on a line of its own")


def reject_truth_test(shown: str, is_rule: bool = False) -> NoReturn:
    """Refuse the question whether a term, literal or rule is true.

    Python asks it for `and`, `not`, `in`, chained comparisons and the like.  The message
    names the one that the user wrote.
    """
    node = enclosing_node(user_frame(), _ASKING, _needs_truth_value)
    choice = enclosing_node(user_frame(), (ast.IfExp,))
    # Python may attribute the test of `a if x < y else b` to the comparison.
    if isinstance(choice, ast.IfExp) and (node is choice or ast.unparse(choice.test) == shown):
        parts = ", ".join(map(ast.unparse, (choice.test, choice.body, choice.orelse)))
        fix = f"write `when({parts})`"
        if isinstance(choice.body, ast.Compare) and isinstance(choice.body.left, ast.Call):
            fix = "put the condition into the body of a rule"
        _reject_python_if(shown, fix)
    if isinstance(node, ast.BoolOp):
        word = "and" if isinstance(node.op, ast.And) else "or"
        fix = (
            "join literals and conditions with `&`, and put each condition in parentheses"
            if word == "and"
            else "write one rule for each alternative; for conditions write `either(x < y, x == 0)`"
        )
        if word == "or" and isinstance(default := node.values[-1], ast.Constant):
            value = ast.unparse(node.values[0])
            fix = f"write `when({value} == None, {ast.unparse(default)}, {value})`"
        fail("PYT01", f"Python's `{word}` cannot be part of a rule", fix)
    if isinstance(node, ast.UnaryOp):
        fail(
            "PYT02",
            "Python's `not` cannot be part of a rule",
            "write `notin(literal)` or `not_(condition)`",
        )
    if isinstance(node, ast.Compare):
        if any(isinstance(op, (ast.In, ast.NotIn)) for op in node.ops):
            reject_python_in("values")
        repaired = _parenthesised_fix(node)
        if repaired:
            fail(
                "RUL01",
                "a condition needs parentheses: `&` binds tighter than a comparison",
                repaired,
            )
        if not is_rule:
            fail(
                "PYT06",
                "a chained comparison cannot be part of a rule",
                _unchained_comparison_fix(node),
            )
    if is_rule:
        reject_rule_in_expression()
    if isinstance(node, ast.Call):
        name = getattr(node.func, "id", "")
        fail(
            "PYT07",
            f"Python's `{name}` cannot be part of a rule",
            f"write `{_OF_TWO[name]}(a, b)`; the aggregate is `{name}_(x)`, in the head of a rule"
            if name in _OF_TWO
            else "compute it in a Python function marked @function",
        )
    if isinstance(node, (ast.If, ast.While, ast.Assert)):
        _reject_python_if(shown, "put the condition into the body of a rule")
    fail(
        "PYT08",
        f"`{shown}` is neither true nor false yet: its value is known only when the rule runs",
        "put each `==` in parentheses and join with `&`; compare two tuples through a variable: "
        "`(pair == (x, y)) & (pair < (v, w))`",
    )


def _reject_python_if(shown: str, fix: str) -> NoReturn:
    what = f"Python cannot test `{shown}` here: its value is known only when the rule runs"
    fail("PYT05", what, fix)


def reject_python_in(values: str) -> NoReturn:
    """Refuse `x in values`."""
    fix = f"one_of(x, {values})"
    match enclosing_node(user_frame(), (ast.Compare,)):
        case ast.Compare(
            value, [ast.In() | ast.NotIn() as op], [ast.Call(ast.Name("range"), [a, b])]
        ):
            x, low, high = map(ast.unparse, (value, a, b))
            is_within = isinstance(op, ast.In)
            fix = (
                f"({low} <= {x}) & ({x} < {high})"
                if is_within
                else f"either({x} < {low}, {x} >= {high})"
            )
        case ast.Compare(value, [ast.In() | ast.NotIn() as op], [among]):
            fix = f"one_of({ast.unparse(value)}, {ast.unparse(among)})"
            fix = f"not_({fix})" if isinstance(op, ast.NotIn) else fix
    fail("PYT03", "Python's `in` cannot be part of a rule", f"write `{fix}`")


def computed_condition_fix() -> str:
    """Return the fix for a condition that Python has computed, such as `x is None`."""
    statement = statement_of_frame(user_frame())
    nodes = list(ast.walk(statement)) if statement else []
    python_tests = [node.test for node in nodes if isinstance(node, (ast.If, ast.IfExp))]
    for node in nodes:
        match node:
            case ast.Compare(left, [ast.Is() | ast.IsNot() as op], [right]):
                if node not in python_tests:
                    symbol = "==" if isinstance(op, ast.Is) else "!="
                    condition = f"({ast.unparse(left)} {symbol} {ast.unparse(right)})"
                    return f"write `{condition}`; `is` cannot be part of a rule"
    return "write a comparison in parentheses, `(x == y)`; `is` and `in` cannot be part of a rule"


def reject_python_join() -> None:
    """Refuse `", ".join(x)`, if that is why Python iterates over a term."""
    match enclosing_node(user_frame(), (ast.Call,)):
        case ast.Call(ast.Attribute(separator, "join"), [texts]):
            fix = f"write `joined({ast.unparse(separator)}, {ast.unparse(texts)})`"
            fail("PYT10", "Python's `join` cannot be part of a rule", fix)


_OF_TWO = {"max": "greatest", "min": "least"}
_ASKING = (
    ast.Compare, ast.BoolOp, ast.UnaryOp, ast.If, ast.IfExp, ast.While, ast.Assert, ast.Call,
)  # fmt: skip


def _needs_truth_value(node: ast.AST) -> bool:
    """Return whether Python asks for truth values to evaluate this node."""
    if isinstance(node, ast.Compare):
        return len(node.ops) > 1 or isinstance(node.ops[0], (ast.In, ast.NotIn))
    if isinstance(node, ast.UnaryOp):
        return isinstance(node.op, ast.Not)
    if isinstance(node, ast.Call):
        return getattr(node.func, "id", "") in ("min", "max", "sorted", "any", "all", "bool")
    return True


def _unchained_comparison_fix(node: ast.Compare) -> str:
    operands = [node.left, *node.comparators]
    if all(type(op) in _COMPARISONS for op in node.ops):
        parts = [
            f"({ast.unparse(left)} {_COMPARISONS[type(op)]} {ast.unparse(right)})"
            for left, op, right in zip(operands, node.ops, operands[1:], strict=False)
        ]
        return f"write two comparisons, each in parentheses: `{' & '.join(parts)}`"
    return "write two comparisons, each in parentheses, joined with `&`"
