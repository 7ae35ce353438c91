"""Transfer rules for the head of a rule: what storing, sending or deleting the result means."""

from bloomish.analysis.inference_rules.rule_context import RuleContext
from bloomish.analysis.monotonicity_modes import (
    CERTAIN,
    CONST,
    DET,
    EVENT,
    FLUX,
    GROW,
    LASTING,
    NONDET,
    PART,
    SEQ,
)
from bloomish.analysis.points_of_order import CHOOSING, PointKind
from bloomish.ir.walk import variables_of

INSERTS = ("<=", "<+", "<~")
REJECTING = ", and the other is rejected"
"""The end of the message about a key race that can cause a key conflict."""
LAST_WINS = "the last one to arrive wins"
"""Part of the message about an overwrite whose new row does not depend on the old one."""


def t5_irreversible(case: RuleContext) -> None:
    """Flag rules that store, send or output rows which may still be taken back.

    A view may show `Retract` rows, because a view is computed anew in every tick. That includes an
    `output` made of state alone, a live view: its readers see each row come and go. A table keeps
    what it got, a message cannot be called back, and neither can an output that is made of events
    or declared `final=True`. From there on the result depends on when the rule ran: `Nondet`. This
    rule finds most points of order.

    Storing the incomplete result of a join (`Part`) is flagged as an "unguarded join". It needs
    no coordination: store both sides and join the tables.

        kept(item, n) <= pending(item, n)                               # Nondet

    Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020). Apache Flink refuses the same thing
    when a query that retracts rows writes to an append-only sink.
    """
    rule_node = case.unit
    mode = case.mode
    if rule_node.op not in INSERTS or case.is_monitor:
        return
    if mode is FLUX and rule_node.rule.name in case.proved.rising:
        case.origins.clear()
        case.set_mode(GROW, "T15", "proved never to take back a row")
    elif mode is FLUX:
        name = _changing_part_text(case)
        if case.is_send or case.feeds_seal_module:
            done = "sent"
        elif case.head.kind == "output" and not case.system.is_live(case.head.id):
            done = "handed out"
        elif case.head.persisted:
            done = "stored"
        else:
            return
        origin = case.origins[-1] if case.origins else None
        why = f"{name} may still change after it was {done}"
        if origin and origin.what == "negation":
            why = f"{name} may still get a row after a result of its absence was {done}"
        case.flag_point_of_order(
            case.kind_at_head(), "T5", why, through=_changing_collection(case), origin=origin
        )
    elif (
        mode is PART and (case.head.persisted or case.feeds_seal_module) and not case.cell_of_parts
    ):
        why = "rows that arrive in different ticks miss each other, and only the others are kept"
        through = _lossy_collection(case)
        if (
            sum(case.effective[body_atom.index] is not CONST for body_atom in rule_node.positives)
            == 1
            and through
        ):
            name = case.system.nodes[through].collection.name
            why = f"{name} may lack rows: those that it joins miss each other in different ticks"
        case.flag_point_of_order(PointKind.UNGUARDED_JOIN, "T5", why, through=through)
    elif mode is DET and case.known.lineage.depends_on_tick_timing(rule_node):
        if case.is_send:
            why = "what is sent depends on a clock, or on when this node ticks"
            case.flag_point_of_order(PointKind.CLOCK, "T13", why)
        elif case.head.id in case.system.asynchronous_collections:
            why = "a clock, or when this node ticks, decides what joins data from messages"
            case.flag_point_of_order(PointKind.CLOCK, "T13", why)


def _changing_part_text(case: RuleContext) -> str:
    """Name the part of the body that may still change, for the text of a finding."""
    if case.origins:
        return case.origins[-1].subject
    for body_atom in case.unit.positives:
        if case.effective[body_atom.index] is FLUX:
            return body_atom.atom.collection
    return "the result"


def _changing_collection(case: RuleContext) -> str:
    """Return the collection in the body that may still change, or ""."""
    for body_atom in case.unit.positives:
        if case.effective[body_atom.index] is FLUX:
            return body_atom.node
    return case.origins[-1].node if case.origins else ""


