"""Reads the files of a dbt project and of its installed packages."""

import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from bloomish.readers.sql.dbt.manifest import Manifest
from bloomish.readers.sql.dbt.project_layout import (
    PROJECT,
    ProjectLayout,
    absolute_path,
    as_list,
    as_mapping,
    read_yaml,
)
from bloomish.readers.text_decoding import read_text

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_MACRO = re.compile(
    r"\{#.*?(?:#\}|\Z)|\{%[-+]?\s*macro\s+(\w+).*?(?:\{%[-+]?\s*endmacro\s*[-+]?%\}|\Z)", re.S
)
_MAPPINGS = ("partition_by", "meta", "grants", "persist_docs", "contract", "docs", "labels")
"""Settings whose values are mappings.  Without a leading `+`, they look like folders."""
Keys = list[list[str]]


class Package:
    """The root project, or a package that it has installed."""

    def __init__(self, layout: ProjectLayout) -> None:
        self.layout = layout
        self.models = {path.stem.lower(): path for path in layout.model_files()}
        macro_files = layout.configured_files((".sql",), "macro-paths")
        self.macros = {
            found[1]: found[0]
            for file in macro_files
            for found in _MACRO.finditer(read_text(file))
            if found[1]
        }
        """The source of each macro."""
        self.properties: dict[str, dict[str, Any]] = {}
        """What YAML files say about each model, seed and snapshot, and each `source.table`."""
        files = layout.configured_files(
            (".yml", ".yaml"), "model-paths", "seed-paths", "snapshot-paths"
        )
        for file in files:
            self.properties |= _described_tables(read_yaml(file, _LOADER))
        self.files = [layout.root / PROJECT, *files, *macro_files]
        """The files that all models depend on."""

    def model_settings(self, place: tuple[str, ...], section: str) -> dict[str, Any]:
        """Return the settings of `dbt_project.yml` for a model.

        `place` has the model's package, its folders and its name.
        """
        found: dict[str, Any] = {}
        level = as_mapping(self.layout.settings.get(section))
        for step in (*place, ""):
            for name, value in level.items():
                if str(name).startswith("+") or name in _MAPPINGS or not isinstance(value, dict):
                    merge_settings(found, {str(name).lstrip("+ "): value})
            level = as_mapping({str(name): setting for name, setting in level.items()}.get(step))
        return found

    def project_variables(self, package: str) -> dict[str, Any]:
        """Return the `vars` that this project sets for the models of a package."""
        stated = as_mapping(self.layout.settings.get("vars"))
        return stated | as_mapping(stated.get(package))


def merge_settings(config: dict[str, Any], more: dict[str, Any]) -> None:
    """Add settings to a configuration. Hooks add up, and all others replace older ones."""
    for name, value in more.items():
        if str(name).replace("-", "_") in ("pre_hook", "post_hook"):
            config["hooks"] = [*as_list(config.get("hooks")), *as_list(value)]
        else:
            config[name] = (
                [*as_list(config.get(name)), *as_list(value)] if name == "hooks" else value
            )


