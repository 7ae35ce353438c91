"""Near misses: a safe program with one or two more features, each at a random place."""

import random
from dataclasses import replace
from functools import cache
from pathlib import Path

from bloomish import Program, compile, function, ir
from bloomish.ir.aggregates import AGGREGATES
from bloomish.ir.walk import variables_of
from tests.analysis.convergence.programs import idioms, systems
from tests.analysis.mutants import MORE_CHANGES, mutated
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs import safe
from tests.analysis.proofs.tangles import tangle


@function
def is_odd(n: int) -> bool:
    return n % 2 == 1


BASES = [
    value
    for module in (safe, safe, idioms, systems)
    for value in vars(module).values()
    if isinstance(value, type) and issubclass(value, Program) and value is not Program
]
PARAGRAPHS = Path(__file__).with_name("idioms.txt").read_text().split("\n\n")[1:]
IDIOMS = dict(paragraph.split("\n", 1) for paragraph in PARAGRAPHS)
ONE, TWO = ir.Const(1), ir.Const(2)
TERMS = {
    ir.Var: lambda x, y: y,
    ir.Wild: lambda x, y: ir.Wild(),
    ir.Const: lambda x, y: ONE,
    ir.Unary: lambda x, y: ir.Unary("-", x),
    ir.Binary: lambda x, y: ir.Binary("+", x, ONE),
    ir.Size: lambda x, y: ir.Size(ir.SetExpr((x, y))),
    ir.Here: lambda x, y: ir.Here(),
    ir.TickNumber: lambda x, y: ir.TickNumber(),
    ir.When: lambda x, y: ir.When(ir.Binary("<", y, TWO), x, ONE),
    ir.Field: lambda x, y: ir.Field(ir.TupleExpr((x, y)), 1, ir.Plain("int")),
}
"""What may take the place of an argument `x`, given another variable `y`."""
LITERALS = {
    ir.Condition: lambda x, y: ir.Condition(ir.Binary("<", x, y)),
    ir.Call: lambda x, y: ir.Condition(ir.Call("is_odd", (x,))),
    ir.Now: lambda x, y: ir.Condition(ir.Binary("<", ir.Now(), ir.Const(4.0))),
    ir.Random: lambda x, y: ir.Condition(ir.Binary("<", ir.Random(), ir.Const(0.5))),
    ir.TupleExpr: lambda x, y: ir.Condition(
        ir.Binary("!=", ir.TupleExpr((x, ONE)), ir.Const((1, 1)))
    ),
    ir.SetExpr: lambda x, y: ir.Condition(ir.Method("contains", ir.SetExpr((ONE, TWO)), (x,))),
    ir.Method: lambda x, y: ir.Condition(ir.Method("lt", x, (TWO,))),
    ir.MapExpr: lambda x, y: ir.Each((ir.Wild(), ir.Wild()), ir.MapExpr(((x, y),))),
    ir.Each: lambda x, y: ir.Each((x,), ir.TupleExpr((ONE, TWO))),
}
"""What a rule may get as one more literal."""


def _variables(rule, rng):
    names = sorted(variables_of(rule)) or ["x"]
    return ir.Var(rng.choice(names)), ir.Var(rng.choice(names))


def _with(program, old, new):
    return replace(program, rules=tuple(new if rule is old else rule for rule in program.rules))


def other_term(program, rng, kinds=tuple(TERMS)):
    rule = rng.choice(program.rules)
    part = rng.choice([rule, *(one for one in rule.body if isinstance(one, ir.Atom))])
    args, place = list(part.args), rng.randrange(len(part.args))
    x, y = _variables(rule, rng)
    args[place] = TERMS[rng.choice(kinds)](args[place] if isinstance(args[place], ir.Var) else x, y)
    new = replace(part, args=tuple(args))
    if part is not rule:
        new = replace(rule, body=tuple(new if one is part else one for one in rule.body))
    return _with(program, rule, new)


