"""The derivations that the page of a trace shows when a row is clicked.

The page does not contain the program.  So the derivations are computed when the page is generated,
up to a fixed budget.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from bloomish.ir.errors import BloomishError
from bloomish.runtime.inspect.why.explanation_tree import ExplanationNode, render_lines
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import WORK
from bloomish.runtime.inspect.why.trace_questions import TracedRun
from bloomish.runtime.inspect.why.trace_states import TickState
from bloomish.runtime.trace.diagram_layout import Diagram, format_cells

STEPS = 10_000
"""A page gets no more derivations once it has this many steps."""


def add_derivations(diagram: Diagram, run: TracedRun) -> None:
    """Explain the rows that tables and outputs get: violations first, then in the order of time."""
    moments = {time: moment for moment, time in enumerate(diagram.moments)}
    numbers: dict[ExplanationNode, int] = {}
    run.history.budget.left = WORK // 4
    for is_harmless, time, state, tick, name, row in sorted(
        _new_rows(run), key=lambda new_row: new_row[:2]
    ):
        if len(numbers) >= STEPS or run.history.budget.left < 0:
            break
        with suppress(BloomishError):  # the page then shows the command, which says what is wrong
            root = run.explainer.explain_row(state, name, *tick.timeline.decode_rows(name, [row]))
            for line in render_lines([root]):
                numbers.setdefault(line.step, len(numbers))
            place = f"{moments[time]}/{diagram.nodes.index(tick.node)}"
            diagram.explained[f"{place}/{name}({format_cells(row)})"] = numbers[root]
            if not is_harmless:
                diagram.explained.setdefault(place, numbers[root])
    for step in numbers:
        below = [numbers[child] for child in step.expanded_children if child in numbers]
        remark = "" if below or step.is_leaf else "not followed further"
        diagram.steps.append([step.line(step.at, remark), step.at, below])


def _new_rows(
    run: TracedRun,
) -> Iterator[tuple[bool, float, DerivableState, TickState, str, Sequence[object]]]:
    for node, states in run.ticks_by_node.items():
        for state, tick in zip(states, run.history.nodes[node].ticks, strict=True):
            rules = state.rules
            for name, rows in (*tick.record.added.items(), *tick.record.events.items()):
                if name in rules.schemas and name not in rules.protocol_collections:
                    is_harmless = rules.kind(name) != "invariant"
                    yield from (
                        (is_harmless, tick.record.time, state, tick, name, row) for row in rows
                    )
