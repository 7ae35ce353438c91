"""The tutorial in a notebook works, and what its cells return is readable."""

import html
import json
import os
import re
import subprocess
import sys

import pytest

from bloomish import Cluster, check, coordinate
from tests.pages import ROOT
from tests.runtime.simulation.explore.test_anomaly_search import Names

NOTEBOOK = ROOT / "docs" / "tutorial" / "notebook.ipynb"
RUNNER = """
import json, sys
from IPython.core.interactiveshell import InteractiveShell
from IPython.utils.capture import capture_output

shell, shown = InteractiveShell.instance(), []
for source in json.load(sys.stdin):
    errors = []
    shell._showtraceback = lambda kind, error, lines: errors.extend(lines)
    with capture_output() as captured:
        result = shell.run_cell(source, store_history=True).result
    data = shell.display_formatter.format(result)[0] if result is not None else {}
    shown.append({"printed": captured.stdout, "error": "\\n".join(errors), **data})
json.dump(shown, sys.__stdout__)
"""


@pytest.fixture(scope="module")
def cells(tmp_path_factory):
    """Run the cells as a kernel does.  Return what each one shows, by its id."""
    code = [one for one in json.loads(NOTEBOOK.read_text())["cells"] if one["cell_type"] == "code"]
    sources = {one["id"]: "".join(one["source"]) for one in code}
    sources["launch-a-cell"] = "launch(cluster)"
    folder = tmp_path_factory.mktemp("notebook")
    done = subprocess.run(
        [sys.executable, "-c", RUNNER],
        input=json.dumps([*sources.values()]),
        cwd=folder,
        env=os.environ | {"PYTHONPATH": str(ROOT), "IPYTHONDIR": str(folder)},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    return dict(zip(sources, json.loads(done.stdout), strict=True))


@pytest.mark.slow
def test_only_the_cell_with_the_mistake_fails_and_it_shows_no_traceback(cells):
    assert [id for id, one in cells.items() if one["error"]] == ["mistake", "launch-a-cell"]
    assert re.match(r"ProgramError: cell:\d+: \w+\d\d ", cells["mistake"]["error"])
    assert "help: " in cells["mistake"]["error"] and ".py" not in cells["mistake"]["error"]
    assert "`simulate` also take it from a cell" in cells["launch-a-cell"]["error"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cell", "text"),
    [
        ("program", "Cluster(replica=Names * 3)"),
        ("check", "the copies of owners differ for good"),
        ("coordinate", "consensus at replica"),
    ],
)
def test_a_result_has_a_text_and_a_picture(cells, cell, text):
    assert text in cells[cell]["text/plain"] and len(cells[cell]["text/plain"]) < 4_000
    before, _, page = cells[cell]["text/html"].partition("srcdoc=")
    assert text in html.unescape(before) and '"owners"' in html.unescape(page)
    assert "<script" not in cells[cell]["text/html"]


@pytest.mark.slow
def test_a_program_from_a_cell_is_simulated_and_one_from_a_file_is_launched(cells):
    assert "path  " in cells["why"]["printed"]
    assert "the replicas agree" in cells["simulate"]["printed"]
    assert "hello, ada" in cells["launch"]["printed"]


@pytest.mark.slow
def test_the_parts_of_a_result_print_briefly():
    cluster = Cluster(replica=Names * 3)
    found = coordinate(cluster)
    assert repr(check(cluster).verdict("owner")).startswith("owner  needs coordination")
    assert "consensus at replica" in repr(found.plan) and len(repr(found.plan)) < 1_000
    assert re.fullmatch(
        r"<compiled cluster: replica=\w+ \* 3, with [\d,]+ rules>", repr(found.deployed)
    )


def test_the_report_on_a_service_has_its_classes_and_its_picture():
    report = check("bloomish.programs.services.bank")
    assert (
        re.match(r"Bank: \d+ operations, \d+ free", repr(report))
        and "srcdoc=" in report._repr_html_()
    )
