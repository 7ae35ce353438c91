"""The systems of the book.  Each has a folder, and they are found by listing the folders."""

import difflib
from collections.abc import Sequence
from dataclasses import dataclass
from importlib import import_module
from importlib.resources import files
from pathlib import Path
from types import ModuleType

from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import read_text
from bloomish.runtime.simulation.story.story import Story, read_story, stories_in
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.target_spec import TargetSpec

PACKAGE = "bloomish.programs.book"
PARTS = ("system", "exercise", "measure")
"""The files of a folder that can be run."""
CHAPTERS = {
    1: "Basics",
    2: "Up and down the level of abstraction",
    3: "Time and order",
    4: "Replication: preventing divergence",
    5: "Replication: accepting divergence",
}


@dataclass(frozen=True)
class BookSystem:
    """One folder: a page, a program, its story, a broken program, a measurement."""

    folder: Path
    story: Path | None = None
    """A story that the user has given, which is played instead of the stories in the folder."""

    @property
    def name(self) -> str:
        """The name of the folder."""
        return self.folder.name

    @property
    def chapter(self) -> int:
        """The chapter of the book."""
        return int(self.folder.parent.name.removeprefix("chapter"))

    @property
    def page(self) -> Path:
        """The page that explains the system."""
        return self.folder / "README.md"

    @property
    def page_title(self) -> str:
        """What the book says, in one line: the title of the page."""
        return read_text(self.page).partition("\n")[0].removeprefix("# ")

    @property
    def introduction(self) -> str:
        """The page up to its first section, as plain text; the whole page if nothing can be run."""
        text = read_text(self.page).removeprefix("# ")
        if any(map(self.has_file, PARTS)):
            text = text.partition("\n## ")[0]
        return "\n".join(line for line in text.splitlines() if not line.startswith("```")).strip()

    def has_file(self, part: str) -> bool:
        """Return whether the folder has the Python file that `part` names."""
        return (self.folder / f"{part}.py").is_file()

    def target(self, part: str = "system") -> str:
        """Return `system.py` or `broken.py` as a TARGET that any command accepts."""
        return f"{PACKAGE}.{self.folder.parent.name}.{self.name}.{part}"

    def import_file(self, part: str) -> ModuleType:
        """Import a file of the folder."""
        return import_module(self.target(part))

    @property
    def story_files(self) -> Sequence[Path]:
        """The files of the stories, beginning with `story.txt`."""
        return [self.story] if self.story else stories_in(self.folder)

    def stories(self, cluster: SimulatedCluster) -> Sequence[Story]:
        """Read the stories, beginning with `story.txt`."""
        return [read_story(path, cluster) for path in self.story_files]


def cluster_of(target: str) -> SimulatedCluster:
    """Load the nodes of a system."""
    return cluster_of_target(load_target(TargetSpec(target)))


def list_systems() -> list[BookSystem]:
    """Return all systems by chapter, in the order of `order.txt`, and then the unlisted ones."""
    book = Path(str(files("bloomish.programs"))) / "book"
    found = [BookSystem(page.parent) for page in book.glob("chapter?/*/README.md")]
    lines = read_text(book / "order.txt").splitlines()
    taught = [name for line in lines for name in line.partition("#")[0].split()]
    places = {name: place for place, name in enumerate(taught)}
    return sorted(
        found,
        key=lambda system: (system.chapter, places.get(system.name, len(places)), system.name),
    )


def find_system(name: str) -> BookSystem:
    """Return the system with this name; raise BloomishError if there is none."""
    known = {system.name: system for system in list_systems()}
    if name in known:
        return known[name]
    words = name.lower()
    near = [
        system_name
        for system_name, system in known.items()
        if words in f"{system_name} {system.page_title}".lower()
    ]
    near = near[:5] or difflib.get_close_matches(name, known, 3, cutoff=0.5)
    meant = f"did you mean {' or '.join(near)}? " if near else ""
    raise BloomishError(
        f"the book has no system {name}", fix=f"{meant}`bloomish book` lists all systems"
    )
