"""The exact form of a queue: a table from which each tick takes the rows that an aggregate picks.

    first(min_(id)) <= jobs(id, _)
    jobs(id, text) <- first(id) & jobs(id, text)

Only arrivals fill it, so it is empty at rest.  Then each row that it ever had was taken in some
tick.  The taken rows are a source, like the steps of a cursor, but they come in any order.
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.logic.clauses import PICKING, cell_places
from bloomish.analysis.proofs.forms import EVER, KEPT, Steps, are_names, with_copy
from bloomish.ir.binding import is_positive


def with_queues(program: ir.Program) -> tuple[ir.Program, dict[str, Steps]]:
    """Replace the rows that are taken from each queue by a new source."""
    found: dict[str, Steps] = {}
    for taking in [rule for rule in program.rules if rule.op == "<-"]:
        if (picking := _picking(program, taking)) is None:
            continue
        rule, places = picking
        collections = {c.name: c for c in program.collections}
        queue, first = collections[taking.head], collections[rule.head]
        name = f"{queue.name}@{first.name}"
        for old, new in ((queue, name), (first, first.name)):
            columns = tuple(replace(column, key=False) for column in old.columns)
            collections[new] = ir.Collection(new, "scratch", columns, span=old.span)
        row = tuple(ir.Var(column.name) for column in queue.columns)
        shown = replace(rule, args=tuple(row[i] for i in places), body=(ir.Atom(name, row),))
        rules = (
            shown if one == rule else _taken(one, first.name, queue.name, places, name)
            for one in program.rules
        )
        program = replace(program, collections=(*collections.values(),), rules=(*rules,))
        adding = [one for one in program.rules if one.head == queue.name and one.op != "<-"]
        program = with_copy(program, queue.name, replace(queue, name=name + EVER), adding)
        found[name] = Steps(name + EVER, first.name, False)
    return program, found


def _picking(program: ir.Program, taking: ir.Rule) -> tuple[ir.Rule, list[int]] | None:
    """Return the rule that picks what a rule deletes, and which columns it shows."""
    collections = {c.name: c for c in program.collections}
    queue, own = collections[taking.head], ir.Atom(taking.head, taking.args)  # type: ignore[arg-type]
    firsts = [literal for literal in taking.body if literal != own]
    if len(firsts) != 1 or not is_positive(atom := firsts[0]) or atom.at is not None:
        return None
    first = collections[atom.collection]
    makers = [rule for rule in program.rules if rule.head == first.name]
    if len(makers) != 1 or first.kind != "scratch" or queue.kind != "table":
        return None
    (rule,) = makers
    timers = [ir.Atom(c.name, (ir.Wild(),)) for c in program.collections if c.kind == "periodic"]
    rest = [*rule.body]
    for timer in [one for one in rest if one in timers][:1]:
        rest.remove(timer)
    totals = [isinstance(arg, ir.Aggregate) for arg in rule.args]
    picked = [
        arg.value if isinstance(arg, ir.Aggregate) and arg.name in PICKING else arg
        for arg in rule.args
    ]
    if len(rest) != 1 or not is_positive(rows := rest[0]) or rows.collection != queue.name:
        return None
    if sum(totals) != 1 or not all(isinstance(x, ir.Var) and x in rows.args for x in picked):
        return None
    places = [rows.args.index(x) for x in picked]
    keys = [column.key for column in first.columns]
    derived = {one.head for one in program.rules}
    sources = {
        c.name
        for c in program.collections
        if c.kind in ("channel", "input") and c.doc != KEPT and c.name not in derived
    }
    exact = (
        (rule.op, rows.at) == ("<=", None)
        and are_names(taking.args)
        and are_names([arg for arg in rows.args if arg != ir.Wild()])
        and atom.args == tuple(taking.args[i] for i in places)
        and [c.type for c in first.columns] == [queue.columns[i].type for i in places]
        and (not any(keys) or keys == [not total for total in totals])
        and not cell_places(queue)
        and not any(f.collection == first.name or f.collection in sources for f in program.facts)
        and all(
            one.op in ("<=", "<+")
            and any(is_positive(a) and a.collection in sources and a.at is None for a in one.body)
            for one in program.rules
            if one.head == queue.name and one != taking
        )
    )
    return (rule, places) if exact else None


def _taken(rule: ir.Rule, first: str, queue: str, places: list[int], name: str) -> ir.Rule:
    """Return a rule that reads the source where it joins the picked values with the queue."""
    positives = [atom for atom in rule.body if is_positive(atom) and atom.at is None]
    for rows in (atom for atom in positives if atom.collection == queue):
        picked = ir.Atom(first, tuple(rows.args[i] for i in places))
        if picked in positives and are_names(picked.args):
            body = (replace(rows, collection=name) if x is rows else x for x in rule.body)
            return replace(rule, body=tuple(x for x in body if x != picked))
    return rule
