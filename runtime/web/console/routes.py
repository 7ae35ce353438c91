"""The routes of the console.  All of them take only GET.

    /            the page; its scripts and its style are below /-/
    /-/state     the findings, the nodes, the tasks, and the traffic `after` a time
    /-/ping      nothing, at once
    /-/roles     the tables, the channels and the operations of each role
    /-/reasons   what `bloomish check` says about each operation
    /-/picture   the picture that `bloomish check` draws; with `wait`, only whether it can
    /-/rows      rows of a `table` at a `node`, from `start` on; `where.COLUMN` filters them
    /-/why       what `bloomish why` says about a `row` at a `node`
    /-/tables    a stream with the first rows of all tables

The forms of the page call the API of their service, so the console itself never writes.
"""

import asyncio
import math
from collections.abc import Callable, Mapping
from functools import partial
from html import escape
from importlib.resources import files
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from starlette.responses import FileResponse, Response
from starlette.types import Receive, Scope

from bloomish.ir.errors import BloomishError, Message
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.service.call_encoding import has_callers
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.operate.cluster.cluster import Member
from bloomish.runtime.trace.secret_key_redaction import redact_keys
from bloomish.runtime.web.api.asgi_base import Application, Reply, path_below_root, require_method
from bloomish.runtime.web.api.error_responses import HEADERS, Problem, json_line, json_response
from bloomish.runtime.web.api.request_validation import StrictRequest
from bloomish.runtime.web.api.server_sent_events import Emit, Stream, run_until_one_ends
from bloomish.runtime.web.console import table_stream
from bloomish.runtime.web.console.authorization import ConsoleAuthorizer
from bloomish.runtime.web.console.check_runner import CheckRunner
from bloomish.runtime.web.console.node_reader import NodeReader
from bloomish.runtime.web.console.program_description import describe_program
from bloomish.runtime.web.console.status_poller import StatusPoller
from bloomish.runtime.web.console.traffic_history import reported_versions, traffic_counts
from bloomish.targets.target_spec import TargetSpec

MAX_BODY = 1_000_000
_STATIC = {file.name: file for file in (files("bloomish.runtime.web.console") / "static").iterdir()}
_TYPES = {".css": "text/css", ".js": "text/javascript"}
_POLICY = "Content-Security-Policy"
_PAGE = HEADERS | {
    # plotly writes its own styles.
    _POLICY: "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src data:; "
    "frame-ancestors 'none'"
}
_PICTURE = HEADERS | {
    # The picture has inline scripts.  The sandbox keeps them from reaching the other routes.
    _POLICY: "sandbox allow-scripts; default-src 'none'; script-src 'unsafe-inline'; "
    "style-src 'unsafe-inline'; frame-ancestors 'self'"
}


