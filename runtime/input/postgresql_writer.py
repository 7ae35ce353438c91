"""Writes values as the cells that PostgreSQL's `COPY ... FROM` and `postgresql_reader.py` read."""

import json
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from bloomish import ir
from bloomish.ir.scalars import BY_NAME
from bloomish.runtime.input.json_values import json_shape


def postgresql_text(cell: Any, type_: ir.Type | None) -> str | None:
    """Return the text of a JSON value or a Decimal, or None for NULL.

    A list or a set becomes an array.  Tuples, records, maps, `Any` and `Json` become JSON.
    """
    kind, parts = json_shape(type_)
    name = getattr(type_, "name", "")
    if cell is None:
        return None
    if kind == "optional":
        return postgresql_text(cell, parts[0])
    if _is_array(type_):
        return "{" + ",".join(_format_array_item(item, parts[0]) for item in cell) + "}"
    if kind == "plain" and name not in ("Any", "Json"):
        if isinstance(cell, dict) and [*cell] == ["bytes"]:
            return f"\\x{cell['bytes']}"
        if name == "timedelta":
            return _format_interval(BY_NAME[name].read(cell))
        if name == "datetime":  # SQLite's functions leave out the zone
            moment = datetime.fromisoformat(cell)
            return moment.replace(tzinfo=moment.tzinfo or UTC).isoformat()
        if isinstance(cell, (str, Decimal)):
            return cell if isinstance(cell, str) else f"{cell:f}"
    return json.dumps(cell, ensure_ascii=False, default="{:f}".format)


def _is_array(type_: ir.Type | None) -> bool:
    is_map = isinstance(type_, ir.Lattice) and type_.name == "MapUnion"
    return json_shape(type_)[0] == "list" and not is_map


def _format_array_item(value: Any, type_: ir.Type) -> str:
    text = postgresql_text(value, type_)
    if text is None or _is_array(type_):
        return text or "NULL"
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _format_interval(duration: timedelta) -> str:
    """Return a duration with a sign on each part, which every `IntervalStyle` reads alike."""
    sign = "-" if duration.days < 0 else "+"
    size = abs(duration)
    minutes, seconds = divmod(size.seconds, 60)
    clock = f"{minutes // 60:02}:{minutes % 60:02}:{seconds:02}"
    clock += f".{size.microseconds:06}" * bool(size.microseconds)
    return (f"{sign}{size.days} days " * bool(size.days) + sign + clock).removeprefix("+")
