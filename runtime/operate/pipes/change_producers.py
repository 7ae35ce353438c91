"""The profile of each database behind Debezium: its position in the log, and what it omits.

All of it is read from Debezium's `source`.  A position knows what it proves about a `Stretch`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple
from zlib import crc32

SourceFields = Mapping[str, Any]
LONGEST_NAME = 500
_SEQUENCE = re.compile(r'\["(\d{1,19})",', re.ASCII)
_BINLOG_FILE = re.compile(r"(.*)\.(\d{1,9})", re.ASCII | re.DOTALL)
_GTID = re.compile(r"(.*[:-])(\d{1,18})", re.ASCII | re.DOTALL)
_INITIAL_MARKS = "true", "first", "last", "first_in_data_collection", "last_in_data_collection"


class Stretch(NamedTuple):
    """A part of a database's log.  The partition has had all its changes from there."""

    database: str
    first: Any
    last: Any
    """Both are positions of one class."""
    commit_time: int
    """The greatest one.  The times of commits need not rise."""
    processing_time: int
    """When Debezium has processed the last change."""

    @staticmethod
    def of_stored(stored: Sequence[Any]) -> Stretch:
        """Return the stretch that a partition's state has as plain tuples."""
        database, first, last, *times = stored
        if isinstance(first[-1], int):
            return Stretch(database, WalPosition(*first), WalPosition(*last), *times)
        first, last = (BinlogPosition(one[0], one[1], one[2], (*one[3],)) for one in (first, last))
        return Stretch(database, first, last, *times)


class WalPosition(NamedTuple):
    """Where PostgreSQL has logged a change.  A number that the record lacks is 0.

    Debezium writes transactions in the order of their commits.  The `lsn` rises only within a
    transaction, and rows of a snapshot or of a `COPY` share one.  So a smaller one proves nothing.
    """

    previous_commit: int
    """The lsn of the last commit before its transaction.  A connector's first one has none."""
    commit_time: int
    transaction: int
    lsn: int

    @property
    def offset(self) -> int:
        """A number that tells two snapshots apart."""
        return self.lsn

    @property
    def order(self) -> tuple[int, ...]:
        """What orders the changes of one key."""
        return self.commit_time, self.lsn

    def just_after(self) -> WalPosition:
        return self._replace(lsn=self.lsn + 1)

    def _shares_transaction(self, other: WalPosition) -> bool:
        return bool(self.transaction) and self[1:3] == other[1:3]

    def _may_follow(self, other: WalPosition) -> bool:
        if self.previous_commit and not self._shares_transaction(other):
            return self[:2] >= other[:2]
        return self.order >= other.order

    def may_extend(self, stretch: Stretch) -> bool:
        """Return whether a change that is not known is unlikely to be a repeat."""
        if not self.previous_commit and self.commit_time > stretch.first.commit_time:
            return True  # times alone do not order the transactions of the stretch
        return self._may_follow(stretch.last)

    def is_within(self, stretch: Stretch) -> bool:
        """Return whether this position is proved to be within a stretch, and before its end."""
        last: WalPosition = stretch.last
        if not (self._may_follow(stretch.first) and 0 < self.commit_time <= stretch.commit_time):
            return False  # after a failover or a restore, later commits may reuse an lsn
        if self._shares_transaction(last):
            return self.lsn < last.lsn
        if self._shares_transaction(stretch.first):
            return True
        has_transactions = self.transaction and last.transaction
        return bool(has_transactions) and 0 < self.previous_commit < last.previous_commit


class BinlogPosition(NamedTuple):
    """Where MySQL or MariaDB has logged a change.  On one server, the `place` gives the order."""

    log: int
    """A hash of the name of the files, and of the server that has made the change."""
    commit_time: int
    """When the statement has begun.  It may have whole seconds only."""
    transaction: int
    """The number in the GTID, or 0."""
    place: tuple[int, ...]
    """The number of the file, the offset of the event, and the row within the event."""

    @property
    def offset(self) -> int:
        """A number that tells two snapshots apart."""
        return (self.place[0] << 32) + self.place[1] % (1 << 32)

    @property
    def order(self) -> tuple[int, ...]:
        """What orders the changes of one key."""
        return self.place

    def just_after(self) -> BinlogPosition:
        return self._replace(place=(*self.place, 0))

    def may_extend(self, stretch: Stretch) -> bool:
        """Return whether a change that is not known is unlikely to be a repeat."""
        last: BinlogPosition = stretch.last
        is_later = self.place >= last.place and self.transaction >= last.transaction
        return self.log == last.log and is_later

    def is_within(self, stretch: Stretch) -> bool:
        """Return whether this position is proved to be within a stretch, and before its end.

        After a failover or a reset of the log, later changes may reuse a place.  They then have a
        greater GTID, or a later time.
        """
        first: BinlogPosition = stretch.first
        last: BinlogPosition = stretch.last
        if self.log != last.log or not 0 < self.commit_time <= stretch.commit_time:
            return False
        if self.transaction == last.transaction != 0 and self.place[0] != last.place[0]:
            return False  # no transaction spans two files of one server
        is_known = first.transaction <= self.transaction <= last.transaction
        # All events of a compressed transaction have one offset, so their rows have no order.
        return is_known and first.place <= self.place and self.place[:2] < last.place[:2]


