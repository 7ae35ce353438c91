"""Guarantee 4: copies take their messages in one order, with one timer and one clock."""

from collections.abc import Iterator, Sequence
from itertools import product

from bloomish import ir
from bloomish.analysis.audit.mechanisms import (
    COMMIT,
    HARMLESS,
    LOG,
    Delivery,
    Line,
    Mechanisms,
)
from bloomish.analysis.audit.message_trees import Message, in_terms_of_key, writers_of
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules, reachable
from bloomish.analysis.audit.symbolic_terms import HERE, SEVERAL, Term, Test
from bloomish.analysis.audit.unconditional_effects import one_holds
from bloomish.analysis.audit.write_commutativity import do_conflict, is_merge
from bloomish.ir.walk import mentions

CLOCKS = (ir.Now, ir.Random, ir.TickNumber)


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield what copies need, and the tables for which the author must say whether they are."""
    sizes = {name: role.size for name, role in mechanisms.rules.roles.items()}
    for line in mechanisms.lines("copies"):
        for table in sorted(line.names) if sizes[line.role] > 1 else ():
            yield from _table_needs(mechanisms, messages, line, table)
            yield from _clock_needs(mechanisms, line.role, table)
    for message in messages:
        if sizes[message.role] == 1:
            continue
        yield from _questions(mechanisms, message, messages)
        if message.arrival.kind == "periodic" and mechanisms.order_of(message.arrival) == LOG:
            yield _timer_need(mechanisms, message.arrival)


# ---------------------------------------------------------------------- one order


def _table_needs(
    mechanisms: Mechanisms, messages: Sequence[Message], line: Line, table: str
) -> Iterator[Need]:
    """Yield what it takes for the copies of one table to end equal."""
    rules = mechanisms.rules
    writes = [write for arrival in rules.arrivals for write in arrival.writes]
    deciding = reachable(
        [table],
        lambda name: (read for write in writes if write.head == name for read in write.reads),
    )
    for name in sorted(deciding - {table}):
        varies = mechanisms.line_about(name, "varies")
        if varies and varies.is_stated:
            what = f"{name} varies, so it must not decide what is written to the copies of {table}"
            yield Need("copies", what, varies.span, "let the message bring that value along")
    writers = writers_of(messages, deciding)
    proof = mechanisms.proof_for([table], *HARMLESS)
    only_merges = _only_merges(rules, deciding)
    for message in writers:
        order = mechanisms.order_of(message.arrival)
        met_by = order if order in (LOG, COMMIT) else _lead_of(mechanisms, writers, deciding)
        yield Need(
            "copies",
            f"all copies of {table} must take the rows of {message.name} in one order",
            message.span,
            'send all writes of a key through one node, or write `assume("varies", ...)`',
            met_by or ("rules that only merge rows" if only_merges else proof),
        )
        for name in sorted(deciding & message.arrival.written):
            yield from _reach_needs(mechanisms, message, messages, name)


def _reach_needs(
    mechanisms: Mechanisms, message: Message, messages: Sequence[Message], table: str
) -> Iterator[Need]:
    """Yield the need that a row which changes one copy also changes the others."""
    if not message.cause and message.arrival.kind != "input":
        return  # each node has the timer, and an outside sender chooses its receivers
    for write in message.arrival.writes:
        if write.head == table and message.is_spread and _has_own_address(mechanisms.rules, write):
            what = (
                f"all copies of {table} must hold the same row, but each writes its own address, "
                "or a value that depends on it"
            )
            fix = "leave out `here`, and the address to which the row was sent"
            yield Need("copies", what, write.rule.span, fix)
    related = [
        other
        for other in writers_of([*message.path[0].consequences()], {table})
        if other.address != message.address and not other.excludes(message)
        if not _has_a_reply_between(message, other)
    ]
    if not _carry_each_value(mechanisms.rules, related, message, table):
        related = []
    is_gossiped = any(
        other.is_timed and other.send and _sends_all_rows(other.send, table)
        for later in writers_of(messages, {table})
        for other in later.path
    )
    is_spread = message.is_spread and not _chooses_copies_by_value(mechanisms.rules, message, table)
    if _only_merges(mechanisms.rules, {table}):
        is_fanned_out = message.address.has("chosen") and any(hop.is_spread for hop in message.path)
        reaches_all = bool(related) or is_gossiped or is_fanned_out or is_spread
    else:
        # Two commands of a log have two slots, and another write may come between these.
        is_logged = mechanisms.order_of(message.arrival) == LOG
        related = [other for other in related if not is_logged or _is_forwarded(message, other)]
        is_for_all = is_spread and not _depends_on_its_sender(message)
        reaches_all = bool(related) or is_gossiped or is_for_all
    yield Need(
        "copies",
        f"a row of {message.name} must change all copies of {table}, and not only some",
        message.span,
        'send the row to all nodes that hold its key, or write `assume("varies", ...)`',
        "the rules that send it" if reaches_all else "",
    )


def _sends_all_rows(send: Effect, table: str) -> bool:
    """Return whether a rule sends each row of a table, until it is acknowledged."""
    is_selective = any(
        test.has("any") and not (test.collection or test.has("clock")) for test in send.tests
    )
    return table in send.reads - send.negates and not is_selective


def _has_own_address(rules: Rules, write: Effect) -> bool:
    """Return whether a written value depends on `here`, also through views."""
    parts = {part for term in write.row for part in term.parts()}
    read = {part.name.partition(" ")[0] for part in parts} & rules.declared.keys()
    views = rules.view_rules(read - rules.events)
    return HERE in parts or any(mentions(rule, ir.Here) for _, rule in views)


def _carry_each_value(
    rules: Rules, others: Sequence[Message], message: Message, table: str
) -> bool:
    """Return whether one of the `others` writes a table whenever a message does, for any value."""
    for write in message.arrival.writes:
        if write.head != table:
            continue
        key = [message.value_of(term) for term in rules.key_of(write)]
        given = _value_conditions(message, write, key)
        cases = [
            _value_conditions(other, copy, key) - given
            for other in others
            for copy in other.arrival.writes
            if copy.head == table
        ]
        if not one_holds(cases):
            return False
    return True


def _value_conditions(message: Message, write: Effect, key: Sequence[Term]) -> set[Test]:
    """Return the conditions on the way to a write that test only the row, beside its key."""
    steps = [(hop.cause, hop.send) for hop in message.path if hop.cause and hop.send]
    conditions = set()
    for hop, effect in (*steps, (message, write)):
        for test in effect.tests:
            if test.collection or test.has("here", "stored", *SEVERAL):
                continue
            term = in_terms_of_key(hop.value_of(test.terms[0]), key)
            if term.has("column"):
                conditions.add(test._replace(terms=(term,)))
    return conditions


def _only_merges(rules: Rules, tables: set[str]) -> bool:
    own = [write for arrival in rules.arrivals for write in arrival.writes if write.head in tables]
    return not any(do_conflict(rules, *pair) for pair in product(own, repeat=2))


def _is_forwarded(first: Message, second: Message) -> bool:
    """Return whether one of two rows is the other, passed on within their role.

    Only then can one command stand for both.  A rule that reads a table sends a row of its own.
    """
    between = {*first.path} ^ {*second.path}
    is_on_one_path = first in second.path or second in first.path
    return is_on_one_path and all(
        hop.role == first.role and not (hop.send and hop.send.reads) for hop in between
    )


def _chooses_copies_by_value(rules: Rules, message: Message, table: str) -> bool:
    """Return whether a value beside the key decides which nodes get a row, or which write it."""
    writes = [write for write in message.arrival.writes if write.head == table]
    return all(
        any(
            in_terms_of_key(term, [*_exact_key(rules, message, write)]).has("column")
            for term in _terms_that_choose_nodes(rules, message, write)
        )
        for write in writes
    )


def _exact_key(rules: Rules, message: Message, write: Effect) -> Iterator[Term]:
    """Yield the values that a written key determines.  Two large ints may give the same float."""
    integers = _source_columns(rules, message, "int")
    for place in rules.key_places(write.head):
        value = message.value_of(write.row[place])
        is_float = rules.declared[write.head].columns[place].type == ir.Plain("float")
        if not (is_float and value in integers):
            yield value


def _source_columns(rules: Rules, message: Message, type_name: str) -> list[Term]:
    """Return the columns of a type in the row with which the path of a message begins."""
    source = message.path[0]
    columns = rules.declared[source.name].columns if source.row else ()
    pairs = zip(source.row, columns, strict=True)
    return [term for term, column in pairs if column.type == ir.Plain(type_name)]


def _terms_that_choose_nodes(rules: Rules, message: Message, write: Effect) -> Iterator[Term]:
    """Yield the values that the sender or the writer compares with something about a receiver."""
    for test in write.tests:
        if test.has("here") and test.collection not in rules.events:
            own = (term.replace({HERE: Term("constant")}) for term in test.terms)
            yield from map(message.value_of, own)
    if not message.address.has(*SEVERAL):
        # Each copy has a rule of its own.  A client that names nodes answers for its choice.
        named = [message.path[0].address, *_source_columns(rules, message, "Address")]
        yield message.address.replace(dict.fromkeys(named, Term("constant")))
    if not (message.cause and message.send and message.send.row[0].has(*SEVERAL)):
        return
    address = message.send.row[0]
    lookups = (test for test in message.send.tests if test.collection and address in test.terms)
    about = {address, *(term for test in lookups for term in test.terms if term.kind == "any")}
    for test in message.send.tests:
        parts = {part for term in test.terms for part in term.parts()}
        if parts & about and test.collection not in rules.events:
            yield from (message.cause.value_of(term).chosen() for term in test.terms)


def _depends_on_its_sender(message: Message) -> bool:
    """Return whether a node chooses among its peers by its own address, as with `to != here`."""
    if not (message.cause and message.send and message.cause.role == message.role):
        return False
    address = message.send.row[0]
    tested = ({part for term in test.terms for part in term.parts()} for test in message.send.tests)
    return address.has("here") or any({address, HERE} <= terms for terms in tested)


def _has_a_reply_between(first: Message, second: Message) -> bool:
    """Return whether one of two messages is part of a new request, and so no copy of the other."""
    return any(hop.is_reply and hop.role != first.role for hop in {*first.path} ^ {*second.path})


def _lead_of(mechanisms: Mechanisms, writers: Sequence[Message], tables: set[str]) -> str:
    """Return the role whose order all copies follow, if all writes to a key pass one node of it."""
    common: set[tuple[str, Term | None]] | None = None
    for message in writers:
        for write in message.arrival.writes:
            if write.head in tables:
                key = [message.value_of(term) for term in mechanisms.rules.key_of(write)]
                leads = set(_possible_leads(mechanisms, message, key))
                common = leads if common is None else common & leads
    return f"the order of {min(role for role, _ in common)}" if common else ""


def _possible_leads(
    mechanisms: Mechanisms, message: Message, key: Sequence[Term]
) -> Iterator[tuple[str, Term | None]]:
    """Yield each node of a row's path that the key determines, and after which all is FIFO."""
    for hop in reversed(message.path):
        if mechanisms.order_of(hop.arrival) == LOG:
            yield hop.role, None
        elif address := hop.address_by_key(key):
            yield hop.role, address
        if not (hop.cause and mechanisms.delivery(hop, Delivery.FIFO)):
            return


