"""Finds the node and the inputs that a source feeds, and checks its options against them."""

from collections.abc import Iterator, Sequence
from functools import partial

from bloomish import ir
from bloomish.checks.change_log_lookup import declared_change_logs
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.lattices.builtin_lattice_types import leaf_types
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.input.json_fields import FieldDefaults
from bloomish.runtime.operate.pipes.node_connections import NodeConnections
from bloomish.runtime.operate.pipes.record_admission import SourceInput, SourceOptions


async def find_inputs(
    nodes: NodeConnections, who: str, names: Sequence[str]
) -> tuple[str, list[SourceInput]]:
    """Return the one node that has the first of some inputs, and all these inputs."""
    first = names[0]

    def has_input(node: RemoteNode) -> bool:
        return first in node.collections and node.collections[first].kind == "input"

    found = await nodes.find_role_nodes(who, f"the input {first}", has_input)
    if not found:
        raise BloomishError(
            f"{who or 'the cluster'} has no input {first!r}",
            fix="name an input of the program, as in `click=clicks.jsonl`",
        )
    if len(found) > 1:
        raise BloomishError(
            f"several nodes have the input {first}, and a source feeds one",
            fix=f"write `{found[0]}:{first}=...`. Each of these nodes needs a source of its own",
        )
    (node,) = found
    program, defaults = await nodes.retry_until_up(partial(_fetch_program, nodes, node))
    declared = {
        collection.name: collection
        for collection in program.collections
        if collection.kind == "input"
    }
    if missing := [name for name in names if name not in declared]:
        raise BloomishError(
            f"{node} has no input {missing[0]!r}", fix="name inputs of one node for one source"
        )
    watermarks = declared_watermarks(program)
    covering = {name: watermark for watermark in reversed(watermarks) for name in watermark.covered}
    if len({covering[name].input for name in names if name in covering}) > 1:
        raise BloomishError(
            f"{' and '.join(names)} have different watermarks",
            fix="give them one watermark, or a source each",
        )
    keys = declared_change_logs(program)
    times = {name: watermark.covered[name] for name, watermark in covering.items()}
    return node, [
        SourceInput(declared[name], times.get(name), keys.get(name, ()), defaults) for name in names
    ]


async def _fetch_program(nodes: NodeConnections, name: str) -> tuple[ir.Program, FieldDefaults]:
    """Return a node's program, and the defaults of its records, which a program's text lacks."""
    node = await nodes.get(name)
    program = from_json(await node.program_text())
    return program, await request_if_supported(node, "field_defaults")


def check_options(reading: SourceOptions, input: SourceInput, ends_input: bool) -> None:
    """Raise BloomishError if the options of a source do not fit an input."""
    if input.change_key and input.time is None:
        raise BloomishError(
            f"the change log {input.name} has no watermark, so its changes would have no order",
            fix='give it a column `time`, and declare `assume("ends", watermark, below="time")`',
        )
    if input.time is not None and reading.lateness is None and not ends_input:
        raise BloomishError(
            f"{input.name} has a watermark, so the source must know how late a row may be",
            fix="add `--lateness NUMBER`; 0 if the rows come in the order of their times",
        )
    has_id = ir.Column(reading.id_column, ir.Plain("int")) in (
        ir.Column(column.name, column.type) for column in input.collection.columns
    )
    if reading.id_column and not (has_id or input.change_key):
        raise BloomishError(
            f"--id: {input.name} has no int column {reading.id_column!r}",
            fix=f"give the input a column such as `{reading.id_column}=int`",
        )


def find_ignored_options(reading: SourceOptions, inputs: Sequence[SourceInput]) -> Iterator[str]:
    """Yield a warning for each option that applies to none of the inputs of a command."""
    if all(input.time is None for input in inputs):
        for option, value in (("--lateness", reading.lateness), ("--max-jump", reading.max_jump)):
            if value is not None:
                yield f"{option} is ignored: no input has a watermark"
    if reading.id_column and all(input.change_key for input in inputs):
        yield "--id is ignored: a change log has the column `sequence` instead"
    types = (column.type for input in inputs for column in input.collection.columns)
    if not any(ir.Plain("datetime") in leaf_types(type_) for type_ in types):
        if reading.times.zone is not None:
            yield "--time-zone is ignored: no input has a datetime"
        if reading.times.unit is not None and not any(input.change_key for input in inputs):
            yield "--time-unit is ignored: no input has a datetime, and none is a change log"
