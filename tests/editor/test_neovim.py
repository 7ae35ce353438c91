"""A real Neovim, with the settings of the manual, shows what the language server finds."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.pages import ROOT

SESSION = Path(__file__).with_name("session.lua")
NOTES = """from bloomish import *
text, user = variables("text user")
class Notes(Service):
    notes = table(user=Key(str), text=str)
    write = operation(user=str, text=str)
    mine = query(user=str).returns(text=str)
    write.refuse("taken") <= write(user, _) & notes(user, _)
    notes(user, text) <+ write(user, text)
    mine.answer(text) <= nots(user, text)
"""


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("nvim") is None, reason="Neovim is not installed")
def test_neovim_shows_errors_warnings_classes_races_and_columns(project, tmp_path):
    manual = (ROOT / "docs/how-to/editor.md").read_text()
    (settings,) = re.findall(r"```lua\n(.*?)```", manual, re.DOTALL)
    (project / "settings.lua").write_text(settings)
    (project / "notes.py").write_text(NOTES)
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "XDG_STATE_HOME": str(tmp_path),
        "XDG_DATA_HOME": str(tmp_path),
    }
    command = ["nvim", "--headless", "--clean", "-n", "-S", str(SESSION)]
    done = subprocess.run(
        command, cwd=project, env=environment, stdin=subprocess.DEVNULL, capture_output=True
    )
    assert done.returncode == 0, done.stderr.decode()
    seen = json.loads((project / "seen.json").read_text())
    assert seen["errors"] == ["9 DEC01"]
    assert seen["warnings"] == ["6 unread-parameter"]
    assert seen["later_errors"] == ["9 unread-call"]
    assert seen["hints"] == ["5 ordered", "6 query"]
    assert 'write("user 1"' in seen["hover"] and "taken" in seen["hover"]
    assert seen["completions"] == ["text="]
