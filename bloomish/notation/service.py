"""The declarations of a service: `operation`, `query`, `timer`, `task`, `counter` and `migration`.

Each one is a collection with parts, such as `pay.refuse`.  The parts are collections, too.
"""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Literal, Self

from bloomish import ir
from bloomish.checks.call_secrets import with_secrets
from bloomish.checks.caller_identity import (
    READS_CALLER,
    tie_caller_rules_to_calls,
    with_caller_parameters,
)
from bloomish.checks.cascading_deletes import with_cascades
from bloomish.checks.migration_validation import without_migrations
from bloomish.checks.service_validation import checked_service
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import (
    ADD,
    ANSWER,
    DUE,
    FAILED,
    ID,
    REFUSE,
    RUN,
    SECRET,
    Written,
    is_timer_or_task,
    part_name,
)
from bloomish.notation import class_body_scope
from bloomish.notation import column_types as columns_
from bloomish.notation.collections import Collection, Refusals
from bloomish.notation.elaborate import Compiled, class_scope, compiled
from bloomish.notation.embedding import Embedding
from bloomish.notation.foreign_keys import ForeignKey
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame

RESERVED = ("late", "ordered", "idempotency_key", "session", "latest", "timeout", "request")
"""Options of a declaration or of a call, which therefore cannot name parameters."""
_PARTS = {
    REFUSE: "only operations, queries, timers and tasks can refuse",
    ANSWER: "declare the columns of the answer: `operation(...).returns(total=int)`",
    ID: "a query has no id; make it an `operation`",
    SECRET: "a query has no secret; make it an `operation`",
    DUE: "only a `timer` or a `task` has rows that are due",
    ADD: "only a `counter` has `add`",
    FAILED: "only a task with a number of attempts has it: `task(...).limits(attempts=5)`",
}
_REMEMBER = "_bloomish_remember"
_PARTITION = "_bloomish_partition"
_RETIRED = "_bloomish_retired"
_ERASE = "_bloomish_erase_within"
_TIME_LIMIT = "_bloomish_time_limit"
_FEED = "_bloomish_change_feed"
MOST_GROUPS = 256
MOST_CONCURRENCY = 1000
_INT = ir.Plain("int")
_STR = ir.Plain("str")


class CompoundCollection(Collection):
    """A collection of a service, which declares further collections under its name."""

    __slots__ = ("_parts",)

    def __init__(self, kind: ir.Kind, columns: tuple[ir.Column, ...], written: Any) -> None:
        frame = user_frame()
        data = ir.Collection(
            "", kind, columns, doc=trailing_comment(frame), span=span_of_frame(frame)
        )
        super().__init__(data, lattices=columns_.lattice_classes(tuple(written)))
        self._parts: dict[str, Collection] = {}

    def _add_part(self, name: str, kind: ir.Kind, columns: tuple[ir.Column, ...]) -> None:
        data = ir.Collection("", kind, columns, span=self._data.span)
        self._parts[name] = Refusals(data) if name == REFUSE else Collection(data)

    def _name_parts(self, root: class_body_scope.Scope) -> list[Collection]:
        """Name the parts, now that the class body has assigned this collection."""
        named = []
        for name, collection in self._parts.items():
            collection._data = replace(collection._data, name=part_name(self.name, name))
            collection._root = root
            named += [collection, *collection._name_parts(root)]
        return named

    if TYPE_CHECKING:
        refuse: Refusals
        answer: Collection
        id: Collection
        secret: Collection
        due: Collection
        add: Collection
        failed: Operation
    else:

        def __getattr__(self, name: str) -> Collection:
            if name not in _PARTS:
                return super().__getattr__(name)
            if name not in self._parts:
                fail("SRV01", f"`{self.name}` has no `{name}`", _PARTS[name])
            return self._parts[name]


