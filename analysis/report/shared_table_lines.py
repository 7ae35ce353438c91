"""Which shared tables a new node of their role can fetch from its peers."""

import textwrap
from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.report.text_formatting import WIDTH
from bloomish.checks.shared_tables import LOGGED, SharedTable, shared_tables


def shared_tables_of(report: Report) -> Iterator[tuple[str, SharedTable]]:
    """Yield the shared tables of the roles with several nodes, each after its name in a report."""
    roles = report.source.roles if isinstance(report.source, ir.Deployment) else ()
    for role in (role for role in roles if role.size > 1):
        others = [other.program for other in roles if other is not role]
        for table in shared_tables(role.program, {role.name}, others, role.members > 0):
            yield f"{role.name}.{table.name}" if others else table.name, table


def summary_lines(report: Report) -> list[str]:
    """Return one line with the tables that can be merged, and those that a new node would lack."""
    tables = [*shared_tables_of(report)]
    merged = ", ".join(name for name, table in tables if not table.obstacle)
    stranded = ", ".join(name for name, table in tables if table.is_stranded)
    parts = [f"fetches {merged}"] * bool(merged) + [f"lacks {stranded} for good"] * bool(stranded)
    line = f"a new or empty node {', and '.join(parts)}"
    return [textwrap.shorten(line, WIDTH, placeholder=" ...")] * bool(parts)


def why_lines(report: Report, wanted: str | None = None) -> Iterator[str]:
    """Yield for one shared table, or for all, whether it can be merged."""
    for name, table in shared_tables_of(report):
        if wanted in (None, name, table.name):
            text = "can be merged: a node fetches the rows that it lacks from its peers"
            if table.obstacle:
                text = f"{'is not' if table.obstacle == LOGGED else 'cannot be'} merged: "
                text += table.obstacle + ". A new or empty node lacks its rows" * table.is_stranded
            yield from textwrap.wrap(f"{name} {text}", WIDTH, subsequent_indent="    ")
