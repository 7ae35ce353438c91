"""The methods of a node that locks, maps and queues use, and checks of their arguments."""

from collections.abc import Awaitable, Mapping
from math import inf
from typing import Any, Protocol

from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.evaluate.evaluator import Row

LONGEST = 1e10
"""The most seconds that anything can last."""


class QueryableNode(Protocol):
    """A node that can be asked, as `RemoteNode` is."""

    address: str

    @property
    def collections(self) -> Mapping[str, object]:
        """The collections of the node's program.  Each new connection has a new mapping."""

    @property
    def closed(self) -> bool:
        """Whether the connection has ended for good."""

    async def ask(
        self,
        question: str,
        *values: object,
        timeout: float | None = 10.0,
        repeatable: bool = False,
        read_only: bool = False,
    ) -> Any:
        """Insert a row into an input, and return the row that answers it."""

    def _request(self, verb: str, *arguments: object) -> Awaitable[Any]:
        """Send a request at once, and return its future result."""

    async def _rows(self, verb: str, *arguments: object) -> list[Row]:
        """Return the rows that a request asks for."""


def require_input(node: QueryableNode, question: str, what: str) -> str:
    """Return `question` if the node's program has that input, or else raise RequestFailed."""
    if question not in node.collections:
        raise RequestFailed(
            f"{what} needs the input {question}, which the rules of {node.address} lack",
            fix="update bloomish on all replicas; `bloomish status` shows which ones are left",
        )
    return question


def validate_object_name(name: str) -> str:
    """Return the name of an object, or raise RequestFailed."""
    if not isinstance(name, str):
        raise RequestFailed(f"{name!r} cannot be a name", fix=f"use text, such as {str(name)!r}")
    return name


def validate_duration(name: str, seconds: float, zero: bool = True, endless: bool = False) -> float:
    """Return a duration, or raise RequestFailed."""
    is_number = isinstance(seconds, (int, float)) and not isinstance(seconds, bool)
    if not is_number or not 0 <= seconds <= (inf if endless else LONGEST) or not (zero or seconds):
        raise RequestFailed(
            f"`{name}` cannot be {seconds!r}",
            fix=f"give a number of seconds {'from 0 on' if zero else 'above 0'}",
        )
    return float(seconds)


def validate_count(name: str, count: int, least: int = 1, most: int = (1 << 62) - 1) -> int:
    """Return an integer, or raise RequestFailed."""
    if isinstance(count, bool) or not isinstance(count, int) or not least <= count <= most:
        raise RequestFailed(
            f"`{name}` cannot be {count!r}", fix=f"give an integer from {least} to {most}"
        )
    return count
