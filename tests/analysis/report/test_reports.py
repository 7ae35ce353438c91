"""The report in every format: text, JSON, SARIF and DOT."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import attr
import pytest
import sarif_om

from bloomish import check
from bloomish.analysis.fixes import fix_verification
from bloomish.analysis.report import dot_diagram, sarif, text_report
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report.dataflow_diagram import draw_target
from bloomish.analysis.report.next_step_hints import CommandHints
from bloomish.analysis.report.text_formatting import count_screen_lines
from bloomish.cli.main import run
from bloomish.runtime.simulation.explore.check_with_counterexamples import quick_check
from tests.programs.micro import growing, racing, unsettled

KVS = "bloomish.programs.kvs"


# ----------------------------------------------------------------------- text


def test_the_whole_text_says_verdict_point_path_and_fixes() -> None:
    said = check(unsettled.M26).why()
    result, verdict, *_ = said.splitlines()
    assert result == "1 verdict, 1 needs coordination: 1 race shown"
    assert verdict == "reports  needs coordination  race: depends on the order of arrival: P1"
    assert "P1  " in said and ": export (sends rows that may change)\n" in said
    assert "unsettled.py:" in said
    assert "    report(peer, x) <~ live(x) & peers(peer)" in said
    assert "scope    per (id)" in said
    words = " ".join(said.split())
    assert "remove -[removed_1]-> removed -[live_1]-> live -[report_1]-> report" in words
    assert "-[reports_1]-> reports" in words
    assert "seal: seal removed on (id)" in said


def test_text_is_quiet_where_all_is_well() -> None:
    said = text_report.render(check(growing.M1), CommandHints("m1.py"))
    assert said.splitlines() == [
        "1 verdict, none needs coordination",
        "log  monotone            only grows, and ends the same in every order of arrival",
        "next: bloomish sim m1.py",
    ]


@pytest.mark.slow
def test_a_point_is_told_once_and_named_where_it_matters() -> None:
    said = check(KVS).why()
    assert said.count("fix      1.") == 1 + said.count("\nnote ")
    assert said.count("another run may end differently: P1") == 2


@pytest.mark.slow
def test_points_with_the_same_fixes_tell_them_once() -> None:
    said = check("bloomish.programs.cart:destructive").why()
    assert said.count("store each change of cart") == 1 and "fix      as for P" in said


@pytest.mark.slow
def test_a_guarded_protocol_is_one_line() -> None:
    said = text_report.render(check("bloomish.programs.multipaxos"))
    summary, replica, client, _ = said.splitlines()
    assert replica.startswith(
        "replica  protocol            26 collections, guarded by the log, one snapshot at a time, "
    )
    assert client.startswith("client   protocol            2 collections, guarded by")
    assert summary == "28 verdicts, none needs coordination"


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("name", ["P1", "p1", "store", "server.store", "34", "kvs.py:34"])
def test_why_expands_one_cause_by_any_of_its_names(name: str, capsys: Any) -> None:
    line = str(check(KVS, explore=False).points[0].span.line)
    assert run(["check", KVS, "--no-explore", "--why", name.replace("34", line)]) == 1
    said = capsys.readouterr().out
    assert (
        "\nP1  " in said and "    path  " in said and "one is then lost" in " ".join(said.split())
    )
    assert "client.done" not in said
    assert said.endswith(f"next: bloomish coordinate {KVS} --plan\n")


def test_why_lists_the_names_if_it_gets_a_wrong_one(capsys: Any) -> None:
    assert run(["check", KVS, "--no-explore", "--why", "P7"]) == 2
    assert "one of these: P1, server.store" in capsys.readouterr().err


@pytest.mark.slow
def test_the_short_report_tries_no_fix(monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    monkeypatch.setattr(fix_verification, "with_verified_fixes", None)
    assert run(["check", KVS]) == 1
    said = capsys.readouterr().out
    assert said.count("\n    fix  ") == 1 and f"more: bloomish check {KVS} --why P1" in said


@pytest.mark.slow
def test_a_large_program_has_a_short_report(tmp_path: Path) -> None:
    names = [f"t{number}" for number in range(60)]
    lines = [
        "from bloomish import *",
        "x, y = variables('x y')",
        "class Large(Program):",
        "    a, b = (channel(to=Address, x=int, y=int) for _ in range(2))",
        *(f"    {name} = table(x=Key(int), y=int, durable=True)" for name in names),
        *(f"    {name}(x, y) <+- a(_, x, y)" for name in names[:30]),
        *(f"    {name}(x, x) <= b(_, x, _)" for name in names[30:]),
    ]
    file = tmp_path / "large.py"
    file.write_text("\n".join(lines) + "\n")
    report = quick_check(str(file), 1, explain=True)[0]
    said = text_report.render(replace(report, derivations=()))
    assert count_screen_lines(said.splitlines()) <= 40 and " more causes: see --why all" in said
    assert said.startswith("60 verdicts, 30 need coordination: ")
    explained = text_report.render(report)
    assert all(f"\n{name} " in explained for name in names)


@pytest.mark.slow
def test_lines_are_not_longer_than_a_screen() -> None:
    for program in (unsettled.M26, racing.M30, racing.M22):
        own = {line for p in check(program).points for line in p.text.splitlines()}
        for line in text_report.render(check(program)).splitlines():
            assert len(line) <= 110 or line.strip() in own


@pytest.mark.slow
def test_explain_shows_how_modes_were_found() -> None:
    said = text_report.render(check(growing.M19, explain=True))
    assert "T15" in said
    assert "proved by" in said


# ----------------------------------------------------------------- exit status


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "target, status",
    [("bloomish.programs.quorum", 0), (KVS, 1), ("bloomish.programs.nothing", 2)],
)
def test_exit_status(target: str, status: int, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["check", target]) == status


def test_what_is_wrong_with_a_program_is_said_with_its_place(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "liar.py"
    file.write_text(
        "from bloomish import Program, input, notin, scratch, variables\n"
        "x = variables('x')\n"
        "class Liar(Program):\n"
        "    given = input(id=int)\n"
        "    p = scratch(id=int)\n"
        "    p(x) <= given(x) & notin(p(x))\n"
    )
    assert run(["check", str(file)]) == 2
    said = capsys.readouterr().err
    assert "liar.py:6" in said and "notin(p(x))" in said and "help" in said


def test_a_lattice_that_breaks_a_law_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "sums.py"
    file.write_text(
        "from bloomish import Key, Lattice, Program, input, table, variables\n"
        "x = variables('x')\n"
        "class Sum(Lattice):\n"
        "    carrier = int\n"
        "    bottom = 0\n"
        "    @staticmethod\n"
        "    def merge(a: int, b: int) -> int:\n"
        "        return a + b\n"
        "class Total(Program):\n"
        "    given = input(id=int)\n"
        "    total = table(id=Key(int), n=Sum)\n"
        "    total(x, x) <= given(x)\n"
    )
    assert run(["check", str(file)]) == 2
    assert "in the lattice Sum, merge is not idempotent" in capsys.readouterr().err


# ----------------------------------------------------------------------- JSON


@pytest.mark.slow
def test_json_carries_the_same() -> None:
    report = check(KVS)
    data = json.loads(json_report.render(report))
    assert data["needs_coordination"] is True
    verdicts = {one["collection"]: one for one in data["verdicts"]}
    assert verdicts["client.done"]["verdict"] == "monotone"
    (flag,) = verdicts["server.store"]["flags"]
    (point,) = [one for one in data["points"] if one["id"] == flag["point"]]
    assert point["kind"] == "overwrite"
    assert point["gate"] == ["key"]
    assert [fix["cost"] for fix in point["fixes"]] == ["rewrite", "consensus"]
    assert [hop["collection"] for hop in flag["path"]] == ["Kvs.put", "server.store"]
    assert point["span"]["line"] > 0


@pytest.mark.slow
def test_json_from_the_command_line(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["check", KVS, "--format", "json", "--explain", "--replicas", "3"]) == 1
    data = json.loads(capsys.readouterr().out)
    assert data["replicas"] == {"server": 3, "client": 3}
    assert {one["label"] for one in data["verdicts"]} == {"Async", "Diverge"}
    assert any(one["rule"] == "store_1" and one["steps"] for one in data["derivations"])


# ---------------------------------------------------------------------- SARIF

# Which class of the standard's object model a property holds.
INSIDE: dict[tuple[str, str], str] = {
    ("SarifLog", "runs"): "Run",
    ("Run", "tool"): "Tool",
    ("Run", "results"): "Result",
    ("Tool", "driver"): "ToolComponent",
    ("ToolComponent", "rules"): "ReportingDescriptor",
    ("ReportingDescriptor", "shortDescription"): "MultiformatMessageString",
    ("ReportingDescriptor", "defaultConfiguration"): "ReportingConfiguration",
    ("Result", "message"): "Message",
    ("Result", "locations"): "Location",
    ("Result", "codeFlows"): "CodeFlow",
    ("CodeFlow", "threadFlows"): "ThreadFlow",
    ("ThreadFlow", "locations"): "ThreadFlowLocation",
    ("ThreadFlowLocation", "location"): "Location",
    ("Location", "message"): "Message",
    ("Location", "physicalLocation"): "PhysicalLocation",
    ("Location", "logicalLocations"): "LogicalLocation",
    ("PhysicalLocation", "artifactLocation"): "ArtifactLocation",
    ("PhysicalLocation", "region"): "Region",
    ("Region", "snippet"): "ArtifactContent",
}


def conforms(data: dict[str, Any], name: str) -> None:
    """Check property names and required properties against the class of the standard."""
    fields = attr.fields(getattr(sarif_om, name))
    known = {field.metadata["schema_property_name"] for field in fields}
    required = {
        field.metadata["schema_property_name"] for field in fields if field.default is attr.NOTHING
    }
    assert data.keys() <= known, (name, data.keys() - known)
    assert required <= data.keys(), (name, required - data.keys())
    for key, value in data.items():
        inner = INSIDE.get((name, key))
        if inner:
            for one in value if isinstance(value, list) else [value]:
                conforms(one, inner)
        else:
            parts = value if isinstance(value, list) else [value]
            free = key in ("properties", "partialFingerprints")
            assert free or not any(isinstance(part, dict) for part in parts), (name, key)


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("target", [KVS, racing.M30, growing.M1, unsettled.M26, racing.M17])
def test_sarif_conforms_to_the_standard(target: Any) -> None:
    data = json.loads(sarif.render(check(target, explain=True)))
    conforms(data, "SarifLog")
    assert data["version"] == "2.1.0"
    (one_run,) = data["runs"]
    rules = one_run["tool"]["driver"]["rules"]
    assert len({rule["id"] for rule in rules}) == len(rules)
    for result in one_run["results"]:
        assert rules[result["ruleIndex"]]["id"] == result["ruleId"]
        assert result["level"] in ("none", "note", "warning", "error")
        assert result["message"]["text"]
        (location,) = result["locations"]
        place = location["physicalLocation"]
        assert place["region"]["startLine"] >= 1
        assert place["region"]["startColumn"] >= 1
        assert not place["artifactLocation"]["uri"].startswith("/")
        for flow in result.get("codeFlows", ()):
            assert flow["threadFlows"][0]["locations"]


def test_sarif_names_kind_gate_and_fixes() -> None:
    (result,) = sarif.as_data(check(racing.M13))["runs"][0]["results"]
    assert result["ruleId"] == "overwrite"
    assert "per (key)" in result["message"]["text"]
    assert "Fix (consensus)" in result["message"]["text"]


# ------------------------------------------------------------------------ DOT


def test_dot_has_every_box_and_marks_the_points_of_order() -> None:
    said = dot_diagram.render(draw_target(KVS))
    assert said.startswith('digraph "cluster" {') and said.rstrip().endswith("}")
    assert '"rule server store_1" [label="store_1 <+-"' in said
    (line,) = [
        line for line in said.splitlines() if line.strip().startswith('"rule server store_1" [')
    ]
    assert "penwidth=3" in line
    assert said.count("subgraph") == 2
    assert said.count("{") == said.count("}")


def test_dot_escapes_what_it_quotes() -> None:
    assert dot_diagram.quote_string('a "b"\\\nc') == '"a \\"b\\"\\\\\\lc"'
