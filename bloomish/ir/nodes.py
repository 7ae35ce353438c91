"""A program as plain data: frozen dataclasses.

Every notation (Python classes, Dedalus, SQL, pyDatalog) is read into these types, and every later
stage (analysis, plan, evaluators, pictures) reads nothing else.  The shapes follow Dedalus (Alvaro
et al., 2010): a rule derives head rows from a conjunction of literals, and its operator says when
and where.

The file goes from the small to the large: types, expressions, literals, rules, declarations, and
then `Program` and `Deployment`.  For example,
`owners(name, user) <+ claimed(name, user) & notin(owners(name, _))` is a `Rule`.  Its head is
"owners", its arguments are two `Var`s, and its operator is "<+".  Its body has two `Atom`s, of
which the second is negated.

A new kind of expression also needs code in `walk.py`, `expression_rewriting.py` and `text.py`, in
`bloomish/checks`, and in the two evaluators.  The type checker names each place.
"""

from dataclasses import field
from typing import Literal as OneOf

from bloomish.ir.aggregates import AGGREGATES, AggregateKind
from bloomish.ir.frozen_dataclasses import frozen

# --------------------------------------------------------------- source text


@frozen
class Span:
    """A place in a source file; lines and columns count from 1, and 0 means unknown."""

    file: str = ""
    line: int = 0
    column: int = 0
    text: str = ""
    protocols: tuple[str, ...] = field(default=(), compare=False)
    """The classes with a `protocol(...)` that contain this statement, or that embed it."""


# ---------------------------------------------------------------------- types

PlainName = str
"""int, float, str, bytes, bool, Address, Any, Json, Optional, List, or one of `scalars.TABLE`."""


@frozen
class Plain:
    """A plain column type.  An `int` has 64 bits; an `Address` is the name of a node.

    An `Optional` is None or a value of the type `of`, and a `List` is a tuple of any number of such
    values.  That type has no lattice in it.  A str or int with `choices` has only these values.

    Users' Python gets the values as the class `python`: `list`, or an Enum with these `members`.
    """

    name: PlainName
    of: Type | None = field(default=None, repr=False)
    choices: tuple[str | int, ...] = field(default=(), repr=False)
    python: str = field(default="", compare=False, repr=False)
    members: tuple[str, ...] = field(default=(), compare=False, repr=False)


@frozen
class TupleOf:
    """A tuple type, with a type for each item.

    A record, which is a NamedTuple or a dataclass, also has its name and those of its `fields`.
    Names do not change the values, so types that differ only in names are equal.
    """

    items: tuple[Type, ...]
    record: str = field(default="", compare=False, repr=False)
    fields: tuple[str, ...] = field(default=(), compare=False, repr=False)


@frozen
class Lattice:
    """A lattice type: built in, or a user's that the program declares.

    `args` are the types of elements, keys or values.  They may be lattices themselves.
    """

    name: str
    args: tuple[Type, ...] = ()


Type = Plain | TupleOf | Lattice

# ---------------------------------------------------------------- expressions


@frozen
class Var:
    """A variable of a rule."""

    name: str


CALLER = Var("caller__")
"""The variable that stands for `caller()`."""


@frozen
class Wild:
    """`_`, which matches any value; each `_` is a variable of its own."""


@frozen
class Const:
    """A constant: a built-in value, a scalar, or a tuple or frozenset of these."""

    value: object


@frozen
class Unary:
    """`-x`, or `not x` on a condition."""

    op: OneOf["-", "not"]
    operand: Expr


@frozen
class Binary:
    """Arithmetic, a comparison, or `and` and `or`.

    `/` is true division, `//` rounds down, and `div` rounds ints towards zero (Dedalus).  `+` also
    joins two str, bytes or tuples.  `|` merges two values of one lattice.
    """

    op: OneOf[
        "+", "-", "*", "/", "//", "div", "%", "|",
        "==", "!=", "<", "<=", ">", ">=",
        "and", "or",
    ]  # fmt: skip
    left: Expr
    right: Expr


@frozen
class When:
    """`when(test, then, otherwise)`: a conditional value.  Only the chosen one is computed."""

    test: Expr
    then: Expr
    otherwise: Expr


