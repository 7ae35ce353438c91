"""`--feed` refuses equal rows that a sum would count once, and no others."""

import subprocess
import sys

import pytest

from bloomish import BloomishError
from bloomish.cli.main import run
from bloomish.runtime.operate.file_input import parse_feed
from bloomish.runtime.operate.file_input_duplicates import refuse_equal_rows
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

SALES = """
from bloomish import *
from bloomish import _

cents, item, node = variables("cents item node")

class Wire(Program):
    sold = channel(to=Address, item=str, cents=int)

class Till(Wire):
    offices = roster("office")
    sale = input(item=str, cents=int)  # COMMENT
    Wire.sold(node, item, cents) <~ sale(item, cents) & offices(node)

class Office(Wire):
    sales = table(item=str, cents=int)
    total = output(cents=int)
    sales(item, cents) <= Wire.sold(_, item, cents)
    total(sum_(cents)) <= sales(_, cents)

cluster = Cluster(till=Till, office=Office)
"""
TWICE = "item,cents\ntea,300\nrum,5\ntea,300\n"


def feed_option(folder, text, rows):
    (folder / "sales.py").write_text(text)
    (folder / "sales.csv").write_text(rows)
    return f"sale={folder / 'sales.csv'}"


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--coordinate"])
def test_a_run_does_not_start_with_equal_rows_under_a_sum(tmp_path, capsys, options):
    words = ["--feed", feed_option(tmp_path, SALES, TWICE), "--until-quiet", *options.split()]
    assert run(["run", "--no-coordinate", str(tmp_path / "sales.py"), *words]) == 2
    said = capsys.readouterr().err
    assert 'sale("tea", 300) is twice' in said and "sales.py:19 would count it once" in said


@pytest.mark.slow
def test_equal_rows_of_standard_input_fail_the_run(tmp_path):
    feed_option(tmp_path, SALES, "")
    words = [str(tmp_path / "sales.py"), "--no-coordinate", "--feed", "sale=-", "--until-quiet"]
    command = [sys.executable, "-m", "bloomish", "run", *words]
    done = subprocess.run(command, input=TWICE, capture_output=True, text=True, timeout=100)
    assert done.returncode == 1 and 'sale("tea", 300) is twice in' in done.stderr


def test_equal_rows_in_two_files_are_refused(tmp_path):
    option = feed_option(tmp_path, SALES, "item,cents\ntea,300\n")
    declared = target_roles(load(str(tmp_path / "sales.py")))
    with pytest.raises(BloomishError, match=r"twice in .*sales.csv and .*sales.csv"):
        refuse_equal_rows([parse_feed(option, declared)] * 2, declared)


@pytest.mark.parametrize(
    ("old", "new", "rows", "is_refused"),
    [
        ("", "", TWICE, True),
        ("sum_(cents)", "sum_(2 * cents)", TWICE, True),
        ("", "", "item,cents\ntea,-1\ntea,-2\n", False),  # these have one hash
        ("sum_", "max_", TWICE, False),
        ("sum_", "count", TWICE, False),
        ("table(item=str", "table(item=Key(str)", TWICE, False),
        ("COMMENT", "bloomish: ignore[equal-rows]", TWICE, False),
    ],
)
def test_which_files_are_refused(tmp_path, old, new, rows, is_refused):
    option = feed_option(tmp_path, SALES.replace(old, new), rows)
    declared = target_roles(load(str(tmp_path / "sales.py")))
    try:
        refuse_equal_rows([parse_feed(option, declared)], declared)
    except BloomishError as error:
        assert is_refused and "ignore[equal-rows]" in str(error)
    else:
        assert not is_refused
