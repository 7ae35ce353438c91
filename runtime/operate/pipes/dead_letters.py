"""Keeps the results that a destination refuses for good, so that the later ones can be stored."""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.operating_system import sync
from bloomish.runtime.operate.pipes.file_sink import json_objects
from bloomish.runtime.operate.pipes.source_sink_interface import Results
from bloomish.runtime.store.private_files import sync_folder


def read_dead_letter_numbers(path: Path) -> set[tuple[str, int]]:
    """Return the node and the number of each result that a file has."""
    found = set[tuple[str, int]]()
    if path.is_file():
        with suppress(OSError), path.open("rb") as file:  # the next append reports such an error
            for line in file:
                with suppress(ValueError, LookupError, TypeError):  # a kill has torn the line
                    letter = json.loads(line)
                    found.add((letter["node"], letter["number"]))
    return found


def append_dead_letter(
    path: Path, columns: Sequence[ir.Column], result: Results, error: str
) -> None:
    """Append one result to a file of JSON lines, and wait until the disk has it."""
    (cells,) = json_objects(columns, result)
    origin = {"node": result.node, "identity": result.identity, "number": result.numbers[0]}
    line = json.dumps({"result": cells, "error": error, **origin}).encode() + b"\n"
    try:
        with path.open("a+b") as file:
            if file.tell() and os.pread(file.fileno(), 1, file.tell() - 1) != b"\n":
                line = b"\n" + line  # a kill has torn the last line
            file.write(line)
            file.flush()
            sync(file.fileno())
        sync_folder(path.absolute().parent)
    except OSError as fault:
        raise BloomishError(
            f"cannot keep a refused result in {path}: {fault.strerror}",
            fix="give `--dead-letter` a file that can be written. The nodes keep the result",
        ) from None
