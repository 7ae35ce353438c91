"""The README's commands work in an installation that has no engine, and say that they are slow."""

import os
import re
import subprocess
import sys

import pytest

from bloomish.cli import progress
from bloomish.cli.main import run
from tests import nursery, pages

README = pages.ROOT / "README.md"
NOTE = "NOTE: the engine is not built"


@pytest.fixture
def without_engine(tmp_path, monkeypatch):
    """Let no process import the engine.  Return a function that runs a command in `tmp_path`."""
    hiding = tmp_path / "hiding"
    hiding.mkdir()
    (hiding / "sitecustomize.py").write_text("import sys\nsys.modules['bloomish._engine'] = None\n")
    monkeypatch.setattr(pages, "IMPORTED", f"{hiding}{os.pathsep}{pages.ROOT}")
    monkeypatch.setenv("PYTHONPATH", pages.IMPORTED)

    def command(line):
        words = [sys.executable, "-m", *line.split()]
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done

    with nursery.forking(), pages.forked_commands():
        assert "reference evaluator" in command("bloomish --version").stdout
        yield command


def save_names(folder):
    (folder / "names.py").write_text(
        re.search(r"# names.py\n.*?(?=```)", README.read_text(), re.S)[0]
    )
    (folder / "claims.csv").write_text("jam,bo\n")


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_commands_of_the_readme(without_engine, tmp_path):
    for story in ("programs", "shop"):  # `make demo`
        assert NOTE in without_engine(f"bloomish demo {story}").stderr
    pages.run_page(README, tmp_path)
    save_names(tmp_path)
    fed = without_engine("bloomish run names.py --coordinate --feed claim=claims.csv --until-quiet")
    assert fed.stdout.count("jam") == 3 and NOTE in fed.stderr
    bank = tmp_path / "bank.py"
    bank.write_text(bank.read_text().replace("Bank * 3", "Bank * 1"))  # three have run above
    for target in ("names.py --coordinate --rows 1", "bank.py"):
        assert NOTE in without_engine(f"bloomish sim {target} --seeds 1 --faults none").stderr


@pytest.mark.slow
def test_a_cluster_with_a_log_comes_to_rest_while_it_writes_a_trace(tmp_path, monkeypatch, capfd):
    save_names(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(progress.VARIABLE, "0")
    line = "run names.py --coordinate --feed claim=claims.csv --until-quiet --trace run.jsonl"
    assert run(line.split()) == 0
    out, err = capfd.readouterr()
    assert out.count("jam") == 3 and "waiting until the cluster is quiescent" in err


@pytest.mark.parametrize("evaluator", ["engine", "reference"])
def test_progress_goes_into_a_file_and_names_the_slow_evaluator(evaluator, monkeypatch, capsys):
    words = ["sim", "bloomish.programs.quorum", "--seeds", "2", "--evaluator", evaluator]
    run(words)
    assert capsys.readouterr().err == ""
    monkeypatch.setenv(progress.VARIABLE, "0")
    run(words)
    slow = ", on the slow reference evaluator" if evaluator == "reference" else ""
    assert capsys.readouterr().err == f"run 1 of 2{slow}\nrun 2 of 2{slow}\n"
