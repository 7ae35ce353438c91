"""Lets a service of release 0.11.0 or earlier keep its free calls: see `offline_calls.py`.

A store shows such calls in its rules.  An export has no rules, so each row about free calls says
which service keeps them, if any.  Only an export of such a release has these rows without that key.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.offline_calls import has_kept_calls
from bloomish.ir.migrations import service_rules_digest
from bloomish.ir.service_structure import PENDING_CALLS, SERVING
from bloomish.runtime.input.record_splitting import json_records
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

KEPT = "kept_calls"
"""The key in the lines of an export.  Its value is `TargetSpec.kept_service`."""
FREE_CALLS = (f"{SERVING}.legal", f"{SERVING}.floors", PENDING_CALLS)
"""Only a service with free calls has these tables."""


def kept_service(stored: ir.Program | None) -> str:
    """Return the `TargetSpec.kept_service` with which a source gives a stored program."""
    return service_rules_digest(stored) if stored and has_kept_calls(stored) else ""


def with_kept_calls(spec: TargetSpec, stored: ir.Program | None) -> TargetSpec:
    """Return a spec whose service keeps the free calls of a stored one, if it has its rules."""
    return replace(spec, kept_service=kept_service(stored) or spec.kept_service)


def add_kept_calls(lines: Iterable[str], stored: ir.Program | None) -> Iterator[str]:
    """Yield the lines of an export.  Those about free calls get the key `KEPT`."""
    starts = tuple(json.dumps({"table": name})[:-1] for name in FREE_CALLS)
    kept = {KEPT: kept_service(stored)}
    for line in lines:
        is_marked = line.startswith(starts)
        yield json.dumps(json.loads(line) | kept, ensure_ascii=False) if is_marked else line


def with_exported_calls(spec: TargetSpec, plain: Target, lines: Iterable[str]) -> TargetSpec:
    """Return a spec whose service keeps the free calls of an export, if it has its rules."""
    services = [one.program for one in plain.programs if one.program.service]
    for _, value, _ in json_records(enumerate(lines, 1)) if services else ():
        for entry in value if isinstance(value, list) else [value]:
            if isinstance(entry, dict) and entry.get("table") in FREE_CALLS:
                kept = entry.get(KEPT, service_rules_digest(services[0]))
                return replace(spec, kept_service=str(kept))
    return spec
