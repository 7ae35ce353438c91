"""Each SQL recipe gives the results that its page shows, both in SQLite and as a service."""

import ast
import json
import re
import sqlite3
from contextlib import closing

import pytest

from bloomish.ir import json_documents
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.pages import ROOT
from tests.services.random_services import loaded, machine_of

SECTIONS = (ROOT / "docs/how-to/sql-recipes.md").read_text().split("\n## ")[1:]
RECIPES = dict(section.split("\n", 1) for section in SECTIONS)
CALL = re.compile(r"\| `(\w+)\((.*)\)`( with the cursor)? \| (.*) \|")


def block_of(recipe, language):
    (text,) = re.findall(rf"```{language}\n(.*?)```", recipe, re.DOTALL)
    return text


def with_documents(arguments, encode):
    return tuple(encode(value) if isinstance(value, dict) else value for value in arguments)


def run_sql(database, statements, parameters):
    """Return the rows of the last statement, or None if a constraint has refused one."""
    try:
        with database:
            for statement in statements.split(";")[:-1]:
                rows = database.execute(statement, parameters).fetchall()
    except sqlite3.IntegrityError:
        return None
    return rows


@pytest.mark.parametrize("recipe", RECIPES.values(), ids=RECIPES)
def test_the_sql_and_the_rules_give_the_results_that_are_shown(recipe):
    source = block_of(recipe, "python")
    machine = machine_of(loaded(source, re.search(r"class (\w+)", source)[1]))
    schema, *parts = block_of(recipe, "sql").split("\n-- ")
    statements = dict(part.split("\n", 1) for part in parts)
    calls = [CALL.fullmatch(line).groups() for line in re.findall(r"(?m)^\| `.*", recipe)]
    assert {call[0] for call in calls} == statements.keys() == machine.operations.keys()

    state = machine.first
    rows = []
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript(f"PRAGMA foreign_keys = ON; {schema}")
        for name, written, has_cursor, shown in calls:
            arguments = ast.literal_eval(f"[{written}]")
            last_id, last_at = rows[-1] if has_cursor else (None, None)

            names = [column.name for column in machine.schemas[name].collection.columns]
            parameters = dict(zip(names, with_documents(arguments, json.dumps), strict=True))
            parameters |= {"last_id": last_id, "last_at": last_at}
            rows = run_sql(database, statements[name], parameters)

            after = ((last_at, last_id), False) if has_cursor else None
            call = MachineCall(name, with_documents(arguments, json_documents.encode), after=after)
            outcome = machine.run(state, call)
            state = outcome.state

            if rows is None:
                assert f"{outcome.kind}: `{outcome.reason}`" == shown, call
            else:
                assert (outcome.kind, list(outcome.rows)) == ("ok", rows), call
                assert rows == ([] if shown == "ok" else ast.literal_eval(shown.strip("`"))), call
