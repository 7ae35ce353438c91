"""Guarantee 4: the rules of each node see a timer fire as often as the timer of one node does."""

from collections import Counter
from collections.abc import Iterator

from bloomish.runtime.simulation.coordinated.judge.observations import Deviation
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode

# How long a healthy log may leave a timer without a firing: the sum of these two.
LATE_PERIODS = 3
LATE_SECONDS = 2.0


def find_fast_timers(node: SerialNode, seconds: float) -> Iterator[Deviation]:
    """Yield an objection for each timer that has fired more often than the run had periods."""
    for timer, period, history in _timers(node):
        taken = history.count("taken")
        most = int(seconds / period + 1.001)
        if taken > most:
            text = f"it has fired {taken} times, and the original's timer at most {most} times"
            yield Deviation("invented:", node.name, timer, None, text)


def find_slow_timers(node: SerialNode, is_faultless: bool) -> Iterator[Deviation]:
    """Yield an objection for each timer that has stopped, or is slow without any fault."""
    for timer, period, history in _timers(node):
        counts = Counter(history)
        if counts["rejected"]:  # its tick fails in the original, too
            continue
        late = LATE_PERIODS + LATE_SECONDS / period
        waiting = history[::-1].index("taken") if counts["taken"] else len(history)
        if waiting > late:
            text = "it has stopped firing, unlike the original's timer"
            yield Deviation("lost:", node.name, timer, None, text)
        elif is_faultless and counts["taken"] < counts["offered"] * 3 / 4 - late:
            taken = counts["taken"]
            text = f"it has fired {taken} times, and the original's timer {counts['offered']} times"
            yield Deviation("lost:", node.name, timer, None, text)


def _timers(node: SerialNode) -> Iterator[tuple[str, float, list[str]]]:
    """Yield each timer that a rule reads, with its period, and what has become of its firings."""
    for name, timer in node.rules.sources.items():
        if timer.period and node.rules.rules_fired_by(name) and name not in node.observed.hidden:
            lasting = (seen for seen in node.observed.observations if not seen.is_undone)
            history = [seen.what for seen in lasting for _ in seen.rows.get(name, ())]
            yield name, timer.period, [*history]
