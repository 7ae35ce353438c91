"""`refuse` and `refused` of a channel.

The IR has no node for them.  `debit.refuse("no money") <= debit(_, a, n) & poor(a, n)` becomes

    debit.refuse(to, a, n, 1, "no money") <= debit(to, a, n) & poor(a, n)
    debit.refused(to, a, n, "no money") <= debit.refuse(to, a, n, 1, "no money")
    debit.accepted(to, a, n) <= debit(to, a, n) & notin(debit.refuse(to, a, n, _, _))

All other rules read `debit.accepted` in place of `debit`.  So a `refuse` rule that reads a view of
the channel gets a copy of that view, which has all rows.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from os.path import commonprefix

from bloomish import ir
from bloomish.checks.ephemeral_collections import VIEWS
from bloomish.ir.channel_refusals import accepted_of, matches_of, refuse_rules, refused_of
from bloomish.ir.errors import ProgramError
from bloomish.ir.expression_rewriting import transform_literal, with_renamed_reads
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions

_STR = ir.Plain("str")


def written_parts(channel: str, columns: Sequence[ir.Column]) -> dict[str, ir.Collection]:
    """Return `refuse` and `refused` of a channel, as a class body sees them."""
    row = _row_columns(columns)
    reason = ir.Column(_unused("reason", {column.name for column in row}), _STR)
    return {
        "refuse": ir.Collection(matches_of(channel), "scratch", (ir.Column("reason", _STR),)),
        "refused": ir.Collection(refused_of(channel), "scratch", (*row, reason)),
    }


def with_refusals_rewritten(program: ir.Program) -> ir.Program:
    """Return a program in which no written `refuse` is left.  Raise ProgramError for a mistake."""
    for channel in _channels_with(program, _has_written_parts):
        program = _rewrite(program, channel)
    return program


def with_refusals_as_written(program: ir.Program) -> ir.Program:
    """Undo the rewriting, unless coordination has changed its result."""
    written = program
    for channel in reversed(_channels_with(program, _is_rewritten)):
        written = _undo(written, channel)
    if written is program:
        return program
    try:
        again = with_refusals_rewritten(written)
    except ProgramError:
        return program
    return written if {*again.rules} == {*program.rules} else program


def written_part_names(program: ir.Program) -> set[str]:
    """Return the parts of channels that a class body names without declaring them."""
    channels = (channel.name for channel in _channels_with(program, _has_written_parts))
    return {name for channel in channels for name in (matches_of(channel), refused_of(channel))}


def _channels_with(
    program: ir.Program, test: Callable[[str, Mapping[str, ir.Collection]], bool]
) -> list[ir.Collection]:
    declared = {collection.name: collection for collection in program.collections}
    channels = (one for one in program.collections if one.kind == "channel")
    return [channel for channel in channels if test(channel.name, declared)]


def _has_written_parts(channel: str, declared: Mapping[str, ir.Collection]) -> bool:
    return matches_of(channel) in declared and len(declared[matches_of(channel)].columns) == 1


def _is_rewritten(channel: str, declared: Mapping[str, ir.Collection]) -> bool:
    return matches_of(channel) in declared and not _has_written_parts(channel, declared)


def _rewrite(program: ir.Program, channel: ir.Collection) -> ir.Program:
    name = channel.name
    _check_uses(program, channel)
    refusing = refuse_rules(program, name)
    span = replace(refusing[0].span, text="") if refusing else channel.span
    declared = {collection.name: collection for collection in program.collections}
    *row, reason = declared[refused_of(name)].columns
    rank = ir.Column(_unused("rule", {column.name for column in row}), ir.Plain("int"))
    views = {matches_of(name): (*row, rank, reason), refused_of(name): (*row, reason)}
    rules = [*program.rules]
    if refusing:
        shared = _views_between(program, name, refusing)
        copies = {view: _copy_of(view, name) for view in shared}
        views |= {copies[view]: declared[view].columns for view in shared}
        views[accepted_of(name)] = (*row,)
        accepted = {name: accepted_of(name)}
        rules = [
            _with_row(with_renamed_reads(rule, copies), name, refusing.index(rule) + 1)
            if rule in refusing
            else with_renamed_reads(rule, accepted)
            for rule in program.rules
        ]
        rules += (
            replace(
                with_renamed_reads(rule, copies if rule.op == "<=" else accepted),
                name=f"{copy}_{number}",
                head=copy,
                span=replace(rule.span, text=""),
            )
            for view, copy in copies.items()
            for number, rule in enumerate((one for one in program.rules if one.head == view), 1)
        )
        rules += _outcome_rules(name, [ir.Var(column.name) for column in (*row, reason)], refusing)
    declared |= {view: ir.Collection(view, "scratch", views[view], span=span) for view in views}
    return replace(program, collections=tuple(declared.values()), rules=tuple(rules))


def _outcome_rules(
    channel: str, variables: Sequence[ir.Var], refusing: Sequence[ir.Rule]
) -> Iterator[ir.Rule]:
    """Yield the rules of `accepted` and `refused`.  The first matching rule gives the reason."""
    *row, any_reason = variables

    def no_match(rank: ir.Expr) -> ir.Atom:
        return ir.Atom(matches_of(channel), (*row, rank, ir.Wild()), negated=True)

    spans = [replace(rule.span, text="") for rule in refusing]
    head = accepted_of(channel)
    body = (ir.Atom(channel, (*row,)), no_match(ir.Wild()))
    yield ir.Rule(f"{head}_1", head, (*row,), "<=", body, span=spans[0])
    head = refused_of(channel)
    for rank, (rule, span) in enumerate(zip(refusing, spans, strict=True), 1):
        reason = rule.args[0] if isinstance(rule.args[0], ir.Const) else any_reason
        has_one_reason = variables_of(rule.args[0]) <= variables_of(_row_atom(rule, channel))
        first = reason if has_one_reason else ir.Aggregate("min", reason)
        match = ir.Atom(matches_of(channel), (*row, ir.Const(rank), reason))
        earlier = (no_match(ir.Const(other)) for other in range(1, rank))
        yield ir.Rule(f"{head}_{rank}", head, (*row, first), "<=", (match, *earlier), span=span)


def _with_row(rule: ir.Rule, channel: str, rank: int) -> ir.Rule:
    """Return a `refuse` rule whose head also has the refused row, and the rule's rank."""
    atom = _row_atom(rule, channel)
    used = variables_of(rule)
    row = tuple(
        ir.Var(_unused(f"column_{place}", used)) if isinstance(arg, ir.Wild) else arg
        for place, arg in enumerate(atom.args)
    )
    body = tuple(replace(atom, args=row) if part is atom else part for part in rule.body)
    return replace(rule, args=(*row, ir.Const(rank), *rule.args), body=body)