def more_literals(program, rng, kinds=tuple(LITERALS)):
    rule = rng.choice(program.rules)
    literal = LITERALS[rng.choice(kinds)](*_variables(rule, rng))
    program = _with(program, rule, replace(rule, body=(*rule.body, literal)))
    calls = isinstance(getattr(literal, "test", None), ir.Call)
    return replace(program, functions=(*{*program.functions, is_odd._decl},)) if calls else program


def aggregated(program, rng):
    rule, name = rng.choice(program.rules), rng.choice([*AGGREGATES])
    x, y = _variables(rule, rng)
    value = rule.args[-1] if isinstance(rule.args[-1], ir.Var) else x
    last = ir.Aggregate(name, value, y if name.startswith("arg") else None)
    return _with(program, rule, replace(rule, args=(*rule.args[:-1], last)))


def at_a_tick(program, rng):
    rule = rng.choice(program.rules)
    body = (
        replace(one, at=2) if isinstance(one, ir.Atom) and rng.random() < 0.5 else one
        for one in rule.body
    )
    return _with(program, rule, replace(rule, body=tuple(body)))


def final(program, rng):
    outputs = (replace(c, final=True) if c.kind == "output" else c for c in program.collections)
    return replace(program, collections=tuple(outputs))


def a_step_later(program, rng):
    """Let an atom read a copy that `<+` or `<=` fills, perhaps only while the original is gone."""
    rule = rng.choice(program.rules)
    atom = rng.choice([one for one in rule.body if isinstance(one, ir.Atom)] or [None])
    if atom is None:
        return program
    old = next(c for c in program.collections if c.name == atom.collection)
    copy = ir.Collection(f"copy{len(program.collections)}", "scratch", old.columns)
    row = tuple(ir.Var(f"x{i}") for i in range(len(old.columns)))
    filling = ir.Rule(
        copy.name, copy.name, row, rng.choice(("<+", "<+", "<=")), (ir.Atom(old.name, row),)
    )
    body = [replace(one, collection=copy.name) if one is atom else one for one in rule.body]
    body += [replace(atom, negated=True)] * (rng.random() < 0.3)
    program = _with(program, rule, replace(rule, body=tuple(body)))
    return replace(
        program, collections=(*program.collections, copy), rules=(*program.rules, filling)
    )


def other_type(program, rng):
    """Give one column name another type than int, in all collections."""
    name = rng.choice([column.name for c in program.collections for column in c.columns])
    new = ir.Plain(rng.choice(("float", "Any", "Decimal")))

    def changed(type_):
        if isinstance(type_, ir.Lattice):
            return replace(type_, args=tuple(map(changed, type_.args)))
        return new if type_ == ir.Plain("int") else type_

    collections = (
        replace(
            c,
            columns=tuple(
                replace(x, type=changed(x.type)) if x.name == name else x for x in c.columns
            ),
        )
        for c in program.collections
    )
    return replace(program, collections=tuple(collections))


CHANGES = (
    *MORE_CHANGES,
    *[other_term] * 5,
    *[more_literals] * 3,
    *[a_step_later, other_type] * 3,
    aggregated,
    at_a_tick,
    final,
)


@cache
def idiom(name):
    return compiled(f"class Near(Program):\n{IDIOMS[name]}\n")


def near_miss(seed):
    """Return a program, its Python functions, and its number of nodes.  Odd seeds give tangles."""
    rng = random.Random(seed)
    if seed % 2:
        base = tangle(rng)
    else:
        chosen = rng.choice([*BASES, *IDIOMS])
        base = idiom(chosen) if chosen in IDIOMS else compile(chosen)
    program = mutated(base.program, rng, rng.choice((1, 1, 2)) - seed % 2, CHANGES)
    externals = replace(
        base.externals, functions={**base.externals.functions, "is_odd": is_odd.__wrapped__}
    )
    listed = any(c.kind == "roster" for c in program.collections)
    return program, externals, rng.choice((2, 2, 3)) if listed else 1
