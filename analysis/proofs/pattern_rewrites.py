"""Patterns of rules that the normal form rewrites.  Only an exact match is rewritten.

The constants 1, 1.0 and True compare equal as syntax nodes.  So no pattern compares constants in a
column of type `Any`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import cast

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import frame_rule_negations
from bloomish.analysis.logic.value_encoding import has_order_preserving_encoding
from bloomish.analysis.proofs.normal_form import NormalForm, NormalRole, Place
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.checks.type_relations import INT
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, variables_of, walk_expressions
from bloomish.notation.printer_layout import INSERTED


class RewrittenNormalForm(NormalForm):
    """The normal form, with each pattern of this file rewritten."""

    def rewrite(self, role: NormalRole) -> None:
        """Rewrite each pattern of this file in each place of a role."""
        _drop_dead_rules(role)
        for form in (
            _rewrite_first_tick_reads,
            _rewrite_frame_rule,
            _rewrite_numbered_ticks,
            _rewrite_first_firings,
            _drop_duplicate_guards,
            _rewrite_keep_maximum,
            _rewrite_cursor_join,
            _rewrite_queue_reads,
        ):
            for place in [*role.places.values()]:
                form(place)


def are_distinct_variables(args: Sequence[ir.HeadArg]) -> bool:
    """Return whether these arguments are different variables."""
    return all(isinstance(arg, ir.Var) for arg in args) and len(set(args)) == len(args)


def head_as_atom(rule: ir.Rule, negated: bool = False) -> ir.Atom:
    """Return the head of a rule as an atom."""
    return ir.Atom(rule.head, cast("tuple[ir.Expr, ...]", rule.args), negated)


def without_self_negation(rule: ir.Rule) -> ir.Rule:
    """Return `t(x) <+ body` for `t(x) <+ body & notin(t(x))`."""
    known = head_as_atom(rule, negated=True) if are_distinct_variables(rule.args) else None
    return _replace_literal(rule, known) if known in rule.body else rule


def _replace_literal(rule: ir.Rule, old: ir.Literal | None, *new: ir.Literal) -> ir.Rule:
    """Return a rule in which the literals `new` replace the literal `old`."""
    body: list[ir.Literal] = []
    for literal in rule.body:
        if literal == old:
            body.extend(new)
        else:
            body.append(literal)
    return replace(rule, body=tuple(body))


def _current_tick_atoms(rule: ir.Rule) -> list[ir.Atom]:
    """Return the positive atoms of a rule that read the current tick, and so have no `@`."""
    return [atom for atom in rule.body if is_positive(atom) and atom.at is None]


def _less_than_pairs(rule: ir.Rule) -> list[tuple[ir.Expr, ir.Expr]]:
    """Return each pair `(a, b)` for which the rule has the condition `a < b` or `b > a`."""
    tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    strict = (test for test in tests if isinstance(test, ir.Binary) and test.op in ("<", ">"))
    return [
        (comparison.left, comparison.right)
        if comparison.op == "<"
        else (comparison.right, comparison.left)
        for comparison in strict
    ]


def _substitute(rule: ir.Rule, values: Mapping[ir.HeadArg, ir.Expr]) -> ir.Rule:
    """Return a rule with values in place of some variables."""
    args = tuple(expression_rewriting.transform_head_arg(arg, values.get) for arg in rule.args)
    return replace(
        rule,
        args=args,
        body=tuple(
            expression_rewriting.transform_literal(literal, values.get) for literal in rule.body
        ),
    )


def _add_helper_view(reader: Place, columns: Sequence[ir.Column]) -> Place:
    """Add a helper view without a key, which the rules of `reader` can read."""
    name = f"{reader}@{len(reader.role.places)}"
    plain = (replace(column, key=False) for column in columns)
    return reader.role.add(reader.id, ir.Collection(name, "scratch", tuple(plain)))


def _inline_first_view(role: NormalRole, rule: ir.Rule) -> list[ir.Rule]:
    """Inline the first view in a rule's body that allows it.

    Return one rule for each rule of that view, or `[rule]` if no view can be inlined.
    """

    def copies(view: Place, maker: ir.Rule) -> bool:
        """Return whether the view's rule `maker` only copies columns, and keeps their types."""
        atoms = (
            zip(atom.args, role.places[atom.collection].types, strict=True)
            for atom in _current_tick_atoms(maker)
        )
        columns = {*zip(maker.args, view.types, strict=True)}
        plain = (
            maker.op == "<="
            and are_distinct_variables(maker.args)
            and not mentions(maker, ir.Random)
        )
        return plain and columns <= {pair for atom in atoms for pair in atom}

    totals = (arg for arg in rule.args if isinstance(arg, ir.Aggregate) and not arg.kind.picks)
    if any(totals) or mentions(rule, ir.Random):
        return [rule]
    for atom in _current_tick_atoms(rule):
        view = role.places[atom.collection]
        if view.kind != "scratch" or view.table or view.cells or view.facts or view.timed:
            continue
        if not all(isinstance(arg, (ir.Var, ir.Wild)) for arg in atom.args) or view.opaque:
            continue
        if all(
            copies(view, maker) and maker.name not in role.rules_needing_empty_tick
            for maker in view.producing_rules
        ):
            inlined = []
            for maker in view.producing_rules:
                pairs = zip(maker.args, atom.args, strict=True)
                names: dict[ir.HeadArg, ir.Expr] = {
                    ir.Var(name): ir.Var(f"{name} in {view}") for name in variables_of(maker)
                }
                names |= {own: arg for own, arg in pairs if arg != ir.Wild()}
                inlined.append(_replace_literal(rule, atom, *_substitute(maker, names).body))
            return inlined or [rule]
    return [rule]


