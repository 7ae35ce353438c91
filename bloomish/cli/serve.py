"""`bloomish serve`: the HTTP API of a cluster that runs already."""

import asyncio
from functools import partial

import click

from bloomish.cli.options import CLUSTER_FILE
from bloomish.cli.web_options import API, api_options, wait_for_signal, web_server
from bloomish.runtime.network.cluster_file import ClusterFile


@click.command()
@CLUSTER_FILE
@click.option(
    "--role",
    "roles",
    multiple=True,
    metavar="NAME",
    help="Serve only this role. With several roles, each route begins with its role.",
)
@click.option(
    "--api",
    default=API,
    show_default=True,
    metavar="[HOST:]PORT",
    help="Listen here. Outside loopback, this needs --api-cert, and --api-authorize or "
    "--api-caller.",
)
@api_options
def serve(
    cluster_file: str,
    roles: tuple[str, ...],
    api: str,
    api_cert: str | None,
    api_cert_key: str | None,
    api_authorize: str | None,
    api_caller: str | None,
    origins: tuple[str, ...],
    api_error_details: bool,
) -> int:
    """Serve the HTTP API of a running cluster.

    \b
    Examples:
        bloomish serve --cluster cluster.toml --api 8000

    The server has the routes of `bloomish run --api`, without the console. It keeps no state and
    does not need the program. So any number of servers may run, and they keep running during an
    upgrade. A server that starts before the replicas waits for them, and answers with status 503.
    """
    file = ClusterFile.read(cluster_file)
    options = api_cert, api_cert_key, api_authorize, api_caller
    server = web_server("--api", api, *options, origins=origins, error_details=api_error_details)
    from bloomish.runtime.web.api.standalone_server import serve_apis

    async def run_server() -> int:
        async with serve_apis(server, file, roles, partial(click.echo, err=True)):
            return await wait_for_signal()

    return asyncio.run(run_server())
