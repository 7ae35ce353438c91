"""Completion names the missing columns, whatever else is wrong with the text."""

from pathlib import Path

import pytest

from bloomish import compile
from bloomish.editor.completion import methods, missing_columns
from bloomish.editor.file_check import _columns_by_collection
from bloomish.programs.services import hotel, scheduler, shop, tracker

DECLARATIONS = """
from bloomish import *

class Other(Program):
    notes = table(title=str)

class Notes(Service):
    broken = table(user=str,
    notes = table(user=Key(str), text=str, at=float, durable=True)  # a (comment
    likes = counter(value=str)
    mine = query(user=str).returns(
        text=str, at=float
    ).first(3, by="at")
    write = operation(user=str, text=str, late=True)
    forget = timer(user=str)

    notes(user, <+ write(user
"""
LOADED = {"Notes": {"notes": {"old": "str"}, "inner.put": {"key": "str"}}, "Base": {"t": {"x": ""}}}


def completed(typed):
    before, after = typed.split("|")
    text = f"{DECLARATIONS}    {before}"
    return list(missing_columns(text + after, len(text), LOADED))


@pytest.mark.parametrize(
    ("typed", "columns"),
    [
        ("notes(|", ["user", "text", "at"]),
        ("notes(te|) <+", ["user", "text", "at"]),
        ("notes(user, |", ["text", "at"]),
        ("notes(text=when(a, b, c), |", ["user", "at"]),
        ('notes("a, (b", at=(x == 1), |', ["text"]),
        ("notes(\n        user,  # who, (\n        |", ["text", "at"]),
        ("a(x) <= (\n        b(x) & notin(notes(|", ["user", "text", "at"]),
        ("notes(user).set(|", ["text", "at"]),
        ("notes(user).set(at=1, |", ["text"]),
        ("Other.notes(title).set(|", []),
        ("write(|", ["user", "text"]),
        ("write.refuse(|", ["reason"]),
        ("mine(|", ["user"]),
        ("mine.answer(|", ["text", "at"]),
        ("forget.due(|", ["user"]),
        ("likes.add(|", ["value", "value_"]),
        ("Other.notes(|", ["title"]),
        ("Base.t(|", ["x"]),
        ("inner.put(|", ["key"]),
        ("later(|)\n    later = scratch(n=int)", ["n"]),
        ("notes(user=|", []),
        ("notes(user, when(|", []),
        ("notes((|", []),
        ('notes("a, |', []),
        ("# notes(|", []),
        ("user, |", []),
        ("unknown(|", []),
    ],
)
def test_the_missing_columns_are_offered(typed, columns):
    assert completed(typed) == columns


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("module", "name"),
    [(hotel, "Hotel"), (scheduler, "Scheduler"), (shop, "Shop"), (tracker, "Tracker")],
)
def test_the_text_gives_the_same_columns_as_the_loader(module, name):
    text = Path(module.__file__).read_text().split("\ncluster = ")[0]
    compared = 0
    program = compile(getattr(module, name)).program
    with_caller = [call.name for call in program.service.operations if call.has_caller]
    for collection in program.collections:
        typed = f"{text}\n    {name}.{collection.name}("
        if columns := list(missing_columns(typed, len(typed), {})):
            columns += ["caller"] * (collection.name in with_caller)
            assert columns == [column.name for column in collection.columns]
            compared += 1
    assert compared > 10


def test_set_offers_no_key_of_a_table_from_another_file():
    program = compile(tracker.Tracker).program
    loaded = {"Tracker": _columns_by_collection(program)}
    keyed = [table for table in program.collections if table.columns and table.columns[0].key]
    tables = [table for table in keyed if table.kind == "table"]
    assert tables
    for table in tables:
        typed = f"    Tracker.{table.name}(k).set("
        values = [column.name for column in table.columns if not column.key]
        assert list(missing_columns(typed, len(typed), loaded)) == values


@pytest.mark.parametrize(
    ("typed", "names"),
    [
        ("write.", ["refuse", "id", "secret"]),
        ("a(x) <= b(x) & notin(Notes.mine.an", ["refuse", "answer"]),
        ("forget.", ["refuse", "id", "secret", "due"]),
        ("likes.", ["add"]),
        ("inner.", ["put"]),
        ("notes(caller()).", ["set", "or_refuse"]),
        ("notes(caller()).set(text=text).", ["or_refuse"]),
        ("notes.", []),
        ("write(user).", []),
        ("user.", []),
        ("# write.", []),
        ("notes('write.", []),
    ],
)
def test_the_methods_after_a_dot(typed, names):
    text = f"{DECLARATIONS}    {typed}"
    assert list(methods(text, len(text), LOADED)) == names
