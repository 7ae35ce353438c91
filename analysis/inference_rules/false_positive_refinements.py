"""Refinements: patterns that a transfer rule would flag although no schedule changes their result.

Each refinement excuses one part of a rule before the transfer rules run; `r2_local` runs after
those for the body. A refinement looks at modes, and modes only get worse during the inference. An
excuse is therefore withdrawn as soon as its reason no longer holds.
"""

from collections.abc import Iterable, Set

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import BodyAtom, RuleNode
from bloomish.analysis.inference_rules.rule_context import RuleContext
from bloomish.analysis.monotonicity_modes import CONST, DET, EVENT, LASTING
from bloomish.analysis.properties.functional_dependencies import DependencyScope


def r1_constant(case: RuleContext) -> None:
    """Excuse `notin(q)` if `q` is constant: no row can arrive that the question missed.

        view(item, n) <= orders(item, n) & notin(price(item, _))        # Grow

    Source: Marczak et al., "Confluence Analysis for Distributed Programs: A Model-Theoretic
    Approach" (Datalog 2.0, 2012), on semipositive programs.
    """
    for body_atom in case.unit.negatives:
        if case.reads_constant(body_atom):
            case.excuse(
                ("negation", body_atom.index), "R1", f"{body_atom.atom.collection} is constant"
            )


def r2_local(case: RuleContext) -> None:
    """Accept every operation in a rule that no message reaches.

    What such a rule derives depends only on the node's own ticks, which are the same in every
    schedule: `Det`. If the rule has no negation, no aggregate and no other test that may change,
    it keeps the better mode that the transfer rules found.

        done = table(item=str)
        done(item) <+ price(item, 1)
        view(item, n) <= price(item, n) & notin(done(item))             # Det

    Source: Alvaro et al., "Dedalus: Datalog in Time and Space" (2010): rules without asynchrony
    have one result.
    """
    if not case.local:
        return
    case.findings.clear()
    case.origins.clear()
    if case.mode in LASTING or case.mode is EVENT:
        if not _may_retract(case):
            return
    case.set_mode(DET, "R2", "no message reaches this rule")


def _may_retract(case: RuleContext) -> bool:
    """Return whether the rule negates, aggregates or compares something that changes."""
    if any(not case.reads_constant(body_atom) for body_atom in case.unit.negatives):
        return True
    moving = [body_atom for body_atom in case.unit.positives if not case.reads_constant(body_atom)]
    if any(case.is_revealed(body_atom) for body_atom in moving):
        return True
    if any(cell.blame for body_atom in moving for cell in case.cells_of(body_atom)):
        return True
    if not case.unit.aggregates or not moving:
        return False
    assert case.typing is not None
    columns = case.head.columns
    return not all(
        case.typing.is_monotone_aggregate(aggregate, columns[i].type)
        for i, aggregate in case.unit.aggregates
    )


def r4_once_per_key(case: RuleContext) -> None:
    """Excuse rows that compete for a key if the key determines the whole row.

    Equal rows cannot conflict, and a guard such as `notin(stock(item, _))` only keeps out what is
    there already. The proof follows functional dependencies through the rules: from declared keys,
    constants, and `assume("fd", ...)`.

        stock(item, 1) <= order(_, item, _)                             # Grow

    A guard that leaves columns out must see the same rows in every schedule. So it is not excused
    if a lattice column may still grow, or if another rule derives different rows with the values
    that the guard names.

    Source: Armstrong, "Dependency Structures of Data Base Relationships" (IFIP 1974).
    """
    head = case.head
    rule_node = case.unit
    if rule_node.op == "<-":
        return
    reason = "all rows of a key are equal"
    for body_atom in rule_node.negatives:
        if _is_own_key(case, body_atom) and (
            _names_the_row(case, body_atom) or _blocks_only_duplicates(case, body_atom)
        ):
            case.excuse(("negation", body_atom.index), "R4", reason)
    if not head.plain_value_columns:
        return
    determined = _determined_head_columns(case, frozenset(head.keys), False)
    if determined >= frozenset(head.plain_value_columns) and _is_only_writer(case, head.keys):
        if not case.has_facts or _adds_to_facts(case):
            case.excuse("key", "R4", reason)
        if determined >= frozenset(head.lattices):
            case.excuse("overwrite", "R4", reason)


def _adds_to_facts(case: RuleContext) -> bool:
    """Return whether rules only add rows to a table, so that its facts are always there first.

    A message that contradicts a fact is always rejected. But if two joined messages contradict the
    fact only together, the later message is rejected.  So the rule may read only one message.
    """
    ops = {other.op for other in case.system.producers[case.head.id]}
    modes = [case.modes[body_atom.node] for body_atom in case.unit.positives]
    return ops <= {"<=", "<+"} and [mode for mode in modes if mode is not CONST] == [EVENT]


def _is_only_writer(case: RuleContext, columns: Iterable[int]) -> bool:
    """Return whether nothing else inserts different rows that agree in these columns."""
    if case.system.has_late_facts(case.head.id):
        return False
    rivals = [producer for producer in case.system.producers[case.head.id] if producer.op != "<-"]
    # A row may conflict with a row of another tick.  So a negation keeps two rules apart only if
    # the negated collection is constant.
    negated = (atom.node for rival in (case.unit, *rivals) for atom in rival.negatives)
    same = set(filter(case.is_constant, negated))
    passing = not case.head.persisted and not case.is_send
    all_columns = frozenset(range(len(case.head.columns)))
    level = _dependency_level(case, for_good=any(rival.op != case.unit.op for rival in rivals))
    return all(
        have_disjoint_keys(
            case.unit, rival, columns, None if passing and rival.op == case.unit.op else same
        )
        or case.known.dependencies.agreeing_columns(case.unit, rival, columns, level) >= all_columns
        for rival in rivals
        if rival is not case.unit
    )


