"""Adds the rules with which a queue in the order of time delivers many ripe rows in portions.

The queue delivers the least row of each key in one tick.  A snapshot has millions of keys, all with
one time.  Rows with different keys commute, so a tick may as well take only some of them:

    crowded(size) <= ripe_rows(count) & size(size) & (count > size)
    ranked(key, command, index(command)) <= ripe(key, command) & crowded(_)
    portion(key, command) <= ranked(key, command, rank) & crowded(size) & (rank < size)

The other rows stay in the queue, and `passed` stands still until none is ripe.  These rules store
nothing, so a crash between two portions is like any other.  `queue_remedy.py` fills `SHRINK`.

A sink counts the equal results of one tick once.  If its results lack the key, it could tell a time
that is split from one that is not.  The portions then have whole times.
"""

from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.streams.wait_insertion import INT, WILD, make_atom, make_comparison
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.inserted_waits import COMMAND, NEXT, ORDER, SHOWN, flatten_name, inserted_paths
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of
from bloomish.runtime.node.recovery.rule_builder import RuleBuilder

PORTION_VALUES = 250_000
"""About how many values the rows of one portion have."""
SHRINK = "-queue.shrink"
"""The input with a smaller size.  It holds until no row is ripe; a size of 0 holds for one tick."""
SIZES, SIZE, RIPE_ROWS, CROWDED, RANKED, PORTION = (
    f"-queue.{name}" for name in ("sizes", "size", "ripe_rows", "crowded", "ranked", "portion")
)
RIPE = f"{ORDER}.ripe"
ANY = ir.Plain("Any")


@dataclass(frozen=True)
class QueueRules:
    """How a program takes the rows of its queue."""

    most: int = 0
    """The usual size of a portion, or 0 if the program takes no portions."""
    sink_without_key: str = ""
    """An output that needs all rows of one time together.  A size then counts times, not rows."""


def portion_size(program: ir.Program) -> int:
    """Return how many rows of its queue a program takes in one tick, or 0 if it has no queue."""
    if ORDER not in inserted_paths(program):
        return 0
    commands = (rule.args[1] for rule in program.rules if rule.head == f"{ORDER}.submit")
    widths = (len(command.items) for command in commands if isinstance(command, ir.TupleExpr))
    return max(1, PORTION_VALUES // max(widths, default=1))


def add_queue_rules(program: ir.Program, is_recorded: bool) -> tuple[ir.Program, QueueRules]:
    """Return a program with these rules, if it has a queue with several keys.

    `why` explains a recorded run by the planned rules.  So such a run takes portions only after a
    tick has been too large.
    """
    most = portion_size(program)
    keys = {rule.args[0] for rule in program.rules if rule.head == f"{ORDER}.submit"}
    if not most or keys == {ir.Const(0)}:  # with one key, a tick takes one row
        return program, QueueRules()
    found = QueueRules(most, _sink_without_key(program))
    builder = _QueueRuleBuilder(program)
    builder.add_size(None if is_recorded else most)
    builder.add_portion(most, has_whole_times=bool(found.sink_without_key))
    return builder.program(), found


def _sink_without_key(program: ir.Program) -> str:
    """Return an output with a sink for which rows with different keys may have equal results."""
    sinks = {
        head: output.name
        for output in program.collections
        if output.sink and not output.upsert
        for head in (output.name, SHOWN + flatten_name(output.name))
    }
    followed = {one.name for one in program.collections if one.kind == "scratch"} | sinks.keys()
    keyed: dict[str, set[int]] = {}  # for each event: the columns that have the key in all rows
    for rule in program.rules:
        if rule.head == f"{ORDER}.submit":
            match rule.args:  # see `insert_queue`
                case key, ir.TupleExpr((_, _, ir.Const(str(label)), *_)):
                    cells = enumerate(atoms_of(rule)[0].args)
                    keyed[NEXT + flatten_name(label)] = {at for at, cell in cells if cell == key}
    events = [*keyed]
    for event in events:
        for rule in program.rules:
            read = [atom for atom in filter(is_positive, rule.body) if atom.collection in keyed]
            if rule.head not in followed or all(atom.collection != event for atom in read):
                continue
            keys = {atom.args[at] for atom in read for at in keyed[atom.collection]}
            places = {at for at, arg in enumerate(rule.args) if arg in keys}
            if not (rule.head in keyed and keyed[rule.head] <= places):
                keyed[rule.head] = places & keyed.get(rule.head, places)
                events.append(rule.head)
    return next((name for head, name in sinks.items() if keyed.get(head) == set()), "")


class _QueueRuleBuilder(RuleBuilder):
    def add_size(self, usual: int | None) -> None:
        """Derive the size of a portion, and whether more rows than that are ripe."""
        size, count = ir.Var("size"), ir.Var("count")
        self._declare(SHRINK, "input", INT)
        self._declare(SIZES, "table", INT)
        for name in (SIZE, RIPE_ROWS, CROWDED):
            self._declare(name, "scratch", INT)
        known = make_atom(SIZES, size)
        self._add(SIZES, [size], make_atom(SHRINK, size))
        self._add(SIZES, [size], known, make_comparison(size, "==", ir.Const(0)), op="<-")
        self._add(SIZES, [size], known, make_atom(RIPE_ROWS, WILD, negated=True), op="<-")
        self._add(SIZE, [ir.Aggregate("min", size)], known)
        self._add(RIPE_ROWS, [ir.Aggregate("count")], make_atom(RIPE, WILD, WILD))
        ripe = make_atom(RIPE_ROWS, count)
        self._add(CROWDED, [size], ripe, make_atom(SIZE, size), make_comparison(count, ">", size))
        if usual is not None:
            too_many = make_comparison(count, ">", ir.Const(usual))
            is_usual = make_atom(SIZE, WILD, negated=True)
            self._add(CROWDED, [ir.Const(usual)], ripe, too_many, is_usual)

    def add_portion(self, most: int, has_whole_times: bool) -> None:
        """Let a crowded queue deliver and delete only its earliest ripe rows."""
        key, rank, size = ir.Var("key"), ir.Var("rank"), ir.Var("size")
        self._declare(RANKED, "scratch", ANY, ANY, INT)
        self._declare(PORTION, "scratch", ANY, ANY)
        crowded = make_atom(CROWDED, WILD)
        order = ir.Aggregate("index", ir.Field(COMMAND, 0, ANY) if has_whole_times else COMMAND)
        self._add(RANKED, [key, COMMAND, order], make_atom(RIPE, key, COMMAND), crowded)
        self._add(
            PORTION,
            [key, COMMAND],
            make_atom(RANKED, key, COMMAND, rank),
            make_comparison(rank, "<", ir.Const(most)),  # so the engine derives no further ranks
            make_atom(CROWDED, size),
            make_comparison(rank, "<", size),
        )
        taking = {(f"{ORDER}.due", "<="), (f"{ORDER}.held", "<-")}
        for rule in self._program.rules:
            reads = {atom.collection for atom in atoms_of(rule)}
            if (rule.head, rule.op) in taking and RIPE in reads:
                in_portions = with_renamed_reads(rule, {RIPE: PORTION})
                self._add(rule.head, rule.args, *in_portions.body, op=rule.op)
                body = *rule.body, replace(crowded, negated=True)
                self.rules[rule.name] = replace(rule, body=body)
