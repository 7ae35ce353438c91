"""Builds an earlier release from the git history, with its own engine, as a peer."""

import io
import json
import logging
import os
import shutil
import subprocess
import sys
import tarfile

from benchmarks.crates import ROOT

log = logging.getLogger(__name__)


def environment_of(release: str) -> dict[str, str]:
    """Return an environment in which `python -P` runs a release.  The first call takes minutes."""
    home = ROOT / "build" / "releases" / release
    engine = home / "bloomish" / "_engine.abi3.so"
    if not engine.exists():
        log.info("builds release %s", release)
        about = json.loads((ROOT / "tests" / "releases" / release / "release.json").read_text())
        parts = ("bloomish", "analysis", "runtime", "programs", "pyproject.toml")
        archive = subprocess.check_output(["git", "archive", about["commit"], *parts], cwd=ROOT)
        with tarfile.open(fileobj=io.BytesIO(archive)) as files:
            files.extractall(home, filter="tar")
        crate = home / "runtime" / "engine"
        options = ["--quiet", "--release", "--locked", "--lib", "--features=extension-module"]
        settings = {**os.environ, "PYO3_PYTHON": sys.executable}
        subprocess.run(["cargo", "build", *options], cwd=crate, env=settings, check=True)
        shutil.copy(crate / "target" / "release" / "lib_engine.so", engine)
    return {**os.environ, "PYTHONPATH": str(home)}
