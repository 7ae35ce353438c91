"""Reads `manifest.json`, in which dbt has written what it knew when it last ran.

That includes what the files leave open: the target, variables of the command line, and packages.
A manifest that is older than the project's settings only says which database the project is for.

The manifest is not used for a model that has changed since `dbt compile`.  It is not used at all if
the project's YAML files or macros are newer.  Compiled SQL is not used if it holds the time or the
data of one run, or if it comes from the first run of an incremental model.
"""

import json
import re
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from bloomish.readers.sql.dbt.project_layout import absolute_path, as_list, as_mapping
from bloomish.readers.text_decoding import BadText, read_text

_OF_ONE_RUN = re.compile(
    r"\b(run_query|statement|run_started_at|datetime|invocation_id"
    r"|get_single_value|get_query_results_as_dict)\b"
)
"""If a template has one of these words, its compiled code holds the time or the data of one run as
constants."""


class Manifest:
    """The manifest of a project. It is empty if there is none, or if it is not JSON."""

    def __init__(self, folders: Sequence[Path], root: Path, settings: Sequence[Path]) -> None:
        file = folders[0] / "manifest.json" if folders else root / "target" / "manifest.json"
        try:
            data = as_mapping(json.loads(read_text(file)))
        except BadText, ValueError, RecursionError:
            data = {}
        self.adapter = str(as_mapping(data.get("metadata")).get("adapter_type") or "")
        if data and file.stat().st_mtime + 1 < max(path.stat().st_mtime for path in settings):
            data = {}
        self._all = {
            name: as_mapping(node)
            for section in ("nodes", "sources", "macros")
            for name, node in as_mapping(data.get(section)).items()
        }
        disabled = (
            node
            for versions in as_mapping(data.get("disabled")).values()
            for node in as_list(versions)
        )
        self._models: dict[Path, dict[str, Any]] = {}
        self.macros: defaultdict[str, dict[str, str]] = defaultdict(dict)
        """Maps each package to its macros, and each macro to its source."""
        self.tests: defaultdict[str, list[tuple[str, dict[str, Any]]]] = defaultdict(list)
        """Maps each model to its tests, each as a name and its arguments and settings."""
        for node in (*map(as_mapping, disabled), *self._all.values()):
            if "macro_sql" in node:
                self.macros[str(node.get("package_name"))][str(node.get("name"))] = str(
                    node["macro_sql"]
                )
            elif test := as_mapping(node.get("test_metadata")):
                tested = self._all.get(str(node.get("attached_node")), {})
                given = as_mapping(test.get("kwargs")) | as_mapping(node.get("config"))
                self.tests[str(tested.get("name")).lower()].append((str(test.get("name")), given))
            elif node.get("resource_type") == "model":
                self._models[absolute_path(root / str(node.get("original_file_path")))] = node

    def node_if_fresh(self, file: Path, text: str) -> dict[str, Any]:
        """Return what dbt knew about a model, unless its file has changed since."""
        node = self._models.get(file, {})
        known = str(node.get("raw_code", node.get("raw_sql", text)))
        return node if known.split() == text.split() else {}

    def compiled_sql(self, node: dict[str, Any]) -> str:
        """Return the SQL that dbt has made of a model, or "" if later runs would make other SQL."""
        sql = str(node.get("compiled_code") or "")
        sources = "\n".join((str(node.get("raw_code")), *self._called_macro_sources(node)))
        incremental = as_mapping(node.get("config")).get("materialized") == "incremental"
        first_run = "is_incremental" in sources and str(node.get("relation_name")) not in sql
        return "" if (incremental and first_run) or _OF_ONE_RUN.search(sources) else sql

    def model_dependencies(self, node: dict[str, Any]) -> list[dict[str, Any]]:
        """Return the models and sources that a model reads."""
        return [self._all.get(str(needed), {}) for needed in _depends_on(node, "nodes")]

    def _called_macro_sources(self, node: dict[str, Any]) -> list[str]:
        """Return the sources of the macros that a model calls, except for dbt's own macros."""
        names = [*map(str, _depends_on(node, "macros"))]
        found = []
        for name in names:
            macro = self._all.get(name, {})
            if macro.get("package_name") not in ("dbt", f"dbt_{self.adapter}"):
                found.append(str(macro.get("macro_sql")))
                names += [
                    needed
                    for needed in map(str, _depends_on(macro, "macros"))
                    if needed not in names
                ]
        return found


def _depends_on(node: dict[str, Any], kind: str) -> list[Any]:
    return as_list(as_mapping(node.get("depends_on")).get(kind))
