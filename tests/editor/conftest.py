"""A trusted project for the language server."""

import os

import pytest

from bloomish.editor.trusted_folders import trust_folder
from tests.pages import ROOT


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "settings"))
    monkeypatch.setenv("PYTHONPATH", str(ROOT), prepend=os.pathsep)
    folder = tmp_path / "my project"
    folder.mkdir()
    (folder / "pyproject.toml").touch()
    trust_folder(folder)
    return folder
