"""The rules that tell a log which commands can share a tick: see `command_footprints.py`."""

from collections.abc import Sequence

from bloomish import ir
from bloomish.analysis.coordination.order.command_effects import COMMAND
from bloomish.analysis.coordination.order.command_footprints import keys_of_commands
from bloomish.analysis.coordination.order.row_key_expressions import with_plain_names
from bloomish.analysis.monotonicity_inference import Inference


def command_batching_rules(
    after: Inference, role: str, paths: Sequence[str]
) -> tuple[tuple[str, ...], list[ir.Rule]]:
    """Return the kinds of commands that may share a tick, and the rules that give their keys.

    `paths` say where the logs of the role are.
    """
    found = keys_of_commands(after, role, paths[0])
    rules = []
    for label, keys in sorted(found.items()):
        is_it = ir.Binary("==", ir.Field(COMMAND, 0, ir.Plain("str")), ir.Const(label))
        by_ranges: dict[tuple[ir.Each, ...], list[ir.Expr]] = {}
        for key in sorted(keys, key=repr):
            value = key.values[0] if len(key.values) == 1 else ir.TupleExpr(key.values)
            by_ranges.setdefault(key.ranges, []).append(value)
        for ranges, values in by_ranges.items():
            args = (COMMAND, ir.TupleExpr(tuple(values)))
            for path in paths:
                arrives = ir.Atom(f"{path}.entering", (ir.Wild(), COMMAND))
                body: tuple[ir.Literal, ...] = (arrives, ir.Condition(is_it), *ranges)
                rules.append(with_plain_names(ir.Rule("", f"{path}.touched", args, "<=", body)))
    return tuple(sorted(found)), rules
