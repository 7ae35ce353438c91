"""Adds the rules for sources and sinks to the program of a real node.

They come after the coordination, because they change no result of a rule.  So no plan, proof or
printed program has them.

What a result is depends on the rules of its output:

- If they wait for windows, rounds or quiescence, it is a row of a window that closes.  An equal row
  of another window is another result.  The node keeps no stored result.
- If they read events, or get their rows in the order of time, it is a row of a tick.  The node
  keeps no stored result.
- If they derive any other view, it is a row that the view has never had.  The node keeps all rows,
  to recognise them.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.embedding import embedded_program, merge_programs, rename_clashing_columns
from bloomish.ir.errors import BloomishError
from bloomish.ir.inserted_waits import LATE, NEXT, ORDER, flatten_name, inserted_paths, is_inserted
from bloomish.ir.kept_state import is_stored
from bloomish.ir.pipe_collection_names import (
    ASIDE,
    BLAME,
    DROP,
    DROPPED,
    DROPPING,
    PIPES,
    POSITIONS,
    POSTPONE,
    REPLAYED,
    outbox_path,
)
from bloomish.ir.walk import atoms_of
from bloomish.programs.log.interface import DELIVER, SKIP
from bloomish.runtime.client.errors import BEHIND
from bloomish.runtime.node.pipes.upsert_rules import with_owned_keys, with_unique_keys
from bloomish.runtime.node.recovery.change_rules import with_stale_keys_table
from bloomish.runtime.node.replica.log_discovery import log_prefixes, skip_inputs
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import Roles

TEMPLATES = "bloomish.analysis.coordination.templates.pipes"


def add_pipe_rules(program: ir.Program, declared: Roles) -> ir.Program:
    """Return a program with the tables for sources and sinks, if it is part of a pipeline."""
    sinks = [collection for collection in program.collections if collection.sink]
    if log_prefixes(program) or program.service:
        if sinks:
            raise BloomishError(
                f"the replicas of a log cannot number the results of {sinks[0].name} for a sink",
                fix="send the results to a role without a log, and declare the sink there",
            )
        return program
    if any(collection.name == POSITIONS for collection in program.collections):
        return _with_dropping(program)  # it is the program of a store
    feeds_a_sink = any(
        collection.sink for role in declared.roles for collection in role.program.collections
    ) and any(is_stored(collection) or collection.sink for collection in program.collections)
    if feeds_a_sink or {LATE, ORDER} & inserted_paths(program):
        program = with_stale_keys_table(_with_dropping(_add_source_rules(program)))
    for output in sinks:
        program = _add_outbox(program, output, bool(declared.spec.coordinate))
        owners = (role for role in declared.roles if output in role.program.collections)
        if output.upsert and any(len(role.nodes) > 1 for role in owners):
            program = with_owned_keys(program, output)
    return program


def _embed_module(
    program: ir.Program, path: str, name: str, row: tuple[ir.Column, ...] = ()
) -> ir.Program:
    """Embed a template.  If there is a `row`, these columns replace the column of that name."""
    (template,) = load(f"{TEMPLATES}:{name}").programs
    columns = (("row", rename_clashing_columns(row, template.program)),) if row else ()
    module = ir.Module(path, f"{TEMPLATES}:{name}", (), columns)
    return merge_programs(program, embedded_program(template.program, module))


def _append_rules(program: ir.Program, path: str, *rules: ir.Rule) -> ir.Program:
    named = (
        replace(rule, name=f"{path}.added_rule_{number}") for number, rule in enumerate(rules, 1)
    )
    return replace(program, rules=(*program.rules, *named))


def _column_variables(collection: ir.Collection) -> tuple[ir.Var, ...]:
    return tuple(ir.Var(f"cell_{number}") for number in range(len(collection.columns)))


def late_row_outputs(program: ir.Program) -> dict[str, str]:
    """Return the output with the late rows of each input that has one."""
    names = {collection.name for collection in program.collections}
    return {
        input.name: output
        for input in program.collections
        if input.kind == "input" and (output := f"{LATE}.{flatten_name(input.name)}") in names
    }


def _add_source_rules(program: ir.Program) -> ir.Program:
    """Keep the positions of sources, and list each late row as rejected."""
    late = late_row_outputs(program)
    rules = []
    for input in program.collections:
        if refused := late.get(input.name):
            row = _column_variables(input)
            why = ir.Const(BEHIND), ir.Const("late")
            entry = ir.TupleExpr((ir.Const(0), ir.Const(input.name), ir.TupleExpr(row), *why))
            rules.append(ir.Rule("", f"{PIPES}.entries", (entry,), "<=", (ir.Atom(refused, row),)))
    return _append_rules(_embed_module(program, PIPES, "Sources"), PIPES, *rules)


def _with_dropping(program: ir.Program) -> ir.Program:
    """Count the rows that the node drops, and list them as rejected."""
    names = {collection.name for collection in program.collections}
    if DROP in names:
        return program
    entry = ir.Var("entry")
    number = ir.Var("number")
    wild = ir.Wild()
    is_replayed = ir.Atom(REPLAYED, (wild, wild, number)), ir.Atom(ASIDE, (number, entry))
    rules = [
        ir.Rule("", f"{PIPES}.entries", (entry,), "<=", (ir.Atom(DROPPED, (entry, wild)),)),
        ir.Rule("", ASIDE, (number, entry), "<-", is_replayed),
    ]
    for skip in skip_inputs(program):
        if f"{skip.removesuffix(SKIP)}candidate" in names:
            rules += _for_skipped_commands(program, skip)
    return _append_rules(_embed_module(program, DROPPING, "Dropping"), DROPPING, *rules)


def _for_skipped_commands(program: ir.Program, skip: str) -> Iterator[ir.Rule]:
    """Yield the rules that drop the commands which a queue skips, because of the input `skip`."""
    scope = skip.removesuffix(SKIP)
    rank, slot, command, start, end, reason, key = map(
        ir.Var, ("rank", "slot", "command", "start", "end", "reason", "key")
    )
    candidate = ir.Atom(f"{scope}candidate", (rank, slot, command))
    from_start = ir.Condition(ir.Binary("<=", start, rank))
    blame = ir.Atom(BLAME, (ir.Const(skip), start, end, reason))
    is_blamed = blame, candidate, from_start, ir.Condition(ir.Binary("<", rank, end))

    def dropping(name: str, row: tuple[Any, ...], place: ir.Expr, *tests: ir.Literal) -> ir.Rule:
        why = reason, ir.Const("skipped"), ir.Const(None), place
        entry = ir.TupleExpr((rank, ir.Const(name), ir.TupleExpr(row), *why))
        return ir.Rule("", DROPPED, (entry, ir.Const(1)), "<=", (*is_blamed, *tests))

    if scope != f"{ORDER}.":
        yield dropping(scope + DELIVER, (command,), slot)
        return
    # The rules that deliver the commands in the order of time show how to read rows from them.
    names = {
        NEXT + flatten_name(collection.name): collection.name for collection in program.collections
    }
    for rule in program.rules:
        if rule.head in names:
            tests = (literal for literal in rule.body if isinstance(literal, ir.Condition))
            yield dropping(
                names[rule.head], rule.args, ir.Field(command, 0, ir.Plain("Any")), *tests
            )
    # The search for failing commands gives up after some of them.  The commands of a tick have
    # different keys, so the remaining ones can stay in the queue for the next tick.
    is_postponed = ir.Atom(POSTPONE, (start,)), candidate, from_start
    ripe = ir.Atom(f"{ORDER}.ripe", (key, command))
    yield ir.Rule("", f"{ORDER}.held", (key, command), "<+", (*is_postponed, ripe))


def _add_outbox(program: ir.Program, output: ir.Collection, is_coordinated: bool) -> ir.Program:
    """Give each row of an output to an outbox, once.

    An event is there for one tick.  So is the result of a wait or a queue, once the table that
    would keep it is emptied after each tick.  Any other row is compared with all earlier ones.
    """
    path = outbox_path(output.name)
    row = _column_variables(output)
    shown = ir.Atom(output.name, row)
    new = ir.Atom(f"{path}.new", row)
    lasting = [
        rule
        for rule in program.rules
        if rule.head == output.name and not is_ephemeral(program, rule)
    ]
    keeping = [_backing_table(program, rule) for rule in lasting]
    if output.upsert:
        program = with_unique_keys(program, output, keeping)
    program = _embed_module(program, path, "Outbox", output.columns)
    if all(keeping):
        emptying = (ir.Rule("", table, row, "<-", (new, ir.Atom(table, row))) for table in keeping)
        return _append_rules(
            program, path, ir.Rule("", new.collection, row, "<=", (shown,)), *emptying
        )
    if not is_coordinated:
        raise BloomishError(
            f"{output.name} is a view, so its sink might get rows that are taken back later",
            fix="add `--coordinate`, or `coordinate = true` in the cluster file",
        )
    columns = tuple(ir.Column(column.name, column.type) for column in output.columns)
    seen = ir.Collection(f"{path}.seen", "table", columns, durable=True)
    return _append_rules(
        replace(program, collections=(*program.collections, seen)),
        path,
        ir.Rule("", new.collection, row, "<=", (shown, ir.Atom(seen.name, row, negated=True))),
        ir.Rule("", seen.name, row, "<+", (new,)),
    )


def _backing_table(program: ir.Program, rule: ir.Rule) -> str:
    """Return the inserted table whose rows a rule shows, or ""."""
    (name, *others) = [atom.collection for atom in atoms_of(rule)] or [""]
    keeps = name.endswith(".kept") or name.startswith(f"{ORDER}.shown_")
    return name if keeps and not others and is_inserted(program, name) else ""
