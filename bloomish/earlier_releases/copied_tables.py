"""Warns of the tables that releases up to 0.6.0 copied between nodes by mistake."""

from collections.abc import Sequence

from bloomish import ir
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.runtime.store.errors import MIGRATE


def copied_own_tables(program: ir.Program) -> list[str]:
    """Return the per-node tables that a snapshot overwrote in releases up to 0.6.0."""
    return sorted({table for behind in log_dependents(program).values() for table in behind.copied})


def lost_rows_warning(tables: Sequence[str]) -> tuple[str, str]:
    """Return the warning about `copied_own_tables`, and the advice that goes with it."""
    return (
        f"{', '.join(tables)} may have lost rows, or have rows of other nodes: releases up to "
        "0.6.0 copied these tables between nodes, although each node has its own",
        "compare them with your records, and look for files NODE.repair-*.diff in the data "
        f"folders. Then {MIGRATE}",
    )