def _drop_dead_rules(role: NormalRole) -> None:
    """Drop the rules that can never fire, because they read a collection that is always empty.

    A durable table never counts as empty, because an operator may load rows into it.  The rules of
    protocols stay, because promises name them.
    """
    program = role.written
    promised = {
        name for guard in program.guards for part in (guard.ordered, *guard.sealed) for name in part
    }
    promised |= {assumption.collection for assumption in program.assumptions}
    filled = {
        place
        for place in role.places.values()
        if place.arrives or place.facts or place.timed or place.kind == "roster"
        or place.collection.durable or place.name in promised
    }  # fmt: skip
    idle = [(place, rule) for place in role.places.values() for rule in place.producing_rules]

    def may_fire(rule: ir.Rule) -> bool:
        """Return whether a rule is kept: a protocol covers it, or all its inputs can get rows."""
        is_promised = any(covers_rule(guard, rule) for guard in program.guards)
        return is_promised or filled.issuperset(role.places_read_positively(rule))

    while firing := {id(rule) for _, rule in idle if may_fire(rule)}:
        filled.update(place for place, rule in idle if id(rule) in firing and rule.op != "<-")
        idle = [(place, rule) for place, rule in idle if id(rule) not in firing]
    for place, rule in idle:
        place.producing_rules = [maker for maker in place.producing_rules if maker is not rule]


def _rewrite_first_tick_reads(reader: Place) -> None:
    """Let `p(x)@1` read a constant, if only facts fill `p` in the first tick."""
    role = reader.role

    def constant(atom: ir.Literal) -> ir.Literal:
        """Replace an atom `p(x)@1` by an atom on a new constant with the first rows of `p`."""
        if not isinstance(atom, ir.Atom) or atom.at != 1:
            return atom
        old = role.places[atom.collection]
        if old.kind != "scratch" or any(rule.op == "<=" for rule in old.producing_rules):
            return atom
        first = role.add(old.id, replace(old.collection, name=f"{old}@1", kind="const"))
        first.facts = old.facts + [
            row for facts in old.timed if facts.at == 1 for row in facts.rows
        ]
        return replace(atom, collection=first.name, at=None)

    for i, rule in enumerate(reader.producing_rules):
        if any(atom.at for atom in atoms_of(rule)):
            reader.producing_rules[i] = replace(rule, body=tuple(map(constant, rule.body)))


