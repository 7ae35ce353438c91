"""A long check says how far it is, and its report is remembered."""

from dataclasses import replace

import pytest

from benchmarks.analysis import modules
from bloomish.analysis import check
from bloomish.analysis.progress import shown_by
from bloomish.cli import check as command


def test_a_check_names_each_collection_that_it_judges():
    shown = []
    with shown_by(shown.append):
        report = check(modules(13))
    count = len(report.verdicts)
    assert shown[-1] == f"judging {report.verdicts[-1].collection} ({count} of {count})"


def test_a_report_is_remembered_until_the_program_or_an_option_changes(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    program = modules(20)
    first = command.report_on(program, 1, False, "text", False)
    monkeypatch.setattr(command, "checked", None)
    assert command.report_on(program, 1, False, "text", False) == first
    for other, form in ((program, "json"), (replace(program, rules=program.rules[1:]), "text")):
        with pytest.raises(TypeError, match="not callable"):
            command.report_on(other, 1, False, form, False)