@frozen
class Call:
    """A call of a user's `@function`; the name is the one in `Program.functions`."""

    function: str
    args: tuple[Expr, ...] = ()


@frozen
class Method:
    """A call of a method of a lattice or a text, as in `voters.contains(x)`."""

    name: str
    receiver: Expr
    args: tuple[Expr, ...] = ()


@frozen
class Size:
    """The size of a lattice value, text or tuple (an expression), or of a roster (its name)."""

    of: Expr | str


@frozen
class Here:
    """The address of the node that evaluates the rule."""


@frozen
class Now:
    """The time at which the tick began, in seconds since the epoch (float)."""


@frozen
class TickNumber:
    """The number of the tick, from 1: the logical clock of Dedalus."""


@frozen
class Random:
    """A float in [0, 1) that depends on seed, node, tick, rule and the rows of the body."""


@frozen
class TupleExpr:
    """`(x, y)`: a tuple of values."""

    items: tuple[Expr, ...]


@frozen
class SetExpr:
    """`{x}`: a set value, for a SetUnion column."""

    items: tuple[Expr, ...]


@frozen
class MapExpr:
    """`{k: v}`: a map value, for a MapUnion column."""

    items: tuple[tuple[Expr, Expr], ...]


@frozen
class Field:
    """`field(command, 1, int)`: an item of a tuple, counted from 0, with its type.

    The tick fails if the value is not a tuple, is too short, or has a value of another type there.
    """

    of: Expr
    place: int
    type: Type


AggregateName = str
"""A key of `AGGREGATES`."""


@frozen
class Aggregate:
    """An aggregate in a head; the other head columns are its group.

    It ranges over the matches of the body: one per combination of body rows, including the columns
    that are `_`.

    - `count()` counts the matches, and `count(x)` the different values of x.
    - `argmax(v, by=n)` is the v of the match with the greatest n, and the greatest such v.
    - `choose(v)` picks one v by a priority that depends on the seed.
    - `collect(v)` is the tuple of the different v, sorted.
    - `index(v)` keeps every row.  It is the rank of v, from 0, among the different v.
      `index(v, per=g)` ranks the v with the same g; here `by` is g.
    """

    name: AggregateName
    value: Expr | None = None
    by: Expr | None = None

    @property
    def kind(self) -> AggregateKind:
        """The properties of the aggregate function."""
        return AGGREGATES[self.name]

    @property
    def counts_duplicates(self) -> bool:
        """Whether a second match with the same value can change the result."""
        return self.kind.counts_duplicates and not (self.kind.counts and self.value is not None)


Expr = (
    Var | Wild | Const | Unary | Binary | Call | Method | Size | Here | Now | TickNumber
    | Random | TupleExpr | SetExpr | MapExpr | Field | When
)  # fmt: skip
HeadArg = Expr | Aggregate

# ------------------------------------------------------------------- literals


@frozen
class InOrder:
    """Advice to read an atom's rows in the order of a column, once the variables `after` are bound.

    An evaluator then skips the rows that a comparison of this column excludes.  That changes no
    result, so the atom may be copied into any rule.

    An atom that `breaks_ties` is read for one value of each earlier sorted atom.  If the rule has
    a `StopAfter`, it stops likewise, with the variable `begin` as its `start`.
    """

    column: int
    after: tuple[str, ...]
    descending: bool = False
    breaks_ties: bool = False
    begin: str = ""


@frozen
class Atom:
    """`link(x, y)` or `notin(link(x, y))`, with one argument per column.

    An argument that is an expression is compared with its column once its variables are bound.  A
    negated atom binds nothing, so another literal must bind its variables.  `at` is a tick number:
    Dedalus can read a collection as it was at that tick.
    """

    collection: str
    args: tuple[Expr, ...]
    negated: bool = False
    at: int | None = None
    span: Span = field(default=Span(), compare=False)
    order: InOrder | None = field(default=None, compare=False, repr=False)


@frozen
class Condition:
    """A condition.  `Var == expr` binds the variable if nothing else has bound it."""

    test: Expr
    span: Span = field(default=Span(), compare=False)


@frozen
class Each:
    """`each(x, values)`: ranges over the elements of a value.

    A SetUnion value or a tuple takes one item, a MapUnion value two: the key and the value.  An
    item that is a free variable is bound; any other item is compared.
    """

    items: tuple[Expr, ...]
    source: Expr
    span: Span = field(default=Span(), compare=False)


