"""`bloomish call`: one call of a service, or one row for an input of a program."""

import asyncio
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

import click

from bloomish import ir
from bloomish.cli.advice import given_option
from bloomish.cli.options import SecondsType
from bloomish.cli.result_formatting import FORMS, json_text, print_answer
from bloomish.cli.row_source_options import CLUSTER, NODE, ReadTarget
from bloomish.cli.timeout_options import stretch_node_timeouts
from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import REPLY
from bloomish.ir.text import row_text, type_text, value_text
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.values import Values
from bloomish.runtime.client.client import OutcomeUnknown, RemoteNode, RowsRejected
from bloomish.runtime.client.service.call_encoding import OWN_COLUMNS, Signature, callable_inputs
from bloomish.runtime.client.service.call_results import Failed, Refused
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.inspect.query.prepared_query import QueryResult
from bloomish.runtime.network.framing import REQUEST

REFUSED = 1
UNKNOWN = 3
TIMEOUT = 10.0


@click.command(context_settings={"ignore_unknown_options": True})  # so that -1 is an argument
@click.argument("name", required=False)
@click.argument("arguments", nargs=-1, metavar="[[PARAMETER=]VALUE]...")
@CLUSTER
@NODE
@click.option(
    "--idempotency-key",
    metavar="KEY",
    help="A call with the same key and arguments takes effect only once.",
)
@click.option("--session", metavar="TOKEN", help="Continue the session of this token.")
@click.option("--caller", metavar="NAME", help="Call as this user, whom rules read as `caller()`.")
@click.option("--cursor", help="Let a query with `first` answer with the page after this cursor.")
@click.option(
    "--limit",
    type=click.IntRange(1),
    metavar="ROWS",
    help="Let a query with `first` answer with a page of at most this many rows.",
)
@click.option("--latest", is_flag=True, help="Let a query see all calls that were answered before.")
@click.option(
    "--timeout",
    type=SecondsType(0.001),
    default=TIMEOUT,
    show_default=True,
    callback=stretch_node_timeouts,
    help="Give up after this many seconds.",
)
@FORMS
def call(
    name: str | None,
    arguments: Sequence[str],
    cluster_file: str | None,
    node: str,
    timeout: float,
    form: str,
    **options: Any,
) -> int:
    """Make one call of a service, and print its answer.

    \b
    Examples:
        bloomish call --cluster cluster.toml restock tea 5
        bloomish call --cluster cluster.toml buy user=ann 'lines={"tea": 2}'
        bloomish call --cluster cluster.toml in_stock tea --latest --format json

    NAME is an operation or a query. Without NAME, the command lists the operations and queries.
    Values are written as in a cell of CSV: text as it is, and tuples, records, sets and maps as
    JSON.

    For a program, NAME is an input, which gets one row. If its first column is `request`, the
    command fills that in, and prints the row that answers.

    Exit status: 0 if the call has succeeded, 1 if it was refused or has failed, 3 if nobody knows
    whether it took effect.
    """
    for word in (name or "", *arguments):
        if re.match(r"--\w", word):
            raise click.UsageError(f"No such option: {word}. As a value, write PARAMETER={word}")
    given = {key: value for key, value in options.items() if value not in (None, False)}

    async def run() -> int:
        async with ReadTarget(cluster_file, node).connect() as remote:
            if name is None:
                names = callable_inputs(remote.collections)
                rows = [
                    (operation, _signature_text(call_parameters(remote, operation)))
                    for operation in names
                ]
                print_answer(QueryResult(("name", "parameters"), rows), form)
                return 0
            positional, named = _split_arguments(arguments, call_parameters(remote, name))
            values = {
                column.name: _parse_argument(name, column, text)
                for column, text in match_arguments(remote, name, positional, named)
            }
            return await call_and_print(remote, name, values, form, timeout, given)

    return asyncio.run(run())


def call_parameters(node: RemoteNode, name: str) -> tuple[ir.Column, ...]:
    """Return the columns that a caller fills, or raise BloomishError."""
    known = callable_inputs(node.collections)
    if name not in known:
        raise BloomishError(
            f"{node.program} has nothing to call of the name {name!r}; it has: "
            f"{', '.join(known) or 'nothing'}",
            fix="`bloomish query` shows tables and views",
        )
    columns = node.collections[name].columns
    return columns[OWN_COLUMNS if REPLY in node.collections else columns[0].name == REQUEST :]


def _signature_text(columns: Sequence[ir.Column]) -> str:
    return ", ".join(f"{column.name}: {type_text(column.type)}" for column in columns)


def _split_arguments(
    words: Sequence[str], columns: Sequence[ir.Column]
) -> tuple[list[str], list[tuple[str, str]]]:
    """Split the words of a command into positional values and (name, value) pairs.

    The first `name=value` must name a parameter.
    """
    names = {column.name for column in columns}
    positional: list[str] = []
    named: list[tuple[str, str]] = []
    for word in words:
        name, sign, value = word.partition("=")
        if sign and (name in names or named):
            named.append((name, value))
        elif sign and name.isidentifier():
            raise BloomishError(
                f"{word}: there is no parameter {name!r}; there are: {_signature_text(columns)}",
                fix=f"if all of this is the value, write PARAMETER={word}",
            )
        else:
            positional.append(word)
    return positional, named


