"""Only the user decides which folders the language server may run files from."""

import errno
import os

import pytest

from bloomish.cli.main import run
from bloomish.editor.trusted_folders import imports_bloomish, is_trusted, trust_file


@pytest.fixture(autouse=True)
def settings(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "settings"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop" / "inner").mkdir(parents=True)


def test_trust_covers_a_folder_and_those_below_it_until_it_is_withdrawn(tmp_path, capsys):
    file = tmp_path / "shop" / "inner" / "a.py"
    assert not is_trusted(file)
    assert run(["lsp", "--trust", "shop"]) == 0
    assert is_trusted(file)
    assert not is_trusted(tmp_path / "shop2" / "a.py")
    assert not is_trusted(tmp_path / "shop" / ".." / "a.py")

    assert run(["lsp", "--distrust", "shop/inner"]) == 2
    assert "stays trusted" in capsys.readouterr().err
    assert run(["lsp", "--distrust", "shop"]) == 0
    assert not is_trusted(file)


@pytest.mark.parametrize("step", ["fsync", "replace"], ids=["full disk", "before the rename"])
def test_a_failed_write_leaves_the_list_of_trusted_folders_whole(step, tmp_path, monkeypatch):
    def fail(*arguments):
        raise OSError(errno.ENOSPC, "No space left on device")

    assert run(["lsp", "--trust", "shop/inner"]) == 0
    before = trust_file().read_bytes()
    monkeypatch.setattr(os, step, fail)
    assert run(["lsp", "--trust", "shop"]) != 0
    assert trust_file().read_bytes() == before and not is_trusted(tmp_path / "shop" / "a.py")


def test_a_link_out_of_a_trusted_folder_is_not_trusted(tmp_path):
    assert run(["lsp", "--trust", "shop"]) == 0
    (tmp_path / "shop" / "link.py").symlink_to(tmp_path / "outside.py")
    assert not is_trusted(tmp_path / "shop" / "link.py")


def test_relative_paths_trust_nothing(tmp_path, monkeypatch):
    trust_file().parent.mkdir(parents=True)
    trust_file().write_text("\n.\nshop\n")
    assert not is_trusted(tmp_path / "shop" / "a.py")
    monkeypatch.setenv("XDG_CONFIG_HOME", "settings")
    assert trust_file().is_absolute()


@pytest.mark.parametrize("name", ["a\n", "a\nb", "a\rb"])
def test_a_name_with_a_line_break_is_refused(name, tmp_path):
    (tmp_path / name).mkdir()
    assert run(["lsp", "--trust", name]) == 2
    assert not trust_file().exists()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("from bloomish import *", True),
        ("import os, bloomish as b", True),
        ("from bloomish.programs.kvs import Store", True),
        ("from bloomish import *\nclass (", True),
        ('"""\nimport bloomish\n"""', False),
        ("# import bloomish", False),
        ("import bloomish_tools", False),
        ("from .bloomish import x", False),
    ],
)
def test_which_files_import_bloomish(text, expected):
    assert imports_bloomish(text) == expected


def test_without_pygls_the_error_names_the_extra(monkeypatch, capsys):
    monkeypatch.setattr("bloomish.cli.lsp.find_spec", lambda name: None)
    assert run(["lsp"]) == 2
    assert "'.[lsp]'" in capsys.readouterr().err
