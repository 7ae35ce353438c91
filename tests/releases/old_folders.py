"""Folders that an old release has filled for one test.  Each is an archive in `folders/`.

The function that has filled a folder stands beside its test, under `@recorded`.  To record more:

    python -m tests.releases.old_folders tests.releases.test_NAME...

That takes the release from the git history, and leaves existing archives alone.
"""

import json
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path

from bloomish import connect
from tests.archives import unpack
from tests.releases.old_nursery import start_node
from tests.releases.record import HERE, check_out, environment_for
from tests.runtime.operate.edits.sites import site_of

HEADER = """
from bloomish import *
from bloomish import _
client, held, key, node, number = variables("client held key node number")
"""


@dataclass
class OldRelease:
    """Runs an old release in a folder."""

    folder: Path
    environment: dict

    def python(self, *words):
        """Return what Python prints."""
        command = [sys.executable, "-P", *map(str, words)]
        return subprocess.check_output(command, cwd=self.folder, env=self.environment, text=True)

    @contextmanager
    def nodes(self, *names, is_killed=False):
        """Run nodes of the folder's cluster file, and yield a connection to each."""
        file = self.folder / "cluster.toml"
        with ExitStack() as stack:
            for name in names:
                process = stack.enter_context(start_node(name, file, name, self.environment))
                stack.callback(process.kill if is_killed else process.terminate)
            openings = {name: connect(name, cluster=file, timeout=120) for name in names}
            yield {name: stack.enter_context(opening) for name, opening in openings.items()}

    def export(self, *names):
        """Write the export of each node into the file NAME.jsonl."""
        for name in names:
            text = self.python("-m", "bloomish", "data", "export", f"{name}/{name}.sqlite")
            (self.folder / f"{name}.jsonl").write_text(text)


@dataclass
class Recorded:
    """A folder that `fill` has filled with a release."""

    release: str
    name: str
    fill: Callable

    @property
    def archive(self):
        return HERE / "folders" / f"{self.release}-{self.name}.tar.xz"

    def unpacked(self, parent):
        unpack(self.archive, folder := parent / self.name)
        return folder

    def record(self, code):
        commit = json.loads((HERE / self.release / "release.json").read_text())["commit"]
        with tempfile.TemporaryDirectory() as temporary:
            (folder := Path(temporary, self.name)).mkdir()
            home = code / self.release
            environment = environment_for(home) if home.exists() else check_out(commit, home)
            self.fill(OldRelease(folder, environment))
            with tarfile.open(self.archive, "w:xz") as archive:
                for path in sorted(folder.iterdir()):
                    if path.name not in ("cluster.toml", "__pycache__"):
                        archive.add(path, path.name)


@dataclass
class RecordedCluster(Recorded):
    """The program and the data folders of a cluster."""

    nodes: tuple[str, ...]
    settings: str

    def site(self, parent):
        """Return a context with the cluster's site, in which no node runs yet."""
        folder = self.unpacked(parent)
        program = str(folder / f"{self.name}.py")
        return site_of(folder, program, *self.nodes, settings=self.settings, begins=False)

    @contextmanager
    def edited_site(self, parent, line="unused = scratch(number=int)"):
        """Like `site`, after an update, and then an edit that has the stored rules planned.

        The nodes have run one at a time, so the rows for their peers still wait.
        """
        with self.site(parent) as site:
            for name in self.nodes:
                if (site.folder / name / f"{name}.sqlite").exists():
                    site.start(name)
                    site.stop(name)
            source = site.program.read_text()
            site.program.write_text(source.replace("\ncluster =", f"\n    {line}\n\ncluster ="))
            yield site


def recorded(release):
    """Decorate a function that lets an `OldRelease` fill its folder."""
    return lambda fill: Recorded(release, fill.__name__, fill)


def recorded_cluster(release, source, *nodes, settings="coordinate = true"):
    """Like `recorded`, for a folder that begins with a program and a cluster file."""

    def fill(write, old):
        (program := old.folder / f"{old.folder.name}.py").write_text(source)
        with site_of(old.folder, str(program), *nodes, settings=settings, begins=False):
            write(old)

    def decorate(write, name=""):
        name = name or write.__name__
        return RecordedCluster(release, name, partial(fill, write), nodes, settings)

    return decorate


def main(modules):
    with tempfile.TemporaryDirectory() as code:
        for value in (value for name in modules for value in vars(import_module(name)).values()):
            if hasattr(value, "archive") and not value.archive.exists():
                value.record(Path(code))
                print(value.archive.name, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
