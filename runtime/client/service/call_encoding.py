"""The rows that a client sends to a service, and what the replies mean.  There is no I/O here."""

import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from hashlib import blake2b
from operator import itemgetter
from os import urandom
from time import time as wall_clock
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.diagnostics import ProgramWarning
from bloomish.ir.errors import Message, pluralize
from bloomish.ir.json_documents import has_json
from bloomish.ir.operation_signatures import EARLIER, CallVariant, Parameters, SignatureChange
from bloomish.ir.service_structure import ANSWER, REPLY, SERVING, page_input, part_name
from bloomish.ir.type_compatibility import converts_ints
from bloomish.ir.value_order import order_key, to_plain_value
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import Values, ValueTypeError, truncated_repr
from bloomish.programs.serving import records
from bloomish.runtime.client.collection_info import CollectionInfo, omitted_values
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown
from bloomish.runtime.client.json_argument_conversion import puts_dict_into_any, with_encoded_json
from bloomish.runtime.client.service.call_results import (
    BadCall,
    Failed,
    Ok,
    Page,
    Refused,
    SessionLost,
)
from bloomish.runtime.client.service.page_cursors import PageCursors, PageStart
from bloomish.runtime.client.service.session_tokens import NEW, Token
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.evaluate.plan.type_encoding import type_data
from bloomish.runtime.network.framing import pack

if _ENGINE := is_engine_built():
    from bloomish import _engine

DECIDE = f"{SERVING}.decide"
_SIMPLE = frozenset({str, int, float, bool, bytes})
_COMPOUND = (tuple, set, frozenset, dict)
_ROW = itemgetter(1)
OWN_COLUMNS = 3
"""The number of columns before the arguments of a call: the request, the token, and `latest` or the
attempt.
"""
CALLER = "caller()"
"""The option of a call that names its caller.  No parameter can have this name."""
TURN = "turn()"
"""The option that names the client whose turn a call uses, if the replica is overloaded."""
REPEATED = "repeated()"
"""The option that says that an earlier attempt with the same key may still take effect."""
SORTED = "sorted()"
"""The option that holds the same arguments with the members of each JSON object sorted."""


@lru_cache(16)  # the replies of one tick have the same token
def token_from_reply(parts: tuple[str, int, tuple[tuple[str, int], ...]]) -> Token:
    """Return the token in a reply."""
    return Token.of(*parts)


def new_call_ids(count: int) -> list[str]:
    """Return ids for calls without a key: one byte of the current second, then 120 random bits.

    So the answers of one moment lie together in a store.  Otherwise SQLite would write a page for
    each one, when it is added and again when it is forgotten.  The ids are sorted.
    """
    second = f"{int(wall_clock()) & 0xFF:02x}"
    return [second + bits for bits in sorted(urandom(15 * count).hex(" ", 15).split())]


class FastPathOperation(NamedTuple):
    """What the engine needs for the plain calls of an operation."""

    signature: Signature
    forms: _engine.Forms
    is_query: bool
    record: tuple[object, int] | None
    """The function that builds a row of the answer, and the number of its values.

    None if the answer needs more work than that.
    """


