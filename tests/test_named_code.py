"""Each file, module and exception that a docstring or a page for contributors names exists."""

import builtins
import keyword
import re
from functools import cache

import pytest

import bloomish
from bloomish.cli.main import COMMANDS
from tests.test_references import ROOT, files

PRODUCT = ("analysis", "benchmarks", "bloomish", "programs", "runtime", "website")
GUIDES = ("ARCHITECTURE.md", "CONTRIBUTING.md", "tests/README.md")
DOCSTRING = re.compile(r'^ *r?"""(.*?)"""', re.DOTALL | re.MULTILINE)
CODE = re.compile(r"`([^`\n]+)`")
PLACE = re.compile(
    rf"(?!NAME\.)[\w./-]+\.(?:py|rs)|\w[\w./-]*/|(?:{'|'.join(PRODUCT)}|tests|docs)(?:/[\w.-]+)+"
)
MODULE = re.compile(r"(?:bloomish|tests|benchmarks)(?:\.\w+)+")
EXCEPTION = re.compile(r"\b[Rr]aise[sd]?\s+(?:an? )?`?([A-Z][a-z]\w+)|\b([A-Z]\w+Error)\b")
DEFINED = re.compile(
    r'def (\w+)|^(\w+) =|^    (\w+) = (?:channel|table|scratch|input|output)\(|"(\w+)"',
    re.MULTILINE,
)
LANGUAGE = [*ROOT.glob("bloomish/notation/*.py"), *ROOT.glob("bloomish/ir/*.py")]


@cache
def names_in(path):
    """Return the words of a file, without those of its docstrings and comments."""
    return set(re.findall(r"\w+", re.sub(r"# .*", "", DOCSTRING.sub("", path.read_text("utf-8")))))


@cache
def defined_in(path):
    return set(map("".join, DEFINED.findall(path.read_text("utf-8"))))


@cache
def places():
    """Return each ending of the path of a file or a folder, such as `step/core.py`."""
    found = set()
    for path in files(".py", ".rs", ".md", ".txt", ".xml", ".js", ".ded", ".sql", ".json"):
        parts = path.relative_to(ROOT).parts
        for end in range(1, len(parts) + 1):
            found.update("/".join(parts[start:end]) for start in range(end))
    return found


@cache
def sources():
    return [path for path in files(".py") if path.relative_to(ROOT).parts[0] in PRODUCT]


@cache
def all_names():
    return set(dir(builtins)).union(*map(names_in, sources()))


def is_module_or_member(dotted):
    place, words = ROOT, dotted.split(".")
    while words and (place / words[0]).is_dir():
        place /= words.pop(0)
    if words and (module := place / f"{words[0]}.py").exists():
        return not words[1:] or words[1] in names_in(module)
    package = place / "__init__.py"
    return not words or (package.exists() and words[0] in names_in(package))


def missing(text):
    for code in CODE.findall(text):
        if PLACE.fullmatch(code):
            if code.lstrip("./").rstrip("/").removeprefix("bloomish/") not in places():
                yield code
        elif MODULE.fullmatch(code) and not is_module_or_member(code):
            yield code
    yield from (name for name in map("".join, EXCEPTION.findall(text)) if name not in all_names())


def missing_in_map(text, folder):
    """Yield the bare words in the map of a package that mean nothing in that package."""
    inside = [path for path in sources() if path.parts[: len(folder.parts)] == folder.parts]
    known = {part for path in inside for part in path.with_suffix("").parts}
    known.update(COMMANDS, keyword.kwlist, PRODUCT, bloomish.__all__)
    known.update(re.findall(r"\w+", "".join(re.findall(r"(?m)^    .*", text))))  # tables of fields
    for path in (*inside, *LANGUAGE):
        known.update(defined_in(path))
    words = (code for code in CODE.findall(text) if re.fullmatch(r"[a-z][a-z0-9_]+", code))
    return (word for word in words if word not in known)


@pytest.mark.slow
def test_what_is_named_exists():
    found = [f"{page}: {name}" for page in GUIDES for name in missing((ROOT / page).read_text())]
    for path in sources():
        texts = DOCSTRING.findall(path.read_text("utf-8"))
        names = [name for text in texts for name in missing(text)]
        if path.name == "__init__.py" and texts:
            names += missing_in_map(texts[0], path.parent)
        found += (f"{path.relative_to(ROOT)}: {name}" for name in names)
    assert not found, "\n" + "\n".join(found)


def test_the_reading_path_names_what_its_files_define():
    page = (ROOT / "ARCHITECTURE.md").read_text()
    rows = re.findall(r"^\| \d+ \| \[`(.*?)`\]\(\1\) \|(.*)", page, re.MULTILINE)
    assert len(rows) == 10
    for file, text in rows:
        for code in re.findall(r"`([\w.]+)(?<!\.py)`", text):
            for name in code.split("."):
                assert re.search(rf"\b(def|class) {name}\b", (ROOT / file).read_text()), code


@pytest.mark.parametrize(("page", "words"), [("ARCHITECTURE.md", 1500), ("CONTRIBUTING.md", 1200)])
def test_the_first_pages_for_contributors_stay_short(page, words):
    assert len((ROOT / page).read_text().split()) <= words


@pytest.mark.slow
def test_what_counts_as_missing():
    wrong = [
        "`no_such_file.py`",
        "`runtime/node/nothing`",
        "`nowhere/`",
        "`bloomish.runtime.nothing`",
        "`bloomish.version.nothing`",
        "or raise Nonesuch.",
        "a NonesuchError",
    ]
    assert all(list(missing(text)) for text in wrong)
    assert list(missing_in_map("`formulas` and `solver`", ROOT / "analysis/logic")) == ["formulas"]
    right = "`step/core.py`, `runtime/node`, `bloomish.version.__version__`; raise ProgramError"
    assert not list(missing(right))
