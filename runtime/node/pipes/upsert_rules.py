"""Prepares an output whose results replace each other by a key: `output(..., upsert="item")`.

A sink applies the results in the order of their numbers.  That order means something only between
ticks, so one tick must not have two results for one key.  A `Key` enforces this.  If several
windows have the key, `recovery/window_remedy.py` then closes them in different ticks.

The results of two nodes have no order at all.  So each node keeps the keys that it has used, and
the sink refuses a key that two nodes have.

If one row, or one tick of a queue, has two different results for a key, the node skips a row.  If
one window has them, the rule is suspended.  Only one rule of the output may wait for a window.
"""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.pipe_collection_names import outbox_path, owned_keys_table
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.input.json_values import json_shape


def with_unique_keys(
    program: ir.Program, output: ir.Collection, backing: Sequence[str]
) -> ir.Program:
    """Let a tick fail if it has two results for one key.  Raise BloomishError without an order.

    `backing` has the inserted table of each rule that shows the results of a wait or a queue.
    """
    for column in output.columns:
        if column.name in output.upsert and json_shape(column.type)[0] == "optional":
            raise BloomishError(
                f"the key {column.name} of {output.name} may be None, which identifies no row",
                fix="give the column a type without None",
            )
    rules = [rule for rule in program.rules if rule.head == output.name]
    if len(rules) == len(backing) == 1 and all(backing):
        keyed = backing[0].replace(".kept", ".result")
    elif not backing and all(_is_behind_a_queue(program, rule) for rule in rules):
        keyed = output.name
    elif len(rules) > 1 and any(backing):
        raise BloomishError(
            f"{output.name} has `upsert`, but the results of its waiting rules have no order",
            fix="let these rules derive a scratch, and derive the output from it in one rule",
        )
    else:
        raise BloomishError(
            f"{output.name} has `upsert`, but two results for one key would have no order",
            fix="give the rows a time with a watermark, and run coordinated. Derive the "
            "output from a window, or in a rule that reads an input or a channel with that time",
        )
    columns = tuple(replace(column, key=column.name in output.upsert) for column in output.columns)
    collections = (
        replace(collection, columns=columns) if collection.name == keyed else collection
        for collection in program.collections
    )
    return replace(program, collections=tuple(collections))


def _is_behind_a_queue(program: ir.Program, rule: ir.Rule) -> bool:
    """Return whether a rule reads the rows that a queue delivers, or a view of them."""
    delivered = {name for guard in program.guards for name in guard.ordered}
    scratches = {
        collection.name for collection in program.collections if collection.kind == "scratch"
    }

    def reads_delivered(reader: ir.Rule) -> bool:
        return any(atom.collection in delivered for atom in filter(is_positive, reader.body))

    while (
        more := {view.head for view in filter(reads_delivered, program.rules)}
        & scratches - delivered
    ):
        delivered |= more
    return reads_delivered(rule)


def with_owned_keys(program: ir.Program, output: ir.Collection) -> ir.Program:
    """Keep each key for which the node has had a result."""
    name = owned_keys_table(output.name)
    columns = tuple(column for column in output.columns if column.name in output.upsert)
    row = tuple(ir.Var(f"cell_{place}") for place in range(len(output.columns)))
    key = tuple(row[output.columns.index(column)] for column in columns)
    rule = ir.Rule(f"{name}_1", name, key, "<=", (ir.Atom(f"{outbox_path(output.name)}.new", row),))
    table = ir.Collection(name, "table", columns, durable=True)
    return replace(program, collections=(*program.collections, table), rules=(*program.rules, rule))
