"""The names that dbt gives a template: `ref`, `var`, `config`, macros, and the others."""

import datetime
import itertools
import json
import re
from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any, NoReturn

import yaml
from jinja2.utils import missing

from bloomish.readers.sql.dbt import builtin_macros
from bloomish.readers.sql.dbt.project import (
    DbtProject,
    Package,
    merge_settings,
    source_name,
    version_name,
)
from bloomish.readers.sql.dbt.project_layout import as_list, as_mapping
from bloomish.readers.sql.dbt.rendered_model import DbtModel, UnreadableTemplate
from bloomish.readers.sql.dbt.sandbox import MacroReturn, Sandbox, UnknownKind

COMPILE = "run `dbt compile`; the check then takes this from target/manifest.json"
_PARENTS = {"redshift": "postgres", "databricks": "spark", "materialize": "postgres"}
"""Adapters that inherit the macros of another one."""
_OPEN = "graph selected_resources invocation_args_dict dbt_metadata_envs context results schemas"
"""The names in dbt's templates whose values are known only while dbt runs."""
_RESERVED = "order group user table select from all case end to references default check values"
_EXPRESSION = re.compile(r"\s*\{\{((?:(?!\}\}).)*)\}\}\s*", re.S)


class LazyNamespace:
    """An object whose attributes are looked up by a function."""

    def __init__(self, find: Callable[[str], Any]) -> None:
        self._find = find

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or (found := self._find(name)) is missing:
            raise AttributeError(name)
        return found


class DbtRelation:
    """What `ref`, `source` and `this` give. As a text, it is a name in our SQL."""

    type = "table"
    is_table = True
    is_view = False
    is_cte = False
    database = project = "main"

    def __init__(self, text: str) -> None:
        self._text = text
        schema, _, self.name = text.rpartition(".")
        self.identifier = self.table = self.name
        self.schema = self.dataset = schema or "main"

    def __str__(self) -> str:
        return self._text

    def render(self) -> str:
        """Return the name."""
        return self._text

    def include(self, **_: Any) -> DbtRelation:
        """Return the same relation, because our names have no parts to leave out."""
        return self

    quote = include


class Config(dict[str, Any]):
    """The settings of a model. A template calls it to add some."""

    def __call__(self, *stated: Any, **named: Any) -> str:
        for settings in (*stated, named):
            merge_settings(self, settings)
        return ""

    def get(self, name: str, default: Any = None, **_: Any) -> Any:
        """Return a setting."""
        return super().get(name, default)

    require = get


