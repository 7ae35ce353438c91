"""Agreed values for `now()` and `random()` in the rules behind a log.

    lease(name, who, now() + 30) <+ acquire(_, name, who) & notin(lease(name, _, _))

Each replica has a clock of its own, so equal logs would leave different leases.  So the sender of a
command stamps it with its clock and a random seed.  Behind the log, `now()` is the greatest clock
that the log has delivered, and `random()` is a hash of the last seed and the rule's match.  Both
follow from the log alone, so the prover needs no special rule for them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, count

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    avoided_paths,
    replace_rules,
    role_of,
    with_function,
)
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
    template_columns,
    unused_variables,
)
from bloomish.analysis.coordination.facts.same_tick_joins import joined_event_sources
from bloomish.analysis.coordination.order.command_submission import FOR_SOME, LogEntrySource
from bloomish.analysis.coordination.order.downstream_rules import rules_behind_log
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import mentions
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.printer_layout import INSERTED

DRAW = "bloomish.programs.draws:agreed_draw"
BEAT = 1.0
"""The interval, in seconds, of the heartbeat commands that only advance the agreed time."""


@dataclass(frozen=True, slots=True)
class AgreedValueRules:
    """The names of a role's rules whose `now()` and `random()` take their values from the log."""

    rules: tuple[str, ...] = ()
    prefix: str = ""
    """The prefix of the names of the collections that hold the agreed values."""
    beat: LogEntrySource | None = None
    """A timer whose commands advance the agreed time.  It is needed if some rule acts on the time
    without any message."""
    apart: frozenset[str] = frozenset()
    """The entries whose rules need no agreed value."""

    def __bool__(self) -> bool:
        return bool(self.rules)


def rules_needing_agreed_values(
    inference: Inference, role: str, entries: Sequence[str]
) -> AgreedValueRules:
    """Return which rules need agreed values if these entries go through a log."""
    system = inference.system
    units = [
        rule_node
        for rule_node in rules_behind_log(system, role, entries)
        if mentions(rule_node.rule, ir.Now, ir.Random)
        and joined_event_sources(system, rule_node) <= {*entries}
        and not is_polling_rule(system, rule_node)
    ]
    taken = [collection.name for collection in system.program(role).collections]
    taken += avoided_paths()
    prefixes = chain(["agreed_"], (f"agreed{number}_" for number in count(2)))
    prefix = next(
        candidate for candidate in prefixes if not any(name.startswith(candidate) for name in taken)
    )
    beat = None
    if _may_act_on_time_alone(
        inference, [rule_node for rule_node in units if mentions(rule_node.rule, ir.Now)]
    ):
        columns = (ir.Column("number", ir.Plain("int")),)
        beat = LogEntrySource(
            "", ir.Collection(f"{prefix}beat", "periodic", columns, period=BEAT), False
        )
    names = dict.fromkeys(rule_node.rule.name for rule_node in units)
    apart = frozenset(
        entry
        for entry in entries
        if not any(
            rule_node.rule.name in names for rule_node in rules_behind_log(system, role, [entry])
        )
    )
    return AgreedValueRules(tuple(names), prefix, beat, apart)


