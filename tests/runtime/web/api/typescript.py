"""Compiles TypeScript with the compiler from npm.  Its first use installs it in `build/`."""

import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp

import pytest

from bloomish.runtime.client.typescript.codegen import generate_typescript
from bloomish.targets.program_loading import load
from tests.pages import ROOT

VERSION = "7.1.2"
STRICTEST = (
    "--strict --noUncheckedIndexedAccess --exactOptionalPropertyTypes --noImplicitOverride "
    "--noUnusedLocals --noUnusedParameters --noImplicitReturns --erasableSyntaxOnly"
).split()


def compiler():
    folder = ROOT / "build" / f"typescript-{VERSION}"
    if not folder.exists():
        if shutil.which("npm") is None:
            pytest.skip("no npm on this machine: the TypeScript client is not tried out")
        folder.parent.mkdir(exist_ok=True)
        fresh = Path(mkdtemp(dir=folder.parent))
        command = ["npm", "install", "--silent", "--prefix", fresh, f"typescript@{VERSION}"]
        subprocess.run(command, check=True)
        with suppress(OSError):  # another test may have been quicker
            fresh.rename(folder)
    return folder / "node_modules" / ".bin" / "tsc"


def tsc(folder, *arguments):
    """Return what the compiler has to complain about."""
    options = [*STRICTEST, "--target", "es2020", "--module", "es2020", *arguments]
    done = subprocess.run([compiler(), *options], cwd=folder, capture_output=True, text=True)
    assert bool(done.returncode) == bool(done.stdout), done.stderr
    return done.stdout


def client_of(target):
    return generate_typescript(load(str(target)).programs[0].program, f"bloomish client {target}")
