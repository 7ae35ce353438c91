"""`bloomish new` writes a project that passes its own tools."""

import re
import subprocess
import sys

import pytest

from bloomish import check
from bloomish.cli.main import bloomish, run
from bloomish.runtime.network.cluster_file import ClusterFile
from tests.pages import ROOT


@pytest.fixture(scope="session")  # once it is loaded, `new` would refuse its name
def project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("new") / "Toy-Museum"
    assert run(["new", str(folder)]) == 0
    return folder


@pytest.mark.slow(quick=1)
@pytest.mark.sample("pytest -q", "ruff check .", "ruff format --check .")
@pytest.mark.parametrize(
    "command",
    ["pytest -q", "ruff check .", "ruff format --check .", "mypy --follow-imports=silent ."],
)
def test_the_project_passes_its_tools(project, command, monkeypatch):
    pytest.importorskip(command.split()[0])
    monkeypatch.setenv("MYPYPATH", str(ROOT))  # mypy does not find an editable installation
    done = subprocess.run(
        [sys.executable, "-m", *command.split()], cwd=project, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_cluster_file_names_the_service(project):
    file = ClusterFile.read(project / "cluster.toml")
    assert list(file.nodes) == ["replica-0", "replica-1", "replica-2"]
    report = check(file.spec.text)
    assert [report.verdict(name).word for name in ("buy", "review")] == ["ordered", "free"]


def test_the_commands_of_the_readme_are_valid(project, monkeypatch):
    monkeypatch.chdir(project)
    lines = re.findall(r"(?m)^\$ bloomish (\w+) (.*)$", (project / "README.md").read_text())
    assert {"check", "run", "call", "node"} <= {name for name, _ in lines}
    for name, words in lines:
        bloomish.get_command(None, name).make_context(name, words.split())
        assert all((project / word).exists() for word in words.split() if word.endswith(".py"))


def test_the_example_of_the_summary_is_a_service(project, tmp_path):
    summary = (project / "AGENTS.md").read_text()
    assert "{{" not in summary
    (example,) = re.findall(r"```python\n(.*?)```", summary, re.DOTALL)
    (tmp_path / "store.py").write_text(example)
    assert check(str(tmp_path / "store.py")).verdict("buy").word == "ordered"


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
        ("<= buyers(event) & sold(", "<= sold(", "does not read the call of `buyers`"),
        (".stale(seconds=10)", "", "answers a revoked user"),
    ],
)
def test_a_warning_fails_the_tests_of_the_project(right, wrong, words, tmp_path):
    folder = tmp_path / "box_office"
    assert run(["new", str(folder)]) == 0
    service = folder / "box_office.py"
    service.write_text(service.read_text().replace(right, wrong))
    command = [sys.executable, "-m", "pytest", "-q", "-x"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    assert done.returncode != 0 and words in done.stdout
