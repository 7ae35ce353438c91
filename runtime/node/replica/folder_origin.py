"""Tells a data folder from its copies.

A copy may be out of date.  So it keeps no bound of `programs/serving/core/stored_bounds.py`, and
`disk_handshake.py` lets no counter go on from it.

An empty file lies beside the store. Its `ctime` is the *origin* of the folder. Only the kernel sets
that time, so no copy keeps it. The store's own files would not do: each write changes their time.
"""

import os
from pathlib import Path

from bloomish.operating_system import sync
from bloomish.runtime.store.errors import store_error
from bloomish.runtime.store.private_files import sync_folder


def folder_origin(store: Path) -> str:
    """Return the origin of the folder that has this store.  Create its file if that is missing."""
    marker = store.with_suffix(".origin")
    try:
        descriptor = os.open(marker, os.O_RDONLY | os.O_CREAT, 0o600)
        try:
            sync(descriptor)
            origin = os.fstat(descriptor).st_ctime_ns
        finally:
            os.close(descriptor)
        sync_folder(store.parent)
    except OSError as fault:
        raise store_error(store, fault) from fault
    return str(origin)