def is_polling_rule(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule polls: it derives a one-tick row that later triggers the rule again.

    Behind a log this would deadlock.  The log would wait until that row is gone, and the row would
    stay until the next command.
    """
    queue = [(rule_node, rule_node.temporal)]
    for rule, later in queue:
        if rule.op != "<~" and not system.nodes[rule.head].persisted:
            if later and rule_node in system.readers[rule.head]:
                return True
            steps = ((reader, later or reader.temporal) for reader in system.readers[rule.head])
            queue += (step for step in steps if step not in queue)
    return False


def _may_act_on_time_alone(inference: Inference, timed: Sequence[RuleNode]) -> bool:
    """Return whether the time may change a table, an output or a send without any message."""
    system = inference.system
    queue = [*timed]
    for rule_node in queue:
        if not inference.known.lineage.is_event_triggered(rule_node):
            head = system.nodes[rule_node.head]
            if head.persisted or head.kind != "scratch":
                return True
            queue += (reader for reader in system.readers[rule_node.head] if reader not in queue)
    return False


def with_agreed_values(
    deployed: CompiledCluster,
    role: str,
    path: str,
    agreed: AgreedValueRules,
    forms: Sequence[tuple[LogEntrySource, str]],
    origin: str,
    is_queue: bool,
) -> CompiledCluster:
    """Make the rules take `now()` and `random()` from the commands of the log at `path`.

    `forms` pairs each entry with each form of its commands: "" or `FOR_SOME`.
    """
    program = role_of(deployed, role).program
    asking = [rule for rule in program.rules if rule.name in agreed.rules]
    names = {name: agreed.prefix + name for name in ("stamp", "clock", "time", "last", "seed")}
    parts: list[ir.Program] = []
    for entry, form in forms:
        # If a command is for one replica and fails there, only that replica skips it.
        # In a queue, a read that needs no time must not write one.
        if (form == FOR_SOME or is_queue) and entry.node in agreed.apart:
            continue
        items = len(template_columns(entry.collection)["row"]) + bool(form)
        label = {"entry": entry.command_labels[f"entry{form}"]}
        parts.append(instantiate_template(templates.Stamp, path, names, texts=label, skipped=items))
    if any(mentions(rule, ir.Now) for rule in asking):
        parts.append(instantiate_template(templates.AgreedTime, path, names))
    if any(mentions(rule, ir.Random) for rule in asking):
        parts.append(instantiate_template(templates.AgreedSeed, path, names))
        deployed = with_function(deployed, role, DRAW)
    collections = [collection for part in parts for collection in part.collections]
    deployed = insert_rules(
        deployed, role, collections, [rule for part in parts for rule in part.rules], origin
    )
    columns = {collection.name: collection.columns for collection in program.collections}
    addressed = {
        entry.delivered_collection(path) for entry, _ in forms if entry.collection.kind == "channel"
    }
    if not is_queue:  # the rows of a bundled message begin with the replica's address, too
        inserted = (rule for rule in program.rules if rule.origin.startswith(INSERTED))
        addressed |= {rule.head for rule in inserted if rule.args[:1] == (ir.Here(),)}
    changed = {
        rule.name: (_rule_with_agreed_values(rule, names, columns, addressed),) for rule in asking
    }
    return replace_rules(deployed, role, changed)


def _rule_with_agreed_values(
    rule: ir.Rule,
    names: Mapping[str, str],
    columns: Mapping[str, Sequence[ir.Column]],
    addressed: set[str],
) -> ir.Rule:
    """Return `rule` with `now()` and `random()` replaced by values from the log.

    `addressed` names the views whose first column is `here`.
    """
    time, seed = (next(unused_variables(rule, stem)) for stem in ("time", "seed"))
    unnamed = unused_variables(rule, "other")
    values: dict[ir.Expr, ir.Expr] = {ir.Now(): time}
    body = list(rule.body)
    more = [ir.Atom(names["time"], (time,))] * mentions(rule, ir.Now)
    if mentions(rule, ir.Random):
        match: list[ir.Expr] = [ir.Const(rule.name)]
        for number, part in enumerate(body):
            if mentions(part, ir.Random):
                continue
            if isinstance(part, ir.Each):
                body[number] = part = replace(part, items=_name_wildcards(part.items, unnamed))
                match += part.items
            elif is_positive(part):
                # Name each `_`, so that two rows get different random numbers even if they differ
                # only in an ignored column.
                args = list(part.args)
                for place, column in enumerate(columns[part.collection]):
                    if not isinstance(column.type, ir.Lattice) and (
                        place or part.collection not in addressed
                    ):
                        (args[place],) = _name_wildcards([args[place]], unnamed)
                        match.append(args[place])
                body[number] = replace(part, args=tuple(args))
        parts = (
            expression_rewriting.transform_expr(value, _clock_substitution(values))
            for value in dict.fromkeys(match)
        )
        values[ir.Random()] = ir.Call("agreed_draw", (seed, ir.TupleExpr(tuple(parts))))
        more.append(ir.Atom(names["seed"], (seed,)))
    return replace(
        rule,
        args=tuple(
            expression_rewriting.transform_head_arg(arg, _clock_substitution(values))
            for arg in rule.args
        ),
        body=(
            *(
                expression_rewriting.transform_literal(part, _clock_substitution(values))
                for part in body
            ),
            *more,
        ),
        span=replace(rule.span, text=""),
    )


def _name_wildcards(args: Iterable[ir.Expr], unnamed: Iterator[ir.Var]) -> tuple[ir.Expr, ...]:
    """Return arguments with a new variable in place of each `_`."""

    def name(part: ir.Expr) -> ir.Expr | None:
        return next(unnamed) if isinstance(part, ir.Wild) else None

    return tuple(expression_rewriting.transform_expr(arg, name) for arg in args)


def _clock_substitution(values: Mapping[ir.Expr, ir.Expr]) -> expression_rewriting.Change:
    return lambda part: values.get(part) if isinstance(part, (ir.Now, ir.Random)) else None
