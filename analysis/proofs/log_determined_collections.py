"""Which places follow from one sequence of commands: a log, a cursor, or the shards of a log.

Logs are *shards* if one function of a key decides which of them gets a command, and no rule brings
the rows of two keys together.  The rows of a key then follow from one log.  For these rows, a
command of another log is like an empty tick.  The same holds for a cursor that has one row for each
key.  Its separate sequences are called *lanes*.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.value_encoding import carrier
from bloomish.analysis.proofs.normal_form import Place, protocol_interference, slice_of
from bloomish.analysis.proofs.protocol_promises import SUBMITTED, embedded_name, is_shipped
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import atoms_of, conjuncts, mentions, walk_expressions


def is_ordered(place: Place) -> bool:
    """Return whether a place follows from one sequence and from constants alone."""
    places = slice_of(place)
    sources = [source for source in places if source.arrives]
    sequences = {source.sequence for source in sources}
    if (
        not sources
        or "" in sequences
        or any(source.opaque or source.is_volatile for source in places)
    ):
        return False
    if any(source.lanes for source in sources):
        return keeps_cursor_lanes_apart(places)
    return len(sequences) == 1 or _are_shards(places)


def keeps_cursor_lanes_apart(places: Sequence[Place]) -> bool:
    """Return whether only one cursor feeds `places`, and no rule combines two of its lanes."""
    source, *others = (place for place in places if place.arrives)
    return not others and all(
        _keeps_keys_apart(places, {}, carrier(source.types[i]), {source: i}) for i in source.lanes
    )


def follows_a_log(place: Place) -> bool:
    """Return whether a place follows from one sequence of commands that a protocol orders."""
    sources = [source for source in slice_of(place) if source.arrives]
    if not is_ordered(place) or any(source.is_fifo_log or source.lanes for source in sources):
        return False
    return all(source.promise or source.needs[0].promise for source in sources)


class _ShardRoute(NamedTuple):
    """How a rule picks a shard: it submits `label` commands only if `choice` equals `shard`.

    The variables of the expression `choice` are renamed to 0, 1, and so on.  `types` has their
    types, and `items` has their positions in the command.
    """

    label: str
    choice: str
    types: tuple[ir.Type, ...]
    items: tuple[int, ...]
    shard: int


def _are_shards(places: Sequence[Place]) -> bool:
    """Return whether the logs in a slice are shards.

    `places[0]` is the place whose slice this is.
    """
    logs = [place for place in places if place.arrives and not place.restores]
    owners: dict[int, str] = {}
    items: dict[str, tuple[int, ...]] = {}
    choices = set()
    for log in logs:
        for route in _shard_routes(log):
            if route is None or owners.setdefault(route.shard, log.sequence) != log.sequence:
                return False
            if items.setdefault(route.label, route.items) != route.items:
                return False
            choices.add((route.choice, route.types))
    if len(choices) != 1:
        return False
    ((_, types),) = choices
    return all(
        _keeps_keys_apart(places, {label: at[i] for label, at in items.items()}, type_)
        for i, type_ in enumerate(types)
    )


def shards_of(log: Place) -> set[int | None]:
    """Return the numbers of the shards whose commands a log gets.

    None stands for commands that no route assigns to a shard.
    """
    return {route and route.shard for route in _shard_routes(log)}


def _shard_routes(log: Place) -> Iterator[_ShardRoute | None]:
    """Yield the `_ShardRoute` of each rule that submits to a log, or None if it has no route."""
    if log.promise is None or not is_shipped(log.promise) or _is_bypassed(log):
        yield None
        return
    for role in log.role.normal.roles.values():
        boxes = (role.places.get(embedded_name(log.promise, name)) for name in SUBMITTED)
        for box in filter(None, boxes):
            if box.facts or box.timed:
                yield None
            yield from (_shard_route(box, rule) for rule in box.producing_rules + box.cut_off)


def _is_bypassed(log: Place) -> bool:
    """Return whether a log may get commands that no rule has submitted."""
    if (_is_bypassed, log) not in log.role.known:
        log.role.known[_is_bypassed, log] = protocol_interference(log)
    return bool(log.role.known[_is_bypassed, log])


def _shard_route(box: Place, rule: ir.Rule) -> _ShardRoute | None:
    """Return the route of `submit((label, key, ...)) <= ... & (choice(key) == shard)`."""
    match rule.args:
        case (ir.TupleExpr((ir.Const(str(label)), *_) as command),):
            pass
        case _:
            return None
    for test in reversed([*_rule_conditions(rule)]):
        match test:
            case ir.Binary("==", choice, ir.Const(int(shard))):
                key = [
                    *dict.fromkeys(
                        expr for expr in walk_expressions(choice) if isinstance(expr, ir.Var)
                    )
                ]
                local = is_volatile(rule) or mentions(choice, ir.Here, ir.Size)
                if key and all(variable in command for variable in key) and not local:
                    items = tuple(map(command.index, key))
                    types = tuple(
                        carrier(box.role.checker.infer_variable_types(rule)[variable.name])
                        for variable in key
                    )
                    return _ShardRoute(
                        label, _shard_function_fingerprint(box, choice, key), types, items, shard
                    )
    return None


def _shard_function_fingerprint(box: Place, choice: ir.Expr, key: Sequence[ir.Var]) -> str:
    """Return a fingerprint of `choice`: equal fingerprints mean the same function of `key`.

    Two roles may have different functions with the same name.  They may be defined on different
    lines, or be made by one factory function.
    """
    names: dict[ir.Expr, ir.Expr] = {variable: ir.Var(str(i)) for i, variable in enumerate(key)}
    functions = box.role.checker.schema.functions
    called = (
        functions[expr.function] for expr in walk_expressions(choice) if isinstance(expr, ir.Call)
    )
    sources = [
        (function.path, function.span.line, box.role.name * ("<locals>" in function.path))
        for function in called
    ]
    return repr((expression_rewriting.transform_expr(choice, names.get), sources))


def _rule_conditions(rule: ir.Rule) -> Iterator[ir.Expr]:
    """Yield the conditions that hold in each match of a rule."""
    return (
        conjunct
        for literal in rule.body
        if isinstance(literal, ir.Condition)
        for conjunct in conjuncts(literal.test)
    )


def _keeps_keys_apart(
    places: Sequence[Place], items: dict[str, int], type_: ir.Type, known: Mapping[Place, int] = {}
) -> bool:
    """Return whether no rule brings the rows of two keys together.

    Each place must have a key column, and each rule must use one value in all these columns.

    `items` maps the label of a command to the position of the key in that command.  The first place
    needs no key column if it only collects events.  `known` has the key columns of the sources
    whose rows are not commands.
    """
    role = places[0].role
    columns = dict(known)
    pending = [
        (head, rule)
        for head in places
        for rule in head.rules
        if not head.constant
        and not any(place.restores for place in role.places_read_positively(rule))
    ]
    first = places[0]
    collects = first.passing and not first.cells and {*first.plain} <= {*first.key}
    collects = collects and not any(first in place.reads() for place in places)
    while pending:
        left = []
        for head, rule in pending:
            sides: list[tuple[Place, Sequence[ir.HeadArg]]] = [
                (role.places[atom.collection], atom.args) for atom in atoms_of(rule)
            ]
            sides = [side for side in sides if not side[0].constant]
            if any(place.arrives and place not in known for place, _ in sides):
                alone = len(sides) == 1
                keys = _delivered_keys(rule, sides[0][1], items) if alone else []
                sides = []
            else:
                both = (*sides, (head, rule.args))
                keys = [args[columns[place]] for place, args in both if place in columns]
                keys = [key for key in keys if isinstance(key, ir.Var) or not sides]
            if not keys:
                left.append((head, rule))
                continue
            ranks = (arg for arg in rule.args if isinstance(arg, ir.Aggregate) and arg.kind.ranks)
            if any(rank.by != keys[0] for rank in ranks):
                return False  # the rank would count the rows of other keys
            by_key = keys[0] in rule.args or not mentions(rule, ir.Aggregate)
            if not (head is first and collects and by_key):
                sides.append((head, rule.args))
            for place, args in sides:
                at = [i for i in place.key if args[i] == keys[0]]
                if not at or columns.setdefault(place, at[0]) not in at:
                    return False
        if len(left) == len(pending):
            return False
        pending = left
    # A column of another type could convert two keys to the same value.
    return all(carrier(place.types[i]) == type_ for place, i in columns.items())


def _delivered_keys(
    rule: ir.Rule, delivered: Sequence[ir.HeadArg], items: dict[str, int]
) -> list[ir.HeadArg]:
    """Return the arguments of a rule's head that hold the key of the delivered command."""
    for test in _rule_conditions(rule):
        match test:
            case ir.Binary("==", ir.Field(ir.Var() as command, 0), ir.Const(str(label))):
                negates = any(atom.negated for atom in atoms_of(rule))
                if label in items and delivered[-1] == command and not negates:
                    fields = (arg for arg in rule.args if isinstance(arg, ir.Field))
                    return [
                        field_expr
                        for field_expr in fields
                        if (field_expr.of, field_expr.place) == (command, items[label])
                    ]
    return []
