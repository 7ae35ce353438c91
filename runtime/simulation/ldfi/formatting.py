"""Writes facts, rules and runs as text."""

import json
from collections.abc import Sequence

from bloomish import ir
from bloomish.ir.text import aligned_table_lines
from bloomish.runtime.simulation.ldfi.execution import RecordedRun
from bloomish.runtime.simulation.ldfi.fault_model import NEVER, CrashMode, FaultBounds, crash_times
from bloomish.runtime.simulation.ldfi.lineage import DerivedFact
from bloomish.runtime.simulation.ldfi.rule_compiler import Row

SentRows = dict[tuple[int, str, str], list[tuple[str, Row]]]
"""(tick, sender, receiver) -> the collection and the row of each message."""


def show_row(collection: str, row: Row) -> str:
    """Return a row as in a `.ded` file: `p("a", 1)`."""
    return f"{collection}({', '.join(map(_show_value, row))})"


def format_fact(fact: DerivedFact) -> str:
    """Return a row with its tick: `p("a", 1)@3`."""
    return f"{show_row(fact.collection, fact.row)}@{fact.time}"


def show_rule(rule: ir.Rule) -> str:
    """Return a rule as it is written, with file and line."""
    return f"{rule.span.file}:{rule.span.line}: {rule.span.text}"


def _show_value(value: object) -> str:
    return json.dumps(value, ensure_ascii=False) if isinstance(value, str | int) else repr(value)


def messages_between_nodes(run: RecordedRun) -> SentRows:
    """Return the messages between different nodes; crashed nodes send nothing."""
    sent: SentRows = {}
    for tick in run.ticks:
        for fired in tick.fired:
            if fired.receiver is None:
                continue
            for match in fired.members:
                if match.node is None or match.node == fired.receiver:
                    continue
                if not is_down(run, str(match.node), tick.time):
                    key = (tick.time, str(match.node), str(fired.receiver))
                    row = (fired.rule.rule.head.removesuffix("@async"), fired.row)
                    if row not in sent.setdefault(key, []):
                        sent[key].append(row)
    return sent


def is_down(run: RecordedRun, node: str, time: int) -> bool:
    """Return whether a node has crashed by this tick."""
    return crash_times(run.faults).get(node, NEVER) <= time


def message_diagram(run: RecordedRun, bounds: FaultBounds) -> list[str]:
    """Draw the messages of a run: a column per node, a line per tick, ✗ for a lost message."""
    sent = messages_between_nodes(run)
    cells: list[list[str]] = [["", *bounds.nodes]]
    for time in range(1, bounds.eot + 1):
        line = [str(time)]
        for node in bounds.nodes:
            receivers = [
                f"→{receiver}" + ("" if run.arrives(node, receiver, time) else "✗")
                for receiver in bounds.nodes
                if (time, node, receiver) in sent
            ]
            down = is_down(run, node, time)
            line.append(_down_mark(bounds.mode) if down else " ".join(receivers) or "|")
        cells.append(line)
    return aligned_table_lines(cells)


def _down_mark(mode: CrashMode) -> str:
    return "crashed" if mode == "frozen" else "silent"


def message_list(run: RecordedRun) -> Sequence[str]:
    """Return one line for every message, in order."""
    lines = []
    for (time, sender, receiver), rows in sorted(messages_between_nodes(run).items()):
        arrives = run.arrives(sender, receiver, time)
        for collection, row in sorted(rows, key=str):
            mark = "" if arrives else "  LOST"
            lines.append(f"{time:>3}  {sender} → {receiver}  {show_row(collection, row)}{mark}")
    return lines
