"""One question to a pyDatalog text, answered by our evaluators."""

from textwrap import dedent
from typing import Any

from bloomish.readers.pydatalog import read
from bloomish.runtime.evaluate.evaluators import make_evaluator


def ask(text: str, query: str) -> frozenset[tuple[Any, ...]]:
    """Return a row per binding of the query's variables; one empty row if it has none and holds."""
    compiled = read(f"{dedent(text)}\npyDatalog.ask({query!r})")
    answer = [c for c in compiled.program.collections if c.name.startswith("query_")][-1]
    evaluator = make_evaluator(compiled.program, compiled.externals)
    evaluator.tick()
    no_variables = answer.columns[0].name == "holds"
    return frozenset(() if no_variables else tuple(row) for row in evaluator.contents(answer.name))