Literal = Atom | Condition | Each

# ---------------------------------------------------------- rules and programs

Operator = OneOf["<=", "<+", "<-", "<+-", "<~"]


@frozen
class StopAfter:
    """Lets a rule stop reading its sorted atom once it has derived `rows` rows of `head`.

    That changes the rule's result.  So whatever reads `head` must need only its first rows in that
    order, for each value of the atom's variables `after`.  Without an aggregate, the atom's own
    variables do not count among these.  It is an error in a rule with another head: see
    `early_termination.py`.

    `start` may name one of these variables.  Unless its value is None, whatever reads the head must
    need no row before that value.  Rows at that value do not count among the first ones.  False
    stands for a start at None, because no index sorts bools.
    """

    head: str
    rows: int
    start: str = ""


@frozen
class Rule:
    """`head op body`.

    `name` is unique in the program, and stays the same if other rules change (`elected_1`).
    `origin` names the pass or notation that added a rule which the user did not write.

    Only a service has rules with `sets`, for `t(k).set(c=v)`.  It has an item for each column after
    the key: its name if the rule sets it, else "".  The operator is `<+-`, and a literal fetches
    the other columns.  The fetched columns are not written, so rules that set different columns do
    not conflict.

    Only a `refuse` rule has a `status`: the HTTP status of its refusals, or 0 for the default.

    `if_missing` has the reason and the status of an `or_refuse`.  It becomes a `refuse` rule when
    the service is checked, so no stored rule has it.

    `exempt` names the calls that an `every_call` leaves out, in each copy of its rule.  Only the
    notes of `check` read it, and it is no part of the version.
    """

    name: str
    head: str
    args: tuple[HeadArg, ...]
    op: Operator
    body: tuple[Literal, ...]
    origin: str = ""
    span: Span = field(default=Span(), compare=False)
    sets: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    stop_after: StopAfter | None = field(default=None, repr=False, kw_only=True)
    status: int = field(default=0, repr=False, kw_only=True)
    if_missing: tuple[str, int] | None = field(default=None, repr=False, kw_only=True)
    exempt: tuple[str, ...] = field(default=(), compare=False, repr=False, kw_only=True)


@frozen
class Facts:
    """Rows that the program states.

    Without `at` they are there from a node's first tick on; a durable table has them only from its
    very first start.  A number is Dedalus's `@N`: the rows are there at that tick only.
    """

    collection: str
    rows: tuple[tuple[object, ...], ...]
    at: int | None = None
    span: Span = field(default=Span(), compare=False)


Kind = OneOf[
    "table", "scratch", "channel", "periodic", "input", "output", "const", "roster",
    "invariant", "eventually",
]  # fmt: skip

CLOCK = "clock"
"""The collection of deliveries, which the simulator fills for a Dedalus program."""
CRASH = "crash"
"""The collection of crashed nodes, which the simulator fills for a Dedalus program."""


@frozen
class Column:
    """One column.  Key columns come first; without a key column, the whole row is the key.

    `default` and `was` are for data of an older version of the program: the value that its rows
    get if they lack the column, and the name that the column had.

    `nullable` is for a column of SQL that may be NULL.  Its `type` is `Any`, and `nullable` is the
    declared type of its other values, by which a feed reads its cells.
    """

    name: str
    type: Type
    key: bool = False
    default: tuple[object, ...] = field(default=(), compare=False)
    was: str = field(default="", compare=False)
    nullable: Plain | None = field(default=None, compare=False, repr=False)