def _lossy_collection(case: RuleContext) -> str:
    """Return the collection in the body whose rows may be missed, or ""."""
    for wanted in (PART, EVENT):
        for body_atom in case.unit.positives:
            if case.effective[body_atom.index] is wanted:
                return body_atom.node
    return ""


def t6_accumulate(case: RuleContext) -> None:
    """Turn passing rows into `Grow` where a table collects them, and into `Event` where sent.

    Messages arrive in different ticks in different schedules, but a table that collects all of
    them ends with the same rows. In the same way, a constant that is sent, or that appears only in
    the next tick, is no longer there from the start.

        kept(item, n) <= order(_, item, n)                              # Grow
        sent(to, item, n) <~ price(item, n) & shops(to)                 # Event

    Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
    """
    rule_node = case.unit
    head = case.head
    if rule_node.op not in INSERTS:
        return
    mode = case.mode
    if mode is DET and case.known.lineage.depends_on_tick_timing(rule_node):
        return
    if case.is_send and mode in (CONST, GROW, DET):
        mode = EVENT
    if head.persisted and mode in (GROW, EVENT, DET):
        mode = GROW
    if rule_node.op == "<+" and mode is CONST:
        mode = GROW
    if mode is DET and head.id in case.system.asynchronous_collections:
        mode = EVENT
    if mode is not case.mode:
        case.set_mode(mode, "T6", f"{_head_action_text(case)} {head.collection.name}")


def _head_action_text(case: RuleContext) -> str:
    return "sent as" if case.is_send else "stored in" if case.head.persisted else "derived into"


def t7_deletion(case: RuleContext) -> None:
    """Flag deletions that a message triggers, because the row may arrive after its deletion.

    If the reason for the deletion stays in a table, the order does not matter: the rule deletes the
    row again whenever it arrives. The table then ends as inserts minus deletions: `Retract`. A
    message is gone after one tick, so a row that arrives later survives: `Nondet`.

        orders(item, n) <- orders(item, n) & cancels(item, n)           # Retract
        orders(item, n) <- orders(item, n) & cancel(_, item, n)         # Nondet

    Source: Alvaro et al., "Consistency Analysis in Bloom" (CIDR 2011), on the shopping cart.
    """
    rule_node = case.unit
    head = case.head
    if rule_node.op != "<-":
        return
    if head.id not in case.system.asynchronous_collections:
        case.set_mode(DET, "T7", "deletes from a table that no message reaches")
        return
    if case.mode is NONDET:
        return
    rival = _shared_insert_delete_trigger(case)
    kind = PointKind.OVERWRITE if rival else PointKind.DELETE_RACE
    scope_columns = case.key_column_names() or _matched_columns(case)
    circular = [body_atom for body_atom in rule_node.uses if case.is_in_message_cycle(body_atom)]
    if circular:
        name = head.collection.name
        source = circular[0].atom.collection
        why = f"{source} decides what is deleted from {name}, and is itself derived from {name}"
        case.flag_point_of_order(kind, "T7", why, scope_columns, circular[0].node)
    elif _matches_values(case):
        why = "the deletion names a lattice value, which depends on what was merged before"
        case.flag_point_of_order(kind, "T7", why, scope_columns)
    elif _has_a_tombstone(case):
        case.record_retraction(
            "deletion", head.collection.name, scope_columns, head.id, "rows are deleted"
        )
        case.set_mode(FLUX, "T7", "ends as inserts minus deletions, in any order")
    else:
        why = f"{rival or 'the deletion'} may come before or after the row that it deletes"
        if case.mode is FLUX:
            why = "the reason for the deletion may be taken back, but the row stays deleted"
        case.flag_point_of_order(
            kind, "T7", why, scope_columns, _changing_collection(case) or _lossy_collection(case)
        )


def _has_a_tombstone(case: RuleContext) -> bool:
    """Return whether a deletion's trigger is stored, so that it also deletes late rows."""
    return not case.unit.negatives and (case.mode in LASTING or case.pulsed and case.mode is EVENT)


def _shared_insert_delete_trigger(case: RuleContext) -> str:
    """Return the collection that triggers both inserts and deletions, or "".

    Such a pair of rules has the same effect as an overwrite.
    """
    inserting = {
        body_atom.node
        for rule_node in case.system.producers[case.unit.head]
        if rule_node.op in INSERTS
        for body_atom in rule_node.uses
    }
    for body_atom in case.unit.positives:
        if body_atom.node in inserting and not case.system.is_own_row(case.unit, body_atom):
            return body_atom.atom.collection
    return ""