def _rewrite_frame_rule(place: Place) -> None:
    """Treat a collection with the rule `p(x) <+ p(x)` as a table.

    In Dedalus, a `notin` in that rule becomes a deletion.
    """
    deletes = place.role.written.notation == "dedalus" and not place.cells and not place.facts
    if place.kind not in ("scratch", "channel"):
        return
    for rule in [*place.producing_rules]:
        lost = frame_rule_negations(rule)
        if lost is not None and (deletes or not lost) and not place.table:
            place.table = True
            place.producing_rules.remove(rule)
            bodies = ((head_as_atom(rule), replace(atom, negated=False)) for atom in lost)
            place.producing_rules += (replace(rule, op="<-", body=body) for body in bodies)


def _rewrite_numbered_ticks(place: Place) -> None:
    """Handle the rules and facts that name a tick with `@`.

    Each of them becomes a fact or an arrival.  If neither fits, nothing can be proved about the
    place.
    """
    for rule in place.producing_rules:
        if any(atom.at is not None for atom in atoms_of(rule)):
            place.opaque = f"{rule.name} reads a collection at a tick"
    for facts in place.timed:
        if facts.at == 1 and place.table:
            place.facts += facts.rows
        elif place.role.written.notation == "dedalus":  # a Dedalus node takes every tick
            place.arrives = True
        else:
            place.opaque = f"{place} has facts at a tick"


def _rewrite_first_firings(fires: Place) -> None:
    """Find the view by which a plan lets a held event fire once, and treat that view as a source.

        fires(x) <= due(x) & notin(fired(x))
        fired(x) <+ due(x)

    Each row that `due` ever has is in `fires` for one tick, and no other row is.
    """
    places = fires.role.places
    match fires.producing_rules:
        case [ir.Rule(op="<=", body=(ir.Atom() as due, ir.Atom() as fired)) as rule]:
            rows, marks = places[due.collection], places[fired.collection]
        case _:
            return
    expected = (ir.Atom(rows.name, due.args), ir.Atom(marks.name, due.args, negated=True))
    marking = [(one.op, one.args, one.body) for one in marks.producing_rules]
    if (
        rule.origin.startswith(INSERTED)
        and (rule.args, rule.body) == (due.args, expected)
        and are_distinct_variables(rule.args)
        and marking == [("<+", rule.args, (due,))]
        and (fires.kind, rows.kind, marks.kind) == ("scratch", "scratch", "table")
        and all(
            place.types == rows.types
            and len(place.key) == len(place.plain) == len(place.types)
            and not (place.facts or place.timed)
            for place in (fires, rows, marks)
        )
    ):
        fires.given = True
        fires.needs = [rows]


def _drop_duplicate_guards(table: Place) -> None:
    """Drop `notin(t(x))` from `t(x) <+ ...` if `t` loses no rows: a second copy changes nothing."""

    def plain(rule: ir.Rule) -> list[ir.Rule]:
        """Return rules that add the same rows as `rule`, but have no `notin` on the table."""
        inlined = (
            [rule]
            if without_self_negation(rule) is not rule
            else _inline_first_view(table.role, rule)
        )
        shorter = [*map(without_self_negation, inlined)]
        return shorter if shorter != inlined else [rule]

    if (
        table.table
        and not table.cells
        and all(maker.op in ("<=", "<+") for maker in table.producing_rules)
    ):
        rewritten: list[ir.Rule] = []
        for rule in table.producing_rules:
            rewritten += plain(rule) if rule.op == "<+" else [rule]
        table.producing_rules = rewritten


