"""Tell a row that has grown from a row that was taken back."""

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from bloomish import ir
from bloomish.lattices.values import Values


def retracted_rows[Row: Sequence[Any]](
    collection: ir.Collection, values: Values, removed: Collection[Row], added: Iterable[Row]
) -> list[Row]:
    """Return the `removed` rows, but none that an `added` row replaces by greater lattice values.

    If `fans("tea", {"bo"})` becomes `fans("tea", {"bo", "cy"})`, nothing was taken back.
    """
    lattices = {
        place: column.type
        for place, column in enumerate(collection.columns)
        if isinstance(column.type, ir.Lattice)
    }
    if not (lattices and removed):
        return [*removed]

    def plain_part(row: Row) -> str:
        return repr([value for place, value in enumerate(row) if place not in lattices])

    successors = {plain_part(row): row for row in added}

    def has_grown(old: Row) -> bool:
        new = successors.get(plain_part(old))
        return new is not None and all(
            values.lattice_operations(type_).leq(
                values.conform_value(old[place], type_), values.conform_value(new[place], type_)
            )
            for place, type_ in lattices.items()
        )

    return [row for row in removed if not has_grown(row)]
