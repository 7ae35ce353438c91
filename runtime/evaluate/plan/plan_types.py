"""Plans as data: the planner makes them, the engine runs them, `text` prints them.

The engine (`engine/src/plan/python_plan_reader.rs`) reads the dataclasses by attribute and the
named tuples by position.  A change of a named tuple's fields is therefore a change of the engine
too.

A step finds the rows of a relation in one of four ways:

- SCAN reads all rows.
- PRIMARY finds a row by the columns that identify it.
- DELTA reads the changes that the plan follows.
- A number from 0 up is the number of an index.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from bloomish import ir
from bloomish.ir.aggregates import AGGREGATES, AggregateKind

Data = tuple[Any, ...]
"""An expression or a type for the engine: its kind, then its parts."""

SCAN = -1
PRIMARY = -2
DELTA = -3
NO_RELATION = -1
"""The relation number of a literal that reads no relation."""
FEW = 32
"""Reading this many rows is cheaper than any way around it.  Up to this size of a bucket or a
group, the engine takes no branch of a plan, reads no range, and keeps no state for a rule.  In a
recursion, and for a large change of a view, it takes branches from an eighth of this size on."""

# ------------------------------------------------------------------------ steps


Source = int | str
"""A comparison: the place of its condition, or the variable of a column (see
`range_predicates.py`)."""


class Bound(NamedTuple):
    """One end of a range.  Later steps drop the rows beyond it."""

    value: Data  # a register or constant
    is_strict: bool  # the step may skip the rows that have exactly this value
    shift: float = 0.0  # a constant that is added to the value: see `linear_comparisons.py`
    is_prefix: bool = False  # each text that begins with the value is within the bound


class Order(NamedTuple):
    """Read an index in the order of a column.

    See `range_scans.py`, `ir.InOrder` and `ir.StopAfter`.
    """

    column: int  # from the relation's arity on: one of its computed columns
    descending: bool = False
    first: int = 0
    least: tuple[Bound, ...] = ()
    most: tuple[Bound, ...] = ()
    equal: tuple[Data, ...] = ()  # the values of a hashed column, in place of bounds
    start: Data | None = None
    safe: tuple[float, float] | None = None  # with shifts: all rows outside this range are read
    is_lazy: bool = False  # the engine reads a bucket of few rows as a whole
    reads_ties: bool = False  # it reads the rows that equal a strict bound
    solves: tuple[Source, ...] = ()  # the comparisons that drop none of the rows, but at the ends
    skips_none: bool = False  # a later step would drop the rows with None
    witness_tests: tuple[Data, ...] = ()  # if any: the first row that passes them is enough


class AtomStep(NamedTuple):
    """Go on with each matching row of a relation, or ("absent") go on if no row matches."""

    kind: Literal["rows", "absent"]
    literal: int  # its place in the rule's body
    relation: int
    same: bool  # the relation belongs to the stratum of the rule's head
    ordered: bool  # a row must be older than the head row that it supports
    access: int  # SCAN, PRIMARY, DELTA or the number of an index
    columns: list[int]  # the columns that the lookup uses
    key: list[Data]  # the values of those columns
    binds: list[tuple[int, int]]  # (column, the register that takes its value)
    checks: list[tuple[int, Data]]  # (column, the value that it must have)
    equal: list[tuple[int, int]]  # pairs of columns that must have the same value
    order: Order | None = None


class EachStep(NamedTuple):
    """Go on with each element of a value."""

    kind: Literal["each"]
    literal: int
    source: Data
    width: int  # how many items an element has: 2 for the entries of a map
    binds: list[tuple[int, int]]  # (item, the register that takes it)
    same: list[tuple[int, Data]]  # (item, the variable that it must equal)
    equal: list[tuple[int, Data]]  # (item, the constant that it must equal by `==`)
    uses: list[int]  # the registers that `source` reads


class TestStep(NamedTuple):
    """Go on if a condition holds."""

    kind: Literal["test"]
    test: Data
    uses: list[int]
    literal: int


class ValueStep(NamedTuple):
    """Put a value into a register ("let"), or go on if the register has that value ("same")."""

    kind: Literal["let", "same"]
    register: int
    value: Data
    type: Data | None  # convert the value to this type first
    uses: list[int]
    source: Source | None = None  # the variable of the column that is compared


class HintStep(NamedTuple):
    """Put a value into a register, by which a later step finds its rows.

    Those rows are still tested.  So the engine may leave the register unknown, and read all rows.
    It does so if the value fails, or if some int could overflow by the `amount`.
    """

    kind: Literal["hint"]
    register: int
    value: Data
    amount: Data | None
    uses: list[int]
    relation: int | None  # the value is not needed while this relation has few rows


class ForkStep(NamedTuple):
    """Let a match take a branch in place of all further steps, if it begins with far fewer rows.

    The next step reads an atom, and so does the first step of each branch.
    """

    kind: Literal["fork"]
    branches: list[list[Step]]


Step = AtomStep | EachStep | TestStep | ValueStep | HintStep | ForkStep

# ------------------------------------------------------------------------ rules


class HeadValue(NamedTuple):
    """The value of a head column."""

    value: Data
    known: bool  # the column is plain, so a bottom here derives no row


DISTINCT = " distinct"
"""The end of the engine's name for `count(x)`."""


