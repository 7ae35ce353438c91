"""The README keeps its promises, and the reference pages are complete.

tests/test_docs.py runs the code blocks.
"""

import re
import subprocess

import click
import pytest

from bloomish import LANGUAGE, __version__
from bloomish import __all__ as language
from bloomish.cli.main import COMMANDS
from bloomish.lattices import METHODS
from tests import command_line_page
from tests.pages import ROOT

README = (ROOT / "README.md").read_text()
VERBS = command_line_page.commands()


def test_the_first_screen_has_the_commands() -> None:
    opening = README.split("## ")[0]
    assert opening.index("make demo") < opening.index("make test") < opening.index("pip install .")
    assert len(opening.splitlines()) < 25


def test_the_plan_is_shown_whole() -> None:
    (plan,) = re.findall(r"\$ bloomish coordinate .*?```", README, re.DOTALL)
    assert "..." not in plan


@pytest.mark.parametrize("target", re.findall(r"^\$ make (\w+)", README, re.MULTILINE))
def test_the_commands_are_targets_of_the_makefile(target: str) -> None:
    done = subprocess.run(["make", "-n", target], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("verb", sorted(VERBS))
def test_help_of_every_verb_has_an_example(verb: str) -> None:
    command = VERBS[verb]
    text = command.get_help(click.Context(command, info_name=verb))
    assert re.search(rf"Examples?:\s+.*bloomish (admin )?{verb}", text, re.DOTALL), text


@pytest.mark.parametrize("verb", sorted(VERBS))
def test_help_begins_with_the_summary_of_the_list(verb: str) -> None:
    assert (VERBS[verb].help or "").partition("\n")[0] == COMMANDS[verb]


@pytest.mark.parametrize("verb", sorted(VERBS))
def test_every_option_is_explained_by_a_sentence(verb: str) -> None:
    for option in VERBS[verb].params:
        if isinstance(option, click.Option) and not option.hidden:
            assert re.fullmatch(r"[A-Za-z].*\.", option.help or ""), option.name


@pytest.mark.parametrize("verb", sorted(VERBS))
def test_examples_name_programs_that_are_there(verb: str) -> None:
    for file in re.findall(r"programs/[\w/]+\.\w+", VERBS[verb].help or ""):
        assert (ROOT / file).exists(), file


def test_the_page_of_the_command_line_is_what_the_commands_say() -> None:
    assert command_line_page.PAGE.read_text() == command_line_page.page(), (
        "make it anew: python -m tests.command_line_page"
    )


def test_every_method_of_a_lattice_is_in_the_reference() -> None:
    page = (ROOT / "docs/reference/lattices.md").read_text()
    rows = dict(re.findall(r"^\| `(\w+)` \|(.*)$", page, re.MULTILINE))
    for lattice, methods in METHODS.items():
        for name in methods:
            assert f"`{name}(" in rows[lattice], f"{lattice}.{name}"


def test_every_name_of_the_language_is_in_the_reference() -> None:
    folder = ROOT / "docs"
    pages = "".join(page.read_text() for page in folder.rglob("*.md") if page.name != "api.md")
    missing = [name for name in LANGUAGE if not re.search(rf"\b{re.escape(name)}\b", pages)]
    assert not missing
    api = (folder / "reference/api.md").read_text()
    assert not [name for name in language if not name.startswith("__") and f"`{name}" not in api]


def test_a_release_says_what_to_do_and_then_its_gains_in_a_dozen_lines() -> None:
    _, *releases, _first = (ROOT / "CHANGELOG.md").read_text().split("\n## ")
    assert releases
    for release in releases:
        title, steps, gains, *features = release.split("\n### ")
        assert steps.startswith("What you must do\n") and gains.startswith("What you get\n"), title
        assert 0 < len(gains.partition("\n")[2].strip().splitlines()) <= 12, title
        assert all(feature.startswith("If ") for feature in features), title
        assert not features or steps.count("\n- ") <= 5, f"{title}: give a feature its section"


def test_the_changelog_knows_the_version() -> None:
    assert f"## {__version__}" in (ROOT / "CHANGELOG.md").read_text()
