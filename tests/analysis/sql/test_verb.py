"""`bloomish check` on SQL: words, forms, exit statuses, and the ways to hand it over."""

import io
import json
from pathlib import Path

import pytest

from bloomish.analysis.sql.json_and_sarif import KINDS
from bloomish.cli.main import run

GOOD = "CREATE TABLE t (a INTEGER, b INTEGER);\nCREATE VIEW v AS SELECT a FROM t;\n"
TAKEN = GOOD + "CREATE VIEW w AS\n  SELECT a FROM t EXCEPT\n  SELECT b FROM t;\n"
ACTED = TAKEN + "CREATE TABLE s (a INTEGER);\nINSERT INTO s SELECT a FROM w;\n"
UNKNOWN = GOOD + "CREATE VIEW w AS SELECT nothing FROM t;\n"


Capture = pytest.CaptureFixture[str]


def check(folder: Path, text: str, *options: str) -> int:
    path = folder / "views.sql"
    path.write_text(text)
    return run(["check", str(path), *options])


@pytest.mark.parametrize(
    ("text", "status"), [(GOOD, 0), (TAKEN, 0), (ACTED, 1), (UNKNOWN, 2), ("SELECT FROM", 2)]
)
def test_exit_statuses(tmp_path: Path, text: str, status: int) -> None:
    assert check(tmp_path, text) == status


def test_the_report_is_written_for_people_who_write_sql(tmp_path: Path, capsys: Capture) -> None:
    check(tmp_path, ACTED + "CREATE VIEW u AS SELECT * FROM src;")
    lines = capsys.readouterr().out.splitlines()
    assert "v              never takes a row back" in lines
    assert "w              may take rows back" in lines
    assert "INSERT INTO s  depends on when it runs" in lines
    assert "u              never takes a row back, if src only gains rows" in lines
    place = next(line for line in lines if "EXCEPT removes a row" in line)
    assert place.split(": ")[0].endswith("views.sql:4:19")


def test_a_folder_several_files_and_standard_input(
    tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "models").mkdir()
    (tmp_path / "models" / "a.sql").write_text("SELECT id FROM b")
    (tmp_path / "models" / "b.sql").write_text("SELECT id FROM t EXCEPT SELECT id FROM s")
    (tmp_path / "t.sql").write_text("CREATE TABLE t (id INT); CREATE TABLE s (id INT);")
    monkeypatch.setattr("sys.stdin", io.StringIO("CREATE VIEW c AS SELECT id FROM a;"))
    assert run(["check", str(tmp_path / "models"), str(tmp_path / "t.sql"), "-"]) == 0
    printed = capsys.readouterr().out
    assert [line[:3] for line in printed.splitlines() if "may take rows back" in line[:25]] == [
        "b  ",
        "a  ",
        "c  ",
    ]
    assert "not declared" not in printed


def test_json(tmp_path: Path, capsys: Capture) -> None:
    check(tmp_path, ACTED, "--format", "json")
    data = json.loads(capsys.readouterr().out)
    assert data["needs_coordination"] is True
    verdicts = {(v["what"], v["name"]): v["verdict"] for v in data["verdicts"]}
    assert verdicts == {
        ("view", "v"): "append-only",
        ("view", "w"): "retracting",
        ("insert", "s"): "needs coordination",
    }
    assert data["verdicts"][1]["reasons"][0]["span"]["line"] == 4
    assert data["verdicts"][2]["says"] == "depends on when it runs"


def test_sarif(tmp_path: Path, capsys: Capture) -> None:
    check(tmp_path, ACTED, "--format", "sarif")
    (log,) = json.loads(capsys.readouterr().out)["runs"]
    rules = [rule["id"] for rule in log["tool"]["driver"]["rules"]]
    assert len(rules) == len(set(rules)) == len(KINDS)
    levels = {(result["ruleId"], result["level"]) for result in log["results"]}
    assert levels == {
        ("sql-negation", "note"),
        ("sql-negation", "warning"),
        ("sql-latch", "warning"),
    }
    for result in log["results"]:
        assert rules[result["ruleIndex"]] == result["ruleId"]
        region = result["locations"][0]["physicalLocation"]["region"]
        assert region["startLine"] and region["startColumn"]


def test_dialects(tmp_path: Path, capsys: Capture) -> None:
    text = "CREATE VIEW v AS SELECT `a` FROM `t`"
    assert check(tmp_path, text, "--dialect", "mysql") == 0
    assert check(tmp_path, text, "--dialect", "cobol") == 2
    assert "no SQL dialect 'cobol'" in capsys.readouterr().err
