"""Transfer rules for the body of a rule: which mode follows from its atoms and conditions."""

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import BodyAtom
from bloomish.analysis.inference_rules.rule_context import RuleContext
from bloomish.analysis.monotonicity_modes import (
    CONST,
    DET,
    EVENT,
    FLUX,
    GROW,
    LASTING,
    NONDET,
    PART,
    SEQ,
    Mode,
    mode_label,
)
from bloomish.analysis.points_of_order import PointKind, RetractionReason
from bloomish.analysis.properties.lattice_variables import aggregate_lattices_by_column
from bloomish.ir.walk import variables_of

STAMPED = "now() flows into data from a channel or input"


def t4_threshold(case: RuleContext) -> None:
    """Let a threshold test on a growing lattice value pass, and treat other tests as temporary.

    Once `n >= 10` holds for a value that only rises, it holds for good, so the rows stay `Grow`.
    Any other look at the value, such as `n == 10`, may stop holding: the result is `Retract`. The
    same applies to the aggregates of a view, such as a count, without a declared lattice.

    A value that the other columns determine never rises, so every test of it is final. For example,
    `assume("fd", job, key="id", value="needs")` says that a job never needs anything else.

    If the lattice value holds only the rows of one tick, two rows that would pass the test
    together may arrive in different ticks. Then the result is `Nondet`, except for tests that
    give the same answer when rows are merged one by one.

        view(item, 1) <= most(item, n) & (n >= 10)                      # Grow
        view(item, 1) <= most(item, n) & (n == 10)                      # Retract

    Source: Conway et al., "Logic and Lattices for Distributed Programming" (SoCC 2012), section 3.
    """
    for body_atom in case.unit.positives:
        mode = case.effective[body_atom.index]
        if body_atom.atom.at is not None and not case.reads_constant(body_atom):
            _judge_numbered_tick_read(case, body_atom, mode)
            continue
        if aggregate_lattices_by_column(case.system, body_atom.node) is not None:
            _test_aggregates_of_a_view(case, body_atom, mode)
            continue
        revealing = [
            cell for cell in case.cells_of(body_atom) if not case.is_excused(("cell", cell.name))
        ]
        if mode is CONST:
            continue
        if revealing or case.is_revealed(body_atom):
            why = revealing[0].blame if revealing else "its lattice column is compared for equality"
            tested = bool(revealing) and revealing[0].tested
            _record_lattice_reveal(
                case, body_atom, mode, f"{body_atom.atom.collection}: {why}", tested
            )
        elif mode is EVENT and body_atom.node in case.system.asynchronous_collections:
            partial = [cell for cell in case.cells_of(body_atom) if cell.is_whole]
            if partial:
                case.effective[body_atom.index] = NONDET
                case.flag_point_of_order(
                    case.kind_at_head(),
                    "T4",
                    f"{body_atom.atom.collection} holds the rows of one tick only: rows that "
                    f"pass the test on {partial[0].name} together may arrive in different ticks",
                    case.scope_of(body_atom),
                    body_atom.node,
                )


def _test_aggregates_of_a_view(case: RuleContext, body_atom: BodyAtom, mode: Mode) -> None:
    """Treat the aggregates of a view like lattice values that the user did not declare."""
    if mode is FLUX and case.tests_only_thresholds(body_atom):
        case.effective[body_atom.index] = case.cell_modes.get(body_atom.node, FLUX)
        case.record_step("T4", f"{body_atom.atom.collection} is only tested against a threshold")


def _numbered_tick_mode(body_atom: BodyAtom) -> Mode:
    """Return the mode of `p(x)@3` if no message reaches `p`.  Its rows appear in tick 3."""
    return CONST if body_atom.atom.at == 1 else GROW


