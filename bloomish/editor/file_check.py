"""Loads and checks one file for the editor.  This runs the user's code, so it needs a worker."""

import gc
import os
import re
import shlex
import sys
import traceback
import warnings
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from types import ModuleType

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.load_with_coordination import coordinate_and_share
from bloomish.analysis.report import full_report, service_report
from bloomish.analysis.report.cause_ranking import ranked_causes
from bloomish.analysis.target_loading import load_for_analysis
from bloomish.editor.diagnostics_and_hovers import (
    Columns,
    EditorProblem,
    Findings,
    HoverExplanation,
    QuickFix,
    Schema,
)
from bloomish.editor.trusted_folders import is_trusted
from bloomish.editor.trusted_imports import restrict_imports
from bloomish.ir.diagnostics import Diagnostic, ProgramWarning, severity
from bloomish.ir.errors import BloomishError, Message, ProgramError, location_text
from bloomish.ir.text import type_text
from bloomish.notation.program import ProgramMeta
from bloomish.runtime.simulation.explain.service_role_split import split_target
from bloomish.runtime.simulation.explore.check_with_counterexamples import quick_check
from bloomish.targets.module_loading import run_file
from bloomish.targets.program_loading import Target, all_targets
from bloomish.targets.roles_and_nodes import unfilled_roster_warnings


def check_file(path: Path) -> Iterator[Findings]:
    """Yield the findings of loading a file.  Then yield its verdicts, and its plans' questions."""
    _set_up_project_environment(path)
    preloaded = set(sys.modules)
    try:
        module = run_file(path)
        targets = all_targets(str(path), module)
        problems = [problem for target in targets for problem in _load_warnings(target, path)]
        schema = _module_schema(module)
    except BloomishError as error:
        yield Findings(tuple(_find_errors(error, path)))
        return
    files = (getattr(sys.modules[name], "__file__", None) for name in set(sys.modules) - preloaded)
    imported = frozenset(os.path.realpath(file) for file in files if isinstance(file, str))
    loaded = Findings(tuple(dict.fromkeys(problems)), (), schema, imported)
    yield loaded
    if not targets:
        return

    explanations: list[HoverExplanation] = []
    for target in targets:
        try:
            report = _quick_check_report(target)
        except BloomishError as error:
            problems += _find_errors(error, path)
        else:
            problems += _find_warnings(report.warnings, target, path)
            notes = (note for service in report.services for _, note in service.omissions)
            problems += (
                replace(problem, severity="note") for problem in _find_warnings(notes, target, path)
            )
            explanations += _verdict_explanations(report, target, path)
    checked = replace(
        loaded,
        problems=tuple(dict.fromkeys(problems)),
        explanations=tuple(dict.fromkeys(explanations)),
    )
    yield checked
    asked = (problem for target in targets for problem in _questions(target, path))
    if not checked.has_errors and (questions := tuple(dict.fromkeys(asked))):
        yield replace(checked, problems=(*checked.problems, *questions))


def _questions(target: Target, path: Path) -> Iterator[EditorProblem]:
    """Yield the questions of a cluster's plan, each with its answers as fixes."""
    if target.cluster is None or split_target(target) is not None:
        return
    try:
        plan = coordinate_and_share(target, replace(target.spec, coordinate=True)).plan
    except BloomishError:
        return  # `coordinate` says why, and the program may be meant to run as written
    classes = {role.name: role.program.name for role in target.cluster.deployment.roles}
    for question in (one for one in plan.questions if _is_in(one.span, path)):
        program = classes.get(question.role, "")
        fixes = [QuickFix(line, program) for line in question.lines]
        if any(answer.line == "fifo=True" for answer in question.answers):
            channels = re.findall(r"[\w.]+", question.lines[0])[2:]
            fixes.append(QuickFix("fifo=True", program, tuple(channels)))
        message = str(replace(question, span=ir.Span()))
        yield EditorProblem("note", message, _span_lines(question.span), "question", tuple(fixes))


def _set_up_project_environment(path: Path) -> None:
    """Set this process up as for `bloomish check` in the project of a file."""
    projects = (folder for folder in path.parents if (folder / "pyproject.toml").is_file())
    project = next(filter(is_trusted, projects), path.parent)
    restrict_imports()
    os.chdir(project)
    sys.path.insert(0, str(project))
    sys.argv = [str(path)]
    # Cached bytecode would hide a change of the same size within the same second.
    sys.dont_write_bytecode = True
    sys.setrecursionlimit(3_000)
    gc.freeze()  # a collection would copy all memory that the worker shares with the others
    gc.set_threshold(1_000_000)
    warnings.simplefilter("ignore", ProgramWarning)


def _module_schema(module: ModuleType) -> Schema:
    return {
        name: _columns_by_collection(value.ir)
        for name, value in vars(module).items()
        if isinstance(value, ProgramMeta)
    }