class Signature:
    """An operation or a query, as a client knows it from the collections of a node."""

    def __init__(self, name: str, collections: Mapping[str, CollectionInfo]) -> None:
        self.name = name
        self._input = collections[name]
        self.is_query = self._input.names[OWN_COLUMNS - 1] == "latest"
        self.parameters: tuple[ir.Column, ...] = self._input.columns[OWN_COLUMNS:]
        self._names = self._input.names[OWN_COLUMNS:]
        self._omitted = omitted_values(self.parameters)
        self.has_caller = _takes_caller(self._input)
        """Whether the operation's rules read `caller()`.  If so, its input row has the caller after
        the arguments.
        """
        has_pages = page_input(name) in collections
        self._pages = (
            PageCursors(name, self.parameters, collections, _normalize_value) if has_pages else None
        )
        self.cursor_option = unshadowed_option_name(self._names) if has_pages else ""
        self.limit_option = unshadowed_option_name(self._names, "limit") if has_pages else ""
        """The names of the options that take a cursor and a page size, if there are pages."""
        self._forms = [Values().conform(parameter.type) for parameter in self.parameters]
        data = [type_data(Values(), parameter.type) for parameter in self.parameters]
        # The engine would take any bytes for a JSON value.
        is_native = _ENGINE and not any(has_json(parameter.type) for parameter in self.parameters)
        self._has_any = any(has_any(parameter.type) for parameter in self.parameters)
        self._natively = _engine.Forms(data, limits.ARGUMENT) if is_native else None
        self._returns = collections.get(f"{SERVING}.returns.{name}")
        self._row: Callable[[Any], Any] = self._returns.record_converter if self._returns else tuple
        self._answer = collections.get(part_name(name, ANSWER))
        types = tuple(self.answer_columns.values())
        self._width = len(types)
        is_widened = not self.is_query and any(map(converts_ints, types))
        self._conform = Values().conform(ir.TupleOf(types)) if is_widened else None
        self.can_recall = EARLIER in collections
        self.earlier: list[SignatureChange] | None = None
        """How upgrades have changed the parameters, the latest first.  None until the node has
        reported that.
        """

    @property
    def answer_columns(self) -> dict[str, ir.Type]:
        """The columns of the answer."""
        row = self._returns.columns[0].type if self._returns else None
        return dict(zip(row.fields, row.items, strict=True)) if isinstance(row, ir.TupleOf) else {}

    def enable_fast_path(self, calls: _engine.Batches) -> None:
        """Let the engine make the plain calls of this operation, unless they name a caller."""
        if self._natively is not None and not self.has_caller:
            is_flat = self._returns and self._conform is None and not self._pages
            record = (self._row, self._width) if is_flat else None
            calls.learn(self.name, FastPathOperation(self, self._natively, self.is_query, record))

    def canonical_arguments(
        self, values: Sequence[object], named: Mapping[str, object], caller: str = ""
    ) -> tuple[Any, ...]:
        """Return the arguments of a call in canonical form, or raise RequestFailed."""
        natively = self._natively
        found = None if named or natively is None else natively.formed(tuple(values))
        if found is None:
            values = tuple(self._complete_arguments(values, named))
            found = (natively and natively.formed(values)) or self._convert_arguments(values)
        if self._has_any:
            self._warn_of_dicts(values)
        return (*found, caller) if self.has_caller else found

    def _convert_arguments(self, values: Sequence[object]) -> tuple[Any, ...]:
        found: list[Any] = []
        try:
            for parameter, form, value in zip(self.parameters, self._forms, values, strict=True):
                if type(value) in _SIMPLE:
                    found.append(form(value))
                    continue
                encoded = with_encoded_json(value, parameter.type)
                found.append(_normalize_value(form(_normalize_value(encoded))))
        except ValueTypeError as misfit:
            name = self._names[len(found)]
            raise BadCall(f"{self.name}: the argument `{name}`: {misfit}") from None
        return tuple(found)

    def _warn_of_dicts(self, values: Sequence[object]) -> None:
        for parameter, value in zip(self.parameters, values, strict=True):
            if type(value) not in _SIMPLE and puts_dict_into_any(value, parameter.type):
                message = Message(
                    f"{self.name}: a dict in the argument `{parameter.name}` becomes a tuple of "
                    "pairs, because its type is Any",
                    "declare the type `Json`, which gives any JSON value back unchanged",
                )
                warnings.warn(message, ProgramWarning, stacklevel=1)

    def current_parameter_name(self, name: str) -> str:
        """Return the name of a parameter, given that name or its former one."""
        renamed = (parameter.name for parameter in self.parameters if parameter.was == name)
        return name if name in self._names else next(renamed, name)

    def _complete_arguments(
        self, values: Sequence[object], named: Mapping[str, object]
    ) -> list[object]:
        """Return a value for each parameter.  `...` stands for an argument that is left out."""
        if len(values) > len(self._names):
            raise self._bad_call(f"the call has {pluralize(len(values), 'argument')}")
        given = dict(zip(self._names, values, strict=False))
        for spelling, value in named.items():
            name = self.current_parameter_name(spelling)
            if name not in self._names:
                raise self._bad_call(f"there is no argument {truncated_repr(name)}")
            if name in given:
                raise self._bad_call(f"the argument `{name}` is given twice")
            given[name] = value
        arguments = self._omitted | {
            name: value for name, value in given.items() if value is not ...
        }
        for name in self._names:
            if name not in arguments:
                raise self._bad_call(f"the argument `{name}` is missing")
        return [arguments[name] for name in self._names]

    def _bad_call(self, what: str) -> BadCall:
        names = ", ".join(self._names) or "no arguments"
        return BadCall(f"{self.name}: {what}", fix=f"{self.name} takes {names}")

    def arguments_of_row(self, row: Sequence[Any]) -> tuple[Any, ...]:
        """Return the arguments of a call, given its input row, which may end with the caller."""
        return (
            self.canonical_arguments(row[:-1], {}, row[-1])
            if self.has_caller
            else self.canonical_arguments(row, {})
        )

    def call_id(self, key: str, arguments: Sequence[Any], caller: str = "") -> str:
        """Return the id of a call: a hash of its key, operation, named arguments and caller."""
        if self.has_caller:
            *arguments, caller = arguments
        return self._hash(key, self._names, arguments, caller)

    def _hash(self, key: str, names: Iterable[str], arguments: Sequence[Any], caller: str) -> str:
        named = sorted(zip(names, arguments, strict=True))
        try:
            hashed = pack([key, self.name, named, *[caller] * bool(caller)])
            return blake2b(hashed, digest_size=16).hexdigest()
        except (TypeError, ValueError) as fault:
            raise BadCall(f"{self.name}: {fault}") from None

    def earlier_call_ids(self, key: str, arguments: Sequence[Any], caller: str) -> Iterator[str]:
        """Yield the ids that this call would have had with the operation's earlier parameters."""
        newer = Parameters(self.parameters, self.has_caller)
        calls = [CallVariant(tuple(arguments[: len(self._names)]), caller)]
        for change in self.earlier or ():
            newer = change.after or newer
            if not newer.can_recover_arguments(change.surviving_parameters):
                raise BadCall(
                    f"{self.name} had other parameters, so nobody can tell whether this key was "
                    "used before",
                    fix="declare the operation under another name, or wait until "
                    "the service has forgotten the keys from before its upgrade",
                )
            calls = [
                found
                for spelling in calls
                for found in spelling.call_variants_before_change(change, newer, _parameter_default)
            ]
            newer = change.before
            names = [column.name for column in change.before.columns]
            for call in calls:
                if call.can_express_call:
                    yield self._hash(key, names, call.arguments, call.caller)

    def _convert_from_other_version(self, row: Sequence[Any]) -> Any:
        """Convert a row, which another version may have answered, to this version's columns."""
        row = row[: self._width]
        if len(row) < self._width:
            added = self._answer.columns[len(row) :] if self._answer else ()
            if not (added and all(column.default for column in added)):
                raise BadCall(
                    f"{self.name} has succeeded in another version, so its answer lacks "
                    f"`{[*self.answer_columns][len(row)]}`",
                    fix="do not repeat an operation. A "
                    "new column of an answer may have a `Default` for this case",
                )
            row = (*row, *(column.default[0] for column in added))
        return self._row(self._conform(row) if self._conform else row)

    def rows(
        self, ranked: Sequence[tuple[int, Any]], arguments: Sequence[Any], limit: int | None = None
    ) -> list[Any]:
        """Return the rows of an answer as named tuples.  A page has at most `limit` rows."""
        if not (ranked and self._returns):
            return []
        if self._pages and limit is not None:
            ranked = self._pages.first_rows(ranked, limit)
        is_usual = len(first := ranked[0][1]) == self._width and self._conform is None
        record = self._row if is_usual else self._convert_from_other_version
        rows = [record(first)] if len(ranked) == 1 else [*map(record, map(_ROW, ranked))]
        if self._pages and len(rows) in (self._pages.size, limit):
            return Page(rows, partial(self._pages.cursor, arguments, *ranked[-1]))
        return rows

    def page_size(self, limit: object) -> int | None:
        """Return the value of the option `limit`, or raise BadCall."""
        if limit is None or (type(limit) is int and limit > 0):
            return limit
        raise BadCall(
            f"{self.name}: `{self.limit_option}` is {truncated_repr(limit)}, but a page has at "
            "least one row",
            fix="pass an integer above 0, or leave it out",
        )

    def page_start(self, cursor: object, arguments: Sequence[Any]) -> PageStart | None:
        """Return where the page after a cursor begins; None for the first one.  Raise BadCall."""
        return self._pages.start(cursor, arguments) if self._pages and cursor is not None else None