def _described_tables(data: dict[Any, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each table that a file of properties describes, by its name in our SQL."""
    for section in ("models", "seeds", "snapshots"):
        for entry in map(as_mapping, as_list(data.get(section))):
            name = str(entry.get("name")).lower()
            yield name, entry
            for version in map(as_mapping, as_list(entry.get("versions"))):
                config = as_mapping(entry.get("config")) | as_mapping(version.get("config"))
                yield version_name(name, version), entry | {"config": config, "versions": None}
    for source in map(as_mapping, as_list(data.get("sources"))):
        for table in map(as_mapping, as_list(source.get("tables"))):
            yield source_name(source.get("name"), table.get("name")), table


def version_name(model: str, version: dict[str, Any]) -> str:
    """Return the name of the file that has a version of a model."""
    return str(version.get("defined_in") or f"{model}_v{version.get('v')}").lower()


def source_name(source: Any, table: Any) -> str:
    """Return the name of a source's table in our SQL."""
    return ".".join(re.sub(r"[-. *]|^(?=\d)", "_", str(part).lower()) for part in (source, table))


def _declared_unique_keys(entry: dict[str, Any], column: Any = None) -> Iterator[list[str]]:
    """Yield the columns that the tests and constraints of a table or a column declare unique."""
    for test in (*as_list(entry.get("tests")), *as_list(entry.get("data_tests"))):
        name, given = next(iter(test.items()), ("", {})) if isinstance(test, dict) else (test, {})
        if "test_name" in as_mapping(test):
            name = test["test_name"]
            given = test
        given = as_mapping(given)
        given = given | as_mapping(given.get("config")) | as_mapping(given.get("arguments"))
        if key := unique_columns_of_test(str(name), {"column_name": column} | given):
            yield key
    for constraint in map(as_mapping, as_list(entry.get("constraints"))):
        if constraint.get("type") in ("primary_key", "unique"):
            if names := as_list(constraint.get("columns") or column):
                yield [str(part).lower() for part in names]
    for column_entry in map(as_mapping, as_list(entry.get("columns")) if column is None else ()):
        yield from _declared_unique_keys(column_entry, str(column_entry.get("name")))


def unique_columns_of_test(test: str, given: dict[str, Any]) -> list[str]:
    """Return the columns that are unique if a test passes.

    Return none for a lenient test, which may pass despite duplicates.
    """
    lenient = given.get("where") or str(given.get("error_if", "!=0")).replace(" ", "") != "!=0"
    if lenient or str(given.get("severity", "error")).lower() != "error":
        return []
    argument = {"unique": "column_name", "unique_combination_of_columns": "combination_of_columns"}
    names = [
        str(column_name).lower()
        for column_name in as_list(given.get(argument.get(test.split(".")[-1], "")))
    ]
    plain = given.get("enabled", True) is True and all(name.isidentifier() for name in names)
    return names if plain else []


class DbtProject:
    """A root project with its packages, and what its manifest adds to them."""

    def __init__(self, layout: ProjectLayout) -> None:
        self.root = Package(layout)
        installed = [
            path.parent
            for folder in layout.configured_folders("packages-install-path")
            for path in sorted(folder.glob(f"*/{PROJECT}"))
        ]
        for name in ("packages.yml", "dependencies.yml"):
            for package in map(as_mapping, as_list(read_yaml(layout.root / name).get("packages"))):
                folder = absolute_path(layout.root / str(package.get("local")))
                if (folder / PROJECT).is_file() and folder != layout.root:
                    installed.insert(0, folder)
        others = (Package(ProjectLayout(path)) for path in installed)
        self.packages = {layout.name: self.root} | {
            package.layout.name: package for package in others
        }
        self.packages[layout.name] = self.root
        self.manifest = Manifest(
            layout.configured_folders("target-path"), layout.root, self.root.files
        )
        self.macros: defaultdict[str, dict[str, str]] = defaultdict(dict, self.manifest.macros)
        """Maps each package to its macros, and each macro to its source."""
        self.macros |= {name: package.macros for name, package in self.packages.items()}
        self.adapter = self.manifest.adapter or _profile_adapter(layout)

    def package_of_file(self, file: Path) -> Package:
        """Return the package in which a file is a model; or the root project."""
        return next(
            (package for package in self.packages.values() if package.layout.place(file)), self.root
        )

    def table_properties(self, name: str) -> dict[str, Any]:
        """Return what YAML files say about a table."""
        found = (
            package.properties[name]
            for package in self.packages.values()
            if name in package.properties
        )
        return next(found, {})

    def keys(self, name: str) -> Keys:
        """Return the columns of a table that are declared unique."""
        return [*_declared_unique_keys(self.table_properties(name))] or [
            key
            for test, given in self.manifest.tests.get(name, ())
            if (key := unique_columns_of_test(test, given))
        ]


def _profile_adapter(layout: ProjectLayout) -> str:
    """Return the type of database that the project's own `profiles.yml` names, or ""."""
    profiles = read_yaml(layout.root / "profiles.yml")
    outputs = as_mapping(
        as_mapping(profiles.get(str(layout.settings.get("profile")))).get("outputs")
    )
    types = {str(as_mapping(output).get("type")) for output in outputs.values()}
    return only_type if len(types) == 1 and (only_type := types.pop()).isidentifier() else ""
