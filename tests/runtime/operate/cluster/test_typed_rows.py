"""`bloomish run` says how rows get in, and takes the rows that a user types."""

import os
import re
import sys
from datetime import date

import pexpect
import pytest

from bloomish.analysis.load_with_coordination import missing_coordination_warning
from bloomish.cli.interactive_input import input_hint_lines, parse_input_line
from bloomish.ir.errors import BloomishError
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles
from tests.pages import ROOT

README = (ROOT / "README.md").read_text()
SHOP = """
from datetime import date
from bloomish import *
class Shop(Program):
    order = input(item=str, day=date, sizes=list[int], note=str | None)
    kept = table(item=str, day=date, sizes=list[int], note=str | None)
    kept <= order
cluster = Cluster(shop=Shop * 2)
"""
ROW = ("tea", date(2030, 1, 2), (1, 2), None)
VALUES = '("tea", date(2030, 1, 2), [1, 2], None)'


@pytest.fixture
def shop(tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    return target_roles(load(str(tmp_path / "shop.py")))


@pytest.mark.parametrize(
    ("line", "nodes"),
    [
        (f"order{VALUES}", ["shop-0"]),
        (f"shop-1: order{VALUES}", ["shop-1"]),
        (f"shop-1  order{VALUES}", ["shop-1"]),
        (f" shop-*:order{VALUES} ", ["shop-0", "shop-1"]),
        ('order("tea", date(2030, 1, 2), note=None, sizes=(1, 2))', ["shop-0"]),
    ],
)
def test_a_row_is_typed_as_it_is_printed(shop, line, nodes):
    assert parse_input_line(line, shop) == (tuple(nodes), "order", ROW)


@pytest.mark.parametrize(
    "line",
    [
        "hello",
        f"kept{VALUES}",
        f"shop-7: order{VALUES}",
        'order("tea")',
        "order(tea, 1, 2, 3)",
        'order("tea", date(2030, 13, 2), [], None)',
        "order(1, date(2030, 1, 2), [], None)",
        'order(__import__("os").getpid(), 1, 2, 3)',
        f"order{VALUES}(1)",
        'order("tea"',
    ],
)
def test_a_wrong_line_gets_help(shop, line):
    with pytest.raises(BloomishError, match="help: "):
        parse_input_line(line, shop)


def test_a_run_names_its_inputs_and_the_option(shop):
    assert [*input_hint_lines(shop, is_typed=False)] == [
        "inputs: order(item, day, sizes, note); insert a file of rows with --feed order=FILE"
    ]


@pytest.mark.slow
def test_a_run_does_not_warn_of_the_inner_tables_of_a_protocol():
    warning = missing_coordination_warning(load("benchmarks.programs.consensus"))
    assert "replica." not in warning


@pytest.mark.slow
def test_the_row_of_the_readme_goes_in_at_a_terminal(tmp_path):
    (tmp_path / "names.py").write_text(re.search(r"# names.py\n.*?(?=```)", README, re.S)[0])
    command, *shown = re.search(r"\$ (bloomish run names.py.*?)```", README, re.S)[1].splitlines()
    env = os.environ | {"PYTHONPATH": str(ROOT), "TERM": "dumb", "COLUMNS": "120"}
    words = ["-m", *command.split()]
    run = pexpect.spawn(
        sys.executable, words, cwd=str(tmp_path), env=env, timeout=150, encoding="utf-8"
    )
    run.expect_exact("inputs: like(name, user), claim(name, user); ")
    run.expect("Ctrl-D ends the run")
    run.sendline("claim(tea)")
    run.expect_exact("help: write claim(name, user)")
    for line in (one for one in shown if re.match(r"(replica-\d: )?(claim|like)\(", one)):
        run.sendline(line)
    run.expect(r'(replica-\d  owner\("tea", "ada"\).*){3}')
    run.sendline("")
    run.expect(r"node +state +rows fed +rows shown.*replica-0 +running +1 +1 ")
    run.sendeof()
    run.expect(pexpect.EOF)
    assert "1 row fed, 3 rows shown" in run.before and "rows in" not in run.before
    run.close()
    assert run.exitstatus == 0