class Operation(CompoundCollection):
    """An operation, a query, a timer or a task.  In a rule, it stands for the current call."""

    __slots__ = ("_operation", "_parameters", "_run")

    def __init__(self, operation: ir.Operation, parameters: dict[str, Any]) -> None:
        super().__init__("input", _parameter_columns(parameters), parameters.values())
        self._operation = operation
        self._parameters = parameters
        self._run: Callable[..., Any] | None = None
        self._add_part(REFUSE, "scratch", (ir.Column("reason", _STR),))
        if operation.kind != "query":
            self._add_part(ID, "input", (ir.Column("id", _STR),))
            self._add_part(SECRET, "input", (ir.Column("secret", _STR),))
        if is_timer_or_task(operation):
            due = self.columns[:-1] if operation.kind == "task" else self.columns
            if any(isinstance(column.type, ir.Lattice) for column in due):
                fail(
                    "SRV02",
                    f"a column of this {operation.kind} is a lattice",
                    "give it the key of the row, and read the lattice in its rules",
                )
            self._add_part(DUE, "scratch", due)

    def returns(self, /, **columns: Any) -> Self:
        """Declare the columns of the rows that `answer` rules derive."""
        if self._root is not None or not columns or self._operation.kind in ("timer", "task"):
            fail(
                "SRV03",
                "`returns` belongs to the declaration of an operation or a query, and has columns",
                "write `total = query(user=str).returns(amount=int)`",
            )
        self._add_part(ANSWER, "scratch", _keyless_columns(columns))
        self._lattices |= columns_.lattice_classes(tuple(columns.values()))
        return self

    def first(self, count: int, /, by: str | Sequence[str]) -> Self:
        """Answer only the first rows, sorted by a column; `by="-at"` starts with the greatest.

        With several columns, as in `by=("state", "-at")`, each sorts the ties of those before it.
        """
        answer = self._parts[ANSWER].columns if ANSWER in self._parts else ()
        plain = [column.name for column in answer if not isinstance(column.type, ir.Lattice)]
        order = [*by] if isinstance(by, (tuple, list)) and by else [by]
        names = [column.removeprefix("-") if isinstance(column, str) else "" for column in order]
        is_known = len({*names}.intersection(plain)) == len(names)
        if self._root is not None or type(count) is not int or count < 1 or not is_known:
            fail(
                "SRV03",
                "`first` follows `returns`, with a number of rows and a plain column of the answer"
                + ", or several different ones" * (len(names) > 1),
                'write `query(...).returns(at=float, text=str).first(20, by="-at")`, or '
                '`by=("-at", "text")`',
            )
        self._operation = replace(
            self._operation,
            first=count,
            by=names[0],
            descending=names[0] != order[0],
            then=tuple(map(str, order[1:])),
        )
        return self

    def limits(
        self,
        *,
        seconds: float | None = None,
        attempts: int | None = None,
        concurrency: int | None = None,
    ) -> Self:
        """Limit a task: the seconds per attempt, the attempts per row, and the concurrent runs.

        When the attempts for a row are used up, the task's part `failed` is called with the row
        and the last error.
        """
        declared = self._operation
        is_limited = declared.seconds or declared.attempts or declared.concurrency
        if self._root is not None or not declared.function or is_limited:
            fail(
                "SRV05",
                "`limits` belongs to the declaration of a task, once",
                "write `mail = task(send, user=str).limits(seconds=30, concurrency=4)`",
            )
        _check_limit("seconds", seconds, (int, float), 10**9)
        _check_limit("attempts", attempts, (int,), 10**9)
        _check_limit("concurrency", concurrency, (int,), MOST_CONCURRENCY)
        self._operation = replace(
            declared,
            seconds=float(seconds or 0),
            attempts=attempts or 0,
            concurrency=concurrency or 0,
        )
        if attempts:
            *columns, _ = self._parameters.items()
            row = dict(columns)
            failed = Operation(ir.Operation("", "task"), row | {_unused_name("error", row): str})
            self._parts[FAILED] = failed
        return self


class Counter(CompoundCollection):
    """A table from its columns to an int, which rules change with `add`."""

    __slots__ = ("_escrow",)

    def __init__(self, written: dict[str, Any], escrow: bool) -> None:
        key = tuple(
            columns_.parse_column(
                name,
                column_type if isinstance(column_type, columns_.Key) else columns_.Key(column_type),
            )
            for name, column_type in written.items()
        )
        value = ir.Column(_unused_name("value", written), _INT)
        super().__init__("table", (*key, value), ())
        self._escrow = escrow
        self._add_part(ADD, "scratch", (*(replace(column, key=False) for column in key), value))


