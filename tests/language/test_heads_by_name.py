"""A head without columns takes them by name from one literal of the body."""

import pytest

from bloomish import Default, Key, Program, ProgramError, _, input, notin, scratch, table, variables
from bloomish.ir.text import rule_text

n, title = variables("n title")


# fmt: off
class Issues(Program):
    issues = table(number=Key(int), title=str, state=Default(str, "open"))
    archive = table(number=Key(int), title=str, note=Default(str, ""))
    listed = scratch(title=str, number=int)
    wanted = input(number=int, text=str)


def test_each_rule_equals_the_one_with_columns():
    class Short(Issues):
        Issues.listed <= Issues.issues(state="open")
        Issues.listed <= Issues.issues(7, _, _) & notin(Issues.archive(number=7))
        Issues.archive <+ Issues.wanted(n, _) & Issues.issues(number=n)
        Issues.archive <+- Issues.issues(number=n) & Issues.wanted(n, title)

    assert [rule_text(rule) for rule in Short.ir.rules] == [
        'listed(title, number) <= issues(number, title, "open")',
        "listed(title, 7) <= issues(7, title, _) & notin(archive(7, _, _))",
        'archive(n, title, "") <+ wanted(n, _) & issues(n, title, _)',
        'archive(n, title_, "") <+- issues(n, title_, _) & wanted(n, title)',
    ]


def test_a_negated_literal_gives_no_columns():
    with pytest.raises(ProgramError, match="no literal of the body has all of its columns"):

        class Lacking(Issues):
            Issues.listed <= Issues.wanted(n, _) & notin(Issues.issues(number=n))
