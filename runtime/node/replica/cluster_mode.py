"""Decides whether a cluster runs coordinated or as written, if its owner has not said so.

A cluster that exists keeps its mode.  Its stores tell that mode, and so do its running nodes.  A
new cluster is coordinated, unless its source asks otherwise: see `Target.with_default_mode`.
"""

import os
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from bloomish.analysis.load_with_coordination import racy_collections
from bloomish.analysis.plan_gaps import IS_LAUNCHED
from bloomish.ir.errors import BloomishError
from bloomish.notation.printer_layout import INSERTED
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes, context_before_start
from bloomish.runtime.node.replica.plan_record import PLAN
from bloomish.runtime.node.replica.recorded_choices import recorded_rules
from bloomish.runtime.store.errors import KNOWN_FAULT, StoreError
from bloomish.runtime.store.upgrade import peek_note
from bloomish.targets.program_loading import Target, load

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode


def mode_of_stores(paths: Iterable[Path]) -> bool | None:
    """Return whether coordinated nodes have written some closed stores.  None if there is none."""
    try:
        stores = [path for path in paths if peek_note(path, "format")]
        return any(map(_is_coordinated, stores)) if stores else None
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault


def _is_coordinated(store: Path) -> bool:
    if peek_note(store, PLAN):
        return True
    saved = recorded_rules(store)[1]
    return saved is not None and any(rule.origin.startswith(INSERTED) for rule in saved.rules)


async def mode_of_peers(file: ClusterFile, name: str) -> bool | None:
    """Return whether the other nodes run coordinated.  None if none of them answers."""

    async def has_plan(node: RemoteNode) -> bool:
        return node.plan_choices is not None

    context = context_before_start(file, name)
    others = [other for other in file.nodes if other != name]
    answers = await ask_all_nodes(context, others, has_plan)
    return any(answers.values()) if answers else None


def with_mode(
    file: ClusterFile, found: bool | None = None, plain: Target | None = None
) -> ClusterFile:
    """Return a file with the mode that it states, else with the one `found`, else the default.

    The caller may have loaded the `plain` target already.
    """
    if file.spec.coordinate is not None or found is False:
        return file
    spec = replace(file.spec, coordinate=True)
    if found is None:
        spec = (plain or load(file.spec.text)).with_default_mode(file.spec)
    return replace(file, spec=spec, has_default_mode=bool(spec.coordinate))


async def with_mode_of_node(file: ClusterFile, name: str, data: Path | None) -> ClusterFile:
    """Return a file with the mode in which a node starts."""
    # `run` and `launch` have decided already, and would have stated the coordinated mode.
    if file.spec.coordinate is not None or IS_LAUNCHED in os.environ:
        return file
    if (stored := mode_of_stores([data / f"{name}.sqlite"] if data else [])) is not None:
        return with_mode(file, stored)
    new = with_mode(file)
    return file if new.spec.coordinate and await mode_of_peers(file, name) is False else new


def unstated_race_remark(target: Target) -> str:
    """Return the fault of a racy cluster that runs as written only because it always has."""
    if target.spec.coordinate is not None or not target.with_default_mode(target.spec).coordinate:
        return ""
    names = ", ".join(racy_collections(target))
    return names and (
        f"{KNOWN_FAULT}it runs as written, like its data, but {names} would need coordination. "
        "To accept that, write `coordinate = false` in the cluster file"
    )
