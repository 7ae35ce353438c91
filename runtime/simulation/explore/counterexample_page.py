"""Draws the two schedules of a witness as an HTML page, one above the other.

Each tick has a column, and equal tick numbers have the same column.  So the eye finds the place
where the schedules part.  The first tick that differs is marked.
"""

import html
from collections.abc import Mapping, Sequence
from itertools import zip_longest

from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.counterexamples import (
    CounterexampleSearchResult,
    RaceCounterexample,
    ScheduledTick,
    TickSchedule,
)

STEP = 92
GAP = 46
LEFT = 130
TOP = 34
_STYLE = """
body { font: 14px/1.5 system-ui, sans-serif; margin: 24px; color: #1d2733; background: #fff; }
h2 { margin: 28px 0 4px; } h3 { margin: 12px 0 0; font-size: 14px; }
svg { display: block; font: 12px system-ui, sans-serif; }
ol { margin: 4px 0 12px; } code, td { font: 12px/1.5 ui-monospace, monospace; }
.mark { background: #fdf0cf; } table { border-collapse: collapse; margin: 8px 0; }
td, th { border: 1px solid #c9d2dc; padding: 3px 9px; text-align: left; }
.bounds { color: #6c7a89; }
"""


def render_counterexample_page(
    title: str, searches: Sequence[tuple[str, CounterexampleSearchResult]]
) -> str:
    """Return a page with one section per point of order: its text, and the search for it."""
    return _html_page(title, "\n".join(_section_html(name, search) for name, search in searches))


def render_race_page(
    title: str, races: Mapping[str, RaceCounterexample], unproved: Mapping[str, str]
) -> str:
    """Return a page with each collection's race, and with the notes on `unproved` collections."""
    lines = []
    for name, witness in races.items():
        lines += [f"<h2>{html.escape(name)}</h2>", *_schedules_html(witness)]
    for name, text in unproved.items():
        lines += [f"<h2>{html.escape(name)}</h2>", f"<p>No race is known: {html.escape(text)}.</p>"]
    return _html_page(title, "\n".join(lines) or "<p>Nothing needs coordination.</p>")


def _html_page(title: str, sections: str) -> str:
    head = html.escape(title)
    return f"""<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>{head}</title><style>{_STYLE}</style></head>
<body><h1>{head}: schedules that end differently</h1>
{sections}
</body></html>
"""


def _section_html(name: str, search: CounterexampleSearchResult) -> str:
    lines = [f"<h2>{html.escape(name)}</h2>"]
    bounds = html.escape(f"{search.states:,} states explored: {search.bounds}")
    if search.witness is None:
        lines.append(f"<p>Not confirmed: no two schedules ended differently. {bounds}</p>")
        return "\n".join(lines)
    return "\n".join([*lines, f'<p class="bounds">{bounds}</p>', *_schedules_html(search.witness)])


def _schedules_html(witness: RaceCounterexample) -> list[str]:
    lines = _differences_html(witness)
    nodes = list(
        dict.fromkeys(
            tick.node for ticks in (witness.first.ticks, witness.second.ticks) for tick in ticks
        )
    )
    part = first_difference(witness)
    for label, schedule in (("first", witness.first), ("second", witness.second)):
        lines.append(f"<h3>the {label} schedule</h3>")
        lines.append(_schedule_svg(schedule, nodes, part))
        lines.append("<ol>")
        for number, tick in enumerate(schedule.ticks):
            mark = ' class="mark"' if number == part else ""
            lines.append(f"<li{mark}><code>{html.escape(str(tick))}</code></li>")
        lines.append("</ol>")
        lines += (f"<p>Then {html.escape(node)} cannot go on.</p>" for node in schedule.stopped)
    return lines


def _differences_html(witness: RaceCounterexample) -> list[str]:
    rows = [
        f"<tr><td>{html.escape(f'{difference.collection} at {difference.node}')}</td>"
        f"<td>{_rows_html(difference.collection, difference.first)}</td>"
        f"<td>{_rows_html(difference.collection, difference.second)}</td></tr>"
        for difference in witness.differences
    ]
    head = "<tr><th>collection</th><th>only in the first</th><th>only in the second</th></tr>"
    return [f"<table>{head}{''.join(rows)}</table>"]


def _rows_html(collection: str, rows: Sequence[Row]) -> str:
    return "<br>".join(html.escape(row_text(collection, row)) for row in rows) or "nothing"


def first_difference(witness: RaceCounterexample) -> int:
    """Return the number of the first tick in which the schedules differ, or -1."""
    pairs = zip_longest(witness.first.ticks, witness.second.ticks)
    return next(
        (
            number
            for number, (first_tick, second_tick) in enumerate(pairs)
            if first_tick != second_tick
        ),
        -1,
    )


def _schedule_svg(schedule: TickSchedule, nodes: Sequence[str], part: int) -> str:
    """Draw a schedule: a line per node, a dot per tick, an arrow per message."""
    width = LEFT + STEP * max(1, len(schedule.ticks)) + 20
    height = TOP + GAP * len(nodes)
    y = {node: TOP + GAP // 2 + GAP * number for number, node in enumerate(nodes)}
    out = [f'<svg width="{width}" height="{height}" viewBox="0 0 {width} {height}">']
    out.append(
        '<defs><marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" '
        'markerHeight="8" orient="auto"><path d="M0 0 8 4 0 8z" fill="#2f6fb3"/></marker></defs>'
    )
    if 0 <= part < len(schedule.ticks):
        x = LEFT + STEP * part
        out.append(
            f'<rect x="{x - STEP // 2 + 6}" y="4" width="{STEP - 12}" height="{height - 8}" '
            'fill="#fdf0cf"/>'
        )
    for node in nodes:
        out.append(f'<text x="8" y="{y[node] + 4}">{html.escape(node)}</text>')
        out.append(f'<path d="M{LEFT - 20} {y[node]}H{width - 10}" stroke="#c9d2dc"/>')
    sent: dict[tuple[str, str, object], int] = {}
    for number, tick in enumerate(schedule.ticks):
        out += _tick_svg(number, tick, sent, schedule.ticks, y)
        for receiver, collection, row in tick.sent:
            sent[receiver, collection, row] = number
    out.append("</svg>")
    return "\n".join(out)


def _tick_svg(
    number: int,
    tick: ScheduledTick,
    sent: dict[tuple[str, str, object], int],
    ticks: Sequence[ScheduledTick],
    y: dict[str, int],
) -> list[str]:
    x = LEFT + STEP * number
    here = y[tick.node]
    out = []
    for position, (collection, row) in enumerate(tick.taken):
        tooltip = html.escape(row_text(collection, row))
        source = sent.get((tick.node, collection, row))
        if source is None:  # from a client or a timer
            line = f"M{x - 14 + 9 * position} {here - 24}L{x} {here - 5}"
        else:
            line = f"M{LEFT + STEP * source} {y[ticks[source].node]}L{x} {here}"
        out.append(
            f'<path d="{line}" stroke="#2f6fb3" fill="none" marker-end="url(#tip)">'
            f"<title>{tooltip}</title></path>"
        )
    colour = "#c8372d" if tick.crash or tick.lost else "#1d2733"
    out.append(
        f'<circle cx="{x}" cy="{here}" r="5" fill="{colour}">'
        f"<title>{html.escape(str(tick))}</title></circle>"
        f'<text x="{x + 8}" y="{here + 17}" fill="#6c7a89">{number + 1}</text>'
    )
    return out
