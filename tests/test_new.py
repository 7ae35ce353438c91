"""`bloomish new` writes a project that passes its own tools."""

import os
import re
import shlex
import shutil
import subprocess
import sys

import pytest

from bloomish import check
from bloomish.cli.main import bloomish, run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.cluster_mode import with_mode
from tests.pages import ROOT


@pytest.fixture(scope="session")  # once it is loaded, `new` would refuse its name
def project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("new") / "Toy-Museum"
    assert run(["new", str(folder)]) == 0
    return folder


@pytest.fixture(scope="session")
def program_project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("new") / "toy_registry"
    assert run(["new", str(folder), "--program"]) == 0
    return folder


MORE_RULES = """from typing import NamedTuple

from bloomish import *

item, size, tags = variables("item size tags")


class Line(NamedTuple):
    item: str
    at: float


@function
def how_many(tags: SetUnion(str)) -> int:
    return len(tags)


class Lines(Program):
    put = input(item=str, size=int | None)
    lines = table(line=Line)
    tagged = table(item=Key(str), tags=SetUnion(str))
    large = output(item=str, size=int)
    unsized = output(item=str)

    lines(Line(item, now())) <+ put(item, size) & (size != None) & (size + 1 > 3)
    tagged(item, {item}) <= lines(Line(item, _))
    large(item, how_many(tags)) <= tagged(item, tags)
    unsized(item) <= put(item, size) & (size == None)
"""
SPLIT_OPERATOR = re.compile(r"[\w)] < (?:\+|~|-\w+\()")


@pytest.fixture(scope="module")
def grown_project(project, program_project, tmp_path_factory):
    """Return the project with more files of rules, such as the README's and the new program."""
    folder = shutil.copytree(project, tmp_path_factory.mktemp("grown") / "project")
    for file in program_project.glob("*.py"):
        shutil.copy(file, folder)
    pages = (ROOT / "README.md", project / "AGENTS.md", ROOT / "docs/reference/lattices.md")
    text = "".join(page.read_text() for page in pages)
    blocks = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    programs = [block for block in blocks if re.search(r"\((Program|Service)\):", block)]
    assert len(programs) >= 4
    for number, program in enumerate((MORE_RULES, *programs)):
        (folder / f"rules_{number}.py").write_text(program)
    return folder


def run_tool(command, folder):
    pytest.importorskip(command.split()[0])
    # Otherwise pyright asks a package index for its latest version.
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}
    arguments = [sys.executable, "-m", *shlex.split(command)]
    done = subprocess.run(arguments, cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("command", ["pytest -q", "ruff check .", "mypy ."])
def test_the_project_passes_its_tools(grown_project, command):
    run_tool(command, grown_project)


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("node") is None, reason="pyright needs Node.js")
def test_pyright_has_no_complaint(grown_project):
    run_tool(f"pyright --warnings --pythonpath {shlex.quote(sys.executable)}", grown_project)


@pytest.mark.slow
@pytest.mark.parametrize("files", [".", "rules_0.py toy_museum.py", "--isolated toy_museum.py"])
def test_the_formatter_splits_no_operator(grown_project, files):
    run_tool(f"ruff format --check {files}", grown_project)


def test_our_examples_spell_the_operators_rightly():
    patterns = ("README.md", "docs/**/*.md", "docs/**/*.ipynb", "benchmarks/programs/*.py")
    patterns += ("programs/*.py", "programs/services/*.py", "programs/book/**/*.py")
    split = [
        f"{path}: {line}"
        for pattern in patterns
        for path in ROOT.glob(pattern)
        for line in path.read_text().splitlines()
        if SPLIT_OPERATOR.search(line) and "`" not in line  # prose may show the wrong form
    ]
    assert not split


@pytest.mark.slow
def test_the_cluster_file_names_the_service(project):
    file = ClusterFile.read(project / "cluster.toml")
    assert list(file.nodes) == ["replica-0", "replica-1", "replica-2"]
    report = check(file.spec.text)
    assert [report.verdict(name).word for name in ("buy", "review")] == ["ordered", "free"]


def test_the_cluster_file_of_a_program_has_all_nodes_and_coordinates_them(program_project):
    file = ClusterFile.read(program_project / "cluster.toml")
    assert sorted(file.nodes) == ["gateway-0", "gateway-1", "replica-0", "replica-1", "replica-2"]
    assert with_mode(file).spec.coordinate


def test_a_project_has_the_summary_of_the_manual(project, program_project):
    projects = {"service": (project, "toy_museum"), "program": (program_project, "toy_registry")}
    for kind, (folder, name) in projects.items():
        page = (ROOT / f"docs/tutorial/{kind}-summary.md").read_text()
        assert (folder / "AGENTS.md").read_text() == page.replace("app.py", f"{name}.py")


@pytest.mark.parametrize("fixture", ["project", "program_project"])
def test_the_commands_of_the_readme_are_valid(fixture, request, monkeypatch):
    project = request.getfixturevalue(fixture)
    monkeypatch.chdir(project)
    lines = re.findall(r"(?m)^\$ bloomish (\w+) (.*)$", (project / "README.md").read_text())
    assert {"check", "run", "call", "node"} <= {name for name, _ in lines}
    for name, words in lines:
        bloomish.get_command(None, name).make_context(name, words.split())
        assert all((project / word).exists() for word in words.split() if word.endswith(".py"))


@pytest.mark.slow
def test_the_example_of_the_summary_is_a_service(project, tmp_path):
    summary = (project / "AGENTS.md").read_text()
    assert "{{" not in summary
    (example,) = re.findall(r"```python\n(.*?)```", summary, re.DOTALL)
    (tmp_path / "summary_school.py").write_text(example)
    assert check(str(tmp_path / "summary_school.py")).verdict("enrol").word == "ordered"


@pytest.mark.parametrize("name", ["json", "click", "class", "2shop", 'a"b', "käse"])
def test_a_name_that_cannot_be_a_module_is_refused(name, tmp_path, capsys):
    assert run(["new", str(tmp_path / name)]) == 2
    assert "help:" in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


def test_nothing_is_overwritten(tmp_path):
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "mine.py").write_text("kept")
    assert run(["new", str(tmp_path / "mine")]) == 2
    assert [path.read_text() for path in (tmp_path / "mine").iterdir()] == ["kept"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("right", "wrong", "words"),
    [
        ("buyers(event=event) & sold(", "sold(", "does not read the call of `buyers`"),
        (
            ".stale(seconds=10)",
            "\n    team = query(offline=True).returns(user=str)"
            "\n    team.answer(user=user) <= team() & staff(user=user)",
            "answers a revoked user",
        ),
    ],
    ids=["unread call", "revocation"],
)
def test_a_warning_fails_the_tests_of_the_project(right, wrong, words, tmp_path):
    folder = tmp_path / "ticket_desk"
    assert run(["new", str(folder)]) == 0
    service = folder / "ticket_desk.py"
    service.write_text(service.read_text().replace(right, wrong))
    command = [sys.executable, "-m", "pytest", "-q", "-x"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    assert done.returncode != 0 and words in done.stdout
