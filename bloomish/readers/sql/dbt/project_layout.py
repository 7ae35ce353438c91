"""Finds a dbt project, and says what its folders hold."""

import os
from pathlib import Path
from typing import Any

import yaml

from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import lowercase_suffix, read_text

PROJECT = "dbt_project.yml"
_FOLDERS = {
    "model-paths": ["models"], "snapshot-paths": ["snapshots"], "seed-paths": ["seeds"],
    "macro-paths": ["macros"], "test-paths": ["tests"], "analysis-paths": ["analyses", "analysis"],
    "function-paths": ["functions"], "target-path": ["target"],
    "packages-install-path": ["dbt_packages", "dbt_modules"],
}  # fmt: skip
"""The settings that name folders, with their defaults."""
_MODELS = ("model-paths", "snapshot-paths")


def as_mapping(value: Any) -> dict[Any, Any]:
    """Return a value of YAML or JSON if it is a mapping, and else an empty one."""
    return value if isinstance(value, dict) else {}


def as_list(value: Any) -> list[Any]:
    """Return the items of a setting that may be a list, one item, or absent."""
    return list(value) if isinstance(value, list | tuple) else [] if value is None else [value]


def read_yaml(path: Path, loader: Any = yaml.SafeLoader) -> dict[Any, Any]:
    """Return the settings of a YAML file, which may be absent."""
    try:
        return as_mapping(yaml.load(read_text(path), loader)) if path.is_file() else {}
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        place = f"{path}:{mark.line + 1}" if mark else path
        what = getattr(error, "problem", None) or error
        raise BloomishError(f"{place}: this is not YAML: {what}") from error


def absolute_path(path: str | Path) -> Path:
    """Return the full path of a file.

    Symbolic links are not resolved, because packages are often installed as links.
    """
    return Path(os.path.abspath(path))


class ProjectLayout:
    """The settings of one `dbt_project.yml`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.settings = read_yaml(root / PROJECT)
        self.name = str(self.settings.get("name", root.name))
        self.settings.setdefault("model-paths", self.settings.get("source-paths"))

    def configured_folders(self, *settings: str) -> list[Path]:
        """Return the folders that some settings name."""
        names = (
            folder
            for setting in settings
            for folder in as_list(self.settings.get(setting)) or _FOLDERS[setting]
        )
        return [absolute_path(self.root / name) for name in names if isinstance(name, str)]

    def configured_files(self, suffixes: tuple[str, ...], *settings: str) -> list[Path]:
        """Return the files with some suffixes in the folders that some settings name."""
        inside = (
            path
            for folder in self.configured_folders(*settings)
            for path in sorted(folder.rglob("*"))
        )
        return [path for path in inside if lowercase_suffix(path) in suffixes and path.is_file()]

    def model_files(self) -> list[Path]:
        """Return the files of models and snapshots."""
        return self.configured_files((".sql", ".py"), *_MODELS)

    def non_model_folders(self) -> list[Path]:
        """Return the folders whose SQL files are no models of this project."""
        return self.configured_folders(*(setting for setting in _FOLDERS if setting not in _MODELS))

    def place(self, file: Path) -> tuple[str, ...]:
        """Return the folders and the name under which a model is configured; () for other files."""
        for folder in self.configured_folders(*_MODELS):
            if file.is_relative_to(folder):
                return file.relative_to(folder).with_suffix("").parts
        return ()


class ProjectLayoutCache:
    """The projects that files belong to. Each is read once."""

    def __init__(self) -> None:
        self._known: dict[Path, ProjectLayout] = {}

    def find_project_layout(self, file: str | Path) -> ProjectLayout | None:
        """Return the project around a file, if there is one."""
        if not os.path.exists(file):
            return None
        for folder in absolute_path(file).parents:
            if folder not in self._known and os.path.isfile(folder / PROJECT):
                self._known[folder] = ProjectLayout(folder)
            if folder in self._known:
                return self._known[folder]
        return None