def unshadowed_option_name(parameters: Sequence[str], name: str = "cursor") -> str:
    """Return the name of an option of pages, with `_` appended while a parameter has that name."""
    return unshadowed_option_name(parameters, f"{name}_") if name in parameters else name


def callable_inputs(collections: Mapping[str, CollectionInfo]) -> list[str]:
    """Return the names of the operations and queries of a service."""
    return [
        name
        for name, collection in collections.items()
        if collection.kind == "input" and not name.startswith(f"{SERVING}.")
    ]


def has_callers(collections: Mapping[str, CollectionInfo]) -> bool:
    """Return whether a node runs a service whose rules read `caller()`."""
    names = callable_inputs(collections) if REPLY in collections else ()
    return any(_takes_caller(collections[name]) for name in names)


def _takes_caller(input_: CollectionInfo) -> bool:
    return "caller" in getattr(input_.columns[OWN_COLUMNS - 1].type, "fields", ())


def _normalize_value(value: Any, levels: int = limits.ARGUMENT) -> Any:
    """Return `value` with its sets and maps as sorted tuples, and its lists as tuples.

    Raise ValueTypeError if it is nested deeper than `levels`.
    """
    if type(value) not in _COMPOUND:
        value = to_plain_value(value)
        if not isinstance(value, _COMPOUND):
            return value
    if levels == 0:
        raise ValueTypeError(
            f"it is nested deeper than {limits.ARGUMENT} levels\n  help: pass it as JSON text"
        )
    parts = value.items() if isinstance(value, dict) else value
    items = [
        item if type(item) in _SIMPLE else _normalize_value(item, levels - 1) for item in parts
    ]
    return tuple(items if isinstance(value, tuple) else sorted(items, key=order_key))


