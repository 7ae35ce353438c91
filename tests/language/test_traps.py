"""Three mistakes that load without an error get a warning."""

import warnings

import pytest

from bloomish.cli.main import run

HEAD = """
from bloomish import *
a, b, c, m, n, user = variables("a b c m n user")
LIMIT = None
class P(Program):
    orders = table(id=Key(int), user=str, n=int)
    members = table(group=str, user=str)
    contains = const(whole=str, part=str, n=int)
    like = input(name=str, user=str | None)
    signed = output(name=str, user=str | None)
    amounts, copied = scratch(user=str, n=int), scratch(user=str, n=int)
    keyed, needs = scratch(id=int, n=int), scratch(whole=str, part=str, n=int)
    total = output(user=str, n=int)
"""


def warnings_of(tmp_path, rules):
    file = tmp_path / "app.py"
    file.write_text(HEAD + "".join(f"    {line}\n" for line in rules.split("; ")))
    with warnings.catch_warnings(record=True, action="always") as caught:
        exec(compile(file.read_text(), str(file), "exec"), {"__name__": "app"})
    return [str(one.message) for one in caught]


@pytest.mark.parametrize(
    ("rules", "dropped"),
    [
        (
            "amounts(a, n) <= orders(_, a, n); total(a, sum_(n)) <= amounts(a, n)",
            "`id` of `orders`",
        ),
        (
            "amounts(a, n) <= orders(b, a, n); copied <= amounts; "
            "total(a, sum_(n)) <= copied(a, n)",
            "`id` of `orders`",
        ),
        (
            "needs <= contains; needs(a, c, n * m) <= contains(a, b, n) & needs(b, c, m); "
            "total(c, sum_(n)) <= needs(_, c, n)",
            "`part` of `contains`",
        ),
    ],
)
def test_a_sum_over_merged_rows_names_the_column_that_is_dropped(tmp_path, rules, dropped):
    (warning,) = warnings_of(tmp_path, rules)
    assert warning.startswith("`sum_` sees equal rows of the scratch") and dropped in warning


@pytest.mark.parametrize(
    "rules",
    [
        "total(a, sum_(n)) <= orders(_, a, n)",
        "keyed(b, n) <= orders(b, _, n); total('all', sum_(n)) <= keyed(_, n)",
        "keyed(b, n) <= orders(b, a, n) & members(_, a); total('all', sum_(n)) <= keyed(_, n)",
        "amounts(a, max_(n)) <= orders(_, a, n); total('all', sum_(n)) <= amounts(_, n)",
        "amounts(a, n) <= orders(_, a, n); total(a, max_(n)) <= amounts(a, n)",
        "if LIMIT is None: signed <= like",
        "for user in (a, None):;     if user is not None: signed(a, b) <= like(a, b)",
        "signed(a, user) <= like(a, user) & (user != None)",
    ],
)
def test_what_is_right_gets_no_warning(tmp_path, rules):
    assert not warnings_of(tmp_path, rules)


@pytest.mark.parametrize(
    ("rules", "fix"),
    [
        ("if user is not None: signed(a, user) <= like(a, user)", "`(user != None)`"),
        ("signed(a, 'nobody' if user is None else user) <= like(a, user)", "`(user == None)`"),
    ],
)
def test_python_cannot_test_whether_a_variable_is_none(tmp_path, rules, fix):
    (warning,) = warnings_of(tmp_path, rules)
    assert "Python looks at the variable once" in warning and fix in warning


@pytest.mark.parametrize(
    ("line", "options", "is_warned"),
    [
        ("", (), True),
        ("Cluster(replica=P * 3)", (), True),
        ("", ("--replicas", "3"), False),
        ("cluster = Cluster(replica=P * 3)", (), False),
    ],
)
def test_a_roster_that_no_cluster_fills(tmp_path, capsys, line, options, is_warned):
    file = tmp_path / "app.py"
    file.write_text(f"{HEAD}    peers = roster('replica')\n{line}\n")
    run(["check", str(file), "--no-explore", *options])
    assert ("`cluster = Cluster(replica=P * 3)`" in capsys.readouterr().out) == is_warned
