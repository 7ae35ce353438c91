"""Finds out whether a service keeps its free calls: see `analysis/services/offline_calls.py`.

Its stores tell that, and so do its running replicas.  All replicas must agree, because the free
calls are part of the version that their log runs.
"""

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from bloomish.analysis.services.offline_calls import kept_rules
from bloomish.ir.json import from_json
from bloomish.runtime.node.replica.plan_record import PLAN
from bloomish.runtime.store.upgrade import saved_note, saved_program
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode


def with_kept_services(spec: TargetSpec, found: Iterable[frozenset[str]]) -> TargetSpec:
    """Return a spec that also keeps the free calls of the services with these digests."""
    return replace(spec, kept_services=spec.kept_services.union(*found))


def may_keep_calls(plain: Target) -> bool:
    """Return whether a source has a service that may be older than the word `offline`."""
    services = [one.program.service for one in plain.programs if one.program.service]
    return any(
        not (service.offline or service.partition or any(one.offline for one in service.operations))
        for service in services
    )


def kept_by_store(path: Path) -> frozenset[str]:
    """Return the `kept_rules` of a closed store, which may be missing."""
    return frozenset() if saved_note(path, PLAN) else kept_rules(saved_program(path))


async def kept_by_node(node: RemoteNode) -> frozenset[str]:
    """Return the `kept_rules` of a running node."""
    return kept_rules(from_json(await node.program_text()))
