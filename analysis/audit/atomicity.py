"""Guarantee 5: a transaction takes effect at all its nodes, or at none."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import permutations, product

from bloomish import ir
from bloomish.analysis.audit.mechanisms import COMMIT, Delivery, Line, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.stated_votes import (
    accepted_effects,
    division_needs,
    refusals_of,
    required_effects,
    vote_needs,
)
from bloomish.analysis.audit.symbolic_terms import SEVERAL, Term, Test
from bloomish.analysis.audit.unconditional_effects import (
    key_lookups_of,
    missable_writes,
    one_happens,
)
from bloomish.analysis.audit.write_commutativity import (
    guards_of,
    has_values,
    is_merge,
    only_adds,
    refusable_writes,
    stored_cells,
    tables_of_cells,
)
from bloomish.lattices.raising_methods import raising_method_names

DIVISIONS = ("/", "//", "div", "%")


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield what each transaction needs, and the messages that may be one without a line."""
    for line in mechanisms.lines("together"):
        groups = {
            cause: parts
            for cause in messages
            if (parts := [part for part in cause.onward if part.name in line.names])
        }
        yield from _split_needs(groups)
        for cause, parts in groups.items():
            is_own_part = cause.name in line.names and cause.arrival.writes
            if is_own_part and not (cause.cause in groups and _are_several(groups[cause.cause])):
                parts = [cause, *parts]
            if _are_several(parts):
                yield from _commit_needs(mechanisms, cause, parts)
    for message in messages:
        yield from _questions(mechanisms, message)
        yield from _independence_needs(mechanisms, message)


def _are_several(parts: Sequence[Message]) -> bool:
    """Return whether one row may cause two of these parts."""
    return any(
        part.cause in parts
        or any(sibling in parts for sibling in part.siblings)
        or (part.send and any(term.has(*SEVERAL) for term in part.send.row))
        for part in parts
    )


def _split_needs(groups: dict[Message, list[Message]]) -> Iterator[Need]:
    """Yield an open need for the parts of one row that leave in different ticks or nodes."""
    for (cause, parts), (other_cause, others) in permutations(groups.items(), 2):
        first, second = parts[0], others[0]
        assert first.send and second.send
        names = {cause.name, *(part.name for part in parts)}
        other_names = {other_cause.name, *(part.name for part in others)}
        if second.name in names or first.name in other_names:
            continue
        stored = {table for hop in cause.path for table in hop.arrival.written}
        source = other_cause.path[0]
        is_stored = source.is_timed and any(
            hop.send and hop.send.reads & stored for hop in second.path
        )
        if is_stored or (source is cause.path[0] and not first.excludes(second)):
            what = " and ".join(sorted((first.name, second.name)))
            yield Need(
                "transaction",
                f"{what} belong together, so one node must send them in one tick",
                max(first, second, key=lambda part: len(part.path)).span,
                "let both rules begin with the same collection",
            )


def _commit_needs(
    mechanisms: Mechanisms, cause: Message, parts: Sequence[Message]
) -> Iterator[Need]:
    rules = mechanisms.rules
    names = " and ".join(sorted({part.name for part in parts}))
    sender = None if mechanisms.order_of(cause.arrival) == COMMIT else cause
    can_fail = any(_can_fail(mechanisms, part.arrival, is_sender=part is sender) for part in parts)
    numbers = {number for part in parts for number in mechanisms.transaction_of(part, cause)}
    delays = {sum(rule.op == "<+" for rule in part.send.rules) for part in parts if part.send}
    if len(delays) > 1 and cause not in parts:
        what = f"{names} belong together, so one node must send them in one tick"
        yield Need("transaction", what, parts[0].span, "derive their views with `<=`")
    for part in parts:
        is_committed = mechanisms.order_of(part.arrival) == COMMIT
        what = f"{names} must take effect together"
        fix = "see the list of what is refused, or remove the line"
        if can_fail or is_committed:
            is_read = bool(part.arrival.read) and not part.arrival.writes
            is_split = is_read and _has_a_transaction_per_node(mechanisms, part, cause)
            is_whole = len(numbers) == 1 and not is_split
            is_met = is_committed and (is_whole or not (can_fail or is_read))
            yield Need("transaction", what, part.span, fix, COMMIT if is_met else "")
        elif part is not cause and not mechanisms.is_repeated(part):
            fix = f"declare {part.name} with `durable=True`"
            met_by = mechanisms.delivery(part, Delivery.ONCE)
            yield Need("transaction", what, part.span, fix, met_by)
        yield from _relay_needs(mechanisms, part, parts)
        yield from _inbox_needs(rules, part.arrival)
        if is_committed:
            yield from vote_needs(mechanisms, part.arrival)
            yield from division_needs(mechanisms, part)
            yield from _all_key_needs(mechanisms, part.arrival)
            yield from _isolation_needs(mechanisms, part.arrival)