@frozen
class Collection:
    """A declared collection.

    - `name` is unique in the program: the name of the attribute, after its `use` path
      (`inner.put`).
    - `wire` is the name of a channel between nodes: `use` path, declaring class, name.
    - `period` is the interval of a periodic, in seconds.  A periodic has one column, the number of
      its firing, from 1.
    - `role` is the role of a roster.  A roster has one column, the Address.
    - `fifo` asks that a channel keeps the order of each sender.  Such a channel is `durable`, too.
    - `for_reads` says that a crash may lose or repeat the rows of a durable channel, because they
      change nothing that survives the crash.  Only `coordinate` sets it.
    - `loss` is "lossy" if a channel may lose rows, but neither repeats nor reorders them.  It is
      "bounded" if a FIFO channel keeps only so many rows for a node that is down.  Only
      `coordinate` sets it.
    - `final` asks that an output never takes back a row that it showed.
    - `sink` asks that a node numbers the rows of a final output, and keeps them for a sink.
    - `upsert` has the columns by which a sink replaces rows.  If the column `delete_if` of a result
      is true, the sink deletes the row instead.
    - `skip_failing` lets a window close without the groups on which a rule for it fails.
    - `was` is the name of a table in an older version of the program.
    - `inserted_by` is set if `coordinate` has added the collection, as `Rule.origin` is.  It is no
      part of a version, so a program from a store does not have it.

    Each row of an `invariant` is a violation.  An `eventually` must have rows at the end of a run.
    """

    name: str
    kind: Kind
    columns: tuple[Column, ...]
    durable: bool = False
    fifo: bool = field(default=False, repr=False, kw_only=True)
    for_reads: bool = field(default=False, repr=False, kw_only=True)
    loss: OneOf["", "lossy", "bounded"] = field(default="", repr=False, kw_only=True)
    final: bool = False
    sink: bool = field(default=False, repr=False, kw_only=True)
    upsert: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    delete_if: str = field(default="", repr=False, kw_only=True)
    skip_failing: bool = field(default=False, repr=False, kw_only=True)
    wire: str = ""
    period: float = 0.0
    role: str = ""
    was: str = field(default="", compare=False)
    doc: str = ""
    span: Span = field(default=Span(), compare=False)
    inserted_by: str = field(default="", compare=False, repr=False, kw_only=True)


MethodClass = OneOf["morphism", "monotone", "plain"]


@frozen
class LatticeDecl:
    """A user's lattice: its class, its carrier, and the marks and types of its methods."""

    name: str
    path: str  # "module:Qualified.name"; the class itself is in Externals
    carrier: Type
    methods: tuple[tuple[str, MethodClass], ...] = ()
    results: tuple[tuple[str, Type], ...] = ()
    parameters: tuple[tuple[str, tuple[Type, ...]], ...] = ()  # of marked methods
    span: Span = field(default=Span(), compare=False)
    digest: str = ""  # of the Python source; set if the program is a version of a replica


@frozen
class FunctionDecl:
    """A user's `@function`, which must be pure and deterministic; monotone only if marked."""

    name: str
    path: str
    params: tuple[Type, ...]
    result: Type
    monotone: bool = False
    span: Span = field(default=Span(), compare=False)
    digest: str = ""  # of the Python source; set if the program is a version of a replica


@frozen
class Guard:
    """A promise that a protocol deals with its own points of order.

    `scope` is a `use` path, or "" for the whole program.  `by` says how, in any words, such as
    "ballot order".
    """

    scope: str
    by: tuple[str, ...]
    ordered: tuple[str, ...] = ()  # collections that are an agreed log
    regained: tuple[str, ...] = ()
    """Collections whose last rows a node gets again from others if a crash loses them."""
    sealed: tuple[tuple[str, str], ...] = ()
    """Pairs (rows, complete).  A row of `complete` promises that `rows` gets no more rows that
    agree with it in the columns of the same names."""
    span: Span = field(default=Span(), compare=False)
    extensible: tuple[str, ...] = field(default=(), compare=False)
    """Collections to which any rule may add rows.  Only the analysis needs this, so no store keeps
    it."""


@frozen
class Assume:
    """A promise of the user about a collection, which exploration can refute.

    - "fd": the columns `key` determine the columns `value` where the rows are made.
    - "injective": different `key` columns have different `value` columns.
    - "sealed": the rows of each `key` are complete when a rule reads them.
    - "ends": a row of this input says that the node's client has no more rows for that `key`.
    - "watermark": a row of this input says the same of all rows below a time, in the column `key`.
    - "changes": this input is a change log of rows with that `key`.
    - "converged": at quiescence, all nodes of the role hold the same rows.
    - "ghost": only tests need the collection, and only other ghosts read it.

    Only the analysis states the further kinds "final" and "reclaimed": see
    `analysis/streams/batch_equivalent.py`.
    """

    kind: OneOf[
        "fd", "sealed", "injective", "ends", "watermark", "changes", "converged", "ghost", "final",
        "reclaimed",
    ]  # fmt: skip
    collection: str
    key: tuple[str, ...]
    value: tuple[str, ...] = ()
    span: Span = field(default=Span(), compare=False)


