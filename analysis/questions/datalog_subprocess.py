"""The process in which pyDatalog answers a question: JSON task in, JSON rows out."""

import json
import sys

from pyDatalog import pyDatalog

from bloomish.analysis.questions.catalog import RELATIONS


def main() -> None:
    """Load the facts, ask the question, and print the rows."""
    task = json.load(sys.stdin)
    for name, rows in task["facts"].items():
        for row in rows:
            pyDatalog.assert_fact(name, *row)
        if not rows:  # pyDatalog only knows predicates that once had a fact
            nothing = [""] * len(RELATIONS[name].columns)
            pyDatalog.assert_fact(name, *nothing)
            pyDatalog.retract_fact(name, *nothing)
    variables = task["variables"]
    head = ", ".join(variables) or "1"
    pyDatalog.load(f"answer({head}) <= {task['body']}")
    answer = pyDatalog.ask(f"answer({head})")
    if answer is None:
        rows = []
    elif not variables:
        rows = [()]
    else:
        rows = [list(row) for row in answer.answers]
    json.dump(rows, sys.stdout)


if __name__ == "__main__":
    main()
