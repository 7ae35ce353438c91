"""A map in which the latest write to a key wins."""

from typing import Any

from bloomish.runtime.client.state.map_base import Entries
from bloomish.runtime.client.state.value_validation import validate_key, validate_value


class Latest(Entries):
    """A map that never waits for other replicas.  Of concurrent writes to a key, one wins."""

    program = "latest"

    async def put(self, key: Any, value: Any) -> None:
        """Give a key a value.  None deletes the key."""
        await self._node.ask("latest.put", self.name, validate_key(key), validate_value(value))

    async def delete(self, key: Any) -> None:
        """Delete a key, if it is there."""
        await self.put(key, None)