def _has_a_transaction_per_node(mechanisms: Mechanisms, part: Message, cause: Message) -> bool:
    has_several = bool(part.send and part.send.row[0].has(*SEVERAL))
    return has_several and mechanisms.is_submitted_by_receiver(part, cause)


def _independence_needs(mechanisms: Mechanisms, cause: Message) -> Iterator[Need]:
    """Yield an open need if one transaction has two rows that no line puts together."""
    if mechanisms.plan.is_forced:
        return
    rows = [row for row in (cause, *cause.onward) if mechanisms.order_of(row.arrival) == COMMIT]
    for refused, other in product(rows, repeat=2):
        pair = {refused.name, other.name}
        shared = refused.arrival.written & other.arrival.written
        is_meant = any(pair <= line.names for line in mechanisms.lines("together")) or any(
            mechanisms.line_about(table, "copies") for table in shared
        )
        # Two rules' rows on one channel belong together, unless a line says otherwise.
        if len(pair) == 1 and refused is not other:
            is_meant |= all(line.names != pair for line in mechanisms.lines("apart"))
        if is_meant or refused.excludes(other) or (refused is other and not _are_several([other])):
            continue
        if refused is other and mechanisms.is_submitted_by_receiver(other, cause):
            if other.send and not any(term.has(*SEVERAL) for term in other.send.row[1:]):
                continue  # each transaction has one row
        numbers = mechanisms.transaction_of(refused, cause) & mechanisms.transaction_of(
            other, cause
        )
        if numbers and _may_vote_no(mechanisms, refused.arrival):
            yield Need(
                "transaction",
                f"{other.name} must take effect also if {refused.role} refuses {refused.name}",
                other.span,
                f'write `assume("together", {", ".join(sorted(pair))})`, or let another row '
                f"cause {other.name}",
            )


def _can_fail(mechanisms: Mechanisms, arrival: Arrival, is_sender: bool = False) -> bool:
    """Return whether a row may lack an effect, by the state of its node or by its own values.

    If a rule raises in the tick that would send the parts, no part leaves that node.
    """
    rules = mechanisms.rules
    if not is_sender and (_may_raise(rules, arrival) or refusals_of(rules, arrival)):
        return True
    written = (term for write in arrival.writes for value in write.row for term in value.parts())
    if not is_sender and any(term.name in ("+", "-", "*") for term in written):
        return True  # it may overflow
    groups = required_effects(mechanisms, arrival)
    own = (group for group in groups if not (is_sender and group[0] in arrival.sends))
    return not all(one_happens(rules, group) for group in own)


def _may_vote_no(mechanisms: Mechanisms, arrival: Arrival) -> bool:
    rules = mechanisms.rules
    is_tried = any(mechanisms.is_voted_on(arrival, effect) for effect in arrival.effects)
    return bool(is_tried or refusals_of(rules, arrival)) or _may_raise(rules, arrival)


def _may_raise(rules: Rules, arrival: Arrival) -> bool:
    """Return whether a row's tick may raise: in a write, a reply, an output or a standing rule."""
    at_once = {write.head for write in arrival.writes if write.is_instant}
    standing = (effect for effect in rules.standing(arrival.role).effects if effect.reads & at_once)
    raising = rules.functions | raising_method_names(rules.roles[arrival.role].program.lattices)
    columns = enumerate(rules.declared[arrival.name].columns)
    of_any_length = {
        Term("column", str(place))
        for place, column in columns
        if isinstance(column.type, ir.Plain) and column.type.name in ("Any", "List")
    }
    return any(
        term.name in raising
        or (term.name in DIVISIONS and _may_be_zero(term.args[1]))
        or (term.name.startswith("field ") and term.args[0] in of_any_length)
        for effect in (*arrival.effects, *standing)
        for value in (*effect.row, *(term for test in effect.tests for term in test.terms))
        for term in value.parts()
        if term.kind == "computed"
    )


