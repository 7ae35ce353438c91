"""Prepare what the playground shows before Python has started in the browser.

The simulator plays every story while the site is built.  So visitors see a first picture at once.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache
from importlib.resources import files
from pathlib import Path
from types import ModuleType

from markdown import markdown
from mkdocs.exceptions import PluginError

import bloomish
from bloomish import BloomishError
from bloomish.cli.book.system_discovery import (
    CHAPTERS,
    BookSystem,
    cluster_of,
    find_system,
    list_systems,
)
from bloomish.programs.book.lib.changed import changed_text
from website.playing.calls import played_service
from website.playing.scene import Scene, picture, play_text, scene
from website.titles import title

PACKAGE = "bloomish.programs."
PROGRAMS = Path(str(files(PACKAGE.rstrip("."))))
IMPORT = re.compile(rf"^from ({re.escape(PACKAGE)}\S+) import", re.MULTILINE)
MANY_NODES, MANY_MESSAGES = 5, 40
"""From so many nodes or messages on, a run opens as a diagram: the lists would be too long."""
SERVICE = Path(__file__).with_name("service")
HELLO = "hello_world"
WAYS = {
    "text": ("a text", "Each room appends a word when it arrives."),
    "known": ("a set", "Each room adds the word to a set. A set has no order."),
    "last": ("a maximum", "Each room keeps the word that comes last in a dictionary."),
    "log": ("one log", "The first room decides the order for all. The others wait for it."),
}
"""How a room keeps the words: by table, what a visitor calls it, and what happens."""


def hello() -> dict[str, object]:
    """Return the first run of "Hello, World!", and what `check` says of each way to keep words."""
    system = find_system(HELLO)
    report = bloomish.check(system.target())
    verdicts = {one.collection: one for one in report.verdicts}
    code = (system.folder / "system.py").read_text().splitlines()
    ways = [
        {
            "table": table,
            "label": label,
            "what": what,
            "verdict": verdicts[f"room.{table}"].word,
            "advice": verdicts[f"room.{table}"].advice,
            "rule": next(
                line.partition("  #")[0].strip()
                for line in code
                if line.strip().startswith(f"{table}(")
            ),
        }
        for table, (label, what) in WAYS.items()
    ]
    story = (system.folder / "story.txt").read_text()
    first = scene(play_text(story, cluster_of(system.target())))
    return {"target": system.target(), "ways": ways, "scene": first}


@cache
def service() -> dict[str, object]:
    """Return a small service, some calls of it, what they get, and the class of each operation."""
    program, calls = (
        (SERVICE / name).read_text(encoding="utf-8") for name in ("cinema.py", "calls.txt")
    )
    run = played_service(str(SERVICE / "cinema.py"), calls)
    return {"program": program.partition("# fmt: off\n")[2], "calls": calls, "run": run}


def contents() -> list[dict[str, str]]:
    """Return the systems that can be played, as the visitor chooses from them."""
    title_of_service = "Cinema: a service for one machine that runs on three"
    return [{"name": "cinema", "chapter": "A service", "title": title_of_service}] + [
        {
            "name": system.name,
            "chapter": f"{system.chapter}. {CHAPTERS[system.chapter]}",
            "title": f"{title(system)}: {system.page_title.removeprefix('Exercise: ')}",
        }
        for system in filter(is_playable, list_systems())
    ]


def is_playable(system: BookSystem) -> bool:
    """Return whether a system has a program that a visitor can change."""
    return system.has_file("system") or system.has_file("exercise")


def write_systems(folder: Path, systems: Iterable[BookSystem]) -> None:
    """Write a file for each system, which the page loads when the visitor chooses it."""
    for system in filter(is_playable, systems):
        text = json.dumps(_data(system), ensure_ascii=False)
        (folder / f"{system.name}.json").write_text(text, encoding="utf-8")


def _data(system: BookSystem) -> dict[str, object]:
    """Return everything that the page shows of a system before a visitor changes something."""
    part = "exercise" if system.has_file("exercise") else "system"
    target = system.target(part)
    files = dict(_programs(target))
    data: dict[str, object] = {
        "target": target,
        "texts": {name: path.read_text(encoding="utf-8") for name, path in files.items()},
        "exercise": part == "exercise",
        "page": f"programs/{system.folder.relative_to(PROGRAMS).as_posix()}/index.html",
        "about": markdown(_introduction(system), extensions=["tables", "fenced_code"]),
    }
    stories = {path.stem: path.read_text(encoding="utf-8") for path in system.story_files}
    data["stories"] = stories
    if stories:
        played = play_text(next(iter(stories.values())), cluster_of(target))
        data["scene"] = first = scene(played)
        if _is_large(first) and system.name != HELLO:
            data["picture"] = picture(played)
    for change in ("broken", "solution"):
        if system.has_file(change):
            changed = _change(system.import_file(change), files)
            data["change"] = {**changed, "story": _telling(system, change, stories)}
            data["changed"] = system.target(change)
    return data


def _is_large(run: Scene) -> bool:
    messages = sum(len(node["heard"]) for node in run["nodes"])
    return len(run["nodes"]) >= MANY_NODES or messages >= MANY_MESSAGES


def _telling(system: BookSystem, change: str, stories: Mapping[str, str]) -> str:
    """Return the name of the first story that shows what a change does."""
    if change == "broken" and len(stories) > 1:
        cluster = cluster_of(system.target(change))
        for name, text in stories.items():
            if play_text(text, cluster).failures:
                return name
    return next(iter(stories))


def _introduction(system: BookSystem) -> str:
    """Return the page up to its first section, without the title."""
    return system.page.read_text(encoding="utf-8").partition("\n")[2].partition("\n## ")[0]


def _programs(target: str) -> Iterator[tuple[str, Path]]:
    """Yield the file of a program and those of the programs that it imports, each with its name."""
    queue = [target]
    for module in queue:
        path = PROGRAMS / f"{module.removeprefix(PACKAGE).replace('.', '/')}.py"
        yield path.relative_to(PROGRAMS).as_posix(), path
        imported = IMPORT.findall(path.read_text(encoding="utf-8"))
        queue += [name for name in imported if name not in queue]


def _change(changed: ModuleType, files: Mapping[str, Path]) -> dict[str, str]:
    """Return the file that a changed program changes, its new text, and the reason."""
    for name, path in files.items():
        with suppress(BloomishError):  # the lines are in another file
            text = changed_text(path, changed.DIFFERENCE)
            return {"file": name, "text": text, "why": (changed.__doc__ or "").strip()}
    raise PluginError(f"{changed.__name__}: no file of the system has the lines that it changes")
