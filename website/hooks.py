"""Add the documentation and the book to the site, from where they are in the repository.

Pages keep their paths, so links between them work both on the site and in a clone.
"""

import gc
import json
import re
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url

from bloomish.cli.book.system_discovery import CHAPTERS, find_system, list_systems
from bloomish.cli.new import SUMMARY
from website import playground, scenes
from website.titles import title

ROOT = Path(__file__).parents[1]
DOCS = ROOT / "docs"
BOOK = ROOT / "programs/book"
LANGUAGES = {".py": "python", ".txt": "text", ".ded": "prolog"}
LINK = re.compile(r"(?<=\]\()(?!https?:|#)([^)#\s]+)(?=[)#])")
FENCE = re.compile(r"^( *```\w+) .*$", re.MULTILINE)
"""A code block with words for the tests after its language, which Markdown would not accept."""


def on_config(config: MkDocsConfig) -> None:
    """Lay out the navigation: the playground, the book by chapter, the documentation by topic."""
    gc.set_threshold(50_000)  # most of what the build makes stays, so collecting is in vain
    config.nav = [
        {"Home": "index.md"},
        {"Playground": "playground.md"},
        {"The book, running": [{"Contents": "programs/book/README.md"}, *_chapters()]},
        {"Documentation": [{"Contents": "docs/README.md"}, *_documentation()]},
    ]


def _chapters() -> Iterator[dict[str, Any]]:
    for chapter, inside in groupby(list_systems(), key=lambda system: system.chapter):
        pages = [{title(system): _path(system.page)} for system in inside]
        yield {f"{chapter}. {CHAPTERS[chapter]}": pages}


def _contents() -> Iterator[str]:
    """Yield the contents of the book, as `bloomish book` prints them, with links."""
    for chapter, inside in groupby(list_systems(), key=lambda system: system.chapter):
        yield f"\n## {chapter}. {CHAPTERS[chapter]}\n"
        for system in inside:
            page = system.page.resolve().relative_to(BOOK)
            yield f"- [{title(system)}]({page}): {system.page_title.removeprefix('Exercise: ')}"


def _documentation() -> Iterator[dict[str, Any]]:
    """Yield the topics of docs/README.md, each with the pages that it lists."""
    for section in (DOCS / "README.md").read_text().split("\n## ")[1:]:
        topic, *lines = section.splitlines()
        items = "\n".join(line for line in lines if line.startswith("- "))
        yield {topic: [_entry(DOCS / page) for page in LINK.findall(items)]}


