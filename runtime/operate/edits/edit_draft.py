"""The rows that `bloomish exec` is about to change."""

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b

from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.rollback_hidden_data import ANEW
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import ValueTypeError
from bloomish.programs.serving.records import TableChange
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.framing import pack
from bloomish.runtime.operate.edits.edit_sender import Editor

BY_KEY = 200
"""Up to this many stored rows are read by their keys.  For more, the whole table is read."""
Pair = tuple[Row | None, Row | None]
"""The row of a key before the edit, and after it."""


class EditDraft:
    """The changes so far.  Reading through the draft shows the tables with these changes."""

    def __init__(self, editor: Editor, seconds: float) -> None:
        self.editor = editor
        self.seconds = seconds
        self._service = editor.service
        self.values = editor.source.values()
        self.warnings: list[str] = []
        self._pairs: dict[str, dict[object, Pair]] = {}
        self._anew: dict[str, set[object]] = {}
        """The keys whose rows were deleted and inserted again, in tables with hidden columns."""

    def row_key(self, table: str, row: Sequence[object]) -> object:
        """Return a hashable value that is equal for rows with the same key."""
        return order_key(tuple(row[: self._service.key_size(table)]))

    def convert_cell(self, table: str, place: int, value: object) -> object:
        """Return a value in the form of its column, or raise BloomishError."""
        column = self._service.collections[table].columns[place]
        try:
            return self.values.conform_value(value, column.type)
        except ValueTypeError as misfit:
            raise BloomishError(f"{table}.{column.name}: {misfit}") from None

    def row_with_defaults(self, table: str, cells: Mapping[int, object]) -> Row:
        """Return a row with these cells, and with defaults in its other columns."""
        columns = self._service.collections[table].columns
        if missing := [
            column.name
            for at, column in enumerate(columns)
            if at not in cells and not column.default
        ]:
            raise BloomishError(
                f"a new row of {table} lacks {', '.join(missing)}",
                fix="give a value for each column that has no `Default`",
            )
        return tuple(
            cells[at] if at in cells else self.convert_cell(table, at, column.default[0])
            for at, column in enumerate(columns)
        )

    def place(self, table: str, column: str) -> int:
        """Return the position of a column by name, ignoring case, or raise BloomishError."""
        names = [
            declared_column.name for declared_column in self._service.collections[table].columns
        ]
        similar = [name for name in names if name.lower() == column.lower()]
        name = similar[0] if len(similar) == 1 else column
        return self.editor.source.find_column(table, name)[0]

    # -- reading

    async def rows(self, wanted: Sequence[Selection]) -> list[list[Row]]:
        """Return the rows of some selections after the changes so far."""
        for name, _, _ in wanted:
            below = self._service.base_tables(name) - {name}
            if changed := sorted(below & self._pairs.keys()):
                raise BloomishError(
                    f"{name} depends on {changed[0]}, which an earlier statement changes",
                    fix="read the tables instead, or change the order of the statements",
                )
        asked = [
            selection._replace(limit=None) if selection[0] in self._pairs else selection
            for selection in wanted
        ]
        found = await self.editor.source.rows(asked, self.seconds)
        return [
            self._apply_changes(selection, rows)
            for selection, rows in zip(wanted, found, strict=True)
        ]

    def _apply_changes(self, wanted: Selection, stored: list[Row]) -> list[Row]:
        table = wanted.collection
        if table not in self._pairs:
            return stored
        pairs = self._pairs[table]
        retained = (row for row in stored if self.row_key(table, row) not in pairs)
        return wanted.apply([*retained, *(new for _, new in pairs.values() if new is not None)])

    async def rows_with_keys(
        self, table: str, rows: Sequence[Sequence[object]]
    ) -> dict[object, Row]:
        """Return, by key, the current rows that have the same keys as `rows`."""
        places = range(self._service.key_size(table))
        wanted = [
            Selection(table, tuple(Comparison(at, "==", row[at]) for at in places)) for row in rows
        ]
        wanted = wanted if len(rows) <= BY_KEY else [Selection(table)]
        found = await self.rows(wanted) if wanted else []
        return {self.row_key(table, row): row for found_rows in found for row in found_rows}

    # -- changing

    def remove_rows(self, table: str, rows: Iterable[Row]) -> None:
        """Remove rows that were read."""
        for row in rows:
            pairs = self._pairs.setdefault(table, {})
            key = self.row_key(table, row)
            pairs[key] = pairs.get(key, (row, None))[0], None

    def add(self, table: str, rows: Iterable[Row]) -> None:
        """Add rows whose keys are free.  Raise BloomishError if two have the same key."""
        for row in rows:
            pairs = self._pairs.setdefault(table, {})
            key = self.row_key(table, row)
            old, other = pairs.get(key, (None, None))
            if other is not None and order_key(other) != order_key(row):
                raise duplicate_key_error(table, row, other)
            pairs[key] = old, row

    async def insert(self, table: str, rows: Sequence[Row]) -> None:
        """Add rows.  Raise BloomishError if a different row already has one of their keys."""
        present = await self.rows_with_keys(table, rows)
        for row in rows:
            if order_key(other := present.get(self.row_key(table, row), row)) != order_key(row):
                raise duplicate_key_error(table, row, other)
        pairs = self._pairs.get(table, {})
        keys = (self.row_key(table, row) for row in rows)
        again = {key for key in keys if key not in present and key in pairs and pairs[key][0]}
        if again and await self.editor.hides_columns(table):
            self._anew.setdefault(table, set()).update(again)
        self.add(table, (row for row in rows if self.row_key(table, row) not in present))

    # -- the result

    def old_and_new_rows(self) -> dict[str, list[Pair]]:
        """Return the (old row, new row) pairs of each changed table, sorted by key."""
        found = {
            table: [
                (old, new)
                for key, (old, new) in sorted(pairs.items())
                if order_key(old) != order_key(new) or key in self._anew.get(table, ())
            ]
            for table, pairs in sorted(self._pairs.items())
        }
        return {table: pairs for table, pairs in found.items() if pairs}

    def changes_for_log(self) -> list[TableChange]:
        """Return the changes in the form that the log takes."""
        changes = []
        for table, pairs in self.old_and_new_rows().items():
            anew = self._anew.get(table, ())
            differing = [(old, new) for old, new in pairs if order_key(old) != order_key(new)]
            sides = ([*filter(None, (pair[side] for pair in differing))] for side in (0, 1))
            changes.append(TableChange(table, *sides))
            if rows := [old for old, _ in pairs if old and self.row_key(table, old) in anew]:
                changes.append(TableChange(f"{table} {ANEW}", rows, []))
        return changes

    def fingerprint(self) -> str:
        """Return a short hash of the changes."""
        return blake2b(pack(self.changes_for_log()), digest_size=6).hexdigest()


def change_summary(table: str, pairs: Sequence[Pair]) -> str:
    """Return a text that says how many rows of a table are added, changed and removed."""
    verbs = ["inserted" if not old else "updated" if new else "deleted" for old, new in pairs]
    counts = (
        f"{pluralize(verbs.count(verb), 'row')} {verb}"
        for verb in ("inserted", "updated", "deleted")
        if verb in verbs
    )
    return f"{table}: {', '.join(counts)}"


def duplicate_key_error(table: str, row: Row, other: Row) -> BloomishError:
    """Return the error for two rows with one key."""
    return BloomishError(
        f"{row_text(table, row)} has the same key as {row_text(table, other)}",
        fix="a key has one row; `UPDATE` and `<+-` change it",
    )
