"""Chooses the waits for windows and rounds, and says in a plan what they do.

`analysis/streams` inserts them.  A program with a watermark always gets its waits, before any other
mechanism.  Rounds wait for the end of all input.  So rounds replace a log, whose results depend on
timing, only if the program has no input or says when its input ends.  Otherwise rounds are a last
resort.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial

from bloomish.analysis.coordination.plan import Insertion, Price, Proposal
from bloomish.analysis.coordination.search import Analysed, Attempt, Request, analysed
from bloomish.analysis.coordination.splice import new_rules
from bloomish.analysis.graph import System
from bloomish.analysis.streams.checked_keys import with_checked_keys
from bloomish.analysis.streams.flow import Flow, Name
from bloomish.analysis.streams.rounds import END, with_rounds
from bloomish.analysis.streams.splice import Waiting
from bloomish.analysis.streams.survey import Column, Survey, Wait
from bloomish.analysis.streams.watermarks import survey_of, with_watermarks
from bloomish.checks.watermarks import is_time
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.waits import inserted_paths
from bloomish.notation.cluster import CompiledCluster

Search = Callable[[Analysed, Request], Attempt]
ORDERS = ("local order", "consensus")
ROUNDS = (
    "a rule may act on a round before all its rows have come. If the input ends, declare `done = "
    'input(yes=bool)` and `assume("ends", done)`: then each round waits for the one before'
)
LIVE = (
    "a live view shows each window while it fills, so the rows that it reads are never deleted. "
    "With `final=True`, it gets each window once, and these rows can go"
)
ENDLESS = (
    "it reads all earlier rows, so these are never deleted. Give the condition a second bound, as "
    "in `time - 86400 <= since`"
)


def with_streams(
    start: Analysed, request: Request, search: Search, is_narrow: bool = False
) -> Attempt:
    """Return the best attempt.  `search` inserts all mechanisms except windows and rounds.

    With `is_narrow`, the program gets only the waits that release 0.7 gave it.
    """
    roles = start.deployed.deployment.roles
    if any(inserted_paths(role.program) for role in roles):
        return search(start, request)  # the program already has its waits
    best: Attempt | None = None
    for waiting, keys in _forms(start, partial(with_watermarks, is_narrow=is_narrow)):
        attempt = _after(start, waiting, request, search, keys)
        best = attempt if best is None or _left(attempt) < _left(best) else best
        if not best.result.whole.status:
            break
    if best is None:
        best = search(start, request)
        if request.mechanism is None and (best.result.whole.status or _orders(best)):
            best = _or_rounds(best, start, request, search, is_narrow)
        best.insertions = [_with_warning(one, start) for one in best.insertions]
    return best


def _or_rounds(
    best: Attempt, start: Analysed, request: Request, search: Search, is_narrow: bool
) -> Attempt:
    """Return an attempt with rounds if it is better than `best`; otherwise return `best`."""
    for waiting, keys in _forms(start, partial(with_rounds, is_narrow=is_narrow)):
        if not best.result.whole.status and any(one.name == END for one in waiting.ends):
            rules = {wait.stated.rule.name for wait in waiting.waits}
            for place, one in enumerate(best.insertions):
                if one.mechanism in ORDERS and not rules.isdisjoint(one.rules):
                    best.insertions[place] = replace(one, warning=ROUNDS)
            break
        rounds = _after(start, waiting, request, search, keys)
        if (*_left(rounds), _orders(rounds)) < (*_left(best), _orders(best)):
            best = rounds
        if not (best.result.whole.status or _orders(best)):
            break
    return best


def _orders(attempt: Attempt) -> int:
    return sum(one.mechanism in ORDERS for one in attempt.insertions)


def _left(attempt: Attempt) -> tuple[int, int]:
    """Count the known races that an attempt leaves, and all flagged rules."""
    whole = attempt.result.whole
    return len(whole.races.unguarded), len(whole.unguarded)


def _forms(
    start: Analysed, insert: Callable[[CompiledCluster], Waiting | None]
) -> Iterator[tuple[Waiting, list[Name]]]:
    """Yield the program with its waits, and the keys that were turned into invariants.

    The first form keeps all keys.  The second checks the keys of intermediate collections by
    invariants instead.
    """
    if waiting := insert(start.deployed):
        yield waiting, []
        deployed, keys = with_checked_keys(start.deployed, waiting)
        if keys and (waiting := insert(deployed)):
            yield waiting, keys


def _after(
    start: Analysed,
    waiting: Waiting,
    request: Request,
    search: Search,
    keys: list[Name],
) -> Attempt:
    """Return the best attempt that starts from the program with the waits of `waiting`."""
    feeding = (*waiting.feeding, *(wait.stated for wait in waiting.waits))
    refused = {(one.role, one.rule.name): "" for one in feeding}
    refused |= {(one.role, one.rule.name): why for one, why in waiting.hindrances.items()}
    waits = analysed(waiting.deployed) if waiting.waits else start
    best = search(waits, replace(request, refused=refused))
    best.insertions[:0] = [_insertion(start, waiting, keys)] if waiting.waits else []
    flow = Flow(start.deployed.deployment)
    views = () if waiting.is_rounds else waiting.live_views
    best.proposals += (Proposal("", one.rule.name, LIVE) for x in views for one in flow.makers[x])
    endless = () if waiting.is_rounds else (one for one in waiting.waits if one.is_endless)
    best.proposals += (Proposal("", one.stated.rule.name, ENDLESS) for one in endless)
    return best


def _insertion(start: Analysed, waiting: Waiting, keys: list[Name]) -> Insertion:
    system = start.inference.system
    stated = [(wait.stated.role, wait.stated.rule.name) for wait in waiting.waits]
    points = (one.id for one in start.report.unguarded if (one.role, one.rule) in stated)
    rules = tuple(dict.fromkeys(rule for _, rule in stated))
    who = f"{', '.join(rules)} {'waits' if len(rules) == 1 else 'wait'}"
    ends = " and ".join(f"{role}:{name}" for role, name in waiting.ends)
    flow = Flow(start.deployed.deployment)

    def named(names: Iterable[Name]) -> tuple[str, ...]:
        return tuple(flow.ids[name] for name in names)

    if waiting.is_rounds:
        nodes = sum(system.sizes[role] for role in {one.role for one in waiting.feeding})
        what = f"{who} until all nodes have finished the round before"
        what += f"; the first round waits until a client inserts {ends}" if ends else ""
        formula = "2 * nodes * nodes per round; the rows themselves are acknowledged"
        price = Price(2.0 * nodes * nodes, formula, 0.5, "all rounds, while one node is down")
    else:
        what = f"{who} until each window is behind {ends} at all nodes"
        pairs = sum(_pairs(system, flow, channel) for channel in waiting.channels)
        formula = "2 * producers * consumers per mark; the rows themselves are acknowledged"
        stops = "all later windows, while a producer is down or inserts no watermark"
        price = Price(2.0 * pairs, formula, 0.5 * bool(pairs), stops)
    return Insertion(
        "rounds" if waiting.is_rounds else "watermark",
        ", ".join(dict.fromkeys(role for role, _ in stated)),
        tuple(points),
        rules,
        named(waiting.channels),
        (),
        what,
        price,
        tuple(dict.fromkeys(new_rules(start.deployed, waiting.deployed))),
        reclaimed=named(waiting.reclaimed),
        growing=named(waiting.growing),
        checked_keys=named(keys),
        windows=() if waiting.is_rounds else tuple(dict.fromkeys(map(_window, waiting.waits))),
    )


def _window(wait: Wait) -> str:
    return f"{wait.stated.rule.name} by `{expr_text(wait.window)}`"


def _pairs(system: System, flow: Flow, channel: Name) -> int:
    """Count the pairs of a producer and a consumer of a channel."""
    sides = (flow.makers[channel], flow.readers[channel])
    producers, consumers = (sum(system.sizes[r] for r in {one.role for one in s}) for s in sides)
    return producers * consumers


def _with_warning(insertion: Insertion, start: Analysed) -> Insertion:
    """Warn if a seal waits for the end of all input, and name a column that could end it sooner."""
    if insertion.mechanism != "seal" or not insertion.entries or insertion.gate:
        return insertion
    warning = "it waits for the end of all input, so it gives no result while a stream goes on"
    flow = Flow(start.deployed.deployment)
    inputs = {name: one for name, one in flow.declared.items() if one.kind == "input"}
    columns = [(Column(n, i), c) for n, one in inputs.items() for i, c in enumerate(one.columns)]
    for column in dict.fromkeys(replace(c, key=False) for _, c in columns if is_time(c.type)):
        marked = [at for at, one in columns if replace(one, key=False) == column]
        if _has_windows(survey_of(flow, marked), insertion):
            warning += (
                f". If the rows come roughly in the order of `{column.name}`, declare `watermark = "
                f'input({column.name}={type_text(column.type)})` and `assume("ends", watermark, '
                f'below="{column.name}")`: then each window ends on its own'
            )
            break
    return replace(insertion, warning=warning)


def _has_windows(survey: Survey, seal: Insertion) -> bool:
    """Return whether the rules of a seal could wait for windows, or some table has windows."""
    if {wait.stated.rule.name for wait in survey.waits()} >= {*seal.rules}:
        return True
    stored = (one for one in survey.timed if survey.flow.kind(one.of) == "table")
    return any(feeder.rise.shift is None for one in stored for feeder in survey.feeders(one))
