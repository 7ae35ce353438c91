"""Random conditions, in rules and in functions, on values that compare in surprising ways.

A grammar composes them.  `1`, `1.0` and `True` are three values that Python calls equal, and a
float cannot hold a large int.  Only small ints are divided, because each proof assumes that.
"""

import random

HEAD = """
from bloomish import *

a, b, c, i, large, n, x, z = variables("a b c i large n x z")
"""
BODY = """
class Node(Program):
    given = input(i=int, a=Any, b=Any, large=int, n=int, x=float)
    held = output(i=int, condition=int)
"""
CLAIMS = """
class All(Claims):
    held = across(Node.held)
    never = invariant(i=int)
    never(i) <= held(_, i, _) & (i != i)

cluster = Cluster(node=Node * 3).claiming(All)
"""
ROW = "i, a, b, large, n, x"
ORDERS = ("<", "<=", ">", ">=", "==", "!=")
ALIKE = ((1, 1.0, True), (0, 0.0, False), ((1, "a"), (1.0, "a")), ("a", "b"))
CONDITIONS, ROWS = 14, 5


def number(chance: random.Random, depth: int) -> str:
    """Return arithmetic that has a variable."""
    if not depth or chance.random() < 0.3:
        return chance.choice(["large", "large", "large", "n", f"n / {chance.choice([2, 3, 1000])}"])
    left = number(chance, depth - 1)
    right = chance.choice(["1", str(2**60), "n / 2", "n / 3", number(chance, depth - 1)])
    return f"({left} {chance.choice('+-')} {right})"


def pair(chance: random.Random, depth: int) -> tuple[str, str]:
    """Return two values of one type."""
    if not depth or chance.random() < 0.2:
        return chance.choice([("a", "b"), ("b", "a"), ("a", "a"), ("n", "n"), ("x", "x")])
    left, right = zip(*(pair(chance, depth - 1) for _ in range(chance.choice([1, 2]))), strict=True)
    return f"({', '.join(left)},)", f"({', '.join(right)},)"


def condition(chance: random.Random, name: str) -> tuple[str, str]:
    """Return some literals, and the definition of a function if they call one."""
    if is_arithmetic := chance.random() < 0.55:
        left, right, op = number(chance, 2), number(chance, 1), chance.choice(ORDERS)
    else:
        (left, right), op = pair(chance, 2), chance.choice(ORDERS[3:])
    if chance.random() < (0.3 if is_arithmetic else 0.6):
        types = [chance.choice(["int", "float"]) for _ in range(2)]
        parameters = f"a: Any, b: Any, large: {types[0]}, n: {types[1]}, x: float"
        result = f"{left} {op} {right}".replace("/", "//")  # a function with `/` has no translation
        definition = f"@function\ndef {name}({parameters}) -> bool:\n    return {result}\n"
        return f"{name}(a, b, large, n, x)", definition
    forms = [f"(z == {left}) & (z {op} {right})"]
    if not is_arithmetic:
        forms += [f"(z == {{{left}}}) & z.contains({right})", "(c == a) & given(i, _, c, _, _, _)"]
    return chance.choice(forms), ""


def program(chance: random.Random, exact: bool) -> str:
    """Return a cluster that shows which rows pass which conditions.  Some have no translation."""
    made = [condition(chance, f"test_{place}") for place in range(CONDITIONS)]
    rules = [f"    held(i, {at}) <= given({ROW}) & {text}" for at, (text, _) in enumerate(made)]
    return "\n".join([HEAD, *(definition for _, definition in made), BODY, *rules, CLAIMS])


def state(chance: random.Random) -> tuple[dict, dict]:
    """Return what the claims observe, and what arrives at the first node."""

    def row(place: int) -> tuple:
        large = chance.choice([2, 2**49, 2**53 + 1, 2**60, -(2**60)])
        return (place, *chance.choices(chance.choice(ALIKE), k=2), large, chance.randrange(4), 1.0)

    return {"held": []}, {"given": [row(place) for place in range(ROWS)]}