def _entry(page: Path) -> dict[str, str]:
    return {page.read_text().partition("\n")[0].removeprefix("# ").replace("`", ""): _path(page)}


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the pages of the repository, and one for each folder of programs."""
    for folder in ("docs", "programs/book"):
        for page in sorted((ROOT / folder).rglob("*")):
            if page.suffix in (".md", ".png", ".svg"):
                files.append(File.generated(config, _path(page), abs_src_path=str(page)))
    listed = ("maelstrom", "dedalus", "data", "log", "protocols", "state", "services")
    for folder in ("programs", *(f"programs/{name}" for name in listed)):
        content = "\n\n".join(_listing(ROOT / folder))
        files.append(File.generated(config, f"{folder}/README.md", content=content))
    for notebook in DOCS.rglob("*.ipynb"):
        content = "\n\n".join(_notebook_blocks(notebook))
        files.append(File.generated(config, _path(notebook.with_suffix(".md")), content=content))


def _notebook_blocks(notebook: Path) -> Iterator[str]:
    """Yield the cells of a notebook and their stored outputs, as Markdown."""
    for cell in json.loads(notebook.read_text())["cells"]:
        source = "".join(cell["source"])
        yield source if cell["cell_type"] == "markdown" else f"```python\n{source}\n```"
        for output in cell.get("outputs", ()):
            if output["output_type"] == "error":
                text = "\n".join(output["traceback"])
            else:
                text = "".join(output.get("text") or output["data"]["text/plain"])
            yield f"```text\n{text.rstrip()}\n```"


def _listing(folder: Path) -> Iterator[str]:
    yield f"# `{_path(folder)}`"
    for path in sorted(folder.iterdir()):
        if path.is_file() and path.name != "__init__.py" and path.suffix != ".gz":
            yield f"## {path.name} {{ #{path.name} }}\n\n{_code(path)}"


def _code(path: Path, indent: str = "") -> str:
    lines = [f"```{LANGUAGES.get(path.suffix, 'text')}", *path.read_text().splitlines(), "```"]
    return "\n".join(indent + line for line in lines)


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Let links to folders and programs lead to pages, and show the files of a system."""
    if page.file.src_uri == "index.md":
        markdown = markdown.replace("<!-- service -->", _stage("service", scenes.service()))
        return markdown.replace("<!-- hello -->", _stage("hello", scenes.hello()))
    if page.file.src_uri == "playground.md":
        return (
            f"{markdown}\n{_stage('play', scenes.contents())}{_stage('service', scenes.service())}"
        )
    here = ROOT / page.file.src_uri
    if here.parent == DOCS / "how-to":
        page.meta["search"] = {"boost": 2}  # the usual case comes before the reference
    if here == BOOK / "README.md":
        introduction, heading, rest = markdown.partition("\n## ")
        markdown = "\n".join([introduction, *_contents(), heading + rest])

    def linked(match: re.Match[str]) -> str:
        target = (here.parent / match[1]).resolve()
        if target.is_dir():
            return f"{match[1].rstrip('/')}/README.md"
        if target.suffix in LANGUAGES:
            return f"{match[1].rpartition('/')[0]}/README.md#{target.name}"
        return match[1].replace(".ipynb", ".md")

    markdown = FENCE.sub(r"\1", LINK.sub(linked, markdown))
    parts = sorted(_files(here.parent)) if here.parent.parent.name.startswith("chapter") else []
    return _beside(markdown, page, [path for _, path in parts]) if parts else markdown


def _stage(name: str, data: object) -> str:
    """Return the place where a script of the playground draws, with its data."""
    text = json.dumps(data).replace("</", "<\\/")  # nothing in it ends the script
    return (
        f'<div id="{name}" class="stage"><script type="application/json">{text}</script></div>'
        f'<script type="module" src="assets/playground/{name}.mjs"></script>'
    )


def on_post_build(config: MkDocsConfig) -> None:
    """Add the summary for coding assistants, and what the playground loads."""
    (Path(config.site_dir) / "llms.txt").write_text(SUMMARY.read_text().replace("{{name}}", "app"))
    folder = Path(config.site_dir) / "assets/playground"
    names = config.extra["systems"].split()
    systems = [*map(find_system, names)] or list_systems()
    playground.install(folder, ROOT / "build", systems)
    scenes.write_systems(folder, systems)


def _files(folder: Path) -> Iterator[tuple[int, Path]]:
    """Yield the programs and stories of a system, each with its place."""
    first = ["system.py", "exercise.py", "story.txt", "broken.py", "solution.py"]
    for path in folder.iterdir():
        if path.suffix in LANGUAGES:
            yield first.index(path.name) if path.name in first else len(first), path


def _beside(markdown: str, page: Page, paths: Sequence[Path]) -> str:
    """Show these files beside the text: to its right if there is room, else below it."""
    page.meta["hide"] = ["toc"]
    title, _, text = markdown.partition("\n")
    tabs = [f'=== "{path.name}"\n\n{_code(path, "    ")}' for path in paths]
    name = paths[0].parent.name
    if any(system.name == name and scenes.is_playable(system) for system in list_systems()):
        address = get_relative_url("playground.html", page.url)
        text = f'\n<a class="md-button" href="{address}#{name}">Play with it</a>\n{text}'
    text = f'<div class="told" markdown>\n{text}\n</div>'
    code = '<div class="code" markdown>\n\n' + "\n\n".join(tabs) + "\n\n</div>"
    return f'{title}\n\n<div class="beside" markdown>\n{text}\n{code}\n</div>\n'


def _path(path: Path) -> str:
    """Return the path of a file below the repository; programs are also below bloomish/."""
    return path.resolve().relative_to(ROOT).as_posix()