class Migration(CompoundCollection):
    """The old tables of a migration, as its attributes.

    `migration["name"]` finds a table whose name clashes with an existing attribute.
    """

    __slots__ = ()

    def __init__(self, tables: dict[str, Collection]) -> None:
        super().__init__("scratch", (ir.Column("yes", ir.Plain("bool")),), ())
        for name, table in tables.items():
            self._parts[name] = Collection(replace(table._data, doc=""), lattices=table._lattices)

    def __getitem__(self, name: str) -> Collection:
        if name not in self._parts:
            known = ", ".join(f"`{part_name}`" for part_name in self._parts)
            fail("SRV30", f"the migration `{self.name}` has no table `{name}`", f"it has {known}")
        return self._parts[name]

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return self[name]


def _check_limit(name: str, value: Any, types: tuple[type, ...], most: int) -> None:
    if value is not None and not (type(value) in types and 0 < value <= most):
        number = "a number" if float in types else "an integer"
        fail(
            "SRV05",
            f"`{name}` of a task is {value!r}, but must be {number} above 0 and up to {most:,}",
            f"write `{name}=5`, or leave it out",
        )


def _unused_name(name: str, taken: dict[str, Any]) -> str:
    return _unused_name(f"{name}_", taken) if name in taken else name


def _keyless_columns(written: dict[str, Any]) -> tuple[ir.Column, ...]:
    """Return columns without a key: a call is one row, and an answer is a set of rows."""
    return tuple(
        replace(columns_.parse_column(name, column_type), key=False)
        for name, column_type in written.items()
    )


def _parameter_columns(written: dict[str, Any]) -> tuple[ir.Column, ...]:
    for name in RESERVED:
        if name in written:
            fail(
                "SRV04",
                f"`{name}` cannot name a parameter, because it is an option of calls",
                f"use another name, such as `{name}_`",
            )
    return _keyless_columns(written)


def _require_keyword_columns(word: str, args: tuple[Any, ...]) -> None:
    if args:
        fail(
            "COL09",
            f"`{word}` takes its columns by keyword",
            f"give each column a name and a type: `{word}(user=str)`",
        )


def _pop_option(columns: dict[str, Any], name: str) -> bool:
    """Take an option out of the keywords.  A type under the same name declares a column."""
    return isinstance(columns.get(name), bool) and bool(columns.pop(name))


def operation(*args: Any, **parameters: Any) -> Operation:
    """Declare a call that may write tables.

    With `offline=True`, a replica answers alone; the operation must then be free.  With
    `late=True`, a call may even take effect after its answer.  With `ordered=True`, every call
    passes the log.
    """
    _require_keyword_columns("operation", args)
    late, ordered, offline = (
        _pop_option(parameters, name) for name in ("late", "ordered", "offline")
    )
    declared = ir.Operation("", "operation", late=late, ordered=ordered, offline=offline)
    return Operation(declared, parameters)


def query(*args: Any, **parameters: Any) -> Operation:
    """Declare a call that only reads.  `.returns(...)` declares the columns of its answer.

    It sees rows that are at most ten seconds old.  With `offline=True`, they may be of any age.
    """
    _require_keyword_columns("query", args)
    offline = _pop_option(parameters, "offline")
    return Operation(ir.Operation("", "query", offline=offline), parameters)


def timer(*args: Any, **parameters: Any) -> Operation:
    """Declare an operation that the service calls itself, for each row that is `due`."""
    _require_keyword_columns("timer", args)
    return Operation(ir.Operation("", "timer"), parameters)


def task(run: Any = None, /, **parameters: Any) -> Operation:
    """Declare work outside the service, which is done at least once for each row that is `due`.

    `run` gets an idempotency key and the row.  Its result is the last column of the task's call.
    """
    try:
        inspect.signature(run).bind("key", *parameters)
        result = typing.get_type_hints(run).get("return", Any)
        path = f"{run.__module__}:{run.__qualname__}"
    except TypeError, ValueError, NameError, AttributeError:
        fail(
            "SRV05",
            "a task needs a function that takes an idempotency key and the columns of the task",
            f"write `def work({', '.join(('key', *parameters))}) -> str:` and `task(work, ...)`",
        )
    parameters[_unused_name("result", parameters)] = Any if result is type(None) else result
    declared = Operation(ir.Operation("", "task", function=path), parameters)
    declared._run = run
    return declared


