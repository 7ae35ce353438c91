"""Renders one model as dbt does in a run after the first, and reads how dbt stores its rows."""

import re
import traceback
from difflib import SequenceMatcher
from pathlib import Path, PurePath
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.readers.sql.dbt.project import DbtProject, merge_settings
from bloomish.readers.sql.dbt.project_layout import (
    ProjectLayoutCache,
    absolute_path,
    as_list,
    as_mapping,
)
from bloomish.readers.sql.dbt.rendered_model import DbtModel, Materialization, UnreadableTemplate
from bloomish.readers.sql.dbt.sandbox import MARK, MacroReturn, UnknownKind
from bloomish.readers.sql.dbt.template_context import TemplateContext
from bloomish.readers.sql.literal_and_comment_scanning import (
    non_code_pattern,
    replace_with_blanks,
    transform_code_parts,
)
from bloomish.readers.sql.size_limits import TEMPLATE_MEMORY, TEMPLATE_SIZE
from bloomish.readers.text_decoding import lowercase_suffix, read_text

MOMENT = "${run_started_at}"
"""The placeholder for the time of the run in a literal."""
_DIALECTS = {"sqlserver": "tsql", "synapse": "tsql", "glue": "spark"}
"""Adapters whose dialect has another name."""
_ANEW = ("view", "table", "ephemeral", "materialized_view", "dynamic_table", "streaming_table")
_STRATEGIES = ("append", "merge", "delete+insert", "insert_overwrite", "microbatch")
_DEFAULTS = {
    **dict.fromkeys(("duckdb", "postgres", "redshift", "clickhouse"), "delete+insert"),
    **dict.fromkeys(("spark", "trino"), "append"),
    "athena": "insert_overwrite",
}
"""The incremental strategy of each adapter whose default is not `merge`."""
_FOREIGN = re.compile(
    r"\{%[-+]?\s*(test|materialization|docs)\b.*?(?:\{%[-+]?\s*end\1\s*[-+]?%\}|\Z)", re.S
)
_SNAPSHOT = re.compile(r"\{%[-+]?\s*(?:snapshot\s+(\w+)|endsnapshot)\s*[-+]?%\}")
_CHANGES = r"\b(?:delete|update|insert|merge|truncate)\b(?:\s+(?:from|into|table|overwrite))*\s+"


class ProjectRenderer:
    """Renders files, each in the context of its project."""

    def __init__(self, dialect: str) -> None:
        self._adapter = {"tsql": "sqlserver"}.get(dialect, dialect)
        self._layouts = ProjectLayoutCache()
        self._contexts: dict[Path | None, TemplateContext | str] = {
            None: TemplateContext(None, self._adapter)
        }
        """Maps the root folder of each project to its context, or to the reason why it cannot be
        read."""
        self._roots: dict[str, Path | None] = {}
        """Maps each file to the root folder of its project.  A model of a package belongs to the
        project that reads it."""

    def read_project(self, file: str) -> None:
        """Read the project of a file, unless that is done."""
        if file in self._roots:
            return
        layout = self._layouts.find_project_layout(file)
        self._roots[file] = layout.root if layout else None
        if layout is not None and layout.root not in self._contexts:
            try:
                project = DbtProject(layout)
                self._contexts[layout.root] = TemplateContext(
                    project, self._adapter or project.adapter
                )
            except (BloomishError, OSError, MemoryError, RecursionError) as error:
                self._contexts[layout.root] = (
                    f"the dbt project cannot be read: {_error_text(error)}"
                )

    def render_model(self, file: str, text: str | None) -> DbtModel:
        """Return the model of a prepared file. Whatever goes wrong becomes its error."""
        model = DbtModel(file, PurePath(file).stem.lower())
        context = self._contexts[self._roots[file]]
        try:
            if isinstance(context, str):
                raise UnreadableTemplate(context)
            _ModelRenderer(context, model, read_text(file) if text is None else text).run()
        except Exception as error:  # a template can raise any exception of Python
            frames = traceback.extract_tb(error.__traceback__)
            lines = (frame.lineno for frame in frames if frame.filename == "<template>")
            model.error_line = next(lines, None) or getattr(error, "lineno", None) or 1
            model.error = _error_text(error)
            model.fix = getattr(error, "fix", "")
            if not isinstance(error, UnreadableTemplate):
                model.error = f"this template cannot be read: {model.error}"
        for needed in model.needs:
            self._roots.setdefault(needed, self._roots[file])
        return model