def _timer_need(mechanisms: Mechanisms, arrival: Arrival) -> Need:
    timer = mechanisms.rules.declared[arrival.name]
    counter = f"firings_{timer.name.replace('.', '_')}"
    program = mechanisms.programs[arrival.role]
    is_counted = any(rule.origin and rule.head.startswith(counter) for rule in program.rules)
    return Need(
        "copies",
        f"{arrival.name} must fire once for all replicas",
        timer.span,
        "let one node of another role send a message when its timer fires",
        "a count of firings behind the log" if is_counted else "",
    )


def _clock_needs(mechanisms: Mechanisms, role: str, table: str) -> Iterator[Need]:
    """Yield the need that no node's own clock or chance decides what a copy holds."""
    rules = mechanisms.rules
    local = reachable(
        [table],
        lambda name: (read for read in rules.sources(name) if rules.kind(read) != "channel"),
    )
    for rule in (rule for name in sorted(local) for _, rule in rules.producers[name]):
        if mentions(rule, *CLOCKS):
            is_own = any(mentions(copy, *CLOCKS) for copy in mechanisms.copies_of(role, rule))
            is_own = is_own or _draws_by_address(rules, role, rule)
            yield Need(
                "copies",
                f"all copies of {table} must use the same time and chance",
                rule.span,
                "let the sender compute the value, and send it along",
                "" if is_own else "the stamp of a log's command",
            )


