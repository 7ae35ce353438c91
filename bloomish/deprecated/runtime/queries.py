"""Answers one question to a pyDatalog text."""

from __future__ import annotations

from textwrap import dedent
from typing import Any

from bloomish.deprecated import warn
from bloomish.readers.pydatalog import read
from bloomish.runtime.evaluate.evaluators import make_evaluator

warn(
    "`bloomish.runtime.queries`",
    "put the question into the text; use `bloomish.readers.pydatalog.read` and `make_evaluator`",
)


def ask(
    text: str, query: str, *, which: str = "auto", filename: str = ""
) -> frozenset[tuple[Any, ...]]:
    """Return a row per binding of the query's variables; one empty row if it has none and holds."""
    compiled = read(f"{dedent(text)}\npyDatalog.ask({query!r})", filename)
    answer = [
        collection
        for collection in compiled.program.collections
        if collection.name.startswith("query_")
    ][-1]
    evaluator = make_evaluator(compiled.program, compiled.externals, which=which)
    evaluator.tick()
    no_variables = answer.columns[0].name == "holds"
    return frozenset(() if no_variables else tuple(row) for row in evaluator.contents(answer.name))
