"""Finds where a plan cannot do what a line of the author says, or what is inferred."""

from collections.abc import Collection, Iterator, Sequence, Set
from itertools import combinations

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.intent.channel_guarantees import (
    ChannelGuarantees,
    logged_arrivals_by_role,
)
from bloomish.analysis.coordination.intent.declared_intent import (
    assume_line_text,
    source_names,
)
from bloomish.analysis.coordination.intent.transaction_detection import (
    TransactionAnalysis,
)
from bloomish.analysis.coordination.plan.coordination_plan import (
    Insertion,
    InsertionRefusal,
)
from bloomish.analysis.coordination.plan.replica_group_advice import replicated_role_text
from bloomish.ir.walk import mentions


def varying_table_refusals(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[InsertionRefusal]:
    """Yield a refusal for each rule in which a table that varies decides what copies hold."""
    logs = logged_arrivals_by_role(insertions)
    for role in logs:
        for table, rule_node in guarantees.replication_analysis(
            logs, role
        ).varying_tables_deciding_copies(role):
            rule = rule_node.rule
            why = (
                f"{table} is stated to vary, but it decides what {rule.name} writes to the copies "
                f"of {rule_node.head}, so these would differ: let the message bring that value "
                'along, or state "copies" for both tables'
            )
            yield InsertionRefusal("", rule.name, rule.span, why)


def split_transaction_refusals(
    transactions: TransactionAnalysis, ordered: Set[str], forced: str
) -> Iterator[InsertionRefusal]:
    """Yield a refusal for each transaction whose parts are only `ordered`, because of `--with`."""
    for group in transactions.groups:
        if not ordered.isdisjoint(group.collections):
            sender = next(part.sender for part in group.parts if part.sender)
            names = source_names(transactions.system, group.cause.role, group.collections)
            why = (
                f"{' and '.join(group.collections)} form a transaction, and with `--with {forced}` "
                "one part may take effect without the others: leave out `--with`"
            )
            why += "" if group.is_stated else f", or write `{assume_line_text('apart', names)}`"
            yield InsertionRefusal("", sender.rule.name, sender.rule.span, why)


def undeduplicated_copy_warnings(points: Sequence[Point]) -> Iterator[str]:
    """Yield a warning for each rule of stated copies that has no log, and so no deduplication."""
    for point in points:
        yield f"{point.rule}: {point.why}: give each row an id, and ignore the ids that are known"


def same_tick_warnings(points: Sequence[Point], forced: str) -> Iterator[str]:
    """Yield a warning for each rule that should get its rows one at a time, and does not."""
    fix = "leave out `--with`" if forced else "store the rows in a table with a key"
    for point in points:
        yield f"two rows that reach {point.rule} in one tick do not see each other: {fix}"


def split_decisions(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[str]:
    """Yield a warning for each decision of timers that does not reach its receivers as one."""
    logs = logged_arrivals_by_role(insertions)
    for role in logs:
        for table in guarantees.replication_analysis(logs, role).tables.values():
            if table.role == role and table.has_copies and table.rivalry:
                for message, write in table.rivalry.signed_overwrites():
                    yield (
                        f"each replica of {role} signs {message.arrival} with `here`, so a slow "
                        f"replica's old row may overwrite a newer one in {write.table}: leave out "
                        "`here`, or put the sender into the key of that table"
                    )


def voting_copy_warnings(
    transactions: TransactionAnalysis, entries: Collection[str]
) -> Iterator[str]:
    """Yield a warning for each role whose copies all vote in the commit of these entries."""
    guarantees = transactions.channel_guarantees
    for role in sorted(transactions.transaction_channels.roles):
        listed = (
            visit.arrival
            for visit in guarantees.message_paths.visits_at_role(role, entries)
            if visit.at.contains_kind("each")
        )
        tables = guarantees.replication_analysis({}).touched_tables(role, {*entries} - {*listed})
        copies = (
            table.id
            for table in tables
            if table.has_copies and table.spread
            if table.stated or _gets_one_row_at_two_nodes(guarantees, table.id)
        )
        if names := ", ".join(copies):
            yield (
                f"each copy of {names} votes in the commit, so one node that is down stops all "
                "transactions on its rows: each copy makes the commit less available. Send "
                "each row to one of n shards instead, and write "
                f"`{replicated_role_text(guarantees.system.roles[role], 'n')}`"
            )


def _gets_one_row_at_two_nodes(guarantees: ChannelGuarantees, table: str) -> bool:
    """Return whether equal messages write a table at two nodes.

    The parts of a transfer write one key at two nodes, too.  But they differ, so these are shards.
    """
    paths = guarantees.message_paths
    writing = {visit for visit, touch in paths.touches[table] if touch.writes}
    return any(visit.at.is_multi_valued for visit in writing) or any(
        (first.arrival, first.row[1:]) == (second.arrival, second.row[1:]) and first.at != second.at
        for run in paths.runs
        for first, second in combinations(writing.intersection(run), 2)
    )


def copies_in_two_roles(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[str]:
    """Yield a warning for each line `copies` whose table gets one row in two roles with orders."""
    ordered = {one.role for one in insertions if one.has_log or one.has_queue}
    lines = guarantees.stated.tables
    copies = {id: line.span for id, line in lines.items() if line.kind == "copies"}
    nodes = guarantees.system.nodes
    for run in guarantees.message_paths.runs:
        tables: dict[object, set[str]] = {}
        for visit in (visit for visit in run if visit.role in ordered):
            for id in {write.table for write in visit.writes()} & copies.keys():
                likeness = visit.arrival, visit.row[1:], nodes[id].collection.name, copies[id]
                tables.setdefault(likeness, set()).add(id)
        for ids in sorted(sorted(ids) for ids in tables.values() if len(ids) > 1):
            yield (
                f"{' and '.join(ids)} may differ for good, because `copies` holds only within one "
                "role: to keep them equal, run all their nodes as one role"
            )


def copies_without_rows(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[str]:
    """Yield the stated copies that a row changes at one node only, at roles without a log."""
    ways = guarantees.message_paths
    nodes = guarantees.system.nodes
    logs = logged_arrivals_by_role(insertions)
    for visit in ways.visits:
        is_alone = (
            guarantees.system.sizes[visit.role] == 1 or nodes[visit.arrival].kind == "periodic"
        )
        if is_alone or visit.role in logs:
            continue
        for touch in visit.writes():
            if guarantees.stated.declared_kind(
                touch.table
            ) == "copies" and not ways.why_written_at_two_nodes(visit, touch):
                yield (
                    f"{touch.table} is stated to have copies, but a row of {visit.arrival} changes "
                    "only one of them: send the row to all nodes that hold its key"
                )


def copies_that_miss_commands(
    guarantees: ChannelGuarantees, role: str, for_some: Collection[str]
) -> Iterator[str]:
    """Yield the copies behind a log that one arrival changes at several nodes, and another at one.

    `for_some` has the arrivals whose commands not every replica applies.
    """
    ways = guarantees.message_paths
    for table in guarantees.replication_analysis({}).tables.values():
        if table.role != role or not (table.has_copies and table.spread):
            continue
        writes = [(visit, touch) for visit, touch in ways.touches[table.id] if touch.writes]
        if any(mentions(touch.unit.rule, ir.Here) for _, touch in writes):
            continue  # each node may have rows of its own
        for visit, touch in writes:
            if visit.arrival in for_some and not ways.why_written_at_two_nodes(visit, touch):
                yield (
                    f"{table.id} has copies, but a row of {visit.arrival} changes only one of "
                    "them: send the row to all nodes that hold its key, or state that the table "
                    '"varies"'
                )
