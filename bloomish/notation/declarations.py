"""The declarations of a program: `table`, `scratch`, `channel` and the other collections."""

from typing import Any

from bloomish import ir
from bloomish.ir.text import type_text
from bloomish.notation import column_types as columns_
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame


def _declare_collection(
    kind: ir.Kind, args: tuple[Any, ...], columns: dict[str, Any], **options: Any
) -> Collection:
    frame = user_frame()
    if args:
        fail(
            "COL09",
            f"`{kind}` takes its columns by keyword",
            f"give each column a name and a type: `{kind}(key=Key(str), value=int)`",
        )
    if isinstance(columns.get("durable"), bool):  # otherwise `durable` is the name of a column
        if kind not in ("table", "channel"):
            fail(
                "DEC11",
                f"a {kind} cannot be durable",
                "make it a table; only tables keep their rows",
            )
        options["durable"] = columns.pop("durable")
    if isinstance(columns.get("fifo"), bool):
        if kind != "channel":
            fail("DEC14", f"a {kind} cannot be FIFO", "leave out `fifo`; it is for a channel")
        if columns.pop("fifo"):
            if not options.setdefault("durable", True):
                fail("DEC14", "a FIFO channel is always durable", "leave out `durable=False`")
            options["fifo"] = True
    if isinstance(columns.get("final"), bool):
        if kind != "output":
            fail("DEC13", f"a {kind} cannot be final", "leave out `final`; it is for an output")
        options["final"] = columns.pop("final")
    if isinstance(columns.get("sink"), bool):
        if kind != "output":
            fail("DEC13", f"a {kind} cannot have a sink", "leave out `sink`; it is for an output")
        if columns.pop("sink"):
            if not options.setdefault("final", True):
                fail("DEC13", "an output for a sink is always final", "leave out `final=False`")
            options["sink"] = True
    if kind == "table" and isinstance(columns.get("renamed"), str):
        options["was"] = columns.pop("renamed")
    if isinstance(columns.get("skip_failing"), bool):
        if kind not in ("output", "table", "channel"):
            fail(
                "DEC13",
                f"a {kind} cannot skip failing groups",
                "give `skip_failing` to the output, table or channel that gets the results",
            )
        options["skip_failing"] = columns.pop("skip_failing")
    if isinstance(columns.get("upsert"), str):
        options["upsert"] = tuple(columns.pop("upsert").replace(",", " ").split())
    if isinstance(columns.get("delete_if"), str):
        options["delete_if"] = columns.pop("delete_if")
    declared = columns_.parse_columns(columns)
    if "upsert" in options or "delete_if" in options:
        _check_upsert(declared, options)
    if options.get("sink") and any(isinstance(column.type, ir.Lattice) for column in declared):
        fail(
            "DEC13",
            "an output for a sink cannot have a lattice column, because such a value may grow",
            "give the column a plain type, such as `int` for a `Max(int)`",
        )
    lattices = frozenset(
        lattice for written in columns.values() for lattice in columns_.lattice_classes(written)
    )
    data = ir.Collection(
        "", kind, declared, doc=trailing_comment(frame), span=span_of_frame(frame), **options
    )
    return Collection(data, lattices=lattices)


def _check_upsert(columns: tuple[ir.Column, ...], options: dict[str, Any]) -> None:
    types = {column.name: column.type for column in columns}
    key = options.get("upsert", ())
    example = 'write `output(item=str, count=int, sink=True, upsert="item")`'
    if not (options.get("sink") and key):
        fail("DEC13", "only an output for a sink, with a key in `upsert`, replaces rows", example)
    if any(column.key for column in columns):
        fail("DEC13", "`upsert` names the key, so no column may be a `Key`", example)
    if not types.keys() >= {*key} or len({*key}) < len(key):
        fail("DEC13", f"`upsert` must name columns, each once: {', '.join(types)}", example)
    flag = options.get("delete_if")
    if flag is not None and (types.get(flag) != ir.Plain("bool") or flag in key):
        fail(
            "DEC13",
            "`delete_if` must name a column of type bool outside the key",
            'write `output(item=str, gone=bool, sink=True, upsert="item", delete_if="gone")`',
        )


def table(*args: Any, **columns: Any) -> Collection:
    """Declare rows that stay until a rule deletes them; `durable=True` keeps them on disk.

    `renamed="old"` takes over the rows of the table that had this name.
    """
    return _declare_collection("table", args, columns)


def scratch(*args: Any, **columns: Any) -> Collection:
    """Declare a view: the rows that its rules derive in this tick."""
    return _declare_collection("scratch", args, columns)


def channel(*args: Any, **columns: Any) -> Collection:
    """Declare messages; the first column, an Address, names the node that gets the row.

    Messages may get lost.  With `durable=True`, each one arrives exactly once, even after crashes.
    With `fifo=True`, the messages of each sender also arrive in the order in which it sent them.
    """
    first_name = next(iter(columns), "")
    if columns.get(first_name) is columns_.Address:
        if any(isinstance(written, columns_.Key) for written in columns.values()):
            columns[first_name] = columns_.Key(columns_.Address)  # each receiver has its own rows
    collection = _declare_collection("channel", args, columns)
    first = collection.columns[0]
    if first.type != ir.Plain("Address"):
        fail(
            "NET01",
            "the first column of a channel must be the Address of the receiver, but "
            f"`{first.name}` is {type_text(first.type)}",
            f"write `channel(to=Address, {first.name}=...)`",
        )
    return collection


def input(*args: Any, **columns: Any) -> Collection:
    """Declare rows that clients insert; they are there for one tick."""
    return _declare_collection("input", args, columns)


def output(*args: Any, **columns: Any) -> Collection:
    """Declare rows that clients read: events, or a live view with its additions and removals.

    With `final=True`, a view shows only rows that are never taken back.  With `sink=True`, the
    node also numbers these rows, and keeps each until `bloomish sink` has stored it.

    With `upsert="item"`, a result replaces the stored row with the same `item`.  With
    `delete_if="gone"`, a result whose `gone` is true deletes that row.  With `skip_failing=True`, a
    window closes without the groups on which its rule fails, and a node stays healthy if its rule
    fails on a change of a change log.
    """
    return _declare_collection("output", args, columns)


def const(*args: Any, **columns: Any) -> Collection:
    """Declare facts that never change."""
    return _declare_collection("const", args, columns)


def invariant(*args: Any, **columns: Any) -> Collection:
    """Declare what must never happen: every row is a violation."""
    return _declare_collection("invariant", args, columns)


def eventually(*args: Any, **columns: Any) -> Collection:
    """Declare what must happen: if there is no row at the end of a run, that is a violation."""
    return _declare_collection("eventually", args, columns)


def periodic(seconds: Any = None, **columns: Any) -> Collection:
    """Declare a timer that gives one row, its firing number, every `seconds` seconds."""
    if columns:
        fail("DEC12", "`periodic` has one column, its firing number", "write `periodic(0.5)`")
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not 0 < seconds < 1e9:
        fail(
            "DEC12",
            f"`periodic({seconds!r})`: this is not an interval",
            "write the interval in seconds: `periodic(0.5)`",
        )
    return _declare_collection("periodic", (), {"number": int}, period=float(seconds))


def roster(role: Any = None, **columns: Any) -> Collection:
    """Declare the addresses of the nodes that run a role; they are fixed when a cluster starts."""
    if columns or not isinstance(role, str) or not role.isidentifier():
        fail(
            "NET04",
            f"`roster({role!r})`: this is not the name of a role",
            'write `roster("server")`',
        )
    return _declare_collection("roster", (), {"address": columns_.Address}, role=role)