def _judge_numbered_tick_read(case: RuleContext, body_atom: BodyAtom, mode: Mode) -> None:
    """Judge `p(x)@3`, which reads the rows of one numbered tick."""
    if body_atom.node not in case.system.asynchronous_collections:
        case.effective[body_atom.index] = _numbered_tick_mode(body_atom)
        return
    case.effective[body_atom.index] = NONDET
    if mode is not NONDET:
        atom = body_atom.atom
        why = f"{atom.collection} is read at tick {atom.at}, before or after rows arrive"
        case.flag_point_of_order(PointKind.CLOCK, "T13", why, through=body_atom.node)


def _record_lattice_reveal(
    case: RuleContext, body_atom: BodyAtom, mode: Mode, why: str, tested: bool
) -> None:
    """Record that the rule looks at the current value of a lattice column."""
    if case.is_in_message_cycle(body_atom) and mode is not NONDET:
        case.effective[body_atom.index] = NONDET
        case.flag_point_of_order(
            case.kind_at_head(), "T4", why, case.scope_of(body_atom), body_atom.node
        )
    elif mode in (GROW, FLUX):
        case.effective[body_atom.index] = FLUX
        node = case.system.nodes[body_atom.node]
        keys = tuple(node.columns[i].name for i in node.keys)
        reason: RetractionReason = "test" if tested else "reveal"
        case.record_retraction(reason, body_atom.atom.collection, keys, body_atom.node, why)
        case.record_step("T4", f"{why}: Retract")
    elif mode in (EVENT, PART):
        case.effective[body_atom.index] = NONDET
        case.flag_point_of_order(
            case.kind_at_head(), "T4", why, case.scope_of(body_atom), body_atom.node
        )


def t9_cell_sent(case: RuleContext) -> None:
    """Let a growing lattice value be sent to a column that merges it in the same lattice.

    The receiver ends with the greatest value, whichever messages it got and in which order. If
    the column is a plain one, every value on the way becomes a row of its own. Then the rule
    reveals the value (see `t4_threshold`), and sending it is a point of order.

        best(to, item, n) <~ most(item, n) & shops(to)                  # Event
        sent(to, item, n) <~ most(item, n) & shops(to)                  # Nondet

    Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011), on state-based types.
    """
    if not case.is_send:
        return
    for body_atom in case.unit.positives:
        for cell in case.cells_of(body_atom):
            if not cell.blame and case.head.lattices:
                case.record_step("T9", f"the receiver merges {cell.name}")


def t13_clock(case: RuleContext) -> None:
    """Flag clock readings that end up in data; let timers that only trigger a rule pass.

    `now()` and the firing number of a timer differ from run to run, so rows that contain them are
    `Nondet`. A timer whose column the rule ignores only says when to send again. Such a rule sends
    the same rows in every schedule, some of them repeatedly: `Event`. So does a rule that reads a
    view which shows tables whenever the timer fires.

        late(item, now()) <= orders(item, _)                            # Nondet
        sent(to, item, n) <~ timer(_) & orders(item, n) & shops(to)     # Event

    Source: Alvaro et al., "Dedalus: Datalog in Time and Space" (2010), section 3.3.
    """
    if "now()" in case.clock_terms and not case.local:
        case.flag_point_of_order(PointKind.CLOCK, "T13", STAMPED)
    timer = ""
    for body_atom in case.unit.positives:
        pulse = case.known.lineage.source_timer(body_atom.node)
        shown = "" if pulse else _listing_timer(case, body_atom.node)
        if not pulse and not shown:
            continue
        if case.known.lineage.reads_timer_count(body_atom):
            case.effective[body_atom.index] = DET
            if not case.local:
                why = f"the firing number of {body_atom.atom.collection} flows into data"
                case.flag_point_of_order(PointKind.CLOCK, "T13", why)
        elif timer in ("", pulse or shown):
            timer = pulse or shown
            case.pulsed = True
            case.effective[body_atom.index] = CONST if pulse else GROW
        else:  # two timers may never fire together
            case.effective[body_atom.index] = EVENT


