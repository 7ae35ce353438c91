"""The rows of a running node or of a stopped store, by the names that the user wrote."""

from collections.abc import Awaitable, Callable, Container, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import SERVING, Written
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import SIZE, Comparison, Selection
from bloomish.runtime.inspect.query.pending_writes import (
    UNLOGGED,
    apply_pending_writes,
    base_selection,
    pending_key_selection,
    tables_of_free_operations,
)
from bloomish.runtime.inspect.query.view_evaluation import ViewPlan
from bloomish.targets.program_loading import Target
from bloomish.targets.python_reference_lookup import find_external

Read = Callable[[Sequence[Selection]], Awaitable[list[list[Row]]]]
"""Returns the rows of several selections at one moment, each in value order."""
SPARE = 1_000
"""A selection with a limit fetches this many extra rows, because pending writes may delete some.
If there are more pending writes, it asks again.
"""


@dataclass(frozen=True)
class RowSource:
    """A program, and the rows of its collections.  For a service, `program` is as it was written.

    `read` can select from the collections that are `held`.  All others are computed from these.
    `given` returns the user's Python functions, and is called only if some are needed.
    """

    program: ir.Program
    node: str
    read: Read
    held: Container[str]
    given: Callable[[], Externals] = Externals
    rosters: Mapping[str, Sequence[str]] = field(default_factory=dict)
    remote: RemoteNode | None = None
    """The node, if it runs."""

    @staticmethod
    async def of_node(node: RemoteNode, given: Callable[[], Externals] = Externals) -> RowSource:
        """Return the rows of a running node, with the program that it runs."""
        program = from_json(await node.program_text())
        values = Values(program.lattices)
        known = node.collections

        async def read(selections: Sequence[Selection]) -> list[list[Row]]:
            found = await node.selected(selections)
            for name, _, _ in selections:
                if node.collections.get(name) != known[name]:
                    raise BloomishError(
                        f"a new version of the program has changed {name}", fix="connect anew"
                    )
            return [
                _conform_rows(rows, known[selection.collection].columns, values)
                for selection, rows in zip(selections, found, strict=True)
            ]

        roles = {
            collection.role: Selection(collection.name)
            for collection in program.collections
            if collection.role
        }
        found = await read([*roles.values()]) if roles else []
        rosters = {
            role: [str(row[0]) for row in rows] for role, rows in zip(roles, found, strict=True)
        }
        return RowSource(program, node.address, read, known, given, rosters, node)

    @cached_property
    def collections(self) -> dict[str, ir.Collection]:
        """The collections of the program, by name."""
        return {collection.name: collection for collection in self.program.collections}

    def find_collection(self, name: str) -> ir.Collection:
        """Return a collection, or raise BloomishError."""
        if name not in self.collections:
            known = ", ".join(collection.name for collection in self.user_collections()) or "none"
            raise BloomishError(f"{self.program.name} has no collection {name!r}; it has: {known}")
        return self.collections[name]

    def user_collections(self) -> list[ir.Collection]:
        """Return the user's collections: none of embedded protocols, or of a service's calls."""
        if service := self._service:
            return [
                collection
                for collection in self.program.collections
                if collection.kind in ("table", "const")
                or (collection.name in service.views and "." not in collection.name)
            ]
        inner = tuple(f"{guard.scope}." for guard in self.program.guards)
        return [
            collection
            for collection in self.program.collections
            if not collection.name.startswith(inner)
        ]

    @cached_property
    def externals(self) -> Externals:
        """The Python functions and lattices of the program."""
        return self._program_externals(self.program)

    def _program_externals(self, program: ir.Program) -> Externals:
        """Return the Python functions and lattices that a program needs.

        bloomish's own functions are imported by their paths.  The user's functions must come from
        `given`, so that a node or a file cannot choose which code is imported.
        """

        def find(declared: ir.FunctionDecl | ir.LatticeDecl) -> Any:
            if declared.path.startswith(("bloomish.programs.", "bloomish.readers.")):
                return find_external(declared)
            given = self.given()
            found = {**given.lattices, **given.functions}.get(declared.name)
            if found is None:
                raise BloomishError(
                    f"this needs the Python code of `{declared.name}` ({declared.path})",
                    fix="name the program with `--cluster FILE` or `--program TARGET`",
                )
            return found

        return Externals(
            {function.name: find(function) for function in program.functions},
            {lattice.name: find(lattice) for lattice in program.lattices},
        )

    # -- rows

    async def select(
        self, collection: str, where: Mapping[str, object] | None = None, limit: int | None = None
    ) -> list[Row]:
        """Return the first rows that have these values in these columns, in value order."""
        tests = (
            self.make_comparison(collection, name, "==", value)
            for name, value in (where or {}).items()
        )
        self.find_collection(collection)
        (rows,) = await self.rows([Selection(collection, tuple(tests), limit)])
        return rows

    def make_comparison(self, collection: str, column: str, op: str, value: object) -> Comparison:
        """Return the comparison of a column with a value, or raise BloomishError."""
        place, declared = self.find_column(collection, column)
        try:
            return Comparison(
                place, op, Values(self.program.lattices).conform_value(value, declared.type)
            )
        except ValueTypeError as misfit:
            raise BloomishError(f"{collection}.{column}: {misfit}") from None

    def find_column(self, collection: str, name: str) -> tuple[int, ir.Column]:
        """Return a column with its number, or raise BloomishError."""
        columns = self.find_collection(collection).columns
        for place, column in enumerate(columns):
            if column.name == name:
                return place, column
        known = ", ".join(column.name for column in columns)
        raise BloomishError(f"{collection} has no column {name!r}; it has: {known}")

    async def rows(
        self, wanted: Sequence[Selection], seconds: float | None = None
    ) -> list[list[Row]]:
        """Return the rows of several selections at one moment, each in value order.

        Raise BloomishError if views take more than `seconds` to compute.
        """
        direct = [selection for selection in wanted if self.is_materialized(selection.collection)]
        others = [
            selection for selection in wanted if not self.is_materialized(selection.collection)
        ]
        if not others:
            return await self._stored_rows(direct)
        views = ViewPlan(self.program, others, self.is_materialized)
        found = await self._stored_rows([*direct, *views.needed])
        below = found[len(direct) :]
        computed = iter(
            views.compute_rows(below, self._program_externals, self.node, self.rosters, seconds)
        )
        held = iter(found)
        return [
            next(held if self.is_materialized(selection.collection) else computed)
            for selection in wanted
        ]

    async def count(self, name: str) -> int | None:
        """Return the number of rows that a running node holds; None if it cannot count them."""
        node = self.remote
        service = self._service
        if node is None or not self.is_materialized(name):
            return None
        asked = [Selection(SIZE + self._stored_name(name))]
        writes = list[Any]()
        if service is not None and name in self._pending_tables:
            (writes,) = await self.read([UNLOGGED])
            if (of_keys := pending_key_selection(service, name, writes)) is None:
                return None
            asked += (of_keys, UNLOGGED)
        ((size,),), *more = await node.selected(asked)
        assert isinstance(size, int)
        if service is None or not more:
            return size
        # Ignore pending writes that arrived later, because their keys were not fetched.  The result
        # is still a state that the replica had.
        base = _conform_rows(more[0], self.collections[name].columns, self.values())
        known = {write[0] for write in writes}
        earlier = [write for write in more[1] if write[0] in known]
        return (
            size - len(base) + len(apply_pending_writes(service, name, base, earlier, self.values))
        )

    @cached_property
    def _service(self) -> Written | None:
        return Written(self.program) if self.program.service is not None else None

    @cached_property
    def _pending_tables(self) -> set[str]:
        """The tables that may have pending writes."""
        return tables_of_free_operations(self._service) if self._service else set()

    def is_materialized(self, name: str) -> bool:
        """Return whether a collection's rows can be read directly, and need not be computed."""
        return self._stored_name(name) in self.held

    def _stored_name(self, name: str) -> str:
        """Return the name under which a node would keep a collection."""
        service = self._service
        if service is None or name in service.tables:
            return name
        if self.collections[name].kind == "input":
            return ""  # an input has rows only while a call runs
        is_base = service.base_tables(name).isdisjoint(self._pending_tables)
        return name if is_base else f"{SERVING}.view.{name}"

    async def _stored_rows(
        self, wanted: Sequence[Selection], spare: int = SPARE
    ) -> list[list[Row]]:
        service = self._service
        pending = self._pending_tables
        asked = [
            selection._replace(collection=self._stored_name(selection.collection))
            for selection in wanted
        ]
        if service is None or pending.isdisjoint(selection.collection for selection in asked):
            return await self.read(asked)
        *found, unlogged = await self.read(
            [
                *(
                    base_selection(service, selection, spare)
                    if selection.collection in pending
                    else selection
                    for selection in asked
                ),
                UNLOGGED,
            ]
        )
        if len(unlogged) > spare and any(selection.limit is not None for selection in asked):
            return await self._stored_rows(wanted, 2 * len(unlogged))
        return [
            selection.apply(
                apply_pending_writes(service, selection.collection, rows, unlogged, self.values)
            )
            if selection.collection in pending
            else rows
            for selection, rows in zip(asked, found, strict=True)
        ]

    def values(self) -> Values:
        """Return the `Values` that handles the program's types, including its own lattices."""
        lattices = self._program_externals(replace(self.program, functions=())).lattices
        return Values(self.program.lattices, lattices)


def target_externals(target: Target, name: str) -> Externals:
    """Return the Python code of the program with this name, or else that of the whole target."""
    named = [
        compiled for compiled in target.programs if compiled.program.name == name
    ] or target.programs
    return Externals(
        {key: found for compiled in named for key, found in compiled.externals.functions.items()},
        {key: found for compiled in named for key, found in compiled.externals.lattices.items()},
    )


def _conform_rows(rows: list[Row], columns: Sequence[ir.Column], values: Values) -> list[Row]:
    """Convert rows from the wire to their column types, which restores sets, for example."""
    if all(isinstance(column.type, ir.Plain) for column in columns):
        return rows
    forms = [values.conform(column.type) for column in columns]
    return [tuple(form(cell) for form, cell in zip(forms, row, strict=True)) for row in rows]
