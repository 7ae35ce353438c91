"""Refinements: patterns that a transfer rule would flag although no schedule changes their result.

Each refinement excuses one part of a rule before the transfer rules run; `r2_local` runs after
those for the body. A refinement looks at modes, and modes only get worse during the inference. An
excuse is therefore withdrawn as soon as its reason no longer holds.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from dataclasses import replace
from typing import cast

from bloomish import ir
from bloomish.analysis.findings import PointKind
from bloomish.analysis.graph import Unit, Use
from bloomish.analysis.modes import CONST, DET, EVENT, GROW, LASTING, NONDET
from bloomish.analysis.monotonicity.cells import Typing, aggregate_rises
from bloomish.analysis.monotonicity.polarity import Kept
from bloomish.analysis.properties.dependencies import Level
from bloomish.analysis.rules.case import Case
from bloomish.ir import transform


def r1_constant(case: Case) -> None:
    """Excuse `notin(q)` if `q` is constant: no row can arrive that the question missed.

        view(item, n) <= orders(item, n) & notin(price(item, _))        # Grow

    Source: Marczak et al., "Confluence Analysis for Distributed Programs: A Model-Theoretic
    Approach" (Datalog 2.0, 2012), on semipositive programs.
    """
    for use in case.unit.negatives:
        if case.reads_constant(use):
            case.excuse(("negation", use.index), "R1", f"{use.atom.collection} is constant")


def r2_local(case: Case) -> None:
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
        if not _may_take_back(case):
            return
    case.become(DET, "R2", "no message reaches this rule")


def _may_take_back(case: Case) -> bool:
    """Return whether the rule negates, aggregates or compares something that changes."""
    if any(not case.reads_constant(use) for use in case.unit.negatives):
        return True
    moving = [use for use in case.unit.positives if not case.reads_constant(use)]
    if any(case.is_revealed(use) for use in moving):
        return True
    if any(cell.kept is Kept.PLAIN for use in moving for cell in case.cells_of(use)):
        return True
    if not case.unit.aggregates or not moving:
        return False
    assert case.typing is not None
    columns = case.head.columns
    return not all(
        aggregate_rises(a, columns[i].type, case.typing) for i, a in case.unit.aggregates
    )


def r3_tombstone(case: Case) -> None:
    """Excuse a deletion whose reason stays in a table (a tombstone).

    The rule then deletes the row again whenever it arrives, so the table ends as inserts minus
    tombstones. Whatever the rule asks of a growing lattice value must hold for good once it holds.
    A timer may say when to sweep, because it fires again and again. A guard that keeps out swept
    rows is excused, too: they would be deleted anyway. So is a deletion by messages, if the table
    only ever holds facts of the program: they are there before any message.

        orders(item, n) <- orders(item, n) & cancels(item, n)           # Flux
        orders(item, n) <- timer(_) & orders(item, n) & cancels(item, n)  # Flux
        orders(item, n) <= order(_, item, n) & notin(cancels(item, n))

    Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011), on the two-phase set.
    """
    if case.unit.op != "<-":
        _excuse_kept_out(case)
        return
    others, timers = _reasons(case, case.unit), case.known.lineage.timers(case.unit)
    if case.unit.negatives or any(case.reveals(use) for use in others):
        return
    if len(timers) > 1:  # they may never fire together
        return
    modes = [case.modes[use.node] for use in others]
    if all(mode in LASTING for mode in modes):
        case.excuse("delete", "R3", "the reason for the deletion stays in a table")
    elif not timers and modes.count(EVENT) == 1 and all(m is CONST or m is EVENT for m in modes):
        inserts = [u for u in case.system.producers[case.unit.head] if u.op != "<-"]
        if not inserts and not case.system.has_late_facts(case.unit.head):
            case.excuse("delete", "R3", "the table holds only facts of the program")


def _reasons(case: Case, deletion: Unit) -> list[Use]:
    """Return the atoms that say which rows to delete, without timers that say when."""
    return [
        use
        for use in deletion.positives
        if not case.system.is_own_row(deletion, use) and not case.known.lineage.only_says_when(use)
    ]


def _excuse_kept_out(case: Case) -> None:
    """Excuse guards that keep out rows which another rule would delete again for good."""
    if case.unit.op not in ("<=", "<+"):
        return
    for deletion in case.system.producers[case.unit.head]:
        if deletion.op != "<-" or _spares_rows(case, deletion):
            continue
        columns = set(deletion.rule.args)
        if len(columns) < len(case.head.columns) or not all(isinstance(c, ir.Var) for c in columns):
            continue
        reasons = _reasons(case, deletion)
        if len(reasons) != 1 or case.modes[reasons[0].node] not in LASTING:
            continue
        names = dict(zip(deletion.rule.args, case.unit.rule.args, strict=True))
        rename = cast(transform.Change, names.get)  # an aggregate simply matches no guard
        wanted = tuple(transform.expr(argument, rename) for argument in reasons[0].atom.args)
        for use in case.unit.negatives:
            if (use.node, use.atom.args) == (reasons[0].node, wanted):
                case.excuse(("negation", use.index), "R3", "such rows are deleted again anyway")
                case.leaves_out = True


def _spares_rows(case: Case, deletion: Unit) -> bool:
    """Return whether a deletion may leave a row although all its reasons hold.

    It may if it has a test or a negation. A view of a timer may list only some rows, too.
    """
    return len(deletion.body) > len(deletion.positives) or any(
        case.known.lineage.pulse(use.node) not in ("", use.node) for use in deletion.positives
    )


def r4_once_per_key(case: Case) -> None:
    """Excuse rows that compete for a key if the key determines the whole row.

    Equal rows cannot conflict, and a guard such as `notin(stock(item, _))` only keeps out what is
    there already. The proof follows functional dependencies through the rules: from declared keys,
    constants, and `assume("fd", ...)`.

        stock(item, 1) <= order(_, item, _)                             # Grow

    A guard that leaves columns out must see the same rows in every schedule. So it is not excused
    if a lattice column may still grow, or if another rule derives other rows for what it names.

    Source: Armstrong, "Dependency Structures of Data Base Relationships" (IFIP 1974).
    """
    head, unit = case.head, case.unit
    if unit.op == "<-":
        return
    reason = "all rows of a key are equal"
    for use in unit.negatives:
        if _is_own_key(case, use) and (_names_the_row(case, use) or _keeps_out_equals(case, use)):
            case.excuse(("negation", use.index), "R4", reason)
    if not head.plain_values:
        return
    determined = _determined(case, frozenset(head.keys), False)
    if determined >= frozenset(head.plain_values) and _is_alone(case, head.keys):
        if not case.has_facts or _adds_to_facts(case):
            case.excuse("key", "R4", reason)
        if determined >= frozenset(head.lattices):
            case.excuse("overwrite", "R4", reason)


def _adds_to_facts(case: Case) -> bool:
    """Return whether rules only add to the facts of a table: then these are always there first.

    A message that contradicts a fact is always rejected. Of two rows that do so together, the later
    one would be.
    """
    ops = {other.op for other in case.system.producers[case.head.id]}
    modes = [case.modes[use.node] for use in case.unit.positives]
    return ops <= {"<=", "<+"} and [mode for mode in modes if mode is not CONST] == [EVENT]


def _is_alone(case: Case, columns: Iterable[int]) -> bool:
    """Return whether nothing else inserts different rows that agree in these columns."""
    if case.system.has_late_facts(case.head.id):
        return False
    rivals = [u for u in case.system.producers[case.head.id] if u.op != "<-"]
    # Rows may meet those of other ticks, in which a negated atom may have had no row.
    same = {node for node, mode in case.modes.items() if mode is CONST}
    passing = not case.head.persisted and not case.is_send
    whole = frozenset(range(len(case.head.columns)))
    level = _level(case, for_good=any(rival.op != case.unit.op for rival in rivals))
    return all(
        disjoint(case.unit, rival, columns, None if passing and rival.op == case.unit.op else same)
        or case.known.dependencies.agreed(case.unit, rival, columns, level) >= whole
        for rival in rivals
        if rival is not case.unit
    )


def _names_the_row(case: Case, guard: Use) -> bool:
    """Return whether a negated atom names the very row that the rule inserts."""
    return guard.node == case.unit.head and guard.atom.args == case.unit.rule.args


def _keeps_out_equals(case: Case, guard: Use) -> bool:
    """Return whether a negated atom keeps out only rows that are equal to one that is there."""
    columns = case.known.memory.named_columns(case.unit, guard)
    whole = frozenset(range(len(case.head.columns)))
    return _determined(case, columns, True) >= whole and _is_alone(case, columns)


def _determined(case: Case, columns: frozenset[int], for_good: bool) -> frozenset[int]:
    """Return the columns of the head that these columns determine."""
    level = _level(case, for_good)
    return case.known.dependencies.head_determined(case.unit, columns, level)


def _level(case: Case, for_good: bool) -> Level:
    """Return among which rows of the head a dependency must hold.

    These are all rows that the rule ever derives if `for_good` is set, or if the rows are kept or
    sent; otherwise those of one tick.
    """
    if case.is_send:
        return Level.RUN
    kept = for_good or case.head.persisted or case.unit.op == "<+-"
    return Level.NODE if kept else Level.TICK


def _is_own_key(case: Case, use: Use) -> bool:
    """Return whether a negated atom asks for columns of the head itself, or of a view of it.

    The head must keep its rows. Otherwise a row that the guard keeps out may be gone.
    """
    system, head = case.system, case.unit.head
    inserts_only = all(unit.op in ("<=", "<+") for unit in system.producers[head])
    if not case.head.persisted or not inserts_only:
        return False
    traced = case.known.lineage.trace(use.node, head)
    if use.node != head and not all(
        unit.op == "<=" and len(unit.body) == 1 and [u.node for u in unit.positives] == [head]
        for unit in system.producers[use.node]
    ):
        return False
    arguments = case.unit.rule.args
    return traced is not None and all(
        isinstance(argument, ir.Wild) or any(arguments[column] == argument for column in traced[i])
        for i, argument in enumerate(use.atom.args)
    )


def disjoint(first: Unit, second: Unit, keys: Iterable[int], same: Set[str] | None = None) -> bool:
    """Return whether two rules never derive rows of one key.

    Either a constant in the key tells them apart, or one rule negates an atom of the other.  This
    holds within a tick, and over several ticks if the atom reads one of the collections `same`.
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
    denying: Unit, asking: Unit, key: set[ir.HeadArg], same: Set[str] | None
) -> bool:
    """Return whether a rule negates, for the same key, an atom that the other rule requires."""
    return any(
        denied.node == use.node
        and (same is None or use.node in same)
        and all(
            isinstance(d, ir.Wild) or (d == wanted and d in key)
            for d, wanted in zip(denied.atom.args, use.atom.args, strict=True)
        )
        for use in asking.positives
        for denied in denying.negatives
    )


