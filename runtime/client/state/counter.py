"""A counter that never waits for other replicas."""

from bloomish.runtime.client.state.node_interface import QueryableNode, validate_object_name


class Counter:
    """Counts up and down.  Replicas that cannot reach each other agree as soon as they can."""

    def __init__(self, node: QueryableNode, name: str) -> None:
        self._node = node
        self.name = validate_object_name(name)

    async def add(self, amount: int = 1) -> None:
        """Add a number, which may be negative."""
        await self._node.ask("counter.add", self.name, amount)

    async def value(self) -> int:
        """Return the sum of all numbers that this replica has heard of."""
        answer = await self._node.ask("counter.read", self.name, read_only=True)
        if answer.collection.endswith("large"):
            return int((answer.high << 32) + answer.low)
        return int(answer.value)
