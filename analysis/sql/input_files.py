"""Finds the SQL texts that a command names: files, folders and standard input.

Flyway's `R__` files come last.  Migrations that undo another one are left out: `x.down.sql`,
`U2__x.sql`, and the part after `-- +goose Down` or `-- migrate:down`.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import lowercase_suffix, read_standard_input, read_text

_UNDOES = re.compile(r"(^|.*[._])down\.sql|U\d[\d._]*__.*", re.I)
"""The names of migrations that undo another migration."""


def is_sql(target: str) -> bool:
    """Return whether a target is SQL: a .sql file, standard input, or a folder with such files."""
    path = Path(target)
    if target == "-" or (lowercase_suffix(path) == ".sql" and not path.is_dir()):
        return True
    return path.is_dir() and any(lowercase_suffix(file) == ".sql" for file in path.rglob("*"))


def read_sql_files(targets: Sequence[str]) -> list[tuple[str, str]]:
    """Return the name and text of each file."""
    found: dict[str, str] = {}
    for target in targets:
        path = Path(target)
        if target == "-":
            found["<stdin>"] = read_standard_input()
        elif not is_sql(target):
            raise BloomishError(f"{target} is no SQL", fix="check programs one at a time")
        elif not path.exists():
            raise BloomishError(f"{target}: there is no such file")
        else:
            files = _find_sql_files(path) if path.is_dir() else [path]
            found |= {str(file): read_text(file) for file in files}
    return list(found.items())


def _find_sql_files(folder: Path) -> list[Path]:
    """Return the SQL files of a folder in the order of migrations, and the models of dbt in it.

    Leave out a dbt project's macros, tests and packages, and the files that dbt has written.
    """
    from bloomish.readers.sql.dbt.project_layout import PROJECT, ProjectLayout, absolute_path

    inside = [path for path in folder.rglob("*") if path.is_file()]
    roots = [absolute_path(path.parent) for path in inside if path.name == PROJECT]
    roots += [parent for parent in absolute_path(folder).parents if (parent / PROJECT).is_file()][
        :1
    ]
    others: set[Path] = set()
    models: set[Path] = set()
    for root in sorted(roots):
        if others.isdisjoint(root.parents):
            layout = ProjectLayout(root)
            others |= {*layout.non_model_folders()} - {
                absolute_path(folder),
                *absolute_path(folder).parents,
            }
            models |= {*layout.model_files()}
    names = {path.name.lower() for path in inside}

    def is_wanted(file: Path) -> bool:
        if absolute_path(file) in models:
            return others.isdisjoint(absolute_path(file).parents)
        forward = re.sub(r"down(?=\.sql$)", "up", re.sub(r"^u(?=\d)", "v", file.name.lower()))
        undoes = _UNDOES.fullmatch(file.name) and forward in names
        return (
            lowercase_suffix(file) == ".sql"
            and others.isdisjoint(absolute_path(file).parents)
            and not undoes
        )

    return sorted(filter(is_wanted, inside), key=_migration_sort_key)


def _migration_sort_key(file: Path) -> tuple[bool, list[str]]:
    """Return a key by which `V2` comes before `V10`, and repeatable migrations come last."""
    padded = (re.sub(r"\d+", lambda found: found[0].zfill(20), part) for part in file.parts)
    return file.name.startswith("R__"), [part.replace("__", " ") for part in padded]
