"""Rewrites a program with waits as a program over finished windows, for the analysis.

A waiting rule emits the rows of a window when that window can no longer change.  So its results are
rows that the rule would have at the end of all input, whatever the order of arrival.  The *batch
form* of a program says just that:

- It has the user's rules, without marks and deletions.
- A waiting rule derives a view, `open`.  Its head reads an input, `final`, instead.
- By an assumption "final", that input is the same in all runs if the final rows of `open` are.
- An assumption "reclaimed" names each collection from which the real program deletes the rows of
  closed windows.
- The rules behind a queue in time order are a function of the set of the queue's rows.  So what
  they store, send and show comes from such inputs, too.

The waits are not taken on trust.  They are taken out, inserted anew, and compared with what was
there.  A program that differs, such as an edited file of `coordinate -o`, is judged as it is.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any

from bloomish import ir
from bloomish.analysis.streams.closing_window_filters import (
    GuardedWaitInserter,
    original_views,
    without_guards,
)
from bloomish.analysis.streams.quiescence_waits import with_quiescence_waits
from bloomish.analysis.streams.round_barriers import with_rounds
from bloomish.analysis.streams.stream_graph import StreamGraph
from bloomish.analysis.streams.time_order_queue import without_queue
from bloomish.analysis.streams.wait_insertion import (
    BOOL,
    TIMELY,
    WILD,
    DeploymentWithWaits,
    column_variables,
    make_atom,
    wait_path,
    without_key,
)
from bloomish.analysis.streams.watermark_insertion import with_watermarks
from bloomish.analysis.streams.window_analysis import CannotWait, TimeOrderQueue, WindowedRule
from bloomish.ir.errors import BloomishError
from bloomish.ir.inserted_waits import (
    MERGING,
    MODULES,
    ORDER,
    ORIGIN,
    PREFIX,
    STATED,
    flatten_name,
    inserted_paths,
    outermost_path,
)
from bloomish.ir.python_references import Externals
from bloomish.ir.variable_binding import UnboundVariables
from bloomish.ir.walk import atoms_of, group_by_columns, is_ranking, mentions
from bloomish.notation.cluster import CompiledCluster

OPEN = "open"
FINAL = "final"
KEPT = "kept"


def as_batch(target: ir.Program | ir.Deployment) -> ir.Program | ir.Deployment:
    """Return the batch form of a target.

    Return the target itself if it has no waits, or if they differ from those that `coordinate`
    inserts.
    """
    if isinstance(target, ir.Deployment):
        for insert in _candidate_inserters(target):
            if batch := _batch_form_if_reproduced(target, *insert):
                return batch
    return target


def holds_results_of_a_wait(collection: ir.Collection) -> bool:
    """Return whether a collection of a batch form has the final rows of a waiting rule."""
    return collection.name.startswith(PREFIX) and collection.name.endswith(f".{KEPT}")


def waiting_rules_in(target: ir.Deployment) -> Sequence[WindowedRule]:
    """Return the waiting rules of a coordinated deployment, with the windows that a plan prints."""
    for insert in _candidate_inserters(target):
        if found := _reinsert_waits(target, *insert):
            return found[1].waits
    return ()


def _candidate_inserters(target: ir.Deployment) -> Iterator[tuple[Any, ...]]:
    """Yield each function that may have inserted a target's waits, with its further arguments."""

    def roles_with(module: str) -> tuple[str, ...]:
        source = f"{MODULES}:{module}"
        return tuple(
            role.name
            for role in target.roles
            for embedded in role.program.modules
            if embedded.source == source
        )

    insert = with_rounds if roles_with("Rounds") else with_watermarks
    if ordered := roles_with("InTimeOrder"):
        yield with_watermarks, False, GuardedWaitInserter, ordered
    elif roles_with("Resting"):
        yield (with_quiescence_waits,)
    elif roles_with("Spans"):
        yield from ((insert, is_narrow, GuardedWaitInserter) for is_narrow in (False, True))


