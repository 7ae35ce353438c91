"""`bloomish.asgi`.  This file can be imported without the extra `api`."""

from __future__ import annotations

from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from bloomish.ir.errors import BloomishError

if TYPE_CHECKING:
    from bloomish.notation.program import Service
    from bloomish.runtime.client.client import RemoteNode
    from bloomish.runtime.client.connect_context_manager import Opening
    from bloomish.runtime.web.api.authorization import Authorize, Identify
    from bloomish.runtime.web.api.routes import Api


def asgi(
    service: str | Path | type[Service] | Opening[Any] | RemoteNode,
    *,
    authorize: Authorize | None = None,
    caller: Identify | None = None,
    origins: Iterable[str] = (),
    error_details: bool = False,
    data: str | Path | None = None,
    in_memory: bool = False,
    timeout: float = 10.0,
    max_body: int = 1_000_000,
) -> Api:
    """Return an ASGI application with a route for each operation and query of a service.

    `service` says where the service runs:

    - A cluster file, `connect(...)` or an open connection: it runs already.
    - `join(...)`: one replica runs inside the web server.
    - A TARGET, such as `"shop.py"`, or a Service class: the application launches its nodes on this
      machine.  They keep their tables in the folder `data`, by default `bloomish-data/NAME` beside
      the service's file.  With `in_memory`, they use no folder, and a stop loses all rows.

    The application connects when the server starts.  If it is mounted in another application, it
    connects at its first request, unless the outer application gets its `lifespan`.  While no
    replica answers, it keeps trying, and all routes give status 503, `/ready.txt` among them.

    `authorize(request)` gets each Starlette request, and returns True to let it pass.  It may be
    `async`.  `caller(request)` returns the name that rules read as `caller()`, or None.  Without
    `authorize`, a request must have a caller.  Requests from outside loopback are served only with
    one of the two functions, and only over TLS.  Both run again every 30 seconds for an open watch.

    Pages of the `origins`, such as `"https://app.example"`, may call from a browser.

    If the service or the API has callers, an error shows no stored values.  `error_details` shows
    them to all callers.

    A call is retried for `timeout` seconds.  A body has at most `max_body` bytes.
    """
    require_api_packages("starlette")
    from bloomish.runtime.web.api.authorization import Authorizer
    from bloomish.runtime.web.api.routes import Api
    from bloomish.runtime.web.api.service_connection import make_service_connection

    link = make_service_connection(service, data, in_memory)
    guard = Authorizer(authorize, caller, origins)
    return Api(link, guard, timeout, max_body, error_details=error_details)


def require_api_packages(*packages: str) -> None:
    """Raise BloomishError unless these packages of the extra `api` are installed."""
    if missing := [name for name in packages if find_spec(name) is None]:
        raise BloomishError(
            f"the HTTP API and the console need {' and '.join(missing)}, from the extra `api`",
            fix="run `pip install '.[api]'` in the clone of bloomish, "
            "or `pip install starlette uvicorn plotly`",
        )