def match_arguments(
    node: RemoteNode, name: str, positional: Sequence[Any], named: Sequence[tuple[str, Any]]
) -> list[tuple[ir.Column, Any]]:
    """Return each parameter with its argument.  An optional one may be left out."""
    columns = call_parameters(node, name)
    renamed = {column.was: column.name for column in columns} | {
        column.name: column.name for column in columns
    }
    by_name = {renamed.get(given, given): value for given, value in named}
    rest = [column.name for column in columns if column.name not in by_name]
    given = by_name | dict(zip(rest, positional, strict=False))
    optional = {column.name for column in columns if is_optional(column.type) or column.default}
    if len(given) < len(named) + len(positional) or {*given, *optional} != {
        column.name for column in columns
    }:
        raise BloomishError(f"{name} takes {_signature_text(columns) or 'no arguments'}")
    return [(column, given.get(column.name)) for column in columns]


def _parse_argument(name: str, column: ir.Column, text: str | None) -> object:
    try:
        if text is None and column.default:
            return column.default[0]
        value = None if text is None else cell_parser(column, NumberParser())(text)
        return Values().conform_value(value, column.type)
    except ValueError as fault:
        raise BloomishError(f"{name}: the argument `{column.name}`: {fault}") from None


async def call_and_print(
    node: RemoteNode,
    name: str,
    values: Mapping[str, object],
    form: str = "text",
    timeout: float = TIMEOUT,
    options: Mapping[str, Any] | None = None,
) -> int:
    """Make a call, print what has become of it, and return the exit status."""
    is_service = REPLY in node.collections
    row = tuple(values.values())
    options = options or {}
    if options and not is_service:
        option = next(iter(options)).replace("_", "-")
        raise BloomishError(f"`--{option}` is for services, and {node.program} is a program")
    answer = None
    more = dict[str, Any]()
    try:
        if is_service:
            signature = Signature(name, node.collections)
            named = dict(options)
            asked = node.acting_as(named.pop("caller")) if "caller" in named else node
            row += (options.get("caller", ""),) * signature.has_caller
            if "cursor" in named and signature.cursor_option:
                named[signature.cursor_option] = named.pop("cursor")
            if "limit" in named and signature.limit_option:
                named[signature.limit_option] = named.pop("limit")
            elif "limit" in named:
                raise BloomishError(f"`--limit` is for queries with `first`, and {name} is none")
            ok = await asked.ask(name, *values.values(), timeout=timeout, **named)
            more = {"id": ok.id, "token": ok.token}
            more |= {"cursor": ok.cursor} if signature.cursor_option else {}
            if ok.cursor and form != "json":
                click.echo(f"more rows may follow: add `--cursor {ok.cursor}`", err=True)
            if returns := signature.answer_columns:
                answer = QueryResult.from_rows(
                    [*map(ir.Column, returns, returns.values())], ok.rows
                )
        elif node.collections[name].names[0] == REQUEST:
            found = await node.ask(name, *row, timeout=timeout)
            answer = QueryResult.from_rows(node.collections[found.collection].columns[1:], [found])
        else:
            await asyncio.wait_for(node.insert(name, [row]), timeout)
    except Refused as refused:
        rows = [json_value(result_row) for result_row in refused.rows]
        shown = ", ".join(map(value_text, refused.rows[:10])) + ", ..." * (len(rows) > 10)
        text = f"{refused.reason}: {shown}" if rows else refused.reason
        _report_failure(
            form,
            "refused",
            text,
            reason=refused.reason,
            rows=rows,
            status=refused.status,
            token=refused.token,
        )
        question = shlex.quote(row_text(name, row))
        command = f"bloomish why {question}{given_option('--cluster')}{given_option('--node')}"
        click.echo(f"  help: `{command}` shows the derivation", err=True)
        return REFUSED
    except (Failed, RowsRejected) as failed:
        return _report_failure(form, "failed", str(failed), reason=str(failed))
    except (OutcomeUnknown, TimeoutError) as fault:
        why = str(fault) or f"{name}: no answer within {timeout:g} s"
        again = "\n  help: a call with an `--idempotency-key` can be repeated safely" * is_service
        _report_failure(form, "unknown", why + again, reason=why)
        return UNKNOWN
    if form == "json":
        rows = (
            [dict(zip(answer.columns, result_row, strict=True)) for result_row in answer.rows]
            if answer
            else []
        )
        print(json_text({"outcome": "ok", "rows": rows, **more}))
    elif answer is not None:
        print_answer(answer, form)
    elif form != "csv":
        print("ok")
    return 0


def _report_failure(form: str, outcome: str, text: str, **data: Any) -> int:
    if form == "json":
        print(json_text({"outcome": outcome, **data}))
    else:
        click.echo(f"{outcome}: {text}", err=form == "csv")
    return REFUSED