def _error_text(error: BaseException) -> str:
    if isinstance(error, MemoryError):
        return f"it needs more than the limit of {TEMPLATE_MEMORY >> 20:,} MB of memory"
    if isinstance(error, RecursionError):
        return "it exceeds the limit of nested macros and expressions"
    return MARK.sub("?", " ".join(str(error).split())[:300]) or type(error).__name__


class _ModelRenderer:
    """The work on one model."""

    def __init__(self, context: TemplateContext, model: DbtModel, text: str) -> None:
        self.context = context
        self.model = model
        self.text = text
        self.project = context.project
        self.file = absolute_path(model.file)
        self.package = self.project.package_of_file(self.file) if self.project else None
        self.node = self.project.manifest.node_if_fresh(self.file, text) if self.project else {}
        self.snapshots = [name for name in _SNAPSHOT.findall(text) if name]
        model.name = self.snapshots[0].lower() if self.snapshots else model.name
        model.dialect = _DIALECTS.get(context.adapter, context.adapter)
        model.in_project = bool(self.package and self.package.layout.place(self.file))

    def run(self) -> None:
        """Fill in the model."""
        model = self.model
        context = self.context
        context.begin_model(model, self.package, self.text)
        context.config(as_mapping(self.node.get("config")), *self._yaml_settings())
        try:
            sql = self._render_sql()
        except Exception as error:
            if self._is_enabled():
                if not isinstance(error, UnreadableTemplate) or not (
                    sql := self._sql_from_manifest()
                ):
                    raise
        model.enabled = self._is_enabled()
        if model.enabled:
            self._refuse_hooks()
            model.storage = self._materialization()
            model.lines = _template_line_numbers(sql, self.text)
            model.sql = sql
            if self.project is not None:
                model.keys[model.name] = self.project.keys(model.name)

    def _yaml_settings(self) -> list[dict[str, Any]]:
        """Return the settings of YAML files, with those of the highest precedence last."""
        if self.project is None or self.package is None or not self.model.in_project:
            return []
        section = "snapshots" if self.snapshots else "models"
        place = (self.package.layout.name, *self.package.layout.place(self.file))
        own = as_mapping(self.package.properties.get(self.model.name, {}).get("config"))
        found = [self.package.model_settings(place, section), own]
        root = self.project.root
        return found if self.package is root else [*found, root.model_settings(place, section)]

    def _render_sql(self) -> str:
        if lowercase_suffix(self.file) == ".py":
            raise UnreadableTemplate("this model is Python, and not SQL")
        if self.snapshots[1:]:
            raise UnreadableTemplate(
                "this file has several snapshots", "give each a file of its own"
            )
        source = _SNAPSHOT.sub(
            "", _FOREIGN.sub(lambda found: replace_with_blanks(found[0]), self.text)
        )
        template = self.context.sandbox.template(source)
        context = self.context
        for _ in range(2):  # `config` may stand after `is_incremental()`
            parts = []
            size = 0
            try:
                for part in template.generate():
                    parts.append(part)
                    if (size := size + len(part)) > TEMPLATE_SIZE:
                        what = f"more SQL than the limit of {TEMPLATE_SIZE:,} characters"
                        raise UnreadableTemplate(f"this template gives {what}")
            except MacroReturn:
                raise UnreadableTemplate("this template calls `return` outside a macro") from None
            if self.project is not None and self.package is not self.project.root:
                merge_settings(context.config, self._yaml_settings()[-1])
            if context.incremental in (
                None,
                self._resolve_setting("materialized") == "incremental",
            ):
                break
        return self._replace_unknowns_by_variables("".join(parts))

    def _replace_unknowns_by_variables(self, sql: str) -> str:
        """Return SQL with a variable in the place of each unknown value."""
        sandbox = self.context.sandbox
        dialect = self.model.dialect

        def shown(found: re.Match[str], quote: str = "") -> str:
            unknown = sandbox.unknown(found[0])
            if unknown is None:
                return found[0]
            if unknown.kind is UnknownKind.CODE:
                raise UnreadableTemplate(f"{unknown.name} is not known", unknown.fix)
            if unknown.kind is UnknownKind.MOMENT:
                around = found.string[max(found.start() - 1, 0) : found.end() + 1]
                if quote and re.search(r"\w", around) or found.string[0] in '"`':
                    raise UnreadableTemplate("a name depends on the time of the run")
                return f"{quote}{MOMENT}{quote}"
            name = re.sub(r"^\w*var\(|\W+", "_", unknown.name).strip("_")
            as_written = unknown.kind is UnknownKind.NAME and not quote
            return f"{{{{ {unknown.name} }}}}" if as_written else f"${{{name}}}"

        def quoted(found: re.Match[str]) -> str:
            return MARK.sub("?" if found["comment"] else shown, found[0])

        if not MARK.search(sql):
            return sql
        sql = re.sub(non_code_pattern(dialect), quoted, sql)
        return transform_code_parts(
            sql, dialect, lambda code: MARK.sub(lambda match: shown(match, "'"), code)
        )

    def _sql_from_manifest(self) -> str:
        """Return the SQL of the manifest with our names of tables, or "" if it is of no use."""
        sql = self.project.manifest.compiled_sql(self.node) if self.project else ""
        if self.project is None or not sql:
            return ""
        lookup = self.context.sandbox.lookup("builtins")
        for node in (self.node, *self.project.manifest.model_dependencies(self.node)):
            name = node.get("name")
            source = node.get("source_name")
            own = lookup.source(source, name) if source else lookup.ref(name, v=node.get("version"))
            if written := node.get("relation_name"):
                sql = re.sub(rf"{re.escape(str(written))}(?!\w)", str(own), sql)
        return sql

    # ---------------------------------------------------------------- settings

    def _resolve_setting(self, name: str) -> Any:
        """Return a setting.  If the project's files leave it open, take it from the manifest."""
        found = self.context.render_setting(self.context.config.get(name))
        if self.context.sandbox.worst(as_list(found)) and self.node:
            return as_mapping(self.node.get("config")).get(name)
        for item in as_list(found):
            self.context.sandbox.known(item, f"the setting `{name}`")
        return found

    def _is_enabled(self) -> bool:
        self.context.sandbox.postponed = None
        return str(self._resolve_setting("enabled")).lower() != "false"

    def _materialization(self) -> Materialization:
        how = "snapshot" if self.snapshots else self._resolve_setting("materialized") or "view"
        if how in _ANEW or (how == "incremental" and self._resolve_setting("full_refresh") is True):
            return Materialization()
        if how == "snapshot":
            return Materialization(how)
        if how != "incremental":
            raise UnreadableTemplate(f"the materialization `{how}` is not known")
        strategy = str(self._resolve_setting("incremental_strategy") or "default").lower()
        if strategy == "default":
            strategy = _DEFAULTS.get(self.context.adapter, "merge")
        strategy = strategy.replace("delete_insert", "delete+insert")
        if strategy not in _STRATEGIES:
            raise UnreadableTemplate(f"the incremental strategy `{strategy}` is not known")
        if strategy == "insert_overwrite":
            by = self._resolve_setting("partition_by") or self._resolve_setting("partitioned_by")
            key = as_list(by.get("field") if isinstance(by, dict) else by)
            return Materialization(strategy, [*map(str, key)], coarse=isinstance(by, dict))
        key = [*map(str, as_list(self._resolve_setting("unique_key") or None))]
        if strategy == "append" or (not key and strategy != "microbatch"):
            return Materialization("append")
        config = self.context.config
        columns = config.get("merge_update_columns") or config.get("merge_exclude_columns")
        rows = config.get("incremental_predicates") or config.get("predicates")
        return Materialization(
            strategy, key, False, bool(columns) and strategy == "merge", bool(rows)
        )

    def _refuse_hooks(self) -> None:
        """Raise `UnreadableTemplate` if one of its hooks or queries may change the model's rows."""
        context = self.context
        hooks = [as_mapping(hook).get("sql", hook) for hook in as_list(context.config.get("hooks"))]
        changes = re.compile(rf"{_CHANGES}\S*?\b{re.escape(self.model.name)}\b", re.I)
        for hook in hooks:
            sql = str(context.render_setting(hook))
            written = re.sub(r"\{\{\s*this\s*\}\}", lambda _: self.model.name, str(hook))
            passes_on = MARK.search(sql) and re.search(r"\{\{[^}]*\bthis\b", written)
            if changes.search(sql) or changes.search(written) or passes_on:
                raise UnreadableTemplate(f"a hook may change the rows of this model: {hook}")
        if any(map(changes.search, context.statements)):
            raise UnreadableTemplate("a query in the template changes the rows of this model")


def _template_line_numbers(sql: str, template: str) -> list[int]:
    """Return for each line of some SQL the line of the template that it most likely comes from."""
    source, made = (
        [re.split(r"\{[{%#]", line.strip())[0][:8] for line in text.split("\n")]
        for text in (template, sql)
    )
    found: list[int] = []
    for _, first, end, begin, stop in SequenceMatcher(None, source, made).get_opcodes():
        last = min(max(end, first + 1), len(source))
        found += [min(first + 1 + step, last) for step in range(stop - begin)]
    return found
