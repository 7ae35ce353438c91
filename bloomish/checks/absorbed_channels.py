"""The channels on which a repeated row has no effect.  Their receiver *absorbs* repetitions.

The rules of such a channel only copy its rows into tables that never shrink.  They may filter the
rows, and pass them through scratches.  They only merge a lattice value, so that its parts have the
same effect as the whole.  What matches no pattern here keeps its repetitions.  So do the channels
of logs and services, whose own rules end each standing send.
"""

from collections import defaultdict
from collections.abc import Mapping, Set

from bloomish import ir
from bloomish.checks.empty_tick_detection import filled_only_by_arrivals, rules_needing_empty_tick
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral, is_volatile
from bloomish.checks.local_queues import local_queues, without_local_queues
from bloomish.ir.inserted_waits import outermost_path
from bloomish.ir.memoization import once_per_program
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, variables_of, walk_expressions

FETCHED = "-fetched"
"""After the name of a table, this names the channel that brings rows fetched from a peer."""


@once_per_program
def absorbed_channels(program: ir.Program) -> frozenset[str]:
    """Return the wire names of the channels on which a node of this program absorbs repetitions."""
    if program.notation == "dedalus" or program.service is not None:
        return frozenset()
    program = without_local_queues(program)
    logs = log_prefixes_with_timers(program)
    declared = {collection.name: collection for collection in program.collections}
    shrinking = {rule.head for rule in program.rules if rule.op in ("<-", "<+-")}
    readers = defaultdict[str, list[ir.Rule]](list)
    for rule in program.rules:
        for atom in atoms_of(rule):
            readers[atom.collection].append(rule)

    def is_only_kept(name: str, path: frozenset[str]) -> bool:
        return name not in path and all(
            _only_copies(rule, declared) and is_kept(rule, path | {name}) for rule in readers[name]
        )

    def is_kept(rule: ir.Rule, path: frozenset[str]) -> bool:
        kind = declared[rule.head].kind
        if kind == "scratch":
            return rule.op == "<=" and is_only_kept(rule.head, path)
        return kind == "table" and rule.head not in shrinking

    found = frozenset(
        channel.wire or channel.name
        for channel in program.collections
        if channel.kind == "channel" and not (channel.durable or channel.loss)
        if readers[channel.name] and not channel.name.startswith(logs)
        if not channel.name.endswith(FETCHED)
        if is_only_kept(channel.name, frozenset())
    )
    return frozenset() if found and _notices_ticks(program) else found


@once_per_program
def repeated_channels(program: ir.Program) -> frozenset[str]:
    """Return the wire names of the plain channels on which a program has standing sends."""
    ephemeral = ephemeral_collections(program)
    sending = (rule for rule in program.rules if rule.op == "<~")
    names = {rule.head for rule in sending if not is_ephemeral(program, rule, ephemeral)}
    return frozenset(
        channel.wire or channel.name
        for channel in program.collections
        if channel.name in names and not (channel.durable or channel.loss)
    )


def remaining_names(program: ir.Program, names: frozenset[str], lost: Set[str]) -> frozenset[str]:
    """Return the absorbed channels that are left after a node has rejected some rows.

    `lost` has the name or the wire name of each row's collection, or "" if that is unknown.
    """
    wires = {collection.wire for collection in program.collections if collection.name in lost}
    is_unknown = "" in lost or not local_queues(program).isdisjoint(map(outermost_path, lost))
    return frozenset() if is_unknown else names - wires - lost


def log_prefixes_with_timers(program: ir.Program) -> tuple[str, ...]:
    """Return how the names begin that belong to an embedded log with a timer of its own."""
    timers = [one.name for one in program.collections if one.kind == "periodic"]
    prefixes = {f"{guard.scope}." for guard in program.guards if guard.ordered}
    return tuple(one for one in prefixes if any(timer.startswith(one) for timer in timers))


def _notices_ticks(program: ir.Program) -> bool:
    """Return whether a tick can have an effect although nothing new has arrived.

    Each repetition causes a tick, so repetitions may be the only clock of such a node.  A log has
    its own clock, so what it delivers counts as an arrival.
    """
    ephemeral = ephemeral_collections(program)
    logs = log_prefixes_with_timers(program)
    of_logs = {name for name in ephemeral if name.startswith(logs)}
    events = filled_only_by_arrivals(program, "<=", "<+", given=of_logs)
    kinds = {collection.name: collection.kind for collection in program.collections}
    protocols = tuple(f"{guard.scope}." for guard in program.guards)
    waiting = rules_needing_empty_tick(program)
    for rule in program.rules:
        if any(is_positive(literal) and literal.collection in events for literal in rule.body):
            continue
        is_shown = rule.op == "<~" or kinds[rule.head] in ("output", "invariant")
        if is_volatile(rule) or (is_shown and is_ephemeral(program, rule, ephemeral)):
            return True
        if waiting.get(rule.name, ()) is None and not rule.head.startswith(protocols):
            return True
    return False


def _only_copies(rule: ir.Rule, declared: Mapping[str, ir.Collection]) -> bool:
    """Return whether a rule derives its rows from nothing but the one row that it reads."""
    atoms = atoms_of(rule)
    if len(atoms) != 1 or atoms[0].negated or is_volatile(rule):
        return False
    expressions = walk_expressions(rule)
    reads_roster = any(isinstance(one, ir.Size) and isinstance(one.of, str) for one in expressions)
    if reads_roster or mentions(rule, ir.Aggregate, ir.Call):
        return False
    lattices: dict[str, ir.Type] = {}
    plain = set[str]()
    for arg, column in zip(atoms[0].args, declared[atoms[0].collection].columns, strict=True):
        if not isinstance(column.type, ir.Lattice):
            plain.update(variables_of(arg))
        elif isinstance(arg, ir.Var) and arg.name not in lattices:
            lattices[arg.name] = column.type
        elif not isinstance(arg, ir.Wild):
            return False
    for literal in rule.body:
        if isinstance(literal, ir.Each) and _is_set(literal.source, lattices):
            plain.update(*map(variables_of, literal.items))
        elif not isinstance(literal, ir.Atom):
            plain.update(variables_of(literal))
    written = zip(rule.args, declared[rule.head].columns, strict=True)
    return plain.isdisjoint(lattices) and all(
        _is_merged(arg, column.type, lattices) for arg, column in written
    )


def _is_set(value: ir.Expr, lattices: Mapping[str, ir.Type]) -> bool:
    type_ = lattices.get(value.name) if isinstance(value, ir.Var) else None
    return isinstance(type_, ir.Lattice) and type_.name == "SetUnion"


def _is_merged(value: ir.HeadArg, type_: ir.Type, lattices: Mapping[str, ir.Type]) -> bool:
    """Return whether a column of this type merges each of the `lattices` that a value mentions."""
    if lattices.keys().isdisjoint(variables_of(value)):
        return True
    match value, type_:
        case ir.Var(name), _:
            return lattices[name] == type_
        case ir.MapExpr(items), ir.Lattice("MapUnion", (_, inner)):
            return all(
                lattices.keys().isdisjoint(variables_of(key)) and _is_merged(item, inner, lattices)
                for key, item in items
            )
    return False