def _listing_timer(case: RuleContext, node: str) -> str:
    """Return the timer if `node` is a view that lists table rows at each firing; else ""."""
    lineage = case.known.lineage
    units = case.system.producers[node]
    declared = case.system.nodes[node]
    if declared.kind != "scratch" or declared.persisted or declared.lattices or len(units) != 1:
        return ""
    (rule_node,) = units
    if (
        rule_node.op != "<="
        or rule_node.negatives
        or rule_node.aggregates
        or lineage.clock_expressions(rule_node)
    ):
        return ""
    timers = [body_atom for body_atom in rule_node.positives if lineage.is_trigger_only(body_atom)]
    others = [body_atom for body_atom in rule_node.positives if body_atom not in timers]
    if case.known.lattice_usage(rule_node, case.modes) or any(
        case.modes[body_atom.node] not in LASTING for body_atom in others
    ):
        return ""
    found = {lineage.source_timer(body_atom.node) for body_atom in timers}
    return found.pop() if len(found) == 1 else ""


def t1_join(case: RuleContext) -> None:
    """Derive the mode of a join from the modes of the collections that it reads.

    Joining collections that keep their rows is safe: rows that belong together meet in the end.
    A message, however, is there for one tick only. If it is joined with another message, or with
    a table that still grows, the partner may arrive too late. The rows that do meet are right, and
    others are missing: `Part`.

    | joined | result |
    |---|---|
    | only `Const` | `Const` |
    | `Grow` with `Const` or `Grow` | `Grow` |
    | one `Event` with `Const` | `Event` |
    | an `Event` or `Part` with `Grow`, `Event` or `Part` | `Part` |
    | `Retract` with `Const`, `Grow` or `Retract` | `Retract` |
    | `Retract` with `Event` or `Part` | `Nondet` |
    | `Seq` with `Const` or `Seq` | `Seq` |
    | anything else with `Seq`, and anything with `Nondet` | `Nondet` |

        view(item, n) <= order(_, item, _) & price(item, n)             # Event
        view(item, n) <= order(_, item, _) & cancels(item, n)           # Part

    Source: Marczak et al., "Confluence Analysis for Distributed Programs: A Model-Theoretic
    Approach" (Datalog 2.0, 2012), on guarded asynchrony.
    """
    if case.mode is NONDET:
        return
    modes = _joined_modes(case)
    mode = join_mode(modes)
    if case.pulsed:
        mode = {CONST: EVENT, GROW: EVENT, EVENT: PART, FLUX: NONDET}.get(mode, mode)
    names = ", ".join(
        f"{body_atom.atom.collection} {mode_label(case.effective[body_atom.index].word)}"
        for body_atom in case.unit.positives
    )
    if mode is NONDET and NONDET not in modes:
        changing = _first_name_with_mode(case, FLUX) or _first_name_with_mode(case, SEQ)
        moment = "a timer fires" if case.pulsed else "a message arrives"
        why = f"{changing} is read when {moment}, and may change later"
        case.flag_point_of_order(
            case.kind_at_head(), "T1", why, through=_first_id_with_mode(case, FLUX)
        )
        return
    case.set_mode(mode, "T1", f"join of {names}" if names else "no positive atom")
    if FLUX in modes and _is_in_temporal_cycle(case):
        why = (
            f"{_first_name_with_mode(case, FLUX)} may still change, and the rule carries it from "
            "tick to tick"
        )
        case.flag_point_of_order(
            case.kind_at_head(), "T5", why, through=_first_id_with_mode(case, FLUX)
        )


def _joined_modes(case: RuleContext) -> list[Mode]:
    """Return the modes that the join combines."""
    return [
        case.effective[body_atom.index]
        for body_atom in case.unit.positives
        if not case.system.is_own_row(case.unit, body_atom)
    ]


def _first_name_with_mode(case: RuleContext, mode: Mode) -> str:
    """Return the name of the first collection in the body that has this mode, or ""."""
    for body_atom in case.unit.positives:
        if case.effective[body_atom.index] is mode:
            return body_atom.atom.collection
    return ""


def _first_id_with_mode(case: RuleContext, mode: Mode) -> str:
    """Return the id of the first collection in the body that has this mode, or ""."""
    for body_atom in case.unit.positives:
        if case.effective[body_atom.index] is mode:
            return body_atom.node
    return ""