@frozen
class Intent:
    """What the author means, where the rules do not say it.  No store keeps this.

    - "copies": the nodes of the role must agree on these tables, as if they were one node.
    - "varies": each node may hold its own rows in these tables.
    - "together": the messages that one row causes on these channels form a transaction.  With
      `per`, they form one for each value of these columns.
    - "apart": they do not.
    - "decides": a node votes yes for a part of a transaction if the part changes one of these
      tables, outputs or channels.
    - "optional": it votes yes even if the part does not change them.
    - "lossy": rows of these channels may be lost, but stay in order.
    - "idempotent": a second copy of a row of these channels changes nothing.
    - "unordered": rows of these channels may take effect in any order.
    - "bounded": a node that is down may miss rows of these channels.
    - "forgets": a start empties these tables, or a client's outbox for these channels to a log.
    - "unread": no client reads these tables, so windows may keep partial results instead of rows.
    - "finite": the clients end these inputs, so rules may wait for that end.
    - "endless": they never do, so rules take the rows so far.
    - "accepted": this result may depend on the order of arrival, for the given `reason`.
    """

    kind: OneOf[
        "copies", "varies", "together", "apart", "decides", "optional", "lossy", "unordered",
        "idempotent", "bounded", "forgets", "unread", "finite", "endless", "accepted",
    ]  # fmt: skip
    collections: tuple[str, ...]
    span: Span = field(default=Span(), compare=False)
    reason: str = field(default="", repr=False, kw_only=True)
    per: tuple[str, ...] | None = field(default=None, repr=False, kw_only=True)


@frozen
class Class:
    """A class in which a part of a program is written: the program's own, or one that it inherits.

    `source` says where the class is found: "package.module:Name". `bases` are such sources, too.
    """

    source: str
    bases: tuple[str, ...] = ()
    doc: str = ""
    span: Span = field(default=Span(), compare=False)


@frozen
class Module:
    """A program that another one embeds under `path`, as `order = use(Replicated)` does.

    `source` says where its class is found: "package.module:Name"; "" if the path is only a name for
    collections. `roles` maps the roles in its rosters to roles of the cluster. `columns` maps
    columns that the module never looks into to the typed columns that replace them.
    """

    path: str
    source: str
    roles: tuple[tuple[str, str], ...] = ()
    columns: tuple[tuple[str, tuple[Column, ...]], ...] = ()
    span: Span = field(default=Span(), compare=False)


@frozen
class Operation:
    """An operation, a query, a timer or a task of a service.

    The input `name` holds the call, and the input `name.id` its id.  The scratches `name.refuse`,
    `name.answer` and `name.due` hold what rules derive for it.  A task's last column is the result
    of its `function`, "module:name".  It may limit the `seconds` of an attempt, the `attempts` for
    a row, and its `concurrency`; 0 states no limit.  With `attempts`, `name.failed` is a task
    without a function and without `due`.  Its last column is the error of the last attempt.

    `rules` names the rules that belong to the operation, in source order.  Each of them reads the
    input.  With `first`, the answer has only that many rows, sorted by the column `by`.  With
    `has_caller`, the last column of the input is the caller, or "" if there is none.
    """

    name: str
    kind: OneOf["operation", "query", "timer", "task"]
    rules: tuple[str, ...] = ()
    late: bool = False
    ordered: bool = False
    first: int = 0
    by: str = ""
    descending: bool = False
    function: str = ""
    seconds: float = 0.0
    attempts: int = 0
    concurrency: int = 0
    has_caller: bool = False
    then: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    """The columns that sort the rows which tie in `by`.  A "-" before a name reverses it."""
    offline: bool = field(default=False, repr=False, kw_only=True)
    """Whether the author lets a replica answer this call alone."""


@frozen
class Counter:
    """A table whose last column is an int.  All other columns are its key; there may be none.

    Each match of a rule for the scratch `name.add` adds its last column to that int.
    """

    name: str
    escrow: bool = False


