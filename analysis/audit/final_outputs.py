"""A final output gets each row that it would get if all inputs had arrived at once, or by time."""

from collections.abc import Iterator, Sequence

from bloomish.analysis.audit.mechanisms import COMMIT, LOG, QUEUE, TIME_ORDER, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import (
    Arrival,
    Effect,
    Rules,
    has_aggregate,
    reachable,
)
from bloomish.analysis.audit.symbolic_terms import Term

PROVED = ("monotone", "local", "protocol")
TAKING_TURNS = (QUEUE, LOG, COMMIT)


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each rule behind a final output whose result a later row could change."""
    rules = mechanisms.rules
    arrivals = dict.fromkeys(message.arrival for message in messages)
    for output in (name for name, collection in rules.declared.items() if collection.final):
        feeding = reachable([output], rules.sources)
        for arrival in arrivals:
            for effect in arrival.effects:
                if effect.head not in feeding:
                    continue
                if not effect.reads:
                    yield from _total_needs(mechanisms, arrival, effect, output)
                elif arrival.kind == "standing":
                    yield from _wait_needs(mechanisms, arrival, effect, output)
                elif arrival.kind == "periodic":
                    yield from _timer_needs(mechanisms, arrival, effect, output)
                else:
                    yield _lookup_need(mechanisms, arrival, effect, output)


def _total_needs(
    mechanisms: Mechanisms, arrival: Arrival, effect: Effect, output: str
) -> Iterator[Need]:
    """Yield an open need if a queue or a log gives an aggregate one row at a time."""
    if any(map(has_aggregate, effect.rules)) and mechanisms.order_of(arrival) in TAKING_TURNS:
        yield Need(
            "final",
            f"{output} is final, so this aggregate must get all rows of {arrival.name} together",
            effect.rule.span,
            f"store the rows of {arrival.name} in a table, and aggregate that table",
        )


def _lookup_need(mechanisms: Mechanisms, arrival: Arrival, effect: Effect, output: str) -> Need:
    """Return the need of a rule that reads a table when a row arrives."""
    rules = mechanisms.rules
    is_timed = arrival.name in _stream(rules)
    met_by = mechanisms.order_of(arrival)
    awaited = effect.reads - _tables_taken_in_turn(rules, arrival, effect)
    # A queue or a log lets rows take turns at a table.  It does not make a row wait for another.
    if met_by != TIME_ORDER and (is_timed or awaited):
        met_by = ""
    met_by = met_by or max(mechanisms.wait_of(arrival.role, rule) for rule in effect.rules)
    if not met_by and mechanisms.is_read_as_written(arrival):
        met_by = _proof(mechanisms, output, accepts_ordered=not is_timed)
    table = min(awaited or effect.reads)
    return Need(
        "final",
        f"{output} is final, so a row of {arrival.name} must wait for {table}",
        effect.rule.span,
        f"give the rows of {arrival.name} and of that table a time with a watermark, or store "
        "them in a table and join the two. If the order of arrival may decide, let the output "
        "not be final",
        met_by,
    )


def _tables_taken_in_turn(rules: Rules, arrival: Arrival, effect: Effect) -> set[str]:
    """Return the tables that a row changes by what it finds there, or at the key that it reads."""
    return {
        write.head
        for write in arrival.writes
        if write.head in write.reads
        or _looked_up_keys(rules, effect, write.head) == {rules.key_of(write)}
    }


def _looked_up_keys(rules: Rules, effect: Effect, table: str) -> set[tuple[Term, ...]]:
    lookups = (test for test in effect.tests if test.collection == table)
    return {tuple(test.terms[place] for place in rules.key_places(table)) for test in lookups}


def _timer_needs(
    mechanisms: Mechanisms, timer: Arrival, effect: Effect, output: str
) -> Iterator[Need]:
    """Yield the need of a timer that hands out a result which a later row could change."""
    missed = _tables_missed_by_a_flush(timer, effect)
    if missed or _is_provisional(mechanisms.rules, timer, effect):
        wait = max(mechanisms.wait_of(timer.role, rule) for rule in effect.rules)
        table = min(missed or effect.negates or effect.reads)
        yield Need(
            "final",
            f"{output} is final, so {timer.name} must wait for all rows of {table}",
            effect.rule.span,
            f"look up {table} by its key, and delete a row only once that lookup succeeds; "
            "or let the output not be final"
            if missed
            else f"leave {timer.name} out of the rule, or let the output not be final",
            wait or _proof(mechanisms, output, accepts_ordered=False),
        )


def _tables_missed_by_a_flush(timer: Arrival, effect: Effect) -> set[str]:
    """Return the tables in which a row that a timer deletes may still get a partner."""
    deletes = (write for write in timer.writes if write.rule.op == "<-")
    values = (part for term in effect.row for part in term.parts())
    with_several_partners = {
        value.cell.partition(" ")[0] for value in values if value.kind == "any"
    }
    return {
        table
        for delete in deletes
        if delete.head in effect.reads
        for table in effect.reads - effect.negates - {delete.head}
        if table in with_several_partners or table not in delete.reads
    }


def _is_provisional(rules: Rules, arrival: Arrival, effect: Effect) -> bool:
    """Return whether an effect reports a total, an absence, or a value that will be replaced."""
    behind = rules.behind_views({test.collection for test in effect.tests} & rules.changing)
    local = [name for name in behind & rules.changing if rules.kind(name) != "channel"]
    deriving = [rule for name in local for _, rule in rules.producers[name]]
    if any(map(has_aggregate, (*effect.rules, *deriving))):
        return True
    is_replaced = any(rule.op == "<+-" for rule in deriving) or any(map(rules.has_lattice, local))
    if is_replaced and any(term.has("stored") for term in effect.row):
        return True
    absent = effect.negates - _tables_taken_in_turn(rules, arrival, effect)
    if rules.kind(effect.head) != "channel":
        return bool(absent)
    # A retry stops when it is acknowledged.  Any other row that stops it could have come earlier.
    answers = rules.downstream([effect.head])
    writers = (writer for writer in rules.writers(absent) if writer.kind in ("input", "channel"))
    return any(writer.name not in answers for writer in writers)


def _wait_needs(
    mechanisms: Mechanisms, standing: Arrival, effect: Effect, output: str
) -> Iterator[Need]:
    """Yield the need of a standing rule whose result a later row could take back."""
    rules = mechanisms.rules
    orders = map(mechanisms.order_of, rules.writers(effect.reads))
    is_queued = any(order in TAKING_TURNS for order in orders)
    has_later_results = is_queued and _is_provisional(rules, standing, effect)
    if has_aggregate(effect.rule) or effect.negates or has_later_results:
        proof = _proof(mechanisms, output, accepts_ordered=not is_queued)
        yield Need(
            "final",
            f"{output} is final, so this rule must wait for all rows of {min(effect.reads)}",
            effect.rule.span,
            'say when the input ends, with `assume("ends", ...)`',
            mechanisms.wait_of(standing.role, effect.rule) or proof,
        )


def _proof(mechanisms: Mechanisms, output: str, accepts_ordered: bool) -> str:
    word = mechanisms.verdicts.get(output)
    is_proved = word in PROVED or (accepts_ordered and word == "ordered")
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
