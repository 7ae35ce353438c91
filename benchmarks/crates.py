"""Builds the peers that are written in Rust.  Each is a crate in `peers`."""

import subprocess
import tomllib
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parent.parent


class Crate(NamedTuple):
    """A program in `peers`, and the library that it measures."""

    folder: str
    binary: str
    library: str

    @property
    def program(self) -> Path:
        return self._target / "release" / self.binary

    @property
    def version(self) -> str:
        """The version of the library."""
        packages = tomllib.loads((self._sources / "Cargo.lock").read_text())["package"]
        return next(one["version"] for one in packages if one["name"] == self.library)

    @property
    def _sources(self) -> Path:
        return ROOT / "benchmarks" / "peers" / self.folder

    @property
    def _target(self) -> Path:
        return ROOT / "build" / "peers" / self.folder

    def build(self) -> None:
        """Build the program, unless it is up to date."""
        options = ["--quiet", "--release", "--locked", "--target-dir", str(self._target)]
        subprocess.run(["cargo", "build", *options], cwd=self._sources, check=True)


ASCENT = Crate("ascent", "ascent-batches", "ascent")
DIFFERENTIAL = Crate("differential", "differential-views", "differential-dataflow")
OMNIPAXOS = Crate("omnipaxos", "omnipaxos-store", "omnipaxos")