class Console(Application):
    """Shows the nodes of a cluster file.

    `api_of` returns the path of the API of a role.  Without `writes`, that API takes only queries.
    `names_callers` says whether the APIs have a function `caller`.  `members` has the nodes that
    this process has launched.
    """

    def __init__(
        self,
        file: Callable[[], ClusterFile],
        api_of: Callable[[str], str],
        writes: bool,
        guard: ConsoleAuthorizer,
        names_callers: bool,
        members: Mapping[str, Member],
    ) -> None:
        super().__init__()
        self._api_of = api_of
        self._writes = writes
        self._guard = guard
        self._names_callers = names_callers
        self.monitor = StatusPoller(file, members)
        self._reader = NodeReader(file)
        self._checker = CheckRunner()

    def end_streams(self) -> None:
        """End all server-sent events, and the requests that wait for a check."""
        super().end_streams()
        self._checker.cancel_all()

    async def close(self) -> None:
        """Close all connections, and end all checks."""
        await self._checker.close()
        await self._reader.close()

    async def _handle_request(self, scope: Scope, receive: Receive) -> Reply:
        path = path_below_root(scope)
        name, _, route = path.partition("/")
        request = StrictRequest({**scope, "path_params": {"name": name}}, receive, MAX_BODY)
        await self._guard.admit_request(request)
        require_method(request, "GET")
        if not path:
            page = _STATIC["page.html"].read_text(encoding="utf-8")
            root = escape(scope.get("root_path", ""))
            response = Response(page.replace("{root}", root), 200, _PAGE, "text/html")
            self._guard.set_cookie(request, response)
            return response
        try:
            reply = await self._handle_route(route, request.texts()) if name == "-" else None
        except NodeUnavailable:
            raise
        except BloomishError as fault:
            raise Problem("failed", str(fault)) from None
        if reply is None:
            raise Problem(
                "not_found", Message(f"there is no {truncated_repr(f'/{path}')}", "try /")
            )
        return (
            reply if isinstance(reply, Response) else partial(self._guarded_stream, request, reply)
        )

    async def _guarded_stream(self, request: StrictRequest, stream: Stream, emit: Emit) -> None:
        await run_until_one_ends(stream(emit), self._guard.recheck_periodically(request, None))

    async def _handle_route(self, route: str, given: dict[str, str]) -> Reply | None:
        node = given.get("node", "")
        match route:
            case "state":
                # A status may quote a command of the log.  Other routes show only the user's rows.
                overview = await self.monitor.overview(_number_parameter(given, "after"))
                return Response(redact_keys(json_line(overview)), 200, HEADERS, "application/json")
            case "ping":
                return json_response({})
            case "roles":
                return json_response(
                    {"roles": await self._describe_roles(), "writes": self._writes}
                )
            case "reasons":
                return json_response(
                    await self._checker.operation_reasons(*await self._version_info())
                )
            case "picture":
                picture = await self._checker.check_report(*await self._version_info(), "html")
                # The page first asks with `wait`, because an iframe could not show an error.
                if "wait" in given:
                    return json_response({})
                return Response(picture, 200, _PICTURE, "text/html")
            case "rows":
                filters = {key[6:]: text for key, text in given.items() if key.startswith("where.")}
                table = given.get("table", "")
                start = int(_number_parameter(given, "start"))
                return json_response(await self._reader.table_page(node, table, filters, start))
            case "why":
                return json_response(
                    await self._reader.explain_row_or_call(node, given.get("row", ""))
                )
            case "tables":
                return partial(
                    table_stream.send_changes, self._reader, [*self.monitor.file().nodes]
                )
            case "plotly.js":
                return _plotly_script()
        if route in _STATIC and (kind := _TYPES.get(Path(route).suffix)):
            return Response(_STATIC[route].read_bytes(), 200, HEADERS, kind)
        return None

    async def _version_info(self) -> tuple[TargetSpec, object]:
        """Return the program of the cluster file, and the versions that the nodes run."""
        file, statuses = await self.monitor.last_poll()
        up = (status for status in statuses.values() if not isinstance(status, str))
        return file.spec, {version for status in up for version in reported_versions(status)}

    async def _describe_roles(self) -> list[dict[str, Any]]:
        """Describe each role of which some node answers.  The groups of a service are one role."""
        _, statuses = await self.monitor.last_poll()

        async def role(name: str, groups: list[str]) -> dict[str, Any] | None:
            nodes = [node for node in statuses if role_name(node) in groups]
            for node in nodes:
                if isinstance(statuses[node], str):
                    continue
                try:
                    async with self._reader.open_row_source(node) as source:
                        program = describe_program(source, traffic_counts(statuses[node]))
                except NodeUnavailable:
                    continue
                assert source.remote is not None
                expects_callers = self._names_callers or has_callers(source.remote.collections)
                calling = {"api": self._api_of(name), "has_callers": expects_callers}
                return {"name": name, "nodes": nodes, **calling, **program}
            return None

        found = await asyncio.gather(
            *(role(*declared_role) for declared_role in declared_roles(statuses).items())
        )
        return [description for description in found if description is not None]


def _number_parameter(given: dict[str, str], name: str) -> float:
    try:
        if math.isfinite(number := float(given.get(name, 0))) and number >= 0:
            return number
    except ValueError:
        pass
    raise Problem(
        "bad_argument", f"`{name}` is {truncated_repr(given[name])}, not a number from 0 on"
    )


def _plotly_script() -> Response:
    """Return the browser library in the package plotly.  Importing that package is not needed."""
    spec = find_spec("plotly")
    if spec is None or spec.origin is None:
        raise Problem("not_found", Message("the charts need plotly", "run `pip install plotly`"))
    headers = HEADERS | {"Cache-Control": "private, max-age=86400"}
    file = Path(spec.origin).parent / "package_data" / "plotly.min.js"
    return FileResponse(file, 200, headers, "text/javascript")