def counter(*args: Any, **columns: Any) -> Counter:
    """Declare a table from these columns to an int.  Rules change the int with `add`."""
    _require_keyword_columns("counter", args)
    escrow = _pop_option(columns, "escrow")
    return Counter(columns, escrow)


def migration(*args: Any, **tables: Any) -> Migration:
    """Declare the old shape of some tables.  Rules that read them run once, at the upgrade."""
    example = "write `split = migration(guests=table(guest=Key(str), name=str, email=str))`"
    if args or not tables:
        fail("SRV30", "`migration` takes each old table under its name", example)
    for name, table in tables.items():
        if not isinstance(table, Collection) or table.kind != "table":
            fail("SRV30", f"`{name}` of a migration is neither a table nor a counter", example)
    return Migration(tables)


def retire_migrations(*names: str) -> None:
    """Say that these migrations have converted all rows, and are no longer declared."""
    inside = class_body_scope.require_scope("`retire_migrations`")
    if not names or not all(isinstance(name, str) and name.isidentifier() for name in names):
        fail(
            "SRV30",
            "`retire_migrations` takes the names of migrations",
            'delete the migration and its rules, and write `retire_migrations("to_cents")`',
        )
    inside[_RETIRED] = {
        **inside.get(_RETIRED, {}),
        **dict.fromkeys(names, span_of_frame(user_frame())),
    }


def _retired_migrations(cls: type[Any]) -> dict[str, ir.Span]:
    """Return the migrations that a class or its bases retire, each with the place that says so."""
    return {name: at for base in cls.__mro__ for name, at in vars(base).get(_RETIRED, {}).items()}


def remember(*, hours: float = 24, ids: int = 10_000_000) -> None:
    """Say how long a service remembers the idempotency keys that callers give, and how many."""
    inside = class_body_scope.require_scope("`remember`")
    if type(hours) not in (int, float) or type(ids) is not int or not 0 < hours < 1e6 or ids < 1:
        fail(
            "SRV06",
            "`remember` needs a positive number of hours and of ids",
            "write `remember(hours=24, ids=10_000_000)`",
        )
    inside[_REMEMBER] = (float(hours), ids)


def erase_within(*, hours: float) -> None:
    """Say how soon the bytes of a deleted row leave the disks, if later than in ten minutes."""
    inside = class_body_scope.require_scope("`erase_within`")
    if type(hours) not in (int, float) or not 1 / 6 <= hours < 1e6:
        fail(
            "SRV06",
            "`erase_within` needs a number of hours, and at least ten minutes",
            "write `erase_within(hours=24)`",
        )
    inside[_ERASE] = float(hours)


def time_limit(*, seconds: float) -> None:
    """Say for how long the rules of one call may run.  A call that takes longer fails."""
    inside = class_body_scope.require_scope("`time_limit`")
    if type(seconds) not in (int, float) or not 0.1 <= seconds <= 3600:
        fail(
            "SRV06",
            "`time_limit` needs a number of seconds from 0.1 to 3,600",
            "write `time_limit(seconds=5)`",
        )
    inside[_TIME_LIMIT] = float(seconds)


def change_feed(*tables: Collection, hours: float = 24) -> None:
    """Let clients follow the changes of these tables, which the service keeps for some hours."""
    inside = class_body_scope.require_scope("`change_feed`")
    are_tables = all(isinstance(table, Collection) and table.kind == "table" for table in tables)
    if not (tables and are_tables and type(hours) in (int, float) and 0 < hours < 1e6):
        fail(
            "SRV06",
            "`change_feed` needs some tables, and a positive number of hours",
            "write `change_feed(orders, guests, hours=24)`",
        )
    if _FEED in inside:
        fail("SRV06", "a service has only one feed", "name all tables in one `change_feed`")
    for table in tables:
        table._require_name()
    names = tuple(sorted({table.name for table in tables}))
    inside[_FEED] = (names, float(hours), span_of_frame(user_frame()))