def _without_row(rule: ir.Rule) -> ir.Rule:
    """Undo `_with_row`."""
    added = {ir.Var(name) for name in variables_of(rule) if name.startswith("column_")}
    rule = replace(rule, args=rule.args[-1:])
    uses = Counter[object](part for part in walk_expressions(rule) if part in added)

    def unnamed(part: ir.Expr) -> ir.Expr | None:
        return ir.Wild() if uses[part] == 1 else None

    body = (transform_literal(one, unnamed) if is_positive(one) else one for one in rule.body)
    return replace(rule, body=tuple(body))


def _undo(program: ir.Program, channel: ir.Collection) -> ir.Program:
    name = channel.name
    known = {one.name for one in program.collections}
    originals = {_copy_of(view, name): view for view in known if _copy_of(view, name) in known}
    originals[accepted_of(name)] = name
    parts = {part.name: part for part in written_parts(name, channel.columns).values()}
    kept = (one for one in program.collections if one.name not in originals)
    rules = (
        _without_row(rule) if rule.head == matches_of(name) else rule
        for rule in program.rules
        if rule.head not in (*originals, refused_of(name))
    )
    return replace(
        program,
        collections=tuple(parts.get(one.name, one) for one in kept),
        rules=tuple(with_renamed_reads(rule, originals) for rule in rules),
    )


