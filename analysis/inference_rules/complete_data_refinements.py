"""Refinements that rely on complete data: once all rows are there, absence and totals are final."""

from collections.abc import Container, Set

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import BodyAtom
from bloomish.analysis.inference_rules.rule_context import RuleContext
from bloomish.analysis.monotonicity_modes import CONST, GROW, LASTING, NONDET, Mode
from bloomish.analysis.properties.functional_dependencies import DependencyScope
from bloomish.analysis.properties.rule_dependencies import SupportFinder, SupportLeaf
from bloomish.ir.walk import variables_of


def _group_variables(case: RuleContext) -> frozenset[str]:
    """Return the variables by which the rule's aggregates group."""
    group = (case.unit.rule.args[i] for i in case.unit.group_by_columns)
    return frozenset(argument.name for argument in group if isinstance(argument, ir.Var))


def _are_groups_complete(case: RuleContext, complete: Container[int]) -> bool:
    """Return whether no group gains rows after the atoms with these indices are complete.

    The other atoms must be constant, or only test whether the group exists.
    """
    known = case.known.dependencies.variable_closure(
        case.unit, _group_variables(case), DependencyScope.NODE
    )
    return all(
        body_atom.index in complete
        or case.reads_constant(body_atom)
        or _is_existence_test(case, body_atom, known)
        for body_atom in case.unit.uses
    )


def _is_existence_test(case: RuleContext, body_atom: BodyAtom, known: Set[str]) -> bool:
    """Return whether an atom only tests whether the group with the variables `known` exists.

    A sum or a count of matches also changes with the number of rows that match the atom.
    """
    wild = {i for i, argument in enumerate(body_atom.atom.args) if isinstance(argument, ir.Wild)}
    named = {
        i
        for i, arg in enumerate(body_atom.atom.args)
        if i not in wild and variables_of(arg) <= known
    }
    if not body_atom.atom.negated and any(
        aggregate.counts_duplicates for _, aggregate in case.unit.aggregates
    ):
        wild &= case.known.dependencies.determined_columns(
            body_atom.node, named, DependencyScope.NODE
        )
    return len(wild | named) == len(body_atom.atom.args)


def r13_assumed(case: RuleContext) -> None:
    """Trust `assume("sealed", collection, key=...)`: the collection is complete for each key.

    The assumption covers rules that fix the key: by a negation that names it, or by an aggregate
    that groups by it. The analyzer cannot prove it. `bloomish explore` looks for a schedule that
    refutes it.

        assume("sealed", cancels, key="item")
        view(item, n) <= orders(item, n) & notin(cancels(item, n))      # Grow

    Source: Alvaro et al., "Blazes: Coordination Analysis for Distributed Programs" (ICDE 2014),
    on annotations by the programmer.
    """
    program = case.system.program(case.unit.role)
    for assumption in program.assumptions:
        if assumption.kind != "sealed":
            continue
        node = case.system.collection_id(case.unit.role, assumption.collection)
        reason = (
            f"the program assumes that {assumption.collection} is complete per "
            f"{', '.join(assumption.key)}"
        )
        for body_atom in case.unit.negatives:
            if body_atom.node == node and set(assumption.key) <= set(case.scope_of(body_atom)):
                case.excuse(("negation", body_atom.index), "R13", reason)
        complete = {
            body_atom.index
            for body_atom in case.unit.positives
            if body_atom.node == node and _groups_by(case, body_atom, assumption.key)
        }
        if case.unit.aggregates and complete and _are_groups_complete(case, complete):
            case.excuse("aggregate", "R13", reason)


def _groups_by(case: RuleContext, body_atom: BodyAtom, key: tuple[str, ...]) -> bool:
    """Return whether the rule's aggregates group by these columns of an atom."""
    columns = case.system.nodes[body_atom.node].columns
    group = _group_variables(case)
    return all(
        isinstance(argument, ir.Var) and argument.name in group
        for column, argument in zip(columns, body_atom.atom.args, strict=True)
        if column.name in key
    )


