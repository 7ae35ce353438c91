"""A final output gets each row that it would get if all inputs had arrived at once, or by time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.analysis.audit.effects import Arrival, Effect, Rules, reachable
from bloomish.analysis.audit.mechanisms import TIME_ORDER, Mechanisms
from bloomish.analysis.audit.messages import Message
from bloomish.analysis.audit.needs import Need

PROVED = ("monotone", "local", "protocol", "ordered")


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each rule behind a final output whose result a later row could change."""
    rules = mechanisms.rules
    arrivals = dict.fromkeys(message.arrival for message in messages)
    for output in (name for name, collection in rules.declared.items() if collection.final):
        feeding = reachable([output], rules.sources)
        for arrival in arrivals:
            for effect in arrival.effects:
                if effect.head not in feeding or not effect.reads:
                    continue
                if arrival.kind == "standing":
                    yield from _wait_needs(mechanisms, arrival, effect, output)
                elif arrival.kind != "periodic":
                    yield _lookup_need(mechanisms, arrival, effect, output)


def _lookup_need(mechanisms: Mechanisms, arrival: Arrival, effect: Effect, output: str) -> Need:
    """Return the need of a rule that reads a table when a row arrives."""
    rules = mechanisms.rules
    is_timed = arrival.name in _stream(rules)
    met_by = mechanisms.order_of(arrival)
    # Outside a stream, a queue or a log makes the order that counts.
    if is_timed and met_by != TIME_ORDER:
        met_by = ""
    met_by = met_by or max(mechanisms.wait_of(arrival.role, rule) for rule in effect.rules)
    if not met_by and mechanisms.is_read_as_written(arrival):
        met_by = _proof(mechanisms, output, is_timed)
    return Need(
        "final",
        f"{output} is final, so a row of {arrival.name} must wait for {min(effect.reads)}",
        effect.rule.span,
        f"give the rows of {arrival.name} and of that table a time with a watermark, or store "
        "them in a table and join the two",
        met_by,
    )


def _wait_needs(
    mechanisms: Mechanisms, standing: Arrival, effect: Effect, output: str
) -> Iterator[Need]:
    """Yield the need of a standing rule whose result a later row could take back."""
    has_aggregate = any(isinstance(arg, ir.Aggregate) for arg in effect.rule.args)
    if has_aggregate or effect.negates:
        yield Need(
            "final",
            f"{output} is final, so this rule must wait for all rows of {min(effect.reads)}",
            effect.rule.span,
            'say when the input ends, with `assume("ends", ...)`',
            mechanisms.wait_of(standing.role, effect.rule) or _proof(mechanisms, output, False),
        )


def _proof(mechanisms: Mechanisms, output: str, is_in_a_stream: bool) -> str:
    word = mechanisms.verdicts.get(output)
    is_proved = word in PROVED and not (is_in_a_stream and word == "ordered")
    return f"the proof that {output} is {word}" if is_proved else ""


def _stream(rules: Rules) -> set[str]:
    """Return the collections that depend on an input with a watermark."""
    timed = set()
    for role in rules.roles.values():
        for promise in role.program.assumptions:
            if promise.kind == "watermark":
                timed |= {
                    rules.names[role.name, collection.name]
                    for collection in role.program.collections
                    if collection.kind == "input"
                    if any(column.name in promise.key for column in collection.columns)
                }
    return rules.downstream(timed)
