"""Mutants: micro-programs with one or more small changes that leave them valid.

Random programs seldom have the patterns that the refinements look for, such as retries and seals. A
small change to a program with such a pattern often breaks the reason for the refinement, and the
refinement must notice.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import count

from bloomish import Program, ir
from bloomish.checks.check_passes import check
from bloomish.checks.mixed_event_and_state_outputs import mixed_output_warnings
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import ANY
from bloomish.ir.errors import ProgramError
from bloomish.ir.walk import walk_expressions
from bloomish.runtime.evaluate.evaluator import Row
from tests.programs.micro.expected import EXPECTED
from tests.programs.micro.shapes import SHAPES

BASES: tuple[type[Program], ...] = (*(expected.program for expected in EXPECTED), *SHAPES, *SHAPES)
MAX, MIN = ir.Lattice("Max", (ir.Plain("int"),)), ir.Lattice("Min", (ir.Plain("int"),))
NODES = ("node-0", "node-1")
VALUES: dict[str, tuple[object, ...]] = {
    "int": (0, 1, 2),
    "str": ("a", "b"),
    "Address": NODES,
    "bool": (False, True),
    "float": (0.5, 1.5),
}

Change = Callable[[ir.Program, random.Random], ir.Program]


def mutant(seed: int, kinds: Sequence[Change] = ()) -> ir.Program:
    """Return a micro-program after one to four changes."""
    rng = random.Random(seed)
    program = rng.choice(BASES).ir
    return mutated(program, rng, rng.choice((0, 1, 1, 2, 2, 3, 4)), kinds)


def mutated(
    program: ir.Program, rng: random.Random, changes: int, kinds: Sequence[Change] = ()
) -> ir.Program:
    """Return a program after some random changes that leave it valid."""
    for _ in range(changes):
        for _ in range(6):
            changed = rng.choice(kinds or CHANGES)(program, rng)
            if changed != program and _is_valid(changed):
                program = changed
                break
    return program


def _is_valid(program: ir.Program) -> bool:
    try:
        check(program)
    except ProgramError, LookupError, TypeError, ValueError:
        return False
    return not (any(mixed_output_warnings(program)) or _calls_a_method_of_any(program))


def _calls_a_method_of_any(program: ir.Program) -> bool:
    """Return whether the program is a module that runs only once its columns have types."""
    checker = RuleChecker(program)
    return any(
        checker.type_of(part.receiver, checker.infer_variable_types(rule)) == ANY
        for rule in program.rules
        for part in walk_expressions(rule)
        if isinstance(part, ir.Method)
    )


def arrivals(
    program: ir.Program,
    external: frozenset[str],
    rng: random.Random,
    nodes: Sequence[str] = NODES[:1],
) -> list[tuple[str, Row]]:
    """Return up to three rows from outside, at most one per key."""
    sources = [c for c in program.collections if c.name in external]
    found: list[tuple[str, Row]] = []
    taken: set[tuple[str, str, Row]] = set()
    for _ in range(rng.choice((2, 3, 3, 4)) if sources else 0):
        collection = rng.choice(sources)
        row = tuple(some_value(column.type, rng) for column in collection.columns)
        if collection.kind == "channel":
            row = (rng.choice(nodes), *row[1:])
        keys = {(collection.name, kind, key) for kind, key in keys_of(program, collection, row)}
        if not keys & taken:
            taken |= keys
            found.append((collection.name, row))
    return found


def keys_of(program: ir.Program, collection: ir.Collection, row: Row) -> list[tuple[str, Row]]:
    """Return the columns that identify a row: the declared key, and keys that are assumed."""
    names = [column.name for column in collection.columns]
    declared = tuple(v for v, c in zip(row, collection.columns, strict=True) if c.key)
    found: list[tuple[str, Row]] = [("key", declared or row)]
    for one in program.assumptions:
        if one.collection == collection.name and one.kind == "fd":
            found.append((str(one.key), tuple(row[names.index(name)] for name in one.key)))
    return found


def some_value(type: ir.Type, rng: random.Random) -> object:
    if isinstance(type, ir.Lattice):
        inner = some_value(type.args[0], rng) if type.args else rng.random() < 0.5
        return frozenset((inner,)) if type.name == "SetUnion" else inner
    assert isinstance(type, ir.Plain)
    return rng.choice(VALUES[type.name])


# -------------------------------------------------------------------- changes


def _swap_rule(program: ir.Program, old: ir.Rule, new: ir.Rule) -> ir.Program:
    return replace(program, rules=tuple(new if r is old else r for r in program.rules))


def drop_rule(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    if len(program.rules) == 1:
        return program
    return replace(program, rules=tuple(r for r in program.rules if r is not old))


def drop_literal(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    if len(old.body) < 2:
        return program
    gone = rng.choice(old.body)
    return _swap_rule(program, old, replace(old, body=tuple(p for p in old.body if p is not gone)))


def negate(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    atoms = [p for p in old.body if isinstance(p, ir.Atom)]
    if not atoms:
        return program
    one = rng.choice(atoms)
    body = tuple(replace(p, negated=not p.negated) if p is one else p for p in old.body)
    return _swap_rule(program, old, replace(old, body=body))


def other_kind(program: ir.Program, rng: random.Random) -> ir.Program:
    kinds: dict[str, tuple[ir.Kind, ...]] = {
        "table": ("scratch", "output"),
        "scratch": ("table", "output"),
        "output": ("table", "scratch"),
        "const": ("table",),
    }
    some = [c for c in program.collections if c.kind in kinds]
    if not some:
        return program
    old = rng.choice(some)
    new = replace(old, kind=rng.choice(kinds[old.kind]), durable=False)
    return replace(program, collections=tuple(new if c is old else c for c in program.collections))


def other_operator(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    operators: tuple[ir.Operator, ...] = ("<=", "<+", "<-", "<+-")
    if old.op == "<~":
        return program
    return _swap_rule(program, old, replace(old, op=rng.choice(operators)))


def other_condition(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    tests = [p for p in old.body if isinstance(p, ir.Condition)]
    if not tests:
        return program
    one = rng.choice(tests)
    if not isinstance(one.test, ir.Binary):
        return program
    operators = ("<", "<=", ">", ">=", "==", "!=")
    test = replace(one.test, op=rng.choice(operators))  # type: ignore[arg-type]
    if rng.random() < 0.2:
        body = tuple(ir.Condition(ir.Unary("not", one.test)) if p is one else p for p in old.body)
    else:
        body = tuple(ir.Condition(test) if p is one else p for p in old.body)
    return _swap_rule(program, old, replace(old, body=body))


def other_variable(program: ir.Program, rng: random.Random) -> ir.Program:
    """Put another variable, `_` or a constant into one place of an atom or the head."""
    old = rng.choice(program.rules)
    names = sorted(
        {a for p in old.body if isinstance(p, ir.Atom) for a in p.args if isinstance(a, ir.Var)},
        key=lambda var: var.name,
    )
    if not names:
        return program
    atoms = [p for p in old.body if isinstance(p, ir.Atom)]
    if rng.random() < 0.4 and old.args:
        place = rng.randrange(len(old.args))
        if isinstance(old.args[place], ir.Aggregate):
            return program
        args = (*old.args[:place], rng.choice(names), *old.args[place + 1 :])
        return _swap_rule(program, old, replace(old, args=args))
    atom = rng.choice(atoms)
    place = rng.randrange(len(atom.args))
    choices: list[ir.Expr] = [*names, ir.Wild(), ir.Wild(), ir.Var("fresh")]
    new = rng.choice(choices)
    changed = replace(atom, args=(*atom.args[:place], new, *atom.args[place + 1 :]))
    body = tuple(changed if p is atom else p for p in old.body)
    return _swap_rule(program, old, replace(old, body=body))


def other_column(program: ir.Program, rng: random.Random) -> ir.Program:
    """Change a plain column to a lattice or back, or add or remove a key."""
    old = rng.choice(program.collections)
    if old.kind in ("roster", "periodic", "input"):
        return program
    place = rng.randrange(len(old.columns))
    column = old.columns[place]
    integer = ir.Plain("int")
    if rng.random() < 0.5:
        new = replace(column, key=not column.key)
    elif column.type == integer:
        new = replace(column, type=rng.choice((MAX, MIN)), key=False)
    elif column.type in (MAX, MIN):
        new = replace(column, type=rng.choice((integer, MAX, MIN)))
    else:
        return program
    columns = (*old.columns[:place], new, *old.columns[place + 1 :])
    if any(isinstance(c.type, ir.Lattice) for c in columns):
        columns = tuple(replace(c, key=not isinstance(c.type, ir.Lattice)) for c in columns)
    keys = [c.key for c in columns]
    if keys != sorted(keys, reverse=True):  # keys come first
        return program
    changed = replace(old, columns=columns)
    return replace(
        program, collections=tuple(changed if c is old else c for c in program.collections)
    )


def other_collection(program: ir.Program, rng: random.Random) -> ir.Program:
    """Let an atom read another collection with the same number of columns."""
    old = rng.choice(program.rules)
    atoms = [p for p in old.body if isinstance(p, ir.Atom)]
    if not atoms:
        return program
    atom = rng.choice(atoms)
    alike = [c.name for c in program.collections if len(c.columns) == len(atom.args)]
    changed = replace(atom, collection=rng.choice(alike))
    return _swap_rule(
        program, old, replace(old, body=tuple(changed if p is atom else p for p in old.body))
    )


def other_aggregate(program: ir.Program, rng: random.Random) -> ir.Program:
    old = rng.choice(program.rules)
    places = [i for i, a in enumerate(old.args) if isinstance(a, ir.Aggregate)]
    if not places:
        return program
    place = rng.choice(places)
    aggregate = old.args[place]
    assert isinstance(aggregate, ir.Aggregate)
    names: tuple[ir.AggregateName, ...] = ("count", "sum", "min", "max", "choose")
    value = aggregate.value
    new = ir.Aggregate(rng.choice(names) if value is not None else "count", value)
    return _swap_rule(
        program, old, replace(old, args=(*old.args[:place], new, *old.args[place + 1 :]))
    )


def feed_back(program: ir.Program, rng: random.Random) -> ir.Program:
    """Copy one collection into another with the same columns."""
    heads = [c for c in program.collections if c.kind in ("table", "scratch", "output")]
    if not heads:
        return program
    head = rng.choice(heads)
    types = [c.type for c in head.columns]
    alike = [
        c
        for c in program.collections
        if [column.type for column in c.columns] == types and c is not head
    ]
    if not alike:
        return program
    args = tuple(ir.Var(f"x{i}") for i in range(len(types)))
    operators: tuple[ir.Operator, ...] = ("<=", "<=", "<+", "<-")
    body = (ir.Atom(rng.choice(alike).name, args),)
    rule = ir.Rule(_new_name(program, "copy"), head.name, args, rng.choice(operators), body)
    return replace(program, rules=(*program.rules, rule))


def _new_name(program: ir.Program, stem: str) -> str:
    names = {rule.name for rule in program.rules}
    return next(f"{stem}{i}" for i in count(1) if f"{stem}{i}" not in names)


def split_atom(program: ir.Program, rng: random.Random) -> ir.Program:
    """Read two rows of a collection where there was one, each for some of the columns."""
    old = rng.choice(program.rules)
    atoms = [p for p in old.body if isinstance(p, ir.Atom) and not p.negated]
    if not atoms or program.guards:  # a guard promises something about the rules as they are
        return program
    atom = rng.choice(atoms)
    first = [rng.random() < 0.5 for _ in atom.args]
    one = tuple(arg if mine else ir.Wild() for arg, mine in zip(atom.args, first, strict=True))
    two = tuple(ir.Wild() if mine else arg for arg, mine in zip(atom.args, first, strict=True))
    rest = tuple(part for part in old.body if part is not atom)
    body = (replace(atom, args=one), replace(atom, args=two), *rest)
    return _swap_rule(program, old, replace(old, body=body))


def add_rival(program: ir.Program, rng: random.Random) -> ir.Program:
    """Let another rule fill a head with rows that differ in one column, or come from elsewhere."""
    old, other = rng.choice(program.rules), rng.choice(program.rules)
    place = rng.randrange(len(old.args))
    body = other.body if rng.random() < 0.5 else old.body
    terms = [argument for part in body if isinstance(part, ir.Atom) for argument in part.args]
    new = rng.choice([ir.Const(1), *(term for term in terms if isinstance(term, ir.Var))])
    args = (*old.args[:place], new, *old.args[place + 1 :])
    rival = replace(old, name=_new_name(program, "rival_"), args=args, body=body)
    return replace(program, rules=(*program.rules, rival))


CHANGES: tuple[Change, ...] = (
    drop_rule,
    drop_literal,
    negate,
    other_kind,
    other_kind,
    other_operator,
    other_condition,
    other_variable,
    other_variable,
    other_column,
    other_collection,
    other_aggregate,
    feed_back,
)
MORE_CHANGES = (*CHANGES, *[split_atom] * 4, *[add_rival] * 4)
"""For campaigns: the others are for tests that need the same programs every time."""