def r5_retry(case: Case) -> None:
    """Excuse a rule that sends a row again until this very row is acknowledged.

    The negation then stops only repetitions, so the set of messages is the same in all schedules.
    The acknowledgement must come from the delivered message and must name the whole row and its
    receiver. It must go to the sender, or name it. A lattice value must be named itself, because it
    may have grown since. If the sender keeps acknowledgements on disk, the receiver must keep there
    what it has acknowledged.

        told = table(shop=Address, item=str, n=int)
        receipt = channel(to=Address, shop=Address, item=str, n=int)
        receipt(to, here, item, n) <~ sent(_, item, n) & shops(to)
        told(to, item, n) <= receipt(_, to, item, n)
        sent(to, item, n) <~ orders(item, n) & shops(to) & notin(told(to, item, n))  # Event

    Source: Conway et al., "Edelweiss: Automatic Storage Reclamation for Distributed Programming"
    (VLDB 2014).
    """
    if not case.is_send:
        return
    confirming = [use for use in case.unit.negatives if _confirms(case, use)]
    for use in confirming:
        name = use.atom.collection
        reason = f"{name} confirms that this very row has arrived"
        case.excuse(("negation", use.index), "R5", reason)
        forgetful = _forgetful(case, use)
        if forgetful:
            table = case.system.nodes[forgetful].collection.name
            why = f"{name} survives a crash, but {table} forgets what its node has acknowledged"
            case.flag(PointKind.FORGOTTEN, "R5", why, through=forgetful)
    if confirming and case.cells:
        # To compare a lattice value with the acknowledged one only stops repetitions, too.
        others = tuple(use for use in case.unit.negatives if use not in confirming)
        constant = frozenset(use.node for use in case.unit.uses if case.reads_constant(use))
        rest = replace(case.unit, negatives=others)
        for cell in Typing(case.system, rest, constant, case.known.fixed_cells).cells():
            if cell.kept is not Kept.PLAIN:
                reason = f"{cell.name} is sent until it is acknowledged"
                case.excuse(("cell", cell.name), "R5", reason)


