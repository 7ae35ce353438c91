"""`check` of a program with 19 features, beside release 0.10.0 (`make build/released-0.10.0`).

The features are programs of `tests/ordinary`, which share roles and no table.  Each time is the
processor time of a whole process.
"""

import json
import logging
import random
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.row import Row, beside
from benchmarks.whole_checks import ROOT, seconds

log = logging.getLogger(__name__)
RELEASED = ROOT / "build" / "released-0.10.0"
PEER = "bloomish 0.10.0"
EDITED = "third.library_loans"
EDIT = ("notin(loans(book, _))", 'notin(loans(book, _)) & (book != "")')


def feature_names(quick: bool) -> list[str]:
    from tests.ordinary.test_batches import NAMES

    others = [name for name in NAMES if name != EDITED]
    return [EDITED, *random.Random(0).sample(others, 2 if quick else 18)]


def run(quick: bool) -> Iterator[Row]:
    """Yield the time of a first check, that after an edit, and how many harms are shown."""
    from tests.ordinary.composition import source

    names = feature_names(quick)
    with TemporaryDirectory() as temporary:
        folder = Path(temporary)
        shutil.copytree(ROOT / "tests" / "ordinary", folder / "features")
        (app := folder / "app.py").write_text(source(names, True, "features"))
        files = {name: folder.joinpath("features", *f"{name}.py".split(".", 1)) for name in names}
        for checkout in filter(Path.exists, (ROOT, RELEASED)):  # Python compiles the modules
            seconds(checkout, files[EDITED], folder / "unused")
        cold = seconds(ROOT, app, folder / "ours")
        if RELEASED.exists():
            theirs = seconds(RELEASED, app, folder / "theirs")
            yield beside(f"check, {len(names)} features", "s", cold, PEER, theirs, at_most=1.2)
        else:
            log.warning("skipped: run `make build/released-0.10.0`")
        alone = sum(map(_harms, files.values()), Counter[object]())
        shown = (_harms(app) & alone).total()
        yield beside("harms shown", "harms", shown, "each alone", alone.total(), at_least=0.9)
        text = files[EDITED].read_text()
        assert EDIT[0] in text
        files[EDITED].write_text(text.replace(*EDIT, 1))
        edited = seconds(ROOT, app, folder / "ours")
        limit = None if quick else 0.25
        yield beside("check after an edit", "s", edited, "the first", cold, at_most=limit)


def _harms(file: Path) -> Counter[object]:
    """Return the kind and the place of each harm that `check` shows."""
    command = [sys.executable, "-m", "bloomish", "check", str(file), "--format", "json"]
    harms = json.loads(subprocess.run(command, capture_output=True, cwd=ROOT).stdout)["harms"]
    return Counter((harm["kind"], harm["span"]["file"], harm["span"]["line"]) for harm in harms)