def _is_in_temporal_cycle(case: RuleContext) -> bool:
    """Return whether the rule passes rows on to itself through later ticks."""
    system = case.system
    return system.component[case.unit.head] in system.temporal_cycle_components and any(
        system.is_recursive_use(case.unit, body_atom) for body_atom in case.unit.positives
    )


def join_mode(modes: list[Mode]) -> Mode:
    """Return the mode of a join, by the table of `t1_join`; `t10_entanglement` handles `DET`."""
    moving = [mode for mode in modes if mode is not CONST]
    if NONDET in moving:
        return NONDET
    if SEQ in moving:
        return SEQ if set(moving) == {SEQ} else NONDET
    passing = moving.count(EVENT) + moving.count(PART)
    if FLUX in moving:
        return NONDET if passing else FLUX
    if PART in moving or passing > 1 or (passing and GROW in moving):
        return PART
    if passing:
        return EVENT
    return GROW if GROW in moving else CONST


def t10_entanglement(case: RuleContext) -> None:
    """Flag rows that mix messages with a node's own ticks.

    A tick number, a random number or a local counter has one value when a message arrives early
    and another when it arrives late. Copied into data from messages, it makes the result `Nondet`.
    Local state that only grows is harmless here: it is `Grow` and follows `t1_join`.

        view(item, tick_number()) <= order(_, item, _)                  # Nondet

    Source: Alvaro et al., "Dedalus: Datalog in Time and Space" (2010), section 3.3, "entanglement".
    """
    changing = [
        body_atom for body_atom in case.unit.positives if case.effective[body_atom.index] is DET
    ]
    ticking = [term for term in case.clock_terms if term != "now()"]
    if case.local:
        if changing or case.clock_terms:
            case.set_mode(DET, "T10", "depends only on the node's own ticks")
        return
    if case.mode is NONDET:
        return
    if ticking:
        why = f"{ticking[0]} is evaluated in the tick in which a message happens to arrive"
        case.flag_point_of_order(PointKind.CLOCK, "T10", why)
    elif changing:
        name = changing[0].atom.collection
        why = f"{name} changes from tick to tick, and is read when a message happens to arrive"
        case.flag_point_of_order(PointKind.CLOCK, "T10", why, through=changing[0].node)


def t2_negation(case: RuleContext) -> None:
    """Treat `notin(q)` as temporary while rows of `q` may still arrive.

    If `q` is `Const`, or no message reaches the rule, the negation changes nothing. If all
    collections keep their rows, the result is `Retract`: a row of `q` that arrives later takes back
    what was derived. If a message triggers the question, the answer depends on whether the row of
    `q` has arrived by then: `Nondet`. The same holds if `q` itself consists of messages, and if
    `q` depends on what this very rule derives in later ticks.

    A rule may send a row until it is acknowledged. If the sender keeps acknowledgements on disk,
    the receiver must keep there what it has acknowledged. This point of order stays even if the
    prover proves the collection.

        view(item, n) <= orders(item, n) & notin(cancels(item, n))      # Retract
        view(item, n) <= order(_, item, n) & notin(cancels(item, n))    # Nondet

    Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020); for cycles, Alvaro et al.,
    "Consistency Analysis in Bloom" (CIDR 2011), section 4.
    """
    for body_atom in case.unit.negatives:
        if memory := _crash_losing_table(case, body_atom):
            table = case.system.nodes[memory].collection.name
            why = (
                f"{body_atom.atom.collection} survives a crash, but {table} forgets what its "
                "node has acknowledged"
            )
            case.flag_point_of_order(PointKind.FORGOTTEN, "T2", why, through=memory)
        if case.is_excused(("negation", body_atom.index)):
            continue
        mode = case.modes[body_atom.node]
        if body_atom.atom.at is not None and not case.reads_constant(body_atom):
            mode = (
                NONDET
                if body_atom.node in case.system.asynchronous_collections
                else _numbered_tick_mode(body_atom)
            )
        if mode is CONST or case.mode is NONDET or case.local:
            continue
        scope_columns = case.scope_of(body_atom)
        name = body_atom.atom.collection
        circular = case.is_in_message_cycle(body_atom)
        if mode is NONDET:
            case.set_mode(NONDET, "T2", f"notin({name}): {name} depends on the schedule")
            continue
        why = f"notin({name}) may be true now and false later"
        origin = case.record_retraction("negation", name, scope_columns, body_atom.node, why)
        if case.mode in (CONST, GROW, FLUX) and mode in (GROW, FLUX) and not circular:
            case.set_mode(FLUX, "T2", why)
            continue
        if circular:
            why = f"notin({name}) depends on what this rule itself derives"
        elif mode in LASTING or mode is FLUX:
            moment = "a timer fires" if case.pulsed else "a message arrives"
            why = f"notin({name}) is evaluated when {moment}, and the missing row may arrive later"
        else:
            why = f"{name} gains and loses rows, so notin({name}) depends on when it is evaluated"
        kind = case.kind_at_head()
        if circular and not case.is_timed and _guards_own_key(case, body_atom):
            kind = PointKind.KEY_RACE
        case.flag_point_of_order(kind, "T2", why, scope_columns, body_atom.node, origin)


