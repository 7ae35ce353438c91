"""Prints which share of a rollback's processor time goes into the checks of its invariants.

Run it with `python -m tests.runtime.store.cost_of_invariants`.
"""

import time
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from bloomish.ir.migrations import PAST, service_rules_digest
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES
from bloomish.runtime.store import lazy_table_loading, rollback_hiding
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.schema_rewrite import RewritableDatabase
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store, upgrade_tables
from tests.runtime.store.test_hidden_rows import HEAD, OWN, VALUES, evaluator_of, running
from tests.runtime.store.test_invariants import NOTED, PLAIN
from tests.services.test_upgraded_calls import as_stored

ROWS = 100_000
CHECKS = (
    (rollback_hiding, "_check_moves"),
    (lazy_table_loading, "_check_hand_over"),
    (RewritableDatabase, "check_rows"),
)


def timed(check, seconds):
    def run(*arguments):
        began = time.thread_time()
        check(*arguments)
        seconds.append(time.thread_time() - began)

    return run


def main(folder):
    old, new = (
        replace(program, collections=(*program.collections, *OWN))
        for name, table in (("old.py", NOTED), ("new.py", PLAIN))
        for program in [as_stored(f"{HEAD}    {table}\n", folder / name)]
    )
    items = [(n, f"item {n}", "" if n % 100 else "noted") for n in range(ROWS)]
    tables = {
        "items": items,
        PAST: [(service_rules_digest(new),)],
        HIDDEN_SHAPES: [],
        HIDDEN_ROWS: [],
    }
    path, checking = folder / "shop.sqlite", []
    replace_store(path, "shop-0", old, VALUES, (), tables, 0, {})
    (evaluator, _), following = running(old, tables, "auto", Random(0)), evaluator_of(new, "auto")
    for owner, name in CHECKS:
        setattr(owner, name, timed(getattr(owner, name), checking))
    convert = partial(upgrade_tables, old, new, values=VALUES, path=path)
    held = partial(lazy_table_loading.convert_from_memory, evaluator, durable_tables(old), convert)
    with closing(Store(path, "shop-0", old, VALUES)) as store:
        began = time.process_time()
        store.rewrite_for_program(new, VALUES, (), held, {}, later=True)
        following.load(store.rows())
        store.empty_journals()
        whole = time.process_time() - began
    checks = sum(checking)
    print(f"{checks * 1000:.2f} ms of {whole * 1000:.0f} ms: {checks / whole:.2%}")


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(Path(temporary))