def partition(
    *,
    by: str,
    groups: int,
    anywhere: bool = False,
    place: Literal["checksum", "prefix"] = "checksum",
) -> None:
    """Split the tables whose first column is `by` among groups of replicas, each with its own log.

    With `anywhere`, the column may stand anywhere in a key, or beside a key that is a call's id.
    With `place="prefix"`, a key such as "7/oslo" names its group, and an upgrade can add groups.
    Any other change needs a restore.
    """
    inside = class_body_scope.require_scope("`partition`")
    if not isinstance(by, str) or type(groups) is not int or not 1 <= groups <= MOST_GROUPS:
        fail(
            "SRV07",
            f"`partition` needs the name of a column, and from 1 to {MOST_GROUPS} groups",
            'write `partition(by="account", groups=4)`',
        )
    if type(anywhere) is not bool or place not in ("checksum", "prefix"):
        fail(
            "SRV07",
            '`anywhere` is True or False, and `place` is "checksum" or "prefix"',
            'write `partition(by="shop", groups=4, anywhere=True, place="prefix")`',
        )
    if _PARTITION in inside:
        fail("SRV07", "a service is partitioned only once", "remove one `partition`")
    inside[_PARTITION] = (
        ir.Partition(by, groups, anywhere=anywhere, place=place),
        span_of_frame(user_frame()),
    )


def _class_declarations(cls: type[Any]) -> list[Any]:
    return [
        declaration
        for base in reversed(cls.__mro__)
        if "_bloomish_scope" in vars(base)
        for declaration in class_scope(base).statements.declared
    ]


def service_of(cls: type[Any]) -> ir.Service:
    """Return what a class declares as a service, without checking its rules."""
    declared = _class_declarations(cls)
    service = ir.Service(
        tuple(
            replace(declaration._operation, name=declaration.name)
            for declaration in declared
            if isinstance(declaration, Operation)
        ),
        tuple(
            ir.Counter(declaration.name, declaration._escrow)
            for declaration in declared
            if isinstance(declaration, Counter)
        ),
        *getattr(cls, _REMEMBER, ()),
    )
    split = getattr(cls, _PARTITION, (None,))[0]
    seconds = getattr(cls, _TIME_LIMIT, 0.0)
    stale = tuple(
        (declaration.name, declaration._stale) for declaration in declared if _is_stale(declaration)
    )
    feed, hours, _ = getattr(cls, _FEED, ((), 0.0, None))
    public = tuple(declaration.name for declaration in declared if _is_public(declaration))
    service = replace(service, feed=feed, feed_hours=hours, public=public)
    service = replace(service, retired=tuple(sorted(_retired_migrations(cls))))
    copied = tuple((table.name, table._copied) for table in declared if _is_copied(table))
    service = replace(service, copied=copied, offline=getattr(cls, "_bloomish_offline", False))
    service = replace(service, erase_hours=getattr(cls, _ERASE, 0.0))
    surviving = (table for table in filter(_is_stale, declared) if table._survives_restart)
    service = replace(service, survives_restart=tuple(table.name for table in surviving))
    return replace(service, partition=split, seconds=seconds, stale=stale)


def _is_stale(declared: object) -> bool:
    return isinstance(declared, Collection) and bool(declared._stale)


def _is_copied(declared: object) -> bool:
    return isinstance(declared, Collection) and bool(declared._copied)


def _is_public(declared: object) -> bool:
    return isinstance(declared, Collection) and declared._is_public


def _with_sets_as_upserts(program: ir.Program) -> ir.Program:
    """Return a program in which each `set` is the `<+-` of a whole row.

    Only the calls of a service can write single columns.
    """
    if not any(rule.sets for rule in program.rules):
        return program
    return replace(program, rules=tuple(replace(rule, sets=()) for rule in program.rules))


