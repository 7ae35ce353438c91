"""Fixes for a point of order, the cheapest first.  Their texts use the names in the user's rule."""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import COSTS, Edit, Fix
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.fixes.declaration_edits import with_durability, with_lattices
from bloomish.analysis.fixes.monotone_rewrites import deletion_enables_insert
from bloomish.analysis.points_of_order import CHOOSING, OrderFinding, PointKind, RetractionOrigin
from bloomish.analysis.streams.watermark_advice import CANNOT, watermark_advice
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.text import type_text
from bloomish.ir.walk import mentions, variables_of


def suggest_fixes(
    system: AnalysisGraph, finding: OrderFinding, origin: RetractionOrigin | None
) -> tuple[Fix, ...]:
    """Return all fixes that apply, sorted by cost; those that change the program come last."""
    rule_node = system.units[finding.unit]
    candidates = [*dict.fromkeys(_fixes_by_kind(system, rule_node, finding, origin))]
    if text := watermark_advice((*system.roles.values(),)).get(
        (rule_node.role, rule_node.rule.name)
    ):
        cheaper = (fix for fix in candidates if COSTS.index(fix.cost) < COSTS.index("watermark"))
        candidates = [Fix("watermark", text), *(cheaper if text.startswith(CANNOT) else ())]
    return tuple(sorted(candidates, key=lambda fix: (fix.comes_last, COSTS.index(fix.cost))))


def _fixes_by_kind(
    system: AnalysisGraph,
    rule_node: RuleNode,
    finding: OrderFinding,
    origin: RetractionOrigin | None,
) -> Iterator[Fix]:
    match finding.kind:
        case PointKind.EXPORT if finding.rule == "R14":
            yield Fix(
                "seal",
                "hand each row to the seal at the node and in the tick in which it is made, and "
                'end a part by an input with `assume("ends", ...)`. `Sender` and `Receiver` carry '
                "rows and ends to other nodes; take their `producers` from a roster",
            )
        case PointKind.UNGUARDED_JOIN:
            yield from _join_fixes(system, rule_node)
        case PointKind.DELETE_RACE:
            yield from _delete_race_fixes(system, rule_node, finding)
        case PointKind.OVERWRITE:
            yield from _overwrite_fixes(system, rule_node, finding)
        case PointKind.KEY_RACE:
            yield from _key_race_fixes(system, rule_node, finding)
        case kind if kind in CHOOSING:
            yield from _choice_fixes(system, rule_node, finding)
        case PointKind.CLOCK:
            yield from _clock_fixes(system, rule_node, finding)
        case PointKind.LATE_EFFECT:
            yield Fix(
                "rewrite",
                "let all effects of a command begin in its own tick, or make the log wait: derive "
                "`log.busy(True)` until they are complete",
            )
        case PointKind.SENT_ONCE:
            yield from _lost_message_fixes(system, rule_node)
        case PointKind.FORGOTTEN if system.nodes[finding.through].kind == "scratch":
            name = _collection_name(system, finding.through)
            yield Fix("rewrite", f"fill {name} with `<=`, in the same tick as its source")
        case PointKind.FORGOTTEN:
            yield Fix(
                "rewrite",
                f"declare {_collection_name(system, finding.through)} with `durable=True`",
                edits=tuple(with_durability(system, finding.through)),
            )
        case _:
            yield from _irreversible_effect_fixes(system, rule_node, finding, origin)


def scope_text(names: tuple[str, ...]) -> str:
    """Return the columns of a scope as text."""
    return f"({', '.join(names)})" if names else "the whole collection"


def _per_group_text(names: tuple[str, ...]) -> str:
    return f"per ({', '.join(names)})" if names else "for the whole collection"


def _collection_name(system: AnalysisGraph, id: str) -> str:
    return system.nodes[id].collection.name if id in system.nodes else id


def _event_names_text(system: AnalysisGraph, rule_node: RuleNode) -> str:
    """Return the names of the events that the rule reads, for a sentence."""
    passing = [
        _collection_name(system, body_atom.node)
        for body_atom in rule_node.positives
        if not system.nodes[body_atom.node].persisted
        and body_atom.node in system.asynchronous_collections
    ]
    return " and ".join(dict.fromkeys(passing))


