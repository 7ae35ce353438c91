"""`check`, `coordinate` and `simulate`, as `from bloomish import ...` gives them.

Each one imports its implementation when it is called.  The prover and the simulator take several
times as long to import as the language, and `from bloomish import *` would pay for them.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from bloomish.analysis.check_pipeline import Checkable
    from bloomish.analysis.check_result import Report
    from bloomish.analysis.coordinate import Coordinated
    from bloomish.analysis.coordination.plan.coordination_plan import LogKind


def check(
    target: Checkable,
    replicas: int | Mapping[str, int] = 1,
    explain: bool = False,
    explore: bool = True,
) -> Report:
    """Judge which collections need coordination, and why.

    `replicas` is the number of nodes per role; by default a cluster's own numbers count. `explain`
    adds how each rule got its mode. With `explore`, `check` tries a few schedules to find
    counterexamples.  If a schedule refutes a verdict, that verdict becomes `needs coordination`. A
    program that cannot be stratified, or whose lattice breaks a law, raises ProgramError.
    """
    from bloomish.runtime.simulation.explore import check_with_counterexamples

    return check_with_counterexamples.check(target, replicas, explain, explore)


def coordinate(
    target: Checkable,
    mechanism: str = "",
    log: LogKind = "paxos",
    nodes: int = 1,
    shards: int = 1,
) -> Coordinated:
    """Insert the coordination that the points of order of a target need.

    - `mechanism` forces one mechanism: "paxos", "2pc", "seal" or "fifo".
    - `log` says how several nodes keep a log: see `LogKind`.
    - `nodes` is the number of nodes of a program that belongs to no cluster.
    - `shards` is the number of logs that share the work, if every rule keeps to one key.

    A service is compiled instead.  Raise BloomishError for an unknown mechanism or a .ded program.
    """
    from bloomish.analysis.coordinate import coordinate as insert_coordination

    return insert_coordination(target, mechanism, log, nodes, shards)


def simulate(
    target: Any,
    *,
    coordinate: bool | None = None,
    mechanism: str = "",
    shards: int = 1,
    seeds: int | Sequence[int] = 200,
    faults: str = "default",
    ticks: int = 2_000,
    converged: Sequence[str] = (),
    schedule: str | None = None,
    evaluator: str = "auto",
    start: datetime | None = None,
) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Run the decorated test once per seed, with a `SimulatedRun` as its first argument.

    `target` is a Cluster, a Program class or the text of a target.  A program runs coordinated,
    and each run is also compared with the original program.  `coordinate=False` runs it as written.
    `mechanism` and `shards` are as for `coordinate`.
    `converged` names collections that must be the same at all nodes of a role once the run is
    quiet.  `schedule` repeats the faults of an earlier run, instead of drawing new ones.  The test
    may be a method of a test class: then the run comes after `self`.

    The clocks of each run begin at `start`, a datetime with a time zone.  By default, that is
    2023-11-14 22:13:20 UTC.  `run.now` reads the simulated time.
    """

    def decorate(test: Callable[..., None]) -> Callable[..., None]:
        signature = inspect.signature(test)
        names = list(signature.parameters)
        before = int(names[:1] == ["self"])  # a method of a test class

        @functools.wraps(test)
        def run_all_seeds(*args: Any, **kwargs: Any) -> None:
            __tracebackhide__ = True
            from bloomish.runtime.evaluate.garbage_collection import collecting_rarely

            with collecting_rarely():  # also for the imports
                from bloomish.runtime.simulation.random.simulate_decorator import (
                    cluster_for_test,
                    run_seeds,
                )

                run_seeds(
                    lambda run: test(*args[:before], run, *args[before:], **kwargs),
                    cluster_for_test(target, coordinate, mechanism, shards),
                    source=test,
                    seeds=seeds,
                    faults=faults,
                    ticks=ticks,
                    converged=converged,
                    schedule=schedule,
                    evaluator=evaluator,
                    start=start,
                )

        # pytest must not take `run` for a fixture.
        run_all_seeds.__signature__ = signature.replace(  # type: ignore[attr-defined]
            parameters=[signature.parameters[name] for name in names[:before] + names[before + 1 :]]
        )
        return run_all_seeds

    return decorate
