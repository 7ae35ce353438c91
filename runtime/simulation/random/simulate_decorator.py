"""`@simulate` turns a test into many runs of a cluster, one per seed, under random faults.

    from bloomish import simulate
    from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun

    @simulate(cluster, seeds=200, faults="loss=0.2,restart=1")
    def test_everything_arrives(run):
        run.insert("client-0", "want", (1, "k", "v"))
        run.quiet()
        assert run.rows("server-0", "store") == [("k", "v")]

The test also fails if an `invariant` gets a row, or if an `eventually` is still empty after
`run.quiet()`, or if one machine could not have given the answers of a service.  When a run fails,
the decorator looks for the fewest faults that still cause the same failure, and says how to repeat
them.
"""

from __future__ import annotations

import inspect
import logging
import math
import traceback
import warnings
from collections import deque, namedtuple
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from itertools import islice
from typing import TYPE_CHECKING, Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json_documents import decode_all, has_json
from bloomish.notation.cluster import Cluster
from bloomish.notation.elaborate import compiled
from bloomish.notation.program import ProgramMeta
from bloomish.runtime.client.errors import BEHIND, RowsRejected
from bloomish.runtime.client.json_argument_conversion import with_encoded_json
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.reference.expressions import RAISED
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import render_lines
from bloomish.runtime.inspect.why.node_state import DerivableState, InMemorySource
from bloomish.runtime.inspect.why.question_parsing import answer_question, parse_question
from bloomish.runtime.inspect.why.row_patterns import WorkBudget
from bloomish.runtime.node.step.rows_after_end import outputs_after_end
from bloomish.runtime.simulation.coordinated.load_with_original import (
    coordinate_with_original,
    load_with_original,
    simulated_mode,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults, parse_rates
from bloomish.runtime.simulation.random.final_properties import (
    compare_replicas,
    final_violations,
    run_until_quiet,
)
from bloomish.runtime.simulation.random.pre_post_conditions import promised_rows
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.random.unknown_addresses import unknown_address_warnings
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.convergence_check import with_converged
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    FaultSchedule,
    ScheduledFault,
    format_schedule,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import (
    EPOCH,
    SimulatedCluster,
    cluster_of_target,
    with_claims,
)
from bloomish.runtime.simulation.world.world import Violation, World
from bloomish.targets.program_loading import Target, cluster_target
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.runtime.client.service.call_results import Ok
    from bloomish.runtime.simulation.services.clients import SimulatedCall

logger = logging.getLogger("bloomish.simulation")
AFTER_JUMP = 8.0
"""The last seconds of a `jump` are simulated, so that replicas compare clocks and fire timers."""
START_YEARS = range(1971, 2200)
"""The years in which a run may start.  Later, a float of seconds would lose microseconds."""


class SimulatedRun:
    """One run of a test: insert rows, let time pass, and look at the nodes."""

    def __init__(self, world: ServiceWorld, ticks: int) -> None:
        self.world = world
        self._ticks = ticks
        self._healed = False
        self._caller: dict[str, str] = {}
        self._outsiders: set[str] = set()
        """The texts in the messages that the test has sent.  Any may be its address for replies."""
        self._late_counts: dict[tuple[str, str], int] = {}
        """For each node and output of late rows: how many of them the test was told about."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of all nodes."""
        return self.world.cluster.nodes

    @property
    def now(self) -> datetime:
        """The simulated time, in UTC.  The faults `skew` and `jump` move only a node's clock."""
        skipped = max(node.skipped for node in self.world.nodes.values())
        start = datetime.fromtimestamp(self.world.epoch, UTC)
        return start + timedelta(seconds=(self.world.now + skipped) / SECOND)

    def insert(self, node: str, collection: str, *rows: Row) -> None:
        """Insert rows into a node now.  A node that is down loses them.

        If they come after the end of a seal, the next `go` or `quiet` raises RowsRejected.
        """
        declared = self._declaration(node, collection)
        types = tuple(column.type for column in declared.columns) if declared else ()
        if any(map(has_json, types)):
            rows = tuple(with_encoded_json(row, ir.TupleOf(types)) for row in rows)
        self.world.insert(node, collection, rows)
        if declared and declared.kind == "channel":
            self._outsiders.update(_texts_in(rows))

    def _declaration(self, node: str, collection: str) -> ir.Collection | None:
        declared = self.world.cluster.member(node).program.collections
        return next((one for one in declared if one.name == collection), None)

    def _named_rows(self, node: str, collection: str, rows: Iterable[Row]) -> list[Any]:
        if (declared := self._declaration(node, collection)) is None:
            return [*rows]
        if any(has_json(column.type) for column in declared.columns):
            rows = map(decode_all, rows)
        named = _row_class(tuple(column.name for column in declared.columns))
        return [tuple.__new__(named, row) for row in rows]

    def call(
        self, node: str, name: str, /, *values: object, session: str | None = None, **named: Any
    ) -> SimulatedCall:
        """Begin a call of a service.

        `session` may be any name.  Calls with the same `session` share their session token.

        The call may go on at other replicas.  Its `result()` lets time pass until it has ended.
        """
        return self.world.clients_of(node).call(session, node, name, values, named | self._caller)

    def acting_as(self, caller: str) -> SimulatedRun:
        """Return this run with an `ask` and a `call` that act as this user: see `caller()`."""
        from bloomish.runtime.client.service.acting_as_user import (
            caller_option,  # most tests never need it
        )

        acting = copy(self)
        acting._caller = caller_option(caller)
        return acting

    def ask(self, node: str, name: str, /, *values: object, **named: Any) -> Ok[Any]:
        """Call a service, and return or raise what a real client would."""
        return self.call(node, name, *values, **{"session": "test"} | named).result()

    def invent(self, each: int = 3) -> None:
        """Let other clients make invented calls from now on, `each` for every operation."""
        self.world.invent(each, FAULTY_TIME / SECOND)

    def go(self, seconds: float) -> None:
        """Let this much virtual time pass, however many ticks that takes; faults may happen."""
        self.world.run(self.world.now + round(seconds * SECOND))
        self._require_no_late_rows()

    def _require_no_late_rows(self) -> None:
        late: list[Row] = []
        for member in self.world.cluster.members:
            for output in outputs_after_end(member.program).values():
                rows = self.world.outputs(member.node, output)
                late += rows[self._late_counts.get((member.node, output), 0) :]
                self._late_counts[member.node, output] = len(rows)
        if late:
            raise RowsRejected(len(late), [(row, BEHIND) for row in late])

    def jump(self, seconds: float | timedelta) -> None:
        """Let a long time pass at once.  Only its last 8 seconds are simulated.

        All clocks move on, so the timers that become due fire.  A `periodic` does not make up
        the firings of the skipped time.
        """
        seconds = seconds.total_seconds() if isinstance(seconds, timedelta) else seconds
        if not 0 <= seconds < math.inf:
            raise ValueError(f"a run cannot jump by {seconds} seconds\n  help: give a time ahead")
        simulated = min(seconds, AFTER_JUMP)
        for node in self.world.nodes.values():
            node.skipped += round((seconds - simulated) * SECOND)
        self.go(simulated)

    def quiet(self) -> None:
        """Let the planned faults happen, end them all, and run until nothing changes any more."""
        if not self._healed:
            limit = None if self.world.services else self._ticks  # a service's heartbeats never end
            self.world.run(max(FAULTY_TIME, self.world.now), limit)
            self.world.heal()
            self._healed = True
        for clients in self.world.services:
            self.world.settle(clients)
        if not self.world.services:
            run_until_quiet(self.world, self._ticks)
        self._require_no_late_rows()

    def rows(self, node: str, collection: str) -> list[Any]:
        """Return the rows that a collection holds, as named tuples."""
        return self._named_rows(node, collection, self.world.rows(node, collection))

    def outputs(self, node: str, output: str) -> list[Any]:
        """Return all rows that an output has handed over so far, as named tuples."""
        return self._named_rows(node, output, self.world.outputs(node, output))

    def why(self, node: str, row: str) -> str:
        """Return why a node has a row now, or why not.  `row` is as for `bloomish why`."""
        member = self.world.cluster.member(node)
        world = self.world
        service = member.program.service
        program = service.source if service and service.source else member.program
        rules = SourceRules(program, member.externals, world.cluster.rosters, world.seed)
        budget = WorkBudget()
        held = {
            name: world.rows(node, name)
            for name in rules.schemas
            if service is None or rules.kind(name) == "table"
        }
        state = DerivableState(
            rules, InMemorySource(None, held), budget, node, world.nodes[node].clock(world.now)
        )
        found = answer_question(parse_question(row, rules), [state], RowExplainer())
        return "\n".join(map(str, render_lines(found.steps)))

    def check(self) -> None:
        """Raise AssertionError if a property that the program states does not hold."""
        if self._healed and isinstance(self.world, JudgedWorld):
            self.world.judge_when_quiescent()
        elif isinstance(self.world, JudgedWorld):
            self.world.judge_so_far()
        unmet = final_violations(self.world, promised_rows(self.world)) if self._healed else []
        if self.world.services and not all(verdict.decided for verdict in self.world.verdicts()):
            raise AssertionError("the run has too many calls at once to be judged")
        if self._healed:
            unmet += compare_replicas(self.world, self._ticks).violations
        violations = [*self.world.violations, *unmet]
        if violations:
            raise BrokenProperties(violations)


@lru_cache(256)
def _row_class(columns: tuple[str, ...]) -> type[Row]:
    """Return a class of named tuples that are printed and pickled as plain tuples."""
    plain = {
        "__slots__": (),
        "__repr__": tuple.__repr__,
        "__reduce__": lambda row: (tuple, (tuple(row),)),
    }
    return type("Row", (namedtuple("Row", columns, rename=True),), plain)


def _texts_in(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, (tuple, list, set, frozenset)):
        for item in value:
            yield from _texts_in(item)


class BrokenProperties(AssertionError):
    """The test itself passed, but an `invariant` or `eventually` does not hold."""

    def __init__(self, violations: Sequence[Violation]) -> None:
        super().__init__("; ".join(map(str, violations)))
        self.properties = [violation.property for violation in violations]


KEPT_EXCEPTIONS = 100
"""A run remembers this many of the latest exceptions of the user's functions."""
SHOWN_ADDRESSES = 3
"""A test reports the lost messages to at most this many unknown addresses."""
Attempt = Callable[[int, FaultSchedule | None], tuple[Exception | None, World]]
"""Runs the test with a seed and a schedule; returns what it raised, and the world."""


def run_seeds(
    test: Callable[[SimulatedRun], None],
    cluster: SimulatedCluster,
    *,
    source: Callable[..., None],
    seeds: int | Sequence[int],
    faults: str,
    ticks: int,
    converged: Sequence[str],
    schedule: str | None,
    evaluator: str,
    start: datetime | None,
) -> None:
    """Run a test once per seed, and raise AssertionError for the first run that fails.

    Warnings name the line of the function `source`.  `bloomish.simulate` explains the options.
    """
    __tracebackhide__ = True
    epoch = _clock_start_seconds(start)
    simulated = with_claims(with_converged(cluster, converged), evaluator)
    simulated = replace(simulated, stores_plans=True)
    rates = parse_rates(faults)
    lost: dict[str, str] = {}

    def attempt(seed: int, repeated: FaultSchedule | None) -> tuple[Exception | None, JudgedWorld]:
        if repeated is None:
            drawn = draw_faults(rates, simulated.nodes, FAULTY_TIME, seed)
            world = JudgedWorld(simulated, seed, rates, drawn, evaluator, epoch=epoch)
        else:
            world = JudgedWorld(simulated, seed, FaultRates(), repeated, evaluator, epoch=epoch)
        run = SimulatedRun(world, ticks)
        raised: deque[tuple[str, Exception]] = deque(maxlen=KEPT_EXCEPTIONS)
        recording = RAISED.set(raised)
        try:
            test(run)
            run.check()
        except Exception as failure:  # whatever the test raises is its failure
            if raised:
                failure.add_note(_function_traceback(raised, failure))
            return failure, world
        finally:
            RAISED.reset(recording)
            for address, text in unknown_address_warnings(world, run._outsiders):
                lost.setdefault(address, text)
        return None, world

    repeated = None if schedule is None else parse_schedule(schedule, simulated.nodes)
    seeds_to_try = range(seeds) if isinstance(seeds, int) else seeds
    unjudged: dict[str, None] = {}
    for seed in seeds_to_try:
        failure, world = attempt(seed, repeated)
        if failure is not None:
            notes = [*[*lost.values()][:SHOWN_ADDRESSES], *islice(_rejection_notes(world), 1)]
            shrunk = _shrink_failure(attempt, seed, failure, world)
            for text in notes:
                shrunk.add_note(text)
            raise shrunk from failure
        unjudged |= dict.fromkeys(world.unjudged)
    for text in unjudged:
        logger.warning("not judged: %s", text)
    for text in [*lost.values()][:SHOWN_ADDRESSES]:
        # No `ProgramWarning`, because projects make errors of these.  The test itself has passed.
        code = getattr(inspect.unwrap(source), "__code__", run_seeds.__code__)
        warnings.warn_explicit(text, RuntimeWarning, code.co_filename, code.co_firstlineno)


def _rejection_notes(world: JudgedWorld) -> Iterator[str]:
    """Yield the rows and commands that nodes have not taken.  They often explain a failure."""
    for node in world.nodes.values():
        for rejected in node.rejected_rows.rows:
            row = f"{rejected.collection}{rejected.row!r}"
            yield f"{node.name} has not taken {row}: {rejected.reason}"
        if node.first_skip:
            yield f"{node.name} has skipped a command: {node.first_skip.message}"


def _function_traceback(raised: Sequence[tuple[str, Exception]], failure: Exception) -> str:
    """Return the whole exception of the function that a failure names, or else of the last one."""
    named = [(call, error) for call, error in raised if call in str(failure)]
    call, error = (named or raised)[-1]
    frames = error.__traceback__
    while frames and str(frames.tb_frame.f_globals.get("__name__")).startswith("bloomish."):
        frames = frames.tb_next
    is_rerun = isinstance(error.__context__, TickFailed) and not error.__suppress_context__
    lines = traceback.format_exception(type(error), error, frames, chain=not is_rerun)
    return f"In this run, {call} has raised:\n{''.join(lines)}".rstrip()


def _clock_start_seconds(start: object) -> float:
    """Return the seconds since 1970 at which the clocks start, or raise BloomishError."""
    if start is None:
        return EPOCH
    fix = "write `start=datetime(2030, 1, 31, tzinfo=UTC)`, or `start=datetime.now(UTC)`"
    if not isinstance(start, datetime) or start.utcoffset() is None:
        raise BloomishError(f"`start` is {start!r}, not a datetime with a time zone", fix=fix)
    if start.year not in START_YEARS:
        years = f"{START_YEARS[0]} to {START_YEARS[-1]}"
        raise BloomishError(f"`start` is in the year {start.year}, not in {years}", fix=fix)
    return start.timestamp()


def _shrink_failure(
    attempt: Attempt, seed: int, failure: Exception, world: World
) -> AssertionError:
    """Return the failure with the fewest faults, and the line that repeats it."""

    def fails(candidate: Sequence[ScheduledFault]) -> bool:
        return _is_same_failure(failure, attempt(seed, tuple(candidate))[0])

    faults = tuple(shrink_failing_input(world.schedule(), fails))
    last = attempt(seed, faults)[0]
    if not _is_same_failure(failure, last):
        last = failure
    text = format_schedule(faults)
    options = f'seeds=[{seed}], schedule="{text}"'
    if world.epoch != EPOCH:  # the test may have started at `datetime.now()`
        options += f', start=datetime.fromisoformat("{datetime.fromtimestamp(world.epoch, UTC)}")'
    return AssertionError(
        f"{last}\nseed {seed}, faults: {text or 'none'}\nreplay: @simulate(..., {options})"
    )


def _is_same_failure(first: Exception, other: Exception | None) -> bool:
    """Return whether the other failure breaks the same property, or was raised at the same place.

    If the first failure broke several properties, the first of them counts.
    """
    if isinstance(first, BrokenProperties):
        return isinstance(other, BrokenProperties) and first.properties[0] in other.properties
    return type(first) is type(other) and _failure_location(first) == _failure_location(other)


def _failure_location(failure: Exception | None) -> list[tuple[str, int | None]]:
    """Return the files and lines that led to the exception."""
    frames = traceback.extract_tb(failure.__traceback__ if failure else None)
    return [(frame.filename, frame.lineno) for frame in frames]


def cluster_for_test(
    target: Any, coordinate: bool | None, mechanism: str, shards: int
) -> SimulatedCluster:
    """Return the nodes for the target of `bloomish.simulate`, with the coordination it asks for."""
    name = "cluster" if isinstance(target, Cluster) else getattr(target, "__name__", str(target))
    spec = TargetSpec(name, coordinate, mechanism, shards)
    if not isinstance(target, (Cluster, ProgramMeta)):
        return load_with_original(spec)
    if isinstance(target, Cluster):
        plain = cluster_target(name, name, target)
    else:
        plain = Target(spec, (compiled(target),))
    if (spec := simulated_mode(plain, spec)).coordinate:
        return coordinate_with_original(target, spec)
    return cluster_of_target(replace(plain, spec=spec))
