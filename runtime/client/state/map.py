"""A map whose keys change together, or not at all."""

from collections.abc import Awaitable, Mapping
from typing import Any

from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.state.map_base import Entries
from bloomish.runtime.client.state.node_interface import require_input, validate_duration
from bloomish.runtime.client.state.value_validation import validate_key, validate_value


class Map(Entries):
    """Behaves like a map on a single machine, and survives the loss of a minority of the replicas.

    A change returns when a majority has it on disk.
    """

    program = "map"
    _is_ordered = True

    async def put(self, key: Any, value: Any, *, ttl: float | None = None) -> None:
        """Give a key a value.  None deletes the key.

        With `ttl`, the key is deleted after that many seconds, unless it is changed before.
        """
        key = validate_key(key)
        value = validate_value(value)
        if ttl is None and "unextended" in self._node.collections:
            await self._node.ask("map.put_item", self.name, key, value)
        else:
            await self._change((), ((key, value),), ttl)

    async def delete(self, key: Any) -> None:
        """Delete a key, if it is there."""
        await self.put(key, None)

    async def compare_and_set(
        self, key: Any, expected: Any, value: Any, *, ttl: float | None = None
    ) -> bool:
        """Set a key to `value` if its value is `expected`.  Return whether the key was set.

        None stands for a key that is not there.
        """
        return await self.change({key: value}, expected={key: expected}, ttl=ttl)

    async def change(
        self,
        changes: Mapping[Any, Any],
        *,
        expected: Mapping[Any, Any] | None = None,
        ttl: float | None = None,
    ) -> bool:
        """Change several keys atomically if all keys have their expected values.

        Return whether the change was made.

        None stands for a key that is not there.
        """
        before, after = _encode_items("expected", expected or {}), _encode_items("changes", changes)
        return bool((await self._change(before, after, ttl)).collection == "map.changed")

    def _change(self, before: object, after: object, ttl: float | None) -> Awaitable[Any]:
        if ttl is None:
            return self._node.ask("map.change", self.name, before, after)
        question = require_input(self._node, "map.change_for", "a key that expires")
        ttl = validate_duration("ttl", ttl, zero=False)
        return self._node.ask(question, self.name, ttl, before, after)


def _encode_items(name: str, items: Mapping[Any, Any]) -> tuple[tuple[Any, Any], ...]:
    if not hasattr(items, "items"):
        raise RequestFailed(
            f"`{name}` cannot be a {type(items).__name__}", fix="give a dict from keys to values"
        )
    return tuple((validate_key(key), validate_value(value)) for key, value in items.items())
