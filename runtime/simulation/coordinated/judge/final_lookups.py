"""A row that leads to a final output waits for each table that it looks up.

If it has waited, it would have the same results if it arrived again, after all other rows.  So the
judge gives each such row, and each firing of a timer, to the latest state of its node.  The one
exception is a table that the row changes itself, by what it finds there or at the key that it looks
up.
"""

from collections.abc import Iterator, Set
from functools import cache, partial
from itertools import product

from bloomish import ir
from bloomish.ir.walk import atoms_of, mentions, variables_of
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    ObservedMessage,
    make_message,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step, TickEffect
from bloomish.runtime.simulation.coordinated.judge.triggered_rules import OriginalRules

MOST_STEPS = 300
"""How many steps of a node are repeated.  The earliest ones are the likeliest to be too early."""


def find_early_results(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the results that a row would no longer have."""
    for step, results, later in _repeat_steps(run):
        for result in sorted(results - later, key=str)[:1]:
            text = f"{step.messages[0]} has led to it, before the rows that it must wait for"
            yield Deviation("not final:", step.node.name, result.wire, result.values, text)


def find_missed_results(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the results that a row would have now, and that its node has not had so far."""
    for step, results, later in _repeat_steps(run):
        node = step.node
        for result in sorted(later - results, key=str):
            if not any(result in _results_of(node, other.effect) for other in node.steps):
                text = f"{step.messages[0]} leads to it, if it waits for the rows that it looks up"
                yield Deviation("lost:", node.name, result.wire, result.values, text)
                return


def find_flushed_results(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the final rows that a timer shows only if all rows arrive before its first firing."""
    for node in run.nodes.values():
        finals = {name for name, output in node.rules.declared.items() if output.final}
        if node.restarts or not finals:
            continue
        firings = {step.messages[0].wire: step for step in node.steps if step.is_firing}
        for timer, firing in firings.items():
            outputs = {name for name in finals if _joins_a_flush(node.rules, name, timer)}
            if not outputs:
                continue
            units = [step.rows for step in node.steps if not step.is_firing]
            trial = node.try_message(node.steps[0].before, node.time, firing.rows, [(), *units])
            shown = trial[1].shown if trial else set()
            for name, row in sorted(shown, key=str):
                if name in outputs and row not in node.observed.outputs(name):
                    text = f"{timer} shows it, if it waits for the rows that it joins"
                    yield Deviation("lost:", node.name, name, row, text)


def _joins_a_flush(rules: OriginalRules, output: str, timer: str) -> bool:
    """Return whether a timer shows a plain join of a table that it empties with one that grows."""
    lookups = _rules_for(rules, {output}, timer)
    tables = set[str]().union(*map(rules.reads, lookups)).intersection(rules.tables)
    flushed = {writer.head for writer in rules.writers(timer) if writer.op == "<-"}
    fired = rules.rules_fired_by(timer)
    others = (rule for rule in rules.program.rules if rule.head in tables and rule not in fired)
    numbers = (atom for rule in fired for atom in atoms_of(rule) if atom.collection == timer)
    if any(map(rules.is_competing, others)) or any(map(variables_of, numbers)):
        return False
    is_timed = any(mentions(rule, ir.Now) for rule in rules.program.rules)
    return bool(tables & flushed and tables - flushed) and not is_timed


def _repeat_steps(
    run: TaggedRun,
) -> Iterator[tuple[Step, set[ObservedMessage], set[ObservedMessage]]]:
    """Yield each step that must wait, with its results then and now."""
    goals = _goals_of(run)
    if not goals:
        return
    for node in run.nodes.values():
        must_wait = cache(partial(_must_wait, node.rules, goals))
        restart = max(node.restarts, default=-1)
        steps = [
            step
            for step in node.steps
            if step.seen.number > restart and len(step.rows) == 1
            if must_wait(step.messages[0].wire)
        ]
        for step in steps[:MOST_STEPS]:
            earlier = node.try_message(step.before, step.seen.time, step.rows)
            later = node.try_message(node.state, step.seen.time, step.rows)
            if earlier and later:
                then, now = (
                    {result for result in _results_of(node, taken) if result.wire in goals}
                    for _, taken in (earlier, later)
                )
                yield step, then, now


def _results_of(node: SerialNode, effect: TickEffect) -> set[ObservedMessage]:
    """Return the events, and the messages that no standing rule repeats."""
    sent = {message for message in effect.sent if message.wire not in node.rules.standing_wires}
    return sent | {make_message(node.name, name, row) for name, row in effect.shown}


def _goals_of(run: TaggedRun) -> set[str]:
    """Return the final outputs, and the channels whose rows lead to them without a table."""
    roles = {node.rules for node in run.nodes.values()}
    goals = [name for rules in roles for name, output in rules.declared.items() if output.final]
    for goal in goals:  # the list grows while it is read
        for rules in roles:
            unknown = rules.sources.keys() - set(goals)
            channels = (wire for wire in unknown if rules.sources[wire].kind == "channel")
            goals += [wire for wire in channels if _rules_for(rules, {goal}, wire)]
    return set(goals)


def _rules_for(rules: OriginalRules, goals: Set[str], wire: str) -> list[ir.Rule]:
    """Return the rules by which a row of a source derives a row of some goal."""
    fired = rules.rules_fired_by(wire)
    return [rule for rule in fired if wire_name(rules.declared[rule.head]) in goals]


def _must_wait(rules: OriginalRules, goals: Set[str], wire: str) -> bool:
    """Return whether a row looks up tables for some goal, and takes no turns at any of them."""
    lookups = _rules_for(rules, goals, wire)
    tables = set[str]().union(*map(rules.reads, lookups)).intersection(rules.tables)
    writers = rules.writers(wire)
    following = rules.tables_that_follow({writer.head for writer in writers})
    if not tables or tables & following:
        return False
    source = rules.sources[wire].name
    return all(
        writer.head not in rules.reads(writer) and _has_other_key(rules, source, writer, lookup)
        for writer, lookup in product(writers, lookups)
        if writer.head in rules.reads(lookup)
    )


def _has_other_key(rules: OriginalRules, source: str, writer: ir.Rule, lookup: ir.Rule) -> bool:
    """Return whether a rule plainly looks up another key than the one that a writer changes."""
    atoms = [atom for atom in atoms_of(lookup) if atom.collection == writer.head]
    written = [_origin_of(term, writer, source) for term in rules.key_of(writer.head, writer.args)]

    def differs(atom: ir.Atom) -> bool:
        read = (_origin_of(term, lookup, source) for term in rules.key_of(writer.head, atom.args))
        pairs = zip(written, read, strict=True)
        return any(None not in pair and pair[0] != pair[1] for pair in pairs)

    return bool(atoms) and all(map(differs, atoms))


def _origin_of(term: ir.HeadArg, rule: ir.Rule, source: str) -> object:
    """Return the column of the source that a term is, its constant, "computed", or None."""
    if isinstance(term, ir.Var):
        rows = (atom.args for atom in atoms_of(rule) if atom.collection == source)
        return next((row.index(term) for row in rows if term in row), None)
    if isinstance(term, ir.Binary):
        return "computed"
    return term if isinstance(term, ir.Const) else None
