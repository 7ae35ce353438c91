"""Measures how long an editor waits for `bloomish lsp` after it saves a service of 100 lines.

Measured on two cores of an AMD EPYC, as clock time: an error in the last rule shows after
0.10 s, and a warning after 0.09 s.  The classes of the operations show after 1.5 s with an empty
cache, and after 0.33 s otherwise.  All but the first check are medians of about 15 saves.
"""

import asyncio
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.editor_client import connected_editor
from benchmarks.row import Row, at_most

ROOT = Path(__file__).parent.parent
SERVICE = ROOT / "programs" / "services" / "hotel.py"
TARGET_SECONDS = 0.25


def run(quick: bool) -> Iterable[Row]:
    """Yield the times from saving to errors, to warnings and to verdicts."""
    with TemporaryDirectory() as folder:
        yield from asyncio.run(_measure(Path(folder), saves=3 if quick else 15))


async def _measure(folder: Path, saves: int) -> list[Row]:
    settings = {"XDG_CONFIG_HOME": str(folder), "XDG_CACHE_HOME": str(folder)}
    environment = os.environ | settings | {"PYTHONPATH": str(ROOT)}
    command = [sys.executable, "-m", "bloomish", "lsp", "--trust", str(folder)]
    subprocess.run(command, env=environment, check=True, capture_output=True)

    imports = re.compile(r"^from bloomish import (\([^)]*\)|.*)", re.MULTILINE)
    correct = imports.sub("from bloomish import *", SERVICE.read_text())
    # The mistake is at the end of the class, so the whole class runs before it and again after it.
    class_body, cluster = correct.split("\n\n\ncluster = ")
    wrong = f"{class_body}\n    missing(_) <= missing(_)\n\n\ncluster = {cluster}"
    unused = f"{class_body}\n    unused = operation(text=str)\n\n\ncluster = {cluster}"
    path = folder / SERVICE.name
    path.write_text(wrong)

    errors, warnings, verdicts = [], [], []
    async with connected_editor(folder, environment) as editor:
        editor.open(path)
        await editor.diagnostics(path)
        for _ in range(saves):
            start = time.perf_counter()
            editor.save(path, wrong)
            (error,) = await editor.diagnostics(path)
            errors.append(time.perf_counter() - start)

            start = time.perf_counter()
            editor.save(path, unused)
            found = await editor.diagnostics(path)
            warnings.append(time.perf_counter() - start)
            await editor.diagnostics(path)
            verdicts.append(time.perf_counter() - start)
            if error.code != "DEC01" or "no-rules" not in [warning.code for warning in found]:
                raise RuntimeError(f"the server missed a mistake: {error}, {found}")
    note = f"median of {saves} saves, by the clock"
    return [
        at_most("from saving to an error", "s", median(errors), TARGET_SECONDS, note=note),
        at_most("from saving to a warning", "s", median(warnings), TARGET_SECONDS, note=note),
        Row("from saving to the verdicts, with an empty cache", "s", verdicts[0]),
        Row("from saving to the verdicts, again", "s", median(verdicts[1:])),
    ]