def _forgetful(case: Case, acknowledged: Use) -> str:
    """Return a table in memory that stores the messages, if acknowledgements are on disk, or ""."""
    nodes = case.system.nodes
    if not nodes[acknowledged.node].collection.durable:
        return ""
    queue = [case.unit.head]
    for node in queue:
        for reader in case.system.readers[node]:
            head = nodes[reader.head]
            if reader.op == "<~" or head.id in queue or head.collection.durable:
                continue
            if head.persisted:
                return head.id
            queue.append(head.id)
    return ""


def _confirms(case: Case, use: Use) -> bool:
    """Return whether a negated atom says that the row which the rule sends has arrived."""
    traced = case.known.lineage.trace(use.node, case.unit.head)
    if traced is None:
        return False
    arguments = case.unit.rule.args
    carried = all(
        isinstance(argument, ir.Wild) or any(arguments[column] == argument for column in traced[i])
        for i, argument in enumerate(use.atom.args)
    )
    # An answer that does not return to the sender may confirm the message of another node.
    own = case.known.memory.returns_to_sender(case.unit, use.node)
    columns = {
        column
        for column, argument in enumerate(arguments)
        if (own and isinstance(argument, ir.Here))
        or any(argument == arg and column in traced[i] for i, arg in enumerate(use.atom.args))
    }
    named = {arg.name for arg in use.atom.args if isinstance(arg, ir.Var)}
    level = Level.NODE if own else Level.RUN
    known = case.known.dependencies.closure(case.unit, named, level)
    return (
        carried
        and case.known.memory.fix_the_message(case.unit, columns)
        and all(
            isinstance(argument, ir.Const)
            or (isinstance(argument, ir.Here) and (own or argument in use.atom.args))
            or (isinstance(argument, ir.Var) and argument.name in known)
            for argument in arguments
        )
    )


