"""`bloomish ask`: answers a Datalog question about a program."""

import click

from bloomish.analysis import check_pipeline
from bloomish.analysis.check_pipeline import analyse
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.questions.ask import Answers
from bloomish.analysis.questions.ask import ask as answers_to
from bloomish.analysis.questions.catalog import RELATIONS, Catalog
from bloomish.analysis.report.service_report import with_verdicts
from bloomish.cli.options import REPORT_FORMAT, TARGET, SecondsType
from bloomish.cli.printing import report
from bloomish.ir.text import aligned_table_lines
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.simulation.explain.service_role_split import split_target
from bloomish.targets.program_loading import load


@click.command()
@TARGET
@click.argument("query", required=False)
@click.option(
    "--timeout",
    "seconds",
    type=SecondsType(),
    default=10.0,
    show_default=True,
    help="Give up after this many seconds.",
)
@REPORT_FORMAT
def ask(target: str, query: str | None, seconds: float) -> int:
    """Ask a question about a program in Datalog.

    \b
    Examples:
        bloomish ask programs/cart.py:disorderly "verdict(C, 'needs coordination')"
        bloomish ask programs/kvs.py:cluster "reaches_negated('Kvs.put', O), output(O)"

    Without QUERY, list the relations that a question can use. For a service, `verdict` has the
    class of each operation.

    Exit status: 0 if there is an answer, 1 if there is none.
    """
    if query is None:
        load(target)  # a wrong TARGET is an error even without a question
        columns = {name: [*relation.columns] for name, relation in RELATIONS.items()}
        report("\n".join(_relation_help_lines()), relations=columns)
        return 0
    answers = answers_to(_load_catalog(target), query, seconds)
    text = "\n".join(_answer_table_lines(answers)) if answers.rows else "no"
    report(text, variables=answers.variables, rows=[*map(row_json, answers.rows)])
    return 0 if answers.rows else 1


def _load_catalog(target: str) -> Catalog:
    """Return the relations that a question can use.  A service has classes instead of verdicts."""
    loaded = load(target)
    if (parts := split_target(loaded)) is None:
        return Catalog(*analyse(loaded))
    inference = infer_modes(AnalysisGraph(check_pipeline.load_for_analysis(loaded).data))
    report = parts.empty_report if parts.others is None else analyse(parts.others)[1]
    return Catalog(inference, with_verdicts(report, parts.service_reports()))


def _answer_table_lines(answers: Answers) -> list[str]:
    """Return the answers as columns under the names of the variables; `yes` without variables."""
    if not answers.variables:
        return ["yes"]
    return aligned_table_lines([answers.variables, *([*map(str, row)] for row in answers.rows)])


def _relation_help_lines() -> list[str]:
    return aligned_table_lines(
        [
            (f"{relation.name}({', '.join(relation.columns)})", relation.meaning)
            for relation in RELATIONS.values()
        ]
    )