class TemplateContext:
    """The names that templates can use, in one project or outside any project."""

    def __init__(self, project: DbtProject | None, adapter: str) -> None:
        self.project = project
        self.adapter = adapter
        self.sandbox = Sandbox(self._lookup)
        self._macros = project.macros if project else {}
        self._compiled: dict[tuple[str, str], Any] = {}
        self._fixed = self._global_names()
        self.begin_model(DbtModel("", ""), None, "")

    def begin_model(self, model: DbtModel, package: Package | None, text: str) -> None:
        """Make a model the one that is rendered."""
        self.model = model
        self.package = package
        self._text = text
        self.config = Config()
        self.incremental: bool | None = None
        """What `is_incremental()` has answered."""
        self.statements: list[str] = []
        """The SQL that the template would send to the database while it is rendered."""
        self.sandbox.postponed = None

    def render_setting(self, setting: Any) -> Any:
        """Return a setting of a YAML file, which may be a template.

        An unknown value becomes a mark: see `sandbox.py`.
        """
        if not isinstance(setting, str) or not re.search(r"\{[{%]", setting):
            return setting
        full_match = _EXPRESSION.fullmatch(setting)
        marks: list[str] = []
        self.sandbox.postponed = marks
        try:
            source = f"{{{{ return({full_match[1].strip('-')}) }}}}" if full_match else setting
            found = self.sandbox.template(source).render()
        except MacroReturn as returned:
            found = returned.value
        finally:
            self.sandbox.postponed = None
        return self.sandbox.worst(marks) or found

    # ------------------------------------------------------------------- names

    def _lookup(self, name: str) -> Any:
        if self.project and self.package:
            for package in (self.package, self.project.root):
                if name in package.macros:
                    return self._macro(package.layout.name, name)
        if name in self._fixed:
            return self._fixed[name]
        if name in ("this", "config", "model", "project_name"):
            return self._model_variable(name)
        if name in self._macros or name in ("dbt", "dbt_utils"):
            return LazyNamespace(partial(self._package_macro, name))
        if (found := self._macro("dbt", name)) is not missing or self.project:
            return found
        return self.sandbox.mark(UnknownKind.NAME, name)

    def _model_variable(self, name: str) -> Any:
        package = self.package.layout.name if self.package else ""
        if name == "model":
            known = {"name": self.model.name, "alias": self.model.name, "config": self.config}
            known |= {"package_name": package, "resource_type": "model"}
            return LazyNamespace(
                lambda attribute: (
                    known[attribute]
                    if attribute in known
                    else self._unknown_code_mark(f"model.{attribute}")
                )
            )
        return {"this": self._relation(self.model.name), "config": self.config}.get(name, package)

    def _package_macro(self, package: str, name: str) -> Any:
        found = self._macro(package, name)
        return self.sandbox.macro_mark(f"{package}.{name}") if found is missing else found

    def _macro(self, package: str, name: str) -> Any:
        """Return a macro of a package, or `missing`."""
        own = {"dbt": builtin_macros.DBT, "dbt_utils": builtin_macros.UTILS}.get(package, {})
        if name in own or (package == "dbt" and name in self._fixed):
            return own.get(name) or self._fixed[name]
        if name not in self._macros.get(package, ()):
            return missing
        if (package, name) not in self._compiled:
            module = self.sandbox.template(self._macros[package][name]).module
            self._compiled[package, name] = getattr(module, name, missing)
        return self._compiled[package, name]

    def _unknown_code_mark(self, name: str) -> str:
        return self.sandbox.mark(UnknownKind.CODE, name, COMPILE)

    def _unknown_variable_mark(self, name: str, fix: str = COMPILE) -> str:
        return self.sandbox.mark(UnknownKind.VARIABLE, name, fix)

    def _global_names(self) -> dict[str, Any]:
        """Return the names whose values are the same for all models."""
        answer = self.sandbox.mark(UnknownKind.CODE, "the result of a query in a template")
        moment = self.sandbox.mark(UnknownKind.MOMENT, "the time of the run")
        adapter = {
            "dispatch": self._dispatch,
            "quote": lambda identifier: identifier,
            "type": lambda: self._target("type"),
            "get_relation": self._relation_from_parts,
        }
        flags = {"FULL_REFRESH": False, "WHICH": "run", "EMPTY": False, "STORE_FAILURES": False}
        modules = {
            "datetime": _restricted_module(datetime, "date datetime time timedelta timezone"),
            "re": _restricted_module(
                re, "search match fullmatch sub split findall escape I IGNORECASE S M"
            ),
            "itertools": _restricted_module(
                itertools, "chain product combinations permutations zip_longest"
            ),
            "pytz": self._unknown_variable_mark("modules.pytz"),
        }
        column = SimpleNamespace(translate_type=lambda dtype: dtype)
        return {
            **{name: self._unknown_code_mark(name) for name in _OPEN.split()},
            **{
                name: self._unknown_variable_mark(name)
                for name in ("database", "schema", "dbt_version")
            },
            **dict.fromkeys(("run_started_at", "invocation_id"), moment),
            **dict.fromkeys(("log", "print"), lambda *_, **__: ""),
            "ref": self._ref,
            "source": self._source,
            "function": lambda *names, **_: names[-1],
            "builtins": SimpleNamespace(ref=self._ref, source=self._source),
            "var": self._var,
            "env_var": lambda var, default=None: self._unknown_variable_mark(f"env_var('{var}')"),
            "target": LazyNamespace(self._target),
            "is_incremental": self._is_incremental,
            "execute": True,
            "return": _raise_macro_return,
            "render": self.render_setting,
            "run_query": lambda sql: self._record_statement(sql) or answer,
            "statement": lambda *_, caller, **__: self._record_statement(caller()),
            "load_result": lambda name: answer,
            "load_relation": lambda relation: relation,
            "adapter": LazyNamespace(
                lambda name: adapter.get(name) or self._unknown_code_mark(f"adapter.{name}")
            ),
            "api": SimpleNamespace(
                Relation=SimpleNamespace(create=self._relation_from_parts), Column=column
            ),
            "flags": LazyNamespace(
                lambda name: flags.get(name, self._unknown_variable_mark(f"flags.{name}"))
            ),
            "exceptions": LazyNamespace(
                lambda name: (lambda *_: "") if name == "warn" else _raise_template_error
            ),
            "modules": SimpleNamespace(**modules),
            "fromjson": json.loads,
            "tojson": json.dumps,
            "fromyaml": yaml.safe_load,
            "toyaml": yaml.safe_dump,
            **dict.fromkeys(("set", "set_strict"), set),
            **dict.fromkeys(("zip", "zip_strict"), zip),
        }

    # --------------------------------------------------------------- functions

    def _relation(self, name: str) -> DbtRelation:
        """Return the relation by which SQL refers to a model.

        If the model's name is also a keyword or a WITH query, it is qualified with a schema.
        """
        hidden = re.search(rf"\b{re.escape(name)}\s+as\s*\(", self._text, re.I)
        name = name if self.sandbox.worst([name]) else re.sub(r"\W|^(?=\d)", "_", name)
        return DbtRelation(f"main.{name}" if hidden or name in _RESERVED.split() else name)

    def _ref(self, *names: Any, v: Any = None, version: Any = None) -> DbtRelation:
        name = str(names[-1]).lower()
        if self.project is not None:
            name = self._versioned_model_name(self.project, name, v or version)
            packages = self.project.packages
            named = [packages[names[0]]] if names[1:] and names[0] in packages else []
            for package in (*named, *packages.values()):
                if name in package.models:
                    self.model.needs.append(str(package.models[name]))
                    break
            self.model.keys[name] = self.project.keys(name)
        return self._relation(name)

    def _versioned_model_name(self, project: DbtProject, name: str, wanted: Any) -> str:
        """Return the name of the file that has a version of a model, by default the latest."""
        entry = project.table_properties(name)
        versions = {
            str(version_entry.get("v")): version_entry
            for version_entry in map(as_mapping, as_list(entry.get("versions")))
        }
        latest = max(versions, key=lambda version: (len(version), version), default=None)
        found = versions.get(str(wanted or entry.get("latest_version") or latest))
        file = version_name(name, found) if found else name
        return (
            file if any(file in package.models for package in project.packages.values()) else name
        )

    def _source(self, schema: Any, table_name: Any) -> DbtRelation:
        name = source_name(schema, table_name)
        self.model.sources.append(name)
        if self.project is not None:
            self.model.keys[name] = self.project.keys(name)
        return DbtRelation(name)

    def _relation_from_parts(
        self, database: Any = None, schema: Any = None, identifier: Any = "", **_: Any
    ) -> DbtRelation:
        """Return a table by the parts of its name.  The table is assumed to exist."""
        own = schema in (None, "main")
        return self._relation(str(identifier)) if own else self._source(schema, identifier)

    def _var(self, name: Any, default: Any = missing) -> Any:
        stated: dict[str, Any] = {}
        if self.project is not None and self.package is not None:
            own = self.package.layout.name
            stated = self.package.project_variables(own) | self.project.root.project_variables(own)
        found = stated.get(self.sandbox.known(name, "which variable is read"), default)
        if found is missing:
            return self._unknown_variable_mark(
                f"var('{name}')", "set it under `vars:` in dbt_project.yml"
            )
        is_template = name in stated and isinstance(found, str) and "{" in found
        return self.sandbox.template(found).render() if is_template else found

    def _target(self, name: str) -> Any:
        if name == "get":
            return lambda attribute, default=None: self._target(attribute)
        if name == "type":
            return self.adapter or self._unknown_variable_mark(
                "target.type", "name the database with --dialect"
            )
        return self._unknown_variable_mark(f"target.{name}")

    def _is_incremental(self) -> bool:
        if self.project is None:  # the configuration is elsewhere
            self.config.setdefault("materialized", "incremental")
        materialized: object = self.render_setting(self.config.get("materialized"))
        self.incremental = materialized == "incremental"
        return self.incremental

    def _record_statement(self, sql: Any) -> str:
        self.statements.append(str(sql))
        return ""

    def _dispatch(self, macro_name: str, macro_namespace: Any = None, **_: Any) -> Any:
        """Return the variant of a macro for this database, or its default variant."""
        packages = [*self._macros] if macro_namespace is None else [str(macro_namespace)]
        if self.project is not None:
            root = self.project.root.layout
            packages.insert(0, root.name)
            for dispatch in map(as_mapping, as_list(root.settings.get("dispatch"))):
                if (
                    macro_namespace is not None
                    and dispatch.get("macro_namespace") == macro_namespace
                ):
                    packages = [*map(str, as_list(dispatch.get("search_order")))]
        prefixes = (self.adapter, _PARENTS.get(self.adapter), "default")
        for package, prefix in itertools.product(packages, prefixes):
            if (found := self._macro(package, f"{prefix}__{macro_name}")) is not missing:
                return found
        return self.sandbox.macro_mark(macro_name)


def _restricted_module(module: Any, names: str) -> SimpleNamespace:
    return SimpleNamespace(**{name: getattr(module, name) for name in names.split()})


def _raise_macro_return(value: Any = "") -> NoReturn:
    raise MacroReturn(value)


def _raise_template_error(message: Any = "", *_: Any) -> NoReturn:
    raise UnreadableTemplate(f"this template raises an error: {message}")