def _reinsert_waits(
    target: ir.Deployment, insert: Callable[..., DeploymentWithWaits | None], *options: object
) -> tuple[ir.Deployment, DeploymentWithWaits] | None:
    """Return a deployment without its waits, and with those that `insert` gives it."""
    try:
        roles = tuple(replace(role, program=without_waits(role.program)) for role in target.roles)
        bare = replace(target, roles=roles)
        again = insert(CompiledCluster(bare, {role.name: Externals() for role in roles}), *options)
    except BloomishError, KeyError, UnboundVariables, CannotWait:  # the file was edited
        return None
    return None if again is None else (bare, again)


@lru_cache(8)
def _batch_form_if_reproduced(
    target: ir.Deployment, insert: Callable[..., DeploymentWithWaits | None], *options: object
) -> ir.Deployment | None:
    found = _reinsert_waits(target, insert, *options)
    if found is None or _comparable_form(found[1].deployed.deployment) != _comparable_form(target):
        return None
    return _build_batch_form(*found)


def _comparable_form(deployment: ir.Deployment) -> list[object]:
    """Return a deployment in a form for comparison, which ignores the order and names of rules."""
    programs = [role.program for role in deployment.roles]
    return [
        (
            {replace(collection, doc="") for collection in program.collections},
            Counter((rule.head, rule.op, rule.args, rule.body) for rule in program.rules),
            {(facts.collection, facts.at, row) for facts in program.facts for row in facts.rows},
        )
        for program in programs
    ]


def without_waits(program: ir.Program) -> ir.Program:
    """Return the rules that the user wrote."""
    paths = inserted_paths(program)
    program = without_queue(program) if ORDER in paths else program

    def is_own(name: str) -> bool:
        return outermost_path(name) not in paths

    inserted = {rule.head: rule for rule in program.rules if not is_own(rule.head)}
    renamed = original_views(program) | {
        name: atoms[0].collection
        for name, rule in inserted.items()
        if name.startswith(TIMELY) and (atoms := atoms_of(rule))
    }
    rules = []
    for rule in program.rules:
        if not is_own(rule.head):
            continue
        read = [
            body_atom.collection for body_atom in atoms_of(rule) if not is_own(body_atom.collection)
        ]
        path, _, name = read[0].partition(".") if read else ("", "", "")
        if name in ("result", "kept") and (opened := inserted.get(f"{path}.{OPEN}")):
            rule = replace(rule, args=opened.args[1:], body=opened.body)
        elif name in ("result", "kept") and (
            result := inserted.get(f"{path}.{STATED}") or inserted.get(f"{path}.result")
        ):
            rule = replace(rule, args=result.args, body=result.body)
        elif name in ("over", MERGING) and rule.op == "<-":
            continue
        rules.append(without_guards(program, rule, renamed))
    return replace(
        program,
        collections=tuple(
            collection for collection in program.collections if is_own(collection.name)
        ),
        rules=tuple(rules),
        facts=tuple(facts for facts in program.facts if is_own(facts.collection)),
        assumptions=tuple(
            assumption for assumption in program.assumptions if is_own(assumption.collection)
        ),
        modules=tuple(module for module in program.modules if module.path not in paths),
    )


def _build_batch_form(bare: ir.Deployment, waiting: DeploymentWithWaits) -> ir.Deployment:
    flow = StreamGraph(bare)
    programs = dict(flow.programs)
    for wait in waiting.waits:
        programs[wait.stated.role] = _add_final_row_tables(programs[wait.stated.role], wait, flow)
    for queue in waiting.queues:
        programs[queue.role] = _with_ordered_results(programs[queue.role], queue, flow)
    views = flow.downstream_collections(
        waiting.reclaimed,
        lambda rule_node: flow.collection_kind(flow.head_collection(rule_node)) == "scratch",
    )
    for role, name in sorted(views):
        stated = (*programs[role].assumptions, ir.Assume("reclaimed", name, ()))
        programs[role] = replace(programs[role], assumptions=stated)
    roles = (replace(role, program=programs[role.name]) for role in bare.roles)
    return replace(bare, roles=tuple(roles))


