"""Random programs: `why` finds the rows that the reference evaluator has, and explains them all."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

import pytest

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.inspect.why.explanation_tree import ExplanationNode, render_lines
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import OPEN
from bloomish.runtime.inspect.why.trace_questions import TracedRun
from bloomish.runtime.trace.table_changes import TableChanges
from bloomish.runtime.trace.trace import Receive, Record, Send, TickRecord
from tests.runtime.evaluate.playing import evaluator
from tests.runtime.evaluate.randomprograms import NODE, Case, Features, case

Contents = Mapping[str, list[Row]]


def played(one: Case) -> tuple[TracedRun, list[tuple[DerivableState, Contents]]]:
    """Return the run of a case, and each of its states with the rows of the evaluator."""
    node, tables = evaluator(one, "reference"), TableChanges(one.program)
    records: list[Record] = []
    contents, receives = [], []
    for step in one.steps:
        inserts: dict[str, list[Row]] = {}
        for name, rows in step.rows:
            node.insert(name, rows)
            inserts.setdefault(name, []).extend(rows)
        try:
            tick = node.tick(step.now)
        except TickFailed:
            break
        own: dict[str, list[Row]] = {}
        for wire, row in ((wire, row) for to, wire, row in node.sends() if to == NODE):
            own.setdefault(wire, []).append(row)
        added, removed = tables.since_last_tick(node)
        sends = [Send(f"#{tick.number}", NODE, own)]
        record = TickRecord(NODE, tick.number, step.now, inserts, receives, sends, tick.events)
        records.append(
            replace(record, added={**added, **tick.added}, removed={**removed, **tick.removed})
        )
        contents.append({c.name: node.contents(c.name) for c in one.program.collections})
        receives = [Receive(f"#{tick.number}", NODE, own)]
        for channel in (c for c in one.program.collections if c.kind == "channel"):
            node.insert(channel.name, own.get(channel.wire or channel.name, []))
    run = TracedRun(
        records, {NODE: Compiled(one.program, one.externals)}, dict(one.rosters), one.seed
    )
    return run, list(zip(run.ticks_by_node.get(NODE, ()), contents, strict=True))


def in_a_circle(step: ExplanationNode, above: tuple[ExplanationNode, ...] = ()) -> bool:
    """Return whether a derivation rests on itself.  The reasons for a negation are none."""
    below = [] if step.text.startswith("notin(") else step.children
    return step in above or any(in_a_circle(one, (*above, step)) for one in below)


def patterns(rows: list[Row]) -> Iterator[Row]:
    for row in rows[:2]:
        for place in range(len(row)):
            yield tuple(value if other == place else OPEN for other, value in enumerate(row))


def judge(one: Case) -> int:
    run, states = played(one)
    merges = any(isinstance(c.type, ir.Lattice) for s in one.program.collections for c in s.columns)
    explained = 0
    for state, contents in states:
        for name, rows in contents.items():
            for pattern in (*patterns(rows), state.rules.wildcard_pattern(name)):
                given = [(p, order_key(v)) for p, v in enumerate(pattern) if v is not OPEN]
                wanted = [row for row in rows if all(order_key(row[p]) == v for p, v in given)]
                assert set(state.rows(name, pattern)) == set(wanted), (state.label, name, pattern)
            for row in rows[:3]:
                step = run.explainer.explain_row(state, name, row)
                text = "\n".join(map(str, render_lines([step])))
                assert "no rule derives it" not in text and "does not show" not in text, text
                assert merges or not in_a_circle(step), text
                explained += 1
            later = [row for _, other in states for row in other[name] if row not in rows]
            for row in later[:1]:
                assert render_lines([run.explainer.explain_missing([state], name, row)])[1:], (
                    name,
                    row,
                )
    return explained


@pytest.mark.slow
@pytest.mark.sample("features0")
@pytest.mark.parametrize("features", [Features(), Features(lattices=False, functions=False)])
def test_rows_are_those_of_the_evaluator_and_have_derivations(features: Features) -> None:
    assert sum(judge(case(seed, features)) for seed in range(60)) > 1_000