Position = WalPosition | BinlogPosition


def _wal_position(source: SourceFields) -> Position | None:
    if not (lsn := whole_number(source.get("lsn"))):
        return None
    found = _match(_SEQUENCE.match, source.get("sequence"))
    commit = whole_number(int(found[1])) if found else 0
    return WalPosition(commit, microseconds(source), whole_number(source.get("txId")), lsn)


def _binlog_position(source: SourceFields) -> Position | None:
    file = _match(_BINLOG_FILE.fullmatch, source.get("file"))
    offset = whole_number(source.get("pos"))
    if not (file and offset and type(source.get("row")) is int):
        return None
    gtid = _match(_GTID.fullmatch, source.get("gtid"))
    log = crc32(ascii((file[1], gtid[1] if gtid else source.get("server_id"))).encode())
    place = int(file[2]), offset, whole_number(source["row"])
    return BinlogPosition(log, microseconds(source), int(gtid[2]) if gtid else 0, place)


def _match(match: Callable[[str], re.Match[str] | None], text: object) -> re.Match[str] | None:
    return match(text) if isinstance(text, str) else None


class Producer(NamedTuple):
    """What is known of the records that Debezium writes for one kind of database."""

    position_of: Callable[[SourceFields], Position | None] = lambda source: None
    fields: str = ""
    """The `add.fields` with which `ExtractNewRecordState` keeps the position."""
    omits_old_values: bool = True
    """Whether the database may log only some columns of an old row."""
    has_numeric_bools: bool = False
    """Whether a `BOOLEAN` comes now as a bool, and now as 0 or 1."""
    has_plain_json: bool = False
    """Whether a `JSON` column may come as a string without a logical type."""


UNKNOWN = Producer()
POSTGRESQL = Producer(_wal_position, "op,lsn,txId,sequence,ts_ms,source.ts_ms")
MYSQL = Producer(
    _binlog_position,
    "op,connector,file,pos,row,gtid,snapshot,ts_ms,source.ts_ms",
    omits_old_values=False,
    has_numeric_bools=True,
)
PRODUCERS = {
    "postgresql": POSTGRESQL,
    "mysql": MYSQL,
    "mariadb": MYSQL._replace(has_plain_json=True),
}


def producer_of(source: SourceFields) -> Producer:
    """Return the profile for a `source`.  If it names no connector, its fields decide."""
    if "connector" in source:
        return PRODUCERS.get(str(source["connector"]), UNKNOWN)
    return POSTGRESQL if "lsn" in source else MYSQL if "pos" in source else UNKNOWN


def is_incremental(source: SourceFields) -> bool:
    """Return whether a row that was read is marked as one of an incremental snapshot."""
    return str(source.get("snapshot")).lower() == "incremental"


def is_initial(source: SourceFields, position: Position | None) -> bool:
    """Return whether a row that was read is one of an initial snapshot."""
    if isinstance(position, WalPosition) and position.previous_commit:
        return False  # the connector has gone on from its offset
    if "snapshot" in source:
        return str(source["snapshot"]).lower() in _INITIAL_MARKS
    return isinstance(position, WalPosition) and "sequence" in source  # behind a transformation


def database_name(source: SourceFields) -> str:
    """Return a text that tells the database of a change from others."""
    return f"{source.get('name')!a} {source.get('db')!a}"[:LONGEST_NAME]


def microseconds(times: Mapping[str, Any]) -> int:
    """Return the time in the fields `ts_us` or `ts_ms`, or 0."""
    return whole_number(times.get("ts_us")) or whole_number(
        1_000 * whole_number(times.get("ts_ms"))
    )


def whole_number(value: Any) -> int:
    """Return a positive int of 64 bits, and 0 for any other value."""
    return value if type(value) is int and 0 < value < 2**63 else 0
