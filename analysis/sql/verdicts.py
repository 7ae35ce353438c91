"""`bloomish check views.sql`: a verdict on each view, with the clause to blame.

Some cases need a second look:

- Some queries look as if they could take rows back, but cannot.  One is a condition on an aggregate
  that stays true, such as `HAVING COUNT(*) >= 3`, if the view does not show the count.  Another is
  an outer join whose WHERE drops the rows without a partner.  A third is "all agents have voted",
  if the table of agents is constant.
- Ties.  `ORDER BY score LIMIT n`, `ROW_NUMBER() ... = 1`, `DISTINCT ON`, `ARG_MAX` and `LAG` pick
  one of several equal rows.  The report names a column that would make the order unique.  `check`
  knows that an order is unique from PRIMARY KEY, UNIQUE and GROUP BY.
- Statements that fill tables.  `check` treats an INSERT, a MERGE, or a DELETE with its INSERT as a
  job that runs again and again.  If the statement has parameters, each run may have different
  arguments.  A statement is safe if it inserts only rows that are missing.  It is also safe if it
  replaces a value by a greater one, or a row by a newer version.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal as OneOf

from sqlglot import exp

from bloomish.analysis.sql.clause_blame import DEPENDS, ClauseBlame
from bloomish.analysis.sql.combined_program import JudgedStatement, SqlProject, StatementKind
from bloomish.ir import Span
from bloomish.ir.errors import ProgramError
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.dbt.render_subprocess import render_templates
from bloomish.readers.sql.script_statements import SqlScript, read_script, validate_dialect
from bloomish.readers.sql.size_limits import deep_recursion
from bloomish.readers.sql.table_definitions import TableDefinition

SqlVerdictWord = OneOf["append-only", "retracting", "needs coordination", "not analysed"]


@dataclass(frozen=True)
class SqlVerdict:
    """The verdict on a view, a query, or a statement that fills a table.

    `mode` is the word that the rule analysis has for it. The verdict only holds if what it
    `assumes` is true, and if the `assumed` tables, which nothing declares, only gain rows.
    """

    name: str
    what: StatementKind
    verdict: SqlVerdictWord
    mode: str
    span: Span
    reasons: tuple[BlamedClause, ...] = ()
    gaps: tuple[BlamedClause, ...] = ()
    assumes: tuple[str, ...] = ()
    assumed: tuple[str, ...] = ()
    reads: tuple[str, ...] = ()


@dataclass(frozen=True)
class SqlReport:
    """What `check` says about some SQL texts.

    `assumed` has the tables that no text declares, and `functions` the unknown functions.
    `left_out` pairs each name that gets no verdict with the reason: it is dropped, disabled or
    ignored.
    """

    verdicts: tuple[SqlVerdict, ...]
    assumed: tuple[tuple[str, Span], ...] = ()
    functions: tuple[str, ...] = ()
    left_out: tuple[tuple[str, str], ...] = ()
    dialects: Mapping[str, str] = field(default_factory=dict, compare=False)
    """The dialect of each file."""
    tables: tuple[TableDefinition, ...] = field(default=(), compare=False)
    """The tables that the texts declare."""

    @property
    def status(self) -> int:
        """The exit status.

        It is 1 if coordination is needed, 2 if some statement is not analysed, 3 if there is
        nothing to judge, and otherwise 0.
        """
        found = {verdict.verdict for verdict in self.verdicts}
        if not found and all(why != "ignored" for _, why in self.left_out):
            return 3
        return 2 if "not analysed" in found else int("needs coordination" in found)


def check_sql(text: str, filename: str = "", dialect: str = "") -> SqlReport:
    """Judge the views and statements of a SQL text."""
    return check_sql_texts([(filename, text)], dialect)


@deep_recursion()
def check_sql_texts(texts: Iterable[tuple[str, str]], dialect: str = "") -> SqlReport:
    """Judge several texts, given with their file names, as one."""
    texts = list(texts)
    models = render_templates(texts, dialect and validate_dialect(dialect))
    unasked = dict.fromkeys(sorted(models.keys() - dict(texts).keys()), "")
    scripts = []
    unread = []
    left_out = []
    for name, text in (*texts, *unasked.items()):
        model = models.get(name)
        try:
            if model is None or model.enabled:
                scripts.append(_require_single_query(read_script(text, name, dialect, model=model)))
            elif name not in unasked:
                left_out.append((model.name, "disabled"))
        except ProgramError as error:  # the other texts still get their verdicts
            gaps = (BlamedClause("not analysed", error.what, error.span, error.fix),)
            shown = model.name if model else name
            verdict = SqlVerdict(shown, "statement", "not analysed", "", error.span, gaps=gaps)
            unread += [verdict] * (name not in unasked)
    project = SqlProject(scripts, unasked)
    reasons = ClauseBlame(project)
    verdicts = (_make_verdict(item, reasons) for item in project.items if item.shown)
    assumed = tuple(project.assumed.items())
    functions = tuple(project.builder.functions)
    left_out += [(name, "dropped") for name in project.dropped]
    ignored = (
        statement
        for script in scripts
        for statement in script.statements
        if statement.said == "ignore"
    )
    left_out += [
        (f"{statement.span.file}:{statement.span.line}", "ignored") for statement in ignored
    ]
    judged = (*verdicts, *unread)
    dialects = {script.places.filename: script.dialect for script in scripts}
    tables = tuple(
        table
        for table in project.tables.values()
        if table.span.line and table.name not in project.assumed
    )
    return SqlReport(judged, assumed, functions, tuple(left_out), dialects, tables)


def _require_single_query(script: SqlScript) -> SqlScript:
    """Return `script` unchanged. Raise an error if it is a dbt model but not exactly one query."""
    if script.model is not None and (script.model.in_project or script.model.storage.strategy):
        for statement in script.statements:
            if statement.error is not None and statement.said != "ignore":
                raise statement.error
        checked = [statement for statement in script.statements if statement.said != "ignore"]
        queries = sum(isinstance(statement.tree, exp.Query) for statement in checked)
        if queries != 1 and (checked or not script.statements):
            raise refusal(Span(script.places.filename, 1), "this model is not one SELECT")
    return script


def _make_verdict(item: JudgedStatement, reasons: ClauseBlame) -> SqlVerdict:
    found = reasons.found[id(item)]
    verdict: SqlVerdictWord = "retracting" if found else "append-only"
    if any(clause.kind in DEPENDS for clause in found):
        verdict = "needs coordination"
    if item.gaps:
        verdict = "not analysed"
        found = ()
    modes = {"retracting": "Flux", "needs coordination": "Nondet", "not analysed": "unknown"}
    mode = modes.get(verdict) or reasons.collection_mode(item.collection).word
    assumes = item.write.assumes if item.write is not None else ()
    given = (assumes, reasons.undeclared_source_tables(item.collection), item.reads)
    return SqlVerdict(item.name, item.what, verdict, mode, item.span, found, item.gaps, *given)