def _may_be_zero(term: Term) -> bool:
    return term.kind != "constant" or term.name in ("0", "0.0")


def _may_be_rejected(rules: Rules, arrival: Arrival) -> bool:
    """Return whether a row that writes may make its tick fail: it raises, or its key is taken."""
    may_conflict = any(
        only_adds(write) and write.head not in write.negates and has_values(rules, write.head)
        for write in arrival.writes
    )
    return may_conflict or bool(arrival.writes and _may_raise(rules, arrival))


def _inbox_needs(rules: Rules, part: Arrival) -> Iterator[Need]:
    """Yield an open need if a node stores a part, and a later tick may refuse and delete it."""
    inboxes = {write.head for write in part.writes if write.reads <= {write.head}}
    for later in rules.writers(inboxes):
        if later.kind not in ("standing", "periodic"):
            continue
        for delete in later.writes:
            if delete.rule.op != "<-" or delete.head not in inboxes:
                continue
            writes = [
                replace(write, tests=_tests_beyond(write, delete))
                for write in later.writes
                if write.head != delete.head and delete.head in write.reads
            ]
            for write in refusable_writes(rules, writes):
                yield Need(
                    "transaction",
                    f"{part.name} waits in {delete.head}, but a vote must cover {write.head}",
                    write.rule.span,
                    f"let a rule that reads {part.name} make that change",
                )


def _tests_beyond(write: Effect, delete: Effect) -> tuple[Test, ...]:
    """Return the tests of a write that may fail for a row which is deleted."""
    return tuple(
        test for test in write.tests if test not in delete.tests and test.collection != delete.head
    )


def _relay_needs(mechanisms: Mechanisms, part: Message, parts: Sequence[Message]) -> Iterator[Need]:
    """Yield an open need if a node passes a part on to one that may refuse it."""
    rules = mechanisms.rules
    # A node that decides about a part only reports its decision, unless the next node decides, too.
    is_deciding = bool(refusable_writes(rules, part.arrival.writes))
    for onward in part.onward:
        if onward.is_reply or onward in parts:
            continue
        writes = onward.arrival.writes
        is_dropped = missable_writes(rules, writes) or (writes and _may_drop(rules, part.arrival))
        is_rejected = _may_be_rejected(rules, onward.arrival)
        if refusable_writes(rules, writes) or ((is_dropped or is_rejected) and not is_deciding):
            line = mechanisms.line_about(onward.name, "apart")
            yield Need(
                "transaction",
                f"{part.role} passes {part.name} on, so a vote must cover {onward.name}",
                onward.span,
                f'send {onward.name} directly, or write `assume("apart", {onward.name})`',
                str(line or ""),
            )
        if not is_deciding or not writes:
            yield from _relay_needs(mechanisms, onward, parts)


def _may_drop(rules: Rules, gateway: Arrival) -> bool:
    """Return whether a node that at most records a row may pass nothing on."""
    return all(map(is_merge, gateway.writes)) and not one_happens(rules, gateway.sends)


