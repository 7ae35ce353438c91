"""The result of a search as text, as JSON, and as a graph of the lineage."""

from collections.abc import Iterator
from typing import Any

from bloomish.ir.errors import pluralize
from bloomish.runtime.simulation.coverage_report import idle_rule_lines, idle_rules_data
from bloomish.runtime.simulation.ldfi.exhaustive_search import count_fault_sets
from bloomish.runtime.simulation.ldfi.explanation import ExplanationLine, MissedGoalExplanation
from bloomish.runtime.simulation.ldfi.fault_model import FaultBounds, faults_as_json, sort_faults
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearchResult
from bloomish.runtime.simulation.ldfi.formatting import (
    format_fact,
    message_diagram,
    message_list,
    messages_between_nodes,
    show_row,
)
from bloomish.runtime.simulation.ldfi.lineage import DerivedFact, RunLineage, matched_body_facts
from bloomish.runtime.simulation.world.property_collections import POST

CERTIFIED = "certified"
COUNTEREXAMPLE = "counterexample"
STOPPED = "stopped"
UNTESTED = "untested"


def verdict_word(result: FaultSearchResult) -> str:
    """Return the result in one word."""
    if result.counterexample is not None:
        return COUNTEREXAMPLE
    if result.untested:
        return UNTESTED
    return CERTIFIED if result.complete else STOPPED


def bounds_text(bounds: FaultBounds) -> str:
    """Return the bounds of the search as text."""
    losses = f"losses before tick {bounds.eff}" if bounds.eff > 1 else "no losses"
    return (
        f"nodes {', '.join(bounds.nodes)}; ticks 1 to {bounds.eot}; {losses}; "
        f"at most {pluralize(bounds.crashes, 'crash')}, {bounds.mode}"
    )


def bounds_data(bounds: FaultBounds) -> dict[str, Any]:
    """Return the bounds of the search for JSON."""
    return {
        "nodes": list(bounds.nodes),
        "eot": bounds.eot,
        "eff": bounds.eff,
        "crashes": bounds.crashes,
        "crash": bounds.mode,
    }


def report_lines(result: FaultSearchResult, replay: str) -> Iterator[str]:
    """Yield the lines for the terminal; `replay` is the command that repeats the search."""
    counterexample = result.counterexample
    if counterexample is None:
        yield f"{verdict_word(result)}: {bounds_text(result.bounds)}"
        yield f"  {result.untested or _coverage_text(result)}"
        yield from idle_rule_lines(result.idle)
        return
    yield f"{COUNTEREXAMPLE}: {bounds_text(result.bounds)}"
    yield f"  {pluralize(result.runs, 'run')}"
    yield ""
    yield "faults:" if counterexample.faults else "faults: none"
    for fault in sort_faults(counterexample.faults):
        yield f"  {fault}"
    yield ""
    yield "missing in post, although pre has the same row:"
    for row in counterexample.missed:
        yield f"  {show_row(POST, row)}"
    yield ""
    yield "why:"
    for line in _explain_counterexample(result):
        yield f"  {'  ' * line.depth}{line.text}"
    yield ""
    yield "who sends to whom at each tick (✗ lost):"
    for text in message_diagram(counterexample.run, result.bounds):
        yield f"  {text}"
    yield ""
    yield "messages:"
    for text in message_list(counterexample.run):
        yield f"  {text}"
    yield ""
    yield f"replay: {replay}"


def _coverage_text(result: FaultSearchResult) -> str:
    number = count_fault_sets(result.bounds)
    sets = pluralize(number, "set") if number < 10**15 else f"about 10^{len(str(number)) - 1} sets"
    covered = "" if result.complete else ", not all of them covered"
    return f"{sets} of faults{covered}, {pluralize(len(result.goals), 'row')} of post"


def _explain_counterexample(result: FaultSearchResult) -> list[ExplanationLine]:
    counterexample = result.counterexample
    assert counterexample is not None
    explanation = MissedGoalExplanation(result.good, counterexample.run)
    explanation.explain_missing(DerivedFact(POST, counterexample.missed[0], result.bounds.eot))
    return explanation.lines


def as_json(result: FaultSearchResult, warnings: list[str]) -> dict[str, Any]:
    """Return the result for `--format json`."""
    counterexample = result.counterexample
    data: dict[str, Any] = {
        "verdict": verdict_word(result),
        "bounds": bounds_data(result.bounds),
        "runs": result.runs,
        "steps": result.steps,
        "untested": result.untested,
        "idle_rules": idle_rules_data(result.idle),
        "fault_sets": count_fault_sets(result.bounds),
        "post": [list(row) for row in result.goals],
        "faults": [],
        "missed": [],
        "warnings": [*warnings, *result.warnings],
    }
    if counterexample is not None:
        run = counterexample.run
        data["faults"] = faults_as_json(counterexample.faults)
        data["missed"] = [list(row) for row in counterexample.missed]
        data["explanation"] = [
            {"depth": line.depth, "text": line.text} for line in _explain_counterexample(result)
        ]
        data["messages"] = [
            {
                "time": time,
                "from": sender,
                "to": receiver,
                "collection": collection,
                "row": list(row),
                "arrives": run.arrives(sender, receiver, time),
            }
            for (time, sender, receiver), rows in sorted(messages_between_nodes(run).items())
            for collection, row in sorted(rows, key=str)
        ]
    return data


def lineage_dot(result: FaultSearchResult) -> Iterator[str]:
    """Yield a Graphviz graph of how `post` was derived in the run without faults.

    The rows that are missing in the counterexample are red.
    """
    lineage = RunLineage(result.good)
    bad = result.counterexample.run if result.counterexample else None
    rows = result.counterexample.missed if result.counterexample else result.goals
    pending = [DerivedFact(POST, row, result.bounds.eot) for row in rows]
    seen = set(pending)
    yield "digraph lineage {"
    yield '  rankdir="RL"; node [shape=box, fontname="sans-serif"];'
    while pending:
        fact = pending.pop()
        missing = bad is not None and fact.row not in bad.rows(fact.collection, fact.time)
        colour = ' [color="red", fontcolor="red"]' if missing else ""
        yield f"  {_quote_for_dot(format_fact(fact))}{colour};"
        for fired, time in lineage.firings_of_fact(fact):
            for match in fired.members:
                for goal in matched_body_facts(fired, match, time):
                    label = "message" if fired.receiver not in (None, match.node) else ""
                    yield (
                        f"  {_quote_for_dot(format_fact(goal))} -> "
                        f'{_quote_for_dot(format_fact(fact))} [label="{label}"];'
                    )
                    if goal not in seen:
                        seen.add(goal)
                        pending.append(goal)
    yield "}"


def _quote_for_dot(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
