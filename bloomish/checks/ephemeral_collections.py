"""Which collections and rules are ephemeral: their rows exist for one tick only.

The rows of an ephemeral rule are events: an output shows them, and a channel sends them, at each
tick that derives them.  Other rules fill views, or send their rows as long as they are derived.
"""

from bloomish import ir
from bloomish.ir.declaration_lookup import Schema, schema_of
from bloomish.ir.memoization import once_per_program
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import mentions

SOURCES = frozenset({"channel", "input", "periodic"})
VIEWS = frozenset({"scratch", "output", "invariant", "eventually"})


def is_volatile(rule: ir.Rule) -> bool:
    """Return whether the rule uses the clock, the tick's number or chance."""
    return mentions(rule, ir.Now, ir.TickNumber, ir.Random)


def _reads_any(rule: ir.Rule, collections: frozenset[str] | set[str]) -> bool:
    return any(is_positive(literal) and literal.collection in collections for literal in rule.body)


def ephemeral_collections(program: ir.Program | Schema) -> frozenset[str]:
    """Return the names of the ephemeral collections.

    These are channels, inputs, periodics, and views that an ephemeral `<=` or `<+` rule feeds.
    """
    return _compute_ephemeral(program if isinstance(program, ir.Program) else program.program)


@once_per_program
def _compute_ephemeral(program: ir.Program) -> frozenset[str]:
    kinds = {collection.name: collection.kind for collection in program.collections}
    ephemeral = {name for name, kind in kinds.items() if kind in SOURCES}
    readers: dict[str, list[ir.Rule]] = {}
    work = list(ephemeral)
    for rule in program.rules:
        if rule.op not in ("<=", "<+") or kinds[rule.head] not in VIEWS:
            continue
        if rule.head not in ephemeral and is_volatile(rule):
            ephemeral.add(rule.head)
            work.append(rule.head)
        for literal in rule.body:
            if is_positive(literal):
                readers.setdefault(literal.collection, []).append(rule)
    while work:
        for rule in readers.get(work.pop(), ()):
            if rule.head not in ephemeral:
                ephemeral.add(rule.head)
                work.append(rule.head)
    return frozenset(ephemeral)


def is_ephemeral(
    program: ir.Program | Schema, rule: ir.Rule, ephemeral: frozenset[str] | None = None
) -> bool:
    """Return whether a rule is volatile or reads an ephemeral collection.

    A caller with many rules passes `ephemeral_collections(program)` as `ephemeral`.
    """
    known = ephemeral_collections(program) if ephemeral is None else ephemeral
    return _reads_any(rule, known) or is_volatile(rule)


def output_views(program: ir.Program | Schema) -> frozenset[str]:
    """Return the outputs that are views: derived from state alone.  All others hand over events."""
    schema = schema_of(program)
    outputs = frozenset(
        collection.name for collection in schema.program.collections if collection.kind == "output"
    )
    return outputs - ephemeral_collections(schema)


@once_per_program
def has_standing_sends(program: ir.Program) -> bool:
    """Return whether a program repeats messages for as long as rules derive them.

    Durable channels do not need this: they repeat each message until it is acknowledged.
    """
    ephemeral = ephemeral_collections(program)
    durable = {
        collection.name
        for collection in program.collections
        if collection.kind == "channel" and collection.durable
    }
    return any(
        rule.op == "<~" and rule.head not in durable and not is_ephemeral(program, rule, ephemeral)
        for rule in program.rules
    )


@once_per_program
def has_multi_tick_state(program: ir.Program) -> bool:
    """Return whether a rule leaves a row in memory for the next tick, as in `step(x) <+ order(x)`.

    A crash between the two ticks would lose it.  So a node commits such ticks together.  Protocols
    repeat their own steps after a crash, and do not count.
    """
    kinds = {collection.name: collection.kind for collection in program.collections}
    protocols = tuple(f"{guard.scope}." if guard.scope else "" for guard in program.guards)
    return any(
        rule.op == "<+" and kinds[rule.head] == "scratch" and not rule.name.startswith(protocols)
        for rule in program.rules
    )


def multi_tick_command_collections(program: ir.Program) -> list[str]:
    """Return the collections that have rows while a command of a log takes effect in steps.

    A node goes on until they are empty, so that it never commits half of a command.
    """
    names = {collection.name for collection in program.collections}
    scopes = sorted({guard.scope for guard in program.guards})
    pairs = [(f"{scope}.deliver", f"{scope}.changing") for scope in scopes]
    return [name for pair in pairs if names.issuperset(pair) for name in pair]