def _matched_columns(case: RuleContext) -> tuple[str, ...]:
    """Return the columns of the deleted row that the other atoms of the body name."""
    named = {
        argument
        for body_atom in case.unit.positives
        if not case.system.is_own_row(case.unit, body_atom)
        for argument in body_atom.atom.args
    }
    return tuple(
        column.name
        for column, argument in zip(case.head.columns, case.unit.rule.args, strict=True)
        if argument in named
    )


def _matches_values(case: RuleContext) -> bool:
    """Return whether a deletion looks at a lattice value instead of taking the row as it is.

    Even a threshold test is unsafe: after the deletion the value starts anew, and may not reach the
    threshold again.
    """
    own = [
        body_atom
        for body_atom in case.unit.positives
        if case.system.is_own_row(case.unit, body_atom)
    ]
    if not case.head.lattices:
        return False
    values = {cell.name for body_atom in own for cell in case.cells_of(body_atom)}
    others = [
        part
        for index, part in enumerate(case.unit.body)
        if index not in {body_atom.index for body_atom in own}
    ]
    return not own or any(not values.isdisjoint(variables_of(part)) for part in others)


def t8_overwrite(case: RuleContext) -> None:
    """Flag `<+-` on data from messages, because the last row to arrive wins.

    Two replicas that receive two rows for one key in different orders end with different rows:
    `Nondet`. Overwriting is harmless if all rows of a key are equal (`r4_once_per_key`). Other
    harmless forms, such as keeping the greatest row, need a proof (`t15_proved`).

        stock(item, n) <+- order(_, item, n)                            # Nondet

    Source: Alvaro et al., "Consistency Analysis in Bloom" (CIDR 2011), on the shopping cart.
    """
    if case.unit.op != "<+-":
        return
    if case.head.id not in case.system.asynchronous_collections:
        case.set_mode(DET, "T8", "overwrites a table that no message reaches")
        return
    if case.mode in CERTAIN and case.is_excused("overwrite"):
        # A fact stays until the first row replaces it.
        case.set_mode(FLUX if case.has_facts else GROW, "R4", "all rows of a key are equal")
        return
    name = case.head.collection.name
    why = f"if two rows have the same key in {name}, {LAST_WINS}"
    if _reads_its_head(case):
        why = (
            f"the new row of {name} depends on the old one, so it may matter which message is first"
        )
        why += ", which ones share a tick, and which come twice"
    if any(finding.kind in CHOOSING for finding in case.findings):
        choice = case.unit.aggregates[0][1].name
        why += f"; {choice}() only decides between rows that share a tick"
        case.findings.clear()
    case.flag_point_of_order(
        PointKind.OVERWRITE,
        "T8",
        why,
        case.key_column_names(),
        _changing_collection(case) or _lossy_collection(case),
    )


def _reads_its_head(case: RuleContext) -> bool:
    """Return whether a rule reads the table that it fills, directly or through scratches."""
    system = case.system
    read = (body_atom.node for body_atom in case.unit.uses)
    return case.head.id in system.upstream_collections(
        read, lambda id: system.nodes[id].kind == "scratch"
    )


def t11_key_race(case: RuleContext) -> None:
    """Flag rows from messages that may compete for a key, because the first to arrive wins.

    A table with a `Key` holds one row per key. A second row with another value is a key conflict,
    and is rejected. Which row is second depends on the schedule: `Nondet`. There is no race if the
    key determines the value (`r4_once_per_key`), or if the value column is a lattice, which merges.

        stock(item, n) <= order(_, item, n)                             # Nondet

    Source: Bailis et al., "Coordination Avoidance in Database Systems" (VLDB 2015), on uniqueness.
    """
    head = case.head
    if case.unit.op not in INSERTS or not head.plain_value_columns or case.is_excused("key"):
        return
    if case.mode is NONDET and not case.system.reads_messages(case.unit):
        return
    if head.id not in case.system.asynchronous_collections or case.is_monitor:
        return
    if case.mode is CONST and case.unit.op == "<=":
        return  # constant rows are there before any other row
    if case.proved.has_its_key and not _has_self_negation_guard(case):
        case.record_step("T15", "the key is proved to reject the same rows in every run")
        return
    values = ", ".join(head.columns[i].name for i in head.plain_value_columns)
    why = f"if two rows with the same key differ in {values}, the first one to arrive wins"
    rejects = not case.proved.has_its_key
    through = _changing_collection(case) or _lossy_collection(case)
    why += REJECTING if rejects else ""
    case.flag_point_of_order(
        PointKind.KEY_RACE, "T11", why, case.key_column_names(), through, rejects=rejects
    )


