"""`use`, which embeds another program under a name."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, NoReturn, overload

from bloomish import ir
from bloomish.ir.embedding import rename_clashing_columns
from bloomish.notation import class_body_scope
from bloomish.notation import column_types as columns_
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail, span_of_frame, user_frame

Columns = Mapping[str, tuple[ir.Column, ...]]


class Embedding:
    """`inner = use(Other)`: another program's collections, as `inner.put`.

    `inner.mine = table(...)` declares one more collection under that path.
    """

    __slots__ = (
        "_added", "_columns", "_contents", "_name", "_outer", "_programs", "_roles", "_root",
        "_span",
    )  # fmt: skip

    def __init__(
        self,
        programs: tuple[type[Any], ...],
        span: ir.Span,
        roles: Mapping[str, str],
        columns: Columns,
    ) -> None:
        self._programs = programs
        self._span = span
        self._roles = roles
        self._columns = columns
        self._name = ""
        self._contents: ir.Program | None = None
        self._outer: Embedding | None = None
        self._root: class_body_scope.Scope | None = None
        self._added: dict[str, Collection] = {}

    def _nested_in_outer(self, outer: Embedding) -> Embedding:
        """Return this embedding as seen from one level further out, under the path of `outer`."""
        inner = Embedding(self._programs, self._span, self._roles, self._columns)
        inner._name = self._name
        inner._outer = outer
        inner._root = outer._root
        inner._added = self._added
        return inner

    @property
    def _path(self) -> tuple[str, ...]:
        return (*(self._outer._path if self._outer is not None else ()), self._name)

    @property
    def _program_names_text(self) -> str:
        return _program_list_text(self._programs)

    def __repr__(self) -> str:
        return f"{self._name or '?'} = use({self._program_names_text})"

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if not self._name:
            fail(
                "USE08",
                "this embedded program has no name yet",
                "assign it first: `inner = use(Other)`",
            )
        declared = self._find_member(name)
        if isinstance(declared, Collection):
            path = self._path[:-1] if name in self._added else (*self._path, *declared._path)
            columns = tuple(
                new for old in declared.columns for new in self._replacement_columns(old)
            )
            data = replace(declared._data, columns=columns)
            return Collection(data, declared._declared, path, self._root, declared._lattices)
        if isinstance(declared, Embedding):
            return declared._nested_in_outer(self)
        names = [
            *self._added,
            *(name for program_class in self._programs for name in declared_names(program_class)),
        ]
        known = ", ".join(f"`{known}`" for known in names) or "none"
        fail(
            "USE04",
            f"`{self._program_names_text}`, used as `{self._name}`, has no collection `{name}`",
            f"it has {known}",
        )

    def _find_member(self, name: str) -> object:
        """Return what is declared under a name: a collection or an embedded program."""
        if name in self._added:
            return self._added[name]
        bodies = [vars(cls) for program in self._programs for cls in program.__mro__]
        for body in bodies:
            if name in body:
                return body[name]
        return collection_named(name, bodies)

    def _replacement_columns(self, column: ir.Column) -> tuple[ir.Column, ...]:
        new = self._columns.get(column.name)
        return (
            (column,)
            if new is None
            else tuple(replace(new_column, key=column.key) for new_column in new)
        )

    def __setattr__(self, name: str, value: Any) -> None:
        """Declare one more collection under the path."""
        if name.startswith("_"):
            object.__setattr__(self, name, value)
            return
        here = class_body_scope.current_scope()
        if here is None or here is not self._root or self._outer is not None:
            fail(
                "USE11",
                f"`{self._name}.{name}` is declared outside the class that embeds `{self._name}`",
                "declare it in that class, or under a name of its own",
            )
        if not isinstance(value, Collection) or value._root is not None:
            fail(
                "USE11",
                f"`{self._name}.{name}` is not given a new collection",
                f"declare one: `{self._name}.{name} = table(...)`",
            )
        if self._find_member(name) is not None:
            fail(
                "USE11",
                f"`{self._program_names_text}`, used as `{self._name}`, has a collection `{name}` "
                "already",
                "take another name",
            )
        value._data = replace(value._data, name=value._data.name or f"{self._name}.{name}")
        value._root = here
        self._added[name] = value
        here.statements.declared += (value, *value._name_parts(here))

    def __call__(self, *args: Any, **kwargs: Any) -> NoReturn:
        fail(
            "USE08",
            f"`{self._name}` is an embedded program, not a collection",
            f"name one of its collections: `{self._name}.put`",
        )


def collection_named(name: str, bodies: Iterable[Mapping[str, object]]) -> Collection | None:
    """Find a collection by the name that `named` has given it, as a printed program does."""
    values = (value for body in bodies for value in body.values())
    return next((one for one in values if isinstance(one, Collection) and one.name == name), None)


def declared_names(program: type[Any]) -> list[str]:
    """Return the names of a program's collections and embedded programs, inherited ones too."""
    found: dict[str, None] = {}
    for cls in reversed(program.__mro__):
        for name, value in vars(cls).items():
            if isinstance(value, (Collection, Embedding)):
                found[name] = None
    return list(found)


