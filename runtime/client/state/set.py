"""A set that never waits for other replicas."""

from typing import Any

from bloomish.runtime.client.state.node_interface import QueryableNode, validate_object_name
from bloomish.runtime.client.state.value_validation import validate_key


class Set:
    """A replicated set.  If an item is added and removed concurrently, it stays."""

    def __init__(self, node: QueryableNode, name: str) -> None:
        self._node = node
        self.name = validate_object_name(name)

    async def add(self, item: Any) -> None:
        """Add an item."""
        await self._node.ask("set.add", self.name, validate_key(item), repeatable=True)

    async def remove(self, item: Any) -> None:
        """Remove an item, if this replica has heard of it."""
        await self._node.ask("set.remove", self.name, validate_key(item), repeatable=True)

    async def items(self) -> frozenset[Any]:
        """Return all items that this replica has heard of."""
        answer = await self._node.ask("set.read", self.name, read_only=True)
        return frozenset(answer.items)