def r6_threshold(case: Case) -> None:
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
        if cell.kept is not Kept.PLAIN:
            reason = f"what the rule asks of {cell.name} stays true while {cell.name} grows"
            case.excuse(("cell", cell.name), "R6", reason)


def r7_for_all(case: Case) -> None:
    """Excuse a double negation that says "all members of a constant group have a row".

    `missing` holds what some member still lacks, and `notin(missing(...))` waits until nobody lacks
    anything. The group is constant and rows only arrive, so the answer stays true once it is true.
    The positive atoms of `missing` must be constant or appear in this rule, too. Then the group may
    also be part of the row itself, such as the messages that a message depends on. Such rules may
    depend on their own results in later ticks, because more results never take one back.

        agree = channel(to=Address, shop=Address, item=str)
        asked = table(item=str)
        agreed = table(shop=Address, item=str)
        missing = scratch(item=str)
        done = scratch(item=str)
        asked(item) <= order(_, item, _)
        agreed(to, item) <= agree(_, to, item)
        missing(item) <= asked(item) & shops(to) & notin(agreed(to, item))
        done(item) <= asked(item) & notin(missing(item))                # Grow

    Source: Ameloot et al., "Weaker Forms of Monotonicity for Declarative Networking" (PODS 2014).
    """
    for use in case.unit.negatives:
        if ("negation", use.index) in case.excuses:
            continue
        if case.circular(use) and _is_only_denied(case):
            case.excuse(("cycle", use.index), "R7", "more rows only make more answers")
        units = case.system.producers[use.node]
        node = case.system.nodes[use.node]
        if not units or node.persisted or use.node in case.system.facts:
            continue
        if node.kind != "scratch" or use.node not in case.system.asynchronous:
            continue
        if case.modes[use.node] is NONDET:  # a clock may decide who is missing
            continue
        if all(_is_for_all(case, use, unit) for unit in units):
            required = [case.modes[u.node] for unit in units for u in unit.negatives]
            reason = f"{use.atom.collection} lists what a constant group lacks, which only shrinks"
            case.excuse(("negation", use.index), "R7", reason)
            case.implied.extend(required)


