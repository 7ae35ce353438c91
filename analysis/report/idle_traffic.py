"""What an idle cluster sends, if that grows with a table.

Two kinds of rules send such rows for ever: those that a timer fires, and standing rules whose
receiver does not absorb repetitions.  A rule that an answer can end is no such rule.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.shipped_programs import is_shipped
from bloomish.checks.absorbed_channels import absorbed_channels
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.text import rule_text
from bloomish.ir.walk import variables_of
from bloomish.lattices.value_sizes import has_few_values, is_unbounded

ONLY_MERGE = (
    "let the receiver only copy or merge these rows into tables from which nothing is deleted, and "
    "read `now()` only with an event; or acknowledge each row, and add `notin(acknowledged(...))`"
)


@dataclass(frozen=True, slots=True)
class IdleTraffic:
    """A rule that sends the rows of `table` on `channel`, although nothing changes."""

    span: ir.Span
    channel: str
    table: str
    text: str
    fix: str


def idle_traffic(deployment: ir.Deployment) -> Iterator[IdleTraffic]:
    """Yield the user's rules that send a whole table again and again."""
    system = AnalysisGraph(deployment)
    for send in system.units:
        program = system.program(send.role)
        if send.op != "<~" or send.rule.origin or is_shipped(send.rule.span, program):
            continue
        channel = system.nodes[send.head].collection
        timers = _timers_that_fire(system, send)
        is_absorbed = _is_absorbed(system, send.head)
        is_standing = not (channel.durable or is_ephemeral(program, send.rule))
        if not (timers or (is_standing and not is_absorbed)):
            continue
        table = next(_large_tables_sent(system, send), None)
        if table is None or _may_end(system, send, table):
            continue
        name = system.nodes[table].collection.name
        when = f"whenever {timers[0]} fires" if timers else "every few seconds"
        text = f"sends all of {name} on {send.head} {when}, even if nothing has changed"
        fixes = [_without_timer(system, send)] if timers else []
        fixes += [] if is_absorbed or channel.durable else [ONLY_MERGE]
        yield IdleTraffic(send.rule.span, send.head, table, text, "; and ".join(fixes))


def _with_views(system: AnalysisGraph, rule: RuleNode) -> list[RuleNode]:
    """Return a rule, and the rules of the scratches that it needs."""
    rules = [rule]
    for reader in rules:  # the list grows while it is read
        views = (
            atom.node for atom in reader.positives if system.nodes[atom.node].kind == "scratch"
        )
        rules += (one for view in views for one in system.producers[view] if one not in rules)
    return rules


def _timers_that_fire(system: AnalysisGraph, send: RuleNode) -> list[str]:
    """Return the timers that a rule reads, or none if it also needs a message or an input."""
    rules = _with_views(system, send)
    read = [system.nodes[atom.node] for rule in rules for atom in rule.positives]
    if any(node.kind in ("channel", "input") for node in read):
        return []
    return [node.collection.name for node in read if node.kind == "periodic"]


def _is_absorbed(system: AnalysisGraph, channel: str) -> bool:
    declared = system.nodes[channel].collection
    receivers = [system.program(reader.role) for reader in system.readers[channel]]
    wire = declared.wire or declared.name
    return bool(receivers) and all(wire in absorbed_channels(one) for one in receivers)


def _large_tables_sent(
    system: AnalysisGraph, rule: RuleNode, path: frozenset[str] = frozenset()
) -> Iterator[str]:
    """Yield the tables with whose size the rows of a rule grow."""
    written = [arg for arg in rule.rule.args if not isinstance(arg, ir.Aggregate)]
    if rule.aggregates:  # a computed group, as in a tree of digests, may cover many rows
        written = [arg for arg in written if isinstance(arg, ir.Var)]
    whole = [*written, *(part.source for part in rule.body if isinstance(part, ir.Each))]

    def tables(atom: BodyAtom, sent: set[str]) -> list[str]:
        node = system.nodes[atom.node]
        is_large = (
            arg in whole and is_unbounded(column.type)
            if isinstance(column.type, ir.Lattice)
            else (column.key or not node.keys)
            and not (has_few_values(column.type) or sent.isdisjoint(variables_of(arg)))
            for arg, column in zip(atom.atom.args, node.columns, strict=True)
        )
        if node.id in path or not any(is_large):
            return []
        producers = system.producers[node.id]
        if node.kind == "scratch":
            inner = path | {node.id}
            return [table for one in producers for table in _large_tables_sent(system, one, inner)]
        return [node.id] if node.kind == "table" and producers else []

    sent = {name for arg in written for name in variables_of(arg)}
    small = [atom for atom in rule.positives if not tables(atom, sent)]
    sent -= {name for atom in small for name in variables_of(atom.atom)}  # a join limits these
    for atom in rule.positives:
        yield from tables(atom, sent)


def _may_end(system: AnalysisGraph, send: RuleNode, table: str) -> bool:
    """Return whether an answer or a timer can delete a rule's rows, or add what it negates."""
    effects = system.downstream_collections([send.head]) - {send.head}
    answers = [id for id in effects if system.nodes[id].kind == "channel"]
    timers = [id for id, node in system.nodes.items() if node.kind == "periodic"]
    ending = system.downstream_collections([*answers, *timers], lambda rule: rule.op != "<~")
    negated = [atom for rule in _with_views(system, send) for atom in rule.negatives]
    deleting = [atom for rule in system.producers[table] if rule.op == "<-" for atom in rule.uses]
    return any(atom.node in ending and atom.node != table for atom in (*negated, *deleting))


def _without_timer(system: AnalysisGraph, send: RuleNode) -> str:
    """Return the advice to send by a standing rule, with that rule if it is evident."""
    advice = "leave out the timer, so that each row is sent once, and again after a restart"
    timers = [one.atom for one in send.positives if system.nodes[one.node].kind == "periodic"]
    rule = replace(send.rule, body=tuple(part for part in send.rule.body if part not in timers))
    numbers = {name for timer in timers for name in variables_of(timer)}
    used = (name for part in (*rule.args, *rule.body) for name in variables_of(part))
    if is_ephemeral(system.program(send.role), rule) or not numbers.isdisjoint(used):
        return advice
    return f"{advice}: `{rule_text(rule)}`"
