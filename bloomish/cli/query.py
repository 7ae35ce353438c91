"""`bloomish query`: rows of a running cluster or of a stopped store."""

import asyncio
from collections.abc import Sequence

import click

from bloomish.cli.options import IntegerType
from bloomish.cli.printing import print_warning
from bloomish.cli.progress import ProgressLine
from bloomish.cli.result_formatting import FORMS, POSTGRESQL, ChangePrinter, print_answer
from bloomish.cli.row_source_options import ReadTarget, read_target_options
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import type_text
from bloomish.runtime.inspect.query.prepared_query import SECONDS, PreparedQuery, QueryResult
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout


@click.command()
@click.argument("text", metavar="[QUERY]", required=False)
@read_target_options
@click.option(
    "--where",
    "filters",
    multiple=True,
    metavar="COLUMN=VALUE",
    help="Only rows of the collection with this value; also with !=, <, <=, > and >=.",
)
@click.option("--limit", type=IntegerType(0), help="Print only the first rows.")
@click.option("--follow", is_flag=True, help="Go on, and print each row that comes or goes.")
@FORMS
@click.option(
    "--exact",
    is_flag=True,
    help="Write CSV or JSON that `--feed` loads unchanged. Do not open such CSV in a spreadsheet, "
    "which would run its formulas.",
)
@click.option(
    "--postgresql",
    is_flag=True,
    help="Write CSV that PostgreSQL loads unchanged, with `COPY ... WITH (FORMAT csv, HEADER)`.",
)
def query(
    text: str | None,
    place: ReadTarget,
    filters: Sequence[str],
    limit: int | None,
    follow: bool,
    form: str,
    exact: bool,
    postgresql: bool,
) -> int:
    """Print rows of a running cluster or of a stopped store.

    \b
    Examples:
        bloomish query --cluster cluster.toml orders --where user=ann --limit 10
        bloomish query --cluster cluster.toml 'stock(item, n) & (n < 5)' --follow
        bloomish query --store state/shop-0.sqlite 'SELECT count(*) FROM orders'

    QUERY is the name of a collection, a rule body, or a SELECT in the SQL of SQLite. Without it,
    the collections are listed. The node only filters rows, and refuses a read that is large enough
    to hold it up. This command computes the rest. It gives up after 30 seconds of that, or after
    the time of --timeout.

    Exit status: 0 if the query was answered, also without rows.
    """
    if text is None and (filters or follow or limit is not None):
        raise BloomishError("there is no query", fix="name a collection, such as `orders`")
    if postgresql:
        if follow or form not in ("text", "csv"):
            raise click.UsageError("--postgresql writes CSV, and cannot follow.")
        form = POSTGRESQL
        exact = True
    elif exact and form not in ("csv", "json"):
        raise BloomishError("`--exact` is for files", fix="add `--format csv` or `--format json`")

    allowed = node_timeout(SECONDS)

    async def run() -> None:
        async with place.open() as source:
            if text is None:
                return print_answer(list_collections(source), form)
            question = PreparedQuery(source, text, filters, limit, allowed, exact, print_warning)
            if not follow:
                return print_answer(await _answer_with_progress(question), form, exact)
            changes = ChangePrinter(form, exact)
            async for lost, gained in question.follow_changes():
                changes.print_change(lost, gained)

    asyncio.run(run())
    return 0


async def _answer_with_progress(question: PreparedQuery) -> QueryResult:
    with ProgressLine() as progress:
        asking = asyncio.create_task(question.current_rows())
        while not (await asyncio.wait([asking], timeout=0.5))[0]:
            progress("reading many rows; a comparison with a value lets the node filter them")
        return asking.result()


def list_collections(source: RowSource) -> QueryResult:
    """Return the list of collections."""
    rows = [
        (
            collection.name,
            collection.kind,
            ", ".join(f"{column.name}: {type_text(column.type)}" for column in collection.columns),
        )
        for collection in source.user_collections()
    ]
    return QueryResult(("collection", "kind", "columns"), rows)
