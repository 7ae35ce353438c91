"""The sessions of a client with the groups of a partitioned service, each opened at first need.

A token may name a position beyond the log of group 0.  So a connection to the whole service asks
that group once about each newer write in a token.  It waits at most a second, and then makes the
call anyway.  A connection to one group or node does not ask, so there such a call may wait until
its time is over.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from bloomish.ir.service_structure import GROUPS
from bloomish.runtime.client.dialer import Dialer
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.call_encoding import CallAttempts
from bloomish.runtime.client.service.call_routing import ROUTES, Routes
from bloomish.runtime.client.session import Session

FIRST_WAIT = 1.0
"""For how many seconds calls wait for a new session.  After that, the main session forwards
them."""
AGAIN = 1.0
"""Seconds between two attempts to open a session."""


class GroupSessions:
    """One session for each group.

    If its replica fails, a session moves to another replica of that group.
    """

    def __init__(self, main: Session, dialer: Dialer) -> None:
        self._main = main
        self._dialer = dialer
        self._routes: Routes | None = None
        self._sessions: dict[str, Session] = {}
        self._tasks: dict[str, tuple[asyncio.Task[None], float]] = {}

    async def session_for_call(self, attempts: CallAttempts, seconds: float) -> Session:
        """Return the session that should carry a call.  The call times out in `seconds`."""
        if (routes := await self.routes(seconds)) is None:
            return self._main
        name = attempts.signature.name
        role = routes.role_for_call(name, attempts.next_id, attempts.arguments)
        session = await self.session_of(role, seconds) or self._main
        # During an upgrade the groups may differ.  The main node then checks the versions.
        mine, theirs = (
            group_session.welcome["collections"].get(name)
            for group_session in (self._main, session)
        )
        return session if mine == theirs else self._main

    async def routes(self, seconds: float) -> Routes | None:
        """Return the routes of the service, or None if they have not arrived yet."""
        if self._routes is None:
            await self._start_once("", self._fetch_routes, seconds)
        return self._routes

    async def session_of(self, role: str, seconds: float) -> Session | None:
        """Return the session with a group, or None if it is not open yet."""
        if role not in self._sessions:
            await self._start_once(role, lambda: self._open(role), seconds)
        return self._sessions.get(role)

    async def _start_once(
        self, name: str, work: Callable[[], Coroutine[Any, Any, None]], seconds: float
    ) -> None:
        """Start `work` in the background, once per `name`.  Wait briefly if it has just started."""
        loop = asyncio.get_running_loop()
        if name not in self._tasks and not self._main.closed:
            self._tasks[name] = (
                loop.create_task(self._retry_until_done(work)),
                loop.time() + FIRST_WAIT,
            )
        if name in self._tasks and (left := self._tasks[name][1] - loop.time()) > 0:
            await asyncio.wait({self._tasks[name][0]}, timeout=min(left, seconds / 4))

    async def _retry_until_done(self, work: Callable[[], Awaitable[None]]) -> None:
        while not self._main.closed:
            try:
                return await work()
            except RequestFailed:
                await asyncio.sleep(AGAIN)

    async def _fetch_routes(self) -> None:
        routes = await self._main.rows("contents", ROUTES)
        self._routes = Routes(routes, await self._main.rows("contents", GROUPS))

    async def _open(self, role: str) -> None:
        session = Session(self._dialer.for_role(role), self._dialer.timeout, lambda welcome: None)
        await session.open()
        self._sessions[role] = session

    async def close(self) -> None:
        """Close all sessions but the main one."""
        for task, _ in self._tasks.values():
            task.cancel()
        await asyncio.gather(*(session.close() for session in self._sessions.values()))
