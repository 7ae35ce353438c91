"""Warns of an output of a cluster that can never have a row, because a rule is missing."""

from collections.abc import Iterator

from bloomish import ir
from bloomish.checks.address_flow import AddressFlow
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive

Place = tuple[str, str]
"""A role and one of its collections, or "" and the name of a channel in messages."""


def empty_output_warnings(deployment: ir.Deployment, flow: AddressFlow) -> Iterator[Diagnostic]:
    """Yield a warning for each collection that keeps an output empty at all roles."""
    declared: dict[Place, ir.Collection] = {}
    bodies: dict[Place, list[list[Place]]] = {}

    def place(role: str, name: str) -> Place:
        collection = flow.collection(role, name)
        found = ("", collection.wire) if collection.wire else (role, name)
        declared[found] = collection
        return found

    for role in deployment.roles:
        for collection in role.program.collections:
            is_given = collection.kind in ("input", "periodic", "roster")
            bodies.setdefault(place(role.name, collection.name), []).extend([[]] * is_given)
        for facts in role.program.facts:
            bodies[place(role.name, facts.collection)].append([])
        for rule in (rule for rule in role.program.rules if rule.op != "<-"):
            read = [place(role.name, atom.collection) for atom in rule.body if is_positive(atom)]
            bodies[place(role.name, rule.head)].append(read)
    if not any(collection.kind == "input" for collection in declared.values()):
        return  # its rows come from outside, on channels
    filled = _fillable(bodies)
    outputs = {
        one: collection for one, collection in declared.items() if collection.kind == "output"
    }
    used = {collection.span for one, collection in outputs.items() if one in filled}
    causes: dict[Place, ir.Collection] = {}
    # A base class may declare an output for some roles only.  Those with a rule for it come first.
    for one, output in sorted(outputs.items(), key=lambda item: not bodies[item[0]]):
        if output.span not in used:
            used.add(output.span)
            causes.setdefault(_cause(one, bodies, filled), output)
    used |= {declared[one].span for one in filled}
    for one, table in declared.items():  # a test or a client may read a table, too
        is_stuck = bool(bodies[one]) and all(one in body for body in bodies[one])
        if table.kind == "table" and is_stuck and table.span not in used:
            causes.setdefault(one, table)
    deleted = {
        (role.name, rule.head)
        for role in deployment.roles
        for rule in role.program.rules
        if rule.op == "<-"
    }
    for cause, output in causes.items():
        owner = next((role for role, name in sorted(filled) if role and name == cause[1]), "")
        warning = _warning(declared[cause], output, bool(bodies[cause]), owner)
        if cause in deleted and not bodies[cause]:
            fix = f"`<-` deletes rows. To store them, write `<=` or `<+`; or {warning.fix}"
            warning = Diagnostic(warning.code, warning.span, warning.what, fix)
        yield warning


def _fillable(bodies: dict[Place, list[list[Place]]]) -> set[Place]:
    filled: set[Place] = set()
    while new := {
        head for head in bodies.keys() - filled if any(map(filled.issuperset, bodies[head]))
    }:
        filled |= new
    return filled


def _cause(output: Place, bodies: dict[Place, list[list[Place]]], filled: set[Place]) -> Place:
    """Return an empty collection behind an output: one without rules, or else the farthest."""
    empty = [output]
    for head in empty:
        if not bodies[head]:
            return head
        read = dict.fromkeys(one for body in bodies[head] for one in body)
        empty += [one for one in read if one not in filled and one not in empty]
    return empty[-1]


def _warning(
    cause: ir.Collection, output: ir.Collection, has_rules: bool, owner: str
) -> Diagnostic:
    """Word a warning.  `owner` is another role that fills a collection of the same name, or ""."""
    if has_rules:
        what = f"`{cause.name}` gets rows only if it has some already"
        fix = "give it a first row with `<= [...]`, or a rule with `notin`"
    elif cause.kind == "channel":
        what = f"no rule sends on `{cause.name}`"
        fix = "add a rule that sends on it with `<~`"
    elif owner and cause is not output:
        what = f"only the role {owner} fills `{cause.name}`, and each node has its own rows"
        fix = f"let {owner} send these rows on a channel of their own, and store them here"
    else:
        what = f"no rule gives `{cause.name}` a row"
        fix = f"add a rule for `{cause.name}`, or remove it"
    if cause is not output:
        what += f", so the output `{output.name}` stays empty"
    return Diagnostic("empty-output", cause.span, what, fix)
