"""The tutorial in a notebook works, and what its cells return is readable."""

import html
import json
import re

import pytest

from bloomish import Cluster, check, coordinate
from tests.notebook_outputs import NOTEBOOK, code_cells, outputs_of, run_cells
from tests.runtime.simulation.explore.test_anomaly_search import Names

STORED = code_cells(json.loads(NOTEBOOK.read_text()))
ADVICE = "store the outputs anew: python -m tests.notebook_outputs"


@pytest.fixture(scope="module")
def cells(tmp_path_factory):
    extra = {"id": "launch-a-cell", "source": ["launch(cluster)"]}
    return run_cells([*STORED, extra], tmp_path_factory.mktemp("notebook"))


def test_the_notebook_has_its_outputs_and_no_path_of_a_machine():
    assert STORED and all(cell["outputs"] for cell in STORED), ADVICE
    assert not re.findall(r"(?<![\w.])/[\w.-]+/\S*|ipython-input|ipykernel_", NOTEBOOK.read_text())


@pytest.mark.slow
def test_each_stored_output_begins_as_in_a_new_run(cells):
    def first_lines(outputs):  # the evidence further down comes from a search, which may vary
        return [
            (output.get("text") or output.get("traceback") or output["data"]["text/plain"])[0]
            for output in outputs
        ]

    for number, cell in enumerate(STORED, start=1):
        fresh = outputs_of(cells[cell["id"]], number)
        assert first_lines(cell["outputs"]) == first_lines(fresh), ADVICE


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
