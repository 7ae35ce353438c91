"""A long check says how far it is, and its report is remembered."""

import os
from dataclasses import replace

import pytest

from benchmarks.analysis import modules
from bloomish.analysis import check, result_cache
from bloomish.analysis.check_progress import reporting_progress_to
from bloomish.cli import check as command
from bloomish.cli import check_output
from bloomish.cli.check_options import CheckOptions


def test_a_check_names_each_collection_that_it_judges():
    shown = []
    with reporting_progress_to(shown.append):
        report = check(modules(13))
    count = len(report.verdicts)
    assert shown[-1] == f"judging {report.verdicts[-1].collection} ({count} of {count})"


def test_a_report_is_remembered_until_the_program_or_an_option_changes(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    program = modules(20)
    first = command.report_and_status(program, CheckOptions(explore=False))
    monkeypatch.setattr(check_output, "render_check_report", None)
    assert command.report_and_status(program, CheckOptions(explore=False)) == first
    for other, form in ((program, "json"), (replace(program, rules=program.rules[1:]), "text")):
        with pytest.raises(TypeError, match="not callable"):
            command.report_and_status(other, CheckOptions(form=form, explore=False))


@pytest.mark.slow
def test_the_cache_forgets_only_files_that_are_both_old_and_many(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(result_cache, "MOST_CACHED_FILES", 5)

    def files_after(questions):
        for question in questions:
            assert result_cache.cached_json(f"{question}", lambda: "answer") == "answer"
        return {*tmp_path.glob("*/*.json")}

    old = files_after(range(100))
    assert len(old) == 100
    for file in old:
        os.utime(file, (0, 0))
    kept = files_after([0, *range(100, 500)])
    assert len(kept) == 401 and len(kept & old) == 1