def with_service(cls: type[Any], result: Compiled) -> Compiled:
    """Return the program of a class, with what it declares as a service if it is one."""
    declared = _class_declarations(cls)
    is_service = hasattr(cls, "_bloomish_service")
    for declaration in declared:
        if isinstance(declaration, CompoundCollection) and not is_service:
            raise ProgramError(
                declaration._data.span,
                f"`{declaration.name}` belongs in a service, but {cls.__name__} is a Program",
                f"write `class {cls.__name__}(Service):`",
                code="SRV08",
            )
        marks = {"stale": _is_stale, "copied": _is_copied, "public": _is_public}
        word = next((word for word, has_mark in marks.items() if has_mark(declaration)), "")
        if word and not is_service:
            what = f"`{word}` belongs in a service, but {cls.__name__} is a Program"
            fix = f"write `class {cls.__name__}(Service):`"
            raise ProgramError(declaration._data.span, what, fix, code="SRV08")
        if isinstance(declaration, Embedding) and any(
            compiled(program_class).program.service for program_class in declaration._programs
        ):
            raise ProgramError(
                declaration._span,
                "`use` cannot embed a service",
                "inherit from the service, or give it a role of its own in the cluster",
                code="SRV08",
            )
    cascades = [
        declaration._build_cascade()
        for declaration in declared
        if isinstance(declaration, ForeignKey) and declaration._cascades
    ]
    if cascades and not is_service:
        what = f"`cascade` belongs in a service, but {cls.__name__} is a Program"
        fix = f"write `class {cls.__name__}(Service):`, or delete the rows with a rule"
        raise ProgramError(cascades[0].span, what, fix, code="SRV08")
    split, span = getattr(cls, _PARTITION, (None, ir.Span()))
    if split is not None and not is_service:
        what = f"`partition` belongs in a service, but {cls.__name__} is a Program"
        fix = f"write `class {cls.__name__}(Service):`; a Program is split with `--shards`"
        raise ProgramError(span, what, fix, code="SRV08")
    fed, _, feed_span = getattr(cls, _FEED, ((), 0.0, span))
    if fed and not is_service:
        what = f"`change_feed` belongs in a service, but {cls.__name__} is a Program"
        fix = f"write `class {cls.__name__}(Service):`, or let clients watch an output"
        raise ProgramError(feed_span, what, fix, code="SRV08")
    for name in set(fed).difference(
        collection.name for collection in result.program.collections if collection.kind == "table"
    ):
        what = f"`change_feed` names `{name}`, which is no table of {cls.__name__}"
        raise ProgramError(feed_span, what, "name only its own tables", code="SRV06")
    for name, retired_at in _retired_migrations(cls).items():
        if not is_service:
            what = f"`retire_migrations` belongs in a service, but {cls.__name__} is a Program"
            fix = f"write `class {cls.__name__}(Service):`"
            raise ProgramError(retired_at, what, fix, code="SRV08")
        if any(
            isinstance(declaration, Migration) and declaration.name == name
            for declaration in declared
        ):
            what = f"the migration `{name}` is retired, but still declared"
            fix = "delete the migration and its rules; a new migration needs a new name"
            raise ProgramError(retired_at, what, fix, code="SRV30")
    if not is_service:
        for rule in result.program.rules:
            if rule.if_missing:
                what = f"`or_refuse` belongs in a service, but {cls.__name__} is a Program"
                fix = f"write `class {cls.__name__}(Service):`"
                raise ProgramError(rule.span, what, fix, code="SRV08")
            if READS_CALLER not in rule.body:
                continue
            what = f"`caller()` belongs in a service, but {cls.__name__} is a Program"
            fix = f"write `class {cls.__name__}(Service):`, or send the user in a column"
            raise ProgramError(rule.span, what, fix, code="SRV08")
        return replace(result, program=_with_sets_as_upserts(result.program))
    operations = [declaration for declaration in declared if isinstance(declaration, Operation)]
    runs = {
        part_name(declared_operation.name, RUN): declared_operation._run
        for declared_operation in operations
        if declared_operation._run is not None
    }
    externals = replace(result.externals, functions={**result.externals.functions, **runs})
    migrations = [
        declaration.name for declaration in declared if isinstance(declaration, Migration)
    ]
    program, service = without_migrations(result.program, service_of(cls), migrations)
    program = checked_service(
        tie_caller_rules_to_calls(with_secrets(program, service), service), service
    )
    program = with_cascades(with_caller_parameters(program), cascades)
    if split is not None:
        # Few programs need these modules.
        from bloomish.checks.named_groups import with_group_refusals
        from bloomish.checks.partitioning import Partitioning

        keys = Partitioning(Written(program), span)
        if split.place == "prefix":
            program = with_group_refusals(Written(program), keys, span)
    return Compiled(program, externals)
