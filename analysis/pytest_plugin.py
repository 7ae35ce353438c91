"""Verdicts as assertions in a project's own tests.

The plugin is installed with the package. Tests take the functions as fixtures, or import them:

    from bloomish.analysis.pytest_plugin import assert_monotone

    def test_quorum():
        assert_monotone(Vote, "elected")
"""

import gc
import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from bloomish.analysis.check_result import Report, Verdict, Word

Assertion = Callable[..., None]


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Let pytest import bloomish as it is installed.

    pytest rewrites the `assert` statements of each package that has a plugin.  For bloomish, that
    would delay a project's first test by many seconds.  pytest has no public way to prevent it.
    """
    getattr(early_config.pluginmanager.rewrite_hook, "_must_rewrite", set()).discard("bloomish")


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish() -> None:
    """Search the objects of simulated programs for garbage only once at the end.

    pytest and Python would do that four times, which takes a third of the time of a short run.
    """
    if "bloomish.runtime.simulation.random.simulate_decorator" in sys.modules:
        gc.collect()  # pytest reports the errors of finalisers
        gc.freeze()


def assert_verdict(target: Any, collection: str, *words: Word, replicas: int = 1) -> None:
    """Fail with the report on a collection unless it has one of these verdicts."""
    # Imported here because pytest loads plugins even if no test uses them.
    from bloomish.analysis.report.text_report import render_verdict

    __tracebackhide__ = True
    verdict = _find_verdict(_check_report(target, replicas), collection)
    if verdict.word not in words:
        wanted = " or ".join(words)
        text = f"{collection} is not {wanted}\n{render_verdict(verdict)}"
        pytest.fail(text, pytrace=False)


def assert_monotone(target: Any, collection: str) -> None:
    """Fail unless the collection only grows, and ends the same in every order of arrival."""
    __tracebackhide__ = True
    assert_verdict(target, collection, "monotone")


def assert_coordination_free(target: Any, collection: str | None = None) -> None:
    """Fail if the collection needs coordination; without a name, judge the whole program.

    An operation of a service needs coordination if it is ordered, or a commit.
    """
    from bloomish.analysis.report.text_report import render_verdict

    __tracebackhide__ = True
    report = _check_report(target, 1)
    judged = report.verdicts if collection is None else [_find_verdict(report, collection)]
    failed = [
        verdict
        for verdict in judged
        if verdict.word in ("needs coordination", "commit")
        or (verdict.kind, verdict.word) == ("input", "ordered")
    ]
    if failed:
        pytest.fail("\n".join(map(render_verdict, failed)), pytrace=False)


def _check_report(target: Any, replicas: int) -> Report:
    """Return the report, in which a service has the classes of its operations as verdicts."""
    from bloomish.analysis.check_pipeline import check, load_for_analysis
    from bloomish.analysis.services.operation_classes import plan_service
    from bloomish.ir.python_references import Externals
    from bloomish.ir.service_structure import is_uncompiled_service
    from bloomish.notation.elaborate import Compiled

    report = check(target, replicas)
    source = load_for_analysis(target)
    verdicts = list(report.verdicts)
    for role, (program, externals) in zip(report.replicas, source.programs, strict=False):
        if is_uncompiled_service(program):
            plan = plan_service(Compiled(program, externals or Externals()))
            verdicts = [verdict for verdict in verdicts if verdict.role != role]
            verdicts += (
                Verdict(name, role, "input", decision.word, "", program.span, decision.reason)
                for name, decision in plan.decisions.items()
            )
    return replace(report, verdicts=tuple(verdicts))


def _find_verdict(report: Report, collection: str) -> Verdict:
    __tracebackhide__ = True
    try:
        return report.verdict(collection)
    except KeyError as error:
        pytest.fail(str(error.args[0]), pytrace=False)


@pytest.fixture(name="assert_monotone", scope="session")
def _assert_monotone() -> Assertion:
    """Provide `assert_monotone(Program, "output")`."""
    return assert_monotone


@pytest.fixture(name="assert_coordination_free", scope="session")
def _assert_coordination_free() -> Assertion:
    """Provide `assert_coordination_free(Program)`, also for one output."""
    return assert_coordination_free


@pytest.fixture(name="assert_verdict", scope="session")
def _assert_verdict() -> Assertion:
    """Provide `assert_verdict(Program, "output", "snapshot")`."""
    return assert_verdict
