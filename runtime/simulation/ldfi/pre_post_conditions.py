"""Is a run good?  The collections `pre` and `post` say so, as in Molly.

`post(X)` is what the program promises.  `pre(X)` is the condition under which it must keep the
promise.  A run is bad if a row that `post` holds without faults is missing at the end, although
`pre` holds the same row.  Additional rows in `post` are never wrong.
"""

from collections.abc import Collection

from bloomish import ir
from bloomish.ir.errors import ProgramError, pluralize
from bloomish.runtime.simulation.ldfi.execution import RecordedRun
from bloomish.runtime.simulation.ldfi.rule_compiler import Row
from bloomish.runtime.simulation.world.property_collections import POST, PRE
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster


def check_specification(program: ir.Program) -> None:
    """Raise ProgramError unless `pre` and `post` exist with the same number of columns."""
    arities = {collection.name: len(collection.columns) for collection in program.collections}
    for name in (PRE, POST):
        if name not in arities:
            raise ProgramError(
                program.span,
                f"the program has no `{name}`",
                "define both: `post(X)` must hold at the end wherever `pre(X)` does",
            )
    if arities[PRE] != arities[POST]:
        raise ProgramError(
            program.span,
            f"`pre` has {pluralize(arities[PRE], 'column')}, but `post` has {arities[POST]}",
            "give them the same columns, because they are compared row by row",
        )


def specification_collections(cluster: SimulatedCluster) -> tuple[str, ...]:
    """Return the collections that decide whether a run is good.

    These are all `invariant` and `eventually` collections, and `post` if there is a `pre` too.
    Raise ProgramError if `pre` and `post` cannot be compared.
    """
    names = dict.fromkeys(
        collection.name for _, collection in cluster.collections("invariant", "eventually")
    )
    specified: set[str] = set()
    for member in cluster.members:
        here = {collection.name for collection in member.program.collections} & {PRE, POST}
        if len(here) == 2:
            check_specification(member.program)
        specified |= here
    return (*names, *((POST,) if len(specified) == 2 else ()))


def vacuity_reason(goals: Collection[object], pre: Collection[object]) -> str:
    """Return why the specification is vacuous, or "" if it is not.

    `goals` and `pre` are the rows of `post` and `pre` in the run without faults.
    """
    if not goals:
        return "`post` is empty at the end of the run without faults"
    if not any(goal in pre for goal in goals):
        return "`pre` and `post` have no row in common in the run without faults"
    return ""


def missing_goals(run: RecordedRun, goals: Collection[Row], eot: int) -> list[Row]:
    """Return the goals (rows of `post` without faults) that are missing although `pre` holds."""
    pre = run.rows(PRE, eot)
    post = run.rows(POST, eot)
    return [row for row in goals if row not in post and row in pre]