def _is_only_denied(case: Case) -> bool:
    """Return whether all rules that read the head ask by a double negation who is missing."""
    system, head = case.system, case.unit.head
    if case.head.kind != "scratch" or case.head.persisted:
        return False
    return all(
        use.atom.negated
        and all(
            _is_for_all(Case(case.known, reader, case.modes), use, missing)
            for missing in system.producers[head]
        )
        for reader in system.readers[head]
        for use in reader.uses
        if use.node == head
    )


def _is_for_all(case: Case, use: Use, missing: Unit) -> bool:
    """Return whether a rule lists members of a constant group that lack a row."""
    modes = case.modes
    if missing.op != "<=" or case.cells:
        return False
    if not all(modes[inner.node] in LASTING for inner in missing.negatives):
        return False
    typing = case.known.typing(missing, modes)
    if typing is not None and (typing.where or typing.reveals):
        return False
    names: dict[ir.HeadArg, ir.Expr] = {}
    for formal, actual in zip(missing.rule.args, use.atom.args, strict=True):
        if not isinstance(formal, ir.Var) or formal in names:
            return False
        names[formal] = actual
    return all(
        case.reads_constant(guard)
        or (modes[guard.node] is GROW and _names_same_row(case, guard, names))
        for guard in missing.positives
    )


def _names_same_row(case: Case, guard: Use, names: dict[ir.HeadArg, ir.Expr]) -> bool:
    """Return whether the rule reads the very row for which `missing` asks.

    The columns that the negated atom fixes must fix all that `missing` reads. Otherwise it may ask
    for another row than this rule.
    """
    fixed = {
        i: names.get(argument, argument)
        for i, argument in enumerate(guard.atom.args)
        if isinstance(argument, ir.Const)
        or (argument in names and not isinstance(names[argument], ir.Wild))
    }
    asked = {i for i, argument in enumerate(guard.atom.args) if not isinstance(argument, ir.Wild)}
    if not case.known.dependencies.determined(guard.node, fixed, Level.NODE) >= asked:
        return False
    return any(
        use.node == guard.node and all(use.atom.args[i] == term for i, term in fixed.items())
        for use in case.unit.positives
    )


def r9_cell_export(case: Case) -> None:
    """Excuse sending a lattice value to a column that merges it: its value is not revealed.

    This is `t9_cell_sent`, seen from the use of the value.

        best(to, item, n) <~ most(item, n) & shops(to)                  # Event

    Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011), on state-based types.
    """
    if not case.is_send:
        return
    for cell in case.cells:
        if cell.kept is not Kept.PLAIN:
            case.excuse(("cell", cell.name), "R9", f"the receiver merges {cell.name}")