def _rewrite_keep_maximum(table: Place) -> None:
    """Let `t(k, n) <- t(k, n) & t(k, m) & (m > n)` read the greatest `m` of each `k`.

    Some `m` is greater than `n` exactly if the greatest `m` is.  The rewritten rule tells the
    solver that a greatest `m` exists.  The rule of a view that lists the rows to delete is
    rewritten in the same way.
    """
    role = table.role

    def rewritten(rule: ir.Rule) -> ir.Rule:
        """Rewrite a matching rule to read the maximum or minimum from a new view."""
        sides: dict[ir.Expr, ir.AggregateName] = {}
        for low, high in _less_than_pairs(rule):
            sides |= {high: "max", low: "min"}
        if not sides or mentions(rule, ir.Aggregate, ir.Random):
            return rule
        for atom in _current_tick_atoms(rule):
            used = [i for i, arg in enumerate(atom.args) if arg != ir.Wild()]
            args = tuple(atom.args[i] for i in used)
            best = [
                arg for arg in args if arg in sides and [*walk_expressions(rule)].count(arg) == 2
            ]
            if atom.collection == table.name and len(best) == 1 and are_distinct_variables(args):
                if has_order_preserving_encoding(table.types[atom.args.index(best[0])]):
                    columns = [table.collection.columns[i] for i in used]
                    view = _add_helper_view(role.places[rule.head], columns)
                    head = tuple(
                        ir.Aggregate(sides[arg], arg) if arg in best else arg for arg in args
                    )
                    view.producing_rules = [
                        replace(rule, head=view.name, op="<=", args=head, body=(atom,))
                    ]
                    return _replace_literal(rule, atom, ir.Atom(view.name, args))
        return rule

    deleting = [rule for rule in table.producing_rules if rule.op == "<-" and not table.cells]
    views = (
        place
        for rule in deleting
        for place in role.places_read_positively(rule)
        if place.kind == "scratch"
    )
    for view in [*dict.fromkeys(view for view in views if not view.table)]:
        view.producing_rules = [*map(rewritten, view.producing_rules)]
    table.producing_rules = [
        rewritten(rule) if rule in deleting else rule for rule in table.producing_rules
    ]


def _add_join_source(
    picker: Place, rows: Place, joins: Callable[[ir.Atom, ir.Atom], bool]
) -> Place:
    """Return a new source that stands for the join of `picker` with `rows`.

    Rules read the source instead of each pair of atoms that `joins` accepts.
    """
    passed = replace(rows.collection, name=f"{rows}@{picker}", kind="scratch")
    source = rows.role.add(rows.id, passed)
    source.given = True
    source.needs = [rows]

    def rewritten(rule: ir.Rule) -> ir.Rule:
        """Return a rule that reads the source in place of the two atoms."""
        for atom in _current_tick_atoms(rule):
            if atom.collection != picker.name:
                continue
            for row in _current_tick_atoms(rule):
                if row.collection != rows.name:
                    continue
                if joins(atom, row):
                    new = replace(row, collection=source.name)
                    body = (
                        new if literal is row else literal
                        for literal in rule.body
                        if literal is not atom
                    )
                    return replace(rule, body=tuple(body))
        return rule

    for place in rows.role.places.values():
        place.producing_rules = [*map(rewritten, place.producing_rules)]
    return source


def _depend_on_table_copy(source: Place, key: Sequence[int], rules: Sequence[ir.Rule]) -> None:
    """Make `source` depend on a copy of its table, and not on the table itself.

    The copy has the key columns `key`, and only `rules` fill it.
    """
    (table,) = source.needs
    name = f"{source}@ever"
    columns = tuple(
        replace(column, key=i in key) for i, column in enumerate(table.collection.columns)
    )
    collection = replace(table.collection, name=name, columns=columns)
    copy = replace(table, collection=collection, is_copy=True)
    copy.producing_rules = [replace(rule, head=name) for rule in rules]
    table.role.places[name] = copy
    source.needs = [copy]