class AggregateColumn(NamedTuple):
    """One aggregate: the positions of its value and its `by` in a match."""

    name: str
    value: int
    by: int
    others: list[int]  # for `index` with `per`: the position of the `per` value in a match

    @property
    def kind(self) -> AggregateKind:
        """The properties of the aggregate function."""
        return AGGREGATES[self.name.removesuffix(DISTINCT)]

    @property
    def counts_duplicates(self) -> bool:
        """Whether a second match with the same value can change the result."""
        return self.kind.counts_duplicates and not self.name.endswith(DISTINCT)


@dataclass
class TwinPlan:
    """Finds the changed rows of a literal that cancel each other: see `cancelling_changes.rs`."""

    columns: list[int]  # the columns that the rest of the rule needs
    tests: list[Step]  # they read a changed row, and apply the tests that concern only that row


@dataclass
class DeltaPlan:
    """The plan that follows the changes of one literal's relation."""

    literal: int
    relation: int
    negated: bool
    same: bool  # the relation belongs to the stratum of the rule's head
    steps: list[Step]
    twins: TwinPlan | None
    shown: list[int] | None
    """The literal's columns that a head row determines, if they include the key, and if the head
    is a view with no other rule.  A head row is lost once no row has its values in these columns.
    """


@dataclass
class BoundPlan:
    """The plan that asks whether a given head row is derived.

    The first `width` columns of the row are in registers, from `register` on.
    """

    width: int
    register: int
    steps: list[Step]


@dataclass
class AggregatePlan:
    """How the matches of a rule become groups.

    A match has the plain head columns first, the group's before the others, then the values of
    the aggregates.
    """

    group: int  # how many columns identify a group
    plain: list[int]  # where a match has the plain head columns, in the order of the head
    columns: list[AggregateColumn]
    rule: int
    running: bool  # results are updated from changes; a last column counts the group's matches
    cut: int | None = None  # only rows with a lower rank are derived: see `top_k.py`
    never_fails: bool = False  # a failed result is a bottom: see `ir.service_structure.SUMS`


@dataclass
class TotalsPlan:
    """The numbers of the rules of `maintained_totals.py`.

    Only the `keeping` rule belongs to a stratum.
    """

    keeping: int
    reading: int
    ended: list[
        int
    ]  # they find the matches in the totals that a call ends: see `aggregate_inlining.py`
    calls_user_function: bool  # the engine then keeps the totals only once calls have needed them


@dataclass
class RulePlan:
    """One rule, with a plan for each way in which it runs: in full, for deltas, and backward."""

    name: str
    head: int
    each_tick: bool  # if false, the rule runs only when a relation in its body changes
    registers: int
    names: dict[int, str]  # the variable in each register, for printed plans
    args: list[HeadValue]
    full: list[Step]
    deltas: list[DeltaPlan]
    bound: BoundPlan | None
    aggregate: AggregatePlan | None
    reads: list[int]  # the relations of its positive literals
    copies: int | None  # the relation whose rows become head rows unchanged
    calls: list[int]  # the literals that begin with the id of a call with a time limit
    lenient: bool  # see `runtime/evaluate/error_tolerant_rules.py`
    counts_changes: bool  # the deltas tell exactly which matches came and went
    is_optional: bool = False  # it keeps the `totals` of another rule, if the engine wants them
    totals: TotalsPlan | None = None
    more: list[int] = field(default_factory=list)
    """The rules, of no stratum, whose matches count for this aggregate, too.  Then `reads` has only
    the relations that all of them read."""


# -------------------------------------------------------------------- relations


@dataclass
class ComputedColumn:
    """What a sorted index computes from each row.  The registers are the row's columns."""

    written: str  # columns that are written alike share one index
    tests: list[Data]  # a row is left out if one of them is false
    values: list[tuple[Data, Data]]  # each with the type to which it is converted, if it fits
    is_hashed: bool  # rows are ranked by a hash of the values; otherwise by the only value
    is_timed: bool  # it calls a function for a call with a time limit
    calls_user_function: bool  # the engine then builds it in slices, and guards each call


@dataclass
class RelationPlan:
    """A relation; its first `key` columns identify a row."""

    name: str
    arity: int
    key: int
    kind: str  # "base", "table", "view" or "event": see the planner
    types: list[Data]
    merges: list[tuple[int, Data]] = field(default_factory=list)  # (lattice column, its lattice)
    plain: list[int] = field(default_factory=list)  # non-key columns without a lattice
    ephemeral: bool = False  # emptied before each tick
    tracked: bool = False  # ephemeral, and rules follow its changes from tick to tick
    ranked: bool = False  # part of a recursion over several views
    sourced: bool = False  # its rows remember which rule derived them
    metered: bool = False  # its rows count towards the budget
    indexes: list[list[int]] = field(default_factory=list)
    computed: list[ComputedColumn] = field(default_factory=list)

    def ensure_index(self, columns: list[int]) -> int:
        """Return the number of the index on these columns; add it if there is no such index."""
        if columns not in self.indexes:
            self.indexes.append(columns)
        return self.indexes.index(columns)

    def ensure_computed(self, column: ComputedColumn) -> int:
        """Return the number of the computed column that is written like this one, or add it."""
        for number, known in enumerate(self.computed):
            if known.written == column.written:
                return number
        self.computed.append(column)
        return len(self.computed) - 1