def r14_contract(case: RuleContext) -> None:
    """Trust a module that declares which of its rows are complete, and when.

    `protocol(sealed={rows: complete})` promises that all rows of a seal group are there once
    `complete` names the group. A rule that waits for `complete(k)` may therefore negate or total
    the rows of `k` as if they were constant. Only what depends on other groups or collections may
    still change.

        seal = use(Receiver)                       # from bloomish.programs.protocols.sealing
        total = output(job=Any, n=int)
        total(x, count(n)) <= seal.arrived(x, n) & seal.complete(x)     # Grow

    Source: Alvaro et al., "Blazes: Coordination Analysis for Distributed Programs" (ICDE 2014),
    on sealed streams.
    """
    contracts = case.known.contracts
    rule_node = case.unit
    guards = [
        body_atom for body_atom in rule_node.positives if body_atom.node in contracts.by_complete
    ]
    if not guards:
        return
    complete = {body_atom.index for body_atom in guards}
    settled = True
    for body_atom in rule_node.uses:
        if body_atom in guards or case.reads_constant(body_atom):
            continue
        mode = _mode_once_complete(case, guards, body_atom)
        reason = f"all rows of {body_atom.atom.collection} have arrived"
        if mode is CONST and body_atom.atom.negated:
            case.excuse(("negation", body_atom.index), "R14", reason)
        elif mode is not None and not body_atom.atom.negated:
            case.effective[body_atom.index] = mode
            if mode is CONST:
                case.record_step("R14", reason)
        settled = settled and (mode is not None or case.modes[body_atom.node] in LASTING)
        if mode is CONST:
            complete.add(body_atom.index)
    case.settled = settled
    if all(
        body_atom.index in complete or case.reads_constant(body_atom)
        for body_atom in rule_node.uses
    ):
        case.excuse("settled", "R14", "the rule reads only complete collections")
    if _has_one_value_per_key(case, frozenset(complete)):
        case.excuse("key", "R14", "complete collections give one answer per key")


def _mode_once_complete(
    case: RuleContext, guards: list[BodyAtom], body_atom: BodyAtom
) -> Mode | None:
    """Return the mode that an atom has while the guards hold.

    `CONST` if everything that it depends on is complete, `GROW` if later rows can only add to it,
    None if later rows may take something back.
    """
    contracts = case.known.contracts
    modes = case.modes

    def is_leaf(node: str) -> bool:
        kind = case.system.nodes[node].kind
        sealed = node in contracts.by_rows or node in contracts.by_complete
        return sealed or kind in ("channel", "input")

    walk = SupportFinder(
        case.system,
        modes,
        is_leaf,
        lambda rule_node, other: case.known.reveals_lattice_value(rule_node, other, modes),
        case.known.lineage.clock_expressions,
    )
    support = walk.supporting_collections(case.unit, (body_atom,))
    if support.obstacles or modes[body_atom.node] is NONDET:
        return None
    mode = CONST
    for leaf in support.leaves:
        if not any(_guard_covers_leaf(case, guard, leaf) for guard in guards):
            if leaf.strict or modes[leaf.node] not in LASTING:
                return None
            mode = GROW
    return mode


def _has_one_value_per_key(case: RuleContext, complete: frozenset[int]) -> bool:
    """Return whether the rule gives each key one value, and no other rule fills the head."""
    keys = frozenset(case.head.keys)
    determined = case.known.dependencies.determined_head_columns(
        case.unit, keys, DependencyScope.NODE, complete
    )
    alone = len(case.system.producers[case.head.id]) == 1 and not case.has_facts
    return alone and bool(keys) and determined >= frozenset(case.head.plain_value_columns)


def _guard_covers_leaf(case: RuleContext, guard: BodyAtom, leaf: SupportLeaf) -> bool:
    """Return whether the atom `guard` promises that all rows which `leaf` needs have arrived."""
    contract = case.known.contracts.by_complete[guard.node]
    fixed = dict(leaf.fixed)
    if leaf.node == contract.rows:
        columns = contract.columns
    elif leaf.node == contract.complete:
        columns = tuple((at, at) for at, _ in contract.columns)
    else:
        return False
    return all(fixed.get(of) == guard.atom.args[at] for at, of in columns)
