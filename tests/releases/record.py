"""Records what a release has stored: `python -m tests.releases.record NAME [COMMIT]`.

The code of COMMIT (by default HEAD) stores data, which goes into the folder NAME, beside this file.
"""

import io
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.releases.scenarios import numbers_of

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
RELEASES = sorted(
    (path.parent for path in HERE.glob("*/release.json")), key=lambda one: numbers_of(one.name)
)


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, capture_output=True).stdout


def check_out(commit, folder):
    """Write the package of a commit into a folder.  Return an environment in which Python runs it.

    It has no engine, so it runs on its reference evaluator.
    """
    parts = ("bloomish", "analysis", "runtime", "programs", "pyproject.toml")
    archive = git("archive", commit, *parts)
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall(folder, filter="tar")
    # An editable installation of this clone would lend it another release's engine.
    (folder / "sitecustomize.py").write_text("import sys\nsys.modules['bloomish._engine'] = None\n")
    return environment_for(folder)


def environment_for(folder):
    """Return an environment in which Python runs what `check_out` has written into a folder."""
    # The first releases named the version of a program differently under each hash seed.
    return {**os.environ, "PYTHONPATH": str(folder), "PYTHONHASHSEED": "1"}


def record(name, commit="HEAD"):
    release = HERE / name
    release.mkdir()
    with tempfile.TemporaryDirectory() as temporary:
        code, data = Path(temporary, "code"), Path(temporary, "data")
        environment = check_out(commit, code)
        sources = "".join(path.read_text() for path in (code / "runtime").rglob("*.py"))
        store_format = int(re.search(r'^FORMAT = "(\d+)"', sources, re.MULTILINE)[1])

        def run(*arguments):
            print("python", *arguments, flush=True)
            command = [sys.executable, *map(str, arguments)]
            subprocess.run(command, cwd=HERE / "programs", env=environment, check=True)

        run(HERE / "store_data.py", data, name)
        with tarfile.open(release / "data.tar.xz", "w:xz") as archive:
            for path in sorted(data.iterdir()):
                archive.add(path, path.name)
    about = {"commit": git("rev-parse", commit).decode().strip(), "store_format": store_format}
    (release / "release.json").write_text(json.dumps(about, indent=1) + "\n")


if __name__ == "__main__":
    record(*sys.argv[1:])
