"""Rows that wait in a temporary file, because there may be more of them than the memory holds."""

import os
import tempfile
from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate, chain, islice, pairwise
from operator import lt, sub

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.framing import make_packer, unpack_value

AT_ONCE = 500_000
"""How many numbers `find_duplicates` compares at a time."""


class SpilledRows:
    """Rows by their numbers.  The file has them packed, as an edit carries them.

    `revived` restores the sets in an unpacked row.
    """

    def __init__(self, revived: Callable[[Row], Row]) -> None:
        self._file = tempfile.TemporaryFile()  # noqa: SIM115
        self._pack = make_packer()
        self._revived = revived
        self._starts = array("q", [0])
        """The file offset of each row, followed by the offset after the last row."""

    def __len__(self) -> int:
        return len(self._starts) - 1

    def extend(self, rows: Iterable[Row]) -> None:
        """Add rows."""
        packed = [*map(self._pack, rows)]
        self.extend_packed(b"".join(packed), map(len, packed))

    def extend_packed(self, data: bytes, sizes: Iterable[int]) -> None:
        """Add rows that are packed one after the other, and have these sizes."""
        self._file.write(data)
        self._starts.extend(islice(accumulate(sizes, initial=self._starts[-1]), 1, None))

    def row_sizes(self, numbers: Iterable[int]) -> Iterator[int]:
        """Yield how many bytes each of these rows has."""
        starts = self._starts
        if numbers == range(len(self)):
            return map(sub, islice(starts, 1, None), starts)
        return (starts[number + 1] - starts[number] for number in numbers)

    def packed_rows(self, numbers: Sequence[int]) -> list[bytes]:
        """Return the bytes of each of these rows."""
        if not isinstance(numbers, range):
            return [self._read_bytes(*self._starts[number : number + 2]) for number in numbers]
        starts = self._starts[numbers.start : numbers.stop + 1]
        first = starts[0]
        data = self._read_bytes(starts[0], starts[-1])
        return [data[start - first : end - first] for start, end in pairwise(starts)]

    def __getitem__(self, number: int) -> Row:
        return self._revived(unpack_value(self.packed_rows([number])[0]))

    def _read_bytes(self, start: int, end: int) -> bytes:
        self._file.flush()
        return os.pread(self._file.fileno(), end - start, start)

    def __del__(self) -> None:
        with suppress(OSError):  # a full disk has been reported already
            self._file.close()


def find_duplicates(lists: Sequence[array[int]]) -> set[int]:
    """Return the numbers that occur more than once, without building a set of all numbers.

    That set would take too much memory.
    """
    if all(map(lt, chain(*lists), islice(chain(*lists), 1, None))):  # as the ids of most exports
        return set()
    count = sum(map(len, lists)) // AT_ONCE | 1
    found = set[int]()
    parts = [array("q") for _ in range(count)]
    for number in chain(*lists):
        parts[number % count].append(number)
    for part in parts:
        if len({*part}) < len(part):
            found.update(number for number, times in Counter(part).items() if times > 1)
    return found