def _rewrite_cursor_join(at: Place) -> None:
    """Find the join of a cursor with its rows, and treat that join as a source.

    A cursor has the rule `at(k, n + 1) <+- at(k, n) & rows(k, n, _)`, and there is one row for each
    `k` and `n`.  So it passes each row from its start up to the first gap, in one tick.  A buffer
    may lose the rows that its cursor has reached, and need not declare the number as its key.
    """
    role = at.role
    overwriting = [rule for rule in at.producing_rules if rule.op == "<+-"]
    keyed = at.key == [*range(len(at.types) - 1)]
    if len(overwriting) != 1 or not keyed or at.types[-1:] != [INT] or at.timed:
        return
    rule, *more = _inline_first_view(role, overwriting[0])
    others = [maker for maker in at.producing_rules if maker is not overwriting[0]]
    # If the rule only copies a key column, that column keeps the value from the cursor's only fact.
    # So put that constant in place of the variable.
    if len(at.facts) == 1 and not others:
        key = zip(rule.args[:-1], at.facts[0], strict=False)
        copied = {
            arg: ir.Const(value) for arg, value in key if [*walk_expressions(rule)].count(arg) == 2
        }
        rule = _substitute(rule, {arg: copied[arg] for arg in copied if isinstance(arg, ir.Var)})
    body = sorted(
        dict.fromkeys(_current_tick_atoms(rule)), key=lambda atom: atom.collection != at.name
    )
    if (
        more
        or len(body) != 2
        or len(_current_tick_atoms(rule)) != len(rule.body)
        or body[0].collection != at.name
    ):
        return
    own, row = body
    rows = role.places[body[1].collection]
    n = own.args[-1]
    names = [arg for arg in own.args if not isinstance(arg, ir.Const)]
    places = [i for i, arg in enumerate(row.args) if arg in names]
    is_log = any(rows.name in guard.ordered for guard in role.written.guards)
    unique = {*rows.key} <= {*places}
    overwritten = any(maker.op == "<+-" for maker in rows.producing_rules)
    starts = (zip(start, own.args[:-1], strict=False) for start in at.facts)
    if not (
        rule.args == (*own.args[:-1], ir.Binary("+", n, ir.Const(1)))
        and are_distinct_variables(names)
        and all(
            arg in names or has_order_preserving_encoding(type_)
            for arg, type_ in zip(own.args, at.types, strict=True)
        )
        and are_distinct_variables([arg for arg in row.args if arg != ir.Wild()])
        and {n, *names} <= {*row.args} - {ir.Wild()}
        and (rows.table and not rows.arrives and rows is not at and not rows.cells)
        and (is_log or unique or not overwritten)
        and all(
            ir.Const(start_value) == expr or expr in names
            for start in starts
            for start_value, expr in start
        )
        and (
            not others
            or (
                not at.facts
                and len(others) == 1
                and _is_cursor_initialization(at, others[0], own, row)
            )
        )
    ):
        return

    def joins(cursor: ir.Atom, other: ir.Atom) -> bool:
        """Return whether an atom reads the row at which the cursor stands."""
        return all(
            arg in (model, ir.Wild())
            if isinstance(model, ir.Const)
            else are_distinct_variables([arg]) and arg == other.args[row.args.index(model)]
            for arg, model in zip(cursor.args, own.args, strict=True)
        )

    def is_passed(rule: ir.Rule) -> bool:
        """Return whether a rule deletes only rows that the cursor has reached."""
        *key, number = (rule.args[row.args.index(arg)] if arg in names else arg for arg in own.args)
        return are_distinct_variables([rule.args[i] for i in places]) and any(
            all(atom.args[i] == rule.args[i] for i in places)
            if atom.collection == source.name
            else (atom.collection, [*atom.args[:-1]]) == (at.name, key)
            and (number, atom.args[-1]) in _less_than_pairs(rule)
            for atom in _current_tick_atoms(rule)
        )

    at.producing_rules = [replace(rule, body=(own, row)), *others]
    at.is_cursor = True
    source = _add_join_source(at, rows, joins)
    source.sequence = at.name
    source.lanes = tuple(i for i in places if row.args[i] != n)
    deleting = (maker for maker in rows.producing_rules if maker.op == "<-")
    passed = [
        deletion
        for deletion in deleting
        if is_passed(deletion) or all(map(is_passed, _inline_first_view(role, deletion)))
    ]
    if not is_log and (not unique or (passed and not overwritten)):
        _depend_on_table_copy(
            source, places, [rule for rule in rows.producing_rules if rule not in passed]
        )


