"""Lets a command read a stopped store without changing it.

Opening a store replays its journals, and notes the present release, so that an earlier one refuses
it.  A command that only reads therefore opens a copy.
"""

import logging
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.online_copy import ENDINGS
from bloomish.runtime.store.upgrade import saved_note


@contextmanager
def scratch_copy(path: Path) -> Iterator[Path]:
    """Yield a temporary copy of a stopped store.  Errors and warnings name the original."""
    saved_note(path, "node")  # fails if a node has the file open
    with TemporaryDirectory(prefix="bloomish-") as folder:
        copy = Path(folder) / path.name
        for ending in (*ENDINGS, ".sqlite-journal"):
            file = path.with_name(path.stem + ending.replace(".sqlite", path.suffix))
            if file.is_file():
                shutil.copyfile(file, copy.with_name(file.name))

        def of_original(text: str) -> str:
            return text.replace(str(copy), str(path)).replace(folder, str(path.parent))

        def name_original(record: logging.LogRecord) -> bool:
            record.msg, record.args = of_original(record.getMessage()), ()
            return True

        log = logging.getLogger("bloomish.store")
        log.addFilter(name_original)
        try:
            yield copy
        except StoreError as fault:
            raise StoreError(of_original(str(fault))) from fault
        finally:
            log.removeFilter(name_original)
