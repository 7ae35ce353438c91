"""A mapping of modes that records which of them are read.

The inference evaluates each rule several times.  It can skip an evaluation if none of the modes
that the last one read has changed.
"""

from collections.abc import Iterator, Mapping, MutableMapping

from bloomish.analysis.monotonicity_modes import Mode

ModesRead = Mapping[str, Mode | None]
"""Maps each collection whose mode was read to that mode, or to None if it had none."""


class ReadTrackingModes(MutableMapping[str, Mode]):
    """Modes by collection.  Every way to read them goes through `__getitem__`."""

    def __init__(self, modes: Mapping[str, Mode]) -> None:
        self._modes = dict(modes)
        self._read: dict[str, Mode | None] = {}

    def __getitem__(self, id: str) -> Mode:
        mode = self._read[id] = self._modes.get(id)
        if mode is None:
            raise KeyError(id)
        return mode

    def __setitem__(self, id: str, mode: Mode) -> None:
        self._modes[id] = mode

    def __delitem__(self, id: str) -> None:
        del self._modes[id]

    def __iter__(self) -> Iterator[str]:
        return iter(self._modes)

    def __len__(self) -> int:
        return len(self._modes)

    def take_reads(self) -> ModesRead:
        """Return the modes that were read since the last call."""
        read, self._read = self._read, {}
        return read

    def are_unchanged(self, read: ModesRead) -> bool:
        """Return whether each mode in `read` is unchanged."""
        return all(self._modes.get(id) is mode for id, mode in read.items())
