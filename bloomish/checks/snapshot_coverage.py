"""Finds the collections behind an inserted log that another replica's snapshot cannot restore.

A snapshot takes the place of commands.  That is right for a table that is equal at all replicas.
It is wrong for a table that *depends on its node*: on a command that is addressed to some nodes, on
a row that arrives without the log, or on `here`.  A snapshot also leaves out what the commands
would have sent and answered.

A log is recognised by its embedded module, and by the views that were put under that module's
path.  So this also holds for a stored program, and for a file of
`coordinate -o`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections, is_volatile
from bloomish.ir.memoization import once_per_program
from bloomish.ir.walk import atoms_of, uses_choose, walk_expressions

ORDERED = ".ordered_"
"""Follows the path of a log in the name of a view with the log's commands for this node."""
SEEN = ".at_"
"""Follows the path of a log in the name of a view with the log's commands for any node."""
UNPROVED = "unproved"
"""A const of a log: the tables in its snapshots that are not proved to be equal at all replicas."""
BOXES = ("submit", "keep")
"""The collections through which rules hand commands to a log."""
CALLS = ".calls."
"""A part of the label of each command that `replicate` makes."""


@dataclass(frozen=True)
class LogDependents:
    """The collections behind one inserted log for which a replica must apply every command."""

    own: tuple[str, ...] = ()
    """The tables that are in no snapshot, because they depend on their node."""
    unproved: tuple[str, ...] = ()
    """The tables that are in snapshots, although replicas are not proved to be equal in them."""
    sends: tuple[str, ...] = ()
    """The durable channels on which commands make a replica send."""
    answers: tuple[str, ...] = ()
    """The events with which a replica answers commands that it has submitted, or that name it."""
    copied: tuple[str, ...] = ()
    """The tables in `own` that the program still puts into snapshots, as stored rules may."""

    @property
    def needs_every_command(self) -> tuple[str, ...]:
        """The collections in `own`, `unproved`, `sends` and `answers`.

        If there is any, the log keeps its commands for members that are absent.
        """
        return (*self.own, *self.unproved, *self.sends, *self.answers)

    @property
    def snapshot_loses_nothing(self) -> bool:
        """Whether a replica loses no row by installing a snapshot, once it has sent its answers."""
        return not (self.own or self.unproved or self.sends)


@once_per_program
def log_dependents(program: ir.Program) -> Mapping[str, LogDependents]:
    """Map the path of each inserted log that has snapshots to its `LogDependents`."""
    names = {collection.name for collection in program.collections}
    modules = {guard.scope for guard in program.guards if f"{guard.scope}.installed" in names}
    views = tuple(path + ORDERED for path in modules)
    reading = (rule for rule in program.rules if rule.head.startswith(views))
    read = {atom.collection for rule in reading for atom in atoms_of(rule)}
    paths = sorted(path for path in modules if f"{path}.deliver" in read)
    if not paths:
        return {}
    flow = _LogDataflow(program, paths)
    return {path: flow.log_dependents(path) for path in paths}


def without_node_local_snapshots(program: ir.Program) -> ir.Program:
    """Return a program whose snapshots leave out the tables that depend on their node."""
    copied = {
        (path, copied_name)
        for path, log in log_dependents(program).items()
        for copied_name in log.copied
    }

    def copies(rule: ir.Rule) -> bool:
        read = {atom.collection for atom in atoms_of(rule)}
        return any(
            (rule.head == table and f"{path}.installed" in read)
            or (rule.head == f"{path}.part" and table in read)
            for path, table in copied
        )

    if not copied:
        return program
    return replace(program, rules=tuple(rule for rule in program.rules if not copies(rule)))


