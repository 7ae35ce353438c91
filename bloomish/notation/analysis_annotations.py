"""What a program promises and the analyzer cannot see: `protocol`, `assume` and `converged`.

`protocol` names what guards the program's points of order, such as ballots or stable
storage.  `assume` states a dependency that the analyzer may use; exploration tests it.  It also
says which tables are copies, and which messages form a transaction.
`converged` states that replicas agree; the simulator and the explorer test it.  `ghost` names
the collections that only serve such tests.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Literal

from bloomish import ir
from bloomish.checks.change_log_lookup import OPERATION, SEQUENCE
from bloomish.checks.watermark_lookup import is_time_type
from bloomish.notation import class_body_scope
from bloomish.notation.class_body_records import StatedAnnotation
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail, span_of_frame, user_frame

KINDS = ("fd", "sealed", "injective", "ends", "changes")
OF_EFFECTS = ("decides", "optional")
OF_TABLES = ("copies", "varies", *OF_EFFECTS, "forgets", "unread")
OF_MESSAGES = ("together", "apart", "lossy", "unordered", "idempotent", "bounded")
OF_INPUTS = ("finite", "endless")


def protocol(
    by: Any = (),
    ordered: Any = (),
    regained: Any = (),
    sealed: Any = None,
    path: str = "",
    extensible: Any = (),
) -> None:
    """Declare that this program is a protocol, whose points of order are guarded.

    `by` says what guards them, such as "ballot order".  `ordered` names collections that are
    a decided log.  `regained` names collections whose last rows a node gets again from others if
    a crash loses them.  `sealed={rows: complete}` says when `rows` are complete: as soon as
    `complete` has a row that agrees with them in the columns that both have.  `path` limits the
    promise to the collections under a `use` name.  `extensible` names collections to which the
    rules of any program may add rows, without breaking the promise.
    """
    inside = class_body_scope.require_scope("`protocol`")
    guards = (by,) if isinstance(by, str) else tuple(by)
    if not guards or not all(isinstance(guard, str) and guard.strip() for guard in guards):
        fail(
            "PRO01",
            "`protocol` does not say what guards the order",
            'write `protocol(by="ballot order")`, or several: `by=("ballot order", "quorum")`',
        )
    logs = _as_collection_tuple("ordered", ordered, "the decided log")
    others = _as_collection_tuple("regained", regained, "a collection")
    open_ = _as_collection_tuple("extensible", extensible, "a collection")
    pairs = _sealed_pairs(sealed)
    names = tuple((rows.name, complete.name) for rows, complete in pairs)
    span = span_of_frame(user_frame())
    guard = ir.Guard(
        path,
        guards,
        tuple(log.name for log in logs),
        tuple(other.name for other in others),
        names,
        span,
        tuple(collection.name for collection in open_),
    )
    uses = frozenset(
        (*logs, *others, *open_, *(collection for pair in pairs for collection in pair))
    )
    inside.statements.boundaries.append(StatedAnnotation(guard, uses, span))


def _as_collection_tuple(parameter: str, given: Any, wanted: str) -> tuple[Collection, ...]:
    """Return the argument `given`, which is one collection or several, as a tuple."""
    several = (given,) if isinstance(given, (Collection, str)) else tuple(given)
    for collection in several:
        if not isinstance(collection, Collection):
            fail(
                "PRO02",
                f"`{parameter}={collection!r}` is not a collection",
                f"name {wanted}: `{parameter}=log`",
            )
        collection._require_name()
    return several


def _sealed_pairs(sealed: Any) -> tuple[tuple[Collection, Collection], ...]:
    """Return the pairs of `sealed={rows: complete}`; refuse columns that `rows` does not have."""
    if sealed is None:
        return ()
    pairs: tuple[tuple[Any, Any], ...] = ((sealed, None),)
    if isinstance(sealed, Mapping):
        pairs = tuple(sealed.items())
    for rows, complete in pairs:
        if not (isinstance(rows, Collection) and isinstance(complete, Collection)):
            fail(
                "PRO02",
                f"`sealed={sealed!r}` does not map a collection to a collection",
                "name the rows, and the collection that says when they are complete: "
                "`sealed={rows: complete}`",
            )
        rows._require_name()
        complete._require_name()
        known = {column.name for column in rows.columns}
        for column in complete.columns:
            if column.name not in known:
                fail(
                    "PRO03",
                    f"`{complete.name}` has the column `{column.name}`, but `{rows.name}` has not",
                    f"give `{complete.name}` only columns that `{rows.name}` has too",
                )
    return pairs


def assume(
    kind: Any,
    collection: Any,
    key: Any = (),
    value: Any = (),
    *more: Any,
    below: str = "",
    reason: str = "",
    per: Any = None,
) -> None:
    """State what the rules do not say: a dependency of the data, or what the author means.

    - `assume("copies", owners, ...)`: the nodes of the role must agree on these tables, as if they
      were one node.  `assume("varies", inbox, ...)` says that each node may hold its own rows.
    - `assume("together", debit, credit, ...)`: the messages that one row causes on these channels
      take effect at all their nodes, or at none.  `assume("apart", ...)` says that they need not.
      With `per="order"`, there is one transaction for each value of that column.
    - `assume("decides", balance, ...)`: a node refuses its part of a transaction unless the part
      changes one of these tables, outputs or channels, whatever else it changes.
      `assume("optional", members, ...)` says that a transaction commits without that change, too.
    - `assume("lossy", beat, ...)`: rows of these channels may be lost, but stay in order.
    - `assume("unordered", put, drop, ...)`: rows of these channels may take effect in any order.
    - `assume("idempotent", retry, ...)`: a second copy of a row changes nothing, so a sender need
      not keep each retry for a node that is down.
    - `assume("bounded", news, ...)`: a node that is down may miss the rows of these channels, if it
      would only show them.
    - `assume("forgets", cache, ...)`: these tables are empty after each start.  A coordinated
      program keeps the rows of all others.  For a channel into a log, the line lets a client's
      restart lose the rows that the log does not have yet.
    - `assume("unread", clicks, ...)`: no client reads these tables, so windows may keep partial
      results instead of their rows.
    - `assume("finite", line, ...)`: the clients end these inputs, so rules may wait for that end.
      `assume("endless", like, ...)` says that they never do, so rules take the rows so far.
    - `assume("accepted", got, reason="a read may be stale")`: this output may depend on the order
      of arrival.  Its verdict is `accepted`, and no plan inserts an order for it.
    - `assume("fd", put, key="request", value="client value")`: the key determines the value.
    - `assume("injective", ...)`: also, each value belongs to one key only.
    - `assume("sealed", item, key="batch")`: a rule that reads a batch finds all of its rows.
    - `assume("ends", closed, key="day")`: a row of this input says that the client has no more
      rows for the day.
    - `assume("ends", watermark, below="time")`: a row of this input says that the client has no
      more rows with a smaller `time`, in any input that has such a column.
    - `assume("changes", customer, key="id")`: this input is a change log of rows with this key.
      It has the columns `op=str` and `sequence=int`.  Changes of one time apply in that sequence.
    """
    inside = class_body_scope.require_scope("`assume`")
    if per is not None and kind != "together":
        fail("PRO05", '`per` belongs to `assume("together", ...)`', "leave it out")
    if kind == "accepted":
        has_more = bool(more or below) or not (_is_omitted(key) and _is_omitted(value))
        intent = _make_acceptance(collection, reason, has_more)
        uses = frozenset({collection})
        inside.statements.boundaries.append(StatedAnnotation(intent, uses, intent.span))
        return
    if reason and kind in (*KINDS, *OF_TABLES, *OF_MESSAGES, *OF_INPUTS):
        fail("PRO05", f"`assume({kind!r}, ...)` takes no reason", "write the reason as a comment")
    if kind in (*OF_TABLES, *OF_MESSAGES, *OF_INPUTS):
        named = [
            collection,
            *(argument for argument in (key, value) if not _is_omitted(argument)),
            *more,
        ]
        intent = _make_intent(kind, named, below)
        if per is not None:
            intent = replace(intent, per=_shared_columns(named, per))
        inside.statements.boundaries.append(StatedAnnotation(intent, frozenset(named), intent.span))
        return
    if more:
        fail(
            "PRO05",
            f"`assume({kind!r}, ...)` has too many arguments",
            'write several columns as one text: `key="a b"`',
        )
    if kind not in KINDS:
        fail(
            "PRO04",
            f"`assume({kind!r}, ...)`: there is no such assumption",
            'write "fd" (the key determines the value), "sealed" (complete for each key), '
            '"injective" (one value for each key, and one key for each value) or "ends" (the '
            'client has no more rows of the key); or "changes", "copies", "varies", "together", '
            '"apart", "decides", "optional", "lossy", "unordered", "idempotent", "bounded", '
            '"forgets", "unread", "finite", "endless" or "accepted"',
        )
    if not isinstance(collection, Collection):
        fail(
            "PRO02",
            f"`{collection!r}` is not a collection",
            f'write `assume("{kind}", link, key="src", ...)`',
        )
    collection._require_name()
    keys = _parse_column_names(collection, key)
    values = _parse_column_names(collection, value)
    if below:
        _check_watermark(kind, collection, below, bool(keys or values))
        kind = "watermark"
        keys = (below,)
    elif kind == "ends":
        if collection._data.kind != "input" or values:
            fail(
                "PRO05",
                '`assume("ends", ...)` takes an input and a key, and nothing else',
                'write `assume("ends", finished, key="session")`',
            )
    elif kind == "changes":
        _check_change_log(collection, bool(keys and not values))
    elif kind != "sealed" and not (keys and values):
        fail(
            "PRO05",
            f'`assume("{kind}", ...)` needs a key and a value',
            f'write `assume("{kind}", {collection.name}, key="a", value="b")`',
        )
    if kind == "sealed" and values:
        fail("PRO05", '`assume("sealed", ...)` takes a key but no value', "leave out `value`")
    span = span_of_frame(user_frame())
    assumption = ir.Assume(kind, collection.name, keys, values, span)
    inside.statements.boundaries.append(StatedAnnotation(assumption, frozenset({collection}), span))


def _is_omitted(argument: Any) -> bool:
    return isinstance(argument, tuple) and not argument


def _make_acceptance(collection: Any, reason: Any, has_more: bool) -> ir.Intent:
    example = 'write `assume("accepted", got, reason="a read may be stale")`'
    if not isinstance(collection, Collection):
        fail("PRO02", f"`{collection!r}` is not a collection", example)
    collection._require_name()
    if has_more or not (isinstance(reason, str) and reason.strip()):
        fail("PRO05", '`assume("accepted", ...)` takes one result and a `reason=`', example)
    if collection._data.kind not in ("output", "channel", "table"):
        text = f"`{collection.name}` is no output, table or channel, so it has no verdict to accept"
        fail("PRO05", text, "name the output that shows its rows")
    if collection._data.final:
        text = f"`{collection.name}` is final, so it must wait for all rows, and cannot race"
        fail("PRO05", text, "remove this line, or the output's `final=True`")
    return ir.Intent("accepted", (collection.name,), span_of_frame(user_frame()), reason=reason)


def _make_intent(kind: Any, named: list[Any], below: str) -> ir.Intent:
    is_of_tables = kind in OF_TABLES
    kinds: tuple[str, ...]
    what, kinds = ("tables", ("table",)) if is_of_tables else ("channels", ("channel", "input"))
    example = f'write `assume("{kind}", {"owners" if is_of_tables else "debit, credit"})`'
    if kind in ("lossy", "idempotent", "bounded"):
        kinds, example = ("channel",), f'write `assume("{kind}", heartbeat)`'
    elif kind == "forgets":
        what, kinds = "tables or channels", ("table", "channel")
    elif kind in OF_EFFECTS:
        what, kinds = "tables, outputs or channels", ("table", "output", "channel")
    elif kind in OF_INPUTS:
        what, kinds, example = "inputs", ("input",), f'write `assume("{kind}", line)`'
    if below:
        fail("PRO05", f'`assume("{kind}", ...)` takes {what}, and nothing else', example)
    for column in named:
        if not isinstance(column, Collection):
            fail("PRO02", f"`{column!r}` is not a collection", example)
        column._require_name()
        if column._data.kind not in kinds:
            text = f'`assume("{kind}", ...)` takes {what}, but `{column.name}` is no {kinds[0]}'
            fail("PRO05", text, example)
        if kind == "lossy" and column._data.durable:
            text = f"`{column.name}` is declared to keep its rows, so it cannot be lossy"
            fail("PRO05", text, "remove this line, or the channel's `durable=True` or `fifo=True`")
    return ir.Intent(
        kind, tuple(dict.fromkeys(column.name for column in named)), span_of_frame(user_frame())
    )


def _shared_columns(channels: list[Collection], written: Any) -> tuple[str, ...]:
    """Return the columns of `per`, which all these channels must have, with the same types."""
    names = _parse_column_names(channels[0], written)
    for channel in channels if names else ():
        if channel.kind != "channel":
            what = f"a row of `{channel.name}` cannot belong to several transactions"
            fail("PRO05", what, "with `per`, name only the channels that are sent")
        _parse_column_names(channel, names)
    for name in names:
        types = {one.type for channel in channels for one in channel.columns if one.name == name}
        if len(types) > 1 or isinstance(types.pop(), ir.Lattice):
            what = f"the column `{name}` of `per` must have one plain type in all these channels"
            fail("PRO05", what, "change its type, or name another column")
    return names


def _check_watermark(kind: str, collection: Collection, below: Any, has_more: bool) -> None:
    columns = collection._data.columns
    example = 'write `watermark = input(time=int)` and `assume("ends", watermark, below="time")`'
    if kind != "ends" or collection._data.kind != "input" or has_more or not isinstance(below, str):
        fail(
            "PRO05", '`below` belongs to `assume("ends", ...)` of an input, without a key', example
        )
    named = [column for column in columns if column.name == below or len(columns) == 1]
    if not named or not is_time_type(named[0].type):
        fail(
            "PRO05",
            f"the watermark `{collection.name}` has no column `{below}` with numbers or dates",
            example,
        )


def _check_change_log(collection: Collection, has_only_key: bool) -> None:
    declared = collection._data
    if declared.kind != "input" or not has_only_key:
        fail(
            "PRO05",
            '`assume("changes", ...)` takes an input and a key, and nothing else',
            'write `assume("changes", customer, key="id")`',
        )
    if any(column.key for column in declared.columns):
        fail(
            "PRO05",
            f"the change log `{collection.name}` has a `Key`, but one key may change many times",
            "give the column its plain type",
        )
    if not {OPERATION, SEQUENCE} <= {*declared.columns}:
        fail(
            "PRO05",
            f"the change log `{collection.name}` needs the columns `op=str` and `sequence=int`",
            "add them; `bloomish source` fills both",
        )


def converged(*collections: Any) -> None:
    """State that all nodes of the role hold the same rows as soon as nothing changes any more."""
    _record_assumption("converged", collections)


def ghost(*collections: Any) -> None:
    """State that these collections only serve to test the program, so `check` leaves them out.

    The simulator and real nodes run their rules.  Only other ghosts may read them.
    """
    _record_assumption("ghost", collections)


def _record_assumption(kind: Literal["converged", "ghost"], collections: tuple[Any, ...]) -> None:
    inside = class_body_scope.require_scope(f"`{kind}`")
    if not collections:
        fail("PRO02", f"`{kind}()` names no collection", f"write `{kind}(link)`")
    span = span_of_frame(user_frame())
    for collection in collections:
        if not isinstance(collection, Collection):
            fail("PRO02", f"`{collection!r}` is not a collection", f"write `{kind}(link)`")
        collection._require_name()
        statement = ir.Assume(kind, collection.name, (), (), span)
        inside.statements.boundaries.append(
            StatedAnnotation(statement, frozenset({collection}), span)
        )


def _parse_column_names(collection: Collection, written: Any) -> tuple[str, ...]:
    """Return column names that are written `"a b"`, `"a, b"` or `("a", "b")`."""
    if isinstance(written, str):
        names: tuple[Any, ...] = tuple(written.replace(",", " ").split())
    elif isinstance(written, Iterable):
        names = tuple(written)
    else:
        names = (written,)
    known = [column.name for column in collection.columns]
    for name in names:
        if name not in known:
            collection._reject_unknown_column(name)
    return names