def _names_the_row(case: RuleContext, guard: BodyAtom) -> bool:
    """Return whether a negated atom names the very row that the rule inserts."""
    return guard.node == case.unit.head and guard.atom.args == case.unit.rule.args


def _blocks_only_duplicates(case: RuleContext, guard: BodyAtom) -> bool:
    """Return whether the `notin` atom `guard` blocks only rows that the table already has."""
    traced = case.known.lineage.copied_columns(guard.node, case.unit.head) or {}
    args = case.unit.rule.args
    columns = frozenset(
        position for i in traced for position in traced[i] if args[position] == guard.atom.args[i]
    )
    all_columns = frozenset(range(len(case.head.columns)))
    return _determined_head_columns(case, columns, True) >= all_columns and _is_only_writer(
        case, columns
    )


def _determined_head_columns(
    case: RuleContext, columns: frozenset[int], for_good: bool
) -> frozenset[int]:
    """Return the columns of the head that these columns determine."""
    level = _dependency_level(case, for_good)
    return case.known.dependencies.determined_head_columns(case.unit, columns, level)


def _dependency_level(case: RuleContext, for_good: bool) -> DependencyScope:
    """Return the level at which a dependency must hold among the rows of the head.

    It must hold among all rows that the rule ever derives if `for_good` is set, or if the rows are
    kept or sent. Otherwise it must hold among the rows of one tick.
    """
    if case.is_send:
        return DependencyScope.RUN
    is_persisted = for_good or case.head.persisted or case.unit.op == "<+-"
    return DependencyScope.NODE if is_persisted else DependencyScope.TICK


def _is_own_key(case: RuleContext, body_atom: BodyAtom) -> bool:
    """Return whether a negated atom looks up the new row's values in the head or in its view.

    The head must keep its rows. Otherwise a row that the guard keeps out may be gone.
    """
    system = case.system
    head = case.unit.head
    inserts_only = all(rule_node.op in ("<=", "<+") for rule_node in system.producers[head])
    if not case.head.persisted or not inserts_only:
        return False
    traced = case.known.lineage.copied_columns(body_atom.node, head)
    if body_atom.node != head and not all(
        rule_node.op == "<="
        and len(rule_node.body) == 1
        and [other.node for other in rule_node.positives] == [head]
        for rule_node in system.producers[body_atom.node]
    ):
        return False
    arguments = case.unit.rule.args
    return traced is not None and all(
        isinstance(argument, ir.Wild) or any(arguments[column] == argument for column in traced[i])
        for i, argument in enumerate(body_atom.atom.args)
    )


def have_disjoint_keys(
    first: RuleNode, second: RuleNode, keys: Iterable[int], same: Set[str] | None = None
) -> bool:
    """Return whether two rules never derive rows with the same key.

    Either a constant in the key tells them apart, or one rule negates an atom of the other.  The
    negation separates the rules within one tick. If `same` is given, the rules must be disjoint
    over all ticks.  The negated atom must then read one of the constant collections in `same`.
    """
    for i in keys:
        a, b = first.rule.args[i], second.rule.args[i]
        if isinstance(a, ir.Const) and isinstance(b, ir.Const) and a != b:
            return True
    key = {first.rule.args[i] for i in keys}
    if tuple(first.rule.args[i] for i in keys) != tuple(second.rule.args[i] for i in keys):
        return False
    return _negates_an_atom_of(first, second, key, same) or _negates_an_atom_of(
        second, first, key, same
    )


def _negates_an_atom_of(
    denying: RuleNode, asking: RuleNode, key: set[ir.HeadArg], same: Set[str] | None
) -> bool:
    """Return whether a rule negates, for the same key, an atom that the other rule requires."""
    return any(
        denied.node == body_atom.node
        and (same is None or body_atom.node in same)
        and all(
            isinstance(arg, ir.Wild) or (arg == wanted and arg in key)
            for arg, wanted in zip(denied.atom.args, body_atom.atom.args, strict=True)
        )
        for body_atom in asking.positives
        for denied in denying.negatives
    )


def r6_threshold(case: RuleContext) -> None:
    """Excuse uses of a lattice value that hold for good once they hold.

    Examples are `n >= 10` for a `Max`, `s.contains(x)` for a set, and `each(x, s)`. See
    `t4_threshold` for what happens to other uses.

        view(item, 1) <= most(item, n) & (n >= 10)                      # Grow

    Source: Kuper and Newton, "LVars: Lattice-Based Data Structures for Deterministic Parallelism"
    (FHPC 2013), on threshold reads.
    """
    if case.is_send:
        return
    for cell in case.cells:
        if not cell.blame:
            reason = f"what the rule asks of {cell.name} stays true while {cell.name} grows"
            case.excuse(("cell", cell.name), "R6", reason)


def r9_cell_export(case: RuleContext) -> None:
    """Excuse sending a lattice value to a column that merges it: its value is not revealed.

    This is `t9_cell_sent`, seen from the use of the value.

        best(to, item, n) <~ most(item, n) & shops(to)                  # Event

    Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011), on state-based types.
    """
    if not case.is_send:
        return
    for cell in case.cells:
        if not cell.blame:
            case.excuse(("cell", cell.name), "R9", f"the receiver merges {cell.name}")
