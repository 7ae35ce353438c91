"""Restores one log, or any groups of a partitioned service.

1. `restore_sources.py` copies the saved state of each group that gets new stores.
2. `torn_stores.py` compares the commits of all groups, and `shared_tables.py` their copied tables.
   `running_groups.py` reads the groups that keep running.
3. `restore_destinations.py` fits the states to a new cluster, or to the running groups.
4. `replica_stores.py` writes the stores, and puts them in their places.
"""

import shutil
import time
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.runtime.operate.replica_stores import (
    place_stores,
    require_no_store,
    temporary_restore_folder,
)
from bloomish.runtime.operate.restore_destinations import Destination, NewCluster, RunningCluster
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.operate.restore_sources import (
    copy_sources,
)
from bloomish.runtime.store.online_copy import require_self_contained


class Restored(NamedTuple):
    """The result of a restore."""

    identity: str
    torn: list[StuckCommit]
    """The commits that a group lacks, and the lost changes of the copied tables."""


def restore_groups(order: RestoreOrder, stores: Mapping[str, Path]) -> Restored:
    """Write the store of each replica of some groups.  `stores` has the place for each."""
    for path in stores.values():
        require_no_store(path)
    drafts: dict[str, Path] = {}
    with temporary_restore_folder(stores[order.groups[0].names[0]].parent) as folder:
        copies = copy_sources(order, folder)
        cluster: Destination = (
            RunningCluster(order, order.running_cluster)
            if order.running_cluster
            else NewCluster(order)
        )
        with ExitStack() as stack:
            sources = cluster.fit_sources(copies, stack)
            for group, source in zip(order.groups, sources, strict=True):
                order.progress(f"writing the stores of {group.role}")
                drafts |= cluster.create_stores(group, source, time.time())
        for name, draft in drafts.items():
            require_self_contained(draft, stores[name])
        if not order.dry_run:
            cluster.admit_stores()
            place_stores({stores[name]: draft for name, draft in drafts.items()}, shutil.move)
    return Restored(cluster.identity, cluster.losses.commits)
