"""A cell with one meaning is read, and one with two is refused.  So is a file without content."""

from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from bloomish import ir
from bloomish.cli.main import run
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.input.row_reader import BadRow
from tests.runtime.input.test_tables import read


@pytest.mark.parametrize("separator", ",;\t|")
def test_a_point_before_three_digits_needs_another_amount(separator):
    text = "who,amount\nida,1.234\ntom,980\n".replace(",", separator)
    with pytest.raises(BadRow, match=r"(?s)'1.234' is ambiguous.*1\.2340"):
        read(text, "who:str amount:Decimal")
    for other, amount in (("0.5", Decimal("1.234")), ("1.000.000", 1234)):
        assert read(f"{text}al{separator}{other}\n", "who:str amount:Decimal")[0][1] == amount


def test_an_ambiguous_float_shows_no_mark_for_an_amount():
    text, columns = "kilos\tamount\n2.500\t1.234\n", "kilos:float amount:Decimal"
    with pytest.raises(BadRow, match="'1.234' is ambiguous"):
        read(text, columns)
    assert read(f"{text}0.5\t7\n", columns) == [(2.5, Decimal("1.234")), (0.5, 7)]


def test_a_point_in_an_argument_is_a_decimal_point():
    assert cell_parser(ir.Column("a", ir.Plain("Decimal")), NumberParser())("1.234") == Decimal(
        "1.234"
    )


@pytest.mark.parametrize(
    "cell", ["31.01.2030", "31.1.2030", "31. 1. 2030", "31/01/2030", "1/31/2030", "2030/01/31"]
)
def test_a_day_with_one_meaning(cell):
    found = read(f"{cell},{cell} 10:00+01:00\n", "day:date at:datetime")
    assert found == [(date(2030, 1, 31), datetime(2030, 1, 31, 9, tzinfo=UTC))]


@pytest.mark.parametrize(
    ("cell", "said"),
    [("01/02/2030", "ambiguous"), ("31.01.30", "not a date"), ("01.31.2030", "not a date")],
)
def test_a_day_is_not_guessed(cell, said):
    with pytest.raises(BadRow, match=said):
        read(f"day\n{cell}\n", "day:date")


def test_a_whole_float_in_json_is_an_int():
    assert repr(read("[1.0, -2e3]\n", "a:int b:int?", "jsonl")) == "[(1, -2000)]"
    for number in ("1.5", "1.0000000000000000001", "9007199254740993.0", "1e400", "NaN"):
        with pytest.raises(BadRow, match="not of type int"):
            read(f"[{number}]\n", "a:int", "jsonl")


@pytest.mark.parametrize(
    ("name", "text", "words"),
    [
        ("story.txt", "# Only a title.\n", ["book", "synchronous_replication", "--story"]),
        ("empty.ded", "// nothing\n", ["check"]),
        ("hollow.py", "from bloomish import Program\nclass A(Program): pass\n", ["check"]),
        ("vacant.py", "from bloomish import Service\nclass A(Service): pass\n", ["check"]),
    ],
)
def test_an_empty_story_or_program_is_an_error(tmp_path, capsys, name, text, words):
    (tmp_path / name).write_text(text)
    assert run([*words, str(tmp_path / name)]) == 2
    assert name in capsys.readouterr().err