@frozen
class Partition:
    """The tables whose first column is `by` are split among `groups` logs.

    With `anywhere`, so are the tables that have this column in another place.  `place` says how a
    key finds its group: by its "checksum", or by its "prefix".

    In a compiled program, `roles` has the role of each group, and `group` is its own number.
    """

    by: str
    groups: int
    roles: tuple[str, ...] = ()
    group: int = 0
    anywhere: bool = field(default=False, repr=False, kw_only=True)
    place: str = field(default="checksum", repr=False, kw_only=True)


@frozen
class Migration:
    """Rules that run once, to derive a service's tables from those of the previous version.

    `collections` has every collection that the rules use.  The old version of a table `t` is the
    collection `name.t`, where `name` is the name of the migration.
    """

    name: str
    collections: tuple[Collection, ...]
    rules: tuple[Rule, ...]
    span: Span = field(default=Span(), compare=False)


@frozen
class Service:
    """What a service declares beside its collections.

    It remembers given idempotency keys for `hours`, and at most `ids` of them.  `seconds` is the
    time limit of a call, or 0 if the service states none.  `stale` has each table that a replica
    may read without the log, with the seconds for which it may answer by old rows.

    A service is written for one machine, and compiled to a program for replicas.  In that program,
    `source` holds the rules as they were written, and `free` names the operations that a replica
    may answer at once.  The operations in `escrow` are answered at once only if the replica holds
    enough rights.
    """

    operations: tuple[Operation, ...]
    counters: tuple[Counter, ...] = ()
    hours: float = 24.0
    ids: int = 10_000_000
    source: Program | None = None
    free: tuple[str, ...] = ()
    escrow: tuple[str, ...] = ()
    partition: Partition | None = None
    seconds: float = 0.0
    stale: tuple[tuple[str, float], ...] = ()
    migrations: tuple[Migration, ...] = field(default=(), repr=False)
    feed: tuple[str, ...] = ()
    """The tables whose changes clients can follow.  The changes are kept for `feed_hours`."""
    feed_hours: float = 0.0
    public: tuple[str, ...] = ()
    """The invariants whose rows a refusal may show to any caller."""
    retired: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    """The migrations that the service no longer declares, because all its rows have been through
    them."""
    erase_hours: float = field(default=0.0, repr=False, kw_only=True)
    """How soon the bytes of a deleted row leave the disks, or 0 for ten minutes."""
    survives_restart: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    """The stale tables whose bound goes on after a restart, measured by the wall clock."""
    copied: tuple[tuple[str, float], ...] = field(default=(), repr=False, kw_only=True)
    """Each table that all groups have a copy of, with the greatest age of a copy in seconds."""
    offline: bool = field(default=False, repr=False, kw_only=True)
    """Whether the author lets a replica answer all queries and all free operations alone."""


@frozen
class Program:
    """The whole program of one role, with inheritance and `use` resolved.

    `classes` and `modules` remember what was resolved, so that the program can be printed: the
    classes in which it is written, its own last, and the programs that it embeds.
    """

    name: str
    collections: tuple[Collection, ...]
    rules: tuple[Rule, ...]
    facts: tuple[Facts, ...] = ()
    lattices: tuple[LatticeDecl, ...] = ()
    functions: tuple[FunctionDecl, ...] = ()
    guards: tuple[Guard, ...] = ()
    assumptions: tuple[Assume, ...] = ()
    notation: OneOf["python", "dedalus", "sql", "pydatalog"] = "python"
    doc: str = ""
    service: Service | None = field(default=None, kw_only=True)
    intents: tuple[Intent, ...] = field(default=(), repr=False, kw_only=True)
    classes: tuple[Class, ...] = field(default=(), compare=False)
    modules: tuple[Module, ...] = field(default=(), compare=False)
    span: Span = field(default=Span(), compare=False)


@frozen
class Role:
    """`size` nodes named `name-0`, `name-1`, ... run `program`."""

    name: str
    program: Program
    size: int = 1
    members: int = field(default=0, repr=False, kw_only=True)
    """If the role is `replicated`: how many processes form the group of each node.  Otherwise 0.

    The rules see only the nodes.  A group goes on while a majority of its members is up.
    """


@frozen
class Deployment:
    """The roles of a `Cluster`."""

    name: str
    roles: tuple[Role, ...]