def _draws_by_address(rules: Rules, role: str, rule: ir.Rule) -> bool:
    """Return whether an agreed `random()` may hash `here`, as a part of its rule's match."""
    views = [view for _, view in rules.view_rules(rules.read_by(role, rule))]
    return mentions(rule, ir.Random) and any(mentions(step, ir.Here) for step in (rule, *views))


# ---------------------------------------------------------------------- copies or not?


def _questions(
    mechanisms: Mechanisms, message: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield a need for a line, for each table on which several nodes decide the same question."""
    for write in message.arrival.writes:
        if is_merge(write) and not mechanisms.rules.loses_rows(write.head):
            continue
        if not (message.is_spread or _has_rival_timers(message, write, messages)):
            continue
        line = mechanisms.line_about(write.head, "copies", "varies")
        order = mechanisms.order_of(message.arrival)
        met_by = str(line) if line else order if order in (LOG, COMMIT) else ""
        met_by = met_by or _lead_of(mechanisms, writers_of(messages, {write.head}), {write.head})
        met_by = met_by or mechanisms.proof_for([write.head], *HARMLESS)
        name = mechanisms.rules.declared[write.head].name
        yield Need(
            "copies",
            f"it must be known whether the nodes of {message.role} agree on {name}",
            write.rule.span,
            f'write `assume("copies", {name})` or `assume("varies", {name})`',
            met_by or ("`--with`" if mechanisms.plan.is_forced else ""),
        )


def _has_rival_timers(timer: Message, write: Effect, messages: Sequence[Message]) -> bool:
    """Return whether each node's timer decides from shared rows, and tells another role."""
    if timer.arrival.kind != "periodic":
        return False
    feeding = writers_of(messages, {write.head, *write.reads})
    if not all(row.is_spread or row.arrival.kind == "periodic" for row in feeding):
        return False
    if any(HERE in term.parts() for test in write.tests for term in test.terms):
        return False
    return any(
        write.head in told.send.reads or (told.cause is timer and told.send.reads & write.reads)
        for told in messages
        if told.cause and told.send and told.cause.role == timer.role != told.role
        if not (told.is_reply or told.signatures)
    )