def _columns_by_collection(program: ir.Program) -> dict[str, Columns]:
    """Return the columns that rules can name.  The parameter behind `caller()` is none of them."""
    collections = {
        collection.name: {column.name: type_text(column.type) for column in collection.columns}
        for collection in program.collections
    }
    for table in program.collections:
        if table.kind == "table" and any(column.key for column in table.columns):
            collections[f"{table.name}.set"] = {
                column.name: type_text(column.type) for column in table.columns if not column.key
            }
    if program.service is not None:
        for operation in program.service.operations:
            if operation.has_caller:
                collections[operation.name].popitem()
    return collections


def _is_in(span: ir.Span, path: Path) -> bool:
    return span.line > 0 and os.path.realpath(span.file) == str(path)


def _span_lines(span: ir.Span) -> range:
    return range(span.line - 1, span.line + span.text.count("\n"))


def _find_errors(error: BloomishError, path: Path) -> Iterator[EditorProblem]:
    """Yield each mistake at its line.  One in another file is at the line that led there."""
    frames = traceback.extract_tb((error.__context__ or error).__traceback__)
    frames += traceback.extract_tb(error.__traceback__)
    numbers = [frame.lineno for frame in frames if frame.lineno and frame.filename == str(path)]
    entry = range(numbers[-1] - 1, numbers[-1]) if numbers else range(1)
    if not isinstance(error, ProgramError):
        yield EditorProblem("error", str(error), entry)
        return
    for mistake in (error, *error.more):
        message = str(Message("\n".join((mistake.what, *mistake.notes)), mistake.fix))
        if _is_in(mistake.span, path):
            yield EditorProblem("error", message, _span_lines(mistake.span), mistake.code)
        else:
            located = ": ".join(filter(None, (location_text(mistake.span), message)))
            yield EditorProblem("error", located, entry, mistake.code)


def _load_warnings(target: Target, path: Path) -> Iterator[EditorProblem]:
    loaded = load_for_analysis(target)
    texts = (*loaded.all_diagnostics, *loaded.warnings, *unfilled_roster_warnings(target))
    return _find_warnings(texts, target, path)


def _find_warnings(texts: Iterable[str], target: Target, path: Path) -> Iterator[EditorProblem]:
    """Yield each warning at its line.  One about another file is at the class that has it."""
    classes = [compiled.program.span for compiled in target.programs]
    class_lines = next((_span_lines(span) for span in classes if _is_in(span, path)), range(1))
    for text in texts:
        if not isinstance(text, Diagnostic):
            place = re.match(r"(.+?):(\d+): ", text)
            if place and _is_in(span := ir.Span(place[1], int(place[2])), path):
                yield EditorProblem("warning", text[place.end() :], _span_lines(span))
            else:
                yield EditorProblem("warning", str(text), class_lines)
        elif _is_in(text.span, path):
            message = f"{Message(text.what, text.fix)}\n{text.how_to_ignore}"
            yield EditorProblem(severity(text), message, _span_lines(text.span), text.code)
        else:
            yield EditorProblem(severity(text), str(text), class_lines, text.code)


def _quick_check_report(target: Target) -> Report:
    """Return what `check` finds, without the slow trials of fixes."""
    parts = split_target(target)
    if parts is None:
        return quick_check(target, 1, False, remembers=True)[0]
    services = [one.explain_classes() for one in parts.service_explainers(invents=False)]
    report = (
        quick_check(parts.others, 1, False, remembers=True)[0]
        if parts.others
        else parts.empty_report
    )
    return service_report.with_verdicts(report, services)


def _verdict_explanations(report: Report, target: Target, path: Path) -> Iterator[HoverExplanation]:
    """Yield the verdict of each declaration, and the race of each rule that has one."""

    def text(lines: Iterable[str], name: str) -> str:
        command = shlex.join(
            ("bloomish", "check", os.path.relpath(target.spec.text), "--why", name)
        )
        return "\n".join(lines).strip() + f"\n\nmore: {command}"

    for service in report.services:
        for explained in service.operations:
            name = explained.operation.name
            details = text(service_report.why_lines(service, name), name)
            if _is_in(explained.span, path):
                yield HoverExplanation(_span_lines(explained.span), details, name, explained.word)
            for rule in (explained.rule, *explained.rules):
                if rule is not None and _is_in(rule.span, path):
                    yield HoverExplanation(_span_lines(rule.span), details)
    others = service_report.without_services(report)
    for verdict in others.verdicts:
        if _is_in(verdict.span, path):
            details = text(full_report.why_lines(others, verdict.collection), verdict.collection)
            name = verdict.collection.rpartition(".")[2]
            yield HoverExplanation(_span_lines(verdict.span), details, name, verdict.word)
    for cause in ranked_causes(others):
        if _is_in(cause.span, path):
            details = text(full_report.why_lines(others, cause.name), cause.name)
            yield HoverExplanation(_span_lines(cause.span), details)