def _crash_losing_table(case: RuleContext, body_atom: BodyAtom) -> str:
    """Return a table that forgets messages in a crash although their sender will not resend them.

    Return "" if there is none. The sender stops because it has a durable acknowledgement.
    """
    system = case.system
    channel = case.unit.head
    if not case.is_send or not system.nodes[body_atom.node].collection.durable:
        return ""
    names_the_receiver = variables_of(case.unit.rule.args[0]) <= variables_of(body_atom.atom)
    if not names_the_receiver or case.known.lineage.copied_columns(body_atom.node, channel) is None:
        return ""
    in_memory = system.downstream_collections(
        [channel],
        lambda rule_node: (
            rule_node.op != "<~" and not system.nodes[rule_node.head].collection.durable
        ),
    )
    return next((id for id in system.nodes if id in in_memory and system.nodes[id].persisted), "")


def _guards_own_key(case: RuleContext, body_atom: BodyAtom) -> bool:
    """Return whether the negation admits only the first row of a key.

    An example is `lock(k, who) <+ ask(k, who) & notin(lock(k, _))`. The negated collection may
    also be a view of the head.
    """
    if not case.head.persisted:
        return False
    if body_atom.node == case.unit.head:
        return True
    producers = case.system.producers[body_atom.node]
    return bool(producers) and all(
        rule_node.op == "<=" and [other.node for other in rule_node.uses] == [case.unit.head]
        for rule_node in producers
    )