@overload
def use[P: type[Any]](program: P) -> P: ...
@overload
# Typed as Any: the collections differ from the declared ones.
def use(*programs: type[Any], **replaced: Any) -> Any: ...
def use(*programs: type[Any], **replaced: Any) -> Any:
    """Embed another program under a name: `inner = use(Other)`, then `inner.put`.

    `use(Replicated, replica="server")` lists the nodes of the role `server` wherever Replicated
    speaks of the role `replica`. `use(Keeper, part={"job": str})` puts typed columns in place of
    the column `part`, into which `Keeper` never looks. Several programs may be embedded under one
    name. The declarations that they have in common are then there only once. `use()` is a name for
    collections of your own.
    """
    for program_class in programs:
        if not hasattr(program_class, "_bloomish_scope"):
            fail(
                "USE06",
                f"`use({getattr(program_class, '__name__', program_class)!s})`: this is not a "
                "Program class",
                "embed a class that inherits from Program",
            )
    roles = {name: role for name, role in replaced.items() if isinstance(role, str)}
    columns = {
        name: tuple(columns_.parse_column(column, type_) for column, type_ in types.items())
        for name, types in replaced.items()
        if isinstance(types, dict)
    }
    for name in replaced:
        _check_replaced(programs, name, roles.get(name), columns.get(name, ()))
    return Embedding(programs, span_of_frame(user_frame()), roles, columns)


def _program_list_text(programs: tuple[type[Any], ...]) -> str:
    return ", ".join(program.__name__ for program in programs) or "use()"


def _check_replaced(
    programs: tuple[type[Any], ...], name: str, role: str | None, columns: tuple[ir.Column, ...]
) -> None:
    """Refuse to replace a role or a column if no program has it, or the new one does not fit."""
    collections = [collection for program in programs for collection in program.ir.collections]
    roles = {collection.role for collection in collections if collection.kind == "roster"}
    free = {
        column.name
        for collection in collections
        for column in collection.columns
        if column.type == ir.Plain("Any")
    }
    if name not in (free if role is None else roles):
        listed = ", ".join(f"`{role_name}`" for role_name in sorted(roles | free)) or "none"
        fail(
            "USE10",
            f"{_program_list_text(programs)} has no role or column `{name}` that can be replaced",
            f"it has {listed}; a role is replaced by a role's name, a column of type Any by "
            'columns: `{"key": str}`',
        )
    for column in columns:
        if any(rename_clashing_columns([column], program.ir) != (column,) for program in programs):
            fail(
                "USE10",
                f"`{column.name}` cannot replace the column `{name}` of "
                f"{_program_list_text(programs)}",
                "take a name that this program does not use itself",
            )
        if isinstance(column.type, ir.Lattice) and not all(
            _could_merge_rows(collection, name) for collection in collections
        ):
            fail(
                "USE10",
                f"the lattice `{column.name}` cannot replace the column `{name}` of "
                f"{_program_list_text(programs)}, because other columns there are neither key nor "
                "lattice",
                "declare all other columns as `Key` in the embedded program, or take a plain type",
            )


def _could_merge_rows(collection: ir.Collection, name: str) -> bool:
    """Return whether rows could merge if this column held a lattice."""
    names = {column.name for column in collection.columns}
    return name not in names or all(
        column.key != (column.name == name) for column in collection.columns
    )