def _all_key_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield an open need if a part lists several keys, and a node tests each key on its own."""
    rules = mechanisms.rules
    writes = [one for one in arrival.writes if not mechanisms.line_about(one.head, "optional")]
    refusable = refusable_writes(rules, writes)
    for write in dict.fromkeys([*refusable, *missable_writes(rules, writes)]):
        parts = (part for term in rules.key_of(write) for part in term.parts())
        items = {part for part in parts if part.kind == "any" and part.has("column")}
        sources = {item.args[0].name.partition(" ")[0] for item in items if not item.name}
        guards = guards_of(rules, write) if write in refusable else set()
        of_items = {guard for guard in guards if _mentions(guard, items)}
        views = {guard.collection for guard in guards - of_items if guard.negated} - {""}
        tested, found_absent = _tables_tested_by(rules, views)
        may_refuse_one = any(
            not _tables_of(guard) <= tested for guard in of_items if guard.collection not in sources
        )
        may_miss_one = not sources and any(
            _mentions(lookup, items) and lookup.collection not in found_absent
            for lookup in key_lookups_of(rules, write)
        )
        if (may_refuse_one or may_miss_one) and write.head not in sources:
            name = rules.declared[write.head].name
            yield Need(
                "transaction",
                f"{arrival.role} must vote no if {arrival.name} changes only some of its keys in "
                f"{name}",
                write.rule.span,
                "send one row for each key, or derive the refused and the missing keys in a view, "
                "and let this rule ask with `notin` that there is none",
            )


def _tables_tested_by(rules: Rules, views: set[str]) -> tuple[set[str], set[str]]:
    """Return the collections that some views read, and those in which they find a row absent."""
    read: set[str] = set()
    negated: set[str] = set()
    for role, rule in rules.view_rules(views):
        read.update(rules.read_by(role, rule))
        negated |= set(rules.read_by(role, rule)) - rules.needed_by(role, rule)
    return read, rules.behind_views(negated)


def _tables_of(test: Test) -> set[str]:
    tables = tables_of_cells(stored_cells(test.terms))
    return {test.collection, *tables} - {""}


def _mentions(test: Test, values: set[Term]) -> bool:
    return any(part in values for term in test.terms for part in term.parts())


def _isolation_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the need that nothing takes away what a node has voted on, before the commit."""
    rules = mechanisms.rules
    accepted = accepted_effects(rules, arrival) if refusals_of(rules, arrival) else ()
    voters = (effect for effect in arrival.effects if mechanisms.is_voted_on(arrival, effect))
    writes = (effect for effect in accepted if effect in arrival.writes)
    for tested in (*refusable_writes(rules, arrival.writes), *writes, *voters):
        for other in rules.writers(tested.reads):
            for write in other.writes:
                is_new_row = only_adds(write) and not rules.has_lattice(write.head)
                is_harmless = is_new_row and write.head not in tested.negates
                if write.head in tested.reads and not is_harmless and other.kind != "standing":
                    yield Need(
                        "transaction",
                        f"{other.name} must not change {write.head} between a vote on "
                        f"{arrival.name} and its commit",
                        write.rule.span,
                        "make that change by a message from another role",
                        COMMIT if mechanisms.order_of(other) == COMMIT else "",
                    )


# ---------------------------------------------------------------------- together or apart?


def _questions(mechanisms: Mechanisms, message: Message) -> Iterator[Need]:
    """Yield a need for a line if a row may be refused, while a row of the same cause is not."""
    rules = mechanisms.rules
    if not refusable_writes(rules, message.arrival.writes) or message.is_reply:
        return
    for other in _companions(rules, message):
        pair = {message.name, other.name}
        answers = [line for line in mechanisms.lines("together") if line.names & pair]
        answers += (line for line in mechanisms.lines("apart") if _separates(line, pair))
        met_by = str(answers[0]) if answers else "`--with`" if mechanisms.plan.is_forced else ""
        names = ", ".join(sorted(pair))
        yield Need(
            "transaction",
            f"{message.role} may refuse {message.name}, so it must be known whether {other.name} "
            "takes effect then",
            other.span,
            f'write `assume("together", {names})` or `assume("apart", {names})`',
            met_by,
        )


def _separates(line: Line, pair: set[str]) -> bool:
    return pair <= line.names or (len(line.names) == 1 and line.names <= pair)


def _companions(rules: Rules, message: Message) -> Iterator[Message]:
    """Yield the writing messages that go to other nodes, whether or not a message is refused."""
    for other in message.siblings:
        is_copy = other.role == message.role and (other.is_spread or message.is_spread)
        is_elsewhere = (other.role, other.address) != (message.role, message.address)
        if other.arrival.writes and is_elsewhere and not (is_copy or other.is_reply):
            yield other
    if message.arrival.kind in ("periodic", "standing") or message.is_spread:
        return
    for sent in message.onward:
        assert sent.send
        changes_state = any(not only_adds(write) for write in sent.arrival.writes)
        if changes_state and not (sent.send.reads or sent.is_reply or sent.is_spread):
            yield sent
