"""Times are read as people have them, and nothing about them is guessed."""

import gzip
import json
from datetime import UTC, datetime
from email.utils import format_datetime
from zoneinfo import ZoneInfo

import pytest

from bloomish import BloomishError, ir
from bloomish.cli.main import run
from bloomish.cli.restore import _parse_until
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.input.time_parsing import TimeParser, parse_time_zone
from tests.runtime.inspect.query.test_casts import SERVICE
from tests.runtime.operate.edits.sites import site_of

MOMENT = datetime(2030, 1, 31, 10, 0, 10, tzinfo=UTC)
BERLIN = TimeParser(parse_time_zone("Europe/Berlin"))


def read(text, form, times, for_table=False):
    columns = [ir.Column("id", column_type(int)), ir.Column("at", column_type(datetime))]
    line = f'1,"{text}"\n' if form == "csv" else json.dumps([1, text]) + "\n"
    reader = RowReader("file", "t", columns, Values(), for_table, times)
    return [at for _, at in reader.rows([line], form)]


@pytest.mark.parametrize(
    ("text", "times"),
    [
        *(
            (text, TimeParser())
            for text in (
                *("2030-01-31 10:00:10 UTC", "2030-01-31 10:00:10.000000 utc"),
                *("2030-01-31 11:00:10 +0100", "2030-01-31 11:00:10 +0100 CET"),
                *("2030-01-31 11:00:10 Europe/Berlin", "2030-01-31T11:00:10+01:00[Europe/Berlin]"),
                *("Thu, 31 Jan 2030 10:00:10 GMT", "31 Jan 2030 05:00:10 EST"),
                *("Thu, 31 Jan 2030 10:00:10 -0000", "Thu, 31 Jan 2030 11:00:10 +0100 (CET)"),
                *("31/Jan/2030:15:30:10 +0530", "[31/Jan/2030:02:00:10 -0800]"),
                *("Thu Jan 31 10:00:10 UTC 2030", "Thu Jan 31 2030 11:00:10 GMT+0100 (Berlin)"),
            )
        ),
        ("2030-01-31 11:00:10", BERLIN),
        ("2030-01-31 10:00:10Z", BERLIN),
        ("Thu Jan 31 11:00:10 2030", BERLIN),
        ("2030-01-31 12:00:10 AM", TimeParser(parse_time_zone("-10"))),
        ("2030-01-31 7:00:10 pm", TimeParser(parse_time_zone("+09:00"))),
        (1896084010, TimeParser(unit="s")),
        (1896084010.0, TimeParser(unit="s")),
        ("1896084010000", TimeParser(unit="ms")),
        (1896084010000000999, TimeParser(unit="ns")),
    ],
)
def test_each_form_is_read_in_tables_in_json_and_by_restore(text, times):
    assert read(text, "csv", times) == read(text, "csv", times, for_table=True) == [MOMENT]
    assert read(text, "jsonl", times) == [MOMENT]
    assert _parse_until(str(text), times) == MOMENT.timestamp()


def test_the_times_of_python_s_mail_come_back():
    for month in range(1, 13):
        moment = MOMENT.replace(day=3, month=month).astimezone(ZoneInfo("America/St_Johns"))
        assert TimeParser().read(format_datetime(moment)) == moment


@pytest.mark.parametrize(
    ("text", "times", "why"),
    [
        ("2030-01-31 10:00:10", TimeParser(), "--time-zone"),
        ("1896084010", BERLIN, "--time-unit"),
        ("1896084010000", TimeParser(unit="s"), "check the unit"),
        ("2030-01-31 10:00:10 CST", BERLIN, "may mean several"),
        ("2030-03-31 02:30", BERLIN, "skipped or repeated"),
        ("2030-10-27 02:30 Europe/Berlin", TimeParser(), "skipped or repeated"),
        ("31 Feb 2030 10:00 GMT", TimeParser(), "not a datetime"),
        ("2030-01-31 13:00 PM", BERLIN, "not a datetime"),
    ],
)
def test_what_would_need_a_guess_is_refused(text, times, why):
    with pytest.raises(BloomishError, match=why):
        read(text, "csv", times)


PROGRAM = """
from datetime import datetime
from bloomish import *

class Clock(Program):
    click = input(id=int, at=datetime)
    seen = output(id=int, at=datetime)
    seen <= click
"""


@pytest.mark.slow
def test_the_commands_take_the_options_and_gzip(tmp_path, capsys):
    file, options = tmp_path / "clicks.csv.gz", ["--time-zone", "+01:00", "--time-unit", "ms"]
    file.write_bytes(gzip.compress(b"id,at\n1,31.01.2030 11:00:10\n2,1896084010000\n"))
    (tmp_path / "clock.py").write_text(PROGRAM)
    words = [
        "run",
        "--no-coordinate",
        f"{tmp_path}/clock.py",
        "--feed",
        f"click={file}",
        "--until-quiet",
    ]
    assert run([*words, *options, "--format", "json"]) == 0
    assert capsys.readouterr().out.count(MOMENT.isoformat()) == 2
    (tmp_path / "visits.py").write_text(SERVICE)
    with site_of(tmp_path, str(tmp_path / "visits.py"), "replica-0") as site:
        assert site.run("load", "visits", file, *options)[0] == 0
        assert dict(site.rows("visits")) == {1: MOMENT, 2: MOMENT}
        said = site.run("query", "SELECT at - '2030-02-01' AS x FROM visits", "--postgresql")[1]
        assert said == "x\n-13:59:50\n-13:59:50\n"