def _parameter_default(parameter: ir.Column) -> Any:
    """Return the default of a parameter in the form of an argument."""
    return _normalize_value(
        Values().conform_value(_normalize_value(parameter.default[0]), parameter.type)
    )


class _IdempotencyKey(NamedTuple):
    key: str
    in_order: Sequence[object] | None


class CallAttempts:
    """The attempts of one call.  Each attempt is a row for an input, and may get a reply.

    `id` is "" for a query.  `given` says that the caller has chosen the idempotency key.  A query
    with pages may begin `after` a cursor.
    """

    def __init__(
        self,
        signature: Signature,
        arguments: Sequence[object],
        token: Token,
        id: str = "",
        given: bool = False,
        latest: bool = False,
        after: PageStart | None = None,
    ) -> None:
        self.input, self._page = after or PageStart(signature.name, ())
        self.signature = signature
        self.arguments = arguments
        self.token = token
        self.id = id
        self._given = given
        self._latest = latest
        self.unanswered = False
        """Whether an earlier attempt may have taken effect, or may still do so."""
        self.problem = ""
        """Why the last reply did not answer the call."""
        self.caller = ""
        """The user for whom the client acts, even if no rule reads it."""
        self.turn = ""
        """See `TURN`.  It travels in the column `request`, which the node then replaces."""
        self._key: _IdempotencyKey | None = None
        self._recalls: list[str] = []
        """The ids that this call may have had earlier.

        The client asks for an answer under each of them before it makes the call.
        """
        self._is_checked = False
        """Whether `_recalls` includes the ids under the operation's earlier signatures."""
        self._was_declined = False
        self.limit: int | None = None
        """The size of the page, if the caller wants fewer rows than `first` allows."""
        self.goes_on = False
        """Whether the last reply says what to try next, so that no pause is needed before that."""

    def use_idempotency_key(self, key: str, in_order: Sequence[object] | None = None) -> None:
        """Derive the call's id from an idempotency key.  `in_order` is the option `SORTED`."""
        self._key = _IdempotencyKey(key, in_order)
        self._given = True
        self._plan_ids()

    def _plan_ids(self) -> None:
        assert self._key is not None
        key, in_order = self._key
        signature = self.signature
        caller = self.caller
        # A stored id may hash the members of an object in the order in which they came.
        spellings = [in_order] if in_order and signature.can_recall else []
        spellings.append(self.arguments)
        ids = [signature.call_id(key, spelling, caller) for spelling in spellings]
        ids += (
            id_
            for spelling in spellings
            for id_ in signature.earlier_call_ids(key, spelling, caller)
        )
        self.id, *recalls = dict.fromkeys(ids)
        self._recalls = recalls
        self._is_checked = signature.earlier is not None

    @property
    def next_id(self) -> str:
        """The id that the next attempt asks for."""
        return self._recalls[0] if self._recalls else self.id

    def upgrade(self, signature: Signature) -> None:
        """Go on with the signature of a new connection, or raise RequestFailed."""
        old = self.signature
        caller = self.caller
        known_parameters = {parameter.name for parameter in signature.parameters}

        pairs = zip(signature.parameters, old.parameters, strict=False)
        size = len(signature.parameters)
        goes_back = size <= len(old.parameters) and all(a.name in (b.name, b.was) for a, b in pairs)

        def rebind_arguments(arguments: Sequence[object]) -> tuple[Any, ...]:
            lost = zip(old.parameters[size:], arguments[size:], strict=False)
            if goes_back and all(
                column.default and value == _parameter_default(column) for column, value in lost
            ):
                return signature.canonical_arguments(arguments[:size], {}, caller)
            given = dict(
                zip((parameter.name for parameter in old.parameters), arguments, strict=False)
            )
            if signature.has_caller and not old.has_caller:
                given = {
                    name: value
                    for name, value in given.items()
                    if signature.current_parameter_name(name) in known_parameters or value != caller
                }
            return signature.canonical_arguments((), given, caller)

        self.arguments = rebind_arguments(self.arguments)
        self.signature = signature
        if self._key is not None:
            in_order = self._key.in_order
            self.use_idempotency_key(self._key.key, in_order and rebind_arguments(in_order))

    def row(self, request: str = "") -> list[object]:
        """Return the row of the next attempt."""
        mark = records.RECALL if self._recalls else records.CHECKED * self._is_checked
        attempt = (self.next_id + mark, self._given, self.unanswered)
        option: object = self._latest if self.signature.is_query else attempt
        arguments = self.arguments
        if self.signature.has_caller:
            *arguments, caller = arguments
            option = (self._latest, caller) if self.signature.is_query else (*attempt, caller)
        return [request or self.turn, self.token.parts, option, *arguments, *self._page]

    def record_no_reply(self) -> None:
        """Note that an attempt was sent, and has no reply."""
        self.unanswered = not self.signature.is_query

    def _handle_earlier_id_reply(self, outcome: str, reason: str, rows: Any) -> bool:
        """Handle a reply that concerns earlier ids of this call.

        Return False for other replies.
        """
        if self._key is not None and (outcome, reason) == (
            records.FAILED,
            records.OTHER_PARAMETERS,
        ):
            self.signature.earlier = [SignatureChange.read(text) for _, text in reversed(rows)]
            self._plan_ids()
            return True
        if self._recalls and (outcome, reason) == (records.RETRY, records.NOT_REMEMBERED):
            del self._recalls[0]
            return True
        return False

    def answer(self, reply: Sequence[Any]) -> Ok[Any] | None:
        """Return the answer in a row of `serving.reply`, or None if another attempt is needed.

        If the reply is a refusal or a failure, raise the exception that the caller should see.
        """
        _, (outcome, reason, rows), parts = reply
        name = self.signature.name
        self.goes_on = self._handle_earlier_id_reply(outcome, reason, rows)
        if self.goes_on:
            return None
        if outcome in (records.RETRY, records.UNKNOWN):
            self.problem = reason
            if outcome == records.UNKNOWN or reason == records.MAY_BE_TORN:
                self.record_no_reply()
            return None
        if outcome == records.DECLINED and self.unanswered and not self._was_declined:
            # This may be the result of the first attempt's command.  The log makes a refusal final
            # only for a command that is marked as a repetition.
            self._was_declined = self.goes_on = True
            self.problem = f"the last attempt got: {reason}"
            return None
        token = token_from_reply(parts) | self.token
        if outcome == records.OK:
            return Ok(self.next_id, self.signature.rows(rows, self.arguments, self.limit), token)
        if outcome == records.REFUSED:
            raise _refusal_error(reason, rows, token)
        if outcome == records.FULL:
            reason = (
                "the service remembers as many idempotency keys as it may\n"
                "  help: try again later, or change `remember(hours=..., ids=...)`"
            )
        if self.unanswered:
            raise OutcomeUnknown(
                f"{name}: an earlier attempt has no answer, and may still take effect; "
                f"the last one got: {reason}"
            )
        if outcome == records.DECLINED:
            raise _refusal_error(reason, rows, token)
        if outcome == records.FAILED:
            raise Failed(reason, token)
        if outcome == records.LOST:
            left = self.token.without(sender for sender, _ in rows) if rows else NEW
            raise SessionLost(
                f"{name}: {reason}\n  help: go on with the `token` of this error, or a new session",
                left,
            )
        raise NodeUnavailable(f"{name}: {reason}")


def _refusal_error(reason: str, evidence: Sequence[Any], token: Token) -> Refused:
    """Return the error for a refusal, whose evidence is either rows or a lone HTTP status."""
    match evidence:
        case [int(status)]:
            return Refused(reason, (), token, status)
    return Refused(reason, evidence, token)
