"""The cursors of a query with pages.

Rows are sorted by the columns `by`, and then by all columns.  A cursor is a *boundary* in that
order: the shortest prefix that separates the last row of a page from the next row.  So it holds
little of either row, and a change to their other columns does not move it.  Its digest ties it to
the query, the order and the arguments.

The node sends the length of that prefix as part of the last row's rank.  A stored cursor may also
be a whole row.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.json_documents import with_documents_as_bytes
from bloomish.ir.service_structure import (
    boundary_input,
    page_input,
    sort_positions_and_directions,
    sorted_input,
)
from bloomish.lattices.values import DEPTH, Values, truncated_repr
from bloomish.programs.serving.functions import compared_places, page_prefix_in_order
from bloomish.programs.serving.records import Boundary, Prefix
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_results import BadCall
from bloomish.runtime.network.framing import MalformedMessage, pack, unpack_message

# The two formats of cursors.
WHOLE_ROW = 0
BOUNDARY = 1
AT_THE_END = 40
"""If no row follows a page, its cursor keeps at most this many characters of the last row's value
in the last sort column.
"""


class PageStart(NamedTuple):
    """The input that takes the call for a later page, and the values that follow its arguments."""

    input: str
    values: tuple[Any, ...]


class PageCursors:
    """Writes and reads the cursors of one query.  `plain` converts a value to canonical form."""

    def __init__(
        self,
        query: str,
        parameters: Sequence[ir.Column],
        collections: Mapping[str, CollectionInfo],
        plain: Callable[[Any, int], Any],
    ) -> None:
        self._query = query
        self._parameters = parameters
        self._plain = plain
        size, row = collections[page_input(query)].columns[-2:]
        assert isinstance(size.type, ir.Plain) and isinstance(row.type, ir.TupleOf)
        self.size = int(size.type.choices[0])
        self._row = row.type
        self._order = ""
        """The order, such as "-at" for `by="-at"`.  Stored rules may not tell it."""
        self._places = list[int]()
        """The column positions, in the order in which they are compared, if the order is known."""
        self._sorted: tuple[tuple[int, bool], ...] = ((0, False),)
        """The position of each sort column, and whether it descends."""
        self._input = sorted_input(query)
        if self._input not in collections:
            self._input = boundary_input(query)
        if bounded := collections.get(self._input):
            assert isinstance(order := bounded.columns[-3].type, ir.Plain)
            self._order = str(order.choices[0])
            self._sorted = sort_positions_and_directions(self._order.split(","), self._row.fields)
            self._places = [
                place for place, _ in compared_places(self._sorted, len(row.type.items))
            ]

    def first_rows(
        self, ranked: Sequence[tuple[int, Any]], limit: int
    ) -> Sequence[tuple[int, Any]]:
        """Return the first rows of an answer, ranked as the node ranks a page of that size."""
        if limit >= self.size or limit > len(ranked):
            return ranked
        *rows, (_, last) = ranked[:limit]
        rank = self.size
        for _, following in ranked[limit : limit + 1]:
            rank += page_prefix_in_order.__wrapped__(last, following, self._sorted)
        return [*rows, (rank, last)]

    def cursor(self, arguments: Sequence[Any], rank: int, last: Sequence[Any]) -> str:
        """Return the cursor after the last row of a full page."""
        if rank < self.size or not self._order:
            return _encode_base64([WHOLE_ROW, self._query, last])
        prefix = Prefix(len(self._sorted), AT_THE_END)
        if rank > self.size:
            prefix = Prefix.of_number(rank - self.size)
        *values, end = (last[place] for place in self._places[: prefix.columns])
        is_inclusive = False
        if isinstance(end, (str, bytes)) and len(end) > prefix.characters:
            if not dict(self._sorted).get(self._places[len(values)]):
                end, is_inclusive = _prefix_upper_bound(end, prefix.characters)
            else:
                end = end[: prefix.characters]
        values.append(end)
        return _encode_base64(
            [BOUNDARY, self._cursor_digest(arguments, len(values)), is_inclusive, *values]
        )

    def start(self, cursor: object, arguments: Sequence[Any]) -> PageStart:
        """Return where the page after a cursor begins, or raise BadCall."""
        with suppress(MalformedMessage, ValueError, TypeError, RecursionError):
            match unpack_message(urlsafe_b64decode(f"{cursor}==")):
                case (0, self._query, row):
                    row = self._plain(Values().conform(self._row)(row), DEPTH)
                    if not self._order:
                        return PageStart(page_input(self._query), (self.size, row))
                    return self._page_start_at([row[place] for place in self._places], False)
                case (1, bytes(digest), bool(is_inclusive), *values) if values:
                    if digest == self._cursor_digest(arguments, len(values)):
                        types = (self._row.items[place] for place in self._places)
                        return self._page_start_at(
                            [*map(self._canonical_value, values, types)], is_inclusive
                        )
        raise BadCall(
            f"{self._query}: {truncated_repr(cursor)} is no cursor of this query, with these "
            "arguments and this order",
            fix="pass the `cursor` of an earlier answer to the same arguments, "
            "or none for the first page",
        )

    def _canonical_value(self, value: Any, type_: ir.Type) -> Any:
        """Convert a value of a boundary to canonical form.

        Text is not checked against its type: it may be cut short, and then matches none of the
        type's choices.
        """
        if isinstance(type_, ir.Plain) and isinstance(value, str):
            inner = type_.of if type_.name == "Optional" else type_
            if isinstance(inner, ir.Plain) and inner.name in ("str", "Address"):
                return value
        return self._plain(Values().conform(with_documents_as_bytes(type_))(value), DEPTH)

    def _page_start_at(self, values: list[Any], is_inclusive: bool) -> PageStart:
        boundary = Boundary(tuple(values), is_inclusive).for_rows_of(len(self._places))
        return PageStart(self._input, (self._order, values[0], boundary))

    def _cursor_digest(self, arguments: Sequence[Any], columns: int) -> bytes:
        """Hash the order and the arguments that a cursor depends on.

        Later columns, and arguments that equal their defaults, are left out.  So an upgrade may add
        those without invalidating cursors.
        """
        given = zip(self._parameters, arguments, strict=False)
        named = sorted(
            (column.name, value) for column, value in given if (value,) != column.default
        )
        compared = [
            (self._row.fields[place], getattr(self._row.items[place], "name", ""))
            for place in self._places[:columns]
        ]
        return blake2b(pack([self._query, self._order, compared, named]), digest_size=6).digest()


def _prefix_upper_bound(value: Any, length: int) -> tuple[Any, bool]:
    """Return the least text above all texts that share the first `length` characters of `value`.

    For example, "abcde" and 2 give `("ac", True)`.  If no such text is shorter than `value`, return
    `(value, False)`.
    """
    for end in range(length, len(value)):
        if isinstance(value, bytes) and value[end - 1] < 0xFF:
            return value[: end - 1] + bytes([value[end - 1] + 1]), True
        if isinstance(value, str) and (code := ord(value[end - 1]) + 1) <= 0x10FFFF:
            return value[: end - 1] + chr(0xE000 if code == 0xD800 else code), True  # no surrogate
    return value, False


def _encode_base64(parts: list[Any]) -> str:
    return urlsafe_b64encode(pack(parts)).decode().rstrip("=")