def _join_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a join whose rows only meet if they share a tick."""
    rule_node = _joining_rule(system, rule_node)
    shrinking = system.shrinking_table_read_by(rule_node)
    tables = [
        body_atom.node
        for body_atom in rule_node.positives
        if system.nodes[body_atom.node].persisted
    ]
    table = _collection_name(system, shrinking or next(iter(tables), ""))
    if table:
        yield Fix(
            "consensus",
            f"put {_event_names_text(system, rule_node)} and all changes of {table} into one log",
        )
    if not shrinking:
        yield _persist_fix(_event_names_text(system, rule_node))


def _joining_rule(system: AnalysisGraph, rule_node: RuleNode) -> RuleNode:
    """Return the rule that joins the arriving rows: this rule, or one that feeds it."""
    units = [rule_node]
    for candidate in units:
        arriving = [
            body_atom.node
            for body_atom in candidate.positives
            if body_atom.node in system.asynchronous_collections
        ]
        if len(arriving) > 1:
            return candidate
        passing = (id for id in arriving if not system.nodes[id].persisted)
        units += [maker for id in passing for maker in system.producers[id] if maker not in units]
    return rule_node


def _persist_fix(events: str) -> Fix:
    return Fix(
        "persist",
        f"store {events or 'the arriving rows'} in a table and read the table instead; this "
        "changes the program: a stored row also meets all rows that come later",
        changes=True,
    )


def _delete_race_fixes(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> Iterator[Fix]:
    name = _collection_name(system, rule_node.head)
    yield Fix(
        "consensus",
        f"put inserts and deletes of {name} into one log {_per_group_text(finding.gate)}",
    )


def _contested_columns(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> tuple[str, str]:
    """Return the names and the type of the columns for which rows compete."""
    node = system.nodes[rule_node.head]
    columns = [
        column
        for place, column in enumerate(node.columns)
        if place not in node.keys and column.name not in finding.gate
    ]
    types = tuple(column.type for column in columns)
    type_ = types[0] if len(types) == 1 else ir.TupleOf(types)
    return ", ".join(column.name for column in columns), type_text(type_)


def _overwrite_fixes(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> Iterator[Fix]:
    name = _collection_name(system, rule_node.head)
    values, type_ = _contested_columns(system, rule_node, finding)
    writers = system.producers[rule_node.head]
    if any(_tests_old_row(system, writer) for writer in writers):
        # No rewrite helps. Whichever change comes first passes the test, so the changes need an
        # order.
        pass
    elif any(_computes_from_old_row(system, writer) for writer in writers):
        # A lattice is no fix here, because it would keep only one of two changes to the same row.
        yield Fix(
            "rewrite",
            f"if the order of the changes does not matter, store each change of {name} as a row "
            f"with an id of its own, and derive {values} from all of them: {name} is then eventual",
        )
    elif system.nodes[rule_node.head].plain_value_columns:
        value = f"({values})" if ", " in values else values
        yield Fix(
            "rewrite",
            "let the latest write win: send the writer's time and address along, and merge "
            f"`((time, address), {value})` with `<=` into a column of type `LWWRegister({type_})`; "
            "of two concurrent writes, one is then lost",
        )
    yield Fix(
        "consensus",
        f"put all writes to {name} into one log {_per_group_text(finding.gate)}, and apply one "
        "entry per tick",
    )


def _old_values(
    system: AnalysisGraph, rule_node: RuleNode
) -> Iterator[tuple[RuleNode, list[ir.Expr]]]:
    """Yield each rule that passes values of the old row on to a write, with these values.

    These are the write itself, and the rules of the views that it reads.
    """

    def is_view(id: str) -> bool:
        return system.nodes[id].kind == "scratch"

    keys = system.nodes[rule_node.head].keys
    views = filter(
        is_view,
        system.upstream_collections((body_atom.node for body_atom in rule_node.positives), is_view),
    )
    for rule in (rule_node, *(producer for id in views for producer in system.producers[id])):
        for body_atom in rule.positives:
            if body_atom.node == rule_node.head:
                yield (
                    rule,
                    [arg for place, arg in enumerate(body_atom.atom.args) if place not in keys],
                )
            elif is_view(body_atom.node) and rule_node.head in system.upstream_collections(
                [body_atom.node], is_view
            ):
                yield (
                    rule,
                    [
                        arg
                        for arg in body_atom.atom.args
                        if _count_variable_occurrences(arg, rule) == 1
                    ],
                )


def _count_variable_occurrences(arg: ir.Expr, rule_node: RuleNode) -> int:
    """Count the positive atoms of a rule that have a variable.  Other arguments have none."""
    return sum(
        isinstance(arg, ir.Var) and arg in body_atom.atom.args for body_atom in rule_node.positives
    )


def _computes_from_old_row(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a write computes its row from the one that it replaces, as a counter does."""
    for rule, old in _old_values(system, rule_node):
        computed = (arg for arg in rule.rule.args if not isinstance(arg, (ir.Var, ir.Const)))
        used = frozenset[str]().union(*map(variables_of, computed))
        if any(variables_of(arg) & used for arg in old):
            return True
    return False