class _LogDataflow:
    """How rows get from the logs at `paths` to the other collections of a program."""

    def __init__(self, program: ir.Program, paths: Iterable[str]) -> None:
        self._program = program
        self._declared = {collection.name: collection for collection in program.collections}
        self._protocols = tuple({f"{guard.scope}." for guard in program.guards if guard.scope})
        self._logs = tuple(f"{path}." for path in paths)
        self._rules = [
            rule
            for rule in program.rules
            if not rule.head.startswith(self._logs) or ORDERED in rule.head or SEEN in rule.head
        ]
        self._readers: dict[str, list[ir.Rule]] = defaultdict(list)
        for rule in self._rules:
            for atom in atoms_of(rule):
                self._readers[atom.collection].append(rule)
        self._causes = self._node_dependence_causes()

    def log_dependents(self, path: str) -> LogDependents:
        """Return the collections that depend on the log at `path`, as a `LogDependents`."""
        program = self._program
        declared = self._declared
        fed = self._downstream_collections([f"{path}.deliver"])
        views = [rule for rule in self._readers[f"{path}.deliver"] if ORDERED in rule.head]
        # The shared state is built to tolerate snapshots.  Its clients are told that an answer may
        # be lost.  Its in-memory tables only hold what waits for an answer or for a time.
        expects_gaps = any(CALLS in text for rule in views for text in _string_constants(rule))
        tables = [
            name
            for name in sorted(fed)
            if declared[name].kind == "table" and not self._is_outbox(name)
            if declared[name].durable or not expects_gaps
        ]
        restored = {rule.head for rule in self._readers[f"{path}.installed"]}
        forwarded = {name for name in tables if self._is_forwarded(name)}
        own = [
            table
            for table in tables
            if table not in restored or (self._causes[table] and table not in forwarded)
        ]
        listed = (
            row
            for facts in program.facts
            if facts.collection == f"{path}.{UNPROVED}"
            for row in facts.rows
        )
        unproved = {*forwarded, *(name for (name,) in listed)}
        return LogDependents(
            tuple(own),
            tuple(name for name in tables if name in unproved and name not in own),
            tuple(sorted({*self._durable_sends(fed)})),
            () if expects_gaps else tuple(sorted({*self._reply_events(path, views)})),
            tuple(name for name in own if name in restored),
        )

    def _downstream_collections(self, starts: Iterable[str]) -> set[str]:
        """Return the given collections, and all collections that they feed at the same node."""
        found = [*dict.fromkeys(starts)]
        seen = set(found)
        for name in found:
            heads = {rule.head for rule in self._readers[name] if rule.op != "<~"} - seen
            seen |= heads
            found += heads
        return seen

    def _heads_of_reading_rules(
        self, names: set[str], wanted: Callable[[ir.Rule], bool]
    ) -> Iterator[str]:
        """Yield the head of each rule that `wanted` accepts and that reads one of `names`."""
        for rule in filter(wanted, self._program.rules):
            if any(atom.collection in names for atom in atoms_of(rule)):
                yield rule.head

    def _is_outbox(self, name: str) -> bool:
        """Return whether a collection belongs to the sender of commands for another role."""
        paths = (path for path in self._protocols if name.startswith(path))
        return any(
            f"{path}outstanding" in self._declared and f"{path}deliver" not in self._declared
            for path in paths
        )

    def _durable_sends(self, fed: set[str]) -> Iterator[str]:
        def is_durable(rule: ir.Rule) -> bool:
            path, _, name = rule.head.rpartition(".")
            if name in BOXES and f"{path}.unsent" in self._declared:
                return True
            return rule.op == "<~" and self._declared[rule.head].durable

        handed = {*self._heads_of_reading_rules(fed, lambda rule: rule.head.startswith(self._logs))}
        return self._heads_of_reading_rules(
            fed | {name for name in handed if ".sent_" in name}, is_durable
        )

    def _reply_events(self, path: str, views: Iterable[ir.Rule]) -> Iterator[str]:
        """Yield the events that follow from a replica's own commands.  `views` read the log."""
        boxes = [f"{path}.{name}" for name in BOXES]
        submitted = {
            text
            for rule in self._program.rules
            if rule.head in boxes
            for text in _string_constants(rule)
        }
        own = (
            rule.head
            for rule in views
            if self._causes[rule.head] or submitted.intersection(_string_constants(rule))
        )
        events = self._downstream_collections(own) & ephemeral_collections(self._program)
        yield from (name for name in events if self._declared[name].kind == "output")
        sends = self._heads_of_reading_rules(events, lambda rule: rule.op == "<~")
        yield from (name for name in sends if not name.startswith(self._protocols))

    # -- what depends on its node

    def _node_dependence_causes(self) -> defaultdict[str, set[str]]:
        """Return, for each collection, the collections that make it depend on its node."""
        addresses = self._address_columns()
        starts = {
            name
            for name, collection in self._declared.items()
            if not name.startswith(self._logs)
            and (collection.kind in SOURCES or (collection.kind == "table" and addresses[name]))
        }
        starts.update(
            rule.head
            for rule in self._rules
            if rule.op != "<~" and (is_volatile(rule) or _depends_on_node_address(rule, addresses))
        )
        causes = defaultdict[str, set[str]](set)
        for start in starts:
            for name in self._downstream_collections([start]):
                causes[name].add(start)
        return causes

    def _address_columns(self) -> defaultdict[str, set[int]]:
        """Return the columns into which rules copy the address of their node."""
        addresses = defaultdict[str, set[int]](set)
        work = [rule for rule in self._rules if ir.Here() in rule.args]
        for rule in work:
            names = [ir.Here(), *_read_addresses(rule, addresses)]
            copies = {place for place, arg in enumerate(rule.args) if arg in names}
            if rule.op != "<~" and not copies <= addresses[rule.head]:
                addresses[rule.head] |= copies
                work += self._readers[rule.head]
        return addresses

    def _is_forwarded(self, table: str) -> bool:
        """Return whether the single-node commands that feed a table are all forwarded.

        The receiver of such a command forwards its row to the other replicas, where it feeds the
        table too.  Replicas then usually end equal.
        """
        paired: set[str] = set()
        for view in self._declared:
            if not view.startswith(self._logs):
                continue
            if SEEN in view:
                for rule in self._readers[view]:
                    pair = {view.replace(SEEN, ORDERED, 1), rule.head}
                    paired |= pair if pair <= self._causes[table] else set()
        return bool(paired) and paired == self._causes[table]


def _string_constants(rule: ir.Rule) -> set[str]:
    """Return the string constants of a rule.  One of them is the label of the rule's command."""
    return {
        expr.value
        for expr in walk_expressions(rule)
        if isinstance(expr, ir.Const) and isinstance(expr.value, str)
    }


def _read_addresses(rule: ir.Rule, addresses: Mapping[str, set[int]]) -> list[ir.Expr]:
    """Return the arguments of a body that stand for the node's address."""
    read = (atom.args[place] for atom in atoms_of(rule) for place in addresses[atom.collection])
    return [arg for arg in read if not isinstance(arg, ir.Wild)]


def _depends_on_node_address(rule: ir.Rule, addresses: Mapping[str, set[int]]) -> bool:
    """Return whether a rule uses the address of its node for more than copying."""
    read = _read_addresses(rule, addresses)
    parts = [*walk_expressions(rule)]
    if not all(isinstance(arg, ir.Var | ir.Here) for arg in read):
        return True
    if uses_choose(rule) and not {ir.Here(), *read}.isdisjoint(rule.args):
        return True
    copied = [*read, *rule.args]
    return any(parts.count(name) > copied.count(name) for name in (ir.Here(), *read))
