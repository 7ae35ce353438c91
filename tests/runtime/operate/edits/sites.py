"""Nodes in a thread of this process, and the commands of an operator."""

import io
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path

from bloomish import join
from bloomish.cli.main import run
from tests.runtime.node.replicas import free_port

HERE = Path(__file__).parent


def shared_path(folder: Path, name: str) -> Path:
    """Return a path for a program beside a test's folder.  Later tests get the same path.

    Cached plans have the path of their source, so only tests with one path can share them.
    Do not use this path in a test that changes how bloomish compiles or coordinates.
    """
    (shared := folder.parent / f"shared-{Path(name).stem}").mkdir(exist_ok=True)
    return shared / name


class Site:
    def __init__(
        self, folder: Path, target: str, names: Sequence[str], stack: ExitStack, settings: str = ""
    ) -> None:
        self.folder, self.file, self._stack = folder, folder / "cluster.toml", stack
        is_stated = "coordinate" in settings  # a comment can leave the mode open
        self._settings = settings if is_stated else f"coordinate = false\n{settings}"
        self._addresses = [f'{name} = "127.0.0.1:{free_port()}"' for name in names]
        self.nodes = {}
        self.install(target)

    def add(self, name: str) -> None:
        """Let the next `install` list one more node."""
        self._addresses.append(f'{name} = "127.0.0.1:{free_port()}"')

    def install(self, target: str) -> None:
        self.program = HERE / target
        lines = [f'program = "{self.program}"', self._settings, "[nodes]", *self._addresses]
        self.file.write_text("\n".join(lines))

    def start(self, *names: str) -> None:
        for name in names:
            opening = join(self.file, name=name, data=self.folder / name)
            self.nodes[name] = self._stack.enter_context(opening)

    def found(self, *names: str) -> None:
        """Start the founders of a log, and wait until each has begun it."""
        self.start(*names)
        for name in names:
            self.nodes[name].status()

    def stop(self, *names: str) -> None:
        for name in names:
            self.nodes.pop(name).close()

    def run(self, *words: object) -> tuple[int, str]:
        """Return the exit status of a command, and all that it has printed."""
        with redirect_stdout(io.StringIO()) as text, redirect_stderr(text):
            status = run([*map(str, words), "--cluster", str(self.file)])
        return status, text.getvalue().replace(f"{self.folder}/", "")

    def load(self, *options: str, **texts: str) -> tuple[int, str]:
        """Load a CSV file with this text into each table."""
        for table, text in texts.items():
            (self.folder / f"{table}.csv").write_text(text)
        pairs = (word for table in texts for word in (table, self.folder / f"{table}.csv"))
        return self.run("load", *pairs, *options)

    def rows(self, table: str, node: str = "") -> list:
        """Return the rows that a node has in a table."""
        return self.nodes[node or min(self.nodes)].contents(table)


@contextmanager
def site_of(
    folder: Path, target: str, *names: str, settings: str = "", begins: bool = True
) -> Iterator[Site]:
    with ExitStack() as stack:
        site = Site(folder, target, names, stack, settings)
        if begins:
            site.found(*names)
        yield site
