"""`bloomish admin lost-calls`: the free calls that were answered, and never reached the log."""

import asyncio
import json
import sys
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

import click

from bloomish.cli.options import DRY_RUN, FORMAT
from bloomish.cli.row_source_options import CLUSTER
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.ir.service_structure import LOST_CALLS, LOST_STAMPS, OVERTAKEN_CALLS, PENDING_CALLS
from bloomish.ir.text import value_text
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.inspect.query.stopped_store import read_store
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.health import former_members, service_status_of
from bloomish.runtime.operate import lost_calls as lost
from bloomish.runtime.operate.cluster.status_polling import as_operator, fetch_statuses

Columns = Mapping[str, Sequence[str]]


@click.command("lost-calls")
@CLUSTER
@NODE_TIMEOUT
@click.option(
    "--store",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="In place of --cluster: the file of a stopped replica, in the folder of `--data`.",
)
@click.option("--forget", is_flag=True, help="Print the lost calls, and then delete them.")
@DRY_RUN
@FORMAT
def lost_calls(
    cluster_file: str | None, store: Path | None, forget: bool, dry_run: bool, form: str
) -> int:
    """Print the free calls that a replica has answered, and that the log lacks.

    \b
    Examples:
        bloomish admin lost-calls --cluster cluster.toml
        bloomish admin lost-calls --store state/shop-2/shop-2.sqlite --format json > lost.jsonl

    A free call is on one disk until the log has it. If that replica is removed by force, the log
    never takes the call. Each call is printed with its id, its time and the rows that it wrote. Its
    operation and its arguments are not stored. Repeat the calls, or make their writes with
    `bloomish load` or `bloomish exec`. `bloomish status` reports them until you add --forget.

    Exit status: 0 if all nodes have answered, 1 if not.
    """
    as_json = form == "json"
    if store is None:
        if cluster_file is None:
            raise click.UsageError("Give either --cluster or --store.")
        return asyncio.run(_of_cluster(ClusterFile.read(cluster_file), forget, dry_run, as_json))
    if forget:
        raise click.UsageError("--forget needs a running replica, so leave out --store.")
    node, program, tables = read_store(store)
    columns = {
        table.name: [column.name for column in table.columns] for table in program.collections
    }
    _print_lost_calls(
        node, [*lost.lost_calls(tables), *lost.pending_calls(tables)], columns, as_json
    )
    return 0


async def _of_cluster(file: ClusterFile, forgets: bool, dry_run: bool, as_json: bool) -> int:
    statuses = await fetch_statuses(file)
    former = former_members(statuses)
    failures = []
    has_found = False
    for name, status in statuses.items():
        if isinstance(status, str):
            failures.append(f"{name}: {status}")
            continue
        service = service_status_of(status)
        if service.get("lost") or (name in former and service["pending"]):
            has_found = True
            try:
                await _of_replica(file, name, name in former, forgets, dry_run, as_json)
            except NodeUnavailable as fault:
                failures.append(f"{name}: {fault}")
    if not has_found:
        click.echo("no replica that answers has lost calls", err=True)
    for failure in failures:
        click.echo(f"bloomish: {failure}", err=True)
    return 1 if failures else 0


async def _of_replica(
    file: ClusterFile, name: str, is_removed: bool, forgets: bool, dry_run: bool, as_json: bool
) -> None:
    async with as_operator(name, cluster=file.path, wait=False) as node:
        # Pending calls are read first.  So a call that becomes lost meanwhile is not missed.
        pending = []
        if is_removed:
            names = (PENDING_CALLS, lost.SENDERS, lost.ANSWERS)
            pending = lost.pending_calls(await lost.read_tables(node, *names))
        tables = await lost.read_tables(node, LOST_CALLS, LOST_STAMPS, OVERTAKEN_CALLS)
        calls = lost.lost_calls(tables)
        ids = {call.id for call in calls}
        pending = [call for call in pending if call.id not in ids]
        columns = {table: about.names for table, about in node.collections.items()}
        _print_lost_calls(name, [*calls, *pending], columns, as_json)
        if forgets and calls and dry_run:
            click.echo(f"{name} would forget {pluralize(len(calls), 'lost call')}", err=True)
        elif forgets and calls:
            sys.stdout.flush()  # if the output fails, nothing is forgotten
            await lost.delete_lost_calls(node, calls)
            click.echo(f"{name} has forgotten {pluralize(len(calls), 'lost call')}", err=True)
        if forgets and pending:
            click.echo(
                f"{name} keeps {pluralize(len(pending), 'call')} until it hears from the members",
                err=True,
            )


def _print_lost_calls(
    node: str, calls: Sequence[lost.LostCall], columns: Columns, as_json: bool
) -> None:
    for call in calls:
        time = None if call.time is None else datetime.fromtimestamp(call.time, UTC).isoformat()
        writes = [*lost.named_writes(call, columns)]
        if as_json:
            entry = {"node": node, "id": call.id, "time": time, "reason": call.reason}
            click.echo(json.dumps(entry | {"writes": [*map(_write_json, writes)]}))
            continue
        click.echo(
            escape_control_characters(
                f"{node}  {call.id}  {time or 'at an unknown time'}  {call.reason}"
            )
        )
        for table, kind, row in writes:
            cells = ", ".join(f"{column}={value_text(value)}" for column, value in row.items())
            click.echo(escape_control_characters(f"  {kind} {table}({cells})"))
    click.echo(f"{node} has answered {pluralize(len(calls), 'call')} that the log lacks", err=True)


def _write_json(write: lost.NamedWrite) -> dict[str, object]:
    row = dict(zip(write.row, row_json(tuple(write.row.values())), strict=True))
    return {"table": write.table, "kind": write.kind, "row": row}