def _is_cursor_initialization(at: Place, rule: ir.Rule, own: ir.Atom, row: ir.Atom) -> bool:
    """Return whether a rule is `at(k, 0) <+ constants(k) & notin(at(k, _))`.

    Instead of `constants(k)`, the rule may have `rows(k, _, _)`: any row that the cursor will step
    over for that key.
    """
    absent = ir.Atom(at.name, (*head_as_atom(rule).args[:-1], ir.Wild()), True)
    rest = _replace_literal(rule, absent)
    key = dict(zip(own.args[:-1], absent.args, strict=False))
    any_row = replace(row, args=tuple(key.get(arg, ir.Wild()) for arg in row.args))
    is_asked = (
        rest.body == (any_row,)
        and are_distinct_variables(own.args)
        and are_distinct_variables(absent.args[:-1])
    )
    return (
        (rule.op == "<+" and absent in rule.body and isinstance(rule.args[-1], ir.Const))
        and all(a == b or type(a) is type(b) is ir.Var for a, b in zip(own.args[:-1], absent.args))  # noqa: B905
        and all(isinstance(part, (ir.Var, ir.Const, ir.Wild)) for part in walk_expressions(rule))
        and len(_current_tick_atoms(rest)) == len(rest.body)
        and (is_asked or all(place.kind in ("const", "roster") for place in at.role.read(rest)))
    )


def _rewrite_queue_reads(queue: Place) -> None:
    """Find the rows that each tick takes from a queue, and treat them as a source.

        first(min_(id)) <= jobs(id, _)
        jobs(id, text) <- first(id) & jobs(id, text)

    Only arrivals fill the queue, so the queue is empty at quiescence.  Then each row that it ever
    had was taken in some tick.  Unlike the steps of a cursor, these rows come in any order.
    """
    role = queue.role
    adding = [rule for rule in queue.producing_rules if rule.op in ("<=", "<+")]
    match [rule for rule in queue.producing_rules if rule not in adding]:
        case [ir.Rule(op="<-") as taking] if queue.kind == "table" and are_distinct_variables(
            taking.args
        ):
            body = _replace_literal(taking, head_as_atom(taking)).body
        case _:
            return
    if len(body) != 1 or not is_positive(atom := body[0]) or atom.at is not None or queue.cells:
        return
    first = role.places[atom.collection]
    if len(first.producing_rules) != 1 or first.kind != "scratch" or first.table:
        return
    (rule,) = first.producing_rules
    timers = [
        other
        for other in _current_tick_atoms(rule)
        if role.places[other.collection].kind == "periodic"
    ]
    rest = _replace_literal(
        rule, next((timer for timer in timers if timer.args == (ir.Wild(),)), None)
    )
    totals = [i for i, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)]
    picked = [
        arg.value if isinstance(arg, ir.Aggregate) and arg.kind.picks else arg for arg in rule.args
    ]
    read_names = [other.collection for other in _current_tick_atoms(rest)]
    if read_names != [queue.name] or len(rest.body) * len(totals) != 1:
        return
    args = _current_tick_atoms(rest)[0].args
    places = [
        args.index(picked_arg)
        for picked_arg in picked
        if isinstance(picked_arg, ir.Var) and picked_arg in args
    ]

    def is_outside(place: Place) -> bool:
        """Return whether only arrivals fill a place."""
        return place.kind in ("channel", "input") and not (
            place.table or place.producing_rules or place.facts
        )

    if (
        (rule.op == "<=" and len(places) == len(picked) and not (first.facts or first.timed))
        and are_distinct_variables([arg for arg in args if arg != ir.Wild()])
        and atom.args == tuple(taking.args[i] for i in places)
        and first.types == [queue.types[i] for i in places]
        and {*first.key, *totals} == {*first.plain}
        and all(
            any(
                is_outside(role.places[other.collection]) for other in _current_tick_atoms(addition)
            )
            for addition in adding
        )
    ):
        source = _add_join_source(
            first,
            queue,
            lambda a, b: (
                are_distinct_variables(a.args) and [*a.args] == [b.args[i] for i in places]
            ),
        )
        for place in (source, first):  # they may now have the rows of several ticks at once
            columns = tuple(replace(column, key=False) for column in place.collection.columns)
            place.collection = replace(place.collection, columns=columns)
        row = tuple(ir.Var(column.name) for column in queue.collection.columns)
        shown = replace(rule, args=tuple(row[i] for i in places), body=(ir.Atom(source.name, row),))
        first.producing_rules = [shown]
        _depend_on_table_copy(
            source, queue.key, [maker for maker in queue.producing_rules if maker.op != "<-"]
        )