def t3_aggregate(case: RuleContext) -> None:
    """Treat an aggregate as temporary, unless its column is a lattice that rises with it.

    A count of rows that only grow may only rise. In a `Max` column it is `Grow`: a greater count
    replaces a smaller one and takes nothing back. In a plain column every new row takes back the
    previous total: `Retract`.

    An aggregate over messages covers only the rows of one tick, so the result is `Nondet`. The
    exceptions are `max_` and `min_` merged into a lattice column, where grouping does not matter.

        view(item, count(n)) <= orders(item, n)                         # Retract
        most(item, count(n)) <= orders(item, n)                         # Grow
        view(item, count(n)) <= order(_, item, n)                       # Nondet

    Source: Conway et al., "Logic and Lattices for Distributed Programming" (SoCC 2012).
    """
    aggregates = [
        (i, aggregate) for i, aggregate in case.unit.aggregates if not _is_choice(aggregate)
    ]
    if not aggregates or case.local or case.mode in (NONDET, CONST, DET, SEQ):
        return
    assert case.typing is not None
    columns = case.head.columns
    rising = all(
        case.typing.is_monotone_aggregate(aggregate, columns[i].type) for i, aggregate in aggregates
    )
    merging = rising and all(aggregate.kind.merges for _, aggregate in aggregates)
    number, aggregate = aggregates[0]
    name = f"{aggregate.name}()"
    if case.is_excused("settled") or case.is_excused("aggregate"):
        return
    if not rising and any(case.is_in_message_cycle(body_atom) for body_atom in case.unit.positives):
        why = f"the result of {name} decides which rows it gets next, so their order matters"
        origin = case.record_retraction(
            "aggregate", name, case.group_column_names(), _aggregated_collection(case), why
        )
        case.flag_point_of_order(
            case.kind_at_head(),
            "T3",
            why,
            case.group_column_names(),
            _aggregated_collection(case),
            origin,
        )
    elif rising and case.mode is GROW:
        case.record_step("T3", f"{name} only rises in {_type_name(columns[number].type)}")
    elif merging and case.mode is EVENT:
        case.record_step("T3", f"{name} of each tick's rows is merged into a lattice column")
    elif merging and case.mode is PART and case.head.persisted:
        case.cell_of_parts = True
        case.record_step("T3", f"{name} of some rows never exceeds that of all rows")
    elif case.mode in (GROW, FLUX):
        why = f"{name} may change with every row that arrives"
        if case.mode is GROW:
            case.as_cell = GROW
        case.record_retraction(
            "aggregate", name, case.group_column_names(), _aggregated_collection(case), why
        )
        case.set_mode(FLUX, "T3", why)
    else:
        why = f"{name} covers only the rows that happen to share a tick"
        origin = case.record_retraction(
            "aggregate", name, case.group_column_names(), _aggregated_collection(case), why
        )
        case.flag_point_of_order(
            PointKind.PARTIAL_TOTAL,
            "T3",
            why,
            case.group_column_names(),
            _aggregated_collection(case),
            origin,
        )


def t12_choice(case: RuleContext) -> None:
    """Flag `choose`, `argmax`, `argmin` and `index` over the rows that happen to share a tick.

    Over messages these pick a winner from whatever arrived together: `Nondet`. Over tables that
    still grow a later row may win instead: `Retract`, as with any aggregate.

        view(item, choose(n)) <= order(_, item, n)                      # Nondet
        view(item, choose(n)) <= orders(item, n)                        # Retract

    Source: follows from the definition of `Event`: schedules differ in which rows share a tick.
    """
    choices = [aggregate for _, aggregate in case.unit.aggregates if _is_choice(aggregate)]
    if not choices or case.local or case.mode in (NONDET, CONST, DET, SEQ):
        return
    name = f"{choices[0].name}()"
    if case.is_excused("settled") or case.is_excused("aggregate"):
        return
    circular = any(case.is_in_message_cycle(body_atom) for body_atom in case.unit.positives)
    if case.mode in (GROW, FLUX) and not circular:
        why = f"{name} may pick another row when more rows arrive"
        case.record_retraction(
            "aggregate", name, case.group_column_names(), _aggregated_collection(case), why
        )
        case.set_mode(FLUX, "T12", why)
        return
    why = f"{name} picks from the rows that happen to share a tick"
    origin = case.record_retraction(
        "aggregate", name, case.group_column_names(), _aggregated_collection(case), why
    )
    case.flag_point_of_order(
        PointKind.CHOICE,
        "T12",
        why,
        case.group_column_names(),
        _aggregated_collection(case),
        origin,
    )


def _aggregated_collection(case: RuleContext) -> str:
    """Return the first collection in the body that changes: the one that the aggregate covers."""
    for body_atom in case.unit.positives:
        if case.effective[body_atom.index] is not CONST:
            return body_atom.node
    return case.unit.positives[0].node if case.unit.positives else ""


def _type_name(type: ir.Type) -> str:
    return type.name if isinstance(type, ir.Lattice) else str(type)


def _is_choice(aggregate: ir.Aggregate) -> bool:
    """Return whether an aggregate picks or ranks matches, in a way that no lattice does."""
    return aggregate.kind.ranks or (aggregate.kind.picks and not aggregate.kind.merges)