def _copy_of(view: str, channel: str) -> str:
    """Return the name of a view's copy.  If `use` puts a path before all three, it still fits."""
    steps = channel.split(".")
    shared = len(commonprefix([view.split(".")[:-1], steps[:-1]]))
    return f"{view}.with_all_{'_'.join(steps[shared:])}"


def _views_between(program: ir.Program, channel: str, refusing: Sequence[ir.Rule]) -> list[str]:
    """Return the views through which a channel's rows reach its `refuse` rules within a tick."""
    instant = [rule for rule in program.rules if rule.op == "<=" and rule not in refusing]
    edges = [(atom.collection, rule.head) for rule in instant for atom in atoms_of(rule)]
    read = {atom.collection for rule in refusing for atom in atoms_of(rule)}
    after = reachable_from(
        (channel, refused_of(channel)), lambda name: (head for one, head in edges if one == name)
    )
    before = reachable_from(read, lambda name: (one for one, head in edges if head == name))
    between = {*after} & {*before}
    kinds = {collection.name: collection.kind for collection in program.collections}
    for rule in instant:
        if rule.head in between and kinds[rule.head] == "table":
            if any(atom.collection in after for atom in atoms_of(rule)):
                raise ProgramError(
                    rule.span,
                    f"`{channel}` changes `{rule.head}` with `<=`, but its `refuse` rules must "
                    "see that table as it was before",
                    "write `<+`",
                    code="NET10",
                )
    if refused_of(channel) in between:
        raise _error(refusing[0], f"a `refuse` rule depends on `{refused_of(channel)}`", channel)
    return [name for name, kind in kinds.items() if name in between and kind in VIEWS]


def _check_uses(program: ir.Program, channel: ir.Collection) -> None:
    name = channel.name
    merges = any(isinstance(column.type, ir.Lattice) for column in channel.columns)
    for rule in program.rules:
        read = [atom.collection for atom in atoms_of(rule)]
        if matches_of(name) in read:
            fix = f"read `{refused_of(name)}`, which has each refused row and its reason"
            raise ProgramError(rule.span, f"`{matches_of(name)}` in a body", fix, code="NET09")
        if merges and {matches_of(name), refused_of(name)} & {rule.head, *read}:
            what = f"the rows of `{name}` merge in a lattice column, so none can be refused alone"
            raise ProgramError(rule.span, what, "give that column a plain type", code="NET09")
        if rule.head == refused_of(name):
            raise _error(rule, f"only `refuse` rules derive `{rule.head}`", name)
        if rule.head != matches_of(name):
            continue
        if rule.op != "<=" or isinstance(rule.args[0], ir.Aggregate):
            raise _error(rule, "a `refuse` rule takes `<=`, and a text as its reason", name)
        if sum(is_positive(part) and part.collection == name for part in rule.body) != 1:
            raise _error(rule, f"a `refuse` rule must read one row of `{name}`", name)


def _error(rule: ir.Rule, what: str, channel: str) -> ProgramError:
    fix = f'write `{matches_of(channel)}("reason") <= {channel}(...) & ...`'
    return ProgramError(rule.span, what, fix, code="NET09")


def _row_atom(rule: ir.Rule, channel: str) -> ir.Atom:
    return next(part for part in rule.body if is_positive(part) and part.collection == channel)


def _row_columns(columns: Iterable[ir.Column]) -> tuple[ir.Column, ...]:
    return tuple(ir.Column(column.name, column.type) for column in columns)


def _unused(name: str, taken: Set[str]) -> str:
    return _unused(f"{name}_", taken) if name in taken else name
