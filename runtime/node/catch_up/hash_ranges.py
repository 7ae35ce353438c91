"""Finds the parts of a table that one node has and another lacks, by sums of their hashes.

The *asker* describes a range of hashes by the sums of its 16 subranges.  The *donor* says which of
these differ, and so on.  Where the asker has only a few hashes, it sends the hashes themselves.
In the end, the donor knows hashes that the asker has, and gives all parts with other hashes.  That
includes parts which it has got since its scan.

A sum is the exclusive or of the hashes.  `evaluate/row_parts.py` defines the parts.  All work that
grows with a table happens in generators, which yield after each short step.
"""

from array import array
from bisect import bisect_left
from collections.abc import Generator, Iterator, Sequence
from functools import reduce
from itertools import accumulate, islice
from operator import xor

from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, MIB, Evaluator
from bloomish.runtime.evaluate.row_parts import PartWalk

STEP = 4096
"""How many parts one step hashes."""
FEW = 32
"""A range with at most this many hashes is described by them."""
PIECE = MIB // 4
"""A piece of rows ends after so many bytes, or within a large row after twice as many."""
BITS = 4
"""Each subrange fixes so many more bits of its hashes."""

Range = tuple[int, int]
"""The least hash of a range, and the number of bits in which its hashes differ."""
WHOLE: Range = (0, 64)
Digest = tuple[int, int]
"""The number of parts, and the sum of their hashes."""
Description = tuple[int, int, bool, bytes]
"""A range, whether it is described by its hashes or else by sums, and these."""

type Steps[Result] = Generator[None, None, Result]


def _subranges(start: int, bits: int) -> list[Range]:
    return [(start + (at << bits - BITS), bits - BITS) for at in range(1 << BITS)]


class Scan:
    """The hashes of the parts that a table had at one moment.  Several tasks may share the work."""

    def __init__(self, evaluator: Evaluator, table: str) -> None:
        self.version = evaluator.version(table)
        self.digest: Digest = (0, 0)
        self._runs: list[array[int]] = []
        self._hashes = array("Q")
        self._sums = array("Q", [0])
        """For each place in the sorted hashes: the sum of those before it."""
        self._hashing = self._hash(evaluator.part_walk(table))
        self._sorting = self._sort()

    def hashed(self) -> Steps[None]:
        """Complete the digest."""
        for _ in self._hashing:  # noqa: UP028  # `yield from` would end it for the other tasks
            yield

    def sorted(self) -> Steps[None]:
        """Get ready to compare ranges."""
        yield from self.hashed()
        for _ in self._sorting:  # noqa: UP028
            yield

    def _hash(self, walk: PartWalk) -> Iterator[None]:
        while (hashes := walk.part_hashes(STEP)) is not None:
            self._runs.append(run := array("Q", hashes))
            self.digest = self.digest[0] + len(run), reduce(xor, run, self.digest[1])
            yield

    def _sort(self) -> Iterator[None]:
        width = 1 << 64 - len(self._runs).bit_length()
        for start in range(0, 1 << 64, width):
            merged = array("Q")
            for run in self._runs:
                merged += run[bisect_left(run, start) : bisect_left(run, start + width)]
            self._hashes.extend(hashes := sorted(merged))
            self._sums.extend(islice(accumulate(hashes, xor, initial=self._sums[-1]), 1, None))
            yield
        self._runs = []

    def _places(self, start: int, bits: int) -> tuple[int, int]:
        return bisect_left(self._hashes, start), bisect_left(self._hashes, start + (1 << bits))

    def hashes(self, start: int, bits: int) -> array[int]:
        """Return the hashes in a range."""
        return self._hashes[slice(*self._places(start, bits))]

    def sum(self, start: int, bits: int) -> int:
        """Return the sum of the hashes in a range."""
        first, end = self._places(start, bits)
        return self._sums[first] ^ self._sums[end]

    def describe(self, start: int, bits: int) -> Description:
        """At the asker: describe a range that differs."""
        first, end = self._places(start, bits)
        if end - first <= FEW or not bits:
            return start, bits, True, self._hashes[first:end].tobytes()
        sums = array("Q", (self.sum(*one) for one in _subranges(start, bits)))
        return start, bits, False, sums.tobytes()


class Difference:
    """At the donor: what one asker lacks of one table.  The scan must be sorted."""

    def __init__(self, scan: Scan) -> None:
        self._scan = scan
        self._known: dict[int, bytes] = {}
        """Hashes that the asker has, by the start of their range."""
        self._lacks_parts = False

    def compare(self, described: Sequence[Description]) -> list[Range]:
        """Take the asker's description of some ranges.  Return the ranges that it must describe."""
        differing = []
        for start, bits, is_listed, numbers in described:
            theirs = array("Q", numbers)
            if is_listed:
                self._known[start] = numbers
                self._lacks_parts |= not all(
                    map({*theirs}.__contains__, self._scan.hashes(start, bits))
                )
                continue
            for one, other in zip(_subranges(start, bits), theirs, strict=True):
                if (own := self._scan.sum(*one)) == other:
                    self._known[one[0]] = self._scan.hashes(*one).tobytes()
                elif own and other:
                    differing.append(one)
                else:
                    self._lacks_parts |= bool(own)
        return differing

    def pieces(self, walk: PartWalk) -> Iterator[list[bytes] | None]:
        """Yield the rows that the asker lacks, piece by piece.  None only ends a step."""
        known = b"".join(self._known[start] for start in sorted(self._known))
        piece: list[bytes] = []
        size = 0
        while self._lacks_parts and (step := walk.unknown_parts(known, STEP, PIECE)) is not None:
            rows, is_within_row = step
            for row in rows:
                # A single part may be large.  One that fits no frame stays behind, as a difference.
                if size + len(row) >= MIB - PIECE // 2 and piece:
                    yield sorted(piece)
                    piece, size = [], 0
                if len(row) < FRAME_MAXIMUM - 1024:
                    piece.append(row)
                    size += len(row) + 3
            if size >= PIECE * (1 + is_within_row):
                yield sorted(piece)
                piece, size = [], 0
            yield None
        if piece:
            yield sorted(piece)  # the evaluators walk their rows in different orders
