"""Rules that show whether a run has put an invariant to the test.

An invariant holds as long as its rules derive nothing.  That says little if they never had anything
to look at.  `two_owners(a, b) <= owner(a) & owner(b) & (a != b)` is tested once there is an owner.

So a simulated node runs a few extra rules, the *probes*.  One kind of probe fires when a collection
that an invariant reads gets a row.  The other kind fires when all premises of an invariant's rule
hold together.  Nothing reads the rows of probes.  Only the evaluator knows about them, and it can
say which rules have derived something.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of

COLUMNS = (ir.Column("one", ir.Plain("int")),)


def any_row_probe(collection: str) -> str:
    """Return the name of the probe that shows whether a collection ever had a row."""
    return f"a row of {collection}"


def premises_probe(rule: str) -> str:
    """Return the name of the probe that shows whether the premises of a rule ever held."""
    return f"the premises of {rule}"


def add_probes(program: ir.Program) -> ir.Program:
    """Return the program with its probes; without invariants, it needs none."""
    probes = dict(_probe_bodies(program))
    if not probes:
        return program
    collections = tuple(ir.Collection(name, "scratch", COLUMNS) for name in probes)
    rules = tuple(ir.Rule(name, name, (ir.Const(1),), "<=", body) for name, body in probes.items())
    return replace(
        program,
        collections=(*program.collections, *collections),
        rules=(*program.rules, *rules),
    )


def invariant_rules(program: ir.Program) -> tuple[ir.Rule, ...]:
    """Return the rules of all invariants.

    If such a rule has no `premises`, also return the rules of the scratches that it reads.
    """
    kinds = {collection.name: collection.kind for collection in program.collections}
    found: dict[str, ir.Rule] = {}
    heads = [name for name, kind in kinds.items() if kind == "invariant"]
    for head in heads:
        for rule in program.rules:
            if rule.head != head or rule.name in found:
                continue
            found[rule.name] = rule
            if premises(rule) is None:
                heads += (
                    part.collection
                    for part in rule.body
                    if isinstance(part, ir.Atom) and kinds[part.collection] == "scratch"
                )
    return tuple(found.values())


def premises(rule: ir.Rule) -> Sequence[ir.Literal] | None:
    """Return the part of a body that must hold before the rule can find a violation.

    The rest of the body says what is wrong: it is a negated atom or, if the rule has none, a
    condition.  Return None if the rule has neither.  Then each collection that it reads is a
    premise.
    """
    atoms = [_without_expressions(part) for part in rule.body if is_positive(part)]
    negates = any(isinstance(part, ir.Atom) and part.negated for part in rule.body)
    conditions = [part for part in rule.body if isinstance(part, ir.Condition)]
    if not atoms or not (negates or conditions):
        return None
    if not negates:
        return atoms
    bound = frozenset().union(*map(variables_of, atoms))
    return [*atoms, *(part for part in conditions if _condition_cannot_fail(part.test, bound))]


def _without_expressions(atom: ir.Atom) -> ir.Atom:
    """Return the atom with a wildcard in place of each computed argument."""
    simple = (ir.Var, ir.Const)
    return replace(
        atom, args=tuple(arg if isinstance(arg, simple) else ir.Wild() for arg in atom.args)
    )


def _condition_cannot_fail(test: ir.Expr, bound: frozenset[str]) -> bool:
    """Return whether a condition only compares bound values, so that evaluating it cannot fail."""
    return (
        isinstance(test, ir.Binary)
        and test.op in ("==", "!=", "<", "<=", ">", ">=")
        and all(isinstance(side, (ir.Var, ir.Const, ir.Here)) for side in (test.left, test.right))
        and variables_of(test) <= bound
    )


def _probe_bodies(program: ir.Program) -> Iterator[tuple[str, tuple[ir.Literal, ...]]]:
    """Yield each probe with its body."""
    arities = {collection.name: len(collection.columns) for collection in program.collections}
    for rule in invariant_rules(program):
        for part in rule.body:
            if is_positive(part):
                columns = (ir.Wild(),) * arities[part.collection]
                yield any_row_probe(part.collection), (ir.Atom(part.collection, columns),)
        if (together := premises(rule)) is not None:
            yield premises_probe(rule.name), tuple(together)
