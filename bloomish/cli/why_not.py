"""`bloomish why-not`: why no rule derives a row."""

from typing import Any

import click

from bloomish.cli.why import explain_row, why_options


@click.command("why-not")
@why_options
def why_not(**options: Any) -> int:
    """Show why no rule derives a row.

    \b
    Examples:
        bloomish why-not 'free("gig", "A1")' --cluster cluster.toml
        bloomish why-not 'history("ada").answer(item="tea")' --cluster cluster.toml
        bloomish why-not 'holds("a", _)' --trace run.jsonl --node client-0

    For each rule that could derive ROW, the command names the first literal that fails, and the
    nearest rows. If that literal reads a view, it goes on into the view. `_` stands for any value.

    Exit status: 0 if the row is missing, or is a call. 1 if it is there; the command then says why.
    """
    return explain_row(False, **options)
