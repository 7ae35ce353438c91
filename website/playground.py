"""Prepare the playground: bloomish itself, and a Python that runs in the browser."""

import os
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from mkdocs.exceptions import PluginError

from bloomish.analysis.check_pipeline import analyse
from bloomish.cli.book.system_discovery import BookSystem
from website.scenes import SERVICE

PYODIDE = "314.0.8"
SORTABLE = "1.15.7"
PRISM = "1.30.1"
PYODIDE_FILES = (
    "pyodide.mjs",
    "pyodide.asm.mjs",
    "pyodide.asm.wasm",
    "pyodide-lock.json",
    "python_stdlib.zip",
)
ARCHIVES = {
    "bloomish": (
        "bloomish",
        "bloomish.analysis",
        "bloomish.runtime",
        "bloomish.programs",
        "website.playing",
        "msgpack",
        "tomli_w",
    ),
    "networkx": (
        "networkx",
    ),  # only the analysis needs it, so visitors can play before it is there
}
LEFT_OUT = {"__pycache__", "engine", "target", "tests"}
GREEN = re.compile(
    r"^\S+ +(monotone|eventual|convergent|snapshot|ordered|protocol)\b|none needs", re.M
)
SUFFIXES = {".py", ".css", ".js"}


def install(folder: Path, cache: Path, systems: Iterable[BookSystem]) -> None:
    """Write everything that the playground loads into a folder of the site."""
    cache.mkdir(parents=True, exist_ok=True)
    pyodide = _package("pyodide", PYODIDE, cache)
    for name in PYODIDE_FILES:
        shutil.copy(pyodide / name, folder)
    sortable = _package("sortablejs", SORTABLE, cache)
    shutil.copy(sortable / "modular/sortable.esm.js", folder / "sortable.mjs")
    prism = _package("prismjs", PRISM, cache) / "components"
    parts = [(prism / f"prism-{part}.min.js").read_text() for part in ("core", "python")]
    module = ["window.Prism = { manual: true };", *parts, "export default Prism;"]
    (folder / "prism.mjs").write_text("\n".join(module))
    for name, packages in ARCHIVES.items():
        shutil.copy(_compiled(name, packages, pyodide, cache), folder / f"{name}.zip")
    (folder / "answers.txt").write_text(_answers(cache, systems))


def _answers(cache: Path, systems: Iterable[BookSystem]) -> str:
    """Return the solver's answers about some systems of the book.  The browser has no solver."""
    with patch.dict(os.environ, XDG_CACHE_HOME=str(cache / "answers")):
        for system in systems:
            # Searches that fail take longest, and their answers make no verdict green.
            if system.has_file("system") and GREEN.search(system.page.read_text(encoding="utf-8")):
                analyse(system.target())
    # A process of its own asks the solver again: this one remembers the plan of the service.
    command = [sys.executable, "-m", "bloomish", "check", str(SERVICE / "cinema.py")]
    environment = {**os.environ, "XDG_CACHE_HOME": str(cache / "answers")}
    subprocess.run(command, env=environment, check=True, stdout=subprocess.DEVNULL)
    return "".join(file.read_text() for file in (cache / "answers").glob("*/answers-*.txt"))


def _package(name: str, version: str, cache: Path) -> Path:
    """Return the folder of an npm package; download it the first time."""
    folder = cache / f"{name}-{version}"
    if not folder.exists():
        if shutil.which("npm") is None:
            raise PluginError("the playground needs packages of npm\n  help: install npm")
        command = ["npm", "pack", "--silent", f"{name}@{version}"]
        subprocess.run(command, cwd=cache, check=True, stdout=subprocess.DEVNULL)
        with TemporaryDirectory(dir=cache) as fresh, tarfile.open(f"{folder}.tgz") as archive:
            archive.extractall(fresh)
            (Path(fresh) / "package").rename(folder)  # so the folder is never incomplete
    return folder


def _compiled(name: str, packages: Iterable[str], pyodide: Path, cache: Path) -> Path:
    """Return an archive of compiled modules; make it if a module has changed."""
    compiler = Path(__file__).with_name("compile.mjs")
    modules = {inner: path.read_bytes() for path, inner in _modules(packages)}
    content = blake2b(compiler.read_bytes() + PYODIDE.encode(), digest_size=8)
    for inner, text in modules.items():
        content.update(f"{inner} {len(text)} ".encode() + text)
    compiled = cache / f"{name}-{content.hexdigest()}.zip"
    if not compiled.exists():
        for old in cache.glob(f"{name}-*.zip"):
            old.unlink()
        with TemporaryDirectory(dir=cache) as fresh:
            source, made = Path(fresh) / "source.zip", Path(fresh) / "made.zip"
            with zipfile.ZipFile(source, "w") as archive:
                for inner, text in modules.items():
                    archive.writestr(inner, text)
            subprocess.run(["node", compiler, pyodide, source, made], check=True)
            made.rename(compiled)
    return compiled


def _modules(packages: Iterable[str]) -> Iterator[tuple[Path, str]]:
    """Yield the files of these packages, each with its name in an installation."""
    for package in packages:
        spec = find_spec(package)
        assert spec is not None and spec.origin is not None
        top = Path(spec.origin).parent
        for path in sorted(top.rglob("*")):
            inner = path.relative_to(top)
            if path.suffix in SUFFIXES and not LEFT_OUT.intersection(inner.parts):
                yield path, f"{package.replace('.', '/')}/{inner}"
