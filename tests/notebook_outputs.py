"""Run the tutorial's notebook.  `python -m tests.notebook_outputs` stores its outputs in it."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from tests.pages import ROOT

NOTEBOOK = ROOT / "docs" / "tutorial" / "notebook.ipynb"
RUNNER = """
import json, sys
from IPython.core.interactiveshell import InteractiveShell
from IPython.utils.capture import capture_output

shell, shown = InteractiveShell.instance(), []
# A kernel returns the result of a cell, and does not print it.
shell.displayhook.write_output_prompt = shell.displayhook.write_format_data = lambda *data: None
for source in json.load(sys.stdin):
    errors = []
    shell._showtraceback = lambda kind, error, lines: errors.extend(lines)
    with capture_output() as captured:
        result = shell.run_cell(source, store_history=True).result
    data = shell.display_formatter.format(result)[0] if result is not None else {}
    shown.append({"printed": captured.stdout, "error": "\\n".join(errors), **data})
json.dump(shown, sys.__stdout__)
"""


def code_cells(notebook: dict[str, Any]) -> list[dict[str, Any]]:
    return [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]


def run_cells(cells: list[dict[str, Any]], folder: Path) -> dict[str, dict[str, str]]:
    """Run the cells as a kernel does.  Return what each one shows, by its id."""
    done = subprocess.run(
        [sys.executable, "-c", RUNNER],
        input=json.dumps(["".join(cell["source"]) for cell in cells]),
        cwd=folder,
        env=os.environ | {"PYTHONPATH": str(ROOT), "IPYTHONDIR": str(folder), "COLUMNS": "100"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    return dict(zip([cell["id"] for cell in cells], json.loads(done.stdout), strict=True))


def outputs_of(shown: dict[str, str], number: int) -> list[dict[str, Any]]:
    """Return the outputs of a cell as a notebook stores them.

    Pictures are left out: they need scripts, which no viewer runs for a stored notebook.
    """
    outputs: list[dict[str, Any]] = []
    if printed := shown["printed"].splitlines(keepends=True):
        outputs.append({"name": "stdout", "output_type": "stream", "text": printed})
    if "text/plain" in shown:
        data = {"text/plain": shown["text/plain"].splitlines(keepends=True)}
        result = {"data": data, "execution_count": number, "metadata": {}}
        outputs.append(result | {"output_type": "execute_result"})
    if error := shown["error"].splitlines():
        name, _, value = error[0].partition(": ")
        outputs.append({"ename": name, "evalue": value, "output_type": "error", "traceback": error})
    return outputs


def store_outputs() -> None:
    notebook = json.loads(NOTEBOOK.read_text())
    with tempfile.TemporaryDirectory() as folder:
        shown = run_cells(code_cells(notebook), Path(folder))
    for number, cell in enumerate(code_cells(notebook), start=1):
        cell.update(execution_count=number, outputs=outputs_of(shown[cell["id"]], number))
    NOTEBOOK.write_text(json.dumps(notebook, indent=1) + "\n")


if __name__ == "__main__":
    store_outputs()
