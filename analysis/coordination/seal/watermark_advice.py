"""Advises a watermark for a seal that waits for the end of all input."""

from collections.abc import Collection
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.streams.stream_graph import StreamGraph
from bloomish.analysis.streams.watermark_insertion import analyse_windows
from bloomish.analysis.streams.window_analysis import ColumnRef, WindowAnalysis
from bloomish.checks.watermark_lookup import is_time_type
from bloomish.ir.text import type_text


def end_of_input_warning(deployment: ir.Deployment, rules: Collection[str]) -> str:
    """Warn that sealed rules wait for all input, and name a column that could end it sooner."""
    warning = "it waits for the end of all input, so it gives no result while a stream goes on"
    flow = StreamGraph(deployment)
    inputs = {
        name: collection for name, collection in flow.declared.items() if collection.kind == "input"
    }
    columns = [
        (ColumnRef(name, i), column)
        for name, collection in inputs.items()
        for i, column in enumerate(collection.columns)
    ]
    for column in dict.fromkeys(
        replace(column, key=False) for _, column in columns if is_time_type(column.type)
    ):
        marked = [at for at, other in columns if replace(other, key=False) == column]
        if _has_windows(analyse_windows(flow, marked), rules):
            return (
                f"{warning}. If the rows come roughly in the order of `{column.name}`, declare "
                f'`watermark = input({column.name}={type_text(column.type)})` and `assume("ends", '
                f'watermark, below="{column.name}")`: then each window ends on its own'
            )
    return warning


def _has_windows(analysis: WindowAnalysis, rules: Collection[str]) -> bool:
    """Return whether these rules could wait for windows, or some table has windows."""
    if {wait.stated.rule.name for wait in analysis.waiting_rules()} >= {*rules}:
        return True
    stored = (
        column for column in analysis.timed if analysis.flow.collection_kind(column.of) == "table"
    )
    return any(
        feeder.rise.added_constant is None
        for column in stored
        for feeder in analysis.time_sources(column)
    )
