"""The folder in which `bloomish run` and `asgi` keep their data, unless the user names one.

It is `bloomish-data/NAME` beside the program's file, so that it does not depend on the current
folder.  Only a program that is named as a module has it in the current folder.
"""

import os
from itertools import count
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.output_files import reporting_write_errors
from bloomish.runtime.node.replica.plan_record import source_digest
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.program_loading import split_path_and_name
from bloomish.targets.roles_and_nodes import Roles, service_roles

HOME = "bloomish-data"
VARIABLE = "BLOOMISH_DATA"
"""The environment variable that names another place for the folders of all programs."""
SOURCE = "source.txt"
"""The file that says which `Program`, in which mode, has written a folder."""


def default_folder(target: str) -> Path:
    """Return the folder of a TARGET."""
    where, name = split_path_and_name(target)
    file = Path(where)
    beside, stem = (file.parent, file.stem) if file.is_file() else (Path(), where)
    return Path(os.environ.get(VARIABLE) or beside / HOME, f"{stem}-{name}" if name else stem)


def keep_old_folder(folder: Path) -> Path:
    """Give a folder another name, and return that name.  Raise BloomishError if it is in use."""
    try:
        for store in folder.glob("*.sqlite"):
            saved_note(store, PROGRAM)
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    names = (folder.with_name(f"{folder.name}.{number}") for number in count(1))
    kept = next(name for name in names if not name.exists())
    with reporting_write_errors(kept):
        return folder.rename(kept)


def prepare_folder(folder: Path, declared: Roles) -> None:
    """Create a default folder.  Raise BloomishError if another `Program` has written it.

    A service upgrades its data by itself.  But the rows that other rules have derived would make
    an edited `Program` look wrong.
    """
    with reporting_write_errors(folder):
        if not folder.parent.exists():
            folder.parent.mkdir(parents=True, exist_ok=True)
            (folder.parent / ".gitignore").write_text("*\n")
        folder.mkdir(mode=0o700, exist_ok=True)
        if service_roles(declared):
            return
        file, source = folder / SOURCE, _source_text(declared)
        if any(folder.glob("*.sqlite")) and file.is_file() and file.read_text() != source:
            raise BloomishError(
                f"the program or its options have changed since it wrote {folder}",
                fix=f"add `--fresh` to begin without that data, which stays under another name. "
                f"Or add `--data {folder}` to go on with it",
            )
        file.write_text(source)


def accept_edit(folder: Path, declared: Roles) -> None:
    """If the user has named a default folder, note that this program goes on with it."""
    is_default = folder.resolve() == default_folder(declared.spec.text).resolve()
    if is_default and (file := folder / SOURCE).is_file():
        with reporting_write_errors(file):
            file.write_text(_source_text(declared))


def _source_text(declared: Roles) -> str:
    target = declared.target
    return " ".join((source_digest(target.uncoordinated or target), *target.spec.options))
