"""Exact forms that the normal form rewrites: facts of the first tick, frame rules, cursors."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.clauses import PICKING, cell_places
from bloomish.analysis.logic.values import is_ordered
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import mentions, walk

KEPT = "kept by a frame rule"
"""The `doc` of a channel or input that keeps its rows."""
EVER = "@ever"
"""Ends the name of a made-up table with all rows that a buffer or queue ever gets."""


def are_names(args: Sequence[ir.HeadArg]) -> bool:
    return all(isinstance(arg, ir.Var) for arg in args) and len(set(args)) == len(args)


def with_first_tick(program: ir.Program) -> ir.Program:
    """Let `p(x)@1` read a constant, if only facts fill `p` in the first tick."""
    early = {rule.head for rule in program.rules if rule.op == "<="}
    read = {
        a.collection
        for rule in program.rules
        for a in rule.body
        if isinstance(a, ir.Atom) and a.at == 1
    }
    known = {
        c.name: replace(c, name=f"{c.name}@1", kind="const")
        for c in program.collections
        if c.name in read - early and c.kind == "scratch"
    }

    def constant(literal: ir.Literal) -> ir.Literal:
        if isinstance(literal, ir.Atom) and literal.at == 1 and literal.collection in known:
            return replace(literal, collection=known[literal.collection].name, at=None)
        return literal

    first = (f for f in program.facts if f.collection in known and f.at in (None, 1))
    return (
        replace(
            program,
            collections=(*program.collections, *known.values()),
            rules=tuple(
                replace(rule, body=tuple(map(constant, rule.body))) for rule in program.rules
            ),
            facts=(*program.facts, *(ir.Facts(known[f.collection].name, f.rows) for f in first)),
        )
        if known
        else program
    )


def with_tables(program: ir.Program) -> ir.Program:
    """Make a table of each collection with a rule `p(x) <+ p(x)`; a `notin` there deletes."""
    rules, collections = list(program.rules), {c.name: c for c in program.collections}
    always = {facts.collection for facts in program.facts if facts.at is None}
    for rule in program.rules:
        own, head = ir.Atom(rule.head, rule.args), collections[rule.head]  # type: ignore[arg-type]
        if rule.op != "<+" or own not in rule.body or not are_names(rule.args):
            continue
        rest = [literal for literal in rule.body if literal != own]
        lost = [replace(a, negated=False) for a in rest if isinstance(a, ir.Atom) and a.negated]
        if head.kind not in ("scratch", "channel") or head.doc == KEPT or len(lost) < len(rest):
            continue
        deletes = (
            program.notation == "dedalus" and not cell_places(head) and head.name not in always
        )
        if deletes or not lost:
            kind = "table" if head.kind == "scratch" else head.kind
            collections[head.name] = replace(head, kind=kind, doc=KEPT)
            rules.remove(rule)
            rules += (replace(rule, op="<-", body=(own, atom)) for atom in lost)
    return replace(program, collections=tuple(collections.values()), rules=tuple(rules))


def without_repeats(program: ir.Program) -> ir.Program:
    """Drop `notin(t(x))` from `t(x) <+ ...` if `t` loses no rows: a second copy changes nothing.

    If `t` copies a view that has this test, it gets the rules of the view.
    """
    losing = {rule.head for rule in program.rules if rule.op in ("<-", "<+-")}
    tables = {c.name for c in program.collections if c.kind == "table" and not cell_places(c)}

    def plain(rule: ir.Rule) -> list[ir.Rule]:
        if rule.op != "<+" or rule.head not in tables - losing or not are_names(rule.args):
            return [rule]
        own = ir.Atom(rule.head, rule.args, negated=True)  # type: ignore[arg-type]
        copied = [replace(one, head=rule.head, op="<+") for one in _copied(program, rule)]
        if any(replace(own, args=one.args) in one.body for one in copied):  # type: ignore[arg-type]
            return [*map(_without_own, copied)]
        return [_without_own(rule)]

    return replace(program, rules=tuple(one for rule in program.rules for one in plain(rule)))


def _without_own(rule: ir.Rule) -> ir.Rule:
    own = ir.Atom(rule.head, rule.args, negated=True)  # type: ignore[arg-type]
    return replace(rule, body=tuple(literal for literal in rule.body if literal != own))


def _copied(program: ir.Program, rule: ir.Rule) -> list[ir.Rule]:
    """Return the rules of a view, if a rule copies just the rows that these derive."""
    match rule.body:
        case [ir.Atom(name, args, negated=False, at=None)] if args == rule.args:
            collections = {c.name: c for c in program.collections}
            makers = [one for one in program.rules if one.head == name]
            types = [[c.type for c in collections[one].columns] for one in (name, rule.head)]
            exact = (
                collections[name].kind == "scratch"
                and types[0] == types[1]
                and not any(facts.collection == name for facts in program.facts)
                and all(m.op == "<=" and not mentions(m, ir.Aggregate, ir.Random) for m in makers)
            )
            return makers if exact else []
    return []


def with_maxima(program: ir.Program) -> ir.Program:
    """Let `t(k, n) <- t(k, n) & t(k, m) & (m > n)` read the greatest `m` of each `k`.

    Some `m` is greater just if the greatest is.  So the solver learns that there is a greatest.
    The same goes for the rule of a view that says what to delete.
    """
    collections, rules = {c.name: c for c in program.collections}, [*program.rules]
    pruned = {
        atom.collection: rule.head
        for rule in program.rules
        for atom in filter(is_positive, rule.body if rule.op == "<-" else ())
        if collections[atom.collection].kind == "scratch"
    }
    for number, rule in enumerate(program.rules):
        name = rule.head if rule.op == "<-" else pruned.get(rule.head, "")
        if not name or cell_places(table := collections[name]) or mentions(rule, ir.Aggregate):
            continue
        uses = [*walk(rule)]
        tests = (one.test for one in rule.body if isinstance(one, ir.Condition))
        sides: dict[ir.Expr, ir.AggregateName] = {}
        for test in tests:
            if isinstance(test, ir.Binary) and test.op in ("<", ">"):
                high, low = (test.left, test.right) if test.op == ">" else (test.right, test.left)
                sides |= {high: "max", low: "min"}
        for atom in (a for a in rule.body if is_positive(a) and a.collection == table.name):
            used = [i for i, arg in enumerate(atom.args) if arg != ir.Wild()]
            args = tuple(atom.args[i] for i in used)
            best = [x for x in args if x in sides and uses.count(x) == 2]
            if len(best) != 1 or atom.at is not None or not are_names(args):
                continue
            if not is_ordered(table.columns[atom.args.index(best[0])].type):
                continue
            name = f"{rule.head}@{number}"
            columns = tuple(replace(table.columns[i], key=False) for i in used)
            collections[name] = ir.Collection(name, "scratch", columns)
            head = tuple(ir.Aggregate(sides[x], x) if x in best else x for x in args)
            body = tuple(ir.Atom(name, args) if one is atom else one for one in rule.body)
            rules[number] = replace(rule, body=body)
            rules.append(replace(rule, head=name, op="<=", args=head, body=(atom,)))
            break
    return replace(program, collections=tuple(collections.values()), rules=tuple(rules))


class Steps(NamedTuple):
    """The rows that a cursor passes.  `alone` says that its table has only one cursor."""

    rows: str
    cursor: str
    alone: bool


def with_cursors(program: ir.Program) -> tuple[ir.Program, dict[str, Steps]]:
    """Replace each join of a cursor with its rows by an atom of a new source.

    A cursor has the rule `at(k, n + 1) <+- at(k, n) & rows(k, n, _)`, and there is one row for each
    `k` and `n`.  So it passes each row from its start up to the first gap, in one tick.
    """
    found: dict[str, Steps] = {}
    program = replace(program, rules=tuple(_through_view(program, r) for r in program.rules))
    for written in [rule for rule in program.rules if rule.op == "<+-" and len(rule.body) == 2]:
        collections, rule = (
            {c.name: c for c in program.collections},
            _with_its_key(program, written),
        )
        pair = _advanced(program, collections, rule) if written in program.rules else None
        if pair is None:
            continue
        at, rows = pair
        name = f"{rows.collection}@{at.collection}"
        source = replace(
            collections[rows.collection], name=name, kind="scratch", durable=False, doc=""
        )
        program = replace(
            program,
            collections=(*program.collections, source),
            rules=tuple(
                _at_cursor(rule if one == written else one, at, rows, name) for one in program.rules
            ),
        )
        alone = not any(isinstance(arg, ir.Var) for arg in at.args[:-1])
        program, kept = _with_all_rows(program, at, rows, name)
        found[name] = Steps(kept, at.collection, alone)
    return program, found


def _through_view(program: ir.Program, rule: ir.Rule) -> ir.Rule:
    """Let a rule that removes rows read a counter and a table, not the view that joins them."""
    for atom in filter(is_positive, rule.body if rule.op in ("<-", "<+-") else ()):
        makers = [one for one in program.rules if one.head == atom.collection]
        if len(makers) != 1 or makers[0].op != "<=" or atom.at is not None:
            continue
        (view,) = makers
        joined = [one for one in view.body if is_positive(one) and one.at is None]
        if len(joined) != 2 or len(view.body) != 2 or not are_names(view.args):
            continue
        if any(isinstance(x, ir.Aggregate) and x.name not in PICKING for x in rule.args):
            continue  # one row of the view may stand for several matches
        collections = {c.name: c for c in program.collections}
        named: dict[ir.HeadArg, ir.Expr] = dict(zip(view.args, atom.args, strict=True))
        args = [
            arg for one in joined for arg in one.args if not isinstance(arg, (ir.Const, ir.Wild))
        ]
        counters = {
            one.head
            for one in program.rules
            if one.op == "<+-" and one.args and isinstance(one.args[-1], ir.Binary)
        }
        if (
            collections[view.head].kind == "scratch"
            and any(one.collection in counters for one in joined)
            and not any(facts.collection == view.head for facts in program.facts)
            and not any(cell_places(collections[one.collection]) for one in (atom, *joined))
            and all(
                collections[view.head].columns[view.args.index(x)].type == column.type
                for one in joined
                for x, column in zip(one.args, collections[one.collection].columns, strict=True)
                if x in view.args
            )
            and all(
                isinstance(named.get(x), ir.Var) or (named.get(x), args.count(x)) == (ir.Wild(), 1)
                for x in args
            )
        ):
            inner = (replace(a, args=tuple(named.get(x, x) for x in a.args)) for a in joined)
            rest = (literal for literal in rule.body if literal != atom)
            return replace(rule, body=tuple(dict.fromkeys((*rest, *inner))))
    return rule


def _with_all_rows(
    program: ir.Program, at: ir.Atom, rows: ir.Atom, step: str
) -> tuple[ir.Program, str]:
    """Return the program with a table that has all rows that a cursor passes, and its name.

    A buffer may lose the rows that its cursor has reached, and need not declare the number as its
    key.  Then the table is a new one, which loses nothing and has that key.
    """
    table = next(c for c in program.collections if c.name == rows.collection)
    places = {i for i, arg in enumerate(rows.args) if arg in at.args}
    own = [rule for rule in program.rules if rule.head == table.name]
    keyed = places.issuperset(
        {i for i, column in enumerate(table.columns) if column.key} or range(len(rows.args))
    )

    def is_passed(rule: ir.Rule) -> bool:
        number = rule.args[rows.args.index(at.args[-1])]
        key = [rule.args[rows.args.index(x)] if x in rows.args else x for x in at.args[:-1]]
        for atom in (one for one in rule.body if is_positive(one) and one.at is None):
            if atom.collection == step and all(atom.args[i] == rule.args[i] for i in places):
                return rule.op == "<-"
            if atom.collection == at.collection and [*atom.args[:-1]] == key:
                tests = (("<", number, atom.args[-1]), (">", atom.args[-1], number))
                if any(ir.Condition(ir.Binary(*test)) in rule.body for test in tests):
                    return rule.op == "<-"
        return False

    passed = [rule for rule in own if rule.op == "<-" and is_passed(rule)]
    same = keyed and (not passed or any(rule.op == "<+-" for rule in own))
    if same or any(table.name in guard.ordered for guard in program.guards):
        return program, table.name
    name = step + EVER
    columns = tuple(replace(column, key=i in places) for i, column in enumerate(table.columns))
    kept = [rule for rule in own if rule not in passed]
    return with_copy(program, table.name, replace(table, name=name, columns=columns), kept), name


def with_copy(
    program: ir.Program, table: str, copy: ir.Collection, rules: Sequence[ir.Rule]
) -> ir.Program:
    """Add a table that has the facts of another one, and some of its rules."""
    facts = (replace(f, collection=copy.name) for f in program.facts if f.collection == table)
    return replace(
        program,
        collections=(*program.collections, copy),
        rules=(*program.rules, *(replace(rule, head=copy.name) for rule in rules)),
        facts=(*program.facts, *facts),
    )


def _with_its_key(program: ir.Program, rule: ir.Rule) -> ir.Rule:
    """Name the key of a table that has one row, if its only rule just copies that key."""
    starts = [row for facts in program.facts if facts.collection == rule.head for row in facts.rows]
    own = [
        a
        for a in rule.body
        if is_positive(a) and (a.collection, a.args[:-1]) == (rule.head, rule.args[:-1])
    ]
    uses = [*walk(rule)]
    copied = all(isinstance(arg, ir.Var) and uses.count(arg) == 2 for arg in rule.args[:-1])
    if (
        len(starts) != 1
        or not own
        or not copied
        or sum(r.head == rule.head for r in program.rules) > 1
    ):
        return rule
    key = tuple(map(ir.Const, starts[0][:-1]))
    body = (
        replace(own[0], args=(*key, own[0].args[-1])) if one is own[0] else one for one in rule.body
    )
    return replace(rule, args=(*key, rule.args[-1]), body=tuple(body))


def _advanced(
    program: ir.Program, collections: Mapping[str, ir.Collection], rule: ir.Rule
) -> tuple[ir.Atom, ir.Atom] | None:
    """Return the atoms of the cursor and its rows, if the rule advances a cursor."""
    body = sorted(filter(is_positive, rule.body), key=lambda atom: atom.collection != rule.head)
    if len(body) != 2 or len(rule.body) != 2 or any(atom.at is not None for atom in body):
        return None
    at, rows = body
    cursor, table = collections[at.collection], collections[rows.collection]
    names = [arg for arg in at.args if not isinstance(arg, ir.Const)]
    if cursor.name != rule.head or cursor is table or table.kind != "table" or not at.args:
        return None
    *key, n = at.args
    used = [arg for arg in rows.args if arg != ir.Wild()]
    places = {i for i, arg in enumerate(rows.args) if arg in names}
    unique = {i for i, column in enumerate(table.columns) if column.key} or range(len(rows.args))
    overwritten = any(one.head == table.name and one.op == "<+-" for one in program.rules)
    is_log = any(table.name in guard.ordered for guard in program.guards)
    starts = [row for facts in program.facts if facts.collection == rule.head for row in facts.rows]
    others = [one for one in program.rules if one.head == rule.head and one.name != rule.name]
    exact = (
        rule.args == (*key, ir.Binary("+", n, ir.Const(1)))
        and [column.key for column in cursor.columns] == [True] * len(key) + [False]
        and cursor.columns[-1].type == ir.Plain("int")
        and are_names(names)
        and are_names(used)
        and {n, *names} <= {*used}
        and (is_log or places.issuperset(unique) or not overwritten)
        and not cell_places(table)
        and all(facts.at is None for facts in program.facts if facts.collection == rule.head)
        and all(ir.Const(x) == k or k in names for row in starts for x, k in zip(row, key))  # noqa: B905
        and (
            not others or (not starts and len(others) == 1 and _starts(others[0], at, collections))
        )
    )
    return (at, rows) if exact else None


def _starts(rule: ir.Rule, at: ir.Atom, collections: Mapping[str, ir.Collection]) -> bool:
    """Return whether a rule is `at(k, 0) <+ constants(k) & notin(at(k, _))`."""
    absent = ir.Atom(at.collection, (*rule.args[:-1], ir.Wild()), True)  # type: ignore[arg-type]
    return (
        rule.op == "<+"
        and absent in rule.body
        and isinstance(rule.args[-1], ir.Const)
        and all(isinstance(a, ir.Var) or a == b for a, b in zip(at.args, rule.args, strict=True))
        and all(isinstance(part, (ir.Var, ir.Const, ir.Wild)) for part in walk(rule))
        and all(
            literal == absent
            or (
                is_positive(literal) and collections[literal.collection].kind in ("const", "roster")
            )
            for literal in rule.body
        )
    )


def _at_cursor(rule: ir.Rule, at: ir.Atom, rows: ir.Atom, name: str) -> ir.Rule:
    """Return the rule with one atom of the source for a pair that joins as `at` and `rows` do."""
    positives = [atom for atom in rule.body if is_positive(atom) and atom.at is None]
    for cursor in (atom for atom in positives if atom.collection == at.collection):
        for row in (atom for atom in positives if atom.collection == rows.collection):
            if all(
                arg in (model, ir.Wild())
                if isinstance(model, ir.Const)
                else isinstance(arg, (ir.Var, ir.Const)) and arg == row.args[rows.args.index(model)]
                for arg, model in zip(cursor.args, at.args, strict=True)
            ):
                rest = (literal for literal in rule.body if literal is not cursor)
                step = replace(row, collection=name)
                return replace(rule, body=tuple(step if one is row else one for one in rest))
    return rule