def _has_self_negation_guard(case: RuleContext) -> bool:
    """Return whether a table depends on a `notin` of itself, which avoids the key conflict."""
    if not case.head.persisted:
        return False  # a view does not keep the row that came first
    system = case.system
    units = (
        producer
        for id in system.strong_components[system.component[case.head.id]]
        for producer in system.producers[id]
    )
    return any(
        system.is_recursive_use(rule_node, body_atom)
        for rule_node in units
        for body_atom in rule_node.negatives
    )


def _derives_view_of_state(case: RuleContext) -> bool:
    """Return whether a rule derives a view of state, whose final rows do not depend on timing."""
    view = not case.head.persisted and (
        case.head.kind != "output" or case.system.is_live(case.head.id)
    )
    return view and case.unit.op == "<=" and not case.known.lineage.is_event_triggered(case.unit)


def t14_ordered(case: RuleContext) -> None:
    """Accept every operation on a decided log that the node applies one slot per tick.

    Replicas with the same log then go through the same states, whatever the rules do: `Seq`. The
    rule may read the log, constants, and state that is itself derived from these. A message, clock
    or random choice beside the log ends this guarantee. So does a second log. Only shards of one
    log may fill the same tables: a proof must show that their commands have different keys. If the
    effects of a command take several ticks, a proof must show that the log waits for them, or need
    not.

        log = table(slot=int, item=str, n=int)
        at = table(one=Key(int), slot=int)
        protocol(by="total order", ordered=log)
        at(0, x + 1) <+- at(0, x) & log(x, _, _)
        stock(item, n) <+- at(_, x) & log(x, item, n)                   # Seq

    Source: Schneider, "Implementing Fault-Tolerant Services Using the State Machine Approach"
    (ACM Computing Surveys, 1990).
    """
    lineage = case.known.lineage
    if not lineage.decided_logs:
        return
    reason = lineage.why_log_determined(case.unit, case.modes)
    if not reason:
        return
    case.findings.clear()
    case.origins.clear()
    case.set_mode(EVENT if case.is_send else SEQ, "T14", reason)
    if lineage.depends_on_several_logs(case.unit) and not _derives_view_of_state(case):
        why = "replicas may be at different entries of one log when they apply the same of another"
        case.flag_point_of_order(case.kind_at_head(), "T14", why)


def t15_proved(case: RuleContext) -> None:
    """Withdraw the points of order of a collection that is proved not to depend on the order.

    `check` asks the prover about each collection with a point of order, before it judges the rules
    that read the collection. If the collection ends as a function of the node's arrivals, it gets
    the mode that is proved. Otherwise single points may still go: a key race if the key is proved,
    and a latch, export or final output if that rule is proved never to take back a row.

        seen = table(item=str)
        seen(item) <+ order(_, item, _)
        view(item, 1) <= order(_, item, _) & notin(seen(item))          # Event

    Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020), on confluence.
    """
    proved = case.proved
    if proved.mode is None or any(finding.kind is PointKind.FORGOTTEN for finding in case.findings):
        return  # the proofs do not model crashes
    sources = {case.modes[source] for source in proved.sources}
    if NONDET in sources and case.mode is NONDET and not case.head.persisted:
        case.findings.clear()  # the fault lies with its sources
    if not sources <= CERTAIN:
        return
    if case.mode is not CONST:
        case.findings.clear()
        case.settled |= proved.mode in CERTAIN
        case.origins[:] = case.origins if proved.mode is FLUX else ()
        case.set_mode(proved.mode, "T15", f"proved by {proved.methods}")