@dataclass
class StratumPlan:
    """Relations that are computed together, and the rules that fill them."""

    relations: list[int]
    rules: list[int]
    recursive: bool


# ------------------------------------------------------- between ticks and nodes


@dataclass
class TablePlan:
    """A table, and the relations that hold its changes for the next tick."""

    relation: int
    name: str
    durable: bool
    minus: list[int] = field(default_factory=list)  # `<-`
    replace: list[int] = field(default_factory=list)  # `<+-`
    plus: list[tuple[int, int | None]] = field(default_factory=list)
    """The relations of `<+` rules, each with its index on the table's key.  There is no index if
    all columns are the key."""


@dataclass
class StagedPlan:
    """The `<+` rows of a collection that is not a table.

    `events` and `view` are pairs: the relation that the rules fill, and the relation that has
    the same rows at the next tick.
    """

    relation: int
    events: tuple[int, int] | None = None
    view: tuple[int, int] | None = None


@dataclass
class SendPlan:
    """A channel, and the relations whose rows are sent: once, or as long as they are derived."""

    wire: str
    channel: int
    standing: int | None = None
    events: int | None = None
    durable: bool = False
    """Whether the channel itself repeats each row until it has arrived."""


@dataclass
class OutputPlan:
    """An output or invariant, and the relations that clients see."""

    name: str
    events: int | None = None
    view: int | None = None
    shares: str | None = None
    """The rule that would copy a table into the view, if the view is the table's own relation."""


@dataclass
class ArrivalPlan:
    """A collection that is filled from outside; `wire` is a channel's name between nodes."""

    name: str
    relation: int
    wire: str | None


@dataclass
class FactsPlan:
    """Rows that the program gives, from the first tick on or at the tick `at`."""

    relation: int
    rows: list[tuple[object, ...]]
    at: int | None = None
    table: bool = False
    durable: bool = False
    roster: bool = False


@dataclass
class CutPlan:
    """A collection whose relation lacks the ranks behind a cut, and how to compute all its rows."""

    relation: int
    rule: int  # the rule that ranks
    columns: list[int]  # for each column of the collection: its place in the rows of that rule


@dataclass
class BudgetPlan:
    """The limit on the size of the metered relations: see `runtime/evaluate/call_budget.py`."""

    values: int = 0
    tables: list[int] = field(default_factory=list)
    message: str = ""


@dataclass
class Plan:
    """The plan of one program for one node."""

    relations: list[RelationPlan] = field(default_factory=list)
    rules: list[RulePlan] = field(default_factory=list)
    strata: list[StratumPlan] = field(default_factory=list)
    tables: list[TablePlan] = field(default_factory=list)
    staged: list[StagedPlan] = field(default_factory=list)
    sends: list[SendPlan] = field(default_factory=list)
    outputs: list[OutputPlan] = field(default_factory=list)
    arrivals: list[ArrivalPlan] = field(default_factory=list)
    facts: list[FactsPlan] = field(default_factory=list)
    # Each collection with its relation.
    contents: list[tuple[str, int]] = field(default_factory=list)
    cuts: list[CutPlan] = field(default_factory=list)
    budget: BudgetPlan = field(default_factory=BudgetPlan)
    last_time: int = 0  # the last tick number that a rule or fact names
    few: int = field(default_factory=lambda: FEW)


# ------------------------------------------------------------ before the planning


class Grouping(NamedTuple):
    """The layout of the relation for a rule's aggregates: group, other plain columns, results."""

    order: tuple[int, ...]  # the head columns in the order of that relation
    group: int  # how many columns identify a group
    ranks: bool  # `index` keeps every row of a group
    running: bool  # results are updated from changes; a last column counts the group's matches
    cut: int | None = None


@dataclass(frozen=True)
class RelationRule:
    """A rule between relations, before its joins are planned.

    A rule of the program becomes one or more of these: see the planner.
    """

    name: str
    head: int
    args: tuple[ir.HeadArg, ...]
    body: tuple[tuple[ir.Literal, int], ...]  # each literal with the relation that it reads
    types: Mapping[str, ir.Type]  # the types of the variables
    each_tick: bool
    head_types: list[ir.Type] = field(default_factory=list)
    source: ir.Rule | None = None  # the program's rule, unless the planner made this one
    raw: bool = False  # the head's values are already in the form of their columns
    copy: bool = False  # it only copies rows
    grouping: Grouping | None = None  # set if the rule has aggregates
    more: tuple[RelationRule, ...] | None = None  # further bodies: see `aggregate_inlining.py`
