"""The lock file of the services in `NAME.py`: `NAME.plan.json`, in the same folder.

All replicas must agree on the classes, although another version of z3 may prove more or less.  So
a deployment ships the plan.  The file has a digest of each service, and an outdated one is refused.
"""

import inspect
import logging
import shlex
from collections.abc import Iterator, Mapping
from hashlib import blake2b
from pathlib import Path
from typing import Any, Literal, NamedTuple

from bloomish import ir
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.plan_file_format import SERVICES, plan_file_text, read_section, save_entry
from bloomish.earlier_releases.lock_files import may_have_outdated_class
from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import Written
from bloomish.ir.text import collection_text, rule_text, value_text
from bloomish.notation.elaborate import Compiled

PROVER = 2
"""Increased when a wrong classification is corrected, so that older lock files do not keep it."""
log = logging.getLogger("bloomish.coordination")


class Decision(NamedTuple):
    """The class of an operation, and the reason for it."""

    word: Literal["free", "escrow", "ordered", "commit"]
    reason: str


def lock_file_path(program: ir.Program) -> Path | None:
    """Return where the plan of a service is kept; None if the service is written in no file."""
    source = Path(program.span.file)
    return source.with_suffix(".plan.json") if source.suffix == ".py" and source.is_file() else None


def service_digest(service: Compiled) -> str:
    """Return a digest of the declarations, rules and functions of a service."""
    return blake2b("\n".join(_digested_texts(service)).encode(), digest_size=16).hexdigest()


def _digested_texts(service: Compiled) -> Iterator[str]:
    program = service.program
    assert program.service is not None
    yield from map(collection_text, program.collections)
    yield from map(rule_text, program.rules)
    yield from (f"{facts.collection} {value_text(facts.rows)}" for facts in program.facts)
    yield from (
        f"{operation.name} {operation.kind} {operation.late} {operation.ordered}"
        for operation in program.service.operations
    )
    yield from (f"{counter.name} {counter.escrow}" for counter in program.service.counters)
    yield from (f"{table} stale" for table, _ in program.service.stale)
    code: list[Any] = [
        service.externals.functions.get(function.name) for function in program.functions
    ]
    code += (service.externals.lattices.get(lattice.name) for lattice in program.lattices)
    for external in code:
        try:
            yield " ".join(inspect.getsource(external).split())
        except OSError, TypeError:
            yield ""  # No proof looks into a function, so the classes hold whatever its source is.


def read_locked_decisions(service: Compiled) -> tuple[dict[str, Decision], str] | None:
    """Return the decisions in the lock file of a service, and the file; None without any.

    Raise BloomishError if the file is damaged or outdated.
    """
    program = service.program
    file = lock_file_path(service.program)
    if file is None or (entry := _read_entries(file).get(program.name)) is None:
        return None
    if entry.get("digest") != service_digest(service):
        raise _lock_file_error(file, f"is outdated: {program.name} has changed since")
    if entry.get("prover", 1) < PROVER and may_have_outdated_class(Written(program)):
        log.warning(
            "%s is ignored, because its prover could class an operation of %s wrongly\n"
            "  help: write it anew with `bloomish coordinate %s --save-plan`",
            *(file, program.name, program.span.file),
        )
        return None
    assert program.service is not None
    calls = [operation for operation in program.service.operations if operation.kind != "query"]
    decisions = _parse_decisions(entry)
    if decisions.keys() != {operation.name for operation in calls} or any(
        decisions[operation.name].word != "ordered"
        for operation in calls
        if operation.ordered or operation.kind != "operation"
    ):
        raise _lock_file_error(file, f"is damaged: its operations are not those of {program.name}")
    return {operation.name: decisions[operation.name] for operation in calls}, str(file)


def save_lock_file(
    service: Compiled, decisions: Mapping[str, Decision]
) -> tuple[Path, dict[str, Decision]]:
    """Write the plan of a service into its lock file.

    Return the file, and its earlier contents.
    """
    name = service.program.name
    file = lock_file_path(service.program)
    if file is None:
        raise BloomishError(f"{name} is written in no Python file, so its plan has no place")
    try:
        entries = _read_entries(file)
    except BloomishError:
        entries = {}
    before = _parse_decisions(entries.get(name, {}))
    save_entry(file, SERVICES, name, lock_file_entry(service, decisions))
    return file, before


def lock_file_entry(service: Compiled, decisions: Mapping[str, Decision]) -> dict[str, Any]:
    """Return what a lock file says about one service."""
    return {
        "digest": service_digest(service),
        "prover": PROVER,
        "z3": solver_version(),
        "operations": {
            op: {"class": decision.word, "reason": decision.reason}
            for op, decision in decisions.items()
        },
    }


def lock_file_text(entries: Mapping[str, Any]) -> str:
    """Return the lock file that has these entries, by the names of their services."""
    return plan_file_text({SERVICES: dict(entries)})


def _read_entries(file: Path) -> dict[str, dict[str, Any]]:
    """Return the entry of each service in a lock file, which may be missing."""
    try:
        return read_section(file, SERVICES)
    except ValueError as fault:
        raise _lock_file_error(file, str(fault)) from None


def _parse_decisions(entry: Mapping[str, Any]) -> dict[str, Decision]:
    """Return the decisions of an entry that are well formed."""
    operations = entry.get("operations")
    if not isinstance(operations, dict):
        return {}
    return {
        name: Decision(decision["class"], str(decision.get("reason", "")))
        for name, decision in operations.items()
        if isinstance(decision, dict)
        and decision.get("class") in ("free", "escrow", "ordered", "commit")
    }


def _lock_file_error(file: Path, what: str) -> BloomishError:
    source = file.with_name(file.name.removesuffix(".plan.json") + ".py")
    return BloomishError(
        f"{file} {what}",
        fix=f"write it anew with `bloomish coordinate {shlex.quote(str(source))} --save-plan`",
    )
