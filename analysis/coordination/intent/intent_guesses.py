"""What a plan has guessed about the author's intent, and where it cannot do what was meant."""

from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from itertools import combinations

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.facts.channel_guarantees import (
    ChannelGuarantees,
    logged_arrivals_by_role,
)
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_name_of
from bloomish.analysis.coordination.intent.replicated_tables import TableReplication
from bloomish.analysis.coordination.intent.transaction_detection import (
    TransactionAnalysis,
)
from bloomish.analysis.coordination.plan.coordination_plan import (
    Answer,
    Guess,
    Insertion,
    InsertionRefusal,
)
from bloomish.analysis.coordination.plan.replica_group_advice import replicated_role_text
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.walk import mentions


def guesses_about_tables(
    guarantees: ChannelGuarantees, orders: Sequence[Insertion]
) -> Iterator[Guess]:
    """Yield the tables for which the other answer would change one of these logs or queues."""
    system = guarantees.system
    logs = logged_arrivals_by_role(orders)
    for role in dict.fromkeys(order.role for order in orders):
        copies = guarantees.replication_analysis(logs, role)
        entries = [entry for order in orders if order.role == role for entry in order.entries]
        tables = copies.touched_tables(role, entries)
        tables = [table for table in tables if table.spread or table.rivalry]
        tables = [table for table in tables if not (table.stated or table.can_follow)]
        logged = copies.touched_tables(role, logs.get(role, ()))
        if found := [table for table in tables if table in logged and table.guess == "copies"]:
            reason = next((table for table in found if table.rivalry), found[0]).reason
            yield _guess_about_tables(system, role, found, "copies", reason)
        if found := [table for table in tables if table in logged and table.guess == "varies"]:
            why = "rules use them together with copies"
            yield _guess_about_tables(system, role, found, "copies", why)
        if found := [table for table in tables if table not in logged]:
            yield _guess_about_tables(system, role, found, "varies", found[0].reason)


def _guess_about_tables(
    system: AnalysisGraph, role: str, tables: Sequence[TableReplication], guess: str, why: str
) -> Guess:
    program = system.program(role)
    size = system.sizes[role]
    names = [source_name_of(program, system.nodes[table.id].collection) for table in tables]
    nodes_differ = "each takes the rows in its own order, so they may differ for good"
    if all(table.lead for table in tables):
        lead = "the node that gets a key first" if tables[0].lead == role else tables[0].lead
        nodes_differ = f"each follows the order of {lead}, and a lost disk is not restored"
    answers = {
        "copies": f"one log: {3 * size - 1} messages per operation, and {size // 2 + 1} of the "
        f"{size} nodes must be up",
        "varies": f"a queue at each node: no node waits for another; {nodes_differ}",
    }
    taken, other = (
        Answer(assume_line_text(kind, names), answers[kind])
        for kind in sorted(answers, key=lambda kind: kind != guess)
    )
    question = f"must the nodes of {role} agree on {', '.join(names)}?"
    return Guess(role, program.name, question, why, taken, other)


def source_names(system: AnalysisGraph, role: str, ids: Iterable[str]) -> list[str]:
    """Return how the class of a role names some collections."""
    program = system.program(role)
    declared = {system.collection_id(role, one.name): one for one in program.collections}
    return [source_name_of(program, declared[id]) for id in ids]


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


def rivals_by_role(guarantees: ChannelGuarantees) -> dict[str, str]:
    """Return the tables that are guessed to have copies only because timers decide them.

    The tables of each role are listed as the author would write them in a line.
    """
    system = guarantees.system
    names: dict[str, list[str]] = {}
    for table in guarantees.replication_analysis({}).tables.values():
        if table.has_guessed_rivals:
            name = source_name_of(system.program(table.role), system.nodes[table.id].collection)
            names.setdefault(table.role, []).append(name)
    return {role: ", ".join(tables) for role, tables in names.items()}


def split_decisions(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[str]:
    """Yield a warning for each decision of timers that does not reach its receivers as one."""
    logs = logged_arrivals_by_role(insertions)
    for role, tables in rivals_by_role(guarantees).items():
        if role not in logs and role in guarantees.stored_plan.own_timers:
            yield (
                f"each node of {role} decides {tables} by its own timer, and no log can be "
                f'inserted, so they may differ: write `assume("varies", {tables})` if they may, or '
                f'`assume("copies", {tables})` to see what prevents the log'
            )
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
