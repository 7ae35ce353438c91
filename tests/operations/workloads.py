"""What clients write while the operator works: shared state, a coordinated program, a service."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

from bloomish.analysis.load_with_coordination import load_target
from bloomish.programs.serving import records
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec

HERE = Path(__file__).parent


@dataclass(frozen=True)
class Write:
    """A kind of write.  Each one stores a word that no other write has."""

    input: str
    row: Callable[[str], Any]
    """Returns the row of a word.  The word is also the name of the request."""
    table: str
    column: int
    """Where the word is afterwards."""
    is_local: bool = False
    """Whether one replica acknowledges it alone, so that it is lost with that disk."""
    succeeds: Callable[[Any], bool] = lambda answer: True
    fails: Callable[[Any], bool] = lambda answer: False


@dataclass(frozen=True)
class Workload:
    version: Version
    writes: tuple[Write, ...]
    has_locks: bool = False
    pending: str = ""
    """The view of local writes that no other replica has yet, besides durable messages."""
    hostile: Callable[[Random, str], tuple[str, Any]] | None = None
    """Returns an input, and a row with this word that may make a view fail."""
    more_tables: tuple[str, ...] = ()
    """Must end equal, too."""
    calls_function: Write | None = None
    """The write whose word goes to `troubles.meet`."""


def _version(target: str, coordinate: bool) -> Version:
    (role,) = target_roles(load_target(TargetSpec(target, coordinate))).roles
    return program_version(role.program, role.externals)


@cache
def shared_state() -> Workload:
    writes = (
        Write("map.change", lambda word: (word, "m", (), ((word, 1),)), "map.items", 1),
        Write("map.put_item", lambda word: (word, "m", word, 1), "map.items", 1),
        Write("counter.add", lambda word: (word, word, 1), "counter.total", 0, is_local=True),
        Write("set.add", lambda word: (word, "s", word), "set.member", 1, is_local=True),
    )
    return Workload(_version("bloomish.programs.state", True), writes, has_locks=True)


@cache
def coordinated() -> Workload:
    write = Write("take", lambda word: (word, word), "numbers", 0)

    def hostile(chance: Random, word: str) -> tuple[str, Any]:
        if chance.random() < 0.4:
            return "audit", (word,)
        return "pledge", (chance.randrange(2), chance.choice([1, 1 << 62, 1 << 62]))

    version = _version(f"{HERE}/numbered.py", True)
    return Workload(version, (write,), hostile=hostile, more_tables=("pledges", "audits"))


def ends_as(outcome: str) -> Callable[[Any], bool]:
    return lambda answer: answer[1][0] == outcome


def _service(target: str, ordered: str, table: str) -> Workload:
    """Return the workload of a service with the free operation `note`, and an ordered one."""
    version = _version(f"{HERE}/{target}", False)
    declared = {c.name: CollectionInfo(c.kind, c.columns) for c in version.program.collections}

    def write(name: str, table: str, is_local: bool) -> Write:
        signature = Signature(name, declared)

        def row(word: str) -> Any:
            return CallAttempts(signature, (word,), NEW, signature.call_id(word, (word,))).row(word)

        return Write(name, row, table, 0, is_local, ends_as(records.OK), ends_as(records.FAILED))

    writes = (write("note", "notes", True), write(ordered, table, False))
    return Workload(version, writes, pending="serving.pending_call")


@cache
def service() -> Workload:
    return _service("notes.py", "claim", "claimed")


@cache
def service_with_function() -> Workload:
    workload = _service("weighed.py:service", "weigh", "weights")
    return replace(workload, calls_function=workload.writes[1])


@cache
def service_with_large_calls() -> Workload:
    return replace(_service("bulky.py", "sift", "sifted"), more_tables=("sizes",))


@cache
def coordinated_with_function() -> Workload:
    write = Write("take", lambda word: (word, word), "totals", 0)
    return Workload(_version(f"{HERE}/weighed.py:program", True), (write,), calls_function=write)


@cache
def coordinated_with_time() -> Workload:
    write = Write("take", lambda word: (word, word), "dates", 0)
    return Workload(_version(f"{HERE}/dated.py", True), (write,))


WORKLOADS = {
    one.__name__: one
    for one in (
        shared_state,
        coordinated,
        service,
        service_with_function,
        coordinated_with_function,
        coordinated_with_time,
    )
}