def _tests_old_row(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a write only replaces a row that passes a test, such as a free lock.

    It does not count if the test is that the new row has a greater value: then the latest write
    wins.
    """
    for rule, old in _old_values(system, rule_node):
        if any(
            isinstance(arg, ir.Const) or _count_variable_occurrences(arg, rule) > 1 for arg in old
        ):
            return True
        names = frozenset[str]().union(*map(variables_of, old))
        tests = [condition.test for condition in rule.conditions if variables_of(condition) & names]
        if tests and (
            _computes_from_old_row(system, rule_node)
            or not all(_is_greater(test, rule) for test in tests)
        ):
            return True
    return False


def _is_greater(test: ir.Expr, rule_node: RuleNode) -> bool:
    """Return whether a condition compares a value of the new row with another one."""
    if not isinstance(test, ir.Binary) or test.op not in ("<", "<=", ">", ">="):
        return False
    return any(
        isinstance(side, ir.Var) and side in rule_node.rule.args for side in (test.left, test.right)
    )


def _key_race_fixes(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> Iterator[Fix]:
    if any(other.op == "<+-" for other in system.producers[rule_node.head]):
        yield from _overwrite_fixes(system, rule_node, finding)
        return
    values, type_ = _contested_columns(system, rule_node, finding)
    yield Fix(
        "consensus",
        f"let one log {_per_group_text(finding.gate)} order the competing rows, so that the first "
        "one wins",
    )
    if (
        not deletion_enables_insert(system, rule_node.head)
        and system.nodes[rule_node.head].plain_value_columns
    ):
        yield Fix(
            "rewrite",
            f"keep all competing rows: merge {values} into a column of type `SetUnion({type_})`; "
            "this changes the program: the first row no longer wins",
            changes=True,
        )


def _choice_fixes(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> Iterator[Fix]:
    source = _collection_name(system, finding.through) if finding.through else "the rows"
    head = system.nodes[rule_node.head]
    # In any order of single messages, a count of the new ones is always 1.
    is_running = (
        finding.kind is PointKind.PARTIAL_TOTAL
        and not _aggregates_stored_rows(system, rule_node)
        and not _is_added_up(system, rule_node)
    )
    ids = ", with an id that tells equal rows apart," * is_running
    yield Fix(
        "persist",
        f"store {source} in a table{ids} and aggregate over the table; this changes the program: "
        "each result then covers all rows so far, and not only new ones",
        changes=True,
        is_likely_meant=is_running,
    )
    if finding.kind is PointKind.CHOICE and head.persisted and head.keys:
        yield Fix(
            "rewrite",
            f"let the current row of {head.collection.name} compete with the new ones, ranked by a "
            "stamp that no two rows share",
        )
    if finding.gate:
        yield Fix(
            "seal",
            f"seal {source} on {scope_text(finding.gate)}, and choose once all rows have arrived",
        )
    yield Fix(
        "consensus", f"use one log {_per_group_text(finding.gate)}, and apply one entry per tick"
    )


def _aggregates_stored_rows(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule joins its events with a table that fills up, as a read does."""
    return any(
        system.nodes[body_atom.node].persisted and body_atom.node in system.asynchronous_collections
        for body_atom in rule_node.positives
    )


def _is_added_up(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule's results for each tick are combined with a table's earlier rows."""
    reached = system.downstream_collections([rule_node.head])
    return any(
        writer.temporal and _computes_from_old_row(system, writer)
        for id in reached
        if system.nodes[id].persisted
        for writer in system.producers[id]
    )


def _clock_fixes(
    system: AnalysisGraph, rule_node: RuleNode, finding: OrderFinding
) -> Iterator[Fix]:
    if finding.origin is not None and finding.origin.what == "negation":
        silent = finding.origin.subject
        yield Fix(
            "seal",
            f"do not conclude anything from silence: wait until {silent} is sealed on "
            f"{scope_text(finding.gate)} instead of a timer",
        )
        yield Fix(
            "consensus",
            f"let the timer propose its result to a log {_per_group_text(finding.gate)}; the "
            "first entry wins",
        )
        yield Fix(
            "atomic commit",
            "if the decision must be unanimous, use two-phase commit with each vote in Paxos",
        )
        return
    reading = "the clock reading"
    if not mentions(rule_node.rule, ir.Now, ir.Random, ir.TickNumber):
        reading = _collection_name(system, finding.through) or reading
    elif rule_node.op != "<-":
        yield from _clock_on_arrival_fixes(system, rule_node)
    yield Fix("consensus", f"put {reading} into a log, and let all nodes read it from there")


def _clock_on_arrival_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield the fix for a rule that reads the clock when a message arrives."""
    causes = [system.nodes[id] for id in _triggering_sources(system, rule_node)]
    sent = " and ".join(cause.collection.name for cause in causes if cause.kind == "channel")
    given = " and ".join(cause.collection.name for cause in causes if cause.kind == "input")
    if sent:
        yield Fix(
            "rewrite",
            f"read the clock only once, where the rows of {sent} are sent, and send the time "
            "along; the order of the rows may still matter",
        )
    elif given:
        yield Fix(
            "rewrite",
            f"let the client say the time, in a new column of {given}; the order of the rows may "
            "still matter",
        )


def _triggering_sources(system: AnalysisGraph, rule_node: RuleNode) -> list[str]:
    """Return the channels and inputs whose rows a rule reads, also through views."""
    causes: list[str] = []
    views = [rule_node]
    passed = {rule_node.head}
    for view in views:
        for body_atom in view.positives:
            node = system.nodes[body_atom.node]
            if (
                body_atom.node in passed
                or node.persisted
                or body_atom.node not in system.asynchronous_collections
            ):
                continue
            passed.add(body_atom.node)
            if node.kind in ("channel", "input"):
                causes.append(body_atom.node)
            views += system.producers[body_atom.node] if node.kind == "scratch" else ()
    return causes


def _irreversible_effect_fixes(
    system: AnalysisGraph,
    rule_node: RuleNode,
    finding: OrderFinding,
    origin: RetractionOrigin | None,
) -> Iterator[Fix]:
    """Yield fixes for a rule that stores, sends or outputs rows that may still change."""
    head = _collection_name(system, rule_node.head)
    node = system.nodes[rule_node.head]
    is_latch = finding.kind is PointKind.LATCH and node.persisted and rule_node.op == "<="
    if is_latch and not is_ephemeral(system.program(rule_node.role), rule_node.rule):
        yield Fix(
            "nothing",
            f"make {head} a scratch; this changes the program: rows of {head} then come and go "
            "until all messages have arrived",
            changes=True,
        )
    is_final_view = system.is_final_view(rule_node.head)
    if is_final_view:
        yield Fix(
            "nothing",
            f"leave out `final=True` if readers of {head} may see rows come and go; this only "
            "turns the check off",
        )
    scope_columns = finding.gate or (origin.gate if origin else ())
    reason = origin.what if origin else ""
    source = _collection_name(system, origin.node) if origin else ""
    if reason == "deletion":
        yield Fix("rewrite", f"store the deletions of {source} as rows, so that they are final")
    if origin is None:
        yield Fix(
            "consensus",
            f"put the messages behind {head} into one log, and apply one entry per tick",
        )
        if events := _event_names_text(system, rule_node):
            yield _persist_fix(events)
        return
    ops = _recursion_operators(system, origin.node)
    if "<~" in ops:
        yield Fix(
            "seal",
            f"{source} depends on itself through messages: first detect its termination (two "
            "rounds in which every node says that none of its messages is under way)",
            detects_termination=True,
        )
    elif ops - {"<="}:
        pass  # the answer itself may cause more rows, so nobody can wait for the last one
    elif scope_columns:
        yield Fix(
            "seal",
            f"seal {source} on {scope_text(scope_columns)}: its producer says how many rows "
            "there are for each value, and the rule waits until that many have arrived",
        )
    else:
        yield Fix("seal", f"seal all of {source}: every producer says when it is done")
    if not is_final_view:
        text = (
            f"if no producer can say when it is done, let one log "
            f"{_per_group_text(scope_columns)} order the rows"
        )
        yield Fix("consensus", text)


def _lost_message_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a rule that sends rows only once, although a durable table needs them."""
    for body_atom in rule_node.positives:
        for other in system.readers[body_atom.node]:
            yield from _resend_from_table_fixes(system, rule_node, body_atom, other)
    yield Fix(
        "delivery",
        f"declare {_collection_name(system, rule_node.head)} with `durable=True`: each row is then "
        "kept until its receiver has committed it",
        edits=tuple(with_durability(system, rule_node.head)),
    )


def _resend_from_table_fixes(
    system: AnalysisGraph, rule_node: RuleNode, event: BodyAtom, store: RuleNode
) -> Iterator[Fix]:
    """Yield the fix that sends from the table that `store` fills, instead of from the event.

    The table must hold every value that the rule needs, and must never lose a row.
    """
    table = system.nodes[store.head]
    copies = (
        store.role == rule_node.role
        and table.kind == "table"
        and table.collection.durable
        and len(store.body) == 1
        and not system.nodes[event.node].persisted
        and system.nodes[event.node].kind in ("input", "channel")
        and all(other.op == "<=" for other in system.producers[table.id])
    )
    if not copies:
        return
    (source,) = store.positives
    args: list[ir.Expr] = [ir.Wild() for _ in table.columns]
    for mine, theirs in zip(event.atom.args, source.atom.args, strict=True):
        if isinstance(mine, ir.Wild):
            continue
        if not isinstance(theirs, ir.Var) or theirs not in store.rule.args:
            return
        args[store.rule.args.index(theirs)] = mine
    lattices = {
        place: table.columns[args.index(argument)].type
        for place, argument in enumerate(rule_node.rule.args)
        if isinstance(argument, ir.Var) and argument in args
    }
    channel = system.nodes[rule_node.head]
    missing = {
        place: type_
        for place, type_ in lattices.items()
        if isinstance(type_, ir.Lattice) and not isinstance(channel.columns[place].type, ir.Lattice)
    }
    body = list(rule_node.rule.body)
    body[event.index] = ir.Atom(table.collection.name, tuple(args))
    edits = [Edit(rule_node.role, replace(rule_node.rule, body=tuple(body)))]
    text = f"read {table.collection.name} instead of {_collection_name(system, event.node)}"
    if missing:
        edits += with_lattices(system, rule_node.head, missing)
        types = (
            f"{channel.columns[place].name}={type_text(lattice)}"
            for place, lattice in missing.items()
        )
        text += f", and declare `{', '.join(types)}` in {channel.collection.name}"
    text += ": a rule that reads only durable tables repeats its rows, also after a crash"
    yield Fix("rewrite", text, edits=tuple(edits))


def _recursion_operators(system: AnalysisGraph, id: str) -> frozenset[str]:
    """Return the operators of the rules through which a collection depends on itself."""
    if id not in system.component:
        return frozenset()
    cycle = system.strong_components[system.component[id]]
    return frozenset(
        rule_node.op
        for node in cycle
        for rule_node in system.producers[node]
        if any(body_atom.node in cycle for body_atom in rule_node.uses)
    )
