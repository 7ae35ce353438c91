"""What has a test tried?  Names rules that never fired, and properties that were never tested.

A test that tries nothing finds nothing.  An invariant was tested if its premises held at some time:
see `world/coverage_probes.py`.  A rule that never fired may be rare, mistyped, or in need of other
inputs.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from bloomish import ir
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.simulation.ldfi.pre_post_conditions import specification_collections
from bloomish.runtime.simulation.world.convergence_check import converged_collections
from bloomish.runtime.simulation.world.coverage_probes import (
    any_row_probe,
    invariant_rules,
    premises,
    premises_probe,
)
from bloomish.runtime.simulation.world.property_collections import POST, PRE, read_only_by
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster

Fired = frozenset[tuple[str, str]]
"""Rules that have derived something: the name of the program, and of the rule."""
Place = tuple[str, str]
"""What identifies a collection in a cluster: the program ("" for channels), and the name."""
COORDINATION = "the inserted coordination"


class TestedNode(Protocol):
    """A node of a simulation."""

    member: ClusterMember
    evaluator: Evaluator


@dataclass(frozen=True, slots=True)
class IdleRule:
    """A rule that never fired."""

    program: str
    rule: ir.Rule
    missing: tuple[str, ...]
    """The collections that the rule reads, and that never had a row."""
    follows: bool
    """Whether this rule is idle only because other rules are: all rules that could fill the
    `missing` collections never fired.
    """

    @property
    def is_inserted(self) -> bool:
        return is_embedded(self.rule)


def is_embedded(rule: ir.Rule) -> bool:
    """Return whether a rule belongs to an embedded protocol, or to inserted coordination."""
    return bool(rule.origin) or "." in rule.name


@dataclass(frozen=True, slots=True)
class UntestedProperty:
    """A property that no run could have violated, and why."""

    collection: str
    why: str
    derived: bool = True
    """Does a rule say when the property is violated?"""
    called: bool = False
    """Is it an operation of a service?"""

    def __str__(self) -> str:
        return f"{self.collection}, because {self.why}"


@dataclass(frozen=True, slots=True)
class Coverage:
    """What all runs of a test have tried."""

    properties: tuple[str, ...]
    """The collections that say what must hold."""
    untested: tuple[UntestedProperty, ...]
    idle: tuple[IdleRule, ...]

    @property
    def complete(self) -> bool:
        """Was every property tested, and is there one at all?"""
        return bool(self.properties) and not self.untested


def fired_rules(nodes: Iterable[TestedNode]) -> Fired:
    """Return the rules that have fired at some node."""
    return frozenset(
        (node.member.program.name, rule) for node in nodes for rule in node.evaluator.fired()
    )


def compute_coverage(
    cluster: SimulatedCluster,
    fired: Fired,
    kept_promise: bool,
    compared: frozenset[str] | None = None,
) -> Coverage:
    """Return what runs have tried.

    `kept_promise` says whether `pre` and `post` shared a row.  `compared` has the collections whose
    replicas were compared at quiescence; it is None if the test does not do that.
    """
    properties = specification_collections(cluster)
    untested = [*_untested_invariants(cluster, fired)]
    if cluster.judge is not None:
        claims = cluster.judge.claims
        properties = (*properties, *claims.invariants)
        judge = _InvariantCoverage(claims.source.program, cluster.judge.fired_rules())
        names = (name for name in claims.invariants if not judge.was_invariant_tested(name))
        broken = " and ".join(
            f"`{assumption}`" for assumption in claims.assumptions if judge.has_derived(assumption)
        )
        excluded = f"; runs were not judged after they violated the assumption {broken}"
        untested += (
            UntestedProperty(name, judge.why_untested(name) + excluded * bool(broken))
            for name in names
        )
    if POST in properties and not kept_promise:
        untested.append(UntestedProperty(POST, f"it never had a row that `{PRE}` had, too"))
    if compared is not None:
        for replicated_table in converged_collections(cluster):
            name = f"converged({replicated_table.collection})"
            properties = (*properties, name)
            if replicated_table.collection not in compared:
                why = "no two nodes had it at quiescence, with rows in it"
                untested.append(UntestedProperty(name, why))
    return Coverage(properties, tuple(untested), tuple(idle_rules(_programs(cluster), fired)))


def add_operation_properties(
    tried: Coverage, operations: Sequence[str], succeeded: Container[str]
) -> Coverage:
    """Add the operations of a service as properties.

    An operation counts as untested if it never succeeded.
    """
    why = "no call of it succeeded"
    untested = (
        UntestedProperty(name, why, called=True) for name in operations if name not in succeeded
    )
    return Coverage((*tried.properties, *operations), (*tried.untested, *untested), tried.idle)


def add_equivalence_property(tried: Coverage, was_compared: bool) -> Coverage:
    """Add one property to `tried`: the coordinated program behaves as its original could."""
    untested = UntestedProperty(COORDINATION, "no row has come out of it")
    return Coverage(
        (*tried.properties, COORDINATION),
        tried.untested if was_compared else (*tried.untested, untested),
        tried.idle,
    )


def _programs(cluster: SimulatedCluster) -> Sequence[ir.Program]:
    return tuple({member.program.name: member.program for member in cluster.members}.values())


# ------------------------------------------------------------------ rules that never fired


def idle_rules(programs: Sequence[ir.Program], fired: Fired) -> Iterator[IdleRule]:
    """Yield the rules that never fired, in the order of the programs."""
    filled, may_fill = _filled_collections(programs, fired)
    for program in programs:
        places = _collection_keys(program)
        judging = {rule.name for rule in invariant_rules(program)}
        specification = read_only_by(program, (PRE, POST))
        for rule in program.rules:
            # A rule of an invariant fires only if the invariant is violated.
            if (program.name, rule.name) in fired or rule.name in judging:
                continue
            if rule.head in specification:
                continue
            read = dict.fromkeys(part.collection for part in rule.body if is_positive(part))
            missing = tuple(name for name in read if places[name] not in filled)
            follows = any(places[name] in may_fill for name in missing)
            yield IdleRule(program.name, rule, missing, follows)


def _collection_keys(program: ir.Program) -> dict[str, Place]:
    """Return the place of each collection; a channel has the same place for all roles."""
    return {
        collection.name: ("", collection.wire or collection.name)
        if collection.kind == "channel"
        else (program.name, collection.name)
        for collection in program.collections
    }


def _filled_collections(
    programs: Sequence[ir.Program], fired: Fired
) -> tuple[set[Place], set[Place]]:
    """Return the collections that had rows, and the heads of the rules that never fired."""
    filled: set[Place] = set()
    may_fill: set[Place] = set()
    for program in programs:
        places = _collection_keys(program)
        for rule in program.rules:
            has_fired = (program.name, rule.name) in fired
            (filled if has_fired else may_fill).add(places[rule.head])
        filled |= {places[facts.collection] for facts in program.facts}
        given = ("input", "periodic", "roster")
        filled |= {
            places[collection.name]
            for collection in program.collections
            if collection.kind in given
        }
    for program in programs:  # other channels get their rows from outside
        channels = {
            _collection_keys(program)[collection.name]
            for collection in program.collections
            if collection.kind == "channel"
        }
        filled |= channels - may_fill
    return filled, may_fill


# ------------------------------------------------------------- invariants that were never tested


def _untested_invariants(cluster: SimulatedCluster, fired: Fired) -> Iterator[UntestedProperty]:
    """Yield the invariants whose premises never held at any node."""
    judges = [_InvariantCoverage(program, fired) for program in _programs(cluster)]
    for name in dict.fromkeys(
        collection.name for _, collection in cluster.collections("invariant")
    ):
        if not any(judge.was_invariant_tested(name) for judge in judges):
            reasons = [why for judge in judges if (why := judge.why_untested(name))]
            yield UntestedProperty(name, [*reasons, "no rule derives it"][0], bool(reasons))


@dataclass(frozen=True)
class _InvariantCoverage:
    """Says for the invariants of one program whether their premises have held."""

    program: ir.Program
    fired: Fired

    def was_invariant_tested(self, collection: str, above: tuple[str, ...] = ()) -> bool:
        """Return whether some rule of an invariant, or of a view that it reads, was tested."""
        return any(
            self._has_tested_rule(rule, (*above, collection))
            for rule in self._rules_deriving(collection)
        )

    def has_derived(self, collection: str) -> bool:
        """Return whether a rule has derived a row of a collection."""
        return any(self._has_fired(rule.name) for rule in self._rules_deriving(collection))

    def why_untested(self, collection: str) -> str:
        """Return which premises never held; "" if no rule derives the invariant."""
        rules = self._rules_deriving(collection)
        read = dict.fromkeys(
            part.collection for rule in rules for part in rule.body if is_positive(part)
        )
        empty = [f"`{name}`" for name in read if not self._has_fired(any_row_probe(name))]
        if empty:
            return f"{' and '.join(empty)} never had a row"
        return "the rows that it reads never matched" if rules else ""

    def _rules_deriving(self, collection: str) -> list[ir.Rule]:
        return [rule for rule in self.program.rules if rule.head == collection]

    def _has_fired(self, rule: str) -> bool:
        return (self.program.name, rule) in self.fired

    def _has_tested_rule(self, rule: ir.Rule, above: tuple[str, ...]) -> bool:
        if premises(rule) is not None:
            return self._has_fired(premises_probe(rule.name))
        return all(
            self._has_fired(any_row_probe(part.collection))
            or (part.collection not in above and self.was_invariant_tested(part.collection, above))
            for part in rule.body
            if is_positive(part)
        )
