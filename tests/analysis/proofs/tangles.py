"""Tangles: a few random rules over the same small collections, with every operator.

A near miss stays close to a program that somebody has thought of.  A tangle does not.
"""

from bloomish import BloomishError
from tests.analysis.nearmiss.shape import compiled

DECLARATIONS = {
    "go": ("input(k=int)", "k"),
    "put": ("input(k=int, v=int)", "kv"),
    "pair": ("input(k=Key(int), v=int)", "kv"),
    "s1": ("scratch(k=int)", "k"),
    "s2": ("scratch(k=int, v=int)", "kv"),
    "high": ("scratch(k=Key(int), v=Max(int))", "kv"),
    "t1": ("table(k=int)", "k"),
    "t2": ("table(k=int, v=int)", "kv"),
    "one": ("table(k=Key(int), v=int)", "kv"),
    "most": ("table(k=Key(int), v=Max(int))", "kv"),
    "bag": ("table(k=Key(int), v=SetUnion(int))", "ks"),
    "wire": ("channel(to=Address, k=int)", "ak"),
    "tell": ("channel(to=Address, k=int, v=int)", "akv"),
    "best": ("channel(to=Key(Address), k=Key(int), v=Max(int))", "akv"),
}
"""The columns are: address, key, value, set."""
VALUES = ("v", "v", "v", "0", "1", "v + 1", "max_(v)", "min_(v)", "count()", "choose(v)")
TESTS = ("(v < 1)", "(v >= 1)", "(v >= 2)", "(k < v)", "(k == 0)", "(k != 0)")


def _is(name, kind):
    return DECLARATIONS[name][0].startswith(kind)


def _atom(name, rng, value):
    args = {"a": "_", "k": rng.choice("kkkkkkk_"), "v": value, "s": "_"}
    return f"{name}({', '.join(args[column] for column in DECLARATIONS[name][1])})"


def _body(head, names, rng):
    first = rng.choice(names)
    columns = DECLARATIONS[first][1]
    body = [f"{first}({', '.join(columns.replace('a', '_'))})"]
    if "s" in columns:
        body.append(rng.choice(("each(v, s)", "(v == size(s))")))
    valued = columns[-1] != "k"
    for _ in range(rng.choice((0, 0, 1, 1, 2))):
        other = _atom(rng.choice([*names, head]), rng, rng.choice("v_" if valued else "0_"))
        test = rng.choice(TESTS if valued else TESTS[-2:])
        body.append(
            rng.choice((other, other, f"notin({other})", f"notin({other})", test, "beat(_)"))
        )
    return body, valued


def _rule(head, names, rng):
    body, valued = _body(head, names, rng)
    value = rng.choice(VALUES if valued else ("0", "1", "k", "count()"))
    args = {"a": "here", "k": rng.choice("kkkkk0"), "v": value, "s": "{v}" if valued else "{k}"}
    operators = ("<=", "<=", "<+", "<+", "<-", "<+-") if _is(head, "table") else ("<=", "<+")
    operator = "<~" if _is(head, "channel") else rng.choice(operators)
    if operator == "<~" and rng.random() < 0.7:
        args["a"] = "to"
        body += ["peers(to)", *["(to != here)"] * (rng.random() < 0.3)]
    if operator == "<-" and rng.random() < 0.7:
        args |= {"k": "k", "v": "w", "s": "w"}
        body.append(f"{head}({', '.join(args[column] for column in DECLARATIONS[head][1])})")
    row = ", ".join(args[column] for column in DECLARATIONS[head][1])
    return f"{head}({row}) {operator} {' & '.join(body)}"


def _text(rng):
    inputs = rng.sample(
        [name for name in DECLARATIONS if _is(name, "input")], rng.choice((1, 1, 2))
    )
    heads = rng.sample([name for name in DECLARATIONS if not _is(name, "input")], rng.randint(1, 3))
    rules = [_rule(head, [*inputs, *heads[:i][-1:] * 2], rng) for i, head in enumerate(heads)]
    rules += (_rule(rng.choice(heads), inputs + heads, rng) for _ in range(rng.randrange(3)))
    lines = [f"{name} = {DECLARATIONS[name][0]}" for name in inputs + heads]
    lines += ["beat = periodic(1)"] * any("beat" in rule for rule in rules)
    lines += ['peers = roster("node")'] * any("peers" in rule for rule in rules)
    lines += (
        f"{name} <= [(0, 1)]" for name in heads if name in ("one", "t2") and rng.random() < 0.3
    )
    if not _is(heads[-1], "channel"):
        shown = DECLARATIONS[heads[-1]][0].replace("table", "output").replace("scratch", "output")
        lines += [f"shown = {shown}", f"shown <= {heads[-1]}"]
    return "class Near(Program):\n    " + "\n    ".join(lines + rules)


def tangle(rng):
    """Return a tangle that is well formed, with its Python functions."""
    while True:
        try:
            return compiled(_text(rng))
        except BloomishError:
            continue