def _add_final_row_tables(program: ir.Program, wait: WindowedRule, flow: StreamGraph) -> ir.Program:
    """Let the head of a waiting rule read its final rows, which a table keeps."""
    rule = wait.stated.rule
    path = wait_path(wait)
    head = flow.declared[flow.head_collection(wait.stated)]
    keys = [column.key for column in head.columns]
    if mentions(rule, ir.Aggregate) and not is_ranking(rule):
        keys = [place in group_by_columns(rule.args) for place in range(len(keys))]
    columns = tuple(
        ir.Column(column.name, column.type, key)
        for column, key in zip(head.columns, keys, strict=True)
    )
    opened, final, retained = (f"{path}.{name}" for name in (OPEN, FINAL, KEPT))
    row = column_variables(head)
    taken = (make_atom(final, *row),)
    added = (
        ir.Collection(opened, "scratch", columns, span=head.span),
        ir.Collection(final, "input", columns, span=head.span),
        ir.Collection(retained, "table", columns, durable=True, span=head.span),
    )
    rules = (
        replace(rule, name=f"{opened}_1", head=opened, op="<="),
        replace(
            rule, name=f"{retained}_1", head=retained, op="<=", args=row, body=taken, origin=ORIGIN
        ),
        replace(rule, args=row, body=(make_atom(retained, *row),)),
    )
    others = (other for other in program.rules if other.name != rule.name)
    return replace(
        program,
        collections=(*program.collections, *added),
        rules=(*others, *rules),
        assumptions=(*program.assumptions, ir.Assume("final", final, (), (opened,))),
    )


def _with_ordered_results(
    program: ir.Program, queue: TimeOrderQueue, flow: StreamGraph
) -> ir.Program:
    """Replace the rules behind a queue by their results, which depend only on the queue's rows.

    A table whose rows are replaced becomes a view that may lose any row.
    """
    added = list[ir.Collection]()
    rules = list[ir.Rule]()
    stated = list[ir.Assume]()

    def copy(head: str, op: ir.Operator, source: ir.Collection, *more: ir.Literal) -> None:
        body = (make_atom(source.name, *column_variables(source)), *more)
        rules.append(
            ir.Rule(
                f"{head}_in_order", head, column_variables(source), op, body, ORIGIN, source.span
            )
        )

    def stored(name: str, source: ir.Collection, columns: tuple[ir.Column, ...]) -> ir.Collection:
        added.append(table := ir.Collection(name, "table", columns, True, span=source.span))
        copy(name, "<=", source)
        return table

    def result(name: str, like: ir.Collection) -> ir.Collection:
        added.append(input := ir.Collection(name, "input", like.columns, span=like.span))
        stated.append(ir.Assume("final", name, (), tuple(collection.name for collection in held)))
        return input

    entries = (
        flow.local_declaration(queue.role, name)
        for name in queue.entries
        if name not in queue.timers
    )
    held = [
        stored(f"{ORDER}.held_{flatten_name(entry.name)}", entry, without_key(entry.columns))
        for entry in entries
    ]
    behind = [rule_node for rule_node in flow.rules if rule_node in queue.rules]
    replaced = {rule_node.rule.head for rule_node in behind if rule_node.rule.op in ("<-", "<+-")}
    for name in dict.fromkeys(flow.head_collection(rule_node) for rule_node in behind):
        head = flow.local_declaration(queue.role, name)
        if head.kind == "scratch" or name in queue.timers:
            continue
        final = result(f"{ORDER}.{FINAL}_{flatten_name(head.name)}", head)
        retained_name = f"{ORDER}.kept_{flatten_name(head.name)}"
        if head.name in replaced:
            flag = replace(head, columns=(ir.Column("yes", BOOL),))
            gone = stored(f"{retained_name}_gone", result(f"{final.name}_gone", flag), flag.columns)
            copy(
                head.name,
                "<=",
                stored(retained_name, final, head.columns),
                make_atom(gone.name, WILD, negated=True),
            )
        elif head.final:
            copy(head.name, "<=", stored(retained_name, final, head.columns))
        else:
            copy(head.name, "<~" if head.kind == "channel" else "<=", final)
    names = {rule_node.rule.name for rule_node in behind}
    collections = (
        replace(collection, kind="output", durable=False)
        if collection.name in replaced
        else collection
        for collection in program.collections
    )
    return replace(
        program,
        collections=(*collections, *added),
        rules=(
            *(
                rule
                for rule in program.rules
                if rule.name not in names and rule.head not in replaced
            ),
            *rules,
        ),
        facts=tuple(facts for facts in program.facts if facts.collection not in replaced),
        assumptions=(*program.assumptions, *stated),
    )
