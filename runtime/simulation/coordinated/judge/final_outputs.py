"""A final output of a stream gets the rows of a serial run whose inputs are sorted by time."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    ObservedMessage,
    format_rows,
    make_message,
)
from bloomish.runtime.simulation.coordinated.judge.serial_run import MOST_TICKS, CannotJudge

MOST_MESSAGES = 100_000


def find_wrong_final_outputs(run: TaggedRun, is_lossless: bool) -> Iterator[Deviation]:
    """Yield the final outputs that lack a row of the sorted run, or raise CannotJudge."""
    finals = [
        (node, output.name)
        for node in run.nodes.values()
        for output in node.rules.program.collections
        if output.final and output.name not in node.observed.hidden
    ]
    if not (finals and any(declared_watermarks(node.rules.program) for node in run.nodes.values())):
        return
    if not is_lossless or run.untraced:
        raise CannotJudge("final outputs are compared only if no row was lost or hidden")
    expected = _run_serially(run, _inputs_by_time(run))
    for node, name in finals:
        if lost := expected[node.name, name] - set(node.observed.outputs(name)):
            text = (
                f"it lacks {format_rows(name, lost)}, which it gets if the rows come by their time"
            )
            yield Deviation("lost:", node.name, name, None, text)


def _inputs_by_time(run: TaggedRun) -> list[ObservedMessage]:
    """Return the rows that the rules have taken from outside, without the watermarks."""
    timed: list[tuple[Any, ObservedMessage]] = []
    for node in run.nodes.values():
        watermarks = declared_watermarks(node.rules.program)
        places = {name: at for watermark in watermarks for name, at in watermark.covered.items()}
        marks = {watermark.input for watermark in watermarks}
        for step in node.steps:
            for name, row in step.rows:
                if name in places:
                    timed.append((row[places[name]], node.message_of((name, row))))
                elif node.rules.declared[name].kind != "channel" and name not in marks:
                    raise CannotJudge(f"the rows of {name} have no time, so they cannot be sorted")
    if len({type(time) for time, _ in timed}) > 1:
        raise CannotJudge("the times of the inputs have several types")
    return [message for _, message in sorted(timed, key=lambda pair: pair[0])]


def _run_serially(run: TaggedRun, inputs: list[ObservedMessage]) -> dict[tuple[str, str], set[Row]]:
    """Deliver each input, and all that it causes, before the next.  Return what is shown."""
    evaluators = {
        name: node.observed.make_evaluator(node.observed.replayable)
        for name, node in run.nodes.items()
    }
    shown: dict[tuple[str, str], set[Row]] = defaultdict(set)
    pending = inputs[::-1]
    for _ in range(MOST_MESSAGES):
        if not pending:
            return shown
        message = pending.pop()
        node = run.nodes.get(message.receiver)
        if node is None or message.wire not in node.rules.sources:
            continue
        evaluator = evaluators[node.name]
        source, row = node.arrival_of(message)
        evaluator.insert(source, [row])
        for _ in range(MOST_TICKS):
            try:
                tick = evaluator.tick()
            except TickFailed:
                raise CannotJudge("a rule fails if the rows come by their time") from None
            for name, rows in (*tick.events.items(), *tick.added.items()):
                shown[node.name, name].update(rows)
            pending += (make_message(to, wire, row[1:]) for to, wire, row in evaluator.sends())
            if not tick.again:
                break
    raise CannotJudge("the run in which the rows come by their time does not end")
